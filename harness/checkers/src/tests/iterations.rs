//! When the users have not done what the experiment says.

use super::*;

/// Iterations with these endings, due at 100 ms, 200 ms and so on.
fn ended(endings: &[&str], planned: Option<u64>) -> Case {
    let lines = (1..).zip(endings).map(|(n, ending)| {
        let iteration = json!({ "user": 0, "began": 0, "took": 0, "ending": ending });
        request(n, n * 100, json!({ "iteration": iteration, "reason": "a loop" }))
    });
    Case::new(lines).load(|load| load.iterations = planned)
}

#[test]
#[rustfmt::skip]
fn iterations_must_all_end_within_the_measure_phase_and_meet_the_faults() {
    let two = |planned| ended(&["completed", "failed"], planned);
    let until = |planned, end| two(planned).and(|case| case.contract.measure_end = Some(ms(end)));
    let killed = |planned, at| two(planned).fault(fault("kill", at, 300));
    for (case, words) in [
        (two(Some(3)), "only 2 of its 3"),
        (ended(&["completed", "stuck"], None), "1 iteration(s) could not be finished: a loop"),
        (ended(&["interrupted"], None), "no iteration of the load `shop` reached its end"),
        (until(Some(2), 201), ""),
        (until(Some(2), 200), "outlasted the measure phase"),
        (until(None, 200), ""),
        (killed(Some(2), 201), ""),
        (killed(Some(2), 202), "done before the fault `kill`"),
        (killed(None, 202), ""),
        (killed(Some(2), 202).load(|load| load.read_backs.push(ReadBackContract::default())), ""),
    ] {
        case.doubts("iterations", words);
    }
}

#[test]
fn only_a_fixed_number_of_iterations_is_reported() {
    assert_eq!(ended(&["completed"], None).result("iterations"), None);
    let result = ended(&["completed", "failed", "interrupted"], Some(2))
        .result("iterations")
        .unwrap();
    assert_eq!(
        (result.examined, covered(&result, "planned"), result.doubt),
        (2, Some(2), None)
    );
    let result = ended(&["stuck"], None).result("iterations").unwrap();
    assert_eq!(result.coverage, []);
}
