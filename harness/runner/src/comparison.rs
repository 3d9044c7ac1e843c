//! Runs several versions of an experiment: the arms of `--against`, the order of their trials, and the result.

mod arm;
mod decision;
mod execute;
mod gather;
mod order;
mod present;
mod resume;

pub use arm::Arm;
pub use execute::{ComparisonPlan, ComparisonRun, run_comparison};
pub use gather::gather;
pub use present::{
    DocumentError, PAGE, conclude, link, present, present_recovery, publish, write_comparison,
};
pub use resume::{count_finished_trials, resume_all};

#[cfg(test)]
mod tests;
