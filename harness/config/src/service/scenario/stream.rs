//! `stream`: where a response of server-sent events or JSON Lines ends.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tally_request::is_plain_text;

use crate::diagnose::Diagnostics;
use crate::keys;
use crate::keys::{DAY, Kind, Table};

keys! {
    /// The end of a stream: the first of these that is reached.
    #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
    pub struct Stream in "`stream`" {
        /// End after the event that contains this text: `[DONE]`, `event: message_stop`.
        last: Option<String>;
        /// End after this many events.
        events: Option<u32> = Kind::integer(1, 1_000_000_000);
        /// End this long after the request was sent. `timeout` then limits the silence in the stream, instead of its length.
        duration as "for": Option<Duration> = Kind::duration(1, DAY);
    } @instead {
        "until" => "use `last`, with a text of the last event: `last = \"[DONE]\"`",
    }
}

pub(super) fn read(table: &Table<Stream>, diagnostics: &mut Diagnostics) -> Stream {
    if !["last", "events", "for"].iter().any(|key| table.has(key)) {
        table.report_incomplete(
            "`stream` does not say where it ends",
            "add `last = \"[DONE]\"`, `events = 10` or `for = \"30s\"`",
            diagnostics,
        );
    }
    if table
        .keys
        .last
        .as_ref()
        .is_some_and(|text| text.trim().is_empty() || !is_plain_text(text))
    {
        table
            .invalid("last", "F0205", "`last` needs a fixed text", diagnostics)
            .label("here")
            .help("write a text that only the last event has, without placeholders");
    }
    table.keys.clone()
}
