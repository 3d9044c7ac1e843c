//! The async driver of all state machines: passes events in and carries out their commands. It makes no decisions.

mod clock;
mod driver;
mod observations;
mod ports;
mod program;

pub use clock::SystemClock;
pub use driver::{Inbox, drive, inbox};
pub use observations::ObservationLog;
pub use ports::{PortRunner, Ports};
pub use program::Program;
pub use tally_roles::autoscaler::Adviser;
