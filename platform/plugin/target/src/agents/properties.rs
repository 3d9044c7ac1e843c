//! Property tests: the record is the same for any number of agents, in whatever order they report.

use std::sync::Arc;

use proptest::prelude::*;
use tally_clients::{SendError, Sent, Source as _};
use tally_config::{Plan, Share, parse};
use tally_history::{Environment, RunStart, RunWriter, TrialReader};
use tally_model::{AnswerMessage, Instant, Outcome, RequestId};
use tally_platform_history::{HistoryLine, Operation};
use tally_trial::SharedWriter;

use crate::driver::{Event, LoadDriver};
use crate::gateway::Answer;
use crate::lanes::Address;
use crate::recorder::Recorder;

/// Two open loads and a closed one, so that both kinds of request numbers are shared.
const MIXED_LOADS: &str = r#"
version = 1
name = "mixed"
title = "Open and closed"
seed = 3
phases = { warmup = "0s", measure = "1s", drain = "1s" }

[[load]]
name = "a"
pattern = "poisson"
rate = "60/s"
expr = { kind = "flat" }

[[load]]
name = "b"
pattern = "constant"
rate = "7/s"
expr = { kind = "tree", depth = 2 }

[[load]]
name = "c"
pattern = "closed"
users = 5
think = "10ms"
expr = { kind = "flat" }

[[expect]]
that = "lost == 0"
"#;

fn plan() -> Arc<Plan> {
    Arc::new(Plan::expand(
        &parse(MIXED_LOADS, tally_platform_config::format()).unwrap(),
        tally_platform_config::format(),
    ))
}

fn driver(plan: &Arc<Plan>, agents: u32, share: Share) -> LoadDriver {
    let address = Address {
        target: ([127, 0, 0, 1], 9).into(),
        tag: "run".into(),
        trial: 1,
        agent_count: agents,
    };
    LoadDriver::new(plan, address, share).unwrap()
}

/// Every request that would be sent: number, due time, and its bytes without the name of the answer stream.
fn requests(driver: &LoadDriver) -> Vec<(u64, u64, String)> {
    let mut requests = Vec::new();
    for source in driver.lanes.iter().map(|lane| &lane.source) {
        for index in 0..source.len() {
            let (planned, mut bytes) = (source.scheduled(index), Vec::new());
            source.write(index, &mut bytes);
            let text = String::from_utf8_lossy(&bytes);
            let kept = text.lines().filter(|line| !line.starts_with("Tally-Tag: run"));
            requests.push((planned.n, planned.due_ns, kept.collect::<Vec<_>>().join("\n")));
        }
    }
    requests.sort();
    requests
}

/// The report of request `n`, sent `lag` nanoseconds late. `kind` is 0 for never sent, 1 for refused, 2 for unknown, and more
/// for accepted.
fn sent(n: u64, kind: u8, lag: u64) -> Sent {
    let accepted = kind > 2;
    Sent {
        n,
        intended_ns: n * 1_000_000,
        sent_ns: (kind != 0).then_some(n * 1_000_000 + lag),
        first_byte_ns: n * 1_000_000 + lag + 500,
        last_byte_ns: n * 1_000_000 + lag + 900,
        status: if accepted { 202 } else { 0 },
        id: accepted.then_some(u128::from(n) + 1),
        attempts: u16::from(kind),
        retry_after: None,
        error: [
            Some(SendError::NeverSent),
            Some(SendError::Refused),
            Some(SendError::Unknown),
        ]
        .get(kind as usize)
        .copied()
        .flatten(),
        ..Sent::scheduled(n, 0)
    }
}

fn answer(n: u64, at: u64) -> Answer {
    let id = RequestId(u128::from(n) + 1);
    let message = AnswerMessage {
        id,
        outcome: Outcome::Value(format!("{n}")),
        tasks: Vec::new(),
        accepted: Instant::from_nanos(1),
        folded: Instant::from_nanos(at),
        tag: None,
        detail: None,
        output: None,
    };
    Answer {
        id,
        at_ns: at,
        json: serde_json::to_vec(&message).unwrap(),
    }
}

/// The operations recorded from frames that went through a pipe, in the order of their numbers.
fn recorded(plan: &Arc<Plan>, events: &[Event]) -> Vec<Operation> {
    let root = tempfile::tempdir().unwrap();
    let start = RunStart {
        seed: 3,
        plan: &plan.fingerprint,
        target: "local",
        command: &[],
        experiment: b"",
    };
    let environment = Environment::observe("debug");
    let run = RunWriter::create(root.path(), "mixed", start, &(), &(), environment).unwrap();
    let lookup = driver(plan, 0, Share::ALL).lookup();
    let writer = SharedWriter::from(run.trial(1).unwrap());
    let recorder = Recorder::new(writer.clone(), lookup, None);
    for event in events {
        match Event::decode(&event.encode()).unwrap() {
            Event::Sent(sent) => recorder.record_sent(&sent),
            Event::Answer(answer) => recorder.record_delivery(&answer),
            Event::Missed(dropped) => panic!("{dropped}"),
        }
    }
    recorder.finish();
    writer.finish().unwrap();
    let lines = tally_platform_history::PlatformHistory::lines(&TrialReader::at(&run.trial_directory(1)))
        .unwrap()
        .0
        .into_iter();
    let mut operations: Vec<Operation> = lines
        .filter_map(|line| match line {
            HistoryLine::Op(operation) => Some(operation),
            _ => None,
        })
        .collect();
    operations.sort_by_key(|operation| operation.n);
    operations
}

#[test]
fn missed_answers_are_encoded() {
    assert_eq!(Event::decode(&Event::Missed(2).encode()), Some(Event::Missed(2)));
}

proptest! {
    // Few cases, because a closed load plans a hundred thousand requests.
    #![proptest_config(ProptestConfig::with_cases(4))]

    /// Together, any number of agents send the same requests as a single sender: each once, at its time, byte for byte.
    #[test]
    #[ignore = "long: run with --ignored"]
    fn agents_send_the_plan(agent_count in 1_u32..9) {
        let plan = plan();
        let expected = requests(&driver(&plan, 0, Share::ALL));
        let shares = (0..agent_count).filter_map(|index| Share::new(index, agent_count));
        let mut union: Vec<_> = shares.flat_map(|share| requests(&driver(&plan, agent_count, share))).collect();
        union.sort();
        prop_assert!(expected.len() > plan.schedule.len());
        prop_assert_eq!(union, expected);
    }

}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    /// Reports of agents in any interleaving give the same record as those of a single sender, also if answers come before
    /// their 202.
    #[test]
    #[ignore = "long: run with --ignored"]
    fn interleaved_agents_record_the_same_history_as_one_sender(
        agent_count in 1_u32..7,
        cases in proptest::collection::vec((0_u8..5, 0_u64..9_000_000, any::<bool>(), any::<u64>()), 1..60),
    ) {
        let plan = plan();
        let mut reported: Vec<(u64, Vec<Event>)> = Vec::new();
        for (n, (kind, lag, is_answer_first, priority)) in cases.iter().enumerate() {
            let n = n as u64;
            let mut events = vec![Event::Sent(sent(n, *kind, *lag))];
            if *kind > 2 {
                events.push(Event::Answer(answer(n, n * 1_000_000 + lag + 2_000)));
            }
            if *is_answer_first {
                events.reverse();
            }
            reported.push((*priority, events));
        }
        let single: Vec<Event> = reported.iter().flat_map(|(_, events)| events.clone()).collect();
        // Reports of one agent stay in order; the interleaving of agents is random.
        let mut pipes: Vec<Vec<(u64, Event)>> = vec![Vec::new(); agent_count as usize];
        for (n, (priority, events)) in reported.into_iter().enumerate() {
            let pipe = &mut pipes[Share::part_of_request(n as u64, agent_count) as usize];
            pipe.extend(events.into_iter().map(|event| (priority, event)));
        }
        let mut interleaved = Vec::new();
        let mut pipes: Vec<_> = pipes.into_iter().map(|pipe| pipe.into_iter().peekable()).collect();
        while let Some((_, pipe)) = pipes
            .iter_mut()
            .filter_map(|pipe| pipe.peek().map(|(priority, _)| *priority).map(|priority| (priority, pipe)))
            .min_by_key(|(priority, _)| *priority)
        {
            interleaved.extend(pipe.next().map(|(_, event)| event));
        }
        prop_assert_eq!(recorded(&plan, &interleaved), recorded(&plan, &single));
    }

}
