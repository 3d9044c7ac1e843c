//! Mutation tests: every planted bug is found within a thousand seeds, by twins, or by its attack. Build with `--features mutants`.

#![allow(clippy::unwrap_used, reason = "a set-up that fails must fail the test")]
#![allow(clippy::print_stdout, reason = "the rows of docs/platform/simulation.md")]

mod attacks;

use attacks::oracle;
use tally_consensus::mutant::{Mutant, choose};
use tally_model::Protocol;
use tally_simulated::swarm::{SwarmCase, run};
use tally_simulated::twins;

/// The swarm finds each bug within this many seeds.
const SEEDS: u64 = 1_000;
/// Rounds of twins.
const ROUNDS: u32 = 2;
/// In the order of the command's own list.
const PROTOCOLS: [Protocol; 4] = [Protocol::None, Protocol::Pbft, Protocol::Vote, Protocol::Collect];

fn violation(seed: u64, protocols: &[Protocol]) -> Option<String> {
    let violation = run(&SwarmCase::new(seed, protocols), oracle, false).violation?;
    Some(violation.to_string())
}

/// The first seed that finds the bug, and what it violates; the same seed must be clean without it.
fn by_swarm(
    mutant: Mutant,
    protocols: &[Protocol],
    mut seeds: impl Iterator<Item = u64>,
) -> Option<(String, String)> {
    choose(Some(mutant));
    let found = seeds.find_map(|seed| Some((seed, violation(seed, protocols)?)));
    choose(None);
    let (seed, detail) = found?;
    assert_eq!(
        violation(seed, protocols),
        None,
        "seed {seed} fails without {}",
        mutant.name()
    );
    let only = match protocols {
        [one] => format!(" --protocols {}", one.name()),
        _ => String::new(),
    };
    Some((
        format!("tally sim --mutant {}{only} --seed {seed}", mutant.name()),
        detail,
    ))
}

/// The first scenario of twins that finds it.
fn by_twins(mutant: Mutant) -> Option<(String, String)> {
    let violation = |number| {
        let violation = twins::run_scenario(number, ROUNDS, oracle).unwrap().violation?;
        Some(violation.to_string())
    };
    choose(Some(mutant));
    let found = (0..twins::scenario_count(ROUNDS)).find_map(|number| Some((number, violation(number)?)));
    choose(None);
    let (number, detail) = found?;
    assert_eq!(
        violation(number),
        None,
        "scenario {number} fails without {}",
        mutant.name()
    );
    Some((
        format!("tally sim --mutant {} --twins {ROUNDS}", mutant.name()),
        detail,
    ))
}

/// The scripted attack on a bug, if it has one, and what goes wrong in it.
fn by_attack(mutant: Mutant) -> Option<(String, String)> {
    let attack = match mutant {
        Mutant::LowestView => attacks::two_batches_prepared_in_one_place,
        Mutant::DrainLostSet => attacks::quorum_lost_in_a_scale_down,
        Mutant::UncappedTimeout => attacks::creeping_primary,
        Mutant::WorkerVotes => attacks::lying_worker_and_replica,
        Mutant::ForgottenVotes => attacks::restarts_around_a_lost_quorum,
        _ => return None,
    };
    assert_eq!(attack(), Ok(()), "the attack succeeds without {}", mutant.name());
    choose(Some(mutant));
    let found = attack().err();
    choose(None);
    Some(("tests/attacks.rs".to_owned(), found?))
}

/// Asserts that the bug is found; prints its row of docs/platform/simulation.md.
fn assert_detected(mutant: Mutant) {
    // The first seeds find most bugs, and twins find those that need a liar. Bugs that need several views in a row at one
    // sequence number are rare even if every seed uses `pbft`.
    let protocols: &[Protocol] = match mutant {
        Mutant::UnmatchedVotes | Mutant::RepeatedVote => &[Protocol::Direct],
        _ => &PROTOCOLS,
    };
    // A stall breaks the bound on progress, which only the seeds without a liar have.
    let is_stall = matches!(
        mutant,
        Mutant::AnnounceOnce | Mutant::AssignOnce | Mutant::IgnoreAbstentions
    );
    let bounded_seeds = (0..SEEDS).filter(|seed| is_stall && !SwarmCase::new(*seed, protocols).has_liar());
    let found = by_attack(mutant)
        .or_else(|| by_swarm(mutant, protocols, bounded_seeds))
        .or_else(|| by_swarm(mutant, protocols, 0..100))
        .or_else(|| by_twins(mutant))
        .or_else(|| by_swarm(mutant, protocols, 100..SEEDS))
        .or_else(|| by_swarm(mutant, &[Protocol::Pbft], 0..SEEDS));
    let (command, detail) = found.unwrap_or_else(|| panic!("`{}` is not found", mutant.name()));
    println!("| `{}` | `{command}` | {detail} |", mutant.name());
}

macro_rules! mutant_tests {
    ($($name:ident = $mutant:ident),+ $(,)?) => {
        $(
            #[test]
            fn $name() {
                assert_detected(Mutant::$mutant);
            }
        )+

        /// No bug is left out.
        #[test]
        fn every_bug_has_a_test() {
            assert_eq!([$(Mutant::$mutant),+], Mutant::ALL);
        }
    };
}

mutant_tests! {
    small_quorum = SmallQuorum,
    no_signatures = NoSignatures,
    primary_prepares = PrimaryPrepares,
    commit_unprepared = CommitUnprepared,
    decide_early = DecideEarly,
    lowest_view = LowestView,
    no_join = NoJoin,
    no_dedupe = NoDedupe,
    wrong_value = WrongValue,
    any_reply = AnyReply,
    ack_before_durable = AckBeforeDurable,
    delete_before_durable = DeleteBeforeDurable,
    overwrite_answer = OverwriteAnswer,
    ignore_key = IgnoreKey,
    trust_workers = TrustWorkers,
    other_job = OtherJob,
    no_cap = NoCap,
    same_incarnation = SameIncarnation,
    ignore_silence = IgnoreSilence,
    no_reroute = NoReroute,
    drop_dead_letters = DropDeadLetters,
    unmatched_votes = UnmatchedVotes,
    repeated_vote = RepeatedVote,
    wrong_pool = WrongPool,
    wrong_slot = WrongSlot,
    drain_lost_set = DrainLostSet,
    announce_once = AnnounceOnce,
    assign_once = AssignOnce,
    ignore_abstentions = IgnoreAbstentions,
    uncapped_timeout = UncappedTimeout,
    worker_votes = WorkerVotes,
    forgotten_votes = ForgottenVotes,
    kept_history = KeptHistory,
}
