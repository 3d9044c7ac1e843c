//! The async driver of all state machines: passes events in and carries out their commands. It makes no decisions.

mod adviser;
mod clock;
mod driver;
mod observations;
mod ports;

pub use adviser::advisers;
pub use clock::SystemClock;
pub use driver::{Inbox, drive, inbox};
pub use observations::ObservationLog;
pub use ports::{PortRunner, Ports};
