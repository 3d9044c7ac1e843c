//! Faults of members' messages: network faults and lies. The members inject and end them themselves, and count the affected
//! messages.

use std::time::{Duration, Instant};

use tally_capture::Effect;
use tally_chaos::{Fault, Problem, wait_until};
use tally_local::{HarmCount, MemberHarm, What};
use tally_roles::lies::Lie;
use tally_substrate::{Count, Harm, NetworkFailure};

use super::Order;
use super::victims::{SetSource, Victim, choose, replaced};

/// How long after its end messages may take to pass again, or another member to be there in place of the victim.
const HEALED: Duration = Duration::from_secs(30);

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
    fn harm(&mut self, victim: &Victim, harms: Vec<MemberHarm>) -> Result<Vec<HarmCount>, Problem>;
}

/// A fault that disturbs or falsifies the messages of some members.
pub(crate) struct MemberFault<'a, M> {
    members: M,
    order: Order,
    ill: MessageFault,
    now: &'a (dyn Fn() -> u64 + Sync),
    hit: Vec<Victim>,
    asked: u64,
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
    ) -> Self {
        Self {
            members,
            order,
            ill,
            now,
            hit: Vec::new(),
            asked: 0,
            over: Instant::now(),
        }
    }

    fn count(&mut self, victim: &Victim) -> Result<HarmCount, Problem> {
        let counts = self.members.harm(victim, Vec::new())?;
        let own = counts.into_iter().find(|count| count.name == self.order.name);
        own.ok_or_else(|| Problem(format!("{} knows nothing of it", victim.node)))
    }

    fn effect_seen(&mut self) -> Result<Option<String>, Problem> {
        let mut all = Count::default();
        for victim in self.hit.clone() {
            let count = self.count(&victim)?;
            if count.hurt == 0 {
                let seen = count.seen;
                return Err(Problem(format!(
                    "none of the {seen} messages of {} was hurt",
                    victim.node
                )));
            }
            all.seen += count.seen;
            all.hurt += count.hurt;
        }
        Ok(Some(evidence(&self.ill, all)))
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
    fn set_up(&mut self) -> Result<String, Problem> {
        self.hit = choose(&self.order, &self.members.sets()?)?;
        let names: Vec<String> = self.hit.iter().map(|victim| victim.node.to_string()).collect();
        Ok(names.join(", "))
    }

    fn inject(&mut self) -> Result<(), Problem> {
        let told = match &self.ill {
            MessageFault::Network(harm) => {
                serde_json::to_string(&harm_to(&self.order, harm, &self.hit)).map(What::Network)
            }
            MessageFault::Lie(lie) => serde_json::to_string(lie).map(What::Lie),
        };
        let told = told.map_err(|error| Problem(error.to_string()))?;
        self.asked = (self.now)();
        self.over = Instant::now() + self.order.duration;
        for victim in &self.hit {
            let harm = MemberHarm {
                name: self.order.name.clone(),
                for_millis: self.order.duration.as_millis() as u64,
                seed: self.order.seed,
                what: Some(told.clone()),
            };
            self.members.harm(victim, vec![harm])?;
        }
        Ok(())
    }

    fn confirm_effect(&mut self) -> Result<Effect, Problem> {
        let (now, limit) = (self.now, self.order.duration);
        let seen = wait_until(limit, &|| now(), || self.effect_seen())?;
        // The effect came between injection and now. Taking the earlier time makes detection and recovery times upper bounds.
        Ok(Effect {
            at: self.asked,
            ..seen
        })
    }

    fn recover(&mut self) -> Result<(), Problem> {
        std::thread::sleep(self.over.saturating_duration_since(Instant::now()));
        Ok(())
    }

    fn confirm_recovery(&mut self) -> Result<Effect, Problem> {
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

    fn clean_up(&mut self) -> Result<(), Problem> {
        // The members end it themselves.
        std::thread::sleep(self.over.saturating_duration_since(Instant::now()));
        Ok(())
    }
}
