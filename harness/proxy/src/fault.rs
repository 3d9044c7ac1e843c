//! The faults that the proxy can inject. `relay.rs` applies them to bytes, `connection.rs` to connections, and `proxy.rs` closes the
//! port.

use std::num::NonZeroU64;
use std::time::Duration;

/// Which direction is affected.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Direction {
    #[default]
    Both,
    /// From the client to the program.
    Upstream,
    /// From the program to the client.
    Downstream,
}

impl Direction {
    /// Whether this includes the direction to the program (`upstream` is true) or from it (false).
    pub(crate) const fn includes(self, upstream: bool) -> bool {
        match self {
            Self::Both => true,
            Self::Upstream => upstream,
            Self::Downstream => !upstream,
        }
    }
}

/// The properties of a slow link; they can be combined.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Slow {
    /// How much longer a round trip takes: half of it in each direction, or all of it in the only one that is affected.
    pub delay: Duration,
    /// Maximum deviation from `delay`, drawn uniformly each time; the total is never negative.
    pub jitter: Duration,
    /// Bytes per second in each direction, all connections together.
    pub bandwidth: Option<NonZeroU64>,
    /// Share of chunks that are lost, 0 to 0.9. TCP retransmits them, which delays them and everything after them.
    pub loss: f64,
}

/// A network fault, which lasts until it is healed.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum NetworkFault {
    /// Bytes arrive later.
    Slow(Slow, Direction),
    /// Nothing arrives. What was sent meanwhile arrives when the fault ends, even if its client has given up.
    Blackhole(Direction),
    /// Open connections are reset and new ones refused, as if nobody listened.
    Refuse,
    /// Open connections are reset, and new ones as soon as they are made.
    Reset,
    /// The program sees every open connection end; its clients notice nothing until the fault is over, and are then reset. New
    /// connections work.
    HalfOpen,
}

impl NetworkFault {
    /// Whether no byte in that direction gets through.
    pub(crate) const fn blocks(self, upstream: bool) -> bool {
        matches!(self, Self::Blackhole(direction) if direction.includes(upstream))
    }
}
