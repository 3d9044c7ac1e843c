//! The law that harmless additions change no verdict, over runs with up to four faults at once.

use std::ops::Range;

use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tally_output::Exit;

use super::case::{Arrivals, Case, DEADLINE, Expects, FAILURES, Symptom, Trouble, WARMUP, pick};
use super::score::Score;
use super::{plain, seeds};
use crate::run::verdicts::census::Census;
use crate::run::worst;

const MAX_FAULTS: usize = 4;
const HARMLESS_KINDS: [&str; 4] = ["slow", "busy", "partition", "pause"];

impl Case {
    /// The end of the time that no fault touches.
    const fn baseline_end(&self) -> u64 {
        WARMUP + self.time_of(30) + 4_000
    }

    /// A run whose faults overlap, and begin late enough for harmless ones to precede them.
    fn draw_overlapping(seed: u64, random: &mut ChaCha8Rng) -> Self {
        let mut case = Self {
            faults: Vec::new(),
            troubles: Vec::new(),
            ..Self::draw(seed)
        };
        // `time_to_recover` includes the length of the faults.
        let longest = if case.expects == Expects::Recovery {
            1_000
        } else {
            pick(random, &[2_000, 15_000])
        };
        let mut start = case.baseline_end() + case.time_of(15) + random.random_range(3_000..9_000);
        for _ in 0..pick(random, &[1, 1, 2, 3, MAX_FAULTS]) {
            let end = start + random.random_range(200..longest);
            case.faults.push(start..end);
            // A service that fails over recovers while the fault lasts.
            let recovered = pick(random, &[start, end, end]) + random.random_range(0..1_500);
            let symptom = pick(random, &[&FAILURES[..], &[Symptom::Slow]].concat());
            case.troubles.push(Trouble {
                share: pick(random, &[0.5, 1.0, 1.0]),
                node: pick(random, &[None, Some(0)]),
                ..Trouble::total(start..recovered, symptom)
            });
            start = random.random_range(start + 20..start.midpoint(end));
        }
        case.end = case.healed().unwrap() + case.time_of(15);
        if case.is_broken {
            case.add_defect(random);
        }
        case.end += random.random_range(5_000..15_000);
        case
    }

    /// Adds long faults that begin while the service is healthy. None ends shortly before a late recovery, because the
    /// same history could then come from a correct service that had to wait for it.
    fn add_harmless_faults(&mut self, random: &mut ChaCha8Rng) {
        let last_trouble = self.troubles.last().unwrap().clone();
        // A limit on `steady` does not apply during a fault, so slowness has to show after them.
        let is_slow =
            self.is_broken && self.expects == Expects::Latency && last_trouble.symptom == Symptom::Slow;
        let latest_end = if is_slow {
            self.healed().unwrap() + DEADLINE
        } else {
            self.end
        };
        let mut start = self.baseline_end();
        for _ in 0..random
            .random_range(1..MAX_FAULTS)
            .min(MAX_FAULTS - self.faults.len())
        {
            start += random.random_range(20..400);
            let (kind, wait) = pick(
                random,
                &[("slow", 2_000), ("busy", 2_000), ("partition", DEADLINE)],
            );
            let margin = 2_000 + self.time_of(20);
            let end = loop {
                let end = random.random_range(self.faults[0].start..latest_end);
                if !self.is_broken || !(end - margin..end + wait + margin).contains(&last_trouble.during.end)
                {
                    break end;
                }
            };
            self.harmless_faults.push((start..end, kind));
        }
    }
}

/// Each seed gives two runs. `TALLY_TEST_SEEDS=0..50000` and `--nocapture` print the counts for 100,000.
#[test]
fn generated_overlapping_faults_get_their_true_verdict_with_or_without_harmless_ones() {
    let _census = Census::begin("overlaps");
    assert_true_verdicts(seeds(0..30));
}

#[test]
#[ignore = "long: run with --ignored"]
fn further_overlapping_faults_get_their_true_verdict() {
    assert_true_verdicts(30..120);
}

fn assert_true_verdicts(seeds: Range<u64>) {
    let mut score = Score::default();
    let mut changed = 0;
    for seed in seeds {
        let random = &mut ChaCha8Rng::seed_from_u64(seed.rotate_left(16) ^ 1);
        let case = Case::draw_overlapping(seed, random);
        let mut extended = case.clone();
        extended.add_harmless_faults(random);
        extended.has_healthy_load = extended.harmless_faults.is_empty() || random.random_bool(0.2);
        extended.has_loose_budget = extended.has_healthy_load;

        let [before, after] = [case, extended].map(|case| {
            let judged = case.judge();
            if !score.add(seed, case.is_broken, judged.exit()) {
                let cause = worst(&judged.claims).map(|claim| &claim.text);
                println!("{:?}, {cause:?}, for {case:?}", judged.exit());
            }
            judged.exit()
        });
        changed += usize::from(before != after);
    }

    println!("harmless additions changed {changed} verdicts");
    score.finish("overlapping faults");
    // An earlier fault shortens the baseline, which can leave a run with routine errors or few requests undecided.
    assert!(score.undecided * 250 <= score.runs());
}

/// Asserts that no run passes which `draw` gives a late recovery and a harmless fault. The same history could come from a
/// correct service that had to wait for that fault, so the run need not fail. `draw` gets a case with one short fault.
fn assert_none_passes(shape: &str, draw: impl Fn(&mut Case, &mut ChaCha8Rng) -> Range<u64>) {
    let mut score = Score::default();
    for seed in seeds(0..60) {
        let random = &mut ChaCha8Rng::seed_from_u64(seed.rotate_left(16) ^ 2);
        let mut case = Case::draw(seed);
        let start = case.baseline_end() + case.time_of(15) + 3_000;
        case.faults = Vec::from_iter(Some(start..start + random.random_range(200..2_000)));
        let outage = draw(&mut case, random);
        case.end = outage.end + 5_000 + case.time_of(20);
        case.troubles = vec![Trouble::total(outage, pick(random, &FAILURES))];
        let exit = case.judge().exit();
        if !score.add(seed, true, exit) && exit == Exit::Pass {
            println!("a pass for {case:?}");
        }
    }
    score.finish(shape);
}

impl Case {
    /// A time that is clearly beyond the deadline of a fault that ended at `end`.
    fn too_late(&self, end: u64, random: &mut ChaCha8Rng) -> u64 {
        end + DEADLINE + self.time_of(10) + random.random_range(3_000..8_000)
    }

    /// Adds a harmless fault of one of these `kinds` that begins during a late recovery, and returns the outage.
    fn interrupt_late_recovery(&mut self, kinds: &[&'static str], random: &mut ChaCha8Rng) -> Range<u64> {
        let fault = self.faults[0].clone();
        let recovered = self.too_late(fault.end, random);
        let from = random.random_range(fault.start + 500 + self.time_of(10)..fault.end + DEADLINE);
        let harmless = from..random.random_range(from + 500..recovered + 1_000);
        self.harmless_faults = vec![(harmless, pick(random, kinds))];
        fault.start..recovered
    }
}

#[test]
fn generated_late_recoveries_do_not_pass_if_a_harmless_fault_begins_during_the_outage() {
    assert_none_passes("a harmless fault within an outage", |case, random| {
        case.interrupt_late_recovery(&HARMLESS_KINDS, random)
    });
}

#[test]
fn generated_late_recoveries_do_not_pass_if_another_node_goes_down() {
    assert_none_passes("another node down", |case, random| {
        (case.nodes, case.has_leader) = (3, true);
        case.interrupt_late_recovery(&["kill", "pause"], random)
    });
}

#[test]
fn generated_late_recoveries_do_not_pass_if_another_node_goes_down_and_no_server_is_named() {
    assert_none_passes("another pod down", |case, random| {
        (case.nodes, case.has_leader, case.names_servers) = (3, true, false);
        case.interrupt_late_recovery(&["kill", "pause"], random)
    });
}

#[test]
fn generated_late_recoveries_do_not_pass_if_a_harmless_fault_spans_the_outage() {
    assert_none_passes("a harmless fault across an outage", |case, random| {
        let fault = case.faults[0].clone();
        let recovered = case.too_late(fault.end, random);
        // Never at the same moment, which a file may not plan.
        let from = fault.start + 150 - 100 * random.random_range(0..30);
        let harmless = from..recovered - random.random_range(0..1_500);
        case.harmless_faults = vec![(harmless, pick(random, &HARMLESS_KINDS))];
        fault.start..recovered
    });
}

/// The service collapses a while after its fault, or without any.
#[test]
fn generated_long_outages_do_not_pass_if_they_begin_under_a_harmless_fault() {
    assert_none_passes("an outage under a harmless fault", |case, random| {
        let fault = case.faults[0].clone();
        let from = fault.end + random.random_range(500..2_000);
        let collapse = from + 3_000 + case.time_of(20) + random.random_range(0..3_000);
        // Errors that are routine, or few requests, can hide when an outage began.
        (case.routine_errors, case.rate) = (0.0, case.rate.max(10));
        let has_cause = collapse + 1_000 < fault.end + DEADLINE && random.random_bool(0.7);
        let recovered = case.too_late(if has_cause { fault.end } else { collapse }, random);
        if !has_cause {
            case.faults.clear();
        }
        let harmless = from..recovered + 2_000 - random.random_range(0..4_000);
        case.harmless_faults = vec![(harmless, pick(random, &HARMLESS_KINDS))];
        collapse..recovered
    });
}

#[test]
fn a_loose_budget_on_another_load_does_not_excuse_failing_read_backs() {
    for (has_failing_reads, exit) in [(false, Exit::Pass), (true, Exit::Inconclusive)] {
        for has_loose_budget in [false, true] {
            let case = Case {
                has_healthy_load: true,
                has_loose_budget,
                has_failing_reads,
                ..plain(Expects::Nothing, Arrivals::Constant, Vec::new())
            };
            let judged = case.judge();
            assert_eq!(judged.exit(), exit, "{case:?}");
            let names_reads = judged
                .claims
                .iter()
                .any(|claim| claim.text.contains("30 of 60 read-backs"));
            assert_eq!(names_reads, has_failing_reads, "{:?}", judged.claims);
        }
    }
}
