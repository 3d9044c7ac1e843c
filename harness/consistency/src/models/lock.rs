//! The lock model: a lock never has two holders, and its fencing tokens grow.
//!
//! In one iteration a client sends `prepare` (if the load has it), `acquire`, `renew` (likewise) and, after a pause,
//! `release`.

mod check;
mod contention;

use serde::{Deserialize, Serialize};

use self::contention::{Attempt, Contention, Settings};
use crate::budget::Budget;
use crate::call::{Call, Ended};
use crate::exposure::{CONCURRENCY_REMEDY, Exposure};
use crate::function::{Function, Returns};
use crate::generator::{Draw, Generator, Moment, Refusal, Workload};
use crate::history::EntryError;
use crate::history::{Action, Entry, History, Outcome};
use crate::model::{Kind, Model, Promises};
use crate::report::{Class, Report};
use crate::symbol::Symbols;
use crate::timeline::MILLISECOND;

const PREPARE: &Function = &Function {
    response_settings: &["capture"],
    ..Function::auxiliary(
        "prepare",
        "lock: is sent before each `acquire`, to create a lease or a session.",
    )
};
const ACQUIRE: &Function = &Function {
    variables: &["key?", "value?"],
    response_settings: &["applied", "value", "capture"],
    returns: Returns::Token,
    condition_failed_statuses: &[409, 412, 423],
    ..Function::write("acquire", "lock: takes `{{ key }}` for the owner `{{ value }}`.")
};
const RENEW: &Function = &Function::auxiliary(
    "renew",
    "lock: is sent as soon as the lock is granted, to extend its lease.",
);
const RELEASE: &Function = &Function {
    variables: &["key?", "value?"],
    response_settings: &[],
    ..Function::write("release", "lock: releases `{{ key }}`.")
};

pub(crate) const KIND: &Kind = &Kind {
    functions: &[PREPARE, ACQUIRE, RENEW, RELEASE],
    forms: &[(&["acquire", "release"], &["prepare", "renew", "hold", "lease"])],
    default_keys: 1,
    has_holders: true,
    ..Kind::new(
        "lock",
        "A lock never has two holders, and its fencing tokens grow.",
    )
};

/// A release is retried at this interval during an outage, because a lock that stays taken would end the test.
const RELEASE_INTERVAL: u64 = 100 * MILLISECOND;
/// A server that is starting refuses commands for a while. A release that it refuses this often is given up.
const MAX_REFUSALS: u32 = 50;
/// No load uses the keys from this one on.
const FIRST_UNUSED_KEY: u32 = 1 << 30;

/// Each key is a lock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lock {
    /// Nanoseconds after which the service may revoke a lock, counted from its holder's first request.
    pub lease: Option<u64>,
}

impl Model for Lock {
    fn promise(&self) -> String {
        "mutual exclusion".to_owned()
    }

    /// Shortens the stated lease, because the service's clock may run 1 % fast and counts in whole milliseconds.
    fn accept(&mut self, stated: &Promises) {
        self.lease = stated
            .lease
            .map(|lease| (lease / 100 * 99).saturating_sub(2 * MILLISECOND))
            .or(self.lease);
    }

    fn detects(&self, class: Class) -> bool {
        class == Class::Conflicting
    }

    fn generator(&self, workload: &Workload) -> Result<Box<dyn Generator>, Refusal> {
        let is_keyed = workload.is_keyed(ACQUIRE, true)?;
        let release_names_owner = workload.get(RELEASE).is_some_and(|release| release.has_value);
        if !release_names_owner && workload.has_retries {
            return Err(Refusal {
                message: format!(
                    "a retry of `release` in the load `{}` could release the lock of another client",
                    workload.name
                ),
                help: "let it check the owner `{{ value }}`, or remove `attempts`",
            });
        }
        let Workload {
            keys,
            hold,
            users,
            is_spread,
            ..
        } = *workload;
        Ok(Box::new(Clients {
            workload: workload.clone(),
            contention: Contention::new(Settings {
                keys,
                is_keyed,
                hold,
                lease: self.lease,
                users,
                is_spread,
            }),
            first_function: if workload.has(PREPARE) { PREPARE } else { ACQUIRE },
            is_keyed,
            release_names_owner,
            last_owner: 0,
        }))
    }

    fn decode(&self, entry: &Entry<'_>, _: &mut Symbols) -> Result<Option<Action>, EntryError> {
        let result = entry.result();
        Ok(Some(match entry.function {
            "acquire" if result.is_null() => Action::Acquire(None),
            "acquire" => {
                let token = result.as_u64().or_else(|| result.as_str()?.parse().ok());
                Action::Acquire(Some(
                    token.ok_or("a fencing token must be a non-negative integer")?,
                ))
            }
            "release" => Action::Release,
            _ => return Ok(None),
        }))
    }

    fn check(&self, history: &History, _: &Budget<'_>, report: &mut Report) {
        check::check(history, self.lease, report);
    }

    fn exposure(&self, history: &History) -> Exposure {
        let locks = history.by_key().into_iter();
        let mut found = Exposure {
            retained: locks
                .flat_map(|indices| check::contended_intervals(history, &indices, self.lease))
                .collect(),
            remedy: if self.lease.is_some() {
                "send several requests per `lease`: raise `rate`, or use several `users`"
            } else {
                CONCURRENCY_REMEDY
            },
            across_fault_name: "acquires of a lock held across FAULT",
            ..Exposure::new("acquires while another client held the lock")
        };
        found.require_outcome("releases", history, "release", Outcome::Ok);
        found
    }

    /// A lease that may well expire during the outage leaves nothing to keep. Half of the lease has to cover the
    /// outage plus one second.
    fn must_retain(&self, outage: i64) -> bool {
        self.lease
            .is_none_or(|lease| lease / 2 >= (1_000 * MILLISECOND).saturating_add_signed(outage))
    }

    fn has_plausible_reads(&self, _: &History) -> bool {
        true
    }
}

#[derive(Debug)]
struct Clients {
    workload: Workload,
    contention: Contention,
    /// The operation that begins an iteration.
    first_function: &'static Function,
    /// Whether `acquire` sends `{{ key }}`, rather than a fixed name.
    is_keyed: bool,
    /// Whether `release` names the owner, and so does no harm if the lock belongs to another.
    release_names_owner: bool,
    /// The owner id of the latest iteration. Each iteration gets a new one.
    last_owner: u64,
}

impl Clients {
    /// The request that follows `call` in its iteration, and the pause before it in nanoseconds.
    fn follow_up(&self, call: &Call, ended: &Ended) -> Option<(Call, u64)> {
        let next = |function| call.followed_by(function, ended.applied());
        // After an unknown outcome the client may hold the lock. Releasing it is safe only if the release names the
        // owner.
        let should_release_in_doubt = ended.is_unknown() && self.release_names_owner;
        let is_applied = ended.applied().is_some();
        match call.function {
            PREPARE if is_applied => {
                // The lease may already be running, so the acquire counts from the `prepare`.
                let acquire = Call {
                    began_at: ended.sent,
                    ..next(ACQUIRE)
                };
                Some((acquire, 0))
            }
            ACQUIRE if is_applied && self.workload.has(RENEW) => Some((next(RENEW), 0)),
            ACQUIRE if is_applied => Some((next(RELEASE), self.workload.hold)),
            // A release cannot be built if it needs a capture from the missing response.
            ACQUIRE if should_release_in_doubt && !self.workload.get(ACQUIRE)?.captures => {
                Some((next(RELEASE), 0))
            }
            RENEW => Some((next(RELEASE), self.workload.hold)),
            RELEASE if !is_applied => {
                // Repeat a release that is safe to send twice, or that had neither an effect nor a response.
                if should_release_in_doubt || (ended.has_failed && !ended.has_response) {
                    Some((next(RELEASE), RELEASE_INTERVAL))
                } else if ended.has_failed && ended.may_be_temporary && call.refusals < MAX_REFUSALS {
                    let retry = Call {
                        refusals: call.refusals + 1,
                        ..next(RELEASE)
                    };
                    Some((retry, RELEASE_INTERVAL))
                } else {
                    None
                }
            }
            _ => None,
        }
    }
}

impl Generator for Clients {
    fn next(&mut self, at: Moment<'_>, draw: &mut Draw<'_>) -> Call {
        self.last_owner += 1;
        let drawn_key = draw(u64::from(self.workload.keys) - 1) as u32;
        Call::new(
            self.first_function,
            self.contention
                .begin_attempt(at.timeline, at.user, drawn_key, at.now),
            self.last_owner,
        )
    }

    fn observe(&mut self, at: Moment<'_>, call: &Call, ended: &Ended) -> Option<(Call, u64)> {
        let attempt = match (call.function, ended.reply.as_ref().map(|reply| reply.is_applied)) {
            (ACQUIRE, Some(true)) => Some(Attempt::Granted),
            (ACQUIRE, Some(false)) => Some(Attempt::Declined),
            (ACQUIRE | PREPARE, None) => Some(Attempt::Failed),
            _ => None,
        };
        if let Some(attempt) = attempt {
            self.contention
                .end_attempt(at.timeline, at.user, attempt, ended.node, at.now);
        }
        let (next, mut pause) = self.follow_up(call, ended)?;
        if next.function == RELEASE
            && let Some(due) = self.contention.schedule_release(at.timeline, at.user, at.now)
        {
            pause = pause.max(due - at.now);
        }
        Some((next, pause))
    }

    fn resume(&mut self, at: Moment<'_>, call: Option<&Call>) {
        if call.is_none_or(|call| call.function == RELEASE) {
            self.contention.release(at.user, at.now);
        }
    }

    fn reschedule(&mut self, at: Moment<'_>) -> Option<(u32, u64)> {
        self.contention.reschedule(at.timeline, at.now)
    }

    fn final_reads(&self) -> Vec<Call> {
        Vec::new()
    }

    fn probe(&self, number: u32) -> Option<Call> {
        let key = FIRST_UNUSED_KEY + number;
        self.is_keyed
            .then(|| Call::new(self.first_function, key, key.into()))
    }

    fn contend(&self, number: u32) -> Option<Call> {
        // This lies beyond the keys and owners of the probes.
        let key = FIRST_UNUSED_KEY / 2 * 3;
        Some(Call::new(self.first_function, key, u64::from(key + number)))
    }
}
