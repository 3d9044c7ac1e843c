//! Checks each `[[check]]` against the loads that it applies to.
//!
//! A check with `when = "after"` is a read-back of the item that an iteration wrote. In a scenario, the steps that
//! write are marked with `effect`.

use tally_request::{Name, Request, Template};

use super::Places;
use crate::diagnose::{Diagnostics, one_of};
use crate::keys::Reader;
use crate::service::variables::{require_in_conditions, require_in_request};
use crate::{Experiment, ReadBack, Scenario, Service, ServiceCheck};

pub(super) fn check(
    experiment: &Experiment,
    service: &Service,
    places: &Places,
    diagnostics: &mut Diagnostics,
) {
    let loads = || experiment.loads.iter().map(|load| &load.name).zip(&service.loads);
    // Invalid steps and checks were dropped. After any diagnostic, the rules that need them all are skipped, so that
    // one mistake is reported once.
    let is_fully_read = diagnostics.count() == 0;
    for check in &service.checks {
        let declares_check =
            |table: &&Reader| table.node("name").and_then(|name| name.text()) == Some(&check.name);
        let Some(table) = places.checks.iter().find(declares_check) else {
            continue;
        };

        let mut selectable_names = Vec::new();
        for (load, spec) in loads() {
            // A read-back can name a load, but not one of its steps.
            if check.after.is_none() {
                let steps = spec.scenario.iter().flat_map(Scenario::measured_steps);
                selectable_names.extend(steps.map(|step| format!("{load}.{}", step.name)));
            }
            selectable_names.push(load.clone());
            if !is_fully_read || !applies_to(check, load) {
                continue;
            }
            let Some(scenario) = &spec.scenario else {
                continue;
            };
            let is_variable = |name: &Name| scenario.variable(name).is_some();
            if let Some(read_back) = &check.after {
                check_read_back(check, read_back, load, scenario, table, diagnostics);
            } else if check.that.names().iter().any(is_variable) {
                table
                    .invalid("that", "F0461", "this check has no variables", diagnostics)
                    .label("here")
                    .help("write it as `check` of the step");
            }
        }

        if let Some(load) = check
            .load
            .as_ref()
            .filter(|load| !selectable_names.contains(load))
        {
            let message = format!(
                "check `{}` refers to the load `{}`, which does not exist",
                check.name,
                load.escape_debug()
            );
            table
                .invalid("load", "F0507", message, diagnostics)
                .label("here")
                .help(one_of(load, selectable_names.iter().map(String::as_str)));
        }
        let reads_back_generated_value = check
            .after
            .iter()
            .flat_map(|after| path_and_body_names(&after.request))
            .any(|name| matches!(name, Name::Generated(_)));
        if reads_back_generated_value {
            table
                .invalid(
                    "request",
                    "F0462",
                    "a generated value is new wherever it appears",
                    diagnostics,
                )
                .label("not the value that was written")
                .help("give the load `set.key = \"{{ uuid }}\"`, and write `{{ key }}` in both requests; for a request id, use `{{ id }}`");
        }
    }

    if is_fully_read {
        report_unchecked_loads(experiment, service, places, diagnostics);
    }
}

/// Reports `tolerate` and `effect` in loads that lack the check they need.
fn report_unchecked_loads(
    experiment: &Experiment,
    service: &Service,
    places: &Places,
    diagnostics: &mut Diagnostics,
) {
    let loads = experiment.loads.iter().map(|load| &load.name).zip(&service.loads);
    for ((load, spec), table) in loads.zip(&places.loads) {
        let has_response_check = service
            .checks
            .iter()
            .any(|check| check.after.is_none() && applies_to(check, load));
        if spec.scenario.is_none() && !has_response_check {
            table.no_effect(
                &["tolerate"],
                "without a check",
                "to allow errors, expect `error_rate < 5%`",
                diagnostics,
            );
        }

        let has_effects = spec.scenario.as_ref().is_some_and(has_effects) && table.has("steps");
        let has_read_back = service.checks_of(load, true).next().is_some();
        if has_effects && !has_read_back {
            table
                .invalid(
                    "name",
                    "F0210",
                    "steps have an `effect`, but nothing reads it back",
                    diagnostics,
                )
                .label("in this load")
                .help("add a `[[check]]` with `when = \"after\"`, or remove `effect`");
        }
    }
}

/// Whether `check` names `load` or one of its steps (`LOAD.STEP`), or applies to all loads.
fn applies_to(check: &ServiceCheck, load: &str) -> bool {
    check
        .load
        .as_ref()
        .is_none_or(|selected| selected.split('.').next() == Some(load))
}

fn has_effects(scenario: &Scenario) -> bool {
    scenario.steps.iter().any(|step| step.effect.is_some())
}

/// The names in the path and body of a request.
fn path_and_body_names(request: &Request) -> impl Iterator<Item = &Name> {
    request
        .body
        .iter()
        .chain([&request.path])
        .flat_map(Template::names)
}

/// Checks a read-back of a scenario: a step must write, the variables must be set by then, and the item must belong to
/// a single iteration.
fn check_read_back(
    check: &ServiceCheck,
    after: &ReadBack,
    load: &str,
    scenario: &Scenario,
    table: &Reader,
    diagnostics: &mut Diagnostics,
) {
    if !has_effects(scenario) {
        table
            .invalid(
                "when",
                "F0462",
                format!("no step of `{load}` says that it writes"),
                diagnostics,
            )
            .label("nothing to read back")
            .help("give the steps that change the item `effect = \"write\"` or `effect = \"delete\"`");
        return;
    }

    let earlier_diagnostics = diagnostics.count();
    require_in_request(table, &scenario.read_back_variables, diagnostics);
    require_in_conditions(
        &["that", "count"],
        table,
        &scenario.read_back_variables,
        diagnostics,
    );
    let unique = unique_variables(scenario);
    // A value that the read-back itself generates is new, so it cannot identify the item that was written.
    let request_is_unique = after
        .request
        .templates()
        .flat_map(Template::names)
        .any(|name| !matches!(name, Name::Generated(_)) && is_unique(name, scenario, &unique));
    let condition_is_unique = !check.that.singles_out_a_request()
        && check
            .that
            .names()
            .iter()
            .any(|name| is_unique(name, scenario, &unique));
    if !request_is_unique && !condition_is_unique && diagnostics.count() == earlier_diagnostics {
        table.invalid("request", "F0462", "several iterations may write the item that this reads back", diagnostics)
            .label("one would overwrite another")
            .help("name the item by `{{ id }}`, by a variable that is set to `{{ uuid }}`, or by one that a step with an `effect` captures; a row of `data` alone is not enough");
    }
}

/// The variables whose values belong to one iteration.
fn unique_variables(scenario: &Scenario) -> Vec<&String> {
    // The login and the teardown are not part of an iteration.
    let steps = &scenario.steps[scenario.login.end..scenario.teardown];
    let captured = steps
        .iter()
        .filter(|step| step.effect.is_some())
        .flat_map(|step| &step.captures);
    let mut unique: Vec<&String> = captured.map(|capture| &capture.name).collect();
    for (variable, value) in scenario.set.iter().chain(steps.iter().flat_map(|step| &step.set)) {
        if value.names().any(|name| is_unique(name, scenario, &unique)) {
            unique.push(variable);
        }
    }
    unique
}

/// Whether `name` differs between iterations. `variables` are the variables known to do so.
fn is_unique(name: &Name, scenario: &Scenario, variables: &[&String]) -> bool {
    match scenario.variable(name) {
        Some(name) => variables.iter().any(|unique| *unique == name),
        None => match name {
            Name::Generated(generator) => generator.is_mark(),
            name => matches!(name, Name::Id | Name::Number),
        },
    }
}
