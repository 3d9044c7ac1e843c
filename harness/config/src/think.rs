//! `think`: a user's pause after a response.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::diagnose::Diagnostics;
use crate::keys::{CustomKind, DAY, Field, FromValue, Kind};
use crate::units::{duration, format_duration};

/// A think time, drawn uniformly from a range.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Think {
    /// The shortest.
    pub min: Duration,
    /// The longest.
    pub max: Duration,
}

impl Think {
    /// No pause.
    pub const NONE: Self = Self::fixed(Duration::ZERO);

    /// Always `time`.
    pub const fn fixed(time: Duration) -> Self {
        Self { min: time, max: time }
    }

    fn parse(text: &str) -> Option<Self> {
        let (min, max) = text.split_once("..").unwrap_or((text, text));
        Some(Self {
            min: duration(min.trim())?,
            max: duration(max.trim())?,
        })
    }
}

impl fmt::Display for Think {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format_duration(self.min))?;
        if self.max > self.min {
            write!(f, " to {}", format_duration(self.max))?;
        }
        Ok(())
    }
}

impl FromValue for Think {
    const KIND: Kind = Kind::Custom(&CustomKind {
        example: "\"1s..3s\"",
        words: &[],
        tables: &[],
        schema: |_| {
            let time = r"([0-9]+(\.[0-9]+)?(ns|us|ms|s|m|h))+";
            serde_json::json!({ "type": "string", "pattern": format!(r"^{time}( *\.\. *{time})?$") })
        },
    });

    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        let help = "write `250ms`, or a range with a unit at both ends: `1s..3s`";
        let think = field.quantity(Self::parse, "a duration", help, diagnostics)?;
        if think.min > think.max || think.max > Duration::from_millis(DAY) {
            return field.out_of_bounds("at most 24h, and the shorter duration first", diagnostics);
        }
        Some(think)
    }
}
