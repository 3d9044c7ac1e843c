//! A property test of the verdict, from the bytes of responses to the exit code, without sockets or clocks.
//!
//! Each case is a small experiment and a simulated store whose true behaviour is known. A correct store is never unsafe, and fails
//! only an expectation that it really missed. A store with an observable violation never passes.

mod apis;
mod census;
mod custom_checker;
mod laws;
mod logins;
mod models;
mod quotas;
mod read_backs;
mod store;

use std::ops::Range;
use std::time::Duration;

use proptest::prelude::*;
use proptest::sample::select;
use tally_checkers::Registry;
use tally_config::{Experiment, Format, Plan, Url};
use tally_history::{
    Effect, Environment, FINAL_READS, FaultRecord, RequestRecord, RunStart, RunWriter, TrialTime,
};
use tally_load::{BoundLoads, Reader, Recorder, RequestPosition, Transport, complete, contract};
use tally_output::Exit;
use tally_trial::TrialResult;

use self::store::{Behaviour, Defect, Encoding, Obstacle, Store, Truth};
use super::assess::{Judgement, judge};

/// The seeds that `TALLY_TEST_SEEDS` names, or else `default`.
fn seeds(default: Range<u64>) -> Range<u64> {
    let Ok(range) = std::env::var("TALLY_TEST_SEEDS") else {
        return default;
    };
    let (from, to) = range.split_once("..").unwrap();
    from.parse().unwrap()..to.parse().unwrap()
}

/// An experiment that writes unique items and reads them back.
#[derive(Clone, Debug)]
struct Design {
    check: Option<&'static str>,
    read_back: &'static str,
    counts: bool,
    read_your_writes: bool,
    attempts: u16,
    has_fault: bool,
    /// The expected success rate in percent, if there is one.
    success: Option<u32>,
}

impl Design {
    fn text(&self) -> String {
        let mut text = format!(
            "version = 1\nname = 'case'\nphases = {{ warmup = '0s', measure = '2s', drain = '3s' }}\n\
             [target]\ncommand = ['store', '{{{{ port }}}}']\nattempts = {}\n\
             [[load]]\nname = 'write'\npattern = 'constant'\nrate = '15/s'\nbody = '{{{{ n }}}}'\n",
            self.attempts
        );
        text += &format!(
            "request = 'PUT /items/{{{{ n }}}}'\n[[check]]\nname = 'kept'\nwhen = 'after'\n\
                 request = 'GET /items/{{{{ n }}}}'\nthat = \"{}\"\nread_your_writes = {}\n",
            self.read_back, self.read_your_writes
        );
        if self.counts {
            text += "count = \"json('$.copies')\"\n";
        }
        text += "[[expect]]\nthat = 'lost == 0 && wrong == 0'\n";
        if let Some(check) = self.check {
            text += &format!("[[check]]\nname = 'fine'\nload = 'write'\nthat = \"{check}\"\n");
        }
        if self.has_fault {
            text += "[[fault]]\nname = 'crash'\nkind = 'kill'\nat = '1s'\nfor = '300ms'\n";
        }
        if let Some(percent) = self.success {
            text += &format!("[[expect]]\nthat = 'success_rate >= {percent}%'\n");
        }
        text
    }
}

fn designs() -> impl Strategy<Value = Design> {
    let checks = vec![
        "duration < 1s",
        "status == 201",
        "status == 201 || status == 429",
        "status != 500",
        "!json('$.error')",
    ];
    let read_backs = vec![
        "status == 200 && json('$.value') == n",
        "json('$.value') == n",
        "status == 200",
        "duration < 1s",
    ];
    let flags = (any::<[bool; 2]>(), prop::bool::weighted(0.2));
    let success = prop::option::of(select(vec![50, 80, 100]));
    (
        flags,
        prop::option::of(select(checks)),
        select(read_backs),
        select(vec![1, 3]),
        success,
    )
        .prop_map(
            |(([counts, has_fault], read_your_writes), check, read_back, attempts, success)| Design {
                check,
                read_back,
                counts,
                read_your_writes,
                attempts,
                has_fault,
                success,
            },
        )
}

fn behaviours() -> impl Strategy<Value = Behaviour> {
    use Defect::{Corrupts, Duplicates, Loses};
    let defect = prop::option::of(select(vec![Loses, Duplicates, Corrupts]));
    let statuses = vec![301, 302, 307, 400, 401, 408, 409, 429, 500, 502, 503];
    let encoding = select(vec![
        Encoding::Plain,
        Encoding::Plain,
        Encoding::Gzip,
        Encoding::Unknown,
    ]);
    let obstacles = vec![
        Obstacle::Busy,
        Obstacle::Redirect,
        Obstacle::Page,
        Obstacle::Silence,
    ];
    let obstacle = prop::option::weighted(0.3, select(obstacles));
    let shares = (select(vec![0.0, 0.0, 0.2, 1.0]), select(vec![0.0, 0.2]));

    (
        any::<u64>(),
        defect,
        any::<bool>(),
        shares,
        select(statuses),
        encoding,
        obstacle,
    )
        .prop_map(
            |(seed, defect, is_eventual, (errors, drops), status, encoding, obstacle)| Behaviour {
                seed,
                defect,
                is_eventual,
                errors,
                status,
                drops,
                encoding,
                obstacle,
            },
        )
}

fn crash(plan: &Plan) -> Vec<FaultRecord> {
    let seen = |at| {
        let evidence = "simulated".to_owned();
        Some(Effect {
            at: TrialTime(at),
            evidence,
        })
    };
    let faults = plan.faults.iter().map(|fault| FaultRecord {
        effective: seen(fault.start),
        healed: seen(fault.end),
        aftermath: tally_history::Aftermath {
            deadline: Some(TrialTime(fault.end) + plan.default_deadline()),
            ..Default::default()
        },
        ..FaultRecord::planned(
            &fault.name,
            "kill",
            "service",
            TrialTime(fault.start),
            Duration::from_nanos(fault.end - fault.start),
        )
    });
    faults.collect()
}

/// Runs the experiment against the store, through the same code as a real trial.
fn run(checkers: &Registry, design: &Design, behaviour: &Behaviour) -> (Judgement, Truth) {
    let down = design.has_fault.then_some(1_000_000_000..1_300_000_000);
    let store = Store::new(behaviour, design.attempts, down);
    let judgement = trial(
        checkers,
        tally_faults::format(),
        &design.text(),
        &store,
        |_, plan, &Reader { loads, recorder, .. }| {
            let position = |n: u64| RequestPosition {
                load: plan.schedule.get(n).unwrap().load as u16,
                ordinal: 0,
                n: n as u32,
            };
            let requests = (0..).zip(plan.schedule.iter()).map(|(n, shot)| {
                let mut bytes = Vec::new();
                loads.write(position(n), &mut bytes);
                (shot.due, bytes)
            });
            for exchange in store.serve(requests.collect()) {
                let request_position = position(exchange.sent.n);
                let record = complete(loads, request_position, &exchange);
                recorder.request(request_position, record);
            }
            Vec::new()
        },
    );
    (judgement, store.truth())
}

/// [`Transport::send`] for a simulated service, which answers one request after another. `serve` gets the index and the bytes of each.
fn serve_in_turn(
    (count, write): (usize, &tally_load::WriteRequest<'_>),
    on_response: &mut dyn FnMut(&tally_clients::Exchange),
    stop: &dyn Fn() -> bool,
    serve: impl Fn(u64, &[u8]) -> tally_clients::Exchange,
) {
    for index in (0..count).take_while(|_| !stop()) {
        let mut bytes = Vec::new();
        write(index, &mut bytes);
        on_response(&serve(index as u64, &bytes));
    }
}

/// Records the requests that `send` completes, and the final reads that it returns. Then reads back through `transport`,
/// and judges the trial.
fn trial(
    checkers: &Registry,
    format: &Format,
    text: &str,
    transport: &dyn Transport,
    send: impl FnOnce(&Experiment, &Plan, &Reader<'_>) -> Vec<RequestRecord>,
) -> Judgement {
    let experiment = tally_config::parse(text, format).unwrap();
    let service = experiment.service().unwrap();
    let plan = Plan::expand(&experiment, format);
    let loads = BoundLoads::at(
        &experiment,
        service,
        &plan,
        &Url::parse("localhost").unwrap(),
        "case",
    )
    .unwrap();

    // A trial syncs its files several times.
    let root = tempfile::tempdir_in("/dev/shm")
        .or_else(|_| tempfile::tempdir())
        .unwrap();
    let start = RunStart {
        seed: 1,
        plan: "1",
        target: "local",
        command: &[],
        experiment: b"",
    };
    static ENVIRONMENT: std::sync::LazyLock<Environment> =
        std::sync::LazyLock::new(|| Environment::observe("debug"));
    let run = RunWriter::create(root.path(), "case", start, &1, &1, ENVIRONMENT.clone()).unwrap();

    let writer = run.trial(1).unwrap();
    let directory = writer.directory().to_owned();
    let contract = contract(&experiment, service, &plan);
    writer.contract(&contract).unwrap();

    let writer = tally_trial::SharedWriter::from(writer);
    let recorder = Recorder::new(writer.clone());
    let faults = crash(&plan);
    let reader = Reader {
        loads: &loads,
        recorder: &recorder,
        faults: &faults,
        transport,
        cx: &tally_core::Silent(|| 0, || false),
    };

    let final_reads = send(&experiment, &plan, &reader);
    writer.write(|writer| writer.document(FINAL_READS, &final_reads));
    reader.read_all(plan.phases.drain, &|_, _| {}).unwrap();
    for fault in &faults {
        writer.write(|writer| writer.fault(fault));
    }
    writer.finish().unwrap();

    let finished = TrialResult {
        faults,
        ..TrialResult::default()
    };
    let (judgement, _) = judge(checkers, &experiment, &plan, 1, &directory, finished, None, false).unwrap();
    census::count_judgement(&judgement);
    judgement
}

/// Whether the experiment's checks can show what the store did wrong.
fn is_observable(design: &Design, truth: &Truth) -> bool {
    truth.lost > 0
        || (truth.duplicated > 0 && design.counts)
        || (truth.corrupted > 0 && design.read_back.contains("$.value"))
}

/// Runs one case, asserts that its verdict agrees with what the store really did, and returns the verdict.
fn holds(design: &Design, behaviour: &Behaviour) -> Result<Exit, TestCaseError> {
    let (judgement, truth) = run(&Registry::default(), design, behaviour);
    let exit = judgement.exit();
    let check = &judgement.check;
    let context = format!("{exit:?} for {truth:?}: {:?}\n{check:?}", judgement.warnings);

    let is_readable =
        behaviour.encoding != Encoding::Unknown && matches!(behaviour.obstacle, None | Some(Obstacle::Busy));
    if is_observable(design, &truth) {
        prop_assert_ne!(exit, Exit::Pass, "{}", context);
        prop_assert!(exit == Exit::Unsafe || !is_readable, "{}", context);
    } else {
        prop_assert_ne!(exit, Exit::Unsafe, "{}", context);
    }

    // An error status counts as a success only where the check names it.
    let tolerated = design.check.is_some_and(|check| check.contains("429")) && behaviour.status == 429;
    let is_redirect = behaviour.status < 400;
    let successes = truth.successes + if tolerated || is_redirect { truth.errors } else { 0 };
    // The default leaves out the fault and the time after it, so with one, only some errors count against it.
    let percent = design.success.or((!design.has_fault).then_some(99));
    let missed_rate = percent.is_some_and(|percent| successes * 100 < percent * truth.requests);
    // So does a redirect that no check accepts.
    let may_miss_default =
        (percent.is_none() && successes < truth.requests) || (is_redirect && truth.errors > 0);
    // A redirect is no error status, so all checks apply to it; to an error, only those about the status do.
    let failed_check = truth.errors > 0
        && design
            .check
            .is_some_and(|check| is_redirect || check.contains("status"));
    let was_late = design.read_your_writes && behaviour.is_eventual;

    if exit == Exit::Fail {
        prop_assert!(
            missed_rate || may_miss_default || failed_check || was_late,
            "{}",
            context
        );
    }
    if missed_rate || truth.acknowledged == 0 {
        prop_assert_ne!(exit, Exit::Pass, "{}", context);
    }

    let is_flawless = behaviour.defect.is_none() && behaviour.errors < 1.0 && is_readable;
    // The 0.7 s after the fault may be too short to tell frequent routine errors from an outage.
    let is_too_short = behaviour.errors + behaviour.drops > 0.0
        && design.has_fault
        && exit == Exit::Inconclusive
        && check
            .checkers
            .iter()
            .any(|result| result.checker == "availability");
    // A redirect that comes before the first success may be meant to, and is undecided.
    let has_missed_default =
        may_miss_default && (exit == Exit::Fail || (is_redirect && exit == Exit::Inconclusive));
    if is_flawless && !has_missed_default && !is_too_short && !missed_rate && !failed_check && !was_late {
        prop_assert_eq!(exit, Exit::Pass, "{}", context);
    }

    if is_readable {
        prop_assert_eq!(check.lost.count, u64::from(truth.lost), "{}", context);
    }
    let violations = [&check.lost, &check.wrong, &check.duplicated, &check.conflicting];
    for example in violations.into_iter().flat_map(|finding| &finding.examples) {
        let is_shown =
            |step: &tally_history::Step| step.sent.is_some() && !step.transcript.request.contains("{{");
        prop_assert!(
            example.evidence.len() >= 2 && example.evidence.iter().all(is_shown),
            "{:?}",
            example
        );
    }
    Ok(exit)
}

#[test]
fn the_verdict_follows_from_what_the_store_really_did() {
    let config = ProptestConfig {
        failure_persistence: None,
        ..ProptestConfig::default()
    };
    let config = ProptestConfig {
        cases: config.cases.max(500),
        ..config
    };
    let seen = std::cell::RefCell::new(Vec::new());
    let mut runner = proptest::test_runner::TestRunner::new(config);
    let result = runner.run(&(designs(), behaviours()), |(design, behaviour)| {
        holds(&design, &behaviour).map(|exit| seen.borrow_mut().push(exit))
    });
    if let Err(error) = result {
        panic!("{error}");
    }
    for exit in [Exit::Pass, Exit::Fail, Exit::Inconclusive, Exit::Unsafe] {
        let count = seen.borrow().iter().filter(|seen| **seen == exit).count();
        assert!(count >= 20, "only {count} cases ended as {exit:?}");
    }
}
