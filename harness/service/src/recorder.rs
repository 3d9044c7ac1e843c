//! Records how each request ended, and remembers what was acknowledged.

use std::sync::{Mutex, PoisonError};

use tally_capture::{Asked, CaptureError, Fate, Kept, TrialWriter};

use crate::questions::RequestPosition;

/// The trial's request counts so far.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Counts {
    /// Handed to the kernel.
    pub(crate) sent: u64,
    /// Answered, and the answer passed its checks.
    pub(crate) acknowledged: u64,
    /// Certainly refused.
    pub(crate) refused: u64,
    /// Answered with what did not pass a check.
    pub(crate) unmet: u64,
}

/// An acknowledged request that will be asked for again.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Owed {
    pub(crate) which: RequestPosition,
    /// Its index in the order of acknowledgement.
    pub(crate) place: u32,
    /// When it was acknowledged.
    pub(crate) at: u64,
    /// When it was last found as acknowledged; 0 if it was not asked for yet.
    pub(crate) seen: u64,
    /// It was asked for after a fault, and was not as acknowledged.
    pub(crate) missed: bool,
}

/// The recorder of one trial, shared by the threads that receive answers.
#[derive(Debug)]
pub(crate) struct Recorder {
    table: Mutex<Table>,
}

#[derive(Debug)]
struct Table {
    writer: TrialWriter,
    owed: Vec<Owed>,
    /// The values captured from the answers, by index; empty if nothing is captured.
    captured: Vec<Box<str>>,
    counts: Counts,
    trouble: Option<CaptureError>,
}

impl Recorder {
    pub(crate) fn new(writer: TrialWriter) -> Self {
        Self {
            table: Mutex::new(Table {
                writer,
                owed: Vec::new(),
                captured: Vec::new(),
                counts: Counts::default(),
                trouble: None,
            }),
        }
    }

    fn with<T>(&self, act: impl FnOnce(&mut Table) -> T) -> T {
        act(&mut self.table.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Gives access to the writer; the first error is reported at the end.
    pub(crate) fn write(&self, act: impl FnOnce(&mut TrialWriter) -> tally_capture::Result<()>) {
        self.with(|table| table.write(act));
    }

    /// Records a finished request and the value captured from its answer.
    pub(crate) fn asked(&self, which: RequestPosition, asked: Asked, captured: String) {
        self.with(|table| {
            let counts = &mut table.counts;
            counts.sent += u64::from(asked.sent.is_some());
            counts.acknowledged += u64::from(asked.fate == Fate::Ok);
            counts.refused += u64::from(asked.fate == Fate::Fail && asked.sent.is_some());
            counts.unmet += u64::from(asked.unmet.is_some());
            if asked.owed {
                let place = table.owed.len() as u32;
                if !captured.is_empty() {
                    table.captured.resize(place as usize, Box::default());
                    table.captured.push(captured.into_boxed_str());
                }
                table.owed.push(Owed {
                    which,
                    place,
                    at: asked.done.unwrap_or_default(),
                    seen: 0,
                    missed: false,
                });
            }
            table.write(|writer| writer.asked(asked));
        });
    }

    /// The latest acknowledged requests that were not missed yet, the newest first, at most so many.
    pub(crate) fn latest(&self, most: usize) -> Vec<Owed> {
        self.with(|table| {
            let there = table.owed.iter().rev().filter(|one| !one.missed);
            there.take(most).copied().collect()
        })
    }

    /// Takes all acknowledged requests out of the recorder.
    pub(crate) fn all_owed(&self) -> Vec<Owed> {
        self.with(|table| std::mem::take(&mut table.owed))
    }

    /// The value captured from an acknowledged request's answer.
    pub(crate) fn captured(&self, one: Owed) -> Box<str> {
        self.with(|table| {
            table
                .captured
                .get(one.place as usize)
                .cloned()
                .unwrap_or_default()
        })
    }

    /// Updates the stored state of an acknowledged request.
    pub(crate) fn remember(&self, one: Owed, change: impl FnOnce(&mut Owed)) {
        self.with(|table| table.owed.get_mut(one.place as usize).map(change));
    }

    /// Records the result of a read-back.
    pub(crate) fn kept(&self, kept: Kept) {
        self.write(|writer| writer.kept(kept));
    }

    pub(crate) fn counts(&self) -> Counts {
        self.with(|table| table.counts)
    }

    /// Makes the trial durable.
    pub(crate) fn finish(self) -> tally_capture::Result<()> {
        let table = self.table.into_inner().unwrap_or_else(PoisonError::into_inner);
        match table.trouble {
            Some(error) => Err(error),
            None => table.writer.finish().map(drop),
        }
    }
}

impl Table {
    fn write(&mut self, act: impl FnOnce(&mut TrialWriter) -> tally_capture::Result<()>) {
        if let Err(error) = act(&mut self.writer) {
            self.trouble.get_or_insert(error);
        }
    }
}
