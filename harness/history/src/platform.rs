//! What only Tally's own platform records: expressions, tasks with certificates, layers, sets and the policies that scale them.
//!
//! The rest of this crate applies to any service, and imports what is specific to the platform from here.

mod dependencies;
pub mod elasticity;
mod hpa;
mod phases;
mod reaction;
mod record;
mod row;
mod tasks;
mod turns;
mod views;
mod waits;

pub use hpa::{HPA_SETTLES, HpaFact, HpaLine};
pub use phases::LayerTimes;
pub(crate) use phases::read as read_tasks;
pub use reaction::{ScaleUp, Stage, scale_ups};
pub use record::{CertificateLine, Operation, Read, Sight, Stray, TrialKeys};
pub(crate) use row::Times;
pub(crate) use turns::turns;
pub(crate) use views::view_changes;
pub(crate) use waits::Waits;
