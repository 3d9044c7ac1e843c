//! Faults in the messages of members: network faults, and Byzantine behaviour, which the code calls lying. The members
//! inject and end these faults themselves, and count the affected messages.
//!
//! A member's count is lost with its process, and the platform can replace a Byzantine member within a millisecond of its
//! first faulty message. Then the proof is the worker's accusation, which the platform recorded.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use tally_core::{Fault, FaultError, Injection};
use tally_history::Effect;
use tally_local::{HarmCount, MemberHarm, What};
use tally_model::{Accusation, NodeId, Observation, SetRecord, Step};
use tally_substrate::Count;

use super::action::MessageFault;
use super::victims::{Selection, Victim, replacement_evidence};

/// Timeout, from the end of the fault, for messages to flow again or the victim to be replaced.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(30);

/// How long after a Byzantine member was replaced the accusation may take to be recorded.
const ACCUSATION_TIMEOUT: Duration = Duration::from_secs(1);
/// Pause between two searches for an accusation; each reads all observations.
const SEARCH_INTERVAL: Duration = Duration::from_millis(50);

/// An environment whose members can be told to disturb their own messages.
pub(super) trait Members {
    /// The sets as they are now.
    fn sets(&mut self) -> Result<Vec<SetRecord>, FaultError>;

    /// Applies `faults` to a member and returns each fault's counts so far. With no faults, only reads the counts.
    ///
    /// # Errors
    /// If it refuses, or no longer exists.
    fn apply_faults(
        &mut self,
        victim: &Victim,
        faults: Vec<MemberHarm>,
    ) -> Result<Vec<HarmCount>, FaultError>;
}

/// What shows that the fault affected a victim.
#[derive(Debug)]
enum Proof {
    /// The victim's own count of affected messages.
    Counted(Count),
    /// Who accused it, and of what.
    Accused(String),
}

/// Nanoseconds since the Unix epoch.
fn wall_clock() -> u64 {
    SystemTime::UNIX_EPOCH
        .elapsed()
        .map_or(0, |time| time.as_nanos() as u64)
}

/// A fault that disturbs or falsifies the messages of some members.
pub(super) struct MemberFault<'a, M> {
    members: M,
    injection: Injection<'a>,
    fault: MessageFault,
    selection: Selection,
    /// The platform's observations so far, with wall-clock times.
    observations: &'a dyn Fn() -> Vec<Observation>,
    victims: Vec<Victim>,
    /// The proof for each victim that has one. It is kept, because a victim may be gone before another has its own.
    proofs: BTreeMap<NodeId, Proof>,
    /// When the fault was requested, in nanoseconds since the Unix epoch.
    requested_at: u64,
}

impl<'a, M: Members> MemberFault<'a, M> {
    pub(super) fn new(
        members: M,
        fault: MessageFault,
        selection: Selection,
        injection: Injection<'a>,
        observations: &'a dyn Fn() -> Vec<Observation>,
    ) -> Self {
        Self {
            members,
            injection,
            fault,
            selection,
            observations,
            victims: Vec::new(),
            proofs: BTreeMap::new(),
            requested_at: 0,
        }
    }

    /// Asks `victim` how many messages this fault has seen and affected (`hurt`).
    fn fetch_counts(&mut self, victim: &Victim) -> Result<HarmCount, FaultError> {
        let counts = self.members.apply_faults(victim, Vec::new())?;
        let this_fault = counts.into_iter().find(|count| count.name == self.injection.name);
        this_fault.ok_or_else(|| FaultError(format!("{} knows nothing of it", victim.node)))
    }

    /// The report of a false message from `victim` since the injection. Reports of timeouts do not count, nor do
    /// missed probes: a member that crashed causes those too.
    ///
    /// Sleeps briefly after a search that found nothing, because the callers repeat it.
    fn poll_accusation(&self, victim: &Victim) -> Option<String> {
        if !matches!(self.fault, MessageFault::Lie(_)) {
            return None;
        }
        let set = victim.node.set()?;

        let raised = (self.observations)().into_iter().filter(|event| {
            event.step == Step::FaultRaised
                && event.node == Some(victim.node)
                && event.at.as_nanos() >= self.requested_at
        });
        let found = raised.filter_map(|event| event.note).find_map(|note| {
            let accusation = Accusation::from_stored(&note, set)?;
            if accusation.missed_message().is_some() {
                return None;
            }
            Some(format!("{} was accused by {accusation}", victim.node))
        });
        if found.is_none() {
            std::thread::sleep(SEARCH_INTERVAL);
        }
        found
    }

    fn find_proof(&mut self, victim: &Victim) -> Result<Proof, FaultError> {
        match self.fetch_counts(victim) {
            Ok(HarmCount { seen, hurt: 0, .. }) => Err(FaultError(format!(
                "none of the {seen} messages of {} was affected",
                victim.node
            ))),
            Ok(HarmCount { seen, hurt, .. }) => Ok(Proof::Counted(Count { seen, affected: hurt })),
            // The victim may have been replaced, and its counts lost with it.
            Err(error) => self.poll_accusation(victim).map(Proof::Accused).ok_or(error),
        }
    }

    /// Evidence that the fault affected every victim; otherwise the reason why a proof is missing.
    fn check_effect(&mut self) -> Result<Option<String>, FaultError> {
        let mut missing = None;
        for victim in self.victims.clone() {
            if !self.proofs.contains_key(&victim.node) {
                match self.find_proof(&victim) {
                    Ok(proof) => drop(self.proofs.insert(victim.node, proof)),
                    Err(error) => missing = Some(error),
                }
            }
        }
        if let Some(error) = missing {
            return Err(error);
        }

        let mut total = Count::default();
        let mut parts = Vec::new();
        for proof in self.proofs.values() {
            match proof {
                Proof::Counted(count) => {
                    total.seen += count.seen;
                    total.affected += count.affected;
                }
                Proof::Accused(text) => parts.push(text.clone()),
            }
        }
        if total.affected > 0 {
            parts.push(self.fault.evidence(total));
        }
        Ok(Some(parts.join("; ")))
    }
}

impl<M: Members> Fault for MemberFault<'_, M> {
    fn set_up(&mut self) -> Result<String, FaultError> {
        self.victims = self.selection.choose(&self.members.sets()?)?;
        self.fault.keep_victims_connected(&self.victims);
        let names: Vec<String> = self
            .victims
            .iter()
            .map(|victim| victim.node.to_string())
            .collect();
        Ok(names.join(", "))
    }

    fn inject(&mut self) -> Result<(), FaultError> {
        let what = match &self.fault {
            MessageFault::Network { network, .. } => serde_json::to_string(network).map(What::Network),
            MessageFault::Lie(lie) => serde_json::to_string(lie).map(What::Lie),
        };
        let what = what.map_err(FaultError::of)?;
        self.injection.begin();
        self.requested_at = wall_clock();
        for victim in &self.victims {
            let request = MemberHarm {
                name: self.injection.name.to_owned(),
                for_millis: self.injection.duration.as_millis() as u64,
                seed: self.injection.seed,
                what: Some(what.clone()),
            };
            if let Err(error) = self.members.apply_faults(victim, vec![request]) {
                // It may have misbehaved and been replaced before its reply arrived.
                let limit = ACCUSATION_TIMEOUT.min(self.injection.duration);
                let accused = self
                    .injection
                    .poll(limit, || Ok(self.poll_accusation(victim)))
                    .map_err(|_| error)?;
                self.proofs.insert(victim.node, Proof::Accused(accused.evidence));
            }
        }
        Ok(())
    }

    fn confirm_effect(&mut self) -> Result<Effect, FaultError> {
        let seen = self
            .injection
            .poll(self.injection.duration, || self.check_effect())?;
        Ok(self.injection.effect(seen.evidence))
    }

    fn recover(&mut self) -> Result<(), FaultError> {
        std::thread::sleep(self.injection.remaining());
        Ok(())
    }

    fn confirm_recovery(&mut self) -> Result<Effect, FaultError> {
        let mut total = Count::default();
        let mut evidence = Vec::new();
        let mut recovered_at = self.injection.now();
        for victim in self.victims.clone() {
            // The first counts in which the victim reports the fault as over.
            let mut counts_at_end: Option<HarmCount> = None;
            // Any `Some` ends the polling. Its text is empty because the evidence is collected in `evidence` and `total`.
            let healed = self.injection.poll(RECOVERY_TIMEOUT, || {
                if let Some(text) = replacement_evidence(&self.members.sets()?, &victim) {
                    evidence.push(text);
                    return Ok(Some(String::new()));
                }

                let count = self.fetch_counts(&victim)?;
                // A Byzantine member ends the fault itself and may send no further messages, so none are awaited.
                let is_honest = count.is_over && matches!(self.fault, MessageFault::Lie(_));
                // Messages have passed since the end, and none of them was affected.
                let messages_pass_again = counts_at_end
                    .as_ref()
                    .is_some_and(|at_end| count.seen > at_end.seen && count.hurt == at_end.hurt);
                if is_honest || messages_pass_again {
                    total.seen += count.seen;
                    total.affected += count.hurt;
                    return Ok(Some(String::new()));
                }
                if counts_at_end.is_none() && count.is_over {
                    counts_at_end = Some(count);
                }
                Ok(None)
            })?;
            recovered_at = healed.at;
        }

        if total.seen > 0 {
            let recovery = match self.fault {
                MessageFault::Network { .. } => "messages pass again",
                MessageFault::Lie(_) => "it tells the truth again",
            };
            evidence.push(format!("{recovery}; {}", self.fault.evidence(total)));
        }
        Ok(Effect {
            at: recovered_at,
            evidence: evidence.join(", "),
        })
    }

    fn clean_up(&mut self) -> Result<(), FaultError> {
        // The members end it themselves.
        std::thread::sleep(self.injection.remaining());
        Ok(())
    }
}

#[cfg(test)]
mod tests;
