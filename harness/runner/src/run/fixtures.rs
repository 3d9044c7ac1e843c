//! Experiments and requests for the tests of judging.

use tally_config::{Experiment, Plan};
use tally_history::{
    Completion, Contract, Found, LoadContract, Op, Outcome, ReadBack, ReadBackContract, RequestRecord,
    Timing, TrialTime, TrialWriter,
};

/// A program with one load and a read-back check, so that expectations may name `lost` and `wrong`.
pub(super) const SERVICE: &str = r#"
[target]
command = ["store", "{{ port }}"]

[[load]]
name = "a"
pattern = "constant"
rate = "50/s"
request = "PUT /items/{{ n }}"

[[check]]
name = "kept"
when = "after"
request = "GET /items/{{ n }}"
that = "status == 200"
"#;

/// The experiment with these phases and further tables, and its plan.
pub(super) fn experiment(warmup: &str, tables: &str) -> (Experiment, Plan) {
    let text = format!(
        "version = 1\nname = 'case'\nseed = 11\nphases = {{ warmup = '{warmup}', measure = '20s', drain = '40s' }}\n{tables}"
    );
    let experiment = tally_config::parse(&text, tally_faults::format()).unwrap();
    let plan = Plan::expand(&experiment, tally_faults::format());
    (experiment, plan)
}

/// A successful request; `lag` and `latency` count from when it was due.
pub(super) fn request(id: u64, intended: u64, lag: u64, latency: u64) -> RequestRecord {
    let timing = Timing {
        sent: Some(TrialTime(intended + lag)),
        first_byte: Some(TrialTime(intended + lag)),
        done: Some(TrialTime(intended + latency)),
        gave_up: None,
    };
    RequestRecord {
        op: Op::new(id, 0, "GET /", TrialTime(intended)),
        done: Completion::new(Outcome::Ok, Some(200.into()), timing),
    }
}

/// Records the request as a write whose read-back found another value.
pub(super) fn write_wrong(trial: &mut TrialWriter, mut record: RequestRecord) {
    let load = LoadContract {
        name: "a".to_owned(),
        read_backs: vec![ReadBackContract::default()],
        ..LoadContract::default()
    };
    let contract = Contract {
        loads: vec![load],
        ..Contract::default()
    };
    trial.contract(&contract).unwrap();
    let read = ReadBack {
        n: record.op.id,
        at: record.done.timing.done.unwrap(),
        found: Found::Changed,
        ..ReadBack::default()
    };
    record.op = Op::new(record.op.id, 0, "PUT /", record.op.intended);
    record.done.needs_read_back = true;
    trial.request(record).unwrap();
    trial.read_back(read).unwrap();
}
