//! Faults of members' messages: network faults and lies. The members inject and end them themselves, and count the affected
//! messages.
//!
//! A member's count is lost with its process, and the platform can replace a liar within a millisecond of its first lie. Then the
//! proof is the worker's accusation, which the platform recorded.

use std::collections::BTreeMap;
use std::time::{Duration, Instant, SystemTime};

use tally_core::{Fault, FaultError, wait_until};
use tally_history::Effect;
use tally_local::{HarmCount, MemberHarm, What};
use tally_model::{NodeId, Observation, Step};
use tally_roles::lies::Lie;
use tally_substrate::{Count, Harm, NetworkFailure};

use super::Order;
use super::victims::{SetSource, Victim, choose, replaced};

/// How long after its end messages may take to pass again, or another member to be there in place of the victim.
const HEALED: Duration = Duration::from_secs(30);

/// How long after a liar was replaced the accusation may take to be recorded.
const RECORDED: Duration = Duration::from_secs(1);
/// Pause between two searches for it; each reads all observations.
const SEARCH_INTERVAL: Duration = Duration::from_millis(50);

/// What is wrong with the messages of a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MessageFault {
    /// A network fault disturbs their delivery.
    Network(Harm),
    /// The member lies.
    Lie(Lie),
}

/// An environment whose members can be ordered to disturb their own messages.
pub(crate) trait Members: SetSource {
    /// Applies `harms` to a member and returns each harm's counts so far. With no harms, only reads the counts.
    ///
    /// # Errors
    /// If it refuses, or is not there any more.
    fn harm(&mut self, victim: &Victim, harms: Vec<MemberHarm>) -> Result<Vec<HarmCount>, FaultError>;
}

/// What shows that the fault affected a victim.
#[derive(Debug)]
enum Proof {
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
pub(crate) struct MemberFault<'a, M> {
    members: M,
    order: Order,
    ill: MessageFault,
    now: &'a (dyn Fn() -> u64 + Sync),
    /// The platform's observations so far, with wall-clock times.
    observations: Box<dyn Fn() -> Vec<Observation> + 'a>,
    hit: Vec<Victim>,
    /// The proof for each victim that has one. It is kept, because a victim may be gone before another has its own.
    proofs: BTreeMap<NodeId, Proof>,
    asked: u64,
    /// The same moment by the wall clock.
    asked_at: u64,
    over: Instant,
}

impl<M> std::fmt::Debug for MemberFault<'_, M> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("MemberFault")
            .field("order", &self.order)
            .finish_non_exhaustive()
    }
}

impl<'a, M: Members> MemberFault<'a, M> {
    /// Creates the fault for `order`; `now` returns nanoseconds since the trial began.
    pub(crate) fn new(
        members: M,
        order: Order,
        ill: MessageFault,
        now: &'a (dyn Fn() -> u64 + Sync),
        observations: impl Fn() -> Vec<Observation> + 'a,
    ) -> Self {
        Self {
            members,
            order,
            ill,
            now,
            observations: Box::new(observations),
            hit: Vec::new(),
            proofs: BTreeMap::new(),
            asked: 0,
            asked_at: 0,
            over: Instant::now(),
        }
    }

    fn count(&mut self, victim: &Victim) -> Result<HarmCount, FaultError> {
        let counts = self.members.harm(victim, Vec::new())?;
        let own = counts.into_iter().find(|count| count.name == self.order.name);
        own.ok_or_else(|| FaultError(format!("{} knows nothing of it", victim.node)))
    }

    /// The worker's report of a false message from `victim` since the injection. Its reports of silence do not count, nor do
    /// missed probes: a member that crashed causes those too.
    fn accusation(&self, victim: &Victim) -> Option<String> {
        let set = victim
            .node
            .set()
            .filter(|_| matches!(self.ill, MessageFault::Lie(_)))?;
        let accuser = format!("{}: ", NodeId::Worker(set));
        let raised = (self.observations)().into_iter().filter(|one| {
            one.step == Step::FaultRaised
                && one.node == Some(victim.node)
                && one.at.as_nanos() >= self.asked_at
        });
        let found = raised.filter_map(|one| one.note).find_map(|note| {
            let (_, reason) = note.split_once(&accuser)?;
            let is_silence = reason.contains("quorum timeout") || reason.starts_with("no quorum");
            (!is_silence).then(|| format!("{} was accused by {accuser}{reason}", victim.node))
        });
        if found.is_none() {
            std::thread::sleep(SEARCH_INTERVAL);
        }
        found
    }

    fn proof(&mut self, victim: &Victim) -> Result<Proof, FaultError> {
        match self.count(victim) {
            Ok(HarmCount { seen, hurt: 0, .. }) => Err(FaultError(format!(
                "none of the {seen} messages of {} was affected",
                victim.node
            ))),
            Ok(HarmCount { seen, hurt, .. }) => Ok(Proof::Counted(Count { seen, hurt })),
            Err(gone) => self.accusation(victim).map(Proof::Accused).ok_or(gone),
        }
    }

    fn effect_seen(&mut self) -> Result<Option<String>, FaultError> {
        let mut missing = None;
        for victim in self.hit.clone() {
            if !self.proofs.contains_key(&victim.node) {
                match self.proof(&victim) {
                    Ok(proof) => drop(self.proofs.insert(victim.node, proof)),
                    Err(problem) => missing = Some(problem),
                }
            }
        }
        missing.map_or(Ok(()), Err)?;
        let (mut all, mut parts) = (Count::default(), Vec::new());
        for proof in self.proofs.values() {
            match proof {
                Proof::Counted(count) => {
                    all.seen += count.seen;
                    all.hurt += count.hurt;
                }
                Proof::Accused(text) => parts.push(text.clone()),
            }
        }
        parts.extend((all.hurt > 0).then(|| evidence(&self.ill, all)));
        Ok(Some(parts.join("; ")))
    }
}

/// Describes the fault's effect for the ledger.
pub fn evidence(ill: &MessageFault, count: Count) -> String {
    let what = match ill {
        MessageFault::Network(harm) => match harm.does {
            NetworkFailure::Held => "held back",
            NetworkFailure::Rough(_) => "late, lost or doubled",
        },
        MessageFault::Lie(Lie::Mute | Lie::Withhold) => "not said",
        MessageFault::Lie(Lie::Slow(_)) => "said late",
        MessageFault::Lie(_) => "false",
    };
    format!("{} of {} messages were {what}", count.hurt, count.seen)
}

/// The harm for one of `victims`. Victims that are cut off together can still reach each other.
pub fn harm_to(order: &Order, harm: &Harm, victims: &[Victim]) -> Harm {
    let mut harm = harm.clone();
    if order.kind == "partition" {
        harm.spared = victims.iter().map(|victim| victim.node).collect();
    }
    harm
}

impl<M: Members> Fault for MemberFault<'_, M> {
    fn set_up(&mut self) -> Result<String, FaultError> {
        self.hit = choose(&self.order, &self.members.sets()?)?;
        let names: Vec<String> = self.hit.iter().map(|victim| victim.node.to_string()).collect();
        Ok(names.join(", "))
    }

    fn inject(&mut self) -> Result<(), FaultError> {
        let told = match &self.ill {
            MessageFault::Network(harm) => {
                serde_json::to_string(&harm_to(&self.order, harm, &self.hit)).map(What::Network)
            }
            MessageFault::Lie(lie) => serde_json::to_string(lie).map(What::Lie),
        };
        let told = told.map_err(|error| FaultError(error.to_string()))?;
        (self.asked, self.asked_at) = ((self.now)(), wall_clock());
        self.over = Instant::now() + self.order.duration;
        for victim in &self.hit {
            let harm = MemberHarm {
                name: self.order.name.clone(),
                for_millis: self.order.duration.as_millis() as u64,
                seed: self.order.seed,
                what: Some(told.clone()),
            };
            if let Err(problem) = self.members.harm(victim, vec![harm]) {
                // It may have lied and been replaced before its reply arrived.
                let (now, limit) = (self.now, RECORDED.min(self.order.duration));
                let accused =
                    wait_until(limit, &|| now(), || Ok(self.accusation(victim))).map_err(|_| problem)?;
                self.proofs.insert(victim.node, Proof::Accused(accused.evidence));
            }
        }
        Ok(())
    }

    fn confirm_effect(&mut self) -> Result<Effect, FaultError> {
        let (now, limit) = (self.now, self.order.duration);
        let seen = wait_until(limit, &|| now(), || self.effect_seen())?;
        // The effect came between injection and now. Taking the earlier time makes detection and recovery times upper bounds.
        Ok(Effect {
            at: self.asked,
            ..seen
        })
    }

    fn recover(&mut self) -> Result<(), FaultError> {
        std::thread::sleep(self.over.saturating_duration_since(Instant::now()));
        Ok(())
    }

    fn confirm_recovery(&mut self) -> Result<Effect, FaultError> {
        let now = self.now;
        let (mut all, mut gone, mut at) = (Count::default(), Vec::new(), now());
        for victim in self.hit.clone() {
            // The counts at the end of the fault.
            let mut end: Option<HarmCount> = None;
            let healed = wait_until(HEALED, &|| now(), || {
                if let Some(text) = replaced(&self.members.sets()?, &victim) {
                    gone.push(text);
                    return Ok(Some(String::new()));
                }
                let count = self.count(&victim)?;
                // A liar ends the fault itself and may send no further messages, so none are awaited.
                let is_honest = count.is_over && matches!(self.ill, MessageFault::Lie(_));
                match &end {
                    _ if is_honest => {
                        all.seen += count.seen;
                        all.hurt += count.hurt;
                        return Ok(Some(String::new()));
                    }
                    Some(end) if count.seen > end.seen && count.hurt == end.hurt => {
                        all.seen += count.seen;
                        all.hurt += count.hurt;
                        return Ok(Some(String::new()));
                    }
                    None if count.is_over => end = Some(count),
                    _ => {}
                }
                Ok(None)
            })?;
            at = healed.at;
        }
        if all.seen > 0 {
            let back = match self.ill {
                MessageFault::Network(_) => "messages pass again",
                MessageFault::Lie(_) => "it tells the truth again",
            };
            gone.push(format!("{back}; {}", evidence(&self.ill, all)));
        }
        Ok(Effect {
            at,
            evidence: gone.join(", "),
        })
    }

    fn clean_up(&mut self) -> Result<(), FaultError> {
        // The members end it themselves.
        std::thread::sleep(self.over.saturating_duration_since(Instant::now()));
        Ok(())
    }
}

#[cfg(test)]
mod tests;
