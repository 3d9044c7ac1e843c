//! The figures of a running trial in Prometheus's text format, version 0.0.4.

use std::fmt::Display;

use tally_trial::Figures;

struct Page {
    text: String,
    /// The labels of every sample.
    common: String,
    family: &'static str,
}

impl Page {
    fn family(&mut self, name: &'static str, kind: &str, help: &str) {
        self.family = name;
        self.text += &format!("# HELP tally_live_{name} {help}\n# TYPE tally_live_{name} {kind}\n");
    }

    fn sample(&mut self, suffix: &str, labels: &str, value: impl Display) {
        self.text += &format!(
            "tally_live_{}{suffix}{{{}{labels}}} {value}\n",
            self.family, self.common
        );
    }
}

/// With the comma before it.
fn label(name: &str, value: &str) -> String {
    let value = tally_secrets::mask(value)
        .replace('\\', "\\\\")
        .replace('"', "\\\"")
        .replace('\n', "\\n");
    format!(",{name}=\"{value}\"")
}

pub(super) fn render(figures: &Figures) -> String {
    let common = format!(
        "trial=\"{}\"{}",
        figures.trial,
        label("experiment", &figures.experiment)
    );
    let mut page = Page {
        text: String::new(),
        common,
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
        page.family(name, kind, help);
        page.sample("", "", value);
    }

    page.family("fault", "gauge", "1 for each fault that is active.");
    for fault in &figures.faults {
        page.sample("", &label("fault", fault), 1);
    }

    let series = figures
        .series
        .iter()
        .map(|((load, step), series)| (label("load", load) + &label("step", step), series));
    page.family("failures_total", "counter", "Errors by their cause.");
    for (labels, series) in series.clone() {
        for (cause, count) in &series.errors {
            page.sample("", &format!("{labels},cause={}", serde_json::json!(cause)), count);
        }
    }

    page.family(
        "latency_seconds",
        "histogram",
        "The latency of successes, from when they were due.",
    );
    for (labels, series) in series {
        let mut below = 0;
        for (bound, count) in &series.latency.buckets {
            let bound = if *bound == u64::MAX {
                "+Inf".to_owned()
            } else {
                (*bound as f64 / 1e9).to_string()
            };
            below += count;
            page.sample("_bucket", &format!("{labels},le=\"{bound}\""), below);
        }
        page.sample("_sum", &labels, series.latency.sum as f64 / 1e9);
        page.sample("_count", &labels, series.latency.count);
    }
    page.text
}
