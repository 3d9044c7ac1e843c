//! A TCP proxy that makes the connections to a program slow, silent or broken, and counts what it did.
//!
//! [`Proxy`] listens on the loopback and passes everything on until it is told to do a [`Harm`]. `schedule.rs` decides when bytes arrive, and
//! is pure; the rest reads, waits and writes. The proxy lives in the process that starts it. However that ends, the kernel then closes every
//! connection, and the port refuses new ones.

mod clock;
mod connection;
mod counts;
mod harm;
mod pass;
mod proxy;
mod schedule;
mod way;

pub use counts::Counts;
pub use harm::{Direction, Harm, Slow};
pub use proxy::{Proxy, Route};
