//! The result of a search for the highest rate that holds, and its report.

use serde::Serialize;
use tally_history::has_enough_samples;

use crate::document::Detail::{Brief, Full};
use crate::document::Document;
use crate::rate_run::RateRun;
use crate::table::{Layout, Table, Text};
use crate::{chart, phrase, row, unit};

/// The result of a capacity search. Rates are requests or iterations per second.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Capacity {
    /// The verdict that the exit code stands for.
    pub verdict: String,
    /// 0 if the capacity was found, 1 if no rate holds, 3 if only a lower bound is known.
    pub exit_code: u8,
    /// The result in words.
    pub sentence: String,
    /// Where the load went.
    pub url: String,
    /// Whether the rates count the iterations of a scenario.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub of_iterations: bool,
    /// What had to hold.
    pub expectations: Vec<String>,
    /// The highest rate that held, also in a longer run.
    pub holds_at: Option<u64>,
    /// The lowest rate at which the service failed.
    pub fails_at: Option<u64>,
    /// What ended the search: `service`, `generator`, `max_rate` or `undecided`; none if it was cut short.
    pub limited_by: Option<&'static str>,
    /// What was saturated; none unless the service or Tally was the limit.
    pub bottleneck: Option<Bottleneck>,
    /// In the order in which they ran.
    pub runs: Vec<RateRun>,
}

/// What was saturated at a rate that did not hold.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Bottleneck {
    /// See [`Resource`].
    pub resource: Resource,
    /// The program that filled it or waited for it.
    pub program: Option<String>,
    /// The rate at which that was seen.
    pub rate: u64,
    /// The same in words, with the evidence.
    pub sentence: String,
}

/// What can be seen to limit a service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Resource {
    /// All CPUs of the machine.
    Cpus,
    /// One thread.
    Thread,
    /// One CPU, which several threads share.
    OneCpu,
    /// A program was runnable and got no CPU, although some were idle.
    CpuWait,
    /// The CPU quota of a container or pod.
    CpuLimit,
    /// The memory limit of a container or pod.
    Memory,
    Disk,
    /// Tally.
    Generator,
    /// None of these.
    None,
    /// The service's processes were not observed.
    Unobserved,
}

impl RateRun {
    /// p50, p95 and p99 in nanoseconds; none for a percentile with too few requests.
    fn percentiles(&self) -> [Option<f64>; 3] {
        let latency = self.latency.unwrap_or_default();
        [(0.5, latency.p50), (0.95, latency.p95), (0.99, latency.p99)]
            .map(|(share, nanos)| has_enough_samples(latency.count, share).then_some(nanos as f64))
    }

    fn table_row(&self) -> Vec<Text> {
        let show =
            |nanos: Option<f64>| nanos.map_or_else(|| "-".to_owned(), |nanos| unit::nanos(nanos as u64));
        let [p50, p95, p99] = self.percentiles().map(show);
        let rate = Text::default().then_link(format!("{}/s", unit::count(self.rate)), self.page.clone());
        let succeeded = unit::share(self.succeeded, self.sent);
        let (tone, _) = phrase::tone_and_word(self.held);
        let result = Text::badge(tone, self.word()).note(&self.reason);
        row![rate, succeeded, p50, p95, p99, result]
    }

    /// `held`, `confirmed`, `failed` or `cannot tell`.
    pub const fn word(&self) -> &'static str {
        match self.held {
            Some(true) if self.confirms => "confirmed",
            Some(true) => "held",
            Some(false) => "failed",
            None => "cannot tell",
        }
    }
}

impl Capacity {
    /// `capacity: 400 to 420 requests/s`.
    pub fn headline(&self) -> String {
        let counted = if self.of_iterations {
            "iterations"
        } else {
            "requests"
        };
        match (self.holds_at.map(unit::count), self.fails_at.map(unit::count)) {
            (Some(low), Some(high)) => format!("capacity: {low} to {high} {counted}/s"),
            (Some(low), None) => format!("capacity: at least {low} {counted}/s"),
            (None, Some(high)) => format!("capacity: below {high} {counted}/s"),
            (None, None) => "capacity: unknown".to_owned(),
        }
    }

    /// Writes the report.
    pub fn write(&self, doc: &mut Document) {
        let was_found = match self.exit_code {
            0 => Some(true),
            1 => Some(false),
            _ => None,
        };
        let (tone, _) = phrase::tone_and_word(was_found);
        doc.verdict(tone, &self.verdict, self.headline(), self.exit_code);
        if doc.shows(Full) {
            doc.title("The highest rate that holds");
        }
        doc.lead(&self.sentence);
        if let Some(bottleneck) = &self.bottleneck {
            doc.lead(&bottleneck.sentence);
        }
        doc.facts(vec![
            ("url", self.url.clone()),
            ("expected", self.expectations.join(", ")),
        ]);
        let mut runs: Vec<&RateRun> = self.runs.iter().collect();
        runs.sort_by_key(|run| run.rate);
        let last_valid_per_rate: Vec<&RateRun> = runs
            .chunk_by(|a, b| a.rate == b.rate)
            .filter_map(|same_rate| same_rate.iter().copied().rfind(|run| run.latency.is_some()))
            .collect();
        let dots: Vec<_> = last_valid_per_rate
            .iter()
            .map(|run| (run.rate as f64, run.percentiles()))
            .collect();
        if !dots.is_empty() {
            doc.chart(|| chart::rate_curve(&dots, self.fails_at.map(|rate| rate as f64)));
        }
        let against_rate = chart::AgainstRate {
            runs: &last_valid_per_rate,
            fails_at: self.fails_at,
        };
        doc.chart(|| against_rate.throughput());
        doc.chart(|| against_rate.cpu());
        doc.chart(|| against_rate.memory());
        doc.section(Brief, "runs, by rate", |doc| {
            let rows = runs.iter().map(|run| run.table_row());
            doc.table(Table::new(["rate", "succeeded", "p50", "p95", "p99", "result"], rows).layout(Layout::Details));
            doc.note("A rate holds if all expectations hold and no backlog builds up. The search doubles the rate and then bisects. \
                 It repeats both ends of the range, the lower one for twice as long.");
        });
    }
}
