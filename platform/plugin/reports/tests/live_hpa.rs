//! A live autoscaler beside the model of it, on the page and on a terminal.

use tally_model::Layer;
use tally_platform_reports::{LiveAutoscaler, LiveReconcile, hpa_text};
use tally_reports::RunReport;

use crate::render::{html, text};
use crate::{markup, synthetic};

const SCRIPT_TAG: &str = "<script>alert(1)</script>";

fn reconcile(
    seconds: i64,
    read: Option<f64>,
    live: Option<i32>,
    model: Option<i32>,
    found: Option<&[&str]>,
) -> LiveReconcile {
    LiveReconcile {
        at: seconds * 1_000_000_000,
        read,
        desired: 1,
        current: 1,
        live,
        model,
        mismatches: found.map(|all| all.iter().map(|one| (*one).to_owned()).collect()),
    }
}

fn autoscaler() -> LiveAutoscaler {
    let differs = format!("desiredReplicas: live 5, model 3{SCRIPT_TAG}");
    LiveAutoscaler {
        name: format!("worker-mul{SCRIPT_TAG}"),
        operation: Layer::Mul,
        version: "v1.20.2".into(),
        reconciles: vec![
            reconcile(-20, None, None, None, None),
            reconcile(-5, Some(0.0), Some(1), Some(1), Some(&[])),
            reconcile(10, Some(12.0), Some(5), Some(3), Some(&[&differs])),
            reconcile(25, Some(8.0), Some(3), Some(3), Some(&[])),
        ],
        problem: String::new(),
    }
}

fn report(autoscalers: Vec<LiveAutoscaler>) -> RunReport {
    let mut report = synthetic::run(30);
    for trial in &mut report.trials {
        trial.extra.set("autoscalers", &autoscalers);
    }
    report
}

/// The page counts matching and differing decisions, draws both, and lists every reconcile; all text is escaped.
#[test]
fn the_page_shows_live_and_model_decisions() {
    let page = html(&report(vec![autoscaler()])).unwrap();
    assert!(page.contains("the model matches 2 of 3 HPA decisions; 1 more could not be compared"));
    assert!(page.contains("desired pods of the live HPA and of the model"));
    assert!(page.contains("desiredReplicas: live 5, model 3"));
    assert!(page.contains("unavailable"));
    assert!(!page.contains(SCRIPT_TAG));
    markup::check(&page).unwrap();
    let without = html(&report(Vec::new())).unwrap();
    assert!(!without.contains("desired pods of the live HPA"));
}

/// The summary shows the count and the differing reconciles; the dedicated command shows all.
#[test]
fn the_terminal_shows_what_differs() {
    let summary = text(&report(vec![autoscaler()]), 110, false);
    let summary = summary.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(summary.contains("matches 2 of 3"));
    assert!(summary.contains("live 5, model 3"));
    assert!(
        !summary.contains("unavailable"),
        "a reconcile that does not differ"
    );
    let all = hpa_text(&[autoscaler()]);
    assert_eq!(all.len(), 2 + 4);
    assert!(all.iter().any(|line| line.contains("25.0 s")));
    let mut unknown = autoscaler();
    unknown.reconciles.clear();
    unknown.problem = "Kubernetes \"v1.24.1\" is not modelled".into();
    assert!(hpa_text(&[unknown])[0].contains("not modelled"));
}
