//! The history of a service of the user's own: what was acknowledged, and whether it was kept.

use std::collections::BTreeMap;

use tally_capture::{Asked, Fate, Found, Kept};

use crate::finding::Collector;
use crate::register::{Access, Impossible, impossible, mark};

/// The findings of one thread, or of all threads once merged.
#[derive(Debug, Default)]
pub(crate) struct Service {
    /// Acknowledged requests that are to be read back.
    owed: Vec<u64>,
    /// The results of read-backs, each with its request number and time.
    found: Vec<(u64, u64, Found)>,
    /// Read-backs right after a fault that did not find what was acknowledged, by the fault's name.
    missed: BTreeMap<String, Vec<(u64, u64, Found)>>,
    /// Numbers of all requests.
    numbers: Vec<u32>,
    /// Reads and writes of keys.
    accesses: Vec<Access>,
    verdict: Verdict,
}

/// The result of checking a service's history.
#[derive(Debug, Default)]
pub(crate) struct Verdict {
    pub(crate) requests: u64,
    pub(crate) acknowledged: u64,
    pub(crate) refused: u64,
    pub(crate) unknown: u64,
    pub(crate) reads: u64,
    pub(crate) unread: u64,
    pub(crate) lost: Collector,
    pub(crate) wrong: Collector,
    pub(crate) duplicated: Collector,
    pub(crate) conflicting: Collector,
    pub(crate) unmet: Collector,
    pub(crate) non_monotonic: Collector,
    pub(crate) failed: Collector,
    pub(crate) declined: Collector,
    pub(crate) recovered: Collector,
    pub(crate) malformed: Collector,
    /// How many requests were not kept, by the fault that they are attributed to.
    pub(crate) by_fault: BTreeMap<String, u64>,
}

impl Verdict {
    /// Records an acknowledged request that was lost, changed or duplicated.
    fn not_kept(&mut self, n: u64, found: Found, fault: Option<&str>, detail: impl FnOnce() -> String) {
        let finding = match found {
            Found::Kept | Found::Unknown => return,
            Found::Gone => &mut self.lost,
            Found::Changed => &mut self.wrong,
            Found::Doubled => &mut self.duplicated,
        };
        finding.note(n, None, detail);
        if let Some(fault) = fault {
            *self.by_fault.entry(fault.to_owned()).or_default() += 1;
        }
    }
}

impl Service {
    pub(crate) fn asked(&mut self, asked: &Asked) {
        let verdict = &mut self.verdict;
        self.numbers.push(asked.n as u32);
        let reason = || asked.reason.clone().unwrap_or_default();
        match asked.fate {
            Fate::Ok => verdict.acknowledged += 1,
            Fate::Fail if asked.sent.is_some() => {
                verdict.refused += 1;
                let detail = || format!("{}: {}", asked.request, reason());
                verdict.declined.note(asked.n, None, detail);
            }
            Fate::Fail => {}
            Fate::Info if asked.unmet.is_some() => {}
            Fate::Info => verdict.unknown += 1,
        }
        if let Some(check) = &asked.unmet {
            let detail = || format!("{}: {check}: {}", asked.request, reason());
            verdict.unmet.note(asked.n, None, detail);
        } else if asked.fate == Fate::Info && asked.status > 0 {
            let detail = || format!("{}: {}", asked.request, reason());
            verdict.failed.note(asked.n, None, detail);
        }
        if asked.fate == Fate::Ok && asked.attempts > 1 {
            let detail = || format!("answered after {} attempts", asked.attempts);
            verdict.recovered.note(asked.n, None, detail);
        }
        if asked.owed {
            self.owed.push(asked.n);
        }
        let access = access(asked);
        // A read of a key counts as a read-back of earlier writes.
        verdict.reads += u64::from(access.is_some_and(|access| !access.is_write));
        self.accesses.extend(access);
    }

    pub(crate) fn kept(&mut self, kept: &Kept) {
        let sight = (kept.n, kept.at, kept.found);
        let fault = kept.fault.as_deref();
        if kept.early {
            let missed = self.missed.entry(fault.unwrap_or_default().to_owned());
            missed.or_default().push(sight);
            return;
        }
        self.verdict.reads += 1;
        self.found.push(sight);
        self.verdict
            .not_kept(kept.n, kept.found, fault, || kept.detail.clone());
    }

    pub(crate) fn merge(&mut self, other: Self) {
        self.owed.extend(other.owed);
        self.found.extend(other.found);
        for (fault, more) in other.missed {
            self.missed.entry(fault).or_default().extend(more);
        }
        self.numbers.extend(other.numbers);
        self.accesses.extend(other.accesses);
        let (all, more) = (&mut self.verdict, other.verdict);
        all.acknowledged += more.acknowledged;
        all.refused += more.refused;
        all.unknown += more.unknown;
        all.reads += more.reads;
        all.lost.merge(more.lost);
        all.wrong.merge(more.wrong);
        all.duplicated.merge(more.duplicated);
        all.conflicting.merge(more.conflicting);
        all.unmet.merge(more.unmet);
        all.failed.merge(more.failed);
        all.declined.merge(more.declined);
        all.recovered.merge(more.recovered);
        all.malformed.merge(more.malformed);
        for (fault, count) in more.by_fault {
            *all.by_fault.entry(fault).or_default() += count;
        }
    }

    /// Compares the requests that had to be read back with those that were.
    pub(crate) fn finish(mut self) -> Verdict {
        self.numbers.sort_unstable();
        for pair in self.numbers.windows(2).filter(|pair| pair[0] == pair[1]) {
            self.verdict
                .malformed
                .note(u64::from(pair[0]), None, || "recorded twice".into());
        }
        self.numbers.dedup();
        self.verdict.requests = self.numbers.len() as u64;
        for (n, why) in impossible(&self.accesses) {
            let (finding, detail) = match why {
                Impossible::Unwritten => (
                    &mut self.verdict.wrong,
                    "read a value that nobody wrote".to_owned(),
                ),
                Impossible::Early => (
                    &mut self.verdict.wrong,
                    "read a value before it was written".to_owned(),
                ),
                Impossible::Stale(other) => (
                    &mut self.verdict.conflicting,
                    format!("no order explains this and request {other}: a stale read, or a lost write"),
                ),
            };
            finding.note(n, None, || detail);
        }
        self.owed.sort_unstable();
        self.found.sort_unstable();
        let mut found = self.found.chunk_by(|a, b| a.0 == b.0).peekable();
        for n in &self.owed {
            while found.next_if(|sights| sights[0].0 < *n).is_some() {}
            let told = found.peek().is_some_and(|sights| {
                sights[0].0 == *n && sights.iter().all(|(_, _, found)| *found != Found::Unknown)
            });
            self.verdict.unread += u64::from(!told);
        }
        for (fault, missed) in std::mem::take(&mut self.missed) {
            for sight in missed {
                self.settle(&fault, sight);
            }
        }
        self.verdict
    }

    /// Judges a request that failed its read-back right after a fault. The final read-back decides; without one, the early
    /// failure stands. `found` must be sorted.
    fn settle(&mut self, fault: &str, (n, at, missed): (u64, u64, Found)) {
        let seconds = at as f64 / 1e9;
        let first = self.found.partition_point(|sight| sight.0 < n);
        let last = self.found[first..].iter().take_while(|sight| sight.0 == n);
        match last.map(|sight| sight.2).max() {
            Some(Found::Kept) => self.verdict.non_monotonic.note(n, None, || {
                format!(
                    "not as acknowledged when asked for after {seconds:.3} s, after `{fault}`; later it was"
                )
            }),
            None | Some(Found::Unknown) => {
                let detail =
                    || format!("not as acknowledged when asked for after {seconds:.3} s, after `{fault}`");
                self.verdict.not_kept(n, missed, Some(fault), detail);
            }
            // Already counted from the final read-back.
            Some(Found::Gone | Found::Changed | Found::Doubled) => {}
        }
    }
}

/// What a request did to a key, if that can be known.
fn access(asked: &Asked) -> Option<Access> {
    let access = asked.access.as_ref()?;
    let is_certain = asked.fate == Fate::Ok;
    // A 404 or 410 is a refusal, but still observes that the key is absent.
    let has_seen = is_certain || matches!(asked.status, 404 | 410);
    let counts = if access.write {
        asked.fate != Fate::Fail
    } else {
        has_seen
    };
    counts.then(|| Access {
        n: asked.n,
        key: mark(&access.key),
        value: access.value.as_deref().map(mark),
        is_write: access.write,
        start: asked.sent.unwrap_or(asked.intended),
        end: if access.write && !is_certain {
            None
        } else {
            asked.done
        },
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn asked(n: u64, fate: Fate, status: u16) -> Asked {
        Asked {
            n,
            load: 0,
            request: "POST /orders".into(),
            intended: n,
            sent: Some(n),
            first_byte: None,
            done: None,
            fate,
            status,
            attempts: 1,
            owed: fate == Fate::Ok,
            unmet: None,
            access: None,
            reason: None,
        }
    }

    fn kept(n: u64, found: Found) -> Kept {
        Kept {
            n,
            at: 9,
            found,
            detail: "x".into(),
            fault: (found != Found::Kept).then(|| "crash".to_owned()),
            early: false,
        }
    }

    /// Gone counts as lost, changed as wrong, doubled as duplicated; a request that was not read back proves nothing.
    #[test]
    fn what_was_acknowledged_is_accounted_for() {
        let mut service = Service::default();
        for n in 0..6 {
            service.asked(&asked(n, Fate::Ok, 201));
        }
        service.asked(&asked(6, Fate::Info, 503));
        service.asked(&asked(7, Fate::Fail, 429));
        let all = [
            Found::Kept,
            Found::Gone,
            Found::Changed,
            Found::Doubled,
            Found::Unknown,
        ];
        for (n, found) in (0..).zip(all) {
            service.kept(&kept(n, found));
        }
        let verdict = service.finish();
        assert_eq!((verdict.requests, verdict.acknowledged), (8, 6));
        assert_eq!((verdict.refused, verdict.unknown, verdict.unread), (1, 1, 2));
        let counts = [verdict.lost, verdict.wrong, verdict.duplicated].map(|found| found.finish().count);
        assert_eq!(counts, [1, 1, 1]);
    }

    /// A write missing after a fault but present at the end is not lost, but not clean either; the final read-back decides and
    /// counts once.
    #[test]
    fn what_was_missed_after_a_fault_is_settled_at_the_end() {
        let mut service = Service::default();
        for n in 0..4 {
            service.asked(&asked(n, Fate::Ok, 201));
        }
        for n in 0..4 {
            let early = Kept {
                early: true,
                ..kept(n, Found::Gone)
            };
            service.kept(&early);
        }
        for (n, found) in (0..).zip([Found::Kept, Found::Gone, Found::Unknown]) {
            service.kept(&kept(n, found));
        }
        let verdict = service.finish();
        assert_eq!(verdict.non_monotonic.finish().examples[0].n, 0);
        let lost = verdict.lost.finish();
        assert_eq!(lost.count, 3, "{lost:?}");
        assert_eq!(verdict.by_fault["crash"], 3);
        assert_eq!((verdict.reads, verdict.unread), (3, 2));
    }
}
