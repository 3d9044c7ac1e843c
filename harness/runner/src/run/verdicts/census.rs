//! Counts what a generator's default seeds give, and compares that with `census/NAME.txt`.
//!
//! The laws forbid wrong verdicts, but leave room: a run may be undecided, and a loss may be blamed on several faults. A change that
//! makes Tally decide less, explain less or read more breaks no law. It shows here, as a difference in the counts.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::Path;

use serde_json::{Value, json};
use tally_checkers::CheckReport;

use crate::run::assess::Judgement;

thread_local! {
    static COUNTS: RefCell<BTreeMap<String, u64>> = RefCell::default();
}

/// Counts the runs of this thread while it lives, and then compares.
pub(super) struct Census(&'static str);

impl Census {
    pub(super) fn begin(name: &'static str) -> Self {
        COUNTS.take();
        Self(name)
    }
}

impl Drop for Census {
    fn drop(&mut self) {
        if std::thread::panicking() || std::env::var_os("TALLY_TEST_SEEDS").is_some() {
            return;
        }
        let counts = COUNTS.take().into_iter();
        let lines: Vec<_> = counts.map(|(what, count)| format!("{what}: {count}")).collect();
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/run/verdicts/census");
        let file = folder.join(self.0).with_extension("txt");
        if std::env::var_os("TALLY_BLESS").is_some() {
            std::fs::write(&file, lines.join("\n") + "\n").unwrap();
        }
        assert!(
            std::fs::read_to_string(&file).unwrap().lines().eq(&lines),
            "the counts differ from {}; write them with TALLY_BLESS=1, and review the difference",
            file.display()
        );
    }
}

fn add(what: String, count: u64) {
    if count > 0 {
        COUNTS.with_borrow_mut(|counts| *counts.entry(what).or_default() += count);
    }
}

/// Adds up the counts in `value`, and counts its flags, its names and the elements of its lists.
fn add_all(path: &str, value: &Value) {
    match value {
        Value::Null => {}
        Value::Bool(flag) => add(path.to_owned(), u64::from(*flag)),
        Value::Number(number) => add(path.to_owned(), number.as_u64().unwrap_or(0)),
        Value::String(name) => add(format!("{path} is {name}"), 1),
        Value::Array(elements) => add(path.to_owned(), elements.len() as u64),
        Value::Object(fields) => {
            for (name, field) in fields.iter().filter(|(name, _)| *name != "schema_version") {
                add_all(format!("{path} {name}").trim_start(), field);
            }
        }
    }
}

pub(super) fn count_check(report: &CheckReport) {
    add_all("", &json!(report));
    for result in &report.checkers {
        add(format!("checker {}: {:?}", result.checker, result.validity), 1);
    }
    for outage in &report.outages {
        add(format!("outage: {:?}", outage.lapse), 1);
    }
}

pub(super) fn count_judgement(judgement: &Judgement) {
    count_check(&judgement.check);
    add(format!("verdict {:?}", judgement.exit()), 1);
    add("warnings".to_owned(), judgement.warnings.len() as u64);
    for claim in &judgement.claims {
        add(format!("claim on {:?}: {:?}", claim.subject, claim.state), 1);
    }
}
