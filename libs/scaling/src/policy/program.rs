//! The user's program as a policy: it reads each signal as a line of JSON, and replies with a number.

use std::fmt;

use serde::Serialize;
use tally_base::Cause;

use crate::{Decision, Policy, Rules, Signal};

/// The connection to the user's program. Each layer has its own.
pub trait ExternalScaler: fmt::Debug + Send {
    /// Sends a request and returns the response line. None if there is no response yet; a later call returns it.
    ///
    /// # Errors
    /// If the program has exited or is unresponsive.
    fn ask(&mut self, request: &str) -> Result<Option<String>, Cause>;
}

/// The external scaler where no program can run.
#[derive(Debug)]
pub struct NoExternalScaler;

impl ExternalScaler for NoExternalScaler {
    fn ask(&mut self, _request: &str) -> Result<Option<String>, Cause> {
        Err("no program can be started here".into())
    }
}

/// A request to the program. Times are in seconds.
#[derive(Debug, Serialize)]
struct Request<'a> {
    /// Since the clock's epoch.
    time: f64,
    layer: &'a str,
    /// Tasks that wait.
    waiting: u64,
    /// Tasks that are being worked on.
    working: u64,
    /// Arrivals since the last request.
    arrivals: u64,
    /// Sets that take tasks.
    ready: u32,
    /// Sets that will take tasks soon.
    starting: u32,
    /// The last decision.
    wanted: u32,
    min: u32,
    max: u32,
    /// The p90 start time of a set.
    start_delay: Option<f64>,
    /// The objective for the p95 task latency.
    objective: f64,
    /// The layer's statistics since an earlier request; not every request has them.
    interval: Option<IntervalStatistics>,
}

#[derive(Debug, Serialize)]
struct IntervalStatistics {
    length: f64,
    arrivals: u64,
    completions: u64,
    /// Service times, added up.
    busy: f64,
    /// Times in the queue, added up.
    queued: f64,
}

/// Follows the program, within the bounds. Without an answer the last decision holds.
#[derive(Debug)]
pub struct ProgramPolicy {
    rules: Rules,
    layer: String,
    wanted: u32,
    external_scaler: Box<dyn ExternalScaler>,
}

impl ProgramPolicy {
    /// Starts at the minimum. `layer` is the name that the program sees.
    pub fn new(rules: Rules, layer: &str, external_scaler: Box<dyn ExternalScaler>) -> Self {
        Self {
            rules,
            layer: layer.to_owned(),
            wanted: rules.min(),
            external_scaler,
        }
    }

    fn request(&self, signal: &Signal) -> Result<String, Cause> {
        let (waiting, working) = signal
            .reading
            .map_or((0, 0), |reading| (reading.visible, reading.in_flight));
        let work = signal.usable_interval()?.map(|interval| IntervalStatistics {
            length: interval.length.as_secs_f64(),
            arrivals: interval.arrivals,
            completions: interval.completions,
            busy: interval.busy.as_secs_f64(),
            queued: interval.waiting.as_secs_f64(),
        });

        let request = Request {
            time: signal.now.as_nanos() as f64 / 1e9,
            layer: &self.layer,
            waiting,
            working,
            arrivals: signal.arrivals,
            ready: signal.ready,
            starting: signal.starting,
            wanted: self.wanted,
            min: self.rules.min(),
            max: self.rules.max(),
            start_delay: signal.start_delay.map(|delay| delay.as_secs_f64()),
            objective: self.rules.objective.as_secs_f64(),
            interval: work,
        };
        Ok(serde_json::to_string(&request)?)
    }

    /// Asks the program; none if it has not answered yet.
    fn ask(&mut self, signal: &Signal) -> Result<Option<f64>, Cause> {
        // Only a check: the program is not asked about a missing or stale reading.
        signal.backlog(self.rules.stale_after)?;
        let request = self.request(signal)?;
        let Some(response) = self.external_scaler.ask(&request)? else {
            return Ok(None);
        };
        let number = response
            .trim()
            .parse()
            .ok()
            .filter(|number: &f64| number.is_finite());
        let not_a_number = || {
            let excerpt: String = response.trim().chars().take(40).collect();
            format!(
                "the program answered `{}`, which is not a number",
                excerpt.escape_debug()
            )
        };
        Ok(Some(number.ok_or_else(not_a_number)?))
    }
}

impl Policy for ProgramPolicy {
    fn name(&self) -> String {
        "program".to_owned()
    }

    fn start(&mut self, previous: Option<u32>) -> Decision {
        self.wanted = self.rules.clamp(previous.map_or(0, u64::from));
        Decision::first(self.wanted, previous)
    }

    fn decide(&mut self, signal: &Signal) -> Decision {
        match self.ask(signal) {
            Ok(Some(number)) => {
                // Fractions round up, and negative numbers become zero.
                self.wanted = self.rules.clamp(number.ceil() as u64);
                Decision::new(self.wanted, format!("the program answered {number}"))
            }
            Ok(None) => Decision::new(self.wanted, "the program has not answered yet".to_owned()),
            Err(reason) => Decision::hold(self.wanted, reason),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use crate::Bounds;
    use tally_base::Instant;

    use super::*;
    use crate::Reading;

    #[derive(Debug)]
    struct Reply(Vec<Result<Option<&'static str>, &'static str>>);

    impl ExternalScaler for Reply {
        fn ask(&mut self, request: &str) -> Result<Option<String>, Cause> {
            let requested: serde_json::Value = serde_json::from_str(request).unwrap();
            assert_eq!(
                (requested["waiting"].as_u64(), requested["layer"].as_str()),
                (Some(9), Some("mul"))
            );
            self.0
                .remove(0)
                .map(|line| line.map(str::to_owned))
                .map_err(Cause::from)
        }
    }

    /// Numbers are clamped to the bounds. A missing or invalid response, or an exit, keeps the last decision.
    #[test]
    fn invalid_responses_hold_the_last_decision() {
        let second = Duration::from_secs(1);
        let rules = Rules::new(Bounds { min: 1, max: 8 }, 4, second, second);
        let signal = Signal {
            now: Instant::ZERO,
            arrivals: 0,
            reading: Some(Reading {
                at: Instant::ZERO,

                visible: 9,
                in_flight: 0,
            }),
            interval: None,
            start_delay: None,
            ready: 1,
            starting: 0,
        };
        let responses = [
            (Ok(Some("3\n")), 3, false),
            (Ok(None), 3, false),
            (Ok(Some("4.2")), 5, false),
            (Ok(Some("many")), 5, true),
            (Ok(Some("inf")), 5, true),
            (Err("the program ended"), 5, true),
            (Ok(Some("-2")), 1, false),
            (Ok(Some("1e9")), 8, false),
        ];
        let external_scaler = Reply(responses.iter().map(|(response, ..)| *response).collect());
        let mut program = ProgramPolicy::new(rules, "mul", Box::new(external_scaler));
        assert_eq!(program.start(None).wanted, 1);
        for (response, wanted, held) in responses {
            let decision = program.decide(&signal);
            assert_eq!(
                (decision.wanted, decision.held),
                (wanted, held),
                "{response:?}: {decision:?}"
            );
        }
        let unread = Signal {
            reading: None,
            ..signal
        };
        assert!(program.decide(&unread).held, "it is not asked without a reading");
    }
}
