//! Small types and functions that the harness and the platform share. No IO.
//!
//! - `Cause` is any error, for an interface whose implementations each have their own.
//! - `Diagnostic` is a problem in a user's text, with its `Span` and its remedy.
//! - `Holds` records which fault holds which victim, so that faults overlap alike on every target.
//! - `Instant` is a point in time that logic is given, so that it never reads a clock.
//! - `Sanitizer` escapes untrusted text for a terminal.
//! - `named!` declares an enumeration whose values have the same name in files, flags and JSON.
//!
//! # Example
//!
//! A parser meets the unknown word `sucess`. `did_you_mean` picks `success` from the names that it knows, and
//! `Diagnostic::new`, `at` and `help` put the message, the place and that suggestion together. The caller renders the
//! result.

mod cause;
mod diagnostic;
mod holds;
mod instant;
mod named;
mod sanitize;

pub use cause::Cause;
pub use diagnostic::{Diagnostic, Span, did_you_mean, nearest};
pub use holds::{AlreadyHeld, Hold, HoldKind, Holds};
pub use instant::{Instant, nanos};
pub use sanitize::{Sanitizer, is_unprintable};
