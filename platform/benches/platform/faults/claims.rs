//! Claims about answers, recovery and latency, each tried with an experiment.

use std::path::Path;

use tally_reports::{Correctness, TrialReport};

use super::Figure;

/// The size of the benchmark, and the directory of its runs.
pub(crate) struct Scale {
    pub(crate) full: bool,
    pub(crate) runs: tempfile::TempDir,
}

impl Scale {
    /// `full` in a full run, otherwise 1.
    pub(crate) fn of(&self, full: u32) -> u32 {
        if self.full { full } else { 1 }
    }
}

/// Runs an experiment; returns its trials.
fn run(text: &str, runs: &Path) -> Vec<TrialReport> {
    let result = tally::run_experiment(text, runs).unwrap_or_else(|problems| panic!("{problems:?}\n{text}"));
    let report = result.report.expect("something was measured");
    for warning in &report.warnings {
        eprintln!("warning: {}", warning.text);
    }
    report.trials
}

/// Whether every accepted request got its one right answer.
fn answers(trials: &[TrialReport]) -> Figure {
    let mut sum = Correctness::default();
    for found in trials.iter().filter_map(|trial| trial.correctness.as_ref()) {
        sum.accepted += found.accepted;
        sum.lost += found.lost;
        sum.overdue += found.overdue;
        sum.wrong += found.wrong;
        sum.conflicting += found.conflicting;
        sum.duplicated += found.duplicated;
    }
    let Correctness {
        accepted,
        lost,
        overdue,
        wrong,
        conflicting,
        duplicated,
        ..
    } = sum;
    Figure {
        what: "requests",
        shown: format!(
            "{accepted} accepted: {lost} lost, {overdue} unfinished, {wrong} wrong, {conflicting} conflicting, \
             {duplicated} duplicated"
        ),
        target: "none",
        met: accepted > 0 && lost + overdue + wrong + conflicting + duplicated == 0,
    }
}

/// The share of all requests that were answered.
fn answered(trials: &[TrialReport], target: &'static str, min_share: f64) -> Figure {
    let windows = trials.iter().filter_map(|trial| trial.summary.window("always"));
    let (done, due) = windows.fold((0, 0), |(done, due), window| {
        (done + window.counts.answered, due + window.counts.offered)
    });
    let share = done as f64 / due.max(1) as f64;
    Figure {
        what: "answered",
        shown: format!("{:.2} % of {due}", share * 100.0),
        target,
        met: share >= min_share,
    }
}

/// The known times in seconds, in order, and how many are unknown.
fn sorted_seconds(nanos: impl Iterator<Item = Option<u64>>) -> (Vec<f64>, usize) {
    let all: Vec<Option<u64>> = nanos.collect();
    let mut known: Vec<f64> = all.iter().flatten().map(|nanos| *nanos as f64 / 1e9).collect();
    known.sort_by(f64::total_cmp);
    let unknown = all.len() - known.len();
    (known, unknown)
}

fn percentile(sorted: &[f64], percent: usize) -> f64 {
    let index = (sorted.len() * percent).div_ceil(100).max(1) - 1;
    sorted.get(index).copied().unwrap_or(f64::INFINITY)
}

/// An experiment with a load of single operations.
fn experiment(name: &str, measure: u32, platform: &str, rate: &str, faults: &str) -> String {
    format!(
        "version = 1\nname = \"{name}\"\nseed = 7\nphases = {{ warmup = \"2s\", measure = \"{measure}s\", drain = \"5m\" }}\n\
         [platform]\nprotocol = \"pbft\"\ntask_timeout = \"2s\"\nvisibility = \"4s\"\n{platform}\n\
         [[load]]\nname = \"single\"\npattern = \"constant\"\nrate = \"{rate}\"\nexpr = {{ kind = \"flat\" }}\n{faults}"
    )
}

/// Every role is killed fifty times, one after the other.
pub(crate) fn kills(scale: &Scale) -> Vec<Figure> {
    const PERIOD: u32 = 5;
    let times = scale.of(50);
    let faults: Vec<String> = ["worker", "follower", "leader", "control-plane"]
        .iter()
        .zip([1_000, 2_200, 3_400, 4_600])
        .map(|(role, at)| {
            format!(
                "[[fault]]\nname = \"{role}\"\nkind = \"kill\"\nrole = \"{role}\"\nat = \"{at}ms\"\nfor = \"500ms\"\nevery = \"{PERIOD}s\"\n"
            )
        })
        .collect();
    let text = experiment(
        "kills",
        times * PERIOD + 1,
        "scaler = \"fixed-2\"",
        "30/s",
        &faults.concat(),
    );
    let trials = run(&text, scale.runs.path());

    let faults = trials.iter().flat_map(|trial| &trial.summary.faults);
    let (times, unknown) = sorted_seconds(faults.map(|fault| fault.time_to_recover));
    let p95 = percentile(&times, 95);
    vec![
        answers(&trials),
        Figure {
            what: "time to recover",
            shown: format!(
                "{} kills, p50 {:.2} s, p95 {p95:.2} s, longest {:.2} s, {unknown} not seen to recover",
                times.len() + unknown,
                percentile(&times, 50),
                percentile(&times, 100)
            ),
            target: "p95 at most 2 s",
            met: p95 <= 2.0 && unknown == 0,
        },
    ]
}

/// All processes are killed at once, while ten thousand requests wait.
pub(crate) fn restarts(scale: &Scale) -> Vec<Figure> {
    const PERIOD: u32 = 7;
    let times = scale.of(30);
    let faults: Vec<String> = ["worker", "follower", "leader", "control-plane"]
        .iter()
        .zip(["pick = \"all\"", "pick = \"all\"", "pick = \"all\"", ""])
        .map(|(role, pick)| {
            format!(
                "[[fault]]\nname = \"{role}\"\nkind = \"kill\"\nrole = \"{role}\"\n{pick}\nat = \"8s\"\nfor = \"500ms\"\n\
                 every = \"{PERIOD}s\"\n"
            )
        })
        .collect();
    // Each layer serves fifty a second. While the platform is down, the queued requests wait longer.
    let platform = "scaler = \"fixed-1\"\nwork = { kind = \"delay\", mean = \"20ms\", dist = \"fixed\" }";
    let (peak, rate) = if scale.full {
        (2_600, "150/s")
    } else {
        (40, "20/s")
    };
    let wave = format!(
        "[[load]]\nname = \"wave\"\npattern = \"burst\"\nbase = \"1/s\"\npeak = \"{peak}/s\"\nat = \"1s\"\nfor = \"5s\"\n\
                expr = {{ kind = \"flat\" }}\n"
    );
    let text = experiment(
        "restarts",
        times * PERIOD + 8,
        platform,
        rate,
        &format!("{wave}{}", faults.concat()),
    );
    let trials = run(&text, scale.runs.path());

    // The backlog is meant to outlast the load, so latency never recovers.
    let faults = trials.iter().flat_map(|trial| &trial.summary.faults);
    let (times, unknown) = sorted_seconds(faults.map(|fault| fault.answer_gap));
    let samples = trials.iter().flat_map(|trial| {
        let faults = trial.faults.iter().filter(|fault| fault.role == "control-plane");
        // By the clients' count: due before the fault, and answered after it.
        faults.map(|fault| {
            let before = trial
                .summary
                .seconds
                .iter()
                .filter(|second| second.second < fault.planned.second());
            let answered: u64 = before.clone().map(|second| second.answered).sum();
            answered.saturating_sub(before.map(|second| second.completed).sum())
        })
    });
    let waiting = samples.min().unwrap_or(0);
    let longest = percentile(&times, 100);
    vec![
        answers(&trials),
        Figure {
            what: "gap in answers",
            shown: format!(
                "{} rounds, p50 {:.2} s, longest {longest:.2} s, {unknown} not seen to end",
                (times.len() + unknown) / 4,
                percentile(&times, 50)
            ),
            target: "at most 5 s",
            met: longest <= 5.0 && unknown == 0,
        },
        Figure {
            what: "requests pending at each kill",
            shown: format!("at least {waiting}"),
            target: "10,000",
            met: waiting >= 10_000,
        },
    ]
}

/// An experiment of the catalog, several times.
fn catalog(scale: &Scale, text: &str) -> Vec<TrialReport> {
    let line = format!("version = 1\ntrials = {}", scale.of(5));
    run(&text.replacen("version = 1", &line, 1), scale.runs.path())
}

/// A minority is cut off.
pub(crate) fn partition(scale: &Scale) -> Vec<Figure> {
    let trials = catalog(
        scale,
        include_str!("../../../../workloads/catalog/chaos-partition.toml"),
    );
    vec![answers(&trials), answered(&trials, "at least 99 %", 0.99)]
}

/// Half of all messages are duplicated, and half are delayed.
pub(crate) fn network(scale: &Scale) -> Vec<Figure> {
    let trials = catalog(
        scale,
        include_str!("../../../../workloads/catalog/chaos-network.toml"),
    );
    vec![answers(&trials), answered(&trials, "all", 1.0)]
}

/// Replicas show every kind of Byzantine behaviour.
pub(crate) fn liars(scale: &Scale) -> Vec<Figure> {
    let trials = catalog(
        scale,
        include_str!("../../../../workloads/catalog/chaos-byzantine.toml"),
    );
    vec![answers(&trials), answered(&trials, "at least 99.9 %", 0.999)]
}

/// Alternates trials with and without a killed follower.
pub(crate) fn follower(scale: &Scale) -> Vec<Figure> {
    let kill =
        "[[fault]]\nname = \"kill\"\nkind = \"kill\"\nrole = \"follower\"\nat = \"5s\"\nfor = \"1s\"\n";
    let p99 = |faults: &str| {
        let (seconds, rate) = if scale.full { (20, "100/s") } else { (7, "20/s") };
        let text = experiment("follower", seconds, "scaler = \"fixed-1\"", rate, faults);
        let trials = run(&text, scale.runs.path());
        let window = trials.first().and_then(|trial| trial.summary.window("always"));
        window.map_or(f64::NAN, |window| window.latency.p99 as f64 / 1e6)
    };
    let pairs: Vec<(f64, f64)> = (0..scale.of(7)).map(|_| (p99(""), p99(kill))).collect();
    let mut ratios: Vec<f64> = pairs.iter().map(|(without, with)| with / without).collect();
    ratios.sort_by(f64::total_cmp);
    let median = percentile(&ratios, 50);
    vec![Figure {
        what: "p99 with one of four killed, against none",
        shown: format!("{:+.0} %, each pair (ms): {pairs:.1?}", (median - 1.0) * 100.0),
        target: "at most 10 % more",
        met: median <= 1.1,
    }]
}
