//! Tests of the comparison of policies.

use super::*;

fn arm(policy: &str, seeds: &[(f64, f64)]) -> PolicyArm {
    let run = |(index, (violations, cost)): (usize, &(f64, f64))| PolicyRun {
        seed: index as u64,
        scores: Scores {
            violations: *violations,
            cost: *cost,
            ..Scores::default()
        },
        unanswered: 0,
        overdue: 0,
        wrong: 0,
        refused: 0,
        failed: 0,
    };
    PolicyArm {
        policy: policy.to_owned(),
        runs: seeds.iter().enumerate().map(run).collect(),
        curves: Curves::default(),
    }
}

fn case(name: &str, arms: Vec<PolicyArm>) -> PolicyCase {
    PolicyCase {
        name: name.to_owned(),
        title: name.to_owned(),
        setting: String::new(),
        arms,
    }
}

fn comparison() -> PolicyComparison {
    let calm = vec![
        arm("kalman", &[(2.0, 110.0), (4.0, 120.0)]),
        arm("hpa", &[(22.0, 200.0), (24.0, 210.0)]),
        arm("clairvoyant", &[(2.0, 100.0), (2.0, 100.0)]),
    ];
    let storm = vec![
        arm("kalman", &[(12.0, 110.0), (14.0, 120.0)]),
        arm("hpa", &[(12.0, 200.0), (10.0, 210.0)]),
        arm("clairvoyant", &[(2.0, 100.0), (2.0, 100.0)]),
    ];
    PolicyComparison {
        schema_version: 1,
        cases: vec![case("calm", calm), case("storm", storm)],
        effort: String::new(),
        repro: String::new(),
    }
}

/// V is averaged over the cases of a seed and K summed, before medians are taken over seeds; regret is against the same seed.
#[test]
fn cases_are_combined_per_seed_before_taking_medians() {
    let rows = comparison().rows();
    let values = |policy: usize, measure: usize| rows[policy].estimates[measure].values.clone();
    assert_eq!(values(0, 0), [Some(7.0), Some(9.0)], "V of kalman");
    assert_eq!(values(0, 1), [Some(220.0), Some(240.0)], "K of kalman");
    assert_eq!(values(0, 2), [Some(5.0), Some(7.0)], "regret on V");
    assert_eq!(values(0, 3), [Some(1.1), Some(1.2)], "K by K of the clairvoyant");
    assert_eq!(rows[1].estimates[0].median, Some(17.0));
}

/// Nothing is claimed without its losses: the case in which the baseline has fewer violations is named.
#[test]
fn gap_sentence_names_the_cases_that_the_policy_loses() {
    let sentences = comparison().sentences().join("\n");
    // 17 of the best baseline, 8 of kalman, 2 of the bound: 9 of 15.
    assert!(sentences.contains("kalman closes 60 %"), "{sentences}");
    assert!(
        sentences.contains("at 1.15 times the cost of the ideal"),
        "{sentences}"
    );
    assert!(
        sentences.contains("It loses in storm (13 % of windows against 11 % of hpa)."),
        "{sentences}"
    );
    assert!(
        sentences.contains("2 experiments in virtual time, 2 seeds each, 3 policies."),
        "{sentences}"
    );
}

/// Without the clairvoyant there is no regret, and nothing is made up in its place.
#[test]
fn without_a_bound_there_is_no_regret() {
    let mut comparison = comparison();
    for case in &mut comparison.cases {
        case.arms.truncate(2);
    }
    let rows = comparison.rows();
    assert_eq!(rows[0].estimates[2].median, None);
    assert_eq!(rows[0].estimates[3].median, None);
    assert!(!comparison.sentences().join("\n").contains("closes"));
}

/// The sentences use the medians that the tables show, even if one bad seed makes the mean differ.
#[test]
fn sentences_and_tables_have_the_same_numbers() {
    let mut comparison = comparison();
    comparison.cases.truncate(1);
    comparison.cases[0].arms = vec![
        arm("kalman", &[(2.0, 110.0), (4.0, 120.0), (60.0, 900.0)]),
        arm("clairvoyant", &[(1.0, 100.0); 3]),
    ];
    let rows = comparison.rows();
    assert_eq!(rows[0].median(MISSED), Some(4.0));
    assert_eq!(rows[0].median(COST_RATIO), Some(1.2));
    let sentences = comparison.sentences().join("\n");
    assert!(
        sentences.contains(
            "kalman missed the target least: in 4 % of windows, at 1.2 times the cost of the ideal"
        ),
        "{sentences}"
    );
}

/// Two policies with the same scores in every run are named, with the reason; others are not.
#[test]
fn equal_rows_are_explained() {
    let mut comparison = comparison();
    for case in &mut comparison.cases {
        let same = PolicyArm {
            policy: "keda".into(),
            ..case.arms[1].clone()
        };
        case.arms.push(same);
    }
    let sentences = comparison.sentences().join("\n");
    assert!(
        sentences.contains("hpa and keda have equal rows: KEDA decides"),
        "{sentences}"
    );
    comparison.cases[1].arms[3].runs[0].scores.cost += 1.0;
    assert!(!comparison.sentences().join("\n").contains("equal rows"));
}
