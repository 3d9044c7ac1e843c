//! Refuses experiments that a correct service could not pass, because their requests break what a checker assumes.
//!
//! For example, if two writes go to the same item, reading back the first finds the value of the second, which looks
//! like a lost write.

use std::collections::HashSet;

use tally_config::{Experiment, Plan, Service, ServiceCheck};
use tally_request::{Name, Template};
use tally_trial::TrialError;

use super::{BoundLoads, RequestPosition};

/// Checks the open loads. How many requests a closed load sends is not known in advance.
pub(super) fn check(
    loads: &BoundLoads,
    experiment: &Experiment,
    service: &Service,
    plan: &Plan,
) -> Result<(), TrialError> {
    for (load, (spec, planned)) in (0..).zip(service.loads.iter().zip(&plan.loads)) {
        let name = &experiment.loads[usize::from(load)].name;
        for check in service.checks_of(name, true) {
            check_atomic(check, spec.scenario.is_some())?;
        }
        if spec.scenario.is_some() {
            continue;
        }

        // `n` can stay 0, because templates that use `id` or `n` are unique and are not searched. If only the row
        // varies, a repetition turns up within one round of the table.
        let positions =
            || (0..planned.requests as u32).map(|ordinal| RequestPosition { load, ordinal, n: 0 });

        for (check, bound) in service.checks_of(name, true).zip(&loads.load(load).read_backs) {
            let may_repeat_request = check
                .after
                .as_ref()
                .is_some_and(|after| !is_unique_per_request(after.request.templates()));
            if !may_repeat_request || !check.that.singles_out_a_request() {
                continue;
            }

            let mut read_requests = HashSet::new();
            let is_repeated = |position: &RequestPosition| {
                let mut bytes = Vec::new();
                loads.values(*position, |values| bound.request.write(values, &mut bytes));
                !read_requests.insert(bytes)
            };
            if let Some(position) = positions().find(is_repeated) {
                let request = loads.with_row_masked(position, || {
                    loads.values(position, |values| bound.request.transcript(values))
                });
                return Err(TrialError::input(
                    format!(
                        "the check `{}` sends `{request}` for several writes, and wants another value for each",
                        check.name
                    ),
                    "a later write replaces an earlier one: give each write an item of its own with `{{ id }}`, or use `model = \"register\"`",
                ));
            }
        }
    }
    Ok(())
}

/// Fails unless an `atomic` check can look up a write that got no response. There is nothing to capture from such a
/// write, and an absent item proves that nothing was written only if the item is new, so it must be named by
/// `{{ id }}`.
fn check_atomic(check: &ServiceCheck, is_scenario: bool) -> Result<(), TrialError> {
    let Some(after) = check.after.as_ref().filter(|after| after.atomic) else {
        return Ok(());
    };
    let mut item_names = after
        .request
        .body
        .iter()
        .chain([&after.request.path])
        .flat_map(Template::names);
    let mut names = after
        .request
        .templates()
        .flat_map(Template::names)
        .cloned()
        .chain(check.that.names())
        .chain(after.count.iter().flat_map(|count| count.names()));
    let is_named_by_id = item_names.any(|name| *name == Name::Id);
    let uses_capture = names.any(|name| name == Name::Captured);
    if !is_scenario && is_named_by_id && !uses_capture {
        return Ok(());
    }
    Err(TrialError::input(
        format!(
            "the check `{}` has `atomic`, but cannot find a write that got no response",
            check.name
        ),
        "use a load without `steps`, and name each item by `{{ id }}`",
    ))
}

/// Whether the templates differ for any two requests.
fn is_unique_per_request<'a>(templates: impl IntoIterator<Item = &'a Template>) -> bool {
    let mut names = templates.into_iter().flat_map(Template::names);
    names.any(|name| matches!(name, Name::Id | Name::Number | Name::Captured))
}
