//! How many of each load's requests may fail outside the faults, and the default expectations that enforce it.
//!
//! Every load has such a limit, whatever else the file expects: asking for more must never check less. It
//! is 1 % unless an expectation on `success_rate` or `error_rate` allows more. An expectation on all of the load's
//! requests outside the faults enforces the limit itself. Any other leaves a gap, in which a busy load could hide a
//! small one, or the time after a fault the time before it, so a default is added.
//!
//! Expectations cannot select the loads of a plug-in, which therefore share one default. The runner sees to it that no
//! such load, and no step or endpoint, hides behind the others.

use std::time::Duration;

use tally_history::{DEFAULT_ERROR_BUDGET, Selection, exceeds_default_budget};

use crate::{Expectation, Experiment, Limit, Metric, MetricRef, RequestSpec, When, parse_condition};

/// The limit of a load or, if the file has a limit for one of its steps, of each step.
#[derive(Clone, Debug, PartialEq)]
pub struct ErrorLimit {
    /// `LOAD` or `LOAD.STEP`.
    pub name: String,
    /// The share of requests that may fail.
    pub share: f64,
    /// The same by those limits alone that leave out the time of the faults.
    pub(crate) steady_share: f64,
    /// Whether an expectation of the file covers just these requests.
    is_enforced: bool,
}

impl ErrorLimit {
    /// Whether the file allows more errors than the default does.
    pub fn is_relaxed(&self) -> bool {
        exceeds_default_budget(self.share)
    }

    /// The limit as a condition: `success_rate >= 99%`.
    pub fn condition(&self) -> String {
        format!("success_rate >= {}%", self.min_success_percent())
    }

    /// Rounded, because a share such as 1 - 0.95 is not exact.
    fn min_success_percent(&self) -> f64 {
        ((1.0 - self.share) * 1e6).round() / 1e4
    }
}

impl Experiment {
    /// The limits of the loads, in their order.
    pub fn error_limits(&self) -> Vec<ErrorLimit> {
        let stated = self.expectations.iter();
        let stated: Vec<&Expectation> = stated.filter(|stated| self.is_about_errors(stated)).collect();

        let mut limits: Vec<ErrorLimit> = Vec::new();
        for (index, load) in self.loads.iter().enumerate() {
            let has_step_limit = stated.iter().any(|Expectation { selection, .. }| {
                selection.step().is_some() && selection.whole_load().load.as_ref() == Some(&load.name)
            });
            let names = if has_step_limit && let Some(spec) = self.request_spec(index) {
                let steps = spec.step_names().into_iter();
                steps.map(|step| format!("{}.{step}", load.name)).collect()
            } else {
                vec![load.name.clone()]
            };
            for name in names {
                // Steps may share a name, and then count together.
                if limits.iter().all(|known| known.name != name) {
                    limits.push(self.error_limit(&load.name, name, &stated));
                }
            }
        }
        limits
    }

    /// What the load with this `index` sends; none for a load of a plug-in.
    pub(crate) fn request_spec(&self, index: usize) -> Option<&RequestSpec> {
        self.requested_service()?.loads.get(index)
    }

    /// The limit of `name`, which is `load` or one of its steps, under the `stated` expectations on errors.
    fn error_limit(&self, load: &str, name: String, stated: &[&Expectation]) -> ErrorLimit {
        let (mut share, mut is_enforced) = (DEFAULT_ERROR_BUDGET, false);
        let mut steady_share = share;
        for expectation in stated {
            let is_exclusive = match &expectation.selection.load {
                None => self.loads.len() == 1 || self.requested_service().is_none(),
                Some(selected) if selected == load || *selected == name => true,
                Some(_) => continue,
            };
            let shares = expectation.condition.limits().filter_map(|limit| match limit {
                Limit::Errors(share) => Some(share),
                _ => None,
            });
            // A condition such as `error_rate > 10%` asks for errors, and sets them no limit.
            let allowed = shares.reduce(f64::max).unwrap_or(1.0);
            share = share.max(allowed);
            if matches!(expectation.when, When::Steady | When::After(_)) {
                steady_share = steady_share.max(allowed);
            }
            is_enforced |= is_exclusive && !matches!(expectation.when, When::After(_));
        }
        ErrorLimit {
            name,
            share: share.min(1.0),
            steady_share: steady_share.min(1.0),
            is_enforced,
        }
    }

    /// Whether it is the user's, and says how many requests may fail outside the faults, for whatever cause and on
    /// whatever node. A condition for `before` only decides whether the faults are injected.
    fn is_about_errors(&self, expectation: &Expectation) -> bool {
        let covers_steady_state = match expectation.when {
            When::During(_) => false,
            When::Before => self.faults.is_empty(),
            When::Measure | When::After(_) | When::Steady | When::Always => true,
        };
        let Selection { node, status, .. } = &expectation.selection;
        let mut metrics = expectation.metrics().into_iter().flat_map(MetricRef::metrics);
        !expectation.is_default
            && covers_steady_state
            && node.is_none()
            && status.is_none()
            && metrics.any(|metric| matches!(metric, Metric::SuccessRate | Metric::ErrorRate))
    }

    /// An expectation for each limit that the file does not enforce itself.
    pub(crate) fn default_expectations(&self) -> Vec<Expectation> {
        let mut limits = self.error_limits();
        let is_only_limit = limits.len() == 1 || self.requested_service().is_none();
        if is_only_limit {
            limits.truncate(1);
        } else {
            let selectable = self.load_names();
            limits.retain(|limit| selectable.contains(&limit.name));
        }
        let open = limits
            .into_iter()
            .filter(|limit| !limit.is_enforced && limit.share < 1.0);
        open.filter_map(|limit| {
            let that = limit.condition();
            Some(Expectation {
                condition: parse_condition(&that, &[Metric::SuccessRate]).ok()?,
                name: that.clone(),
                that,
                when: if self.faults.is_empty() {
                    When::Measure
                } else {
                    When::Steady
                },
                selection: Selection {
                    load: (!is_only_limit).then_some(limit.name),
                    ..Selection::default()
                },
                abort: false,
                grace: Duration::ZERO,
                is_default: true,
            })
        })
        .collect()
    }
}

#[cfg(test)]
mod tests {
    use crate::{Format, parse};

    /// The defaults of a file with a plain load, a scenario, and these `[[expect]]` tables.
    fn defaults(expectations: &[&str]) -> Vec<String> {
        let mut text = "version = 1\nname = 'e'\nphases.measure = '5s'\ntarget.url = 'http://127.0.0.1:1'\n\
            [[load]]\nname = 'a'\nrate = '5/s'\nrequest = 'GET /'\n\
            [[load]]\nname = 'b'\nrate = '5/s'\n\
            steps = [{ name = 'x', request = 'GET /x' }, { name = 'y', request = 'GET /y' }]\n"
            .to_owned();
        for keys in expectations {
            text += &format!("[[expect]]\n{keys}\n");
        }
        let experiment = parse(&text, &Format::default()).unwrap();
        let defaults = experiment.expectations.iter().filter(|one| one.is_default);
        defaults
            .map(|one| one.text().replace("success_rate >= ", ""))
            .collect()
    }

    #[test]
    fn only_a_limit_on_all_errors_of_a_load_replaces_its_default() {
        let both = ["99% [load a]", "99% [load b]"];
        for (expectation, expected) in [
            ("that = 'p50(latency) < 1s'", &both[..]),
            ("that = 'rate(refused) < 50%'", &both),
            ("that = 'error_rate < 50%'\nstatus = '429'", &both),
            ("that = 'success_rate >= 99.9%'", &both),
            ("that = 'success_rate >= 95%'", &["95% [load a]", "95% [load b]"]),
            ("that = 'error_rate < 30%'\nload = 'a'", &["99% [load b]"]),
            ("that = 'error_rate > 30%'\nload = 'b'", &["99% [load a]"]),
            (
                "that = 'error_rate < 30%'\nload = 'b.x'",
                &["99% [load a]", "99% [load b.y]"],
            ),
        ] {
            assert_eq!(defaults(&[expectation]), expected, "{expectation}");
        }
    }
}
