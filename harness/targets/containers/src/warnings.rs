//! What happened to the nodes during a trial that fails no run, but that users should know.

use std::time::{Duration, Instant};

use crate::engine::State;
use crate::fleet::Fleet;

/// A start that takes longer gets a warning. The kubelet's first back-off is 10 s.
const LATE_START: Duration = Duration::from_secs(8);

/// The warnings about the nodes of `fleet`, as pairs of message and remedy.
pub(crate) fn of_nodes(fleet: &Fleet, is_on_kubernetes: bool) -> Vec<(String, String)> {
    let mut warnings = Vec::new();
    fleet.note_restarts();
    for (node, instance) in fleet.instances().iter().enumerate() {
        let (notes, name) = (&fleet.notes()[node], &fleet.names[node]);
        if notes.restarts.count > 0 {
            let outlook = if notes.restarts.may_be_crash_looping(Instant::now()) {
                "; it may still be in a crash loop"
            } else {
                ""
            };
            let cause = if is_on_kubernetes {
                "it crashed or failed a liveness probe"
            } else {
                "it exited by itself"
            };
            warnings.push((
                format!(
                    "`{name}` was restarted {} time(s), and not by Tally{outlook}",
                    notes.restarts.count
                ),
                format!("{cause}: read logs/{name}.log"),
            ));
        }

        let was_seen_running = notes.incarnation.is_some();
        if instance.state == State::Exited(0) && was_seen_running && !notes.awaits_start {
            warnings.push((
                format!("`{name}` was running when the load began, then exited with code 0 and stayed down"),
                format!("unless its work was done, read logs/{name}.log"),
            ));
        }

        if notes.start_delay > LATE_START && is_on_kubernetes {
            warnings.push((
                format!(
                    "Kubernetes took {:.0?} to start `{name}` again, which is part of the outage",
                    notes.start_delay
                ),
                "the kubelet backs off after each exit; a new pod starts afresh".to_owned(),
            ));
        }

        if let Some(how) = &notes.forced_stop {
            warnings.push((
                format!("`{name}` {how}"),
                "if it shuts down on another signal or needs longer, set `signal` or `grace`".to_owned(),
            ));
        }

        if instance.is_unhealthy && instance.is_running() {
            warnings.push((
                format!("at the end, `{name}` was {}", instance.status),
                format!("read logs/{name}.log"),
            ));
        }
    }
    warnings
}
