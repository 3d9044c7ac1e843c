//! Runs an experiment: its trials in turn, a verdict for each, and a report at the end.

mod assess;
mod checking;
mod claims;
mod conclusion;
mod deposed;
mod expectations;
mod experiment;
mod failure;
#[cfg(test)]
mod fixtures;
mod generator;
mod incidents;
mod interference;
mod interrupt;
mod killed;
mod lateness;
mod launcher;
mod nagle;
mod recheck;
mod repeat;
mod report_data;
mod repro;
mod sentence;
mod settings;
mod trial;
mod unread_content;
mod unread_refusals;
mod unready;
mod verdict;
#[cfg(test)]
mod verdicts;
mod warnings;
mod watch;

#[cfg(test)]
mod tests;

pub use checking::check_options;
pub use claims::{Extent, of_checkers};
pub use conclusion::Finished;
pub use experiment::execute;
pub use failure::no_place_for_runs;
pub(crate) use failure::not_recorded;
pub use interference::excuse_interference;
pub use interrupt::Interrupt;
pub use killed::report_killed;
pub use launcher::{Launch, Launcher};
pub use recheck::recheck;
pub use repeat::{seed, with_seed};
pub use report_data::{check_line, shell_line, violations};
pub use repro::set_flags;
pub use settings::Settings;
pub use verdict::{verdict, worst};
pub use watch::Watch;
