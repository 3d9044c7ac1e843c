//! Builds a trial from its faults and requests. All times are in ms.

use super::*;
use crate::LoadPromises;

/// A request of the first load. Without a `cause` it is a success.
pub(super) fn request(sent: u64, end: u64, cause: Option<Cause>) -> RequestRecord {
    let timing = Timing {
        sent: Some(ms(sent)),
        done: Some(ms(end)),
        ..Timing::default()
    };
    let outcome = cause.map_or(Outcome::Ok, |_| Outcome::Unknown);
    let mut done = Completion::new(outcome, None, timing);
    done.cause = cause;
    RequestRecord {
        op: Op::new(0, 0, "GET /", ms(sent)),
        done,
    }
}

/// A request that takes 2 ms, and is reset if it `fails`.
pub(super) fn quick(sent: u64, fails: bool) -> RequestRecord {
    request(sent, sent + 2, fails.then_some(Cause::Reset))
}

pub(super) fn effect(at: u64) -> Effect {
    Effect {
        at: ms(at),
        evidence: String::new(),
    }
}

/// A fault that is named after its kind, and whose victim is `db`.
pub(super) fn fault(kind: &str, from: u64, to: u64) -> FaultRecord {
    FaultRecord {
        target: "db".into(),
        effective: Some(effect(from)),
        healed: Some(effect(to)),
        ..FaultRecord::planned(kind, kind, "service", ms(from), Duration::from_millis(to - from))
    }
}

pub(super) const fn window(from: u64, to: u64) -> Window {
    Window {
        from: ms(from),
        to: ms(to),
    }
}

pub(super) struct Trial {
    pub(super) timeline: Timeline,
    pub(super) log: Vec<FaultRecord>,
}

impl Trial {
    /// The loads `a` and `b` last until `end`, and the service has 5 s to recover.
    pub(super) fn new(end: u64, faults: &[(&str, u64, u64)]) -> Self {
        let mut timeline = timeline(end / 1_000);
        timeline.promises.loads = vec![LoadPromises::default(); 2];
        let log = faults.iter().map(|&(kind, from, to)| fault(kind, from, to));
        Self {
            timeline,
            log: log.collect(),
        }
    }

    pub(super) fn budget(mut self, share: f64) -> Self {
        self.timeline.promises.loads[0].error_budget = Some(share);
        self
    }

    /// Adds the `record` of every `gap` ms in `time`.
    pub(super) fn send(mut self, time: Range<u64>, gap: u64, record: impl Fn(u64) -> RequestRecord) -> Self {
        for sent in time.step_by(gap as usize) {
            self.timeline.add(Line::Request(&record(sent)));
        }
        self
    }

    /// Adds quick requests, which fail in the `outages`.
    pub(super) fn traffic(self, time: Range<u64>, gap: u64, outages: &[(u64, u64)]) -> Self {
        self.send(time, gap, |sent| {
            quick(sent, outages.iter().any(|&(from, to)| (from..to).contains(&sent)))
        })
    }

    pub(super) fn faults(&self) -> Vec<Fault> {
        self.timeline.faults(&self.log)
    }

    /// Those of the first load, the whole load first.
    pub(super) fn groups(&self) -> Vec<JudgedGroup<'_>> {
        self.timeline.groups(&self.log).next().unwrap().1
    }

    pub(super) fn outages(&self) -> Vec<JudgedOutage> {
        self.timeline.outages(&self.log)
    }

    pub(super) fn lapses(&self) -> Vec<Option<Lapse>> {
        self.outages().iter().map(|outage| outage.row.lapse).collect()
    }
}

#[track_caller]
pub(super) fn assert_says(text: &str, words: &str) {
    assert!(text.contains(words), "{text:?} lacks {words:?}");
}
