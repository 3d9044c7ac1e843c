//! The faults of the network that the proxy can do, by name. `pass.rs` does them to bytes, `connection.rs` to connections, and `way.rs`
//! closes the port.

use std::num::NonZeroU64;
use std::time::Duration;

/// Which direction is affected.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Direction {
    /// Both directions.
    #[default]
    Both,
    /// From the client to the program.
    There,
    /// From the program to the client.
    Back,
}

impl Direction {
    /// Whether this includes the direction to the program (`there` is true) or from it (false).
    pub(crate) const fn hurts(self, there: bool) -> bool {
        match self {
            Self::Both => true,
            Self::There => there,
            Self::Back => !there,
        }
    }
}

/// The properties of a slow link; they can be combined.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Slow {
    /// How much longer a round trip takes: half of it in each direction, or all of it in the only one that is hurt.
    pub delay: Duration,
    /// Maximum deviation from `delay`, drawn uniformly each time; the total is never negative.
    pub jitter: Duration,
    /// Bytes a second in each direction, all connections together.
    pub bandwidth: Option<NonZeroU64>,
    /// Share of chunks that are lost, 0 to 0.9. TCP retransmits them, which delays them and everything after them.
    pub loss: f64,
}

/// A network fault, which lasts until it is healed.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Harm {
    /// Bytes arrive later.
    Slow(Slow, Direction),
    /// Nothing arrives. What was sent meanwhile arrives when it is over, also what a client sent that has given up.
    Silence(Direction),
    /// Open connections are reset and new ones refused, as if nobody listened.
    Refuse,
    /// Open connections are reset, and new ones as soon as they are made.
    Reset,
    /// The program sees every open connection end; its clients notice nothing until the fault is over, and are then reset. New
    /// connections work.
    HalfOpen,
}

impl Harm {
    /// Whether no byte in that direction gets through.
    pub(crate) const fn silences(self, there: bool) -> bool {
        matches!(self, Self::Silence(direction) if direction.hurts(there))
    }
}
