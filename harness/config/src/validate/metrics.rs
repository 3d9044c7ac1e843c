//! Checks that a trial can have data for its expectations.

use tally_history::Subject;

use super::Places;
use crate::diagnose::Diagnostics;
use crate::{Experiment, Metric, MetricRef, Service, When};

/// Refuses metrics of which a trial of this kind never has data.
pub(super) fn check(experiment: &Experiment, places: &Places, diagnostics: &mut Diagnostics) {
    let subject = match experiment.service() {
        None => Subject::Platform,
        Some(service) if service.workload.is_some() => Subject::Workload,
        Some(_) => Subject::Service,
    };
    for (expectation, place) in experiment.expectations.iter().zip(&places.expectations) {
        let mut metrics = expectation.metrics().into_iter().flat_map(MetricRef::metrics);
        let early = expectation.abort || expectation.when == When::Before;
        if let Some(late) = metrics.clone().find(|metric| early && metric.is_of_scaling()) {
            diagnostics
                .at(
                    place,
                    "F0210",
                    format!("`{}` is known only when the trial is over", late.name()),
                )
                .label("cannot stop anything")
                .help("leave out `abort` and `when = \"before\"`");
        }
        let unchecked = |metric| Some((metric, missing_check(experiment.service()?, metric)?));
        if let Some((metric, help)) = metrics.clone().find_map(unchecked) {
            let message = format!(
                "nothing in this file can find `{}` answers, so their number is always 0",
                metric.name()
            );
            diagnostics
                .at(place, "F0210", message)
                .label("cannot fail")
                .help(help);
        }
        let Some(foreign) = metrics.find(|metric| !metric.is_available_for(subject)) else {
            continue;
        };
        let name = foreign.name();
        let (message, help) = match subject {
            Subject::Service if foreign.is_available_for(Subject::Workload) => (
                format!("`{name}` is told by Tally's own platform and by workloads on Kubernetes"),
                "of a service nobody knows how it is scaled: name its `workload` in [target], or leave this out",
            ),
            Subject::Workload if name == "set_seconds" => (
                format!("`{name}` is told by Tally's own platform alone"),
                "a workload has pods: write `pod_seconds`",
            ),
            _ => (
                format!("`{name}` is told by Tally's own platform alone"),
                "a service has latency, success_rate, answer_gap, lost, wrong, duplicated, failed, refused, timeout",
            ),
        };
        diagnostics
            .at(place, "F0210", message)
            .label("no data")
            .help(help);
    }
}

/// What a file must add so that a flaw of a service can be found at all.
fn missing_check(service: &Service, metric: Metric) -> Option<&'static str> {
    let read_backs = || service.checks.iter().filter_map(|check| check.after.as_ref());
    let has_keys = service.asks.iter().any(|ask| ask.register.is_some());
    match metric {
        Metric::Wrong if has_keys => None,
        Metric::Lost | Metric::Wrong if read_backs().next().is_none() => {
            Some("add a [[check]] with `when = \"after\"` that asks for what was acknowledged")
        }
        Metric::Duplicated if read_backs().all(|after| after.count.is_none()) => {
            Some("add `count` to a [[check]] with `when = \"after\"`, or leave this out")
        }
        Metric::Conflicting if !has_keys => Some("say which keys the loads use, with `reads` and `writes`"),
        _ => None,
    }
}
