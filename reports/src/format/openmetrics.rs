//! OpenMetrics text, for Prometheus and compatible systems.

use std::collections::BTreeMap;
use std::fmt::{self, Debug};

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, NoLabelSet, text};
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::{Registry, Unit};
use tally_history::{Counts, Distribution, Group, Summary, has_enough_samples, window_name};

use super::{Format, MeasuredRun};
use crate::table::sanitize;

pub(super) const FORMAT: Format = Format {
    name: "openmetrics",
    help: "For Prometheus: requests by outcome, latency and lag as histograms",
    needs_histograms: true,
    render_runs: |runs, _| Ok(openmetrics(runs)?),
    render_comparison: None,
};

type Labels = Vec<(&'static str, String)>;

/// A value with its labels.
type Sample<T> = (Labels, T);

/// Everything that is written, metric by metric.
#[derive(Debug, Default)]
struct Figures {
    runs: Vec<Labels>,
    exit_codes: Vec<Sample<i64>>,
    /// For each expectation: 1 if it held, 0 if it failed, NaN if unknown.
    held: Vec<Sample<f64>>,
    requests: Vec<Sample<u64>>,
    /// Correctness violations by kind.
    findings: Vec<Sample<u64>>,
    /// The histograms of latency, then those of send lag.
    histograms: [Vec<Sample<Distribution>>; 2],
    /// Counters and gauges that only some runs have, by name and help.
    counters: BTreeMap<(String, &'static str), Vec<Sample<u64>>>,
    gauges: BTreeMap<(String, &'static str), Vec<Sample<f64>>>,
}

/// The document of `runs`, with `# EOF` at its end.
fn openmetrics(runs: &[MeasuredRun]) -> Result<String, fmt::Error> {
    let mut figures = Figures::default();
    for run in runs {
        figures.add_run(run);
    }
    let mut registry = Registry::default();
    registry.register_collector(Box::new(figures));
    let mut document = String::new();
    text::encode(&mut document, &registry)?;
    Ok(document)
}

fn label(name: &'static str, value: &str) -> (&'static str, String) {
    (name, sanitize(value))
}

fn with_label(labels: &Labels, name: &'static str, value: &str) -> Labels {
    labels.iter().cloned().chain([label(name, value)]).collect()
}

fn outcomes(counts: &Counts) -> impl Iterator<Item = (&'static str, u64)> {
    let always = [
        ("answered", counts.answered),
        ("refused", counts.refused),
        ("failed", counts.failed),
        ("timeout", counts.timeout),
        ("dropped", counts.dropped),
    ];
    always
        .into_iter()
        .chain((counts.undecided > 0).then_some(("undecided", counts.undecided)))
}

impl Figures {
    fn add_gauge(&mut self, name: &str, help: &'static str, labels: Labels, value: f64) {
        self.gauges
            .entry((format!("tally_{name}"), help))
            .or_default()
            .push((labels, value));
    }

    /// Loads, endpoints and nodes each have their own families, so that a sum over a family counts every request once.
    fn add_group(&mut self, grouped_by: &str, labels: &Labels, group: &Group) {
        let mut add_counter = |name: &str, help, label_name, label_value: &str, count| {
            self.counters
                .entry((format!("tally_{grouped_by}_{name}"), help))
                .or_default()
                .push((with_label(labels, label_name, label_value), count));
        };

        for (outcome, requests) in outcomes(&group.counts) {
            add_counter(
                "requests",
                "Requests of the measure phase by outcome.",
                "outcome",
                outcome,
                requests,
            );
        }
        for (status, responses) in &group.statuses {
            add_counter("responses", "Responses by status.", "status", status, *responses);
        }
        for failure in &group.failures {
            add_counter(
                "errors",
                "Failed requests by cause.",
                "cause",
                &failure.label(),
                failure.count,
            );
        }
        for (direction, bytes) in [
            ("sent", group.counts.bytes_sent),
            ("received", group.counts.bytes_received),
        ] {
            add_counter(
                "bytes",
                "Bytes of requests and responses.",
                "direction",
                direction,
                bytes,
            );
        }

        let latency = &group.latency;
        for (percentile, nanos) in [
            (50, latency.p50),
            (90, latency.p90),
            (95, latency.p95),
            (99, latency.p99),
        ] {
            if has_enough_samples(latency.count, f64::from(percentile) / 100.0) {
                let labels = with_label(labels, "percentile", &percentile.to_string());
                self.add_gauge(
                    &format!("{grouped_by}_latency_seconds"),
                    "Latency of successful requests.",
                    labels,
                    nanos as f64 / 1e9,
                );
            }
        }
    }

    fn add_service(&mut self, trial_labels: &Labels, summary: &Summary) {
        let Some(breakdown) = &summary.breakdown else {
            return;
        };
        for (grouped_by, groups) in [("load", &breakdown.loads), ("node", &breakdown.nodes)] {
            for group in groups {
                self.add_group(
                    grouped_by,
                    &with_label(trial_labels, grouped_by, &group.name),
                    group,
                );
            }
        }

        for group in &breakdown.endpoints {
            // An endpoint is named `load.step`, or just `load`.
            let (load, step) = group.name.split_once('.').unwrap_or((&group.name, ""));
            let endpoint_labels = [
                label("load", load),
                label("step", step),
                label("request", &group.request),
            ];
            self.add_group("endpoint", &[&trial_labels[..], &endpoint_labels].concat(), group);
        }

        for program in &summary.programs {
            let labels = with_label(trial_labels, "program", &program.name);
            let peak = program.rss.iter().copied().max().unwrap_or(0);
            self.add_gauge(
                "program_peak_rss_bytes",
                "Peak resident memory.",
                labels.clone(),
                peak as f64,
            );
            self.add_gauge(
                "program_cpu_seconds",
                "CPU time during the trial.",
                labels,
                program.cpu_time as f64 / 1e9,
            );
        }

        for failover in summary.cluster.iter().flat_map(|cluster| &cluster.failovers) {
            for (until, nanos) in [
                ("new_leader", failover.time_to_new_leader),
                ("first_write", failover.time_to_first_write),
            ] {
                let labels = with_label(
                    &with_label(trial_labels, "fault", &failover.fault),
                    "until",
                    until,
                );
                self.add_gauge(
                    "failover_seconds",
                    "Time since a fault on the leader; NaN if not observed.",
                    labels,
                    nanos.map_or(f64::NAN, |nanos| nanos as f64 / 1e9),
                );
            }
        }
    }

    fn add_run(&mut self, run: &MeasuredRun) {
        let report = &run.report;
        let run_labels = |more: &[(&'static str, &str)]| {
            let own = [("run", report.run_id.as_str())];
            let all = own.iter().chain(more);
            all.map(|(name, value)| label(name, value)).collect::<Labels>()
        };

        self.runs.push(run_labels(&[
            ("experiment", &report.name),
            ("target", &report.target),
            ("verdict", &report.verdict),
            ("seed", &report.seed.to_string()),
            ("plan", &report.plan),
        ]));
        self.exit_codes
            .push((run_labels(&[]), i64::from(report.exit_code)));

        for line in &report.expectations {
            let window = if line.when.is_empty() {
                window_name::ALWAYS
            } else {
                &line.when
            };
            let held = line.held.map_or(f64::NAN, |held| f64::from(u8::from(held)));
            let labels = run_labels(&[("expectation", &line.text), ("window", window)]);
            self.held.push((labels, held));
        }

        for trial in &report.trials {
            let number = trial.number.to_string();
            let trial_labels = |name, value| run_labels(&[("trial", &number), (name, value)]);
            if let Some(window) = trial.summary.window(window_name::ALWAYS) {
                self.requests.extend(
                    outcomes(&window.counts)
                        .map(|(outcome, count)| (trial_labels("outcome", outcome), count)),
                );
            }
            self.add_service(&run_labels(&[("trial", &number)]), &trial.summary);
            if let Some(correctness) = &trial.correctness {
                for (kind, count) in [
                    ("lost", correctness.lost),
                    ("wrong", correctness.wrong),
                    ("duplicated", correctness.duplicated),
                    ("conflicting", correctness.conflicting),
                ] {
                    self.findings.push((trial_labels("kind", kind), count));
                }
            }
        }

        for (number, times) in &run.histograms {
            let labels = run_labels(&[("trial", &number.to_string())]);
            for (all, histogram) in self.histograms.iter_mut().zip(times) {
                all.push((labels.clone(), histogram.clone()));
            }
        }
    }
}

impl Collector for Figures {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let mut family = encoder.encode_descriptor("tally_run", "A run.", None, MetricType::Info)?;
        for labels in &self.runs {
            family.encode_info(labels)?;
        }

        let help = "Exit code of the run: 0 is a pass.";
        let mut family = encoder.encode_descriptor("tally_exit_code", help, None, MetricType::Gauge)?;
        for (labels, code) in &self.exit_codes {
            family.encode_family(labels)?.encode_gauge(code)?;
        }

        let help = "Whether an expectation held; NaN if it could not be evaluated.";
        let mut family =
            encoder.encode_descriptor("tally_expectation_held", help, None, MetricType::Gauge)?;
        for (labels, held) in &self.held {
            family.encode_family(labels)?.encode_gauge(held)?;
        }

        let counters = [
            (
                "tally_requests",
                "Requests of the measure phase by outcome.",
                &self.requests,
            ),
            (
                "tally_findings",
                "Correctness violations by kind.",
                &self.findings,
            ),
        ];
        for ((name, help), samples) in &self.gauges {
            let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
            for (labels, value) in samples {
                family.encode_family(labels)?.encode_gauge(value)?;
            }
        }

        let optional = self
            .counters
            .iter()
            .map(|((name, help), samples)| (name.as_str(), *help, samples));
        for (name, help, samples) in counters.into_iter().chain(optional) {
            let mut family = encoder.encode_descriptor(name, help, None, MetricType::Counter)?;
            for (labels, count) in samples {
                family
                    .encode_family(labels)?
                    .encode_counter::<NoLabelSet, _, f64>(count, None)?;
            }
        }

        let histograms = [
            (
                "tally_latency",
                "Time from the scheduled start of a request to its response.",
            ),
            (
                "tally_lag",
                "Time from the scheduled start of a request until the generator sent it.",
            ),
        ];
        for ((name, help), samples) in histograms.into_iter().zip(&self.histograms) {
            let seconds = Unit::Seconds;
            let mut family = encoder.encode_descriptor(name, help, Some(&seconds), MetricType::Histogram)?;
            for (labels, times) in samples {
                let buckets: Vec<(f64, u64)> = times.buckets.iter().map(bucket).collect();
                family.encode_family(labels)?.encode_histogram::<NoLabelSet>(
                    times.sum as f64 / 1e9,
                    times.count,
                    &buckets,
                    None,
                )?;
            }
        }
        Ok(())
    }
}

/// Converts a histogram bucket's upper bound from nanoseconds to seconds.
fn bucket((bound, count): &(u64, u64)) -> (f64, u64) {
    let seconds = if *bound == u64::MAX {
        f64::INFINITY
    } else {
        *bound as f64 / 1e9
    };
    (seconds, *count)
}
