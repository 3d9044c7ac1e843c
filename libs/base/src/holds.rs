//! Which victim is held by which fault. Every target keeps such a table, so that faults overlap alike on all of them.
//!
//! Faults of one kind either share a victim, which is then released with the last of them, or the second is refused.
//! Times count from a moment that the owner of the table chooses.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// What a fault does to the victim that it holds. Holds of different kinds are independent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum HoldKind {
    Kill,
    /// Asks it to shut down.
    Stop,
    /// Cuts its power.
    PowerLoss,
    /// Limits its memory.
    Memory,
    /// Makes its disk fail.
    Disk,
    Pause,
    /// Makes it answer wrongly.
    Corrupt,
    /// Kills the machine that it runs on.
    MachineLoss,
    /// Only marks it as a victim, so that nobody counts on it.
    Claim,
}

impl HoldKind {
    /// Whether several faults can hold one victim like this. Of the other kinds, a second fault would replace the first
    /// or do nothing, and both would take the same events as their proof.
    const fn is_shared(self) -> bool {
        matches!(
            self,
            Self::Pause | Self::Corrupt | Self::MachineLoss | Self::Claim
        )
    }
}

/// One fault on one victim.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hold<V> {
    /// The fault's name.
    pub fault: String,
    pub victim: V,
    /// What it does.
    pub kind: HoldKind,
    /// When it is due to end.
    pub until: Duration,
}

/// Another fault holds the victim, and cannot share it. It is displayed as a clause that follows the victim's name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AlreadyHeld {
    /// The name of that fault.
    pub by: String,
}

impl fmt::Display for AlreadyHeld {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "cannot be hit while `{}` acts on it in the same way; give the two faults different times or victims",
            self.by
        )
    }
}

impl std::error::Error for AlreadyHeld {}

/// The holds that have been taken and not released. Act on a victim under the lock that guards its table, or the end of one
/// fault can overtake the beginning of the next.
#[derive(Clone, Debug)]
pub struct Holds<V>(Vec<Hold<V>>);

impl<V> Default for Holds<V> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<V: PartialEq> Holds<V> {
    /// Lets `fault` hold `victim` from `now` for `duration`, in place of the holds of this kind whose time is over. Returns
    /// how long the victim stays held in this way, which is what a timer that frees it must be set to.
    ///
    /// # Errors
    /// If the victim cannot be shared with a fault that holds it.
    pub fn take(
        &mut self,
        fault: &str,
        victim: V,
        kind: HoldKind,
        now: Duration,
        duration: Duration,
    ) -> Result<Duration, AlreadyHeld> {
        let is_alike = |hold: &Hold<V>| hold.victim == victim && hold.kind == kind;
        self.0.retain(|hold| !is_alike(hold) || hold.until > now);
        if !kind.is_shared()
            && let Some(other) = self.0.iter().find(|hold| is_alike(hold))
        {
            return Err(AlreadyHeld {
                by: other.fault.clone(),
            });
        }

        let held_for = self.remaining(&victim, kind, now).max(duration);
        self.0.push(Hold {
            fault: fault.to_owned(),
            victim,
            kind,
            until: now.saturating_add(duration),
        });
        Ok(held_for)
    }

    /// Takes a [`HoldKind::Claim`] that lasts until it is released.
    pub fn claim(&mut self, fault: &str, victim: V) {
        self.0.push(Hold {
            fault: fault.to_owned(),
            victim,
            kind: HoldKind::Claim,
            until: Duration::MAX,
        });
    }

    /// Removes the hold of `fault`, if it has one. Returns whether the fault may be undone, which is when no other holds
    /// the victim in this way.
    pub fn release(&mut self, fault: &str, victim: &V, kind: HoldKind) -> bool {
        self.0
            .retain(|hold| !(hold.fault == fault && hold.victim == *victim && hold.kind == kind));
        self.on(victim).all(|hold| hold.kind != kind)
    }

    /// Removes all holds of this kind that `fault` has.
    pub fn release_all(&mut self, fault: &str, kind: HoldKind) {
        self.0.retain(|hold| hold.fault != fault || hold.kind != kind);
    }

    /// Removes the holds whose time is over.
    pub fn expire(&mut self, now: Duration) {
        self.0.retain(|hold| hold.until > now);
    }

    /// The time from `now` until the last hold of this kind on `victim` is due to end; zero if there is none.
    pub fn remaining(&self, victim: &V, kind: HoldKind, now: Duration) -> Duration {
        let ends = self
            .on(victim)
            .filter(|hold| hold.kind == kind)
            .map(|hold| hold.until);
        ends.max().unwrap_or_default().saturating_sub(now)
    }

    /// The holds on one victim.
    pub fn on(&self, victim: &V) -> impl Iterator<Item = &Hold<V>> {
        self.0.iter().filter(move |hold| hold.victim == *victim)
    }

    /// All holds, the oldest first.
    pub fn all(&self) -> &[Hold<V>] {
        &self.0
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use proptest::prelude::*;

    use super::*;

    /// A fault's victim, kind, start and duration, and how late its end is carried out. Times are seconds.
    fn fault() -> impl Strategy<Value = (u8, HoldKind, u64, u64, u64)> {
        let kinds = vec![HoldKind::Pause, HoldKind::Corrupt, HoldKind::Memory];
        (
            0..2_u8,
            proptest::sample::select(kinds),
            0..12_u64,
            1..8_u64,
            0..3_u64,
        )
    }

    proptest! {
        /// Drives two targets with one table: one undoes a fault when `release` allows it, and the other has one timer for
        /// each victim and kind, which `take` sets.
        #[test]
        fn a_victim_is_held_until_its_last_fault_ends(faults in proptest::collection::vec(fault(), 1..10)) {
            let mut holds = Holds::default();
            let mut affected = BTreeSet::new();
            let mut timers = BTreeMap::new();
            // Every victim, kind and second that an accepted fault covers.
            let mut covered = BTreeSet::new();
            for second in 0..24 {
                let now = Duration::from_secs(second);
                for (number, &(victim, kind, start, length, lateness)) in faults.iter().enumerate() {
                    let name = number.to_string();
                    if second == start {
                        let taken = holds.take(&name, victim, kind, now, Duration::from_secs(length));
                        let collides = kind == HoldKind::Memory && covered.contains(&(victim, kind, second));
                        prop_assert_eq!(taken.is_err(), collides);
                        if let Ok(held_for) = taken {
                            affected.insert((victim, kind));
                            timers.insert((victim, kind), now + held_for);
                            covered.extend((start..start + length).map(|second| (victim, kind, second)));
                        }
                    }
                    // A refused fault cleans up too.
                    if second == start + length + lateness && holds.release(&name, &victim, kind) {
                        affected.remove(&(victim, kind));
                    }
                }
                for (&(victim, kind), &timer) in &timers {
                    let is_covered = covered.contains(&(victim, kind, second));
                    prop_assert_eq!(timer > now, is_covered);
                    prop_assert_eq!(holds.remaining(&victim, kind, now), timer.saturating_sub(now));
                    prop_assert!(affected.contains(&(victim, kind)) || !is_covered);
                }
            }
            prop_assert!(affected.is_empty() && holds.all().is_empty());
        }
    }
}
