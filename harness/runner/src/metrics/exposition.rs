//! The figures of a running trial in Prometheus's text format, version 0.0.4.

use std::fmt::Display;

use tally_trial::Figures;

struct Page {
    text: String,
    /// The labels of every sample.
    common_labels: String,
    /// The name of the metric whose samples are being written.
    family: &'static str,
}

impl Page {
    fn start_family(&mut self, name: &'static str, kind: &str, help: &str) {
        self.family = name;
        self.text += &format!("# HELP tally_live_{name} {help}\n# TYPE tally_live_{name} {kind}\n");
    }

    /// Adds a line such as `tally_live_latency_seconds_sum{trial="1",...} 0.5`, where `suffix` is `_sum`.
    fn sample(&mut self, suffix: &str, labels: &str, value: impl Display) {
        self.text += &format!(
            "tally_live_{}{suffix}{{{}{labels}}} {value}\n",
            self.family, self.common_labels
        );
    }
}

/// A label to append to others: `,name="value"`.
fn label(name: &str, value: &str) -> String {
    let value = tally_secrets::mask(value)
        .replace('\\', "\\\\")
        .replace('"', "\\\"")
        .replace('\n', "\\n");
    format!(",{name}=\"{value}\"")
}

pub(super) fn render(figures: &Figures) -> String {
    let common_labels = format!(
        "trial=\"{}\"{}",
        figures.trial,
        label("experiment", &figures.experiment)
    );
    let mut page = Page {
        text: String::new(),
        common_labels,
        family: "",
    };

    for (name, kind, help, value) in [
        ("sent_total", "counter", "Requests that were sent.", figures.sent),
        ("ok_total", "counter", "Requests that succeeded.", figures.ok),
        (
            "errors_total",
            "counter",
            "Requests that did not.",
            figures.errors,
        ),
        (
            "in_flight",
            "gauge",
            "Requests that have not ended.",
            figures.in_flight,
        ),
        (
            "users",
            "gauge",
            "Active users.",
            figures.users.unwrap_or(0).into(),
        ),
    ] {
        page.start_family(name, kind, help);
        page.sample("", "", value);
    }

    page.start_family("fault", "gauge", "1 for each fault that is active.");
    for fault in &figures.faults {
        page.sample("", &label("fault", fault), 1);
    }

    let series = figures
        .series
        .iter()
        .map(|((load, step), series)| (label("load", load) + &label("step", step), series));
    page.start_family("failures_total", "counter", "Errors by their cause.");
    for (labels, series) in series.clone() {
        for (cause, count) in &series.errors {
            // A cause serialises as its name in quotes.
            page.sample("", &format!("{labels},cause={}", serde_json::json!(cause)), count);
        }
    }

    page.start_family(
        "latency_seconds",
        "histogram",
        "The latency of successes, from when they were due.",
    );
    for (labels, series) in series {
        let mut cumulative_count = 0;
        for (bound, count) in &series.latency.buckets {
            let bound = if *bound == u64::MAX {
                "+Inf".to_owned()
            } else {
                (*bound as f64 / 1e9).to_string()
            };
            cumulative_count += count;
            page.sample("_bucket", &format!("{labels},le=\"{bound}\""), cumulative_count);
        }
        page.sample("_sum", &labels, series.latency.sum as f64 / 1e9);
        page.sample("_count", &labels, series.latency.count);
    }
    page.text
}
