//! What an experiment takes from outside its file: tables, files of requests, variables of the environment.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde::{Deserialize, Serialize};
use tally_plan::{Plan, Program, Service, Url};
use tally_request::{Name, Request, Template};
use tally_trial::Problem;

use crate::rows::Rows;

/// The requests and the table of one load.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Input {
    pub(crate) requests: Vec<Request>,
    pub(crate) rows: Rows,
}

/// Reads the files of every load.
pub(crate) fn read(service: &Service, plan: &Plan, authority: &str) -> Result<Vec<Input>, Problem> {
    let loads = service.asks.iter().zip(&plan.loads);
    let inputs = loads.map(|(ask, planned)| {
        Ok(Input {
            rows: match &ask.data {
                Some(data) => Rows::read(data, &service.file(&data.file), planned.requests, plan.seed)?,
                None => Rows::default(),
            },
            requests: match &ask.targets {
                Some(file) => targets(service, file, authority)?,
                None => ask.requests.clone(),
            },
        })
    });
    inputs.collect()
}

/// The environment of this process. Several missing variables are reported together; a single one is reported where it is used.
pub(crate) fn environment(service: &Service) -> Result<BTreeMap<String, String>, Problem> {
    let environment: BTreeMap<String, String> = std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
        .collect();
    let after = service.checks.iter().filter_map(|check| check.after.as_ref());
    let requests = service
        .asks
        .iter()
        .flat_map(|ask| &ask.requests)
        .chain(&service.ready)
        .chain(after.map(|after| &after.request));
    let templates = requests
        .flat_map(|request| {
            request
                .headers
                .iter()
                .map(|(_, value)| value)
                .chain(&request.body)
                .chain([&request.path])
        })
        .chain(service.headers.iter().map(|(_, value)| value))
        .chain(service.programs.iter().flat_map(Program::words));
    let missing = templates.flat_map(Template::names).filter_map(|name| match name {
        Name::Environment(name) if !environment.contains_key(name) => Some(name.escape_debug().to_string()),
        _ => None,
    });
    let missing = Vec::from_iter(missing.collect::<BTreeSet<_>>());
    if missing.len() > 1 {
        return Err(Problem::input(
            format!("the environment has no `{}`", missing.join("` and no `")),
            format!("set them: `export {}=...`", missing.join("=... ")),
        ));
    }
    Ok(environment)
}

/// The requests of a file, all of which go to the service.
fn targets(service: &Service, named: &Path, authority: &str) -> Result<Vec<Request>, Problem> {
    let file = service.file(named);
    let shown = named.display();
    let folder = file.parent().map(Path::to_path_buf).unwrap_or_default();
    let read = |name: &str| {
        let body = std::fs::read_to_string(folder.join(name));
        body.map_err(|error| format!("the body `{}` cannot be read: {error}", name.escape_debug()))
    };
    let help = "write `GET http://127.0.0.1:8080/a`, then headers and `@body-file`, and a blank line between requests";
    let bytes = std::fs::read(&file)
        .map_err(|error| Problem::input(format!("{shown} cannot be read: {error}"), help))?;
    let text =
        tally_tables::text(&bytes).map_err(|problem| Problem::input(format!("{shown}: {problem}"), help))?;
    let all = tally_request::targets(&text, &read)
        .map_err(|why| Problem::input(format!("{shown}: {why}"), help))?;
    let of_service =
        |host: &str| host.is_empty() || Url::parse(host).is_ok_and(|url| url.authority() == authority);
    match all.iter().find(|target| !of_service(&target.host)) {
        Some(other) => Err(Problem::input(
            format!(
                "{shown}: line {} asks {}, not {authority}",
                other.line,
                other.host.escape_debug()
            ),
            "a load asks one service: give each of them a file of its own",
        )),
        None => Ok(all.into_iter().map(|target| target.request).collect()),
    }
}
