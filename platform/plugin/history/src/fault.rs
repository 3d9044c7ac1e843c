//! Decodes the names that only the platform writes to the fault log.

use tally_history::FaultRecord;

/// The platform's view of a recorded fault.
pub trait PlatformFault {
    /// Whether it told a member to send wrong results.
    fn is_corruption(&self) -> bool;

    /// Whether it was aimed at the control plane.
    fn hits_control_plane(&self) -> bool;
}

impl PlatformFault for FaultRecord {
    fn is_corruption(&self) -> bool {
        self.kind == "corrupt"
    }

    fn hits_control_plane(&self) -> bool {
        self.role == "control-plane"
    }
}
