//! What virtual users record besides their requests: iterations, and the samples of custom metrics.
//!
//! Both are stored as rows, in the format of requests, so that they can be queried by window and by load. The `tag` of
//! a row says whether it is an iteration or a sample, and of which metric.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use tally_base::nanos;

use super::classes::ClassMatch;
use super::rows::Rows;
use super::values::Values;
use super::{Analysis, LAST_SECOND, SECOND};
use crate::contract::Contract;
use crate::delivery::{DELIVERY_SAMPLE, Deliveries};
use crate::iteration::{Ending, Iteration};
use crate::metric::{Function, Metric};
use crate::op::{RequestRecord, STREAM_SAMPLES, group_sample};
use crate::row::{End, Row};
use crate::selection::Selection;
use crate::summary::{CustomSummary, Group, Quantiles, UserSummary, growing_histogram};
use crate::time::TrialTime;
use crate::window::Window;

/// The tag of an iteration's row. The row of a sample is tagged with the index of its metric.
const ITERATION_TAG: u8 = u8::MAX;
/// More users than all agents together can have; it bounds the memory for a damaged history.
const MAX_USER_INDEX: usize = 1 << 22;

#[derive(Debug, Default)]
pub(super) struct Users {
    pub(super) rows: Rows,
    /// The name of each metric and whether it is a duration: first the custom metrics, sorted, then those of streams.
    metrics: Vec<(String, bool)>,
    loads: Vec<Activity>,
    deliveries: Deliveries,
    /// The class of a request on each listening socket, for the rows of its deliveries.
    socket_classes: BTreeMap<u32, u32>,
    /// When the last iteration ended.
    pub(super) end: TrialTime,
}

/// Which users of one load ran iterations, and when.
#[derive(Clone, Debug, Default)]
struct Activity {
    /// For each user, whether it ran an iteration.
    took_part: Vec<bool>,
    /// For each second, the nanoseconds of all iterations within it.
    busy_nanos: Vec<u64>,
}

impl Activity {
    fn add(&mut self, user: u32, span: Window) {
        let user = (user as usize).min(MAX_USER_INDEX);
        let last_second = span.to.second().min(LAST_SECOND);
        self.took_part.resize(self.took_part.len().max(user + 1), false);
        self.took_part[user] = true;
        self.busy_nanos
            .resize(self.busy_nanos.len().max(last_second as usize + 1), 0);
        for second in span.from.second()..=last_second {
            self.busy_nanos[second as usize] += span.intersect(Window::of_second(second)).nanos();
        }
    }
}

impl Users {
    pub(super) fn new(directory: &Path, contract: &Contract) -> Self {
        let mut metrics: Vec<_> = contract
            .loads
            .iter()
            .flat_map(|load| load.metrics.clone())
            .collect();
        metrics.sort();
        metrics.dedup();
        if contract.loads.iter().any(|load| load.listening.is_some()) {
            metrics.push((DELIVERY_SAMPLE.to_owned(), true));
        }
        metrics.extend(STREAM_SAMPLES.map(|(name, is_duration)| (name.to_owned(), is_duration)));
        // A tag is one byte, and its highest value is taken.
        metrics.truncate(ITERATION_TAG.into());
        Self {
            rows: Rows::new(directory),
            metrics,
            loads: vec![Activity::default(); contract.loads.len()],
            deliveries: Deliveries::new(contract),
            socket_classes: BTreeMap::new(),
            end: TrialTime::START,
        }
    }

    /// Summarizes `samples`, which has an entry for each metric. The metrics of streams are left out if they are empty.
    fn summarize_metrics(&self, samples: &[Values]) -> Vec<CustomSummary> {
        let functions = [
            Function::Sum,
            Function::Min,
            Function::Avg,
            Function::Median,
            Function::P95,
            Function::Max,
        ];
        samples
            .iter()
            .zip(&self.metrics)
            .filter(|(values, (name, _))| {
                values.count > 0
                    || STREAM_SAMPLES
                        .iter()
                        .all(|(stream_metric, _)| stream_metric != name)
            })
            .map(|(values, (name, is_duration))| CustomSummary {
                name: name.clone(),
                is_duration: *is_duration,
                count: values.count,
                values: functions
                    .iter()
                    .filter_map(|function| Some((function.to_string(), values.get(*function)?)))
                    .collect(),
            })
            .collect()
    }

    fn tag(&self, name: &str) -> Option<u8> {
        self.metrics
            .iter()
            .position(|(known, _)| known == name)?
            .try_into()
            .ok()
    }

    /// Adds a sample for each first delivery, which counts when its message was due. That needs the whole history.
    pub(super) fn finish(&mut self, contract: &Contract) {
        let mut deliveries = std::mem::take(&mut self.deliveries);
        deliveries.finish();
        for (number, class) in std::mem::take(&mut self.socket_classes) {
            let load = contract.loads.get(usize::from(deliveries.sockets[&number].load));
            let listening = load.and_then(|load| load.listening.as_ref());
            let (Some(listening), Some(tag)) = (listening, self.tag(DELIVERY_SAMPLE)) else {
                continue;
            };
            let mut seen = BTreeSet::new();
            for (_, message, at) in deliveries
                .live(number, listening)
                .filter(|(id, ..)| seen.insert(*id))
            {
                let time = at.nanos_since(message.intended) as f64;
                self.rows
                    .push(Row::sample(message.intended, class, tag, End::Answered, time));
            }
        }
        self.rows.close_chunk();
    }

    /// Records the samples of a request and the iteration that it ends, if any. The request is counted at the time `at`.
    pub(super) fn add(
        &mut self,
        record @ RequestRecord { op, done }: &RequestRecord,
        class: u32,
        at: TrialTime,
    ) {
        self.deliveries.add(record);
        if let Some(socket) = done.messages.as_ref().and_then(|messages| messages.socket) {
            self.socket_classes.entry(socket).or_insert(class);
        }
        for (name, value) in &done.samples {
            if let Some((tag, value)) = self.tag(name).zip(value.as_f64()) {
                // `at` is later than the due time if a fault caught the stream. A first event that had arrived by then
                // stays at the due time, so that it does not count toward the fault.
                let [_events, (first_event, _), _event_gap] = STREAM_SAMPLES;
                let precedes_fault = name == first_event && (value as u64) < at.nanos_since(op.intended);
                let sampled_at = if precedes_fault { op.intended } else { at };
                self.rows
                    .push(Row::sample(sampled_at, class, tag, End::Answered, value));
            }
        }
        if let Some(Iteration {
            user,
            began,
            took,
            ending,
        }) = done.iteration
            && let Some(load) = self.loads.get_mut(usize::from(op.load))
        {
            let end = match ending {
                Ending::Completed => End::Answered,
                Ending::Failed => End::Failed,
                Ending::Interrupted | Ending::Stuck => End::Stopped,
            };
            let to = began + took;
            load.add(user, Window { from: began, to });
            self.end = self.end.max(to);
            self.rows
                .push(Row::sample(began, class, ITERATION_TAG, end, nanos(took) as f64));
        }
    }
}

impl Analysis {
    /// A function of `iterations`, of `iteration_duration` or of a metric that is sampled.
    pub(super) fn sampled_number(
        &self,
        selection: &Selection,
        function: Function,
        metric: Metric,
        spans: &[Window],
    ) -> Option<f64> {
        let tag = match metric {
            Metric::FirstEvent | Metric::EventGap => self.users.tag(&format!("stream.{}", metric.name()))?,
            Metric::DeliveryTime => self.users.tag(DELIVERY_SAMPLE)?,
            Metric::GroupDuration => self.users.tag(&group_sample(selection.step()?))?,
            _ if let Some((name, _)) = metric.as_custom() => self.users.tag(name)?,
            _ => ITERATION_TAG,
        };
        // The sample of a group is stored with its last request, which may have a name of its own.
        let class_matches = if metric == Metric::GroupDuration {
            self.classes.select(&selection.whole_load())
        } else {
            self.classes.select(selection)
        };
        let mut values = Values::default();
        // A failed iteration counts in `iterations`, but its duration is left out.
        let includes_failed = metric == Metric::Iterations;
        self.users.rows.scan(spans, |row| {
            if row.tag == tag
                && class_matches[row.class as usize] == ClassMatch::Selected
                && (row.end == End::Answered || (includes_failed && row.end == End::Failed))
            {
                values.add(row.value());
            }
        });
        values.get(function)
    }

    /// The users and the custom metrics in `spans`. `groups` are the results of the loads.
    pub(super) fn summarize_users(
        &self,
        spans: &[Window],
        groups: &[Group],
    ) -> (Vec<UserSummary>, Vec<CustomSummary>) {
        let mut loads = vec![(UserSummary::default(), growing_histogram()); self.users.loads.len()];
        let mut metrics = vec![Values::default(); self.users.metrics.len()];
        self.users.rows.scan(spans, |row| {
            if row.tag != ITERATION_TAG {
                metrics[usize::from(row.tag)].add(row.value());
                return;
            }
            let (load, durations) = &mut loads[usize::from(self.classes.all[row.class as usize].load)];
            match row.end {
                End::Answered => _ = durations.record(row.value() as u64),
                End::Failed => load.failed += 1,
                _ => load.interrupted += 1,
            }
        });

        let seconds = self.rows.last_due.second() as usize + 1;
        let summaries = loads
            .into_iter()
            .enumerate()
            .filter_map(|(index, (summary, durations))| {
                let activity = self.users.loads.get(index)?;
                let contract = self.classes.contract.loads.get(index)?;
                let load = contract.name.clone();
                if activity.took_part.is_empty() {
                    // Each iteration of a plain closed load is one request, and has no record of its own.
                    let counts = &groups
                        .iter()
                        .find(|group| group.name == load && contract.steps.is_empty())?
                        .counts;
                    return Some(UserSummary {
                        load,
                        users: contract.users?.into(),
                        completed: counts.answered,
                        failed: counts.sent.saturating_sub(counts.answered),
                        ..summary
                    });
                }
                Some(UserSummary {
                    load,
                    users: activity.took_part.iter().filter(|took_part| **took_part).count() as u64,
                    active_per_second: activity
                        .busy_nanos
                        .iter()
                        .take(seconds)
                        .map(|busy_nanos| busy_nanos.div_ceil(nanos(SECOND)))
                        .collect(),
                    completed: durations.len(),
                    duration: Quantiles::of(&durations),
                    ..summary
                })
            });

        (summaries.collect(), self.users.summarize_metrics(&metrics))
    }
}
