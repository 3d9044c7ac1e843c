//! Small types that the harness and the platform share. No IO.

mod diagnostic;
mod instant;

pub use diagnostic::{Diagnostic, Span};
pub use instant::{Instant, nanos};
