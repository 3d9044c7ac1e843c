//! Flags of `tally evaluate`.

use std::path::PathBuf;

use crate::evaluation::{ALL, TOPICS};
use clap::Args;
use clap::builder::PossibleValuesParser;

use super::platform::ClusterArgs;

#[derive(Debug, Args)]
pub(crate) struct Evaluate {
    /// Where: `sim` (virtual time against models, minutes), `local` (processes against models), `kind` (a cluster on this machine, hours), `kube` (any cluster).
    #[arg(long, default_value = "sim", value_parser = ["sim", "local", "kind", "kube"], hide_possible_values = true)]
    pub(crate) target: String,
    /// Trials of each arm; an interval needs six valid ones [default: 6, and 10 for scaling].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=100))]
    pub(crate) trials: Option<u32>,
    /// These topics, in place of the published ones: surge, dependent, quorum, checked, capacity and functions. `all` stands for all but `lost-node`, which must be named alone. An existing README.md of the report keeps the others.
    #[arg(
        long,
        value_name = "TOPIC,...",
        value_delimiter = ',',
        value_parser = PossibleValuesParser::new([ALL].into_iter().chain(TOPICS.iter().map(|topic| topic.name)))
    )]
    pub(crate) only: Vec<String>,
    /// Write the report (evaluation.html, README.md and its charts) here instead of beside the trials.
    #[arg(long = "out", value_name = "DIR")]
    pub(crate) into: Option<PathBuf>,
    /// Only print what is left to run, and how long it will take.
    #[arg(long, conflicts_with = "into")]
    pub(crate) dry_run: bool,
    #[command(flatten)]
    pub(crate) cluster: ClusterArgs,
}
