//! The laws of the verdict on durability, over generated APIs and flows.
//!
//! Each seed gives an API, an experiment on it, a crash at one of its requests and perhaps a defect. A service that kept its promises
//! is never accused, and one that broke them never passes. No more writes count as lost than were undone, and none of them as wrong.
//! `TALLY_TEST_SEEDS=0..100000` searches further.

mod case;
mod damage;
mod damaged_reads;
mod equivalence;
mod ids;
mod second_items;
mod sessions;
mod shapes;
mod shop;

use std::ops::Range;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use tally_checkers::{CheckReport, Options, Registry, Safety};
use tally_config::{Plan, Url};
use tally_history::{Contract, Effect, FaultRecord, TrialReader, TrialTime, TrialWriter, Validity};
use tally_load::{
    BoundLoads, Pace, Reader, Recorder, RequestPosition, Transport, complete, contract, iterate,
};
use tally_output::Exit;
use tally_trial::SharedWriter;

use self::case::{Case, Defect, Delay, Login, Marks, Read, Step, Victim};
use self::shop::{DOWNTIME, LOADING, Shop};
use super::seeds;
use crate::run::verdicts::census::{self, Census};

fn send_load(case: &Case, shop: &Shop<'_>, loads: &BoundLoads, recorder: &Recorder) {
    let mut n = 0;
    shop.set_under_load(true);
    for ordinal in 0.. {
        // As in a real trial, the load outlasts the fault.
        let is_over = shop.crash_time().is_some_and(|at| shop.now() > at + 3 * DOWNTIME);
        if is_over && ordinal >= case.iterations {
            break;
        }
        if ordinal == case.crash.0 {
            shop.crash_after(case.crash.1);
        }
        for load in 0..=u16::from(case.has_search_load || case.has_rival_load()) {
            let position = RequestPosition { load, ordinal, n };
            if case.has_steps() {
                n = iterate(loads, position, recorder, &mut |n, bytes| {
                    shop.serve(n.into(), bytes)
                });
                continue;
            }
            let mut bytes = Vec::new();
            loads.write(position, &mut bytes);
            let record = complete(loads, position, &shop.serve(n.into(), &bytes));
            recorder.request(position, record);
            n += 1;
        }
        shop.sleep(Duration::from_millis(50), &|| false);
    }
}

/// The crash of a case, as a fault of this `kind`.
fn fault(kind: &str, at: u64) -> FaultRecord {
    let seen = |at| {
        let evidence = "simulated".to_owned();
        Some(Effect {
            at: TrialTime(at),
            evidence,
        })
    };
    FaultRecord {
        effective: seen(at),
        healed: seen(at + DOWNTIME),
        ..FaultRecord::planned(
            "crash",
            kind,
            "service",
            TrialTime(at),
            Duration::from_nanos(DOWNTIME),
        )
    }
}

/// What the service really did.
#[derive(Clone, Copy, Debug)]
struct Truth {
    exit: Exit,
    undone_changes: u64,
}

/// Runs the experiment in `text` through the code of a real trial with this `tag`, and returns what the checkers make of its files.
/// `drive` gets a reader without faults, and sends all requests.
fn record(
    (text, tag): (&str, &str),
    transport: &dyn Transport,
    drive: impl FnOnce(Reader<'_>, &Plan, &SharedWriter),
) -> CheckReport {
    let format = tally_faults::format();
    let experiment = tally_config::parse(text, format).unwrap_or_else(|error| panic!("{text}\n{error:?}"));
    let service = experiment.service().unwrap();
    let plan = Plan::expand(&experiment, format);
    let url = Url::parse("localhost").unwrap();
    let loads = BoundLoads::at(&experiment, service, &plan, &url, tag).unwrap();

    // A trial syncs its files several times.
    let directory = tempfile::tempdir_in("/dev/shm")
        .or_else(|_| tempfile::tempdir())
        .unwrap();
    let writer = SharedWriter::from(TrialWriter::create(directory.path()).unwrap());
    let contract = Contract {
        planned_faults: 1,
        ..contract(&experiment, service, &plan)
    };
    writer.write(|writer| writer.contract(&contract));

    let recorder = Recorder::new(writer.clone());
    let reader = Reader {
        loads: &loads,
        recorder: &recorder,
        faults: &[],
        transport,
        cx: &tally_core::Silent(|| 0, || false),
    };
    drive(reader, &plan, &writer);
    writer.finish().unwrap();

    static OPTIONS: LazyLock<Options> = LazyLock::new(Options::default);
    let report = Registry::default().check(&TrialReader::at(directory.path()), &OPTIONS);
    report.inspect(census::count_check).unwrap()
}

fn run(case: &Case) -> (CheckReport, Truth) {
    let shop = Shop::new(case);
    let report = record((&case.text(), "case-1"), &shop, |reader, plan, writer| {
        if case.is_rehearsed && reader.rehearse(plan.phases.drain).unwrap().is_some() {
            return;
        }
        send_load(case, &shop, reader.loads, reader.recorder);
        // What empties an item is a fault of the disk.
        let kind = if case.defect == Some(Defect::Empties) {
            "power-loss"
        } else {
            "kill"
        };
        let faults = &[fault(kind, shop.crash_time().unwrap())];
        writer.write(|writer| writer.fault(&faults[0]));
        let reader = Reader { faults, ..reader };
        if case.reads_early {
            let pace = Pace {
                readers: 1,
                node: None,
                think: Duration::ZERO,
            };
            // The end of the load cuts it short.
            let polls = AtomicU32::new(0);
            let cx = &tally_core::Silent(|| 0, || polls.fetch_add(1, Ordering::Relaxed) > 300);
            Reader { cx, ..reader }.read_recent(pace).unwrap();
        }
        if case.is_slow_to_load {
            shop.sleep(Duration::from_nanos(LOADING), &|| false);
        }
        shop.set_under_load(false);
        reader.read_all(plan.default_deadline(), &|_, _| {}).unwrap();
    });

    let exit = match case.defect {
        _ if shop.is_harmed() => Exit::Unsafe,
        Some(Defect::FailsReads | Defect::FailsOldReads | Defect::FailsSomeReads) => Exit::Fail,
        _ => Exit::Pass,
    };
    let undone_changes = shop.undone_changes();
    (report, Truth { exit, undone_changes })
}

/// The verdict on the read-backs. The load's own outages have laws of their own.
fn verdict(report: &CheckReport) -> Exit {
    let durability = report
        .checkers
        .iter()
        .find(|result| result.checker == "durability");
    let doubts_reads = report
        .doubts()
        .any(|doubt| doubt.cause.contains("read-backs after `crash` kept failing"));
    match durability.unwrap().validity {
        _ if report.safety == Safety::Unsafe => Exit::Unsafe,
        _ if report.anomalies.iter().any(|anomaly| anomaly.name == "outage") => Exit::Fail,
        Validity::Valid if doubts_reads => Exit::Inconclusive,
        Validity::Valid => Exit::Pass,
        Validity::Violated => Exit::Fail,
        Validity::CannotTell => Exit::Inconclusive,
    }
}

/// The results of all cases. The lists hold seeds.
#[derive(Debug, Default)]
struct Tally {
    /// The cases that were judged failed or unsafe although that is not their true verdict.
    accused: Vec<u64>,
    /// The broken cases that passed.
    acquitted: Vec<u64>,
    /// The verdict is true, but its counts are not.
    miscounted: Vec<u64>,
    panicked: Vec<u64>,
    /// The cases without a verdict, although their experiment is able to decide.
    undecided: Vec<u64>,
    /// How many cases have an experiment that is able to decide.
    clear: usize,
    passed: usize,
    caught: usize,
}

impl Tally {
    fn add(&mut self, case: &Case, (report, truth): &(CheckReport, Truth)) {
        let exit = verdict(report);
        self.clear += usize::from(case.is_clear());
        let (lost, wrong) = (report.lost.count, report.wrong.count);
        let is_miscounted =
            lost + wrong > truth.undone_changes || (wrong > 0 && case.defect != Some(Defect::Empties));
        let list = match exit {
            Exit::Inconclusive if !case.is_clear() => return,
            Exit::Inconclusive => &mut self.undecided,
            Exit::Pass if truth.exit == Exit::Pass => return self.passed += 1,
            Exit::Pass => &mut self.acquitted,
            // An undone change may be found although the check could not be asked to see it.
            _ if exit != truth.exit && (exit != Exit::Unsafe || truth.undone_changes == 0) => {
                &mut self.accused
            }
            _ if is_miscounted => &mut self.miscounted,
            _ => return self.caught += 1,
        };
        list.push(case.seed);
        if list.len() <= 10 {
            let doubt = report.doubts().last().map(|doubt| &doubt.cause);
            let example = report.wrong.examples.iter().chain(&report.lost.examples).next();
            let example = example.map(|example| &example.detail);
            println!(
                "{exit:?} for {case:?}\n  {lost} lost, {wrong} wrong; {truth:?}\n  {doubt:?} {example:?}"
            );
        }
    }
}

#[test]
fn generated_apis_get_their_true_verdict() {
    let _census = Census::begin("apis");
    assert_true_verdicts(seeds(0..150));
}

#[test]
fn an_undeclared_delete_is_seen_after_many_slow_steps() {
    assert_true_verdicts(24_860..24_861);
}

#[test]
fn an_undone_update_that_was_never_rehearsed_is_lost_and_not_wrong() {
    assert_true_verdicts(7_000..7_001);
}

#[test]
#[ignore = "long: run with --ignored"]
fn further_apis_get_their_true_verdict() {
    assert_true_verdicts(150..600);
}

fn assert_true_verdicts(range: Range<u64>) {
    let seeds = std::sync::Mutex::new(range.clone());
    let next_case = || seeds.lock().unwrap().next().map(Case::draw);

    let results = std::sync::Mutex::new(Vec::new());
    std::thread::scope(|scope| {
        for _ in 0..std::thread::available_parallelism().map_or(1, std::num::NonZero::get) {
            scope.spawn(|| {
                while let Some(case) = next_case() {
                    let result = std::panic::catch_unwind(|| run(&case));
                    results.lock().unwrap().push((case, result));
                }
            });
        }
    });

    let mut tally = Tally::default();
    for (case, result) in results.into_inner().unwrap() {
        match result {
            Ok(result) => {
                // The census counts by thread, so it has not seen this run yet.
                census::count_check(&result.0);
                tally.add(&case, &result);
            }
            Err(_) => tally.panicked.push(case.seed),
        }
    }
    println!(
        "seeds {range:?}: {} passed, {} caught, {} wrongly accused, {} wrongly passed, {} miscounted; {} of {} clear cases inconclusive",
        tally.passed,
        tally.caught,
        tally.accused.len(),
        tally.acquitted.len(),
        tally.miscounted.len(),
        tally.undecided.len(),
        tally.clear
    );
    assert_eq!(
        [tally.accused, tally.acquitted, tally.miscounted, tally.panicked],
        [[0_u64; 0]; 4],
        "the seeds that were wrongly accused, wrongly passed, miscounted, and without an end"
    );
    assert!(tally.undecided.len() * 50 <= tally.clear, "{:?}", tally.undecided);
}

#[test]
fn generated_apis_get_no_wrong_verdict_without_a_rehearsal_before_the_load() {
    let _census = Census::begin("unrehearsed_apis");
    assert_no_wrong_verdicts_unrehearsed(seeds(0..30));
}

#[test]
#[ignore = "long: run with --ignored"]
fn further_apis_get_no_wrong_verdict_without_a_rehearsal_before_the_load() {
    assert_no_wrong_verdicts_unrehearsed(30..200);
}

#[test]
fn an_earlier_state_is_not_taken_for_that_of_a_deleted_item() {
    // After a delete without a response, twice; and after one whose effect the service does not let anybody read.
    for seed in [4_363, 18_949, 5_409] {
        assert_ne!(verdict(&run(&Case::draw(seed)).0), Exit::Pass, "{seed}");
    }
}

#[test]
fn a_step_that_was_never_rehearsed_is_not_guessed() {
    // An undeclared delete that shows late, twice; a deleted item that is back in an earlier state; one that is only marked.
    for seed in [186, 418, 337, 1_658] {
        let case = Case {
            is_rehearsed: false,
            refuses_extra_writes: true,
            ..Case::draw(seed)
        };
        let (report, truth) = run(&case);
        assert!(
            [truth.exit, Exit::Inconclusive].contains(&verdict(&report)),
            "{case:?}"
        );
    }
}

/// Each flow is rehearsed after the load, and then not at all.
fn assert_no_wrong_verdicts_unrehearsed(range: Range<u64>) {
    let mut decided = (0, 0);
    for refuses_extra_writes in [false, true] {
        let mut tally = Tally::default();
        for seed in range.clone() {
            let case = Case {
                is_rehearsed: false,
                refuses_extra_writes,
                ..Case::draw(seed)
            };
            // Only a rehearsal makes a promise of such a delete, and the late one may meet a service that is not back yet.
            let is_undeclared = case.delete.is_some_and(|delete| !delete.has_effect);
            if !(is_undeclared && matches!(case.defect, Some(Defect::Resurrects | Defect::ResurrectsAsNew))) {
                tally.add(&case, &run(&case));
            }
        }
        println!("{tally:?}");
        assert_eq!([tally.accused, tally.acquitted], [[0_u64; 0]; 2]);
        decided = (tally.passed, tally.caught);
    }
    assert!(decided.0 > 0 && decided.1 > 0);
}

const DECLARED: Option<Step> = Some(Step {
    has_effect: true,
    is_optional: false,
});
const UNMARKED: Option<Step> = Some(Step {
    has_effect: false,
    is_optional: true,
});

/// A correct API with one request, whose items are read by their ids.
fn plain() -> Case {
    Case {
        seed: 1,
        is_rehearsed: true,
        refuses_extra_writes: false,
        has_server_ids: false,
        reuses_ids: false,
        rival: None,
        reads_last_name: false,
        sibling: None,
        is_old_name_slow: false,
        read: Read::ById,
        delay: Delay::None,
        login: None,
        rate_limit: None,
        denies_missing: false,
        searches: false,
        price: None,
        checks_price: false,
        pay: None,
        delete: None,
        is_delete_soft: false,
        rename: None,
        checks_total: false,
        marks: Marks::Flags,
        has_search_load: false,
        is_slow_to_route: false,
        is_slow_to_load: false,
        reads_early: false,
        prefers_steps: false,
        has_other_names: false,
        states_lifetime: false,
        slow_login: None,
        check_keys: "",
        iterations: 12,
        crash: (8, 1),
        victim: Victim::Refused,
        defect: None,
        damage: None,
    }
}

#[test]
fn each_kind_of_flow_has_its_verdict_and_that_of_its_broken_twin() {
    use Exit::{Fail, Inconclusive, Pass, Unsafe};
    const fn listing(page: usize) -> Read {
        Read::Listing {
            page,
            is_newest_first: true,
        }
    }

    #[rustfmt::skip]
    let kinds: [(&str, fn(&mut Case), Exit, Defect, Exit); 15] = [
        ("interrupted iteration", |case| case.pay = DECLARED, Pass, Defect::LosesLatest(1), Unsafe),
        ("unmarked delete", |case| case.delete = UNMARKED, Pass, Defect::Resurrects, Unsafe),
        ("search by POST", |case| case.has_search_load = true, Inconclusive, Defect::LosesAll, Inconclusive),
        ("first page", |case| case.read = listing(5), Inconclusive, Defect::StoresNothing, Inconclusive),
        ("whole listing", |case| case.read = listing(1_000), Pass, Defect::LosesLatest(1), Unsafe),
        ("unread update", |case| case.price = DECLARED, Inconclusive, Defect::IgnoresUpdates, Inconclusive),
        ("status only", |case| case.read = Read::StatusOnly, Pass, Defect::Empties, Inconclusive),
        ("denied control", |case| (case.read, case.denies_missing) = (Read::StatusOnly, true), Inconclusive, Defect::LosesAll, Inconclusive),
        ("denied after a delete", |case| (case.pay, case.delete, case.denies_missing) = (DECLARED, DECLARED, true), Inconclusive, Defect::ResurrectsAsNew, Inconclusive),
        ("pending", |case| case.delay = Delay::Accepted { is_polled: false }, Pass, Defect::LosesAll, Unsafe),
        ("interrupted rename", |case| (case.rename, case.victim) = (DECLARED, Victim::Applied), Pass, Defect::RevertsUpdates, Unsafe),
        ("reads that all get 500", |_| {}, Pass, Defect::FailsReads, Fail),
        ("old items that get 500", |case| case.pay = DECLARED, Pass, Defect::FailsOldReads, Fail),
        ("half of the reads get 500", |_| {}, Pass, Defect::FailsSomeReads, Inconclusive),
        ("early 404", |case| case.is_slow_to_route = true, Pass, Defect::LosesAll, Unsafe),
    ];
    for (name, change, of_correct, defect, of_broken) in kinds {
        let mut case = plain();
        change(&mut case);
        assert_eq!(verdict(&run(&case).0), of_correct, "{name}");
        case.defect = Some(defect);
        assert_eq!(verdict(&run(&case).0), of_broken, "{name} with {defect:?}");
    }
}

/// Each pause ages the sessions, and so each miss asks for another login.
#[test]
fn new_logins_do_not_keep_a_read_back_going_for_ever() {
    let case = Case {
        login: Some(Login::Denies),
        rename: DECLARED,
        crash: (8, 2),
        victim: Victim::Dropped,
        defect: Some(Defect::LosesAll),
        ..plain()
    };
    let (report, _) = run(&case);
    assert_eq!((verdict(&report), report.gaps.unread), (Exit::Unsafe, 0));
}

#[test]
fn a_write_is_not_lost_for_the_values_of_a_step_that_is_always_ignored() {
    for defect in [None, Some(Defect::IgnoresUpdates)] {
        let case = Case {
            price: UNMARKED,
            checks_price: true,
            rename: DECLARED,
            defect,
            ..plain()
        };
        assert_eq!(verdict(&run(&case).0), Exit::Pass, "{case:?}");
    }
}

#[test]
fn a_rename_that_was_not_rehearsed_is_no_loss() {
    let case = Case {
        is_rehearsed: false,
        refuses_extra_writes: true,
        ..Case::draw(51)
    };
    let (report, truth) = run(&case);
    assert!(case.rename.is_some() && truth.undone_changes == 0, "{case:?}");
    assert_eq!(report.lost.count, 0);
}

#[test]
fn an_undone_change_counts_once_and_as_lost() {
    let changes: [fn(&mut Case); 4] = [
        |case| case.rename = DECLARED,
        |case| case.pay = DECLARED,
        |case| (case.read, case.checks_total) = (Read::SearchByPost, true),
        |case| (case.read, case.checks_total, case.has_server_ids) = (Read::SearchByPost, true, true),
    ];
    for change in changes {
        let mut case = Case {
            crash: (8, 0),
            defect: Some(Defect::LosesLatest(1)),
            ..plain()
        };
        change(&mut case);
        let (report, _) = run(&case);
        assert_eq!([report.lost.count, report.wrong.count], [1, 0], "{case:?}");
    }
}

#[test]
fn a_deleted_item_that_returns_unpaid_is_caught_however_it_is_marked() {
    for marks in [Marks::Flags, Marks::SparseFlags, Marks::State] {
        for (is_delete_soft, has_effect) in [(true, true), (true, false), (false, true), (false, false)] {
            let step = |is_optional| {
                Some(Step {
                    has_effect,
                    is_optional,
                })
            };
            for (defect, exit) in [(None, Exit::Pass), (Some(Defect::ResurrectsAsNew), Exit::Unsafe)] {
                let case = Case {
                    pay: step(false),
                    delete: step(true),
                    is_delete_soft,
                    marks,
                    defect,
                    ..plain()
                };
                assert_eq!(verdict(&run(&case).0), exit, "{case:?}");
            }
        }
    }
}

#[test]
fn a_session_that_still_works_excuses_no_miss() {
    for login in [None, Some(Login::Denies), Some(Login::Hides)] {
        for (defect, exit) in [(None, Exit::Pass), (Some(Defect::MissesOnce), Exit::Fail)] {
            let case = Case {
                login,
                defect,
                prefers_steps: true,
                check_keys: "read_your_writes = true\n",
                ..plain()
            };
            assert_eq!(verdict(&run(&case).0), exit, "{case:?}");
        }
    }
}

#[test]
fn a_delay_behind_denied_reads_does_not_hide_an_unmarked_delete() {
    let case = Case {
        delay: Delay::Eventual,
        denies_missing: true,
        delete: Some(Step {
            has_effect: false,
            is_optional: true,
        }),
        is_delete_soft: true,
        ..plain()
    };
    assert_eq!(verdict(&run(&case).0), Exit::Pass);
}

/// A few early 429s give this load a large error budget, which half of the reads still exceed.
#[test]
fn routine_rejections_do_not_hide_reads_that_fail_every_other_time() {
    let case = Case {
        reads_early: false,
        ..Case::draw(7_502_405)
    };
    assert_eq!(case.defect, Some(Defect::FailsSomeReads));
    assert_eq!(verdict(&run(&case).0), Exit::Inconclusive);
}

#[test]
fn a_backlog_is_no_loss_unless_it_outlasts_a_stated_deadline() {
    for (each, iterations, check_keys, defect, exit) in [
        (1_000, 12, "", None, Exit::Pass),
        (2_900, 12, "", None, Exit::Pass),
        (1_000, 12, "", Some(Defect::LosesLatest(1)), Exit::Unsafe),
        (1_000, 12, "within = '3s'", None, Exit::Unsafe),
        // Longer than Tally waits.
        (2_900, 120, "", None, Exit::Inconclusive),
    ] {
        let case = Case {
            delay: Delay::Backlog(each),
            iterations,
            check_keys,
            defect,
            ..plain()
        };
        let (report, truth) = run(&case);
        assert_eq!(verdict(&report), exit, "{case:?}");
        if check_keys.is_empty() {
            assert_eq!(report.lost.count, truth.undone_changes, "{case:?}");
        }
    }
}

#[test]
fn reads_that_show_nothing_are_not_counted() {
    let (report, _) = run(&Case {
        defect: Some(Defect::FailsReads),
        ..plain()
    });
    assert!(report.gaps.unread > 0);
    assert_eq!(report.reads, 0);
}
