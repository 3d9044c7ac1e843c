//! The parts of a world's state. None of them knows the world; the files beside this folder act on them.

pub(crate) mod clients;
pub(crate) mod faults;
pub(crate) mod host;
pub(crate) mod receivers;
pub(crate) mod totals;
pub(crate) mod unwritten;
