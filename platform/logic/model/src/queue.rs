//! The names of the queues.

use crate::Layer;

/// The report's seven queues, that of calls, and the dead-letter queue for messages that were received five times.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum QueueName {
    /// Accepted requests that wait for the scheduler.
    Inbound,
    /// Answers that wait for the collector.
    Outbound,
    /// Ready tasks of a layer, with `dispatch = report`. Only those of [`Layer::PER_OPERATION`] have queues of their own.
    Layer(Layer),
    /// Fault events (the report's event bus).
    Faults,
    /// Messages received too often without being deleted.
    Dead,
}

impl QueueName {
    /// Every queue. Stores keep these positions, so a new queue goes last.
    pub const ALL: [Self; 9] = [
        Self::Inbound,
        Self::Outbound,
        Self::Layer(Layer::Add),
        Self::Layer(Layer::Sub),
        Self::Layer(Layer::Mul),
        Self::Layer(Layer::Div),
        Self::Faults,
        Self::Dead,
        Self::Layer(Layer::Call),
    ];

    /// The name used in files and in SQS (`layer-add`).
    pub const fn name(self) -> &'static str {
        match self {
            Self::Inbound => "inbound",
            Self::Outbound => "outbound",
            Self::Layer(Layer::Add) => "layer-add",
            Self::Layer(Layer::Sub) => "layer-sub",
            Self::Layer(Layer::Mul) => "layer-mul",
            Self::Layer(Layer::Div) => "layer-div",
            Self::Layer(Layer::Call | Layer::Shared | Layer::Function(_)) => "layer-call",
            Self::Faults => "faults",
            Self::Dead => "dead",
        }
    }

    /// Position in [`QueueName::ALL`].
    pub const fn index(self) -> usize {
        match self {
            Self::Inbound => 0,
            Self::Outbound => 1,
            Self::Layer(Layer::Call | Layer::Shared | Layer::Function(_)) => 8,
            // The four operators follow `Inbound` and `Outbound`.
            Self::Layer(layer) => 2 + layer.index(),
            Self::Faults => 6,
            Self::Dead => 7,
        }
    }
}

impl std::fmt::Display for QueueName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name())
    }
}
