//! Tests of the read-back, without a network or a clock.

mod passes;
mod rehearsal;
mod support;
