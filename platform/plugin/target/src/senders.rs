//! The sender of a trial's requests: this process, or agents. Both report to the recorder in the same way.

use std::sync::atomic::AtomicBool;
use std::sync::mpsc::Receiver;
use std::sync::{Mutex, PoisonError};

use tally_agents::{Data, Playing, TrialStart};
use tally_trial::{LaneReport, TrialError};

use super::agents::Frame;
use super::driver::{Listener, LoadDriver};
use super::gateway::{AnswerStream, StreamEvent};

/// Senders with a fixed start time. Both methods run at the same time.
pub(crate) trait Senders: Sync {
    /// When the trial begins, a little ahead.
    fn zero(&self) -> TrialStart;
    /// Sends every request when it is due; returns when the last one is finished.
    fn send(&self, told: &dyn Listener) -> Result<Vec<LaneReport>, TrialError>;
    /// Forwards answers to the listener until `over` is set.
    fn hear(&self, told: &dyn Listener, over: &AtomicBool);
    /// Ends the load early once `interrupted` returns true; returns when all lanes have ended.
    fn end(&self, interrupted: &dyn Fn() -> bool, over: &AtomicBool);
    /// The senders whose reports are incomplete, each with the reason.
    fn lost(&self) -> Vec<String>;
}

/// Sends from this process, without agents.
pub(super) struct LocalSenders {
    driver: LoadDriver,
    zero: TrialStart,
    /// Closed when this is dropped.
    _stream: AnswerStream,
    answers: Mutex<Receiver<StreamEvent>>,
}

impl LocalSenders {
    /// Subscribes to the answers.
    pub(super) fn begin(driver: LoadDriver) -> Result<Self, String> {
        let (zero, stream, answers) = driver.begin()?;
        Ok(Self {
            driver,
            zero,
            _stream: stream,
            answers: Mutex::new(answers),
        })
    }
}

impl Senders for LocalSenders {
    fn zero(&self) -> TrialStart {
        self.zero
    }

    fn send(&self, told: &dyn Listener) -> Result<Vec<LaneReport>, TrialError> {
        self.driver.send(self.zero, told)
    }

    fn hear(&self, told: &dyn Listener, over: &AtomicBool) {
        let answers = self.answers.lock().unwrap_or_else(PoisonError::into_inner);
        self.driver.hear(&answers, over, told);
    }

    fn end(&self, interrupted: &dyn Fn() -> bool, over: &AtomicBool) {
        self.driver.end_lanes(self.zero, interrupted, over);
    }

    fn lost(&self) -> Vec<String> {
        Vec::new()
    }
}

impl Senders for Playing<'_> {
    fn zero(&self) -> TrialStart {
        self.zero()
    }

    fn send(&self, _told: &dyn Listener) -> Result<Vec<LaneReport>, TrialError> {
        Ok(self.reports())
    }

    fn hear(&self, told: &dyn Listener, over: &AtomicBool) {
        let pass_on = |data: &Data| {
            match Frame::read(data) {
                Some(Frame::Sent(sent)) => told.sent(&sent),
                Some(Frame::Answer(answer)) => told.answer(&answer),
                Some(Frame::Missed(dropped)) => told.missed(dropped),
                None => return false,
            }
            true
        };
        self.hear(&pass_on, over);
    }

    fn end(&self, interrupted: &dyn Fn() -> bool, over: &AtomicBool) {
        self.end(interrupted, over);
    }

    fn lost(&self) -> Vec<String> {
        self.lost()
    }
}
