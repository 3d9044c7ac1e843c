//! Draws a dependency cycle between transactions.
//!
//! Each transaction must precede the next, so no serial order exists. They are drawn as a column of boxes, with an
//! arrow from each to the next, and from the last back to the first.

use tally_history::Step;

use super::{HEIGHTS_FROM_CONTENT, LINE_HEIGHT, Svg, operation_label, wrap};
use crate::chart::{Chart, Drawing, Panel};
use crate::error::Error;

/// The left edge of the boxes, and the position of the arrows.
const BOX_X: i32 = 32;
const ARROW_X: i32 = 56;
/// The most lines in a box.
const MAX_LINES: usize = 12;

pub(super) fn draw(steps: &[Step]) -> Result<Chart, Error> {
    let panel = Panel::new("", HEIGHTS_FROM_CONTENT, |size| {
        Ok(drawing(steps, size.width as i32))
    })?;
    let description = "Each arrow leads to a transaction that must come later: it overwrote a write (ww), read a write (wr), \
        overwrote what was read (rw), or began after the commit (rt).";
    Ok(Chart::new(
        "Dependency cycle",
        description,
        vec![panel],
        Vec::new(),
    ))
}

/// Breaks the summary of a transaction into lines of at most `width` pixels, with a new line after each `; `. The split
/// is only layout: a summary in any other form is still wrapped and shown.
fn lay_out_summary(summary: &str, width: i32) -> Vec<String> {
    let mut lines: Vec<_> = summary.split("; ").flat_map(|line| wrap(line, width)).collect();
    if lines.len() > MAX_LINES {
        lines.splice(MAX_LINES - 1.., ["\u{2026}".to_owned()]);
    }
    lines
}

fn drawing(steps: &[Step], width: i32) -> Drawing {
    let mut svg = Svg::default();
    let mut y = 4;
    let box_width = (width - BOX_X - 4).min(420);
    for (index, step) in steps.iter().enumerate() {
        let Some(model) = &step.model else {
            continue;
        };
        let Some(dependency) = &model.dependency else {
            continue;
        };

        let lines = lay_out_summary(&model.summary, box_width - 24);

        let height = LINE_HEIGHT * (lines.len() as i32 + 1) + 12;
        svg.rect("v-box", BOX_X, y, box_width, height);
        let client = model.client.map(|client| format!(", client {client}"));
        svg.text(
            "v-name",
            BOX_X + 12,
            y + LINE_HEIGHT + 1,
            &(operation_label(step) + &client.unwrap_or_default()),
        );
        for (line, row) in lines.iter().zip(2..) {
            svg.text("v-text", BOX_X + 12, y + LINE_HEIGHT * row + 1, line);
        }
        y += height;

        let reason = wrap(&dependency.reason, width - ARROW_X - 44);
        svg.text("v-name", ARROW_X + 12, y + 26, &dependency.kind);
        for (line, row) in reason.iter().zip(0..) {
            svg.text("f-t", ARROW_X + 40, y + 26 + LINE_HEIGHT * row, line);
        }

        let arrow_length = LINE_HEIGHT * reason.len() as i32 + 28;
        // SVG path commands: a downward arrowhead or, after the last box, a line along the left edge up to the
        // first.
        let arrow_end = if index + 1 < steps.len() {
            "m-5 -8l5 8l5 -8".to_owned()
        } else {
            format!("H8V24H{BOX_X}m-8 -5l8 5l-8 5")
        };
        svg.path("v-arrow", &format!("M{ARROW_X} {y}v{arrow_length}{arrow_end}"));
        y += arrow_length;
    }
    svg.finish(width, y + 4)
}
