//! The parser of `history.jsonl.zst`.
//!
//! Each line is an object with one key, its kind: `asked` for a request, `kept` for a read-back, `extra` for a request outside
//! the schedule, or a kind of a plug-in.

use std::any::Any;
use std::path::Path;

use serde::Deserialize;

use crate::error::{HistoryError, Result};
use crate::extra_request::{ExtraRequest, Purpose};
use crate::frame::{FrameDecoder, FrameReader, Tail, parse_line, split_lines};
use crate::op::{PlainReader, RequestRecord};
use crate::plugin::{Plugin, PluginLine};
use crate::read_back::ReadBack;

/// One line of the history.
#[derive(Clone, Copy, Debug)]
pub enum Line<'a> {
    /// A request and its completion.
    Request(&'a RequestRecord),
    /// The read-back of an acknowledged write.
    ReadBack(&'a ReadBack),
    /// A request outside the schedule.
    Extra(&'a ExtraRequest),
    /// A line that a plug-in has parsed; see [`Line::downcast`].
    Plugin(&'a dyn PluginLine),
}

impl<'a> Line<'a> {
    /// Turns a request of the overtime, which is sent after the load to see an outage end, into an ordinary request,
    /// since it changes the service's data like any other. Other lines stay as they are.
    pub const fn overtime_as_request(self) -> Self {
        match self {
            Self::Extra(ExtraRequest {
                purpose: Purpose::Recovery,
                request,
            }) => Self::Request(request),
            other => other,
        }
    }

    /// The line as a plug-in's type, if it is one.
    pub fn downcast<T: PluginLine>(self) -> Option<&'a T> {
        match self {
            Self::Plugin(line) => (line as &dyn Any).downcast_ref(),
            Self::Request(_) | Self::ReadBack(_) | Self::Extra(_) => None,
        }
    }
}

/// The harness's own kinds of line, under their stored keys.
#[derive(Deserialize)]
enum Tagged {
    #[serde(rename = "asked")]
    Request(RequestRecord),
    #[serde(rename = "kept")]
    ReadBack(ReadBack),
    #[serde(rename = "extra")]
    Extra(ExtraRequest),
}

/// Passes every line of a history to `each`, in file order, and returns how the file ended. The trial may still be running.
///
/// # Errors
/// If the file cannot be read, is damaged, or has a kind of line that none of `plugins` knows.
pub fn read_history(path: &Path, plugins: &[&dyn Plugin], mut each: impl FnMut(Line<'_>)) -> Result<Tail> {
    let mut frames = FrameReader::open(path)?;
    let mut decoder = FrameDecoder::new()?;
    let mut fast_path = PlainReader::default();
    while let Some(frame) = frames.next_frame()? {
        for text in split_lines(decoder.text(&frame, path)?) {
            if let Some(record) = fast_path.read(text) {
                each(Line::Request(record));
                continue;
            }

            // The kind is the first quoted string. A line without one goes to `parse_line`, which reports the damage.
            let kind = text.split(|byte| *byte == b'"').nth(1).unwrap_or_default();
            let kind = std::str::from_utf8(kind).unwrap_or_default();
            if matches!(kind, "asked" | "kept" | "extra" | "") {
                match parse_line(text, &frame, path)? {
                    Tagged::Request(record) => each(Line::Request(&record)),
                    Tagged::ReadBack(read) => each(Line::ReadBack(&read)),
                    Tagged::Extra(extra) => each(Line::Extra(&extra)),
                }
                continue;
            }

            let owner = plugins.iter().find(|plugin| plugin.line_kinds().contains(&kind));
            let owner = owner.ok_or_else(|| HistoryError::UnknownLine {
                path: path.to_owned(),
                // In a damaged file, the kind can be of any length.
                kind: kind.chars().take(40).collect(),
            })?;
            let line = owner.parse(text).map_err(|error| frame.damaged(path, error))?;
            each(Line::Plugin(&*line));
        }
    }
    Ok(frames.tail())
}
