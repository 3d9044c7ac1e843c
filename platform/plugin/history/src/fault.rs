//! Decodes the names that only the platform writes to the fault log.

use tally_history::FaultRecord;

/// The platform's view of a recorded fault.
pub trait PlatformFault {
    /// Whether it told a member to send wrong results.
    fn is_corruption(&self) -> bool;

    /// Whether it was aimed at the control plane.
    fn hits_control_plane(&self) -> bool;

    /// Whether it was aimed at the leader of a set.
    fn hits_leader(&self) -> bool;

    /// Adds to the evidence of its effect that the victim's set answered no request meanwhile.
    fn note_idle_victim(&mut self);

    /// Whether it has the note of [`Self::note_idle_victim`].
    fn has_idle_victim(&self) -> bool;
}

/// The stored form of an idle victim, for which fault logs have no field. Only this file writes and decodes it, and it must
/// not change.
const IDLE_VICTIM: &str = "; its set answered no request during the fault";

impl PlatformFault for FaultRecord {
    fn is_corruption(&self) -> bool {
        self.kind == "corrupt"
    }

    fn hits_control_plane(&self) -> bool {
        self.role == "control-plane"
    }

    fn hits_leader(&self) -> bool {
        self.role == "leader"
    }

    fn note_idle_victim(&mut self) {
        if let Some(effect) = &mut self.effective {
            effect.evidence.push_str(IDLE_VICTIM);
        }
    }

    fn has_idle_victim(&self) -> bool {
        let effective = self.effective.as_ref();
        effective.is_some_and(|effect| effect.evidence.ends_with(IDLE_VICTIM))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tally_history::TrialTime;

    use super::*;

    #[test]
    fn an_idle_victim_survives_its_stored_form() {
        let mut fault = FaultRecord::planned(
            "crash",
            "kill",
            "worker",
            TrialTime::START,
            Duration::from_nanos(1),
        );
        fault.effective = Some(tally_history::Effect {
            at: TrialTime::START,
            evidence: "gone".into(),
        });
        assert!(!fault.has_idle_victim());
        fault.note_idle_victim();
        let stored = serde_json::to_string(&fault).unwrap();
        assert!(
            stored.contains(r#""gone; its set answered no request during the fault""#),
            "{stored}"
        );
        assert!(
            serde_json::from_str::<FaultRecord>(&stored)
                .unwrap()
                .has_idle_victim()
        );
    }
}
