//! What an export says about its run, so that checking it gives the verdict of that run.

use serde::{Deserialize, Serialize};

use super::events::{Event, Events};
use crate::AnyModel;

/// The function of the event that carries an [`Origin`]. That event is the first of an export. It belongs to the
/// nemesis, so other checkers ignore it.
pub(super) const FUNCTION: &str = "tally/run";

/// A longer first event is not an origin, and is not worth reading twice.
const MAX_ORIGIN_BYTES: usize = 1 << 20;

/// What the operations of a run do not show.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    /// The model, with what the service promised.
    pub model: AnyModel,
    /// Why the run could not tell.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub doubt: Option<Reservation>,
}

/// Why a history without violations proves nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reservation {
    /// What happened.
    pub cause: String,
    /// What to do about it.
    pub remedy: String,
    /// Whether responses may have been misread, so that violations prove nothing either.
    #[serde(rename = "misread?", default)]
    pub is_misread: bool,
}

impl Origin {
    /// Reads the origin from the first event of `text`. None unless Tally exported the file.
    pub fn of(text: &str) -> Option<Self> {
        let start = &text[..text.floor_char_boundary(MAX_ORIGIN_BYTES)];
        let first_event = Events::new(start).next()?.ok()?;
        Self::from_event(&first_event)?.ok()
    }

    /// None if `event` does not carry an origin, and an error if it carries a damaged one.
    pub(super) fn from_event(event: &Event) -> Option<Result<Self, String>> {
        let is_nemesis = event.process.is_none();
        (is_nemesis && event.function == FUNCTION).then(|| {
            Self::deserialize(&event.value).map_err(|error| {
                format!(
                    "the description of the run is damaged: {:.200}",
                    error.to_string()
                )
            })
        })
    }
}
