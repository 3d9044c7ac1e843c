//! Metrics that a trial can never have data for are refused when the file is read.

use tally_config::parse;
use tally_platform_config::format;

const PLATFORM: &str = r#"
version = 1
name = "x"
phases = { measure = "20s", drain = "40s" }
[[load]]
name = "a"
pattern = "constant"
rate = "50/s"
expr = { kind = "flat" }
"#;

/// Experiments for the platform, a service and a workload on Kubernetes.
fn targets() -> [String; 3] {
    let service = PLATFORM
        .replace("expr = { kind = \"flat\" }", "request = \"GET /\"")
        .replace("[[load]]", "[target]\nurl = \"http://127.0.0.1:8080\"\n[[load]]");
    let workload = service
        .replace(
            "url = \"http://127.0.0.1:8080\"",
            "workload = \"shop/deployment/checkout\"",
        )
        .replace("[[load]]", "[safety]\ncontexts = [\"kind-shop\"]\n[[load]]");
    [PLATFORM.to_owned(), service, workload]
}

fn refusal(file: &str, that: &str, more: &str) -> Option<String> {
    let text = format!("{file}\n[[expect]]\nthat = \"{that}\"\n{more}\n");
    let diagnostics = parse(&text, format()).err()?;
    assert_eq!(diagnostics.len(), 1, "{that}: {diagnostics:#?}");
    assert!(diagnostics[0].help.is_some(), "{that}: there is no remedy");
    Some(diagnostics[0].message.clone())
}

/// Scaling metrics are available wherever something scales, and set metrics only where there are sets.
#[test]
fn a_metric_is_refused_if_the_target_does_not_report_it() {
    for (that, measurable) in [
        ("latency", [true, true, true]),
        ("first_byte", [true, true, true]),
        ("queue_wait", [true, false, false]),
        ("queue_depth", [true, false, false]),
    ] {
        let that = if that == "queue_depth" {
            format!("max({that}) < 9")
        } else {
            format!("max({that}) < 9s")
        };
        check(&that, measurable);
    }
    for (that, measurable) in [
        ("scale_flaps <= 2", [true, false, true]),
        ("pod_seconds < 4000", [true, false, true]),
        ("scale_up_delay < 30s", [true, false, true]),
        ("scale_decision_delay < 30s", [true, false, true]),
        ("set_seconds < 4000", [true, false, false]),
        ("backlog_time < 30s", [true, false, false]),
        ("goodput > 40 && time_to_recover < 5s", [true, true, true]),
        ("time_to_detect < 5s", [true, false, false]),
    ] {
        check(that, measurable);
    }
}

#[test]
fn a_metric_of_services_is_not_called_one_of_the_platform() {
    assert_eq!(
        refusal(PLATFORM, "iterations > 0", "").unwrap(),
        "`iterations` is not measured for Tally's platform"
    );
}

fn check(that: &str, measurable: [bool; 3]) {
    for (file, measurable) in targets().iter().zip(measurable) {
        let refused = refusal(file, that, "");
        assert_eq!(refused.is_none(), measurable, "{that}: {refused:?}\n{file}");
    }
}

/// A metric that is known only at the end of a trial is refused in expectations that are judged earlier (`abort`, `before`).
#[test]
fn end_of_trial_metrics_are_refused_in_early_expectations() {
    for more in ["abort = true", "when = \"before\""] {
        let refused = refusal(PLATFORM, "set_seconds < 4000", more);
        assert!(
            refused.is_some_and(|text| text.contains("only when the trial is over")),
            "{more}"
        );
        assert_eq!(refusal(PLATFORM, "max(queue_depth) < 500", more), None);
    }
}

/// A fixed number of sets has no scaling delay, which is reported before anything runs.
#[test]
fn a_fixed_number_of_sets_has_no_delay() {
    let explanation = |scaler: &str| {
        let expect = "[[expect]]\nthat = \"scale_up_delay < 30s\"";
        let text = format!("{PLATFORM}[platform]\nscaler = \"{scaler}\"\n{expect}\n");
        tally_config::explain(&parse(&text, format()).unwrap(), format())
    };
    assert!(explanation("fixed-2").contains("`fixed-2` never scales up"));
    assert!(!explanation("kalman").contains("never scales up"));
}

#[test]
fn anomaly_metrics_require_a_check_that_detects_them() {
    for anomaly in ["lost", "wrong", "duplicated", "conflicting"] {
        check(&format!("{anomaly} == 0"), [true, false, false]);
    }
    let [_, service, _] = targets();
    let after = "[[check]]\nname = 'kept'\nwhen = 'after'\nrequest = 'GET /'\nthat = 'status == 200'";
    assert_eq!(refusal(&service, "lost == 0 && wrong == 0", after), None);
    assert!(refusal(&service, "duplicated == 0", after).is_some());
    let counted = format!("{after}\ncount = \"count('$.items')\"");
    assert_eq!(refusal(&service, "duplicated == 0", &counted), None);
}
