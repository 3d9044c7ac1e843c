//! Runs an experiment: its trials in turn, a verdict for each, and a report at the end.

mod assess;
mod broken;
mod checking;
mod conclusion;
mod experiment;
mod facts;
#[cfg(test)]
mod fixtures;
mod interrupt;
mod judge;
mod launcher;
mod nagle;
mod outcome;
mod repeat;
mod repro;
mod sentence;
mod settings;
mod trial;
#[cfg(test)]
mod verdicts;
mod watch;

pub use checking::{check_options, plan_of};
pub use conclusion::Finished;
pub use experiment::execute;
pub use interrupt::Interrupt;
pub use launcher::{Launch, Launcher, Services};
pub use outcome::{check_line, violations};
pub use repeat::{seed, with_seed};
pub use repro::sets;
pub use settings::Settings;
pub use watch::Watch;
