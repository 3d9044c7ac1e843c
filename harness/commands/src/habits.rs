//! Hints for users who write the flags or placeholders of another load generator, such as k6's `--vus` or `${name}`.

use clap::error::{ContextKind, ContextValue, ErrorKind};
use tally_config::{Experiment, Service};
use tally_output::Output;
use tally_request::{Name, Request, Template, url_decode};

/// The flags of k6, Locust, Artillery, hey and wrk, and what Tally has instead.
#[rustfmt::skip]
const FOREIGN_FLAG_TIPS: &[(&[&str], &str)] = &[
    (&["--vus", "-u", "--users", "-c", "--concurrency"], "use `tally load URL --users 10`, or `tally run FILE --set load.0.users=10`"),
    (&["--duration", "-d", "--run-time", "-t", "-z", "--for"], "use `tally load URL --for 30s`, or `tally run FILE --set phases.measure=30s`"),
    (&["--rps", "--qps", "-R", "--rate"], "use `tally load URL --rate 50/s`, or `tally run FILE --set load.0.rate=50/s`"),
    (&["--iterations", "-i", "-n", "--count"], "use `iterations` in a [[load]]: `tally run FILE --set load.0.iterations=100`"),
    (&["--stage", "-s", "--spawn-rate", "-r"], "use `stages` in a [[load]]: `stages = [{ for = \"30s\", users = 50 }]`"),
    (&["--env", "-e"], "set the variable in the environment, and write `{{ env.NAME }}`"),
    (&["--http-debug", "--debug", "--solo", "--once"], "`tally run FILE --once` prints one iteration; `tally load --out FILE` writes a file"),
    (&["--host"], "give the URL to `tally load`, or use `tally run FILE --set target.url=URL`"),
    (&["--threshold", "--thresholds"], "use `tally load URL --expect 'p95(latency) < 200ms'`, or [[expect]] in a file"),
    (&["--out", "-o", "--output", "--summary-export"], "every run is stored: use --json, or `tally report latest`"),
];

/// Adds a tip to the error about a flag that `tally run` or `tally load` does not have.
pub(crate) fn with_flag_hint(mut error: clap::Error) -> clap::Error {
    let [flag, usage] = [ContextKind::InvalidArg, ContextKind::Usage]
        .map(|kind| error.get(kind).map_or_default(ToString::to_string));
    // The text begins with `Usage: tally COMMAND`.
    let sends_load = matches!(usage.split_whitespace().nth(2), Some("run" | "load"));
    if error.kind() == ErrorKind::UnknownArgument
        && sends_load
        && let Some((_, tip)) = FOREIGN_FLAG_TIPS
            .iter()
            .find(|(flags, _)| flags.contains(&flag.as_str()))
    {
        error.remove(ContextKind::SuggestedArg);
        error.insert(
            ContextKind::Suggested,
            ContextValue::StyledStrs(vec![(*tip).into()]),
        );
    }
    error
}

/// Warns of `${item}` and `#{item}`. They are valid text, so they are not refused.
pub(crate) fn warn_of_placeholders(experiment: &Experiment, output: &Output) {
    let Some(service) = experiment.requested_service() else {
        return;
    };

    let read_backs = service
        .checks
        .iter()
        .flat_map(|check| &check.after)
        .map(|after| &after.request);
    let requests = service
        .loads
        .iter()
        .flat_map(|spec| &spec.requests)
        .chain(read_backs);
    let scenarios = service.loads.iter().flat_map(|spec| &spec.scenario);
    let assignments = scenarios.flat_map(|scenario| {
        scenario
            .steps
            .iter()
            .flat_map(|step| &step.set)
            .chain(&scenario.set)
    });
    let templates = requests
        .flat_map(Request::templates)
        .chain(assignments.chain(&service.headers).map(|(_, value)| value));
    let templates: Vec<&Template> = templates.collect();

    let uses_whole_row = templates
        .iter()
        .flat_map(|template| template.names())
        .any(|name| matches!(name, Name::Row(column) if column.is_empty()));
    if uses_whole_row {
        note_csv_headers(service, output);
    }

    // Forms and URLs are percent-encoded by now.
    for text in templates.into_iter().map(Template::text).map(url_decode) {
        if let Some(placeholder) = foreign_placeholder(&text) {
            let between_braces = &placeholder["${".len()..placeholder.len() - 1];
            // The names that begin with `__` are k6's built-in variables.
            let name = match between_braces {
                "__VU" => "vu".to_owned(),
                "__ITER" => "vu_iteration".to_owned(),
                name => name.replace("__ENV.", "env."),
            };
            output.note_once(&format!(
                "warning: `{placeholder}` is not a placeholder, so no value replaces it: write `{{{{ {name} }}}}`"
            ));
        }
    }
}

/// `{{ row }}` names no column, so a CSV file without a header would lose its first line unnoticed.
fn note_csv_headers(service: &Service, output: &Output) {
    for data in service.loads.iter().flat_map(|spec| &spec.data) {
        let is_json = data
            .file
            .extension()
            .is_some_and(|extension| extension.to_string_lossy().to_lowercase().contains("json"));
        if data.columns.is_empty() && !is_json {
            output.note_once(&format!(
                "{} is read with a header; if it has none, name its `columns` in the load",
                data.file.display()
            ));
        }
    }
}

/// The first `${name}` or `#{name}` in `text`.
fn foreign_placeholder(text: &str) -> Option<&str> {
    text.match_indices(['$', '#']).find_map(|(start, _)| {
        let rest = text[start + 1..].strip_prefix('{')?;
        let name_length = rest.find(|c: char| !c.is_ascii_alphanumeric() && !"_.()".contains(c))?;
        (name_length > 0 && rest[name_length..].starts_with('}'))
            .then(|| &text[start..start + name_length + "${}".len()])
    })
}
