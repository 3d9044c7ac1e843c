//! Expressions that call functions.

use tally_expression::{Frontier, apply, outcome_of_result, parse, parse_with_calls};
use tally_model::{Failure, Operation, Outcome};

/// The answer, if `fail` traps and every other function concatenates its arguments.
fn answer(text: &str) -> String {
    let expression = parse_with_calls(text).unwrap();
    assert_eq!(parse_with_calls(&expression.to_string()).unwrap(), expression);
    assert!(parse(text).is_err());

    let mut frontier = Frontier::new(expression.dag());
    for _ in 0..frontier.critical_path() {
        for task in frontier.ready() {
            let outcome = match task.operation {
                Operation::Call if task.left == "fail" => Outcome::FailedCall(Failure::Trap, "why".into()),
                Operation::Call => {
                    outcome_of_result(&serde_json::from_str::<Vec<String>>(&task.right).unwrap().concat())
                }
                operation => apply(operation, &task.left, &task.right),
            };
            frontier.complete(task.index, outcome);
        }
    }
    frontier.answer().unwrap().to_string()
}

#[test]
fn calls_compose_with_each_other_and_with_arithmetic() {
    let half = "x".repeat(8 << 10);
    for (text, expected) in [
        ("f()", "text:"),
        ("9-my-fn-2(5)-f(1)", "3"),
        ("1+-f (1, 2*(1+1), f(5))*2", "-289"),
        (r#"f(f("007"), "\"\\\n", 0.5)"#, "text:007\"\\\n1/2"),
        (r#"f("-0.50")*4"#, "-2"),
        (r#"f(-f("1.5"))"#, "-3/2"),
        (r#"-f("a")"#, "error:not_a_number"),
        (r#"f("a")+fail()"#, "error:not_a_number"),
        ("f(1, fail(f()), 1/0)", "error:trap"),
        (&format!(r#"f("{half}", f("{half}"))"#), "error:too_large"),
    ] {
        assert_eq!(answer(text), expected, "{text}");
    }
}

#[test]
fn a_malformed_call_is_refused_at_its_place() {
    for (text, place) in [
        ("f(", 0),
        ("f-(1)", 0),
        ("f(1", 0),
        ("f(1,)", 4),
        ("f(,1)", 2),
        ("f((1,2))", 4),
        ("f(1),2", 4),
        ("2f(1)", 1),
        ("f(ann)", 2),
        (r#"f("a)"#, 2),
        (r#"f("\x")"#, 3),
        (r#"f("a"+1)"#, 2),
        (r#"f(-"a")"#, 3),
        (r#"f()+"a""#, 4),
        ("f(\"\0\")", 3),
        (&format!("f({}1)", "1,".repeat(64)), 129),
        (&"f(".repeat(257), 512),
    ] {
        let error = parse_with_calls(text).unwrap_err();
        assert_eq!(error.diagnostics[0].span.unwrap().start, place, "{text}: {error}");
    }
}
