//! The data that an analysis keeps of a request: five numbers and how it ended. Read without allocating memory.

use serde::de::IgnoredAny;

use crate::op::{Cause, Outcome};
use crate::platform::Times;
use crate::summary::Counts;

/// A request sent later than this after it was due counts as late, in nanoseconds.
const LATE: u64 = 5_000_000;

/// How a request ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum End {
    Dropped,
    Refused,
    Answered,
    Failed,
    DeadLettered,
    Unanswered,
    /// Tally could not decode or evaluate the response.
    Undecided,
    /// It was in flight when Tally stopped the load.
    Stopped,
}

/// One request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Row {
    pub(crate) intended: u64,
    /// `u64::MAX` stands for none in the next three.
    pub(crate) lag: u64,
    pub(crate) first_byte: u64,
    pub(crate) latency: u64,
    pub(crate) end: End,
    pub(crate) accepted: bool,
    pub(crate) retried: bool,
}

/// A line of the history, everything else in it skipped.
#[derive(serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Line {
    Op(Times),
    Read(IgnoredAny),
    Stray(IgnoredAny),
    Asked(Exchanged),
    Kept(IgnoredAny),
}

/// The fields of a `RequestRecord` that metrics need.
#[derive(serde::Deserialize)]
pub(crate) struct Exchanged {
    pub(crate) intended: u64,
    #[serde(default)]
    sent: Option<u64>,
    #[serde(default)]
    first_byte: Option<u64>,
    #[serde(default)]
    done: Option<u64>,
    fate: Outcome,
    #[serde(default)]
    cause: Option<Cause>,
    status: u16,
    #[serde(default)]
    code: Option<String>,
    attempts: u32,
    #[serde(default)]
    pub(crate) resent: u32,
    #[serde(default)]
    unmet: Option<String>,
}

impl Exchanged {
    /// Why it failed, with the status, gRPC code or check that tells failures of one cause apart.
    pub(crate) fn failure(self) -> Option<(Cause, String)> {
        let cause = self.cause?;
        let detail = match cause {
            Cause::Status => self.code.unwrap_or_else(|| self.status.to_string()),
            Cause::Check => self.unmet.unwrap_or_default(),
            _ => String::new(),
        };
        Some((cause, detail))
    }
}

/// The time from `earlier` to `later`; `u64::MAX` if either is missing.
pub(crate) fn since(later: Option<u64>, earlier: Option<u64>) -> u64 {
    match (later, earlier) {
        (Some(later), Some(earlier)) => later.saturating_sub(earlier),
        _ => u64::MAX,
    }
}

impl Row {
    pub(crate) fn of_service(asked: &Exchanged) -> Self {
        let end = match asked.fate {
            _ if asked.sent.is_none() => End::Dropped,
            _ if asked.cause == Some(Cause::Undecided) => End::Undecided,
            _ if asked.cause == Some(Cause::Stopped) => End::Stopped,
            Outcome::Ok => End::Answered,
            Outcome::Fail => End::Refused,
            Outcome::Unknown if asked.status == 0 => End::Unanswered,
            Outcome::Unknown => End::Failed,
        };
        Self {
            intended: asked.intended,
            lag: since(asked.sent, Some(asked.intended)),
            first_byte: since(asked.first_byte, asked.sent),
            latency: since(asked.done, Some(asked.intended)),
            end,
            accepted: asked.fate == Outcome::Ok,
            retried: asked.attempts > asked.resent + 1,
        }
    }

    pub(crate) fn count(&self, counts: &mut Counts) {
        let sent = self.lag != u64::MAX;
        let answered = self.end == End::Answered;
        counts.offered += 1;
        counts.sent += u64::from(sent);
        counts.late += u64::from(sent && self.lag > LATE);
        counts.dropped += u64::from(!sent);
        counts.refused += u64::from(self.end == End::Refused);
        counts.accepted += u64::from(self.accepted);
        counts.answered += u64::from(answered);
        counts.failed += u64::from(matches!(self.end, End::Failed | End::DeadLettered));
        counts.dead_lettered += u64::from(self.end == End::DeadLettered);
        counts.timeout += u64::from(matches!(self.end, End::Unanswered | End::Stopped));
        counts.undecided += u64::from(self.end == End::Undecided);
        counts.recovered += u64::from(answered && self.retried);
    }
}
