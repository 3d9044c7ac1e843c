//! The workloads: experiments of the catalog, cut to what a bench needs.

use std::time::Duration;

use tally_workloads::catalog_entry;
use toml::{Table, Value};

use crate::metric::Metric;

/// Users of a closed loop: enough to keep every core busy.
const USERS: i64 = 64;
/// The expression whose latency is measured.
const EXPRESSION: &str = "((3+5)*(4/2))";
/// Roughly what a trial takes beside its phases: starting the platform, checking the answers and stopping it.
const TRIAL_OVERHEAD: Duration = Duration::from_secs(2);

/// What the main metric of a workload is held to: at least this for throughput, at most this for latency.
///
/// No limit changes the exit code. The regression limits are about 30 % above the figures of 3864a1a on the machine of
/// the published benchmarks; on another machine, compare with `--baseline`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Limit {
    /// A multiple of another workload's figure in the same run, which was chosen as an aim.
    Target(&'static str, f64),
    /// The same, but derived from a measurement. It shows a regression, and says nothing about how good the figure is.
    RegressionRatio(&'static str, f64),
    /// Milliseconds, derived from the same measurement. A slower baseline lowers the ratios to it, so it has this limit itself.
    RegressionMillis(f64),
}

/// How long a trial is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scale {
    Full,
    Quick,
    Smoke,
}

/// How requests come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Arrivals {
    /// As fast as they are answered: finds the capacity.
    Saturating,
    /// As the catalog says.
    Catalog,
    /// Only [`EXPRESSION`], at a rate so low that requests never overlap.
    Sparse,
    /// Only [`EXPRESSION`], back to back: exactly one request is in flight.
    Sequential,
}

/// One workload.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Workload {
    /// Its name in filters and baselines.
    pub(crate) name: &'static str,
    /// What it shows.
    pub(crate) about: &'static str,
    /// The experiment it is made from.
    catalog: &'static str,
    arrivals: Arrivals,
    /// Whether each request calls a function instead.
    calls: bool,
    /// Whether one shared pool serves it, instead of the catalog's layers.
    is_pooled: bool,
    /// Replaces the catalog's scaling policy.
    scaler: Option<&'static str>,
    /// Length of the measure phase in a full run.
    seconds: u64,
    /// Trials of a full run.
    pub(crate) trials: usize,
    /// The metric that decides a comparison, beside CPU time.
    pub(crate) main: Metric,
    /// What that metric is held to.
    pub(crate) limit: Option<Limit>,
}

const NONE: Workload = Workload {
    name: "throughput-none",
    about: "one operation per request, 64 users, no service time, no replicas",
    catalog: "steady",
    arrivals: Arrivals::Saturating,
    calls: false,
    is_pooled: false,
    scaler: None,
    seconds: 6,
    trials: 5,
    main: Metric::Throughput,
    limit: None,
};

const BURST: Workload = Workload {
    name: "burst",
    about: "ten times the load for six seconds; the platform grows by kalman",
    catalog: "burst",
    scaler: Some("kalman"),
    arrivals: Arrivals::Catalog,
    seconds: 12,
    trials: 3,
    main: Metric::P99,
    ..NONE
};

/// All workloads of this benchmark. Each regression limit is about 30 % above the figure of commit 3864a1a on two cores: p50s of
/// 2.04 ms and, alone, 1.29 ms without replicas, and 3.4 and 5.3 times as much with them.
pub(crate) const WORKLOADS: &[Workload] = &[
    NONE,
    Workload {
        name: "throughput-collect",
        about: "the same, every task certified by four replicas",
        catalog: "steady-collect",
        limit: Some(Limit::Target("throughput-none", 0.25)),
        ..NONE
    },
    Workload {
        name: "throughput-pbft",
        about: "the same, every task agreed on by four replicas before it is certified",
        catalog: "steady-pbft",
        limit: Some(Limit::Target("throughput-none", 0.25)),
        ..NONE
    },
    Workload {
        name: "throughput-shared",
        about: "the same as throughput-pbft, on one shared set instead of a set for each operation",
        catalog: "steady-pbft",
        is_pooled: true,
        ..NONE
    },
    Workload {
        name: "functions-none",
        about: "one call of a trivial function per request, 64 users, no replicas",
        calls: true,
        limit: Some(Limit::Target("throughput-none", 0.8)),
        ..NONE
    },
    Workload {
        name: "functions-pbft",
        about: "the same, every call run and agreed on by four replicas",
        catalog: "steady-pbft",
        calls: true,
        limit: Some(Limit::Target("throughput-pbft", 0.8)),
        ..NONE
    },
    Workload {
        name: "latency-none",
        about: "((3+5)*(4/2)) twenty times a second, no replicas",
        arrivals: Arrivals::Sparse,
        main: Metric::P50,
        limit: Some(Limit::RegressionMillis(2.7)),
        ..NONE
    },
    Workload {
        name: "latency-collect",
        about: "((3+5)*(4/2)) twenty times a second, certified by four replicas",
        catalog: "steady-collect",
        arrivals: Arrivals::Sparse,
        main: Metric::P50,
        limit: Some(Limit::RegressionRatio("latency-none", 4.5)),
        ..NONE
    },
    Workload {
        name: "latency-none-alone",
        about: "((3+5)*(4/2)) one after the other, no replicas",
        arrivals: Arrivals::Sequential,
        main: Metric::P50,
        limit: Some(Limit::RegressionMillis(1.7)),
        ..NONE
    },
    Workload {
        name: "latency-collect-alone",
        about: "((3+5)*(4/2)) one after the other, certified by four replicas",
        catalog: "steady-collect",
        arrivals: Arrivals::Sequential,
        main: Metric::P50,
        limit: Some(Limit::RegressionRatio("latency-none-alone", 7.0)),
        ..NONE
    },
    BURST,
    // `threshold` takes a backlog that is due to busy CPUs for a lack of sets, so on few cores its latency is bimodal.
    Workload {
        name: "burst-threshold",
        about: "the same burst; the platform grows by threshold, as in the catalog",
        scaler: Some("threshold"),
        ..BURST
    },
    Workload {
        name: "burst-shared",
        about: "the same burst on a shared pool with its default slots and policy",
        is_pooled: true,
        ..BURST
    },
    Workload {
        name: "burst-shared-threshold",
        about: "the same burst on a shared pool that grows by threshold",
        is_pooled: true,
        scaler: Some("threshold"),
        ..BURST
    },
    Workload {
        name: "dependent",
        about: "expressions whose tasks wait for each other",
        catalog: "dependent",
        arrivals: Arrivals::Catalog,
        seconds: 8,
        trials: 3,
        main: Metric::P50,
        ..NONE
    },
];

impl Workload {
    /// About how long one trial takes.
    pub(crate) fn trial_duration(&self, scale: Scale) -> Duration {
        let (warmup, measure) = self.phase_millis(scale);
        Duration::from_millis(warmup + measure) + TRIAL_OVERHEAD
    }

    /// The experiment file of one trial.
    ///
    /// # Errors
    /// A catalog file that is not what this expects: a bug here or there.
    pub(crate) fn experiment(&self, scale: Scale) -> Result<String, String> {
        let entry = catalog_entry(self.catalog).ok_or(format!("no `{}` in the catalog", self.catalog))?;
        let mut file: Table = entry
            .source
            .parse()
            .map_err(|error| format!("{}: {error}", self.catalog))?;
        file.insert("name".into(), format!("bench-{}", self.name).into());
        file.insert("title".into(), self.about.into());
        file.insert("trials".into(), 1.into());
        file.insert("phases".into(), Value::Table(self.phases(scale)));
        let platform = file
            .get_mut("platform")
            .and_then(Value::as_table_mut)
            .ok_or("no [platform]")?;
        if self.is_pooled {
            platform.insert("pools".into(), "shared".into());
        }
        if let Some(scaler) = self.scaler {
            platform.insert("scaler".into(), scaler.into());
        }

        let loads = file
            .get_mut("load")
            .and_then(Value::as_array_mut)
            .ok_or("no [[load]]")?;
        if self.arrivals != Arrivals::Catalog {
            loads.truncate(1);
        }
        let first = loads
            .first_mut()
            .and_then(Value::as_table_mut)
            .ok_or("no [[load]]")?;
        match self.arrivals {
            Arrivals::Saturating => {
                first.remove("rate");
                first.insert("pattern".into(), "closed".into());
                let users = if scale == Scale::Smoke { 2 } else { USERS };
                first.insert("users".into(), users.into());
            }
            Arrivals::Sparse => {
                first.insert("rate".into(), "20/s".into());
                first.insert("expr".into(), Value::Array(vec![EXPRESSION.into()]));
            }
            Arrivals::Sequential => {
                first.remove("rate");
                first.insert("pattern".into(), "closed".into());
                first.insert("users".into(), 1.into());
                first.insert("expr".into(), Value::Array(vec![EXPRESSION.into()]));
            }
            Arrivals::Catalog if scale != Scale::Full && first.contains_key("at") => {
                first.insert("at".into(), "500ms".into());
                first.insert("for".into(), "500ms".into());
            }
            Arrivals::Catalog => {}
        }
        if self.calls {
            first.insert("expr".into(), Value::Array(vec!["echo(1)".into()]));
        }

        // Speed is judged here, answers by the harness.
        let always = |expectation: &Value| expectation.get("when").and_then(Value::as_str) == Some("always");
        file.get_mut("expect")
            .and_then(Value::as_array_mut)
            .ok_or("no [[expect]]")?
            .retain(always);
        // No live autoscaler takes part, and the `live` table refers to expectations that were just removed.
        file.remove("live");
        Ok(file.to_string())
    }

    /// The lengths of the warm-up and of the measure phase.
    fn phase_millis(&self, scale: Scale) -> (u64, u64) {
        match scale {
            Scale::Full => (1_500, self.seconds * 1_000),
            Scale::Quick => (1_000, 3_000.min(self.seconds * 1_000)),
            Scale::Smoke => (100, 1_000),
        }
    }

    fn phases(&self, scale: Scale) -> Table {
        let (warmup, measure) = self.phase_millis(scale);
        let phase = |millis: u64| Value::from(format!("{millis}ms"));
        [
            ("warmup", phase(warmup)),
            ("measure", phase(measure)),
            ("drain", phase(20_000)),
        ]
        .map(|(name, value)| (name.to_owned(), value))
        .into_iter()
        .collect()
    }
}
