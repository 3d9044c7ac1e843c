//! The law of the statuses that a condition excludes, by which `applied` tells a refusal from another error.

use proptest::prelude::*;

use super::tests::judge;
use super::{Check, CheckOutcome};
use crate::{Scope, Status};

/// A condition, with the statuses that it says the status equals or differs from, once negations are resolved.
#[derive(Clone, Debug)]
struct Condition {
    text: String,
    equals: Vec<u16>,
    differs_from: Vec<u16>,
}

fn comparison(status: u16, form: u8) -> Condition {
    let (text, equals, differs_from) = match form {
        0 => (format!("status == {status}"), vec![status], vec![]),
        1 => (format!("{status} == status"), vec![status], vec![]),
        2 => (format!("status != {status}"), vec![], vec![status]),
        3 => (format!("{status} != status"), vec![], vec![status]),
        4 => (format!("body contains 'status != {status}'"), vec![], vec![]),
        _ => ("body == 'done'".to_owned(), vec![], vec![]),
    };
    Condition {
        text,
        equals,
        differs_from,
    }
}

fn conditions() -> impl Strategy<Value = Condition> {
    let comparisons = (408..=410_u16, 0..6_u8).prop_map(|(status, form)| comparison(status, form));
    comparisons.prop_recursive(3, 8, 2, |inner| {
        let negated = inner.clone().prop_map(|inner| Condition {
            text: format!("!({})", inner.text),
            equals: inner.differs_from,
            differs_from: inner.equals,
        });
        let operators = prop::sample::select(vec!["&&", "||"]);
        let joined = (inner.clone(), operators, inner).prop_map(|(left, operator, right)| Condition {
            text: format!("({}) {operator} ({})", left.text, right.text),
            equals: [left.equals, right.equals].concat(),
            differs_from: [left.differs_from, right.differs_from].concat(),
        });
        prop_oneof![negated, joined]
    })
}

proptest! {
    #[test]
    fn an_exclusion_is_found_in_any_spelling_and_rules_out_no_passing_response(condition in conditions()) {
        // A contradiction such as `status == 408 && status == 409` is rejected.
        let parsed = Check::parse(&condition.text);
        prop_assume!(parsed.is_ok() || !condition.text.contains("&&"));
        let check = parsed.unwrap().bind(&Scope::default()).unwrap();
        for code in 408..=411_u16 {
            let status = Status::Http(code);
            prop_assert_eq!(check.names_as_excluded(status), condition.differs_from.contains(&code));

            let can_pass = ["done", "stale", "status != 409"]
                .into_iter()
                .any(|body| judge(&condition.text, code, body) == CheckOutcome::Passed);
            if can_pass || !condition.text.contains("body") {
                prop_assert_eq!(check.rules_out(status), !can_pass, "status {}", code);
            }
        }
    }
}
