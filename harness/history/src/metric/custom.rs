//! The metrics that an experiment defines itself, with `metric.NAME` in a step or a `[[scrape]]`.

use std::sync::{Mutex, PoisonError};

use super::{Known, Metric, MetricDef, Source, Subject};

/// What the names of custom metrics begin with.
pub(super) const PREFIX: &str = "metric.";

/// What the samples of a custom metric are.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Custom {
    /// Numbers that do not depend on timing.
    Numbers,
    /// The results of conditions on the duration of a response.
    Timed,
    Durations,
    /// Numbers from the service's Prometheus endpoint, which belong to no request.
    Scraped,
}

/// A [`Metric`] is `Copy`, so each definition is allocated once and kept.
static DEFINED: Mutex<Vec<Metric>> = Mutex::new(Vec::new());

impl Metric {
    /// The metric `metric.NAME`.
    pub fn custom(name: &str, kind: Custom) -> Self {
        let mut defined = DEFINED.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = defined
            .iter()
            .find(|known| known.as_custom() == Some((name, kind)))
        {
            return *known;
        }
        // `Plugin` is the variant for every metric that is not built in.
        let metric = Self::Plugin(Box::leak(Box::new(MetricDef {
            name: format!("{PREFIX}{name}").leak(),
            subjects: &[Subject::Service, Subject::Workload],
            known: Known::DuringTrial,
            source: Source::Custom(kind),
            help: "A metric that the experiment defines.",
            after: "",
            other_names: &[],
        })));
        defined.push(metric);
        metric
    }

    /// The name without its prefix, and the kind, if it is a custom metric.
    pub fn as_custom(self) -> Option<(&'static str, Custom)> {
        match self.source() {
            Source::Custom(kind) => Some((self.name().strip_prefix(PREFIX)?, kind)),
            _ => None,
        }
    }
}
