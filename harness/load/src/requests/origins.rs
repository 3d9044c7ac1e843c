//! The URLs of the servers beside the target that steps name.

use tally_config::{Service, Url};
use tally_request::{Scope, Template, Within};
use tally_trial::TrialError;

/// The maximum number of other servers in one experiment.
const MAX_ORIGINS: usize = 64;

/// The URL that the origin of a step stands for.
pub(crate) fn url(origin: &Template, scope: &Scope) -> Result<Url, TrialError> {
    let invalid = |(what, help)| TrialError::input(format!("the origin `{}`: {what}", origin.text()), help);
    let bound = origin
        .bind(scope, Within::Text)
        .map_err(|error| invalid((error.message, error.help)))?;
    let has_placeholders = origin.names().next().is_some();
    // Without the environment, the host is unknown. A stand-in lets the rest of the step be validated.
    let text = if scope.allows_unset_environment && has_placeholders {
        Some("localhost")
    } else {
        bound.fixed()
    };
    Url::parse(text.unwrap_or_default()).map_err(|error| invalid((error.problem, error.help)))
}

/// The distinct origins of all steps.
pub(crate) fn urls(service: &Service, scope: &Scope) -> Result<Vec<Url>, TrialError> {
    let steps = service
        .loads
        .iter()
        .flat_map(|spec| &spec.scenario)
        .flat_map(|scenario| &scenario.steps);
    let mut distinct = Vec::new();
    for origin in steps.filter_map(|step| step.origin.as_ref()) {
        let url = url(origin, scope)?;
        if !distinct.contains(&url) {
            distinct.push(url);
        }
        if distinct.len() > MAX_ORIGINS {
            return Err(TrialError::input(
                format!("the steps go to more than {MAX_ORIGINS} servers"),
                "leave some out",
            ));
        }
    }
    Ok(distinct)
}
