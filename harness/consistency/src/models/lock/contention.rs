//! Makes clients contend for a lock at any rate, by letting some of them hold it until another has asked for it.
//!
//! A [`Holder`] waits for such a rival in one of two roles: [`GUARD`] every now and then, and [`WITNESS`] across a
//! fault. Times are nanoseconds since the start of the trial.

use std::collections::{BTreeMap, BTreeSet};

use crate::timeline::{MILLISECOND, Timeline};

/// The time from the release of one guard to the next guard.
const GUARD_INTERVAL: u64 = 250 * MILLISECOND;
/// The longest that a guard waits for a rival.
const GUARD_TIMEOUT: u64 = 2_000 * MILLISECOND;
/// If acquires block, the least time that a rival is left waiting. Indexed by [`GUARD`] and [`WITNESS`].
const MIN_RIVAL_WAIT: [u64; 2] = [20 * MILLISECOND, 250 * MILLISECOND];
/// The time for a rival of the witness, if a fault lasts until the end of the load.
const FINAL_RIVAL_WINDOW: u64 = 1_500 * MILLISECOND;
/// How long after the start of a fault the witness keeps the only lock from the other clients.
const SHARED_KEY_LIMIT: u64 = 1_000 * MILLISECOND;
/// A holder waits for a rival on another node, but only for this many responses.
const MAX_RIVALS: u32 = 4;

/// What is known of a load's locks and clients.
#[derive(Clone, Copy, Debug)]
pub(super) struct Settings {
    pub(super) keys: u32,
    /// Whether the requests name their key, so that further keys can be used.
    pub(super) is_keyed: bool,
    /// How long an ordinary client holds its lock.
    pub(super) hold: u64,
    pub(super) lease: Option<u64>,
    /// The users of a closed loop.
    pub(super) users: Option<u32>,
    /// Whether the clients are spread over several nodes.
    pub(super) is_spread: bool,
}

/// How an attempt to get a lock ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Attempt {
    Granted,
    Declined,
    Failed,
}

/// A client that holds its lock for longer than `hold`.
#[derive(Clone, Copy, Debug)]
struct Holder {
    user: u32,
    key: u32,
    node: Option<u16>,
    /// When its first request was due.
    asked_at: u64,
    granted_at: u64,
    /// How many rivals have had a response.
    rivals: u32,
    /// When enough rivals had asked for the lock, so that the holder can release it.
    contended_at: Option<u64>,
    /// When its release is due, once that is its next request.
    release_due: Option<u64>,
}

// The two roles, as indices into `Contention::holders`.
/// Holds a lock until another client has asked for it. The next follows [`GUARD_INTERVAL`] after its release.
const GUARD: usize = 0;
/// Takes a lock before a fault, and holds it until another client has asked for it afterwards. It has a key of its own if
/// the requests have one, so that the other clients go on during the fault.
const WITNESS: usize = 1;

struct WitnessTimes {
    /// The start of the latest fault that the witness has to outlast.
    fault_start: u64,
    /// The time from which other clients count as its rivals.
    rivals_from: u64,
}

#[derive(Debug)]
pub(super) struct Contention {
    settings: Settings,
    holders: [Option<Holder>; 2],
    /// The attempts in progress, as `(key, start, user)`.
    waiting: BTreeSet<(u32, u64, u32)>,
    /// The `(key, start)` of each user's attempt in progress.
    attempts: BTreeMap<u32, (u32, u64)>,
    /// Whether the service declines an acquire of a lock that is taken, instead of blocking it.
    service_declines: bool,
    /// The shortest time that a grant or a refusal has taken.
    fastest_attempt: u64,
    /// The earliest time at which another client may become the guard.
    next_guard_at: u64,
    /// Whether the last attempt that could become a guard went to a key that no fault has touched.
    last_guard_key_was_fresh: bool,
}

impl Contention {
    pub(super) const fn new(settings: Settings) -> Self {
        Self {
            settings,
            holders: [None; 2],
            waiting: BTreeSet::new(),
            attempts: BTreeMap::new(),
            service_declines: false,
            fastest_attempt: u64::MAX,
            next_guard_at: 0,
            last_guard_key_was_fresh: false,
        }
    }

    /// The starts of the attempts that are waiting for `key`, the oldest first.
    fn waiting_for(&self, key: u32) -> impl DoubleEndedIterator<Item = u64> {
        self.waiting
            .range((key, 0, 0)..(key + 1, 0, 0))
            .map(|(_, asked_at, _)| *asked_at)
    }

    /// Until when a lock that was asked for at `asked_at` can be held, and still be released well within its lease.
    fn latest_safe_release(&self, asked_at: u64) -> u64 {
        self.settings
            .lease
            .map_or(u64::MAX, |lease| asked_at + lease / 4 * 3)
    }

    /// The key for a witness, if a fault is about to start and has no witness yet.
    fn witness_key(&self, timeline: &Timeline, now: u64) -> Option<u32> {
        let next_fault = timeline.started_count(now);
        let fault = timeline.faults.get(next_fault)?;
        let is_wanted = self.holders[WITNESS].is_none()
            && self.settings.users != Some(1)
            && fault.announced <= now
            && fault.end < self.latest_safe_release(now);
        is_wanted.then_some(if self.settings.is_keyed {
            self.settings.keys + next_fault as u32
        } else {
            0
        })
    }

    fn witness_times(&self, timeline: &Timeline, now: u64) -> WitnessTimes {
        let announced = timeline.announced_count(now);
        let start = timeline.faults[..announced].last().map_or(0, |fault| fault.start);
        // If the fault goes on, rivals come shortly before the load ends, but leave the fault at least half of
        // the remaining time.
        let last_chance = timeline
            .load_end
            .saturating_sub(FINAL_RIVAL_WINDOW)
            .max(start.midpoint(timeline.load_end));
        let have_faults_ended = timeline.ended >= announced;
        let rivals_from = if have_faults_ended {
            start
        } else if self.settings.is_keyed {
            last_chance
        } else {
            last_chance.min(start + SHARED_KEY_LIMIT)
        };
        WitnessTimes {
            fault_start: start,
            rivals_from,
        }
    }

    /// After a fault, every second guard takes a new key. A node that no longer replicates may consider the old one taken for
    /// good, and so never grant it twice.
    fn fresh_key(&mut self, timeline: &Timeline, now: u64) -> Option<u32> {
        let is_after_fault = timeline.ended >= timeline.announced_count(now).max(1);
        let wants_guard = self.holders[GUARD].is_none() && self.next_guard_at <= now;
        if !(self.settings.is_keyed && is_after_fault && wants_guard) {
            return None;
        }
        self.last_guard_key_was_fresh = !self.last_guard_key_was_fresh;
        // Fresh keys are numbered after the load's own and those of the witnesses.
        self.last_guard_key_was_fresh
            .then_some(self.settings.keys + (timeline.faults.len() + timeline.ended) as u32)
    }

    /// Begins an attempt of `user`, and returns its key: `drawn_key`, unless a holder needs a rival or a fault a witness.
    pub(super) fn begin_attempt(&mut self, timeline: &Timeline, user: u32, drawn_key: u32, now: u64) -> u32 {
        // With a single lock, the guard that already holds it becomes the witness.
        if !self.settings.is_keyed && self.witness_key(timeline, now).is_some() {
            self.holders.swap(GUARD, WITNESS);
        }
        let rivals_from = self.witness_times(timeline, now).rivals_from;
        let key_needing_rival = |role: usize, rivals_from: u64| {
            let holder = self.holders[role]
                .filter(|holder| rivals_from <= now && holder.contended_at.is_none_or(|at| at < rivals_from));
            holder.map(|holder| holder.key)
        };
        // Only one attempt at a time goes to the key of the witness, because others would block until the fault is
        // over.
        let is_free = |key: &u32| {
            let latest = self.waiting_for(*key).next_back();
            latest.is_none_or(|asked_at| {
                self.holders[WITNESS].is_some() && asked_at + MIN_RIVAL_WAIT[WITNESS] < now
            })
        };
        let key_for_witness =
            key_needing_rival(WITNESS, rivals_from).or_else(|| self.witness_key(timeline, now));
        let wanted = key_for_witness
            .filter(is_free)
            .or_else(|| key_needing_rival(GUARD, 0));
        let key = wanted
            .or_else(|| self.fresh_key(timeline, now))
            .unwrap_or(drawn_key);
        self.waiting.insert((key, now, user));
        self.attempts.insert(user, (key, now));
        key
    }

    /// Ends the attempt of `user`, which went to `node`.
    pub(super) fn end_attempt(
        &mut self,
        timeline: &Timeline,
        user: u32,
        attempt: Attempt,
        node: Option<u16>,
        now: u64,
    ) {
        let Some((key, asked_at)) = self.attempts.remove(&user) else {
            return;
        };
        self.waiting.remove(&(key, asked_at, user));
        if attempt == Attempt::Failed {
            return;
        }

        self.service_declines |= attempt == Attempt::Declined;
        self.fastest_attempt = self.fastest_attempt.min(now.saturating_sub(asked_at));

        let times = self.witness_times(timeline, now);
        let is_rival_of_witness = times.fault_start < asked_at && times.rivals_from <= now;
        for (role, holder) in self.holders.iter_mut().enumerate() {
            let is_rival = role == GUARD || is_rival_of_witness;
            if let Some(holder) = holder.as_mut().filter(|holder| holder.key == key) {
                holder.rivals += u32::from(is_rival);
                if is_rival
                    && (!self.settings.is_spread || node != holder.node || holder.rivals >= MAX_RIVALS)
                {
                    holder.contended_at = Some(now);
                }
                return;
            }
        }

        if attempt == Attempt::Granted
            && let Some(role) = self.role_for_grant(timeline, key, asked_at, now)
        {
            self.holders[role].get_or_insert(Holder {
                user,
                key,
                node,
                asked_at,
                granted_at: now,
                rivals: 0,
                contended_at: None,
                release_due: None,
            });
        }
    }

    /// The role, if any, for a client that asked for `key` at `asked_at` and was granted it at `now`.
    fn role_for_grant(&self, timeline: &Timeline, key: u32, asked_at: u64, now: u64) -> Option<usize> {
        if self.witness_key(timeline, asked_at) == Some(key) || self.witness_key(timeline, now) == Some(key) {
            return Some(WITNESS);
        }

        // The keys that follow the load's own, one per fault, are reserved for witnesses.
        let witness_keys = self.settings.keys..self.settings.keys + timeline.faults.len() as u32;
        // A guard needs another user as its rival, besides the witness.
        let witnesses = u32::from(self.holders[WITNESS].is_some());
        let has_spare_user = self.settings.users.is_none_or(|users| users > witnesses + 1);
        if !witness_keys.contains(&key) && self.next_guard_at <= now && has_spare_user {
            Some(GUARD)
        } else {
            None
        }
    }

    /// When `holder` is to release its lock, as things stand.
    fn release_time(&self, timeline: &Timeline, role: usize, holder: &Holder, now: u64) -> u64 {
        let (rivals_from, limit) = if role == WITNESS {
            (self.witness_times(timeline, now).rivals_from, u64::MAX)
        } else {
            (0, holder.granted_at + GUARD_TIMEOUT)
        };
        // A wait of several round trips shows that the rival is blocked, not just slow.
        let rival_wait = MIN_RIVAL_WAIT[role].max(self.fastest_attempt.saturating_mul(4));
        let blocked_since = if self.service_declines {
            None
        } else {
            self.waiting_for(holder.key).next()
        };
        let wanted = holder
            .contended_at
            .filter(|at| *at >= rivals_from)
            // Only a release that is sent strictly later proves a second grant wrong.
            .map(|at| at + MILLISECOND)
            .or_else(|| Some(blocked_since?.max(holder.granted_at).max(rivals_from) + rival_wait));
        let limit = limit
            .min(self.latest_safe_release(holder.asked_at))
            .min(timeline.load_end.saturating_sub(1));
        wanted
            .map_or(limit, |at| at.min(limit))
            .max(holder.granted_at + self.settings.hold)
    }

    /// The next request of `user` is its release. Returns when that is due, if the user is to wait for a rival.
    pub(super) fn schedule_release(&mut self, timeline: &Timeline, user: u32, now: u64) -> Option<u64> {
        let role = self.role_of(user)?;
        let release_due = self.release_time(timeline, role, self.holders[role].as_ref()?, now);
        self.holders[role].as_mut()?.release_due = Some(release_due);
        Some(release_due.max(now))
    }

    /// A waiting user whose release has become due at another time, and that time.
    pub(super) fn reschedule(&mut self, timeline: &Timeline, now: u64) -> Option<(u32, u64)> {
        let user = [GUARD, WITNESS].into_iter().find_map(|role| {
            let holder = self.holders[role].as_ref()?;
            (holder.release_due? != self.release_time(timeline, role, holder, now)).then_some(holder.user)
        })?;
        Some((user, self.schedule_release(timeline, user, now)?))
    }

    /// The release of `user` is being sent, or its iteration is over.
    pub(super) fn release(&mut self, user: u32, now: u64) {
        if let Some(role) = self.role_of(user) {
            self.holders[role] = None;
            if role == GUARD {
                self.next_guard_at = now + GUARD_INTERVAL;
            }
        }
    }

    fn role_of(&self, user: u32) -> Option<usize> {
        let mut holders = self.holders.iter();
        holders.position(|holder| holder.is_some_and(|holder| holder.user == user))
    }
}
