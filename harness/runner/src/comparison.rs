//! Plays several versions of an experiment: the arms of `--against`, the order of their trials, and the result.

mod arm;
mod gather;
mod order;
mod play;
mod present;
mod resume;

pub use arm::Arm;
pub use gather::gather;
pub use play::{Contest, play_all};
pub use present::{Form, conclude, present};
pub(crate) use present::{PAGE, link, write_comparison};
pub(crate) use resume::{finished_trials, resume_all};

#[cfg(test)]
mod tests;
