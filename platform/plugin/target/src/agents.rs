//! An agent that sends its share of a plan to the platform's gateway.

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
const AGAIN: Duration = Duration::from_millis(50);

/// Runs an agent's assignment.
///
/// # Errors
/// The error that stopped it.
pub fn work(assignment: Assignment, harness: &Harness) -> Result<(), String> {
    let share = assignment.share()?;
    let plan = Arc::new(Plan::expand(
        &assignment.experiment,
        tally_platform_config::format(),
    ));
    let address = Address {
        target: assignment.address,
        tag: assignment.tag,
        trial: assignment.trial,
        agents: share.of(),
    };
    let driver = &LoadDriver::new(&plan, address, share).map_err(|error| error.to_string())?;
    let Some(zero) = harness.start(&plan)? else {
        return Ok(());
    };
    let (_stream, answers) = in_time(zero.start, || driver.subscribe(zero, share.index()))?;
    let (done, emit) = (&AtomicBool::new(false), &|event: Event| {
        harness.emit(event.encode());
    });
    std::thread::scope(|scope| {
        scope.spawn(move || driver.listen(&answers, done, emit));
        let sent = harness.run(zero, |cx| driver.send(zero, cx, emit));
        done.store(true, Ordering::Release);
        sent
    })
}

/// Opens the answer stream before the start. While there is time, it retries if the gateway does not answer.
fn in_time<T>(start: Instant, mut open: impl FnMut() -> std::io::Result<T>) -> Result<T, String> {
    loop {
        let opened = open();
        let left = start.saturating_duration_since(Instant::now());
        match opened {
            Ok(_) if left.is_zero() => return Err("the answer stream was open only after the start".into()),
            Ok(opened) => return Ok(opened),
            Err(error) if left <= AGAIN => {
                return Err(format!("the answer stream cannot be opened: {error}"));
            }
            Err(_) => std::thread::sleep(AGAIN),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A gateway that does not answer is retried before the start, but not after it.
    #[test]
    fn the_answer_stream_is_tried_again_until_the_start() {
        let refused = || std::io::Error::from(std::io::ErrorKind::ConnectionRefused);
        let mut tries = 0;
        let mut third = || {
            tries += 1;
            if tries < 3 { Err(refused()) } else { Ok(tries) }
        };
        let later = Instant::now() + Duration::from_mins(10);
        assert_eq!(in_time(later, &mut third), Ok(3));
        let mut tries = 0;
        let mut never = || {
            tries += 1;
            Err::<u32, _>(refused())
        };
        let error = in_time(Instant::now(), &mut never).unwrap_err();
        assert!(error.starts_with("the answer stream cannot be opened"), "{error}");
        assert_eq!(tries, 1);
        assert!(
            in_time(Instant::now(), || Ok(1))
                .unwrap_err()
                .contains("after the start")
        );
    }
}
