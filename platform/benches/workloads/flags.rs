//! What the shared command line means for the workloads.

use tally_benches::Args;

/// What to do with a baseline.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Baseline {
    /// Compare with `base` if it exists, then replace it; reports changes but never fails.
    Rolling,
    /// Neither compare nor save.
    Discard,
    /// Save the results under this name.
    Save(String),
    /// Compare with this one, save nothing, fail on a regression.
    Compare { name: String, lenient: bool },
}

/// The settings of a run.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Flags {
    /// Measure; otherwise run one short trial each, and check only its answers.
    pub(crate) measure: bool,
    pub(crate) baseline: Baseline,
    /// Short phases and three trials.
    pub(crate) quick: bool,
    pub(crate) quiet: bool,
    pub(crate) verbose: bool,
    pub(crate) trials: Option<usize>,
    /// Share by which a metric must be worse to be a regression.
    pub(crate) noise: f64,
}

impl Flags {
    pub(crate) fn of(args: &Args) -> Self {
        let compare =
            |name: &Option<String>, lenient| name.clone().map(|name| Baseline::Compare { name, lenient });
        let baseline = compare(&args.baseline, false)
            .or_else(|| compare(&args.baseline_lenient, true))
            .or_else(|| args.save_baseline.clone().map(Baseline::Save))
            .or_else(|| args.discard_baseline.then_some(Baseline::Discard));
        Self {
            measure: args.measures(),
            baseline: baseline.unwrap_or(Baseline::Rolling),
            quick: args.quick,
            quiet: args.quiet,
            verbose: args.verbose,
            trials: args.trials,
            noise: args.noise_threshold.unwrap_or(0.05),
        }
    }
}
