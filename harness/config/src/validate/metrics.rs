//! Checks that a trial can have data for its expectations.

use tally_core::Capability;
use tally_history::Subject;

use super::Places;
use crate::diagnose::Diagnostics;
use crate::{Expectation, Experiment, Feature, Metric, MetricRef, Service, TargetKind, When};

/// Refuses metrics of which a trial of this kind never has data.
pub(super) fn check(experiment: &Experiment, places: &Places, diagnostics: &mut Diagnostics) {
    // An experiment without a service tests Tally's platform, which is a plugin.
    let subject = experiment
        .service()
        .map_or(Subject::Plugin, |service| service.kind().subject());
    let lacks_roles = experiment
        .service()
        .is_some_and(|service| service.nodes().all(|node| node.roles.is_empty()));

    for (expectation, place) in experiment.expectations.iter().zip(&places.expectations) {
        let mut metrics = expectation.metrics().into_iter().flat_map(MetricRef::metrics);
        let can_stop_trial = expectation.abort || expectation.when == When::Before;
        if let Some(scaling_metric) = metrics
            .clone()
            .find(|metric| can_stop_trial && metric.is_of_scaling())
        {
            diagnostics
                .at(
                    place,
                    "F0210",
                    format!("`{}` is known only when the trial is over", scaling_metric.name()),
                )
                .label("cannot stop the trial")
                .help("leave out `abort` and `when = \"before\"`");
        }

        if metrics.clone().any(|metric| metric == Metric::DroppedInFlight)
            && let Some(help) = in_flight_help(experiment)
        {
            let message = "`dropped_in_flight` is measured only while a program shuts down";
            diagnostics
                .at(place, "F0210", message)
                .label("no data")
                .help(help);
        }

        let is_of_failover =
            |metric: &Metric| [Metric::TimeToNewLeader, Metric::TimeToFirstWrite].contains(metric);
        if let Some(metric) = metrics.clone().find(is_of_failover)
            && (lacks_roles || subject == Subject::Plugin)
        {
            let keys = TargetKind::keys_where(|kind| kind.has(Feature::Nodes));
            diagnostics
                .at(
                    place,
                    "F0210",
                    format!("`{}` is only measured for nodes with `roles`", metric.name()),
                )
                .label("no data")
                .help(format!(
                    "use `time_to_recover`, or declare `roles.leader` for a target with {keys}"
                ));
            continue;
        }

        if metrics.clone().any(|metric| metric == Metric::TimeToVisible)
            && let Some(help) = visibility_help(experiment, expectation)
        {
            let message = "`time_to_visible` is measured by the read-back of a load";
            diagnostics
                .at(place, "F0210", message)
                .label("no data")
                .help(help);
            continue;
        }

        let is_beyond_sample = |metric: &&MetricRef| {
            metric.metrics().contains(&Metric::TimeToVisible)
                && metric.function.share().is_none_or(|share| share >= 1.0)
        };
        if expectation.metrics().iter().any(is_beyond_sample) {
            diagnostics
                .at(place, "F0210", "only a sample of the writes has a `time_to_visible`")
                .label("one write outside it could change this")
                .help("use a percentile, such as `p95(time_to_visible)`; `within` of the read-back limits every write");
        }

        let undetectable_with_help =
            |metric| Some((metric, missing_check_help(experiment.service()?, metric)?));
        if let Some((metric, help)) = metrics.clone().find_map(undetectable_with_help) {
            let message = format!(
                "no check in this file can detect `{}`, so it is always 0",
                metric.name()
            );
            diagnostics
                .at(place, "F0210", message)
                .label("cannot fail")
                .help(help);
        }

        let is_of_plugin_requests = |metric: &Metric| {
            experiment.plugin_requests().is_some() && metric.is_available_for(Subject::Service)
        };
        let Some(unavailable) =
            metrics.find(|metric| !metric.is_available_for(subject) && !is_of_plugin_requests(metric))
        else {
            continue;
        };
        let (message, help) = describe_unavailable(unavailable, subject);
        diagnostics
            .at(place, "F0210", message)
            .label("no data")
            .help(help);
    }
}

/// What to change, if the experiment can have no data on `dropped_in_flight`.
fn in_flight_help(experiment: &Experiment) -> Option<&'static str> {
    let mut faults = experiment.faults.iter();
    if !faults.any(|fault| fault.kind.info().needs == Capability::Shutdown) {
        return Some("add a fault with `kind = \"stop\"`");
    }
    let is_hidden = |service: &Service| !service.kind().has(Feature::InFlight);
    (experiment.service().is_some_and(is_hidden))
        .then_some("it needs a program that Tally starts: use `success_rate`")
}

/// What to change, if `expectation` can have no data on `time_to_visible`.
fn visibility_help(experiment: &Experiment, expectation: &Expectation) -> Option<&'static str> {
    let reads_back = |service: &Service| service.checks.iter().any(|check| check.after.is_some());
    if !experiment.service().is_some_and(reads_back) {
        return Some("add a [[check]] with `when = \"after\"` that reads acknowledged writes back");
    }
    expectation
        .selection
        .step()
        .map(|_| "name the load, without its step")
}

/// The message and the help for a metric that is not measured for this subject.
fn describe_unavailable(unavailable: Metric, subject: Subject) -> (String, &'static str) {
    let name = unavailable.name();
    match subject {
        Subject::Plugin => (
            format!("`{name}` is not measured for Tally's platform"),
            "it describes a service that [target] or [[program]] names: remove this",
        ),
        Subject::Service if unavailable.is_available_for(Subject::Workload) => (
            format!("`{name}` is only measured for Tally's platform and for workloads on Kubernetes"),
            "Tally cannot see how a plain service scales: name its `workload` in [target], or remove this",
        ),
        Subject::Workload if name == "set_seconds" => (
            format!("`{name}` is only measured for Tally's platform"),
            "a workload has pods: write `pod_seconds`",
        ),
        _ => (
            format!("`{name}` is only measured for Tally's platform"),
            "a service has latency, success_rate, answer_gap, lost, wrong, duplicated, failed, refused, timeout",
        ),
    }
}

/// If no check in the file can detect the violations that `metric` counts, the help text that says what to change.
fn missing_check_help(service: &Service, metric: Metric) -> Option<&'static str> {
    let read_backs = || service.checks.iter().filter_map(|check| check.after.as_ref());
    let mut models = service.loads.iter().filter_map(|spec| spec.model.as_ref());
    if models.any(|model| model.detects(metric)) {
        return None;
    }
    let mut listeners = service
        .loads
        .iter()
        .filter_map(|spec| spec.scenario.as_ref()?.listen.as_ref());
    if listeners.any(|listener| match metric {
        Metric::Lost => listener.delivery.loses_none,
        Metric::Duplicated => listener.delivery.duplicates_none,
        _ => metric == Metric::DeliveryTime,
    }) {
        return None;
    }
    let all_have_models = !service.loads.is_empty() && service.loads.iter().all(|spec| spec.model.is_some());
    match metric {
        Metric::Lost | Metric::Wrong | Metric::Duplicated | Metric::Conflicting if all_have_models => {
            Some("leave this out: any violation of a model makes the run unsafe")
        }
        Metric::Lost | Metric::Wrong if read_backs().next().is_none() => {
            Some("add a [[check]] with `when = \"after\"` that reads acknowledged writes back")
        }
        Metric::Duplicated if read_backs().all(|after| after.count.is_none()) => {
            Some("add `count` to a [[check]] with `when = \"after\"`, or leave this out")
        }
        Metric::DeliveryTime => Some("add a load with `listen`"),
        Metric::Conflicting => Some("add a load with `model = \"register\"`, or leave this out"),
        _ => None,
    }
}
