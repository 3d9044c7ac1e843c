//! One topic of an evaluation: its text, its charts and the figures of its trials.

use tally_reports::chart::{Chart, latency_against_cost};
use tally_reports::{
    Arm, Comparison, Document, Error, Estimate, Layout, MetricResult, Plugins, Table, Text, named_row,
    to_svg, unit,
};

use super::conditions::CpuWeights;
use super::lost_node;
use super::picture::{picture, typical_pair};
use crate::figures::lost_node::LOST_NODE_METRICS;
use crate::figures::{compare_paired, difference_row, metric_sentence, show_median};
use crate::recovery::Recovery;
use crate::sections::Platform;

pub(super) const PLUGINS: Plugins<'static> = &[&Platform];
/// The index of the arm that all others are compared with.
const BASELINE_ARM: usize = 0;
/// The index of the arm that the summary compares with the baseline.
const PLATFORM_ARM: usize = 1;
const POD_SECONDS: &str = "pod_seconds";

/// A further arm that the platform is compared with.
#[derive(Clone, Copy, Debug)]
pub struct OtherBaseline {
    /// Its index among the arms.
    pub arm: usize,
    /// What it is, for a reader who knows no arms: `scaling to zero`.
    pub name: &'static str,
    /// The keys of the metrics that are compared.
    pub metric_keys: &'static [&'static str],
    /// Whether the summary has these rows, as it does for the strongest baselines. Otherwise the section has them.
    pub is_in_summary: bool,
}

/// A row of the summary with the longest wait of a further arm during one fault.
#[derive(Clone, Copy, Debug)]
pub struct FurtherWait {
    /// Its index among the arms.
    pub arm: usize,
    /// What it is, for a reader who knows no arms: `PBFT alone`.
    pub name: &'static str,
    /// The fault's name, with spaces for its hyphens.
    pub window: &'static str,
}

/// Where trials run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Venue {
    /// In virtual time, against models of Kubernetes.
    Simulation,
    /// On local processes, against the same models.
    Processes,
    /// On a cluster, against Kubernetes itself.
    Cluster,
}

/// One comparison of an evaluation.
#[derive(Debug)]
pub struct EvaluationSection {
    /// Names its chart's file: lower-case letters.
    pub name: &'static str,
    /// Its heading.
    pub title: &'static str,
    /// How the sentence with its result begins: `When the load jumped from 4 to 140 requests/s`.
    pub situation: &'static str,
    /// What the first arm is, in that sentence: `a tuned Kubernetes autoscaler`.
    pub baseline: &'static str,
    /// The later arms that are baselines too.
    pub other_baselines: &'static [OtherBaseline],
    /// The waits of later arms that the summary shows.
    pub further_waits: &'static [FurtherWait],
    /// What was run, and what the baseline is.
    pub method: String,
    /// The keys of the metrics that it shows.
    pub metric_keys: &'static [&'static str],
    /// How many of those, from the first, are in the summary.
    pub summary_metric_count: usize,
    /// Its results.
    pub comparison: Comparison,
    /// Where it ran.
    pub venue: Venue,
    /// Whether it plots latency against cost.
    pub plots_cost: bool,
    /// In a section on recovery: each later arm compared with the baseline, fault by fault.
    pub recoveries: Vec<Recovery>,
    /// The runs of its arms: the baseline, the platform's arm of the summary, then the others.
    pub arms: Vec<Arm>,
    /// A link to its own page.
    pub page_link: Option<String>,
}

impl EvaluationSection {
    /// Whether it is about a lost node. Its baseline is then Tally's own platform too.
    pub fn loses_node(&self) -> bool {
        self.metric_keys == LOST_NODE_METRICS
    }

    /// Its rows in the summary, which the section does not repeat.
    pub(super) fn summary(&self) -> Vec<Vec<Text>> {
        let title = if self.loses_node() {
            format!("{}, against {}", self.title, self.baseline)
        } else {
            self.title.to_owned()
        };
        let mut rows = self.rows(
            PLATFORM_ARM,
            &self.metric_keys[..self.summary_metric_count],
            &format!("{title}: "),
        );
        for other in self.other_baselines.iter().filter(|other| self.summarises(other)) {
            let prefix = format!("{title}, against {}: ", other.name);
            rows.extend(
                self.against(other)
                    .iter()
                    .filter_map(|metric| difference_row(&prefix, metric, PLATFORM_ARM)),
            );
        }
        if let Some(recovery) = self.recoveries.first() {
            rows.extend(recovery.summary(&title));
        }
        rows.extend(self.further_waits.iter().filter_map(|wait| {
            let recovery = self.recoveries.get(wait.arm - PLATFORM_ARM)?;
            recovery.wait_row(&format!("{title}, {}", wait.name), wait.window)
        }));
        if self.loses_node() {
            rows.extend(lost_node::summary(&format!("{title}: "), &self.arms));
        }
        rows
    }

    const fn summarises(&self, other: &OtherBaseline) -> bool {
        other.is_in_summary && self.summary_metric_count > 0
    }

    /// The platform's metrics beside those of another baseline.
    fn against(&self, other: &OtherBaseline) -> Vec<MetricResult> {
        let paired = |metric: &MetricResult| {
            let values = [other.arm, PLATFORM_ARM].map(|arm| metric.arms[arm].values.clone());
            MetricResult {
                key: metric.key.clone(),
                name: metric.name.clone(),
                ..compare_paired("", "", metric.unit, values.into())
            }
        };
        other
            .metric_keys
            .iter()
            .filter_map(|key| self.comparison.metric(key))
            .map(paired)
            .collect()
    }

    /// Its result in plain sentences without the labels of arms.
    fn finding(&self) -> Text {
        let cost_sentence = |metric: &MetricResult| {
            format!(
                "That took {} pod-seconds against {}.",
                metric.show_median(PLATFORM_ARM),
                metric.show_median(BASELINE_ARM)
            )
        };
        let mut sentences = Vec::new();
        if let Some(recovery) = self.recoveries.first() {
            sentences.extend(recovery.finding(self.situation, self.baseline));
        } else if self.loses_node() {
            sentences.extend(lost_node::finding(
                self.situation,
                self.baseline,
                &self.comparison,
                &self.arms,
            ));
        } else if let Some(metric) = self
            .metric_keys
            .first()
            .and_then(|key| self.comparison.metric(key))
        {
            sentences.push(metric_sentence(self.situation, metric, self.baseline));
        }
        if self.metric_keys.contains(&POD_SECONDS) {
            sentences.extend(self.comparison.metric(POD_SECONDS).map(cost_sentence));
        }

        for other in self.other_baselines {
            sentences.extend(self.against(other).iter().map(|metric| {
                if metric.key == POD_SECONDS {
                    cost_sentence(metric)
                } else {
                    metric_sentence("Under the same load", metric, other.name)
                }
            }));
        }
        sentences.extend(self.recoveries.first().map(Recovery::totals_sentence));
        sentences.extend(
            CpuWeights::of(&self.arms)
                .and_then(CpuWeights::caveat)
                .map(str::to_owned),
        );
        text_split_by_sentence(&sentences.join(" "))
    }

    /// The files beside the Markdown, each with its name.
    pub(super) fn files(&self) -> Result<Vec<(String, String)>, Error> {
        // A picture may be seen without its report. The title has to fit into two columns.
        let origin = match self.venue {
            Venue::Simulation => "virtual time",
            Venue::Processes => "local processes",
            Venue::Cluster => "on a cluster",
        };
        let title = format!("{} ({origin})", self.title.trim_end_matches(", simulated"));

        let mut files = vec![
            (
                format!("{}.svg", self.name),
                to_svg(&title, &self.summary_picture()?)?,
            ),
            (format!("{}.csv", self.name), self.figures_csv()),
        ];
        if self.has_further_arms() {
            let chart = self.picture(&self.arms)?;
            files.push((format!("{}-arms.svg", self.name), to_svg(&title, &chart)?));
        }
        if let Some(chart) = self.cost_chart()? {
            files.push((format!("{}-cost.svg", self.name), to_svg(&title, &chart)?));
        }
        Ok(files)
    }

    /// Every trial's value of every metric, as CSV. No label or key contains a comma.
    fn figures_csv(&self) -> String {
        let mut csv = "metric,arm,pair,seed,value\n".to_owned();
        for metric in &self.comparison.numbers {
            for (arm, estimate) in self.arms.iter().zip(&metric.arms) {
                csv.extend(csv_lines(&metric.key, arm, estimate));
            }
        }

        for (index, recovery) in (PLATFORM_ARM..).zip(&self.recoveries) {
            for (window, metric) in recovery.times() {
                let key = format!("{}.{}", window.replace(' ', "_"), metric.key);
                // All recovery comparisons share the baseline, so its values are written once.
                if index == PLATFORM_ARM {
                    csv.extend(csv_lines(
                        &key,
                        &self.arms[BASELINE_ARM],
                        &metric.arms[BASELINE_ARM],
                    ));
                }
                csv.extend(csv_lines(&key, &self.arms[index], &metric.arms[PLATFORM_ARM]));
            }
        }

        // Every topic has the wrong answers.
        let counts = lost_node::COUNTS.into_iter();
        for (key, _, count) in counts.filter(|(key, ..)| self.loses_node() || *key == "wrong") {
            for arm in &self.arms {
                for (pair, run) in (1..).zip(&arm.runs) {
                    let value = count(run).map_or_default(|value| value.to_string());
                    csv += &format!("{key},{},{pair},{},{value}\n", arm.label, run.seed);
                }
            }
        }
        csv
    }

    /// Metrics of an arm beside the baseline, with `prefix` before their names.
    fn rows(&self, arm: usize, keys: &[&str], prefix: &str) -> Vec<Vec<Text>> {
        keys.iter()
            .filter_map(|key| difference_row(prefix, self.comparison.metric(key)?, arm))
            .collect()
    }

    const fn has_further_arms(&self) -> bool {
        self.arms.len() > PLATFORM_ARM + 1
    }

    /// The baseline beside the platform.
    fn summary_picture(&self) -> Result<Chart, Error> {
        self.picture(self.arms.get(..=PLATFORM_ARM).unwrap_or(&self.arms))
    }

    /// Stored Markdown reports are merged by the description of this picture, so it must stay the title.
    pub(super) fn write_summary_picture(&self, doc: &mut Document) {
        doc.chart(|| self.summary_picture());
        doc.image(self.title, format!("{}.svg", self.name));
    }

    fn picture(&self, arms: &[Arm]) -> Result<Chart, Error> {
        picture(
            self.title,
            arms,
            typical_pair(&self.arms),
            self.metric_keys.contains(&"critical_path_p99"),
            self.loses_node(),
        )
    }

    fn medians_table(&self) -> Table {
        let metrics = self
            .metric_keys
            .iter()
            .filter_map(|key| self.comparison.metric(key));
        let rows = metrics.map(|metric| {
            named_row(
                &metric.name,
                (0..self.arms.len()).map(|arm| show_median(metric, arm)),
            )
        });
        Table::new(std::iter::once("median").chain(self.labels()), rows)
    }

    fn labels(&self) -> Vec<&str> {
        self.arms.iter().map(|arm| arm.label.as_str()).collect()
    }

    fn latency_and_cost(&self) -> Option<[&MetricResult; 2]> {
        self.plots_cost.then_some([
            self.comparison.metric("latency_p99")?,
            self.comparison.metric(POD_SECONDS)?,
        ])
    }

    fn cost_chart(&self) -> Result<Option<Chart>, Error> {
        self.latency_and_cost()
            .map(|[latency, cost]| latency_against_cost(&self.labels(), latency, cost))
            .transpose()
    }

    /// Names the arms that are both faster and cheaper than the platform's; none unless every arm has both medians.
    fn dominance_sentence(&self) -> Option<String> {
        let [latency, cost] = self.latency_and_cost()?;
        let labels = self.labels();

        let mut better = Vec::new();
        for (arm, label) in labels.iter().enumerate() {
            let is_faster = is_lower(latency.median(arm)?, latency.median(PLATFORM_ARM)?);
            let is_cheaper = is_lower(cost.median(arm)?, cost.median(PLATFORM_ARM)?);
            if is_faster && is_cheaper {
                better.push(*label);
            }
        }

        let names = if better.is_empty() {
            "none".to_owned()
        } else {
            better.join(", ")
        };
        Some(format!(
            "Arms with both a lower median p99 and fewer pod-seconds than {}: {names}.",
            labels[PLATFORM_ARM]
        ))
    }

    fn settings_table(&self) -> Table {
        let rows = self
            .comparison
            .settings
            .iter()
            .map(|setting| named_row(&setting.name, &setting.values));
        Table::new(std::iter::once("setting that differs").chain(self.labels()), rows).layout(Layout::Words)
    }

    pub(super) fn write(&self, doc: &mut Document) {
        doc.paragraph(self.finding());
        doc.paragraph(text_split_by_sentence(&self.method));
        if self.has_further_arms() {
            doc.chart(|| self.picture(&self.arms));
            doc.image("All arms over time", format!("{}-arms.svg", self.name));
            doc.table(self.medians_table());
        }
        doc.table(self.settings_table());
        if self.loses_node() {
            doc.table(lost_node::trials_table(&self.comparison, &self.arms));
        }
        if self.latency_and_cost().is_some() {
            doc.chart(|| self.cost_chart());
            doc.image(
                "Latency against cost, for each trial",
                format!("{}-cost.svg", self.name),
            );
        }
        if let Some(sentence) = self.dominance_sentence() {
            doc.paragraph(sentence);
        }

        for (index, arm) in self.arms.iter().enumerate().skip(PLATFORM_ARM) {
            let already_in_summary = if index == PLATFORM_ARM {
                self.summary_metric_count
            } else {
                0
            };
            let rows = self.rows(index, &self.metric_keys[already_in_summary..], "");
            doc.table(Comparison::differences_table(
                &self.arms[BASELINE_ARM].label,
                &arm.label,
                rows,
            ));
            if let Some(recovery) = self.recoveries.get(index - PLATFORM_ARM) {
                recovery.write(doc, index == PLATFORM_ARM);
            }
        }

        for other in self
            .other_baselines
            .iter()
            .filter(|other| !self.summarises(other))
        {
            let metrics = self.against(other);
            let rows = metrics
                .iter()
                .filter_map(|metric| difference_row("", metric, PLATFORM_ARM));
            doc.table(Comparison::differences_table(
                &self.arms[other.arm].label,
                &self.arms[PLATFORM_ARM].label,
                rows,
            ));
        }

        let trials = self.comparison.arms.iter().map(|arm| arm.trials.len()).min();
        doc.paragraph(format!(
            "{} of each arm. {} The pictures show trial {}.",
            unit::plural(trials.unwrap_or(0), "trial"),
            tally_reports::safety_sentence(&self.comparison),
            typical_pair(&self.arms) + 1
        ));
        for note in &self.comparison.notes {
            doc.paragraph(note);
        }
        doc.paragraph(
            Text::from("The figures of each trial are in ")
                .then_code(format!("{}.csv", self.name))
                .then(", with times in nanoseconds."),
        );
        if self.page_link.is_some() {
            doc.note(Text::default().then_link(
                "All metrics and trials of this comparison",
                self.page_link.clone(),
            ));
        }
    }
}

/// Pod-seconds are sums over samples, so equal costs can differ by a rounding error.
fn is_lower(value: f64, other: f64) -> bool {
    value < other * (1.0 - 1e-9)
}

/// Builds a paragraph with one span per sentence, because rendering truncates any single long span.
pub(super) fn text_split_by_sentence(text: &str) -> Text {
    text.split_inclusive(". ").fold(Text::default(), Text::then)
}

fn csv_lines(key: &str, arm: &Arm, estimate: &Estimate) -> Vec<String> {
    let trials = (1..).zip(&arm.runs).zip(&estimate.values);
    trials
        .map(|((pair, run), value)| {
            let value = value.map_or_default(|value| value.to_string());
            format!("{key},{},{pair},{},{value}\n", arm.label, run.seed)
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rounding_error_does_not_make_an_arm_cheaper() {
        assert!(!is_lower(44.999_999_999_999_99, 45.0));
        assert!(is_lower(44.9, 45.0));
    }
}
