//! The work of an agent: one of several processes that generate a trial's load together.
//!
//! It sends its share of the planned requests to the platform's gateway, receives their answers on an event stream, and
//! forwards both to the harness, which records them.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use tally_agents::{Assignment, Harness};
use tally_config::Plan;

use crate::driver::{Event, LoadDriver};
use crate::lanes::Address;

#[cfg(test)]
mod properties;

/// Delay before retrying to open the answer stream.
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// Runs an agent's assignment.
///
/// # Errors
/// The error that stopped it.
pub fn work(assignment: Assignment, harness: &Harness) -> Result<(), tally_base::Cause> {
    let share = assignment.share()?;
    let plan = Arc::new(Plan::expand(
        &assignment.experiment,
        tally_platform_config::format(),
    ));
    let address = Address {
        target: assignment.address,
        tag: assignment.tag,
        trial: assignment.trial,
        agent_count: share.parts(),
    };
    let driver = &LoadDriver::new(&plan, address, share)?;
    let Some(trial_start) = harness.start(&plan)? else {
        return Ok(());
    };
    // Dropping `_stream` would close it, so it is kept until the end.
    let (_stream, answers) = open_before_start(trial_start.instant, || {
        driver.subscribe(trial_start, share.index())
    })?;
    let is_sending_over = &AtomicBool::new(false);
    let emit = &|event: Event| {
        harness.emit(event.encode());
    };
    std::thread::scope(|scope| {
        scope.spawn(move || driver.listen(&answers, is_sending_over, emit));
        let result = harness.run(trial_start, |cx| driver.send(trial_start, cx, emit));
        is_sending_over.store(true, Ordering::Release);
        Ok(result?)
    })
}

/// Opens the answer stream before the start. While there is time, it retries if the gateway does not answer.
fn open_before_start<T>(start: Instant, mut open: impl FnMut() -> std::io::Result<T>) -> Result<T, String> {
    loop {
        let opened = open();
        let remaining = start.saturating_duration_since(Instant::now());
        match opened {
            Ok(_) if remaining.is_zero() => {
                return Err("the answer stream was open only after the start".into());
            }
            Ok(opened) => return Ok(opened),
            Err(error) if remaining <= RETRY_DELAY => {
                return Err(format!("the answer stream cannot be opened: {error}"));
            }
            Err(_) => std::thread::sleep(RETRY_DELAY),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A gateway that does not answer is retried before the start, but not after it.
    #[test]
    fn opening_the_answer_stream_is_retried_until_the_start() {
        let refused = || std::io::Error::from(std::io::ErrorKind::ConnectionRefused);
        let mut attempts = 0;
        let mut succeeds_third_time = || {
            attempts += 1;
            if attempts < 3 {
                Err(refused())
            } else {
                Ok(attempts)
            }
        };
        let later = Instant::now() + Duration::from_mins(10);
        assert_eq!(open_before_start(later, &mut succeeds_third_time), Ok(3));
        let mut attempts = 0;
        let mut always_fails = || {
            attempts += 1;
            Err::<u32, _>(refused())
        };
        let error = open_before_start(Instant::now(), &mut always_fails).unwrap_err();
        assert!(error.starts_with("the answer stream cannot be opened"), "{error}");
        assert_eq!(attempts, 1);
        assert!(
            open_before_start(Instant::now(), || Ok(1))
                .unwrap_err()
                .contains("after the start")
        );
    }
}
