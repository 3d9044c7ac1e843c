//! Finds the variables and the columns of a load that hold credentials.

use std::collections::BTreeSet;

use tally_config::{Scenario, Step};
use tally_request::{Name, Request, Scope};
use tally_secrets::{credential_sources, is_credential_header};

use super::credentials::{SecretKeys, is_within};
use super::variables::{variable_index, variable_indices};
use crate::credential_names::is_credential_name;

/// The keys under which the `secrets` among the variables hold credentials.
pub(super) fn secret_keys(secrets: &[usize], definition: &serde_json::Value, scope: &Scope) -> SecretKeys {
    let names: Vec<&str> = secrets
        .iter()
        .map(|index| scope.variables[*index].as_str())
        .collect();
    SecretKeys::new(&definition.to_string(), credential_sources(definition), &names)
}

/// The columns that have the name of a credential, or that the load's `definition` sends as one.
pub(crate) fn secret_columns(columns: &[String], definition: &impl serde::Serialize) -> Vec<usize> {
    if columns.is_empty() {
        return Vec::new();
    }
    let definition = serde_json::to_value(definition).unwrap_or_default();
    let sources = credential_sources(&definition);
    let sent = (0..columns.len()).filter(|index| {
        let placeholder = format!("row.{}", columns[*index]);
        sources
            .iter()
            .any(|name| *name == "row" || name.eq_ignore_ascii_case(&placeholder))
    });
    Vec::from_iter(credential_indices(columns).chain(sent).collect::<BTreeSet<_>>())
}

/// The indices of the names that suggest a credential.
fn credential_indices(names: &[String]) -> impl Iterator<Item = usize> {
    (0..names.len()).filter(|index| is_credential_name(&names[*index]))
}

/// The variables that the login sets, that have the name of a credential, that copy a cookie, or that are sent as a credential.
pub(super) fn secret_variables(
    spec: &Scenario,
    requests: &[Request],
    definition: &serde_json::Value,
    scope: &Scope,
) -> Vec<usize> {
    let captures = spec.steps.iter().flat_map(|step| &step.captures);
    let cookies = captures
        .filter(|capture| capture.from.text().to_lowercase().contains("cookie"))
        .map(|capture| &capture.name);
    let from_login_or_cookie = spec.steps[spec.login.clone()]
        .iter()
        .flat_map(Step::variables)
        .chain(cookies);

    let headers = requests
        .iter()
        .flat_map(|request| &request.headers)
        .filter(|(name, _)| is_credential_header(name));
    let in_credential_headers = variable_indices(headers.flat_map(|(_, value)| value.names()), scope);

    // A login need not be declared as one, nor its token be sent under a usual name.
    let is_captured = |name: &&Name| {
        let mut captures = spec.steps.iter().flat_map(|step| &step.captures);
        captures.any(|capture| name.as_variable() == Some(capture.name.as_str()))
    };
    let headers = requests.iter().flat_map(|request| &request.headers);
    let unknown_headers = headers.filter(|(name, _)| {
        !tally_secrets::is_harmless_header(name) && !name.eq_ignore_ascii_case("referer")
    });
    let in_unknown_headers = unknown_headers
        .flat_map(|(_, value)| value.names())
        .filter(is_captured);

    let sources = credential_sources(definition);
    let sent_as_credentials = scope
        .variables
        .iter()
        .filter(|name| sources.iter().any(|path| is_within(path, name)));
    let all = from_login_or_cookie
        .chain(sent_as_credentials)
        .map(|name| variable_index(name, scope))
        .chain(in_credential_headers)
        .chain(variable_indices(in_unknown_headers, scope))
        .chain(credential_indices(&scope.variables));
    Vec::from_iter(all.collect::<BTreeSet<_>>())
}
