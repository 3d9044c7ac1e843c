//! The fault that skews a clock of Tally's own platform: its keys, help texts and type.

use serde::{Deserialize, Serialize};
use tally_history::Subject;

use super::Family;
use crate::FaultKind;
use crate::diagnose::Diagnostics;
use crate::keys::DAY;
use crate::keys::Reader;
use crate::keys::{Key, Kind, Word, optional};
use crate::units;

/// The kind's name and help text.
const CLOCK: Word = (
    "clock",
    "The control plane is started again with a wall clock that is wrong by `offset`, and once more with the right one at the end.",
);

/// Its keys.
const KEYS: &[Key] = &[optional(
    "offset",
    Kind::Text,
    "clock: how far it is ahead, `1h`, or behind, `-1h`; at most a day.",
)];

/// How far a clock is ahead.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Clock {
    /// Milliseconds; behind, if negative.
    pub ahead: i64,
}

impl Family for Clock {
    const KINDS: &[Word] = &[CLOCK];
    const KEYS: &[Key] = KEYS;
    const NEEDS_THIS_MACHINE: bool = true;

    fn hits(_: &str, subject: Subject) -> bool {
        subject == Subject::Platform
    }

    fn read(reader: &Reader, _: &str, _: Subject, diagnostics: &mut Diagnostics) -> Option<FaultKind> {
        const HELP: &str =
            "write how far the clock is ahead or behind: `offset = \"1h\"`, `offset = \"-1h\"`";
        if !reader.has("offset") {
            diagnostics
                .at(
                    &reader.place,
                    "F0202",
                    "`offset` is missing for `kind = \"clock\"`",
                )
                .label("in this table")
                .help(HELP);
        }
        let text = &*reader.get::<String>("offset", diagnostics)?;
        let size = units::duration(text.strip_prefix('-').unwrap_or(text));
        let millis = size.and_then(|size| i64::try_from(size.as_millis()).ok());
        let millis = millis.filter(|millis| (1_000..=DAY as i64).contains(millis));
        if millis.is_none() {
            diagnostics
                .at(
                    &reader.place_of("offset"),
                    "F0205",
                    format!(
                        "a clock cannot be wrong by `{}`: from 1s to 24h it can",
                        text.escape_debug()
                    ),
                )
                .label("out of bounds")
                .help(HELP);
        }
        let ahead = if text.starts_with('-') { -millis? } else { millis? };
        Some(FaultKind::Clock(Self { ahead }))
    }

    fn kind(&self) -> &'static str {
        CLOCK.0
    }

    fn says(&self) -> String {
        let seconds = self.ahead as f64 / 1e3;
        let side = if self.ahead < 0 { "behind" } else { "ahead" };
        format!("{} {side}", units::say_seconds(seconds.abs()))
    }
}
