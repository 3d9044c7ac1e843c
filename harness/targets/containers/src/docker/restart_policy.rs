//! Applies the restart policies of a trial in Docker's place. Docker would also apply them when it starts, after a reboot for
//! example, and so bring back a trial whose Tally is long gone. The rules are those of its `restartmanager`.

use std::time::{Duration, Instant};

use serde_json::Value;

use crate::json::text;

const FIRST_PAUSE: Duration = Duration::from_millis(100);
const LONGEST_PAUSE: Duration = Duration::from_mins(1);
/// A container that has run for this long begins with the first pause again.
const STABLE_AFTER: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(super) struct RestartPolicy {
    only_after_failure: bool,
    restarts_left: u64,
    /// The latest pause, and when it ended.
    last_pause: Option<(Duration, Instant)>,
    /// The incarnation that is about to be replaced.
    restarting: Option<String>,
    /// The incarnation that stays down, because a fault has ended it or it cannot be started.
    kept_down: Option<String>,
}

/// What follows the exit of a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AfterExit {
    StaysDown,
    RestartAfter(Duration),
    AlreadyRestarting,
}

impl RestartPolicy {
    /// Reads the policy from the output of `docker container inspect`; `None` if the container has none.
    pub(super) fn of(container: &Value) -> Option<Self> {
        let policy = &container["HostConfig"]["RestartPolicy"];
        let only_after_failure = match text(&policy["Name"]) {
            "always" | "unless-stopped" => false,
            "on-failure" => true,
            _ => return None,
        };
        let restarts_left = match policy["MaximumRetryCount"].as_u64() {
            Some(limit @ 1..) => limit.saturating_sub(container["RestartCount"].as_u64().unwrap_or(0)),
            // For Docker, a count of 0 means no limit.
            _ => u64::MAX,
        };
        Some(Self {
            only_after_failure,
            restarts_left,
            last_pause: None,
            restarting: None,
            kept_down: None,
        })
    }

    pub(super) fn keep_down(&mut self, incarnation: &str) {
        self.kept_down = Some(incarnation.to_owned());
    }

    pub(super) fn is_kept_down(&self, incarnation: &str) -> bool {
        self.kept_down.as_deref() == Some(incarnation)
    }

    /// Decides whether to restart, with exponential back-off. Repeated calls for one exit schedule only one restart.
    pub(super) fn after_exit(&mut self, incarnation: &str, code: i64, now: Instant) -> AfterExit {
        if self.is_kept_down(incarnation) {
            return AfterExit::StaysDown;
        }
        if self.restarting.as_deref() == Some(incarnation) {
            return AfterExit::AlreadyRestarting;
        }
        if self.restarts_left == 0 || (self.only_after_failure && code == 0) {
            return AfterExit::StaysDown;
        }

        let pause = match self.last_pause {
            Some((last, ended)) if now < ended + STABLE_AFTER => (last * 2).min(LONGEST_PAUSE),
            _ => FIRST_PAUSE,
        };
        self.last_pause = Some((pause, now + pause));
        self.restarts_left -= 1;
        self.restarting = Some(incarnation.to_owned());
        AfterExit::RestartAfter(pause)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::AfterExit::{AlreadyRestarting, RestartAfter, StaysDown};
    use super::*;

    fn policy(name: &str, limit: u64) -> Option<RestartPolicy> {
        let policy = json!({ "Name": name, "MaximumRetryCount": limit });
        RestartPolicy::of(&json!({ "HostConfig": { "RestartPolicy": policy }, "RestartCount": 1 }))
    }

    #[test]
    fn the_pause_doubles_until_a_container_is_stable() {
        let (mut always, now) = (policy("always", 0).unwrap(), Instant::now());
        assert_eq!(always.after_exit("a", 0, now), RestartAfter(FIRST_PAUSE));
        assert_eq!(always.after_exit("a", 0, now), AlreadyRestarting);
        assert_eq!(always.after_exit("b", 1, now), RestartAfter(FIRST_PAUSE * 2));
        assert_eq!(
            always.after_exit("c", 1, now + STABLE_AFTER * 2),
            RestartAfter(FIRST_PAUSE)
        );
        always.keep_down("d");
        assert_eq!(always.after_exit("d", 137, now), StaysDown);
    }

    #[test]
    fn on_failure_needs_a_failure_and_counts_the_restarts_of_docker_too() {
        let (mut twice, now) = (policy("on-failure", 2).unwrap(), Instant::now());
        assert_eq!(twice.after_exit("a", 0, now), StaysDown);
        assert_eq!(twice.after_exit("b", 1, now), RestartAfter(FIRST_PAUSE));
        assert_eq!(twice.after_exit("c", 1, now), StaysDown);
        assert!(policy("no", 0).is_none());
    }
}
