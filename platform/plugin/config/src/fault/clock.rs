//! `clock`: skews the wall clock of the platform's control plane.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tally_config::{DAY, Diagnostics, FaultFamily, FaultTable, Key, format_duration, keys, parse_duration};
use tally_core::{Built, Capabilities, Capability, FaultAction, Injection, KindInfo};

pub(super) const CLOCK: Capability = Capability::Plugin("clock");

keys! {
    struct Keys in "[[fault]]" {
        /// clock: how far the clock is ahead, `1h`, or behind, `-1h`; at most a day.
        offset: Option<String>;
    }
}

/// The fault `clock`.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Clock {
    /// How many milliseconds the clock is ahead; behind, if negative.
    pub ahead: i64,
}

impl FaultFamily for Clock {
    const KINDS: &[KindInfo] = &[KindInfo::new(
        "clock",
        CLOCK,
        "The platform's control plane is restarted with a wall clock that is off by `offset`, and again with the right one at the end.",
    )];
    const KEYS: &[Key] = Keys::SECTION.keys;

    fn parse(fault: &FaultTable<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        const HELP: &str =
            "write how far the clock is ahead or behind: `offset = \"1h\"`, `offset = \"-1h\"`";
        fault.require("offset", HELP, diagnostics);
        let text = Keys::read(fault, diagnostics)?.offset?;
        let (sign, magnitude) = match text.strip_prefix('-') {
            Some(magnitude) => (-1, magnitude),
            None => (1, text.as_str()),
        };
        let millis = parse_duration(magnitude).map(|magnitude| magnitude.as_millis());
        let millis = millis.filter(|millis| (1_000..=DAY.into()).contains(millis));
        if millis.is_none() {
            let message = format!(
                "a clock cannot be off by `{}`: the range is 1s to 24h",
                text.escape_debug()
            );
            fault
                .invalid("offset", "F0205", message, diagnostics)
                .label("out of bounds")
                .help(HELP);
        }
        Some(Self {
            ahead: sign * millis? as i64,
        })
    }
}

impl FaultAction for Clock {
    fn info(&self) -> KindInfo {
        Self::KINDS[0]
    }

    fn build<'a>(&self, capabilities: &'a Capabilities<'_>, injection: Injection<'a>) -> Built<'a> {
        capabilities.build_plugin_fault(self, injection)
    }

    fn details(&self) -> String {
        let direction = if self.ahead < 0 { "behind" } else { "ahead" };
        format!(
            "{} {direction}",
            format_duration(Duration::from_millis(self.ahead.unsigned_abs()))
        )
    }
}
