//! Computes the [`Breakdown`] of a trial: its results by load, by node and by endpoint.
//!
//! Requests are already sorted into classes, so each `Group` of the breakdown is a set of classes.

use std::collections::BTreeMap;

use hdrhistogram::Histogram;

use super::classes::{Class, ClassMatch};
use super::{Analysis, LAST_SECOND};
use crate::metric::Function;
use crate::row::Row;
use crate::selection::Selection;
use crate::summary::{Breakdown, Group, Quantiles, WindowSummary, growing_histogram};

/// One way to divide the requests into groups: by load, by node or by endpoint.
struct Grouping {
    /// For each class, the index of its group in `groups`.
    group_of_class: Vec<Option<usize>>,
    /// Each group with the histogram of its latencies.
    groups: Vec<(Group, Histogram<u64>)>,
}

impl Grouping {
    /// Completes each group with its rate, percentiles, statuses and failures.
    fn into_groups(
        self,
        analysis: &Analysis,
        requests_by_class: &[u64],
        window: &WindowSummary,
    ) -> Vec<Group> {
        let classes = &analysis.classes;
        let mut groups = Vec::new();
        for (index, (mut group, latency)) in self.groups.into_iter().enumerate() {
            let mut summary = WindowSummary {
                counts: std::mem::take(&mut group.counts),
                ..WindowSummary::default()
            };
            let requests_in_group = self
                .group_of_class
                .iter()
                .zip(requests_by_class)
                .map(|(owner, count)| if *owner == Some(index) { *count } else { 0 });
            classes.add_counts(requests_in_group, &mut summary);

            let members = classes
                .all
                .iter()
                .zip(&self.group_of_class)
                .filter(|(_, owner)| **owner == Some(index));
            let mut loads = members.map(|(class, _)| usize::from(class.load));
            // A node may serve several loads.
            let only_load = loads.next().filter(|first| loads.all(|load| load == *first));
            let lengths = analysis.lengths(only_load, &window.spans);
            groups.push(Group {
                length: (lengths.running < window.length).then_some(lengths.running),
                rate: summary.counts.sent as f64 * 1e9 / lengths.sending.as_nanos().max(1) as f64,
                counts: summary.counts,
                latency: Quantiles::of(&latency),
                statuses: summary.statuses,
                failures: summary.failures,
                ..group
            });
        }
        groups
    }
}

impl Analysis {
    /// The results in `window` by load, endpoint and node; none for the system of a plug-in.
    pub(super) fn breakdown(&self, window: &WindowSummary) -> Option<Breakdown> {
        let classes = &self.classes;
        if classes.contract.loads.is_empty() {
            return None;
        }
        // Only the group of an endpoint has a request line, so the others pass an empty one.
        let mut groupings = [
            self.group_by(|class| Some((class.load, classes.load_name(class)?.to_owned(), ""))),
            self.group_by(|class| Some((class.node, classes.node_name(class)?.to_owned(), ""))),
            self.group_by_endpoint(),
        ];

        let mut requests_by_class = vec![0; classes.all.len()];
        self.scan_with_arrivals(&window.spans, |row, is_due, has_arrived| {
            requests_by_class[row.class as usize] += u64::from(is_due);
            for grouping in &mut groupings {
                let Some(index) = grouping.group_of_class[row.class as usize] else {
                    continue;
                };
                let (group, latency) = &mut grouping.groups[index];
                *group.counts.completed.get_or_insert(0) += u64::from(has_arrived);
                if is_due {
                    group.counts.add(row);
                    if let Some(nanos) = row.latency() {
                        // The histogram grows to fit the value.
                        _ = latency.record(nanos);
                    }
                }
            }
        });

        // Only loads and nodes get a series per second.
        let errors = self.add_series(&mut groupings[..2]);
        let [loads, nodes, mut endpoints]: [Vec<Group>; 3] =
            groupings.map(|grouping| grouping.into_groups(self, &requests_by_class, window));
        self.add_unreached_steps(&mut endpoints);

        let (users, metrics) = self.summarize_users(&window.spans, &loads);
        Some(Breakdown {
            users,
            carriers: self.carriers.clone(),
            metrics,
            checks: classes.check_counter.counts.clone(),
            url: classes.contract.url.clone(),
            node_count: classes.contract.nodes.len(),
            loads,
            endpoints,
            nodes,
            errors,
        })
    }

    /// One group for each step of a load or, if the load has no steps, for each of its distinct requests.
    fn group_by_endpoint(&self) -> Grouping {
        let classes = &self.classes;
        self.group_by(|class| {
            let load = classes.load_name(class)?;
            let request = classes.request_line(class);
            let Some(step) = classes.step_name(class) else {
                let sort_key = (class.load, None, request);
                return Some((sort_key, load.to_owned(), request));
            };

            // Steps with the same name count together, at the position of the first.
            let steps = &classes.contract.loads[usize::from(class.load)].steps;
            let sort_key = (class.load, steps.iter().position(|name| name == step), "");
            Some((sort_key, format!("{load}.{step}"), request))
        })
    }

    /// Adds an empty group for each step that was never reached, after the other steps of its load.
    fn add_unreached_steps(&self, endpoints: &mut Vec<Group>) {
        for load in &self.classes.contract.loads {
            let prefix = format!("{}.", load.name);
            for name in load.steps.iter().map(|step| format!("{prefix}{step}")) {
                if endpoints.iter().all(|group| group.name != name) {
                    let last = endpoints
                        .iter()
                        .rposition(|group| group.name.starts_with(&prefix));
                    let index = last.map_or(endpoints.len(), |last| last + 1);
                    let group = Group {
                        name,
                        ..Group::default()
                    };
                    endpoints.insert(index, group);
                }
            }
        }
    }

    /// `function` of the latency of the selected requests that were due in each second, in nanoseconds; 0 without a success.
    pub fn latency_per_second(&self, selection: &Selection, function: Function) -> Vec<u64> {
        let class_matches = self.classes.select(selection);
        let mut series = vec![0; self.rows.last_due.second().min(LAST_SECOND) as usize + 1];
        self.rows.by_second(|second, rows| {
            let rows = rows
                .iter()
                .filter(|row| class_matches[row.class as usize] == ClassMatch::Selected);
            let value = function.of_values(rows.filter_map(Row::latency).collect());
            series[second.min(LAST_SECOND) as usize] = value.unwrap_or(0.0) as u64;
        });
        series
    }

    /// Groups the classes that have the same sort key. `describe` returns the sort key, the name and the request of a class's group.
    fn group_by<'a, K: Ord>(
        &'a self,
        describe: impl Fn(&'a Class) -> Option<(K, String, &'a str)>,
    ) -> Grouping {
        let mut members = BTreeMap::<K, (Group, Vec<usize>)>::new();
        // The load of a plug-in's requests has no name, so they belong to no group.
        for (index, class) in self.classes.all.iter().enumerate() {
            if let Some((key, name, request)) = describe(class) {
                let group = Group {
                    name,
                    request: request.to_owned(),
                    ..Group::default()
                };
                let (_, class_indices) = members.entry(key).or_insert((group, Vec::new()));
                class_indices.push(index);
            }
        }
        let mut grouping = Grouping {
            group_of_class: vec![None; self.classes.all.len()],
            groups: Vec::new(),
        };
        for (group, classes) in members.into_values() {
            for class in classes {
                grouping.group_of_class[class] = Some(grouping.groups.len());
            }
            grouping.groups.push((group, growing_histogram()));
        }
        grouping
    }

    /// Fills the per-second series of groupings with several groups, and returns the errors of each second by cause.
    fn add_series(&self, groupings: &mut [Grouping]) -> BTreeMap<String, Vec<u64>> {
        let cause_by_class: Vec<_> = self
            .classes
            .all
            .iter()
            .map(|class| Some(self.classes.failure(class)?.label()))
            .collect();
        let zeros = vec![0; self.rows.last_due.second().min(LAST_SECOND) as usize + 1];
        let mut errors: BTreeMap<String, Vec<u64>> = cause_by_class
            .iter()
            .flatten()
            .map(|cause| (cause.clone(), zeros.clone()))
            .collect();
        let mut groupings: Vec<_> = groupings
            .iter_mut()
            .filter(|grouping| grouping.groups.len() > 1)
            .collect();
        if errors.is_empty() && groupings.is_empty() {
            return errors;
        }

        for (group, _) in groupings.iter_mut().flat_map(|grouping| &mut grouping.groups) {
            group.errors_per_second.clone_from(&zeros);
            group.p95_per_second.clone_from(&zeros);
        }
        self.rows.by_second(|second, rows| {
            let second = second.min(LAST_SECOND) as usize;
            for cause in rows
                .iter()
                .filter_map(|row| cause_by_class[row.class as usize].as_ref())
            {
                if let Some(series) = errors.get_mut(cause) {
                    series[second] += 1;
                }
            }
            for grouping in &mut groupings {
                let mut latencies = vec![Vec::new(); grouping.groups.len()];
                for row in rows {
                    let Some(index) = grouping.group_of_class[row.class as usize] else {
                        continue;
                    };
                    latencies[index].extend(row.latency());
                    let (group, _) = &mut grouping.groups[index];
                    group.errors_per_second[second] +=
                        u64::from(cause_by_class[row.class as usize].is_some());
                }
                for ((group, _), latencies) in grouping.groups.iter_mut().zip(latencies) {
                    group.p95_per_second[second] = Function::P95.of_values(latencies).unwrap_or(0.0) as u64;
                }
            }
        });
        errors
    }
}
