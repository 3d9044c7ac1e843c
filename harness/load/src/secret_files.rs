//! Finds the credentials in the files that an experiment names: data tables, files of requests and bodies.

use std::io::{BufRead as _, BufReader};
use std::path::Path;

use tally_config::{RequestSpec, Service};
use tally_secrets::{discover, has_credential, learn_captured, learn_value};

use crate::body_files::searchable;
use crate::inputs::{Input, read_without_plan};
use crate::requests::secret_sources::secret_columns;

/// How many rows of a table have their credentials masked in logs. More would crowd out the tokens of logins.
const MAX_LEARNED_ROWS: usize = 50_000;

fn credential_columns(service: &Service, spec: &RequestSpec, input: &Input) -> Vec<usize> {
    if input.rows.columns.is_empty() {
        return Vec::new();
    }
    let definition = (
        spec,
        searchable(&input.requests),
        &service.headers,
        &service.checks,
    );
    secret_columns(&input.rows.columns, &definition)
}

/// Learns the credentials in the tables of the loads, because a service may log them. `inputs` has one for each load.
pub(crate) fn learn_rows(service: &Service, inputs: &[Input]) {
    for (spec, input) in service.loads.iter().zip(inputs) {
        let columns = credential_columns(service, spec, input);
        for (_, row) in input.rows.used(u64::MAX).take(MAX_LEARNED_ROWS) {
            for cell in columns.iter().filter_map(|column| row.get(*column)) {
                learn_value(cell.text(), "");
                learn_captured(cell.text(), "");
            }
        }
    }
}

/// Whether the file at `path`, which `service` uses, has credentials. A run keeps no copy of such a file.
pub fn holds_secrets(service: &Service, path: &Path) -> bool {
    let by_use = service.loads.iter().any(|spec| {
        let is_table = spec
            .data
            .as_ref()
            .is_some_and(|data| service.file(&data.file) == path);
        let is_targets = spec
            .targets
            .as_ref()
            .is_some_and(|file| service.file(file) == path);
        if !is_table && !is_targets {
            return false;
        }
        // The trial reports what cannot be read, and nothing shows that it is harmless.
        let Ok(input) = read_without_plan(service, spec) else {
            return true;
        };
        if is_table {
            return !credential_columns(service, spec, &input).is_empty();
        }
        let requests = serde_json::to_value(searchable(&input.requests)).unwrap_or_default();
        !discover(&requests, &[], &|_| None, "").is_empty()
    });
    by_use || has_credential_line(path)
}

fn has_credential_line(path: &Path) -> bool {
    let Ok(file) = std::fs::File::open(path) else {
        return false;
    };
    let mut lines = BufReader::new(file).split(b'\n').map_while(Result::ok);
    lines.any(|line| has_credential(&String::from_utf8_lossy(&line)))
}
