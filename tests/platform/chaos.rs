//! Tests of verdicts: faults must have an effect, answers must be right, and records complete.

mod byzantine;
mod disk;
mod faults;
mod network;
mod planted;
