//! The incidents of a trial, and their events.

use serde::{Deserialize, Serialize};
use tally_history::{TrialTime, Window};

use crate::unit;

/// One incident, as `results.json` stores it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Incident {
    /// What went wrong.
    pub kind: IncidentKind,
    /// The same in one clause.
    pub text: String,
    /// Whether it keeps the trial from passing.
    pub is_decisive: bool,
    /// When requests failed, or when the lost writes were acknowledged.
    pub span: Option<Window>,
    /// When an outage had to be over.
    pub deadline: Option<TrialTime>,
    /// When Tally went on sending after the load, to see an outage end.
    pub overtime: Option<Window>,
    /// What happened, in order of time.
    pub events: Vec<Event>,
    /// The paths of the logs, that of the most telling line first.
    pub logs: Vec<String>,
}

/// What went wrong.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum IncidentKind {
    /// Requests failed.
    Outage,
    /// Acknowledged writes were lost or corrupted.
    Loss,
    /// The trial failed for another reason.
    #[default]
    Failure,
}

/// Something that happened around an incident.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// When it first happened; none if that was before the load.
    pub at: Option<TrialTime>,
    /// When it last happened, if it repeated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<TrialTime>,
    /// What sort of event it is.
    pub kind: EventKind,
    /// The name of the fault or the node, `clients` or `Tally`.
    pub source: String,
    /// What happened, or the line of the log.
    pub text: String,
    /// Whether it is one of the few that are most likely to name the cause.
    pub is_telling: bool,
}

/// What sort of event something is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum EventKind {
    /// A fault took effect or ended.
    Fault,
    /// A process was started.
    Start,
    /// A process exited or was killed.
    Exit,
    /// A client saw an error.
    ClientError,
    /// The service wrote a line.
    Log,
    /// Anything else that Tally saw, such as a deadline passing.
    Note,
}

impl Event {
    /// An event that happened once, and is not telling.
    pub fn new(at: Option<TrialTime>, kind: EventKind, source: &str, text: impl Into<String>) -> Self {
        Self {
            at,
            until: None,
            kind,
            source: source.to_owned(),
            text: text.into(),
            is_telling: false,
        }
    }

    pub(crate) fn time(&self) -> String {
        self.at.map_or_else(|| "start-up".to_owned(), unit::moment)
    }
}

impl std::fmt::Display for Event {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // A bar sets the service's own words apart from Tally's, as in the output of Compose.
        let separator = if self.kind == EventKind::Log { " |" } else { ":" };
        write!(f, "{}  {}{separator} {}", self.time(), self.source, self.text)
    }
}

/// The message about a program's exit without the last lines of its log, which follow it.
pub fn without_log_lines(message: &str) -> &str {
    message.split("; its last lines").next().unwrap_or(message)
}

impl IncidentKind {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Outage => "outage",
            Self::Loss => "loss",
            Self::Failure => "failure",
        }
    }
}

impl Incident {
    pub(crate) fn telling_events(&self) -> impl Iterator<Item = &Event> {
        self.events.iter().filter(|event| event.is_telling)
    }
}
