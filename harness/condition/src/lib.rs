//! The one expression language of experiment files: `status == 201 && json('$.key') == id`, `p99(latency) < 800ms`.
//!
//! This crate has the syntax and the units. What names and functions mean depends on where a condition stands: a check
//! sees one response (`tally-request`), an expectation the metrics of a trial (`tally-config`).
//!
//! # Example
//!
//! `parse` turns `p99(latency) < 800ms` into an `Expr` of the kind `Kind::Compare`. Its left side is a `Kind::Call` of
//! `p99` on the name `latency`, and its right side a `Kind::Number` that is still the text `800ms`. The caller looks
//! the names up, and reads the number with `Quantity::parse`. Every `Expr` has its place in the text, for the caller's
//! errors.

mod parse;
mod quantity;
mod syntax;
mod token;

pub use parse::parse;
pub use quantity::{Decimal, Quantity, duration, size};
pub use syntax::{Comparator, Expr, Kind};
