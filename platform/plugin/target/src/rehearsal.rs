//! A trial without a platform: the real generator, recorder and writer, with any server that answers.
//!
//! For measuring the cost of the harness itself. A real trial also has faults, samples and the drain.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use tally_base::Cause;
use tally_config::{Plan, Share};
use tally_core::Silent;
use tally_history::TrialWriter;
use tally_trial::SharedWriter;

use crate::driver::{Event, LoadDriver};
use crate::lanes::Address;
use crate::recorder::Recorder;

/// The wait for answers ends after a silence of this length.
const IDLE_TIMEOUT: Duration = Duration::from_secs(5);

/// How a rehearsal went.
#[derive(Clone, Copy, Debug)]
pub struct Rehearsed {
    /// Requests sent.
    pub sent: u64,
    /// Requests that the server accepted.
    pub accepted: u64,
    /// Requests whose answer arrived.
    pub answered: u64,
    /// The 99.9th percentile of how late requests were sent, in nanoseconds.
    pub lag_p999: u64,
    /// Finished requests that reached the recorder late because its channel was full.
    pub spilled: u64,
    /// How often a request was not prepared in time.
    pub stalled: u64,
}

/// Sends the open loads of `plan` to `target` and records the answers.
///
/// # Errors
/// If the generator, the stream or the disk fails.
pub fn rehearse(plan: Plan, target: SocketAddr, writer: TrialWriter) -> Result<Rehearsed, Cause> {
    let plan = Arc::new(plan);
    let address = Address {
        target,
        tag: "rehearsal".into(),
        trial: 1,
        agent_count: 0,
    };
    let driver = &LoadDriver::new(&plan, address, Share::ALL)?;

    let writer = SharedWriter::from(writer);
    let recorder = Recorder::new(writer.clone(), driver.lookup(), None);
    let record = &|event| match event {
        Event::Sent(sent) => recorder.record_sent(&sent),
        Event::Answer(answer) => recorder.record_delivery(&answer),
        Event::Missed(_) => {}
    };

    let (start, (_stream, answers)) = driver.connect()?;
    let done = &AtomicBool::new(false);
    let lanes = std::thread::scope(|scope| {
        scope.spawn(move || driver.listen(&answers, done, record));
        let never_cancelled = || false;
        let cx = Silent(|| start.elapsed(), never_cancelled);
        let lanes = driver.send(start, &cx, record);
        wait_for_answers(&recorder);
        done.store(true, Ordering::Release);
        lanes
    })?;

    let reports: Vec<_> = lanes.into_iter().map(|lane| lane.report).collect();
    let counts = recorder.counts();
    recorder.finish();
    writer.finish()?;
    Ok(Rehearsed {
        sent: counts.sent,
        accepted: counts.accepted,
        answered: counts.answered,
        lag_p999: reports
            .iter()
            .map(|report| report.lag_p999().as_nanos() as u64)
            .max()
            .unwrap_or(0),
        spilled: reports.iter().map(|report| report.spilled).sum(),
        stalled: reports.iter().map(|report| report.stalled).sum(),
    })
}

fn wait_for_answers(recorder: &Recorder) {
    let (mut last_count, mut last_progress) = (0, Instant::now());
    loop {
        let counts = recorder.counts();
        if counts.answered >= counts.accepted || last_progress.elapsed() >= IDLE_TIMEOUT {
            return;
        }
        if counts.answered > last_count {
            (last_count, last_progress) = (counts.answered, Instant::now());
        }
        std::thread::sleep(Duration::from_millis(20));
    }
}
