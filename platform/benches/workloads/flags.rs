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
        let compare = |flag, lenient| args.value(flag).map(|name| Baseline::Compare { name, lenient });
        let baseline = compare("--baseline", false)
            .or_else(|| compare("--baseline-lenient", true))
            .or_else(|| args.value("--save-baseline").map(Baseline::Save))
            .or_else(|| args.has("--discard-baseline").then_some(Baseline::Discard));
        Self {
            measure: args.measures(),
            baseline: baseline.unwrap_or(Baseline::Rolling),
            quick: args.has("--quick"),
            quiet: args.has("--quiet"),
            verbose: args.has("--verbose"),
            trials: args.value("--trials"),
            noise: args.value("--noise-threshold").unwrap_or(0.05),
        }
    }
}
