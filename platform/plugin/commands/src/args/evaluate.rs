//! Flags of `tally evaluate`.

use std::path::PathBuf;

use crate::evaluation::TOPICS;
use clap::Args;
use clap::builder::PossibleValuesParser;

use super::platform::ClusterArgs;

#[derive(Debug, Args)]
pub(crate) struct Evaluate {
    /// Where: `sim` (virtual time against models, minutes), `kind` (a cluster on this machine, hours), `kube` (any cluster).
    #[arg(long, default_value = "sim", value_parser = ["sim", "kind", "kube"], hide_possible_values = true)]
    pub(crate) target: String,
    /// Trials of each arm; an interval needs six valid ones.
    #[arg(long, value_name = "N", default_value_t = Self::TRIALS, value_parser = clap::value_parser!(u32).range(1..=100))]
    pub(crate) trials: u32,
    /// Only these topics; an existing README.md of the report keeps the others.
    #[arg(
        long,
        value_name = "TOPIC,...",
        value_delimiter = ',',
        value_parser = PossibleValuesParser::new(TOPICS.iter().map(|topic| topic.name))
    )]
    pub(crate) only: Vec<String>,
    /// Write the report (evaluation.html, README.md and its charts) here instead of beside the trials.
    #[arg(long = "out", alias = "into", value_name = "DIR")]
    pub(crate) into: Option<PathBuf>,
    /// Only print what is left to run, and how long it will take.
    #[arg(long, conflicts_with = "into")]
    pub(crate) dry_run: bool,
    #[command(flatten)]
    pub(crate) cluster: ClusterArgs,
}

impl Evaluate {
    /// Two more than an interval needs, for trials that turn out invalid.
    pub(crate) const TRIALS: u32 = 8;
}
