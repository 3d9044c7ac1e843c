//! The one expression language of experiment files: `status == 201 && json('$.key') == id`, `p99(latency) < 800ms`.
//!
//! This crate has the syntax and the units. What names and functions mean depends on where a condition stands: a check sees one
//! response (`tally-request`), an expectation the metrics of a trial (`tally-config`).

mod parse;
mod quantity;
mod syntax;
mod token;

pub use parse::parse;
pub use quantity::{Decimal, Quantity, duration, size};
pub use syntax::{Comparator, Expr, Kind};
