//! The section on a cluster.

use tally_history::{ClusterSummary, Failover, Link, RoleObservation, RolePeriod, TrialTime};
use tally_reports::{html, text};

use crate::render::OPTIONS;
use crate::synthetic;

const SECOND: u64 = 1_000_000_000;

#[test]
fn no_leader_two_leaders_links_and_the_failover_are_shown() {
    let period = |(from, until, holders): (u64, Option<u64>, &[&str])| RolePeriod {
        seen: RoleObservation {
            at: TrialTime::from_secs(from),
            role: "leader".into(),
            holders: holders.iter().map(ToString::to_string).collect(),
            ..RoleObservation::default()
        },
        until: until.map(TrialTime::from_secs),
        is_leader: true,
    };
    let mut report = synthetic::run(30);
    let trial = &mut report.trials[0];
    trial.faults[0].scope.links = [("a", "b"), ("b", "a"), ("b", "<c>")]
        .map(|(from, to)| Link {
            from: from.into(),
            to: to.into(),
        })
        .into();
    trial.summary.cluster = Some(ClusterSummary {
        nodes: ["a", "b", "<c>"].map(String::from).into(),
        roles: [
            (0, Some(18), &["a"][..]),
            (18, Some(19), &[]),
            (19, Some(20), &[]),
            (20, None, &["a", "b"]),
        ]
        .map(period)
        .into(),
        failovers: vec![Failover {
            fault: "kill-leader".into(),
            old_leader: "a".into(),
            new_leader: Some("b".into()),
            time_to_new_leader: Some(2 * SECOND),
            time_to_first_write: Some(3 * SECOND),
        }],
    });
    let (page, terminal) = (html(&report, OPTIONS).unwrap(), text(&report, OPTIONS));
    for part in [
        "no leader from 18.000 s for 2 s",
        "a and b each claimed to be leader from 20.000 s until the end",
        "after 3 s",
    ] {
        assert!(
            page.contains(part) && terminal.contains(part),
            "{part}\n{terminal}"
        );
    }
    for track in [
        "&lt;c&gt;",
        "a\u{2194}b",
        "b\u{2192}&lt;c&gt;",
        "no leader",
        "2+ leaders",
        "to new leader",
        "to first write",
    ] {
        assert!(page.contains(&format!(">{track}</text>")), "{track}");
    }
    assert!(!page.contains("<c>") && !page.contains("b\u{2194}a"));
}
