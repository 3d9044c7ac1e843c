//! Decodes what `faults.jsonl` stores only as text: lists of names, network links, and the absence of an outage.
//!
//! Stored runs have no fields for these, so their forms must not change. No other file takes them apart.

use crate::record::{Effect, FaultRecord};
use crate::time::TrialTime;

/// The evidence in `recovered` if clients saw no outage.
const NO_OUTAGE: &str = "no outage: the first success of a request that was due since";

/// Begins a target that names only the connecting side of a link.
const CALLER_PREFIX: &str = "from ";

/// The connections between two programs that a network fault hit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordedLink<'a> {
    /// The side that connects; none if it is one of several candidates, because the record does not say which.
    pub caller: Option<&'a str>,
    /// The side that accepts.
    pub callee: &'a str,
}

impl Effect {
    /// The recovery from a fault that caused no outage, dated to the first success.
    pub(crate) fn no_outage(at: TrialTime) -> Self {
        Self {
            at,
            evidence: NO_OUTAGE.to_owned(),
        }
    }
}

impl FaultRecord {
    /// The names in a list of the form that `target` and `role` have: `n1, n3`.
    pub fn names_in(list: &str) -> impl Iterator<Item = &str> {
        list.split(", ")
    }

    /// The nodes or links that it hit.
    pub fn targets(&self) -> impl Iterator<Item = &str> {
        Self::names_in(&self.target)
    }

    /// Its targets without those such as `from a`, which name the other end of a link and not a victim.
    pub fn targets_except_callers(&self) -> impl Iterator<Item = &str> {
        self.targets().filter(|target| !target.starts_with(CALLER_PREFIX))
    }

    /// The role that it was aimed at, or the programs among which its victims were chosen.
    pub fn candidates(&self) -> impl Iterator<Item = &str> {
        Self::names_in(&self.role)
    }

    /// Its targets, if all of them are links.
    pub fn target_links(&self) -> Option<Vec<RecordedLink<'_>>> {
        self.targets().map(|target| self.decode_link(target)).collect()
    }

    /// Decodes `from CALLER`, `to CALLEE` or `CALLEE from CALLER`. The side that is left out is `role`.
    fn decode_link<'a>(&'a self, target: &'a str) -> Option<RecordedLink<'a>> {
        let role = self.role.as_str();
        if let Some(caller) = target.strip_prefix(CALLER_PREFIX) {
            return Some(RecordedLink {
                caller: Some(caller),
                callee: role,
            });
        }
        if let Some(callee) = target.strip_prefix("to ") {
            let caller = (self.candidates().count() == 1).then_some(role);
            return Some(RecordedLink { caller, callee });
        }
        let (callee, caller) = target.split_once(" from ")?;
        let is_candidate = self.candidates().any(|candidate| candidate == callee);
        is_candidate.then_some(RecordedLink {
            caller: Some(caller),
            callee,
        })
    }

    /// Whether clients of a service saw neither errors nor a stall, so that there was nothing to recover from.
    pub fn had_no_outage(&self) -> bool {
        let recovered = self.recovered.as_ref();
        recovered.is_some_and(|effect| effect.evidence == NO_OUTAGE)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn the_absence_of_an_outage_survives_its_stored_form() {
        let stored = r#"{"at":7,"evidence":"no outage: the first success of a request that was due since"}"#;
        assert_eq!(
            serde_json::to_string(&Effect::no_outage(TrialTime(7))).unwrap(),
            stored
        );
        let mut fault = FaultRecord::planned(
            "crash",
            "kill",
            "service",
            TrialTime::START,
            Duration::from_nanos(1),
        );
        assert!(!fault.had_no_outage());
        fault.recovered = serde_json::from_str(stored).unwrap();
        assert!(fault.had_no_outage());
    }

    #[test]
    fn every_stored_form_of_a_link_is_decoded() {
        let link = |caller, callee| RecordedLink { caller, callee };
        for (role, target, expected) in [
            (
                "a",
                "from b, to c",
                Some(vec![link(Some("b"), "a"), link(Some("a"), "c")]),
            ),
            (
                "a, b",
                "b from c, to c",
                Some(vec![link(Some("c"), "b"), link(None, "c")]),
            ),
            ("a", "b from c", None),
            ("a", "a", None),
            ("a", "", None),
        ] {
            let mut fault = FaultRecord::planned(
                "cut",
                "partition",
                role,
                TrialTime::START,
                Duration::from_nanos(1),
            );
            fault.target = target.into();
            assert_eq!(fault.target_links(), expected, "{role}: {target}");
        }
    }
}
