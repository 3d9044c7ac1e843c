//! The picture of a violation: a timeline of its operations, or their dependency cycle.

mod cycle;
mod timeline;

use tally_history::{FaultRecord, Step, TrialTime};

use super::{Chart, Drawing};
use crate::error::Error;
use crate::run_report::Violation;
use crate::table::sanitize;

/// The most operations in a picture.
const MAX_STEPS: usize = 20;
/// A generous width of a character, and the height of a line, in pixels.
const CHAR_WIDTH: i32 = 7;
const LINE_HEIGHT: i32 = 17;

/// The heights passed for a diagram, which ignores them and is as tall as its content.
const HEIGHTS_FROM_CONTENT: [u32; 2] = [0, 0];

/// What the times of operations are.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Clock {
    /// Nanoseconds.
    Time,
    /// Positions in a file.
    Position,
}

impl Clock {
    pub(crate) fn show(self, at: TrialTime) -> String {
        match self {
            Self::Time => format!("{:.4} s", at.as_secs_f64()),
            Self::Position => format!("event {}", at.0),
        }
    }
}

/// Draws a violation; none if its evidence is a single plain request, or has more than [`MAX_STEPS`] operations.
pub(crate) fn violation(
    violation: &Violation,
    faults: &[FaultRecord],
    clock: Clock,
) -> Result<Option<Chart>, Error> {
    let steps = &violation.evidence;
    let model = steps.first().and_then(|step| step.model.as_ref());
    let is_single_plain_request = model.is_none() && steps.len() < 2;
    if is_single_plain_request || steps.len() > MAX_STEPS {
        return Ok(None);
    }
    if model.is_some_and(|model| model.dependency.is_some()) {
        cycle::draw(steps).map(Some)
    } else {
        timeline::draw(violation, faults, clock).map(Some)
    }
}

/// As in the sentence of the violation: `T12`, `#12`.
fn operation_label(step: &Step) -> String {
    format!(
        "{}{}",
        if step.action == Step::TRANSACTION {
            'T'
        } else {
            '#'
        },
        step.op
    )
}

/// Breaks `text` at spaces into lines of at most `width` pixels. A longer word is cut.
fn wrap(text: &str, width: i32) -> Vec<String> {
    let columns = (width / CHAR_WIDTH) as usize;
    let mut lines = Vec::<String>::new();
    for word in text.split_whitespace() {
        let length = word.chars().count();
        match lines.last_mut() {
            Some(line) if line.chars().count() + length < columns => line.extend([" ", word]),
            _ if length > columns => lines.push(word.chars().take(columns - 1).chain(['\u{2026}']).collect()),
            _ => lines.push(word.to_owned()),
        }
    }
    lines
}

/// The elements of a diagram, whose classes are in the style sheet: `f-t` is a label, `s-g` a grid line and `s-a` an
/// axis, and those that start with `v-` are for violations.
#[derive(Default)]
struct Svg(String);

impl Svg {
    fn text(&mut self, class: &str, x: i32, y: i32, text: &str) {
        let text = sanitize(text)
            .replace('&', "&amp;")
            .replace('<', "&lt;")
            .replace('>', "&gt;");
        self.0 += &format!(r#"<text class="{class}" x="{x}" y="{y}" font-size="12">{text}</text>"#);
    }

    fn rect(&mut self, class: &str, x: i32, y: i32, width: i32, height: i32) {
        self.0 +=
            &format!(r#"<rect class="{class}" x="{x}" y="{y}" width="{width}" height="{height}" rx="3"/>"#);
    }

    fn path(&mut self, class: &str, commands: &str) {
        self.0 += &format!(r#"<path class="{class}" d="{commands}" fill="none"/>"#);
    }

    fn finish(self, width: i32, height: i32) -> Drawing {
        Drawing {
            width: width as u32,
            height: height as u32,
            body: self.0,
            ..Drawing::default()
        }
    }
}
