//! A simulated broker, with what correct ones do: late subscriptions, replays, slow and uneven delivery, kills and pauses.

use tally_history::{Completion, Contract, LoadContract, Messages, Op, Outcome, RequestRecord, Timing};

use super::*;

const MS: u64 = 1_000_000;
const END: u64 = 20_000 * MS;

/// SplitMix64.
struct Random(u64);

impl Random {
    fn below(&mut self, limit: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ (mixed >> 31)) % limit
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Defect {
    /// One message in seven is missing, comes twice, or comes after the next.
    Has(Kind),
    /// Nothing is passed on from some time.
    FallsSilent,
    /// One message in seven is missing, but only just before the end.
    DropsAtTheEnd,
}

fn record(id: u32, load: u16, sent: u64, done: Option<u64>, messages: Messages) -> RequestRecord {
    let timing = Timing {
        sent: Some(TrialTime(sent)),
        done: done.map(TrialTime),
        ..Timing::default()
    };
    let outcome = if done.is_some() {
        Outcome::Ok
    } else {
        Outcome::Unknown
    };
    RequestRecord {
        op: Op {
            step: Some(0),
            ..Op::new(id.into(), load, "", TrialTime(sent))
        },
        done: Completion {
            messages: Some(Box::new(messages)),
            ..Completion::new(outcome, None, timing)
        },
    }
}

/// The defect begins after the fault.
fn simulate(seed: u64, defect: Option<Defect>) -> Findings {
    let random = &mut Random(seed);
    let from = (2_000 + random.below(2_000)) * MS;
    let to = from + (100 + random.below(3_000)) * MS;
    let fault = Window {
        from: TrialTime(from),
        to: TrialTime(to),
    };
    let (is_kill, is_http, replays) = (random.below(2) == 0, random.below(2) == 0, random.below(2) == 0);
    let (lag, gap) = ((1 + random.below(900)) * MS, (20 + random.below(40)) * MS);
    let listening = Listening {
        sender: (0, Some(0)),
        is_acknowledged: is_http || random.below(2) == 0,
        loses_none: true,
        duplicates_none: true,
        fifo: true,
        within: Duration::from_secs(1),
    };
    // When what was begun at one time and takes until another is done. A pause delays it, and a kill loses it.
    let finish =
        |begun: u64, done: u64| match (has_fault(&[fault], TrialTime(begun), TrialTime(done)), is_kill) {
            (false, _) => Some(done),
            (true, false) => Some(done.max(to) + (to - from).min(done.saturating_sub(from))),
            (true, true) => None,
        };

    let mut records = Vec::new();
    let mut published = Vec::new();
    for (id, sent) in (0..).zip((0..END).step_by(gap as usize)) {
        let socket = (!is_http).then_some(if is_kill && sent > from { 9_001 } else { 9_000 });
        let facts = Messages {
            sent: Some(id),
            socket,
            is_answered: true,
            ..Messages::default()
        };
        records.push(record(id, 0, sent, finish(sent, sent + MS), facts));
        published.extend(finish(sent, sent + lag).map(|at| (id, at)));
    }
    // A pause keeps the order.
    let mut latest = 0;
    for (_, at) in &mut published {
        latest = latest.max(*at);
        *at = latest;
    }

    let lives = if is_kill {
        vec![(0, from), (to, END)]
    } else {
        vec![(0, END)]
    };
    for (number, (start, end)) in (10_000..).step_by(1_000).zip(lives.repeat(3)) {
        let opened = start + random.below(300) * MS;
        let subscribed = opened + random.below(800) * MS;
        let old = published.iter().filter(|(_, at)| replays && *at < subscribed);
        let mut heard: Vec<_> = old.map(|(id, _)| (*id, subscribed)).collect();
        for (id, at) in published
            .iter()
            .copied()
            .filter(|(_, at)| (subscribed..end).contains(at))
        {
            let is_late = at > to + 2_000 * MS;
            match defect.filter(|_| is_late) {
                Some(Defect::FallsSilent) => {}
                Some(Defect::DropsAtTheEnd) if id % 7 == 0 && at > END - 1_000 * MS => {}
                Some(Defect::Has(Kind::Lost)) if id % 7 == 0 => {}
                Some(Defect::Has(Kind::Duplicated)) if id % 7 == 0 => heard.extend([(id, at); 2]),
                Some(Defect::Has(Kind::Reordered)) if id % 7 == 0 => {
                    let before = heard.pop();
                    heard.push((id, at));
                    heard.extend(before.map(|(id, _)| (id, at)));
                }
                _ => heard.push((id, at)),
            }
        }
        for (id, sent) in (number..).zip((opened..end).step_by(250 * MS as usize)) {
            let done = finish(sent, sent + MS).filter(|done| *done < end);
            let count = heard.partition_point(|(_, at)| *at <= done.unwrap_or(end));
            let facts = Messages {
                socket: Some(number),
                is_answered: true,
                heard: heard.drain(..count).map(|(id, at)| (id, TrialTime(at))).collect(),
                ..Messages::default()
            };
            records.push(record(id, 1, sent, done, facts));
        }
    }

    let listeners = LoadContract {
        listening: Some(listening.clone()),
        ..LoadContract::default()
    };
    let contract = Contract {
        loads: vec![LoadContract::default(), listeners],
        ..Contract::default()
    };
    let mut deliveries = Deliveries::new(&contract);
    records.sort_by_cached_key(|_| random.below(u64::MAX));
    for record in &records {
        deliveries.add(record);
    }
    deliveries.finish();
    examine(&deliveries, 1, &listening, &[fault])
}

#[test]
fn a_correct_broker_is_tested_and_not_accused() {
    for seed in 0..300 {
        let found = simulate(seed, None);
        assert!(found.violations.is_empty(), "seed {seed}: {found:?}");
        assert!(
            found.owed_after_faults > 0 && found.ordered > 0,
            "seed {seed}: {found:?}"
        );
        assert!(found.deaf == 0 && !found.repeats_all, "seed {seed}: {found:?}");
    }
}

#[test]
fn each_defect_is_found_as_what_it_is() {
    let defects = [Kind::Lost, Kind::Duplicated, Kind::Reordered].map(|kind| (Defect::Has(kind), kind));
    for (defect, kind) in defects.into_iter().chain([
        (Defect::FallsSilent, Kind::Lost),
        (Defect::DropsAtTheEnd, Kind::Lost),
    ]) {
        for seed in 0..100 {
            let found = simulate(seed, Some(defect));
            assert!(
                found.violations.keys().eq([&kind]),
                "seed {seed}, {defect:?}: {found:?}"
            );
        }
    }
}
