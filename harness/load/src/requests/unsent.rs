//! Refuses a read-back that looks for an `id` or an `n` that its load never sends: a correct service would seem to lose them all.

use tally_config::{RequestSpec, Service, ServiceCheck};
use tally_request::{Name, Request, Template, Values};
use tally_trial::TrialError;

use super::ReadBackCheck;
use super::sample_replies::holds_only_if_absent;

/// The requests of a load that carry neither their `id` nor their `n`.
pub(super) struct Anonymous {
    /// The first of them.
    any: Option<String>,
    /// The first whose method only reads.
    read: Option<String>,
}

impl Anonymous {
    pub(super) fn among(requests: &[Request], spec: &RequestSpec, service: &Service) -> Self {
        let scenario = spec.scenario.iter();
        let steps = scenario.clone().flat_map(|scenario| &scenario.steps);
        let common = scenario
            .flat_map(|scenario| scenario.set.iter().chain(&scenario.headers))
            .chain(steps.clone().flat_map(|step| &step.set))
            .chain(&service.headers);

        // Models and scenarios of several steps declare their writes.
        let is_exempt =
            spec.model.is_some() || steps.count() > 1 || identifies(common.map(|(_, value)| value));
        let mut anonymous = requests
            .iter()
            .filter(|request| !is_exempt && !identifies(request.templates()));

        Self {
            any: anonymous.clone().next().map(Request::line),
            read: anonymous
                .find(|request| matches!(request.method.name(), "GET" | "HEAD"))
                .map(Request::line),
        }
    }

    /// Fails if one of the `read_backs` of `load` cannot find what these requests did.
    pub(super) fn check(
        &self,
        load: &str,
        read_backs: &[ReadBackCheck],
        service: &Service,
    ) -> Result<(), TrialError> {
        for (check, bound) in service.checks_of(load, true).zip(read_backs) {
            let (name, request) = match sought(check, bound) {
                Some(Name::Id) => ("id", &self.any),
                // A service may number the items that it creates as Tally numbers its requests.
                Some(_) => ("n", &self.read),
                None => continue,
            };
            let Some(request) = request else { continue };
            if holds_only_if_absent(bound, &Values::NONE) {
                continue;
            }

            return Err(TrialError::input(
                format!(
                    "the check `{}` reads back by `{name}`, which `{request}` of the load `{load}` does not send",
                    check.name
                ),
                "if that request is no write, keep it in another load, and name the load that writes in `load` of the check",
            ));
        }
        Ok(())
    }
}

fn identifies<'a>(templates: impl Iterator<Item = &'a Template>) -> bool {
    let mut names = templates.flat_map(Template::names);
    names.any(|name| matches!(name, Name::Id | Name::Number))
}

/// `id` or `n`, if the check has nothing else to find an item by.
fn sought(check: &ServiceCheck, bound: &ReadBackCheck) -> Option<Name> {
    let count = check.after.iter().flat_map(|after| &after.count);
    let mut names = bound.item.clone();
    names.extend(count.chain([&check.that]).flat_map(|condition| condition.names()));

    let is_other_key = |name: &Name| matches!(name, Name::Captured | Name::Row(_) | Name::Variable(_));
    if names.iter().any(is_other_key) {
        return None;
    }
    [Name::Id, Name::Number]
        .into_iter()
        .find(|name| names.contains(name))
}
