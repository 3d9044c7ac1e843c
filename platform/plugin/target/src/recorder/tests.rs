//! Tests answers that come early, twice, or without a known request.

use tally_history::{Environment, RunReader, RunStart, RunWriter};
use tally_model::Instant as Moment;
use tally_platform_history::HistoryLine;

use super::*;

/// A recorder with its own run directory; the right answer to every request is 16.
pub(crate) struct Fixture {
    root: tempfile::TempDir,
    run: RunWriter,
    pub(crate) recorder: Recorder,
}

impl Fixture {
    pub(crate) fn new() -> Self {
        let root = tempfile::tempdir().unwrap();
        let text = "version = 1\nname = \"desk\"\nphases = { warmup = \"0s\", measure = \"1s\", drain = \"1s\" }\n\
            [[load]]\nname = \"all\"\npattern = \"constant\"\nrate = \"9/s\"\nexpr = { kind = \"tree\", depth = 2 }\n\
            [[expect]]\nthat = \"lost == 0\"\n";
        let experiment = tally_config::parse(text, tally_platform_config::format()).unwrap();
        let plan = tally_config::Plan::expand(&experiment, tally_platform_config::format());
        let start = RunStart {
            seed: 1,
            plan: &plan.fingerprint,
            target: "local",
            command: &[],
            experiment: text.as_bytes(),
        };
        let environment = Environment::observe("test");
        let run = RunWriter::create(root.path(), "desk", start, &experiment, &plan, environment).unwrap();
        let planned = PlannedRequest {
            load: 0,
            expression: "(3+5)*(4/2)".into(),
            work_key: 0,
            agent: 0,
        };
        let lookup = Box::new(move |_| Some(planned.clone()));
        let recorder = Recorder::new(run.trial(1).unwrap().into(), lookup, None);
        Self { root, run, recorder }
    }

    pub(crate) fn sent(&self, n: u64, status: u16, id: Option<u128>, error: Option<SendError>) {
        self.recorder.record_sent(&Sent {
            n,
            intended_ns: 5,
            sent_ns: Some(5),
            first_byte_ns: 6,
            last_byte_ns: 6,
            status,
            id,
            attempts: 2,
            retry_after: None,
            error,
            ..Sent::scheduled(n, 5)
        });
    }

    fn answered(&self, id: u128, value: &str) {
        let message = AnswerMessage {
            id: RequestId(id),
            outcome: Outcome::Value(value.into()),
            tasks: Vec::new(),
            accepted: Moment::ZERO,
            folded: Moment::ZERO,
            tag: None,
            detail: None,
            output: None,
        };
        self.recorder.record_delivery(&Answer {
            id: RequestId(id),
            at_ns: 9,
            json: serde_json::to_vec(&message).unwrap(),
        });
    }

    fn lines(self) -> (Vec<HistoryLine>, tally_checkers::CheckReport) {
        self.recorder.finish();
        self.recorder.with_table(|table| table.writer.finish()).unwrap();
        drop(self.run);
        let trial = RunReader::open(self.root.path(), "latest")
            .unwrap()
            .trials()
            .unwrap()
            .remove(0);
        let check = tally_platform_history::registry()
            .check(&trial, &tally_checkers::Options::default())
            .unwrap();
        let lines = tally_platform_history::PlatformHistory::lines(&trial).unwrap().0;
        (lines, check)
    }
}

/// If a refused request is answered all the same, the answer is recorded, and the check reports it.
#[test]
fn an_answer_to_a_refused_request_is_unexpected() {
    let fixture = Fixture::new();
    fixture.sent(0, 429, None, None);
    fixture.answered(77, "16");
    let (lines, check) = fixture.lines();
    let strays = lines
        .iter()
        .filter(|line| matches!(line, HistoryLine::Stray(stray) if stray.id == RequestId(77)));
    assert_eq!(strays.count(), 1);
    assert_eq!((check.unexpected.count, check.refused), (1, 1));
    assert_eq!(check.safety, tally_checkers::Safety::Broken);
}

/// If a response is lost and the next attempt gets "try later", it is unknown whether the first was accepted. So its answer
/// is not unexpected, and is asked for again.
#[test]
fn a_429_after_a_lost_response_leaves_the_outcome_unknown() {
    let fixture = Fixture::new();
    fixture.sent(0, 429, None, Some(SendError::Unknown));
    assert_eq!(fixture.recorder.unresolved().len(), 1);
    fixture.answered(77, "16");
    let (_, check) = fixture.lines();
    assert_eq!((check.unexpected.count, check.unknown, check.refused), (0, 1, 0));
}

/// Two answers that come before the 202 both count, and a difference between them is found.
#[test]
fn two_answers_before_the_202_are_both_recorded() {
    let fixture = Fixture::new();
    fixture.answered(77, "16");
    fixture.answered(77, "17");
    fixture.sent(0, 202, Some(77), None);
    let (_, check) = fixture.lines();
    assert_eq!(
        (check.answered, check.conflicting.count, check.unexpected.count),
        (1, 1, 0)
    );
}
