//! Checks specific to Tally's own platform: arithmetic, using an evaluator that shares no code with the platform, and
//! certificates.

pub(crate) mod audit;
pub(crate) mod entry;
pub mod reference;
pub(crate) mod relation;
pub(crate) mod sample;
pub(crate) mod stray;
