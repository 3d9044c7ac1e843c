//! The names under which summaries and expectations store their time windows.
//!
//! [`BEFORE`], [`DURING`] and [`AFTER`] also take the name of one fault, as in `during:crash`.

/// In a summary, the measure phase. In an expectation, the whole trial.
pub const ALWAYS: &str = "always";
/// In an expectation, the measure phase. No summary has a window of this name.
pub const MEASURE: &str = "measure";
/// The measure phase, excluding the faults.
pub const STEADY: &str = "steady";
/// Before the first fault.
pub const BEFORE: &str = "before";
/// While any fault has an effect.
pub const DURING: &str = "during";
/// After the last fault.
pub const AFTER: &str = "after";
