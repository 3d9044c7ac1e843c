//! Conditions of expectations: how they are parsed, evaluated and shown.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use tally_base::Diagnostic;
use tally_config::{Condition, Metric, MetricRef, Sample};

fn parse_condition(text: &str) -> Result<Condition, Vec<Diagnostic>> {
    tally_config::parse_condition(text, &tally_platform_config::format().metrics())
}

fn lookup(known: &'static [(Metric, f64)]) -> impl Fn(&MetricRef) -> Option<f64> {
    move |requested| {
        let (Sample::One(metric) | Sample::Ratio(metric, _)) = requested.sample;
        known
            .iter()
            .find(|(name, _)| *name == metric)
            .map(|(_, value)| *value)
    }
}

/// A failed comparison decides, even if other data is missing; otherwise missing data is inconclusive.
#[test]
fn missing_data_never_holds() {
    let data = lookup(&[
        (Metric::Lost, 0.0),
        (Metric::Wrong, 2.0),
        (tally_platform_history::metric::CRITICAL_PATH, f64::NAN),
    ]);
    let cases = [
        ("lost == 0", Some(true)),
        ("wrong == 0", Some(false)),
        ("conflicting == 0", None),
        ("lost == 0 && conflicting == 0", None),
        ("conflicting == 0 && wrong == 0", Some(false)),
        ("wrong == 0 && conflicting == 0", Some(false)),
        ("p99(critical_path) < 1s", None),
        ("p99(critical_path) != 1s", None),
        ("wrong / lost > 1", None),
        ("wrong == 0 || lost == 0", Some(true)),
        ("conflicting == 0 or lost == 0", Some(true)),
        ("conflicting == 0 || wrong == 0", None),
        ("wrong == 0 || lost > 0", Some(false)),
        ("!(conflicting > 0)", None),
        ("not (wrong == 2 and lost == 0)", Some(false)),
        (
            "!(wrong == 0 || lost > 0) && (lost == 1 || wrong == 2)",
            Some(true),
        ),
    ];
    for (text, held) in cases {
        assert_eq!(
            parse_condition(text).unwrap().evaluate(&data).held,
            held,
            "{text}"
        );
    }
}

/// A verdict shows what was measured in the unit of the metric.
#[test]
fn a_verdict_shows_what_was_measured() {
    let data = lookup(&[
        (Metric::Latency, 0.2124),
        (Metric::SuccessRate, 0.9991),
        (Metric::Rss, 201.0 * 1_048_576.0),
    ]);
    let cases = [
        ("p99.9(latency) < 800ms", "p99.9(latency) = 212 ms"),
        ("success_rate >= 99.9%", "success_rate = 99.91%"),
        (
            "max(rss) <= 256MiB && lost == 0",
            "max(rss) = 201 MiB, lost = no data",
        ),
        ("2 * p50(latency) < 1s", "2 * p50(latency) = 425 ms"),
        ("1s > p50(latency)", "p50(latency) = 212 ms"),
        (
            "p50(latency) <= p90(latency)",
            "p50(latency) = 212 ms, p90(latency) = 212 ms",
        ),
    ];
    for (text, shown) in cases {
        assert_eq!(parse_condition(text).unwrap().evaluate(&data).shown, shown);
    }
}

/// The text of a failed comparison says that the limit was missed, with value and limit.
#[test]
fn a_failure_shows_its_limit_as_a_limit() {
    let data = lookup(&[
        (Metric::Latency, 2.46),
        (Metric::SuccessRate, 0.98),
        (Metric::Wrong, 2.0),
    ]);
    let cases = [
        ("p99(latency) < 2s", "p99(latency) = 2.46 s, allowed 2 s"),
        (
            "p99(latency) < 2460ms",
            "p99(latency) = 2.46 s, allowed less than 2.46 s",
        ),
        ("2s >= p99(latency)", "p99(latency) = 2.46 s, allowed 2 s"),
        ("success_rate >= 0.99", "success_rate = 98%, wanted at least 99%"),
        ("wrong == 0", "wrong = 2, wanted 0"),
        ("wrong > 2", "wrong = 2, wanted more than 2"),
        ("wrong > 3", "wrong = 2, wanted more than 3"),
        ("wrong != 2", "wrong = 2, wanted anything but 2"),
    ];
    for (text, shown) in cases {
        let verdict = parse_condition(text).unwrap().evaluate(&data);
        assert_eq!((verdict.held, verdict.shown.as_str()), (Some(false), shown));
    }
}

/// A share equal to its limit compares as equal, despite floating-point rounding.
#[test]
fn limits_are_rounded_once() {
    let at_limit = lookup(&[(Metric::SuccessRate, 999.0 / 1000.0), (Metric::Latency, 0.0007)]);
    for text in [
        "success_rate >= 99.9%",
        "success_rate == 0.999",
        "p50(latency) <= 0.7ms",
        "p50(latency) >= 700us",
    ] {
        assert_eq!(
            parse_condition(text).unwrap().evaluate(&at_limit).held,
            Some(true),
            "{text}"
        );
    }
}

/// Units that fit together are accepted; others are refused with their error code.
#[test]
fn units_and_names_are_checked() {
    let good = [
        "p95(dag_wait / critical_path) < 1.5",
        "rate(refused) < 5%",
        "count(refused) + count(timeout) <= 10",
        "time_to_recover < 5s && median(time_to_detect) <= 1s",
        "answered / offered >= 0.9",
        "(p99(latency) - p50(latency)) * 2 < 1s",
        "-1 < lost",
        "scale_flaps <= 2 && pod_seconds < 4000 && set_seconds / answered < 0.1",
        "scale_up_delay < 30s && median(scale_decision_delay) < 20s && backlog_time < 1m",
        "max(queue_depth) < 500 && p99(first_byte) < 50ms && goodput > 450",
    ];
    for text in good {
        assert!(
            parse_condition(text).is_ok(),
            "{text}: {:?}",
            parse_condition(text)
        );
    }
    let bad = [
        ("latency < 5ms", "F0502"),
        ("p99(latency) < 5", "F0504"),
        ("lost < 5%", "F0504"),
        ("p99(latencyy) < 5ms", "F0503"),
        ("p100(latency) < 5ms", "F0505"),
        ("p49(latency) < 5ms", "F0505"),
        ("p99.999(latency) < 5ms", "F0505"),
        ("p99(lost) < 5", "F0502"),
        ("rate(latency) < 5%", "F0502"),
        ("queue_depth == 0", "F0502"),
        ("max(scale_flaps) == 0", "F0502"),
        ("rate(queue_depth) < 5%", "F0502"),
        ("scale_up_delay < 30", "F0504"),
        ("pods < 9", "F0506"),
        ("p99(vote) < 1s", "F0506"),
        ("p99(compute) < 1s", "F0506"),
        ("p99(latency / send_lag) > 2", "F0506"),
        ("time_to_recover(success_rate >= 0.99) < 5s", "F0506"),
        ("success_rate >= 99", "F0508"),
        ("1 < 2", "F0508"),
        ("lost / 0 < 1", "F0508"),
        ("sum(latency) < 1s", "F0502"),
        ("total(latency) < 1s", "F0509"),
        ("lost = 0", "F0501"),
        ("lost == 0 || wrong", "F0501"),
        ("lost contains 0", "F0501"),
        ("lost ==", "F0501"),
        ("", "F0501"),
        ("lost == 0 &&", "F0501"),
        ("0 <= lost <= 5", "F0501"),
        ("p99(latency < 5ms", "F0501"),
        ("lost == 5parsecs", "F0501"),
    ];
    for (text, code) in bad {
        let codes: Vec<String> = parse_condition(text)
            .unwrap_err()
            .into_iter()
            .map(|d| d.code)
            .collect();
        assert_eq!(codes, [code], "{text}");
    }
}
