//! Checks the loads, steps, nodes and statuses that expectations and gates name.

use super::Places;
use crate::diagnose::{Diagnostics, Place, one_of};
use crate::keys::Reader;
use crate::service::NEEDS_TARGET;
use crate::{Expectation, Experiment, Group, Metric, MetricRef, Scenario, Service};

impl Experiment {
    /// The names of a service's loads, and `LOAD.STEP` for each of their steps.
    pub fn load_names(&self) -> Vec<String> {
        let mut names = Vec::new();
        for (load, spec) in self.loads.iter().zip(
            self.requested_service()
                .into_iter()
                .flat_map(|service| &service.loads),
        ) {
            names.push(load.name.clone());
            names.extend(
                spec.step_names()
                    .iter()
                    .map(|step| format!("{}.{step}", load.name)),
            );
        }
        names
    }

    /// The scenario of the load that `name` or `name.STEP` selects.
    pub fn scenario_of(&self, name: &str) -> Option<&Scenario> {
        let load = name.split('.').next()?;
        let index = self.loads.iter().position(|candidate| candidate.name == load)?;
        self.requested_service()?.loads.get(index)?.scenario.as_ref()
    }

    /// The groups of the load `name` whose duration an expectation needs.
    pub fn timed_groups(&self, name: &str) -> Vec<Group> {
        let is_timed = |group: &&Group| {
            let selected = Some(format!("{name}.{}", group.name));
            (self.expectations.iter()).any(|expectation| {
                expectation.uses_group_duration() && expectation.selection.load == selected
            })
        };
        let groups = self
            .scenario_of(name)
            .into_iter()
            .flat_map(|scenario| &scenario.groups);
        groups.filter(is_timed).cloned().collect()
    }
}

/// Checks that an expectation on `group_duration` selects a group, and has no metric of single requests.
fn check_group(
    experiment: &Experiment,
    expectation: &Expectation,
    table: &Reader,
    diagnostics: &mut Diagnostics,
) {
    let mut metrics = expectation.metrics().into_iter().flat_map(MetricRef::metrics);
    let Some(selected) = expectation.selection.load.as_deref() else {
        let help = "add `load = \"LOAD.GROUP\"`, where GROUP is the `name` of an entry with `steps`";
        return table.report_incomplete("`group_duration` needs a group", help, diagnostics);
    };
    if let Some(other) = metrics.find(|metric| *metric != Metric::GroupDuration) {
        let message = format!("`{}` is not measured for a group as a whole", other.name());
        table
            .invalid("that", "F0210", message, diagnostics)
            .label("beside `group_duration`")
            .help("move it to an [[expect]] of its own");
    }

    let groups = experiment.loads.iter().flat_map(|load| {
        let groups = experiment
            .scenario_of(&load.name)
            .into_iter()
            .flat_map(|scenario| &scenario.groups);
        groups.map(|group| format!("{}.{}", load.name, group.name))
    });
    let groups: Vec<String> = groups.collect();
    report_if_unknown(
        "group of steps",
        Some(selected),
        &groups,
        &table.place_of("load"),
        diagnostics,
    );
}

pub(super) fn check(experiment: &Experiment, places: &Places, diagnostics: &mut Diagnostics) {
    let loads = experiment.load_names();
    for gate in experiment.compare.iter().flat_map(|compare| &compare.fail_if) {
        report_if_unknown(
            "load or step",
            gate.load.as_deref(),
            &loads,
            &places.gates,
            diagnostics,
        );
    }

    for (expectation, table) in experiment.expectations.iter().zip(&places.expectation_tables) {
        let Some(service) = experiment.requested_service() else {
            table.refuse(&["load", "node", "status"], NEEDS_TARGET, diagnostics);
            continue;
        };
        let selection = &expectation.selection;
        let nodes = &service.routed_nodes();
        let selects_step = selection.load.as_ref().is_some_and(|name| name.contains('.'));
        if selects_step && expectation.counts_iterations() {
            table
                .invalid(
                    "load",
                    "F0210",
                    "a step has no iterations of its own",
                    diagnostics,
                )
                .label("a step")
                .help("name its load");
        }

        if expectation.uses_group_duration() {
            check_group(experiment, expectation, table, diagnostics);
        } else {
            report_if_unknown(
                "load or step",
                selection.load.as_deref(),
                &loads,
                &table.place_of("load"),
                diagnostics,
            );
        }
        report_if_unknown(
            "target node",
            selection.node.as_deref(),
            nodes,
            &table.place_of("node"),
            diagnostics,
        );
        if let Some(status) = selection
            .status
            .as_ref()
            .filter(|status| !is_status(status, service))
        {
            table
                .invalid(
                    "status",
                    "F0204",
                    format!("`{}` is not a status", status.escape_debug()),
                    diagnostics,
                )
                .label("no response can have it")
                .help("write `503` or `5xx`; outside HTTP also a code such as `UNAVAILABLE` or `40001`");
        }

        for key in ["load", "node", "status"]
            .into_iter()
            .filter(|key| table.has(key))
        {
            let mut metrics = expectation.metrics().into_iter().flat_map(MetricRef::metrics);
            if let Some(metric) = metrics.find(|metric| !can_be_narrowed_by(key, *metric)) {
                let help = match (key, metric) {
                    ("status", _) => "`responses` counts those with this status: `rate(responses) < 1%`",
                    (_, Metric::TimeToRecover) => "`answer_gap` is the outage of one node",
                    _ => "move it to an [[expect]] of its own",
                };
                table
                    .invalid(
                        key,
                        "F0210",
                        format!("`{}` is not measured by {key}", metric.name()),
                        diagnostics,
                    )
                    .label("does not apply")
                    .help(help);
            }
        }
    }
}

fn report_if_unknown(
    what: &str,
    name: Option<&str>,
    known: &[String],
    place: &Place,
    diagnostics: &mut Diagnostics,
) {
    let Some(name) = name.filter(|name| !known.iter().any(|known| known == name)) else {
        return;
    };
    let help = if known.is_empty() {
        "this experiment has none to choose from".to_owned()
    } else {
        one_of(name, known.iter().map(String::as_str))
    };
    diagnostics
        .at(
            place,
            "F0507",
            format!("there is no {what} `{}`", name.escape_debug()),
        )
        .label("refers to nothing")
        .help(help);
}

/// Whether `text` can be a status of this service: `503` or `5xx`, a gRPC code, or another protocol's error code.
fn is_status(text: &str, service: &Service) -> bool {
    match text.as_bytes() {
        [b'1'..=b'5', b'x', b'x'] | [b'1'..=b'5', b'0'..=b'9', b'0'..=b'9'] => true,
        _ if service.is_grpc() => tally_request::Code::named(text).is_some() && text == text.to_uppercase(),
        code => {
            let is_other_protocol = service.syntax().is_some();
            is_other_protocol
                && code.len() > 1
                && code
                    .iter()
                    .all(|byte| matches!(byte, b'A'..=b'Z' | b'0'..=b'9' | b'_'))
        }
    }
}

/// Whether an expectation on `metric` may be narrowed by `key`, which is `load`, `node` or `status`. Correctness
/// counters and `time_to_new_leader` accept `load`, although they are the same for every load.
fn can_be_narrowed_by(key: &str, metric: Metric) -> bool {
    use Metric as M;
    match metric {
        M::Responses
        | M::Latency
        | M::FirstByte
        | M::FirstEvent
        | M::EventGap
        | M::Goodput
        | M::SuccessRate
        | M::ErrorRate
        | M::Accepted
        | M::Answered
        | M::Refused
        | M::Failed => true,
        M::SendLag | M::AnswerGap | M::TimeToFirstWrite => key != "status",
        M::TimeToRecover
        | M::TimeToNewLeader
        | M::Iterations
        | M::IterationDuration
        | M::GroupDuration
        | M::DeliveryTime
        | M::TimeToVisible => key == "load",
        _ if let Some((_, kind)) = metric.as_custom() => kind != tally_history::Custom::Scraped,
        _ => (metric.is_safety() && key == "load") || (metric.is_request_count() && key != "status"),
    }
}
