//! What an experiment takes from outside its file: tables, files of requests and of bodies, variables of the environment.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use tally_config::{Plan, Program, RequestSpec, Service, Url};
use tally_request::{MAX_BODY, Name, Request, Target, Template, has_placeholder};
use tally_trial::TrialError;

use crate::body_files::{BodyFiles, check_size};
use crate::rows::{MAX_TABLE_BYTES, Rows};

/// The most bytes of a targets file.
const MAX_TARGETS_BYTES: u64 = 256 << 20;
/// Each request holds its own copy of the headers and placeholders that it shares with others. So all requests together
/// may have this many, and [`MAX_PARTS_PER_REQUEST`] more for each request.
const MAX_PARTS: usize = 1_000_000;
const MAX_PARTS_PER_REQUEST: usize = 100;

/// The requests and the table of one load.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Input {
    pub(crate) requests: Vec<Request>,
    pub(crate) rows: Rows,
}

/// Reads the files of every load.
pub(crate) fn read(service: &Service, plan: &Plan, authority: &str) -> Result<Vec<Input>, TrialError> {
    read_for(service, plan, Some(authority))
}

/// The same for a service whose address may not be known yet.
pub(crate) fn read_for(
    service: &Service,
    plan: &Plan,
    authority: Option<&str>,
) -> Result<Vec<Input>, TrialError> {
    let mut files = BodyFiles::new(service);
    let loads = service.loads.iter().zip(&plan.loads);
    let inputs = loads.map(|(spec, planned)| {
        let has_login = spec
            .scenario
            .as_ref()
            .is_some_and(|scenario| !scenario.login.is_empty());
        // With a login, each user takes a row; otherwise each iteration does.
        let rows_needed = match planned.pattern.max_users() {
            Some(users) if has_login => u64::from(users),
            _ => spec
                .iterations
                .count(&planned.pattern)
                .unwrap_or(planned.requests),
        };
        read_load_input(service, spec, &mut files, rows_needed, plan.seed, authority)
    });
    let inputs: Vec<Input> = inputs.collect::<Result<_, _>>()?;
    check_parts(service, &inputs)?;
    Ok(inputs)
}

/// Refuses requests that would take far more memory than the files that describe them; see [`MAX_PARTS`].
fn check_parts(service: &Service, inputs: &[Input]) -> Result<(), TrialError> {
    let parts_of = |template: &Template| 1 + template.names().count();
    let common: usize = service.headers.iter().map(|(_, value)| parts_of(value)).sum();
    let requests = || inputs.iter().flat_map(|input| &input.requests);
    let limit = MAX_PARTS + MAX_PARTS_PER_REQUEST * requests().count();
    let mut parts = 0;
    for request in requests() {
        parts += common + request.templates().map(parts_of).sum::<usize>();
        if parts > limit {
            return Err(TrialError::input(
                format!("the requests together have more than {limit} headers and placeholders"),
                "write a repeated request once, with a loop or a table",
            ));
        }
    }
    Ok(())
}

/// Reads the files of one load. With `authority`, all targets must be for that server.
fn read_load_input(
    service: &Service,
    spec: &RequestSpec,
    files: &mut BodyFiles<'_>,
    rows_needed: u64,
    seed: u64,
    authority: Option<&str>,
) -> Result<Input, TrialError> {
    let mut requests = match &spec.targets {
        Some(file) => read_targets(service, file, authority)?,
        None => {
            let all = spec.requests.iter().enumerate();
            let all = all.map(|(index, request)| files.read_fixed(request, &spec.file_variables(index)));
            all.collect::<Result<_, _>>()?
        }
    };

    let rows = match &spec.data {
        Some(data) => Rows::read(
            data,
            &service.file(&data.file),
            &columns_used(spec, &requests),
            rows_needed,
            seed,
        )?,
        None => Rows::default(),
    };
    for request in &mut requests {
        files.read_for_rows(request, &rows)?;
    }
    Ok(Input { requests, rows })
}

/// Reads the files of a load only for their content, without a number of requests, a seed or a server.
pub(crate) fn read_without_plan(service: &Service, spec: &RequestSpec) -> Result<Input, TrialError> {
    let rows_needed = 0;
    let seed = 0;
    read_load_input(
        service,
        spec,
        &mut BodyFiles::new(service),
        rows_needed,
        seed,
        None,
    )
}

/// The columns that the requests and the variables of a load name; an empty name for `{{ row }}`.
fn columns_used<'a>(spec: &'a RequestSpec, requests: &'a [Request]) -> Vec<&'a str> {
    let assignments = spec.scenario.iter().flat_map(|scenario| {
        let of_steps = scenario.steps.iter().flat_map(|step| &step.set);
        scenario.set.iter().chain(of_steps)
    });
    let templates = requests.iter().flat_map(Request::templates);
    let names = templates
        .chain(assignments.map(|(_, value)| value))
        .flat_map(Template::names);

    let columns = names.filter_map(|name| match name {
        Name::Row(column) => Some(column.as_str()),
        _ => None,
    });
    Vec::from_iter(columns.collect::<BTreeSet<_>>())
}

/// The files that the rows of data tables name, to be copied into the run folder. A copy is looked up by its file name
/// without the directory, so files with the same name are left out.
pub fn files_of_rows(service: &Service) -> Vec<PathBuf> {
    let mut by_file_name = BTreeMap::<_, BTreeSet<PathBuf>>::new();
    for spec in &service.loads {
        if !spec.body_files().any(has_placeholder) {
            continue;
        }
        // The trial reports what cannot be read.
        let Ok(input) = read_without_plan(service, spec) else {
            continue;
        };

        for request in &input.requests {
            let uploads = request.parts.iter().flat_map(|part| &part.row_files);
            for name in uploads
                .chain(request.row_files.as_deref())
                .flat_map(|files| files.contents.keys())
            {
                let file = service.file(Path::new(name));
                by_file_name
                    .entry(file.file_name().map(ToOwned::to_owned))
                    .or_default()
                    .insert(file);
            }
        }
    }
    by_file_name
        .into_values()
        .filter(|files| files.len() == 1)
        .flatten()
        .collect()
}

/// Makes the fingerprint of a service's plan cover what the files of its loads contain. A file that is missing or malformed is left
/// for the trial, or for [`crate::check_files`], to report.
///
/// # Errors
/// If a file is over its limit, or is a pipe or device: each trial reads it again.
pub fn fingerprint_files(service: &mut Service) -> Result<(), TrialError> {
    for index in 0..service.loads.len() {
        let spec = &service.loads[index];
        let table = spec
            .data
            .iter()
            .map(|data| (data.file.as_path(), MAX_TABLE_BYTES));
        let targets = spec
            .targets
            .iter()
            .map(|file| (file.as_path(), MAX_TARGETS_BYTES));
        let files: Vec<_> = table
            .chain(targets)
            .chain(spec.body_files().map(|file| (file, MAX_BODY)))
            .collect();
        for (file, limit) in &files {
            check_size(&service.file(file), *limit)?;
        }
        if files.is_empty() {
            continue;
        }

        let read = read_without_plan(service, spec);
        if let Ok(Input { requests, rows }) = read {
            let sends_whole_row = columns_used(spec, &requests).contains(&"");
            // Templates find a column by its name in any case, so neither case nor order matters.
            let names = rows.columns.iter().map(|name| name.to_lowercase());
            let mut columns: Vec<_> = names
                .zip(0_usize..)
                .filter(|(name, _)| !name.is_empty())
                .collect();
            columns.sort();
            let (names, order): (Vec<_>, Vec<_>) = columns.into_iter().unzip();
            let rows = rows.used(u64::MAX).map(|(_, row)| {
                let sorted_cells = order.iter().map(|column| &row[*column]);
                // Only `{{ row }}` tells a missing key from a null.
                if sends_whole_row {
                    serde_json::to_string(&sorted_cells.collect::<Vec<_>>())
                } else {
                    serde_json::to_string(
                        &sorted_cells
                            .map(|cell| (cell.text(), cell.kind()))
                            .collect::<Vec<_>>(),
                    )
                }
            });
            service.loads[index].set_contents(&requests, &names, rows.flatten());
        }
    }
    Ok(())
}

/// How many requests a load sends in rotation. A targets file that cannot be read counts as none: the trial reports it.
pub fn request_count(service: &Service, spec: &RequestSpec) -> usize {
    match &spec.targets {
        Some(file) => read_targets(service, file, None).map_or(0, |requests| requests.len()),
        None => spec.requests.len(),
    }
}

/// The environment of this process.
pub(crate) fn variables() -> BTreeMap<String, String> {
    std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
        .collect()
}

/// The environment variables of a run. Several missing ones are reported together.
pub(crate) fn environment(service: &Service) -> Result<BTreeMap<String, String>, TrialError> {
    let environment = variables();
    let read_backs = service.checks.iter().filter_map(|check| check.after.as_ref());
    let requests = service
        .loads
        .iter()
        .flat_map(|spec| &spec.requests)
        .chain(&service.ready)
        .chain(service.scrapes.iter().map(|scrape| &scrape.request))
        .chain(read_backs.map(|read_back| &read_back.request));
    let templates = requests
        .flat_map(Request::templates)
        .chain(service.headers.iter().map(|(_, value)| value))
        .chain(service.programs.iter().flat_map(Program::templates));

    // A single missing variable, or one beside a default, is reported when its template is bound.
    let missing = templates
        .filter(|template| !template.has_default())
        .flat_map(Template::names)
        .filter_map(|name| match name {
            Name::Environment(name) if !environment.contains_key(name) => {
                Some(name.escape_debug().to_string())
            }
            _ => None,
        });
    let missing = Vec::from_iter(missing.collect::<BTreeSet<_>>());
    if missing.len() > 1 {
        return Err(TrialError::input(
            format!("the environment has no `{}`", missing.join("` and no `")),
            format!("set them: `export {}=...`", missing.join("=... ")),
        ));
    }
    Ok(environment)
}

/// Reads a `targets` file, which lists HTTP requests. If `authority` is given, all must go to that host and port.
fn read_targets(service: &Service, path: &Path, authority: Option<&str>) -> Result<Vec<Request>, TrialError> {
    let file = service.file(path);
    let shown = path.display();
    let folder = file.parent().map_or_default(Path::to_path_buf);
    let read_body = |name: &str| {
        // vegeta looks from the working directory.
        let places = [folder.join(name), name.into()];
        let body_file = places.iter().find(|place| place.exists()).unwrap_or(&places[0]);
        tally_tables::read_bytes(body_file, MAX_BODY).map_err(Into::into)
    };

    let help = "write `GET http://127.0.0.1:8080/a`, then headers and `@body-file`, and a blank line between requests";
    let text = tally_tables::read_text(&file, MAX_TARGETS_BYTES)
        .map_err(|problem| TrialError::input(problem.to_string(), help))?;
    let targets = tally_request::targets(&text, &read_body)
        .map_err(|why| TrialError::input(format!("{shown}: {why}"), help))?;

    let is_elsewhere = |target: &&Target, authority: &str| {
        let is_same = |url: Url| url.authority().eq_ignore_ascii_case(authority);
        !target.host.is_empty() && !Url::parse(&target.host).is_ok_and(is_same)
    };
    let mut first_of_each_host = targets
        .chunk_by(|one, next| one.host == next.host)
        .map(|same| &same[0]);
    if let Some(authority) = authority
        && let Some(other) = first_of_each_host.find(|target| is_elsewhere(target, authority))
    {
        return Err(TrialError::input(
            format!(
                "{shown}: line {} is for {}, not {authority}",
                other.line,
                other.host.escape_debug()
            ),
            "a load goes to one service: give each service its own file",
        ));
    }
    drop(text);
    Ok(targets.into_iter().map(|target| target.request).collect())
}
