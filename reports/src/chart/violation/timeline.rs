//! Operations as bars in the tracks of their clients, in front of the faults.
//!
//! Operations take milliseconds and may be minutes apart, so events are evenly spaced in their order.

use tally_history::{FaultRecord, Step, TrialTime};

use super::{CHAR_WIDTH, Clock, HEIGHTS_FROM_CONTENT, LINE_HEIGHT, Svg, operation_label, wrap};
use crate::chart::faults::Band;
use crate::chart::{Chart, Drawing, LegendEntry, Panel, Style};
use crate::error::Error;
use crate::run_report::Violation;

const OPERATION: Style = Style::Series(0);
const BLAMED_OPERATION: Style = Style::Series(1);
const MAX_LABEL_LINES: usize = 6;
/// The most faults that are drawn.
const MAX_FAULTS: usize = 8;
/// Room above the tracks for the numbers of faults.
const TRACKS_TOP: i32 = 18;

struct Fault<'a> {
    /// Only its label and style are used, not its times.
    band: Band,
    name: &'a str,
    from: TrialTime,
    /// When it was healed, or `TrialTime::NEVER` if it never was.
    to: TrialTime,
}

struct Layout<'a> {
    /// Tracks in the order of their first operations.
    tracks: Vec<Vec<&'a Step>>,
    /// The operation whose result is impossible.
    blamed: Option<&'a Step>,
    faults: Vec<Fault<'a>>,
    /// All times, sorted.
    events: Vec<TrialTime>,
    clock: Clock,
}

fn client(step: &Step) -> Option<u64> {
    step.model.as_ref()?.client
}

pub(super) fn draw(violation: &Violation, faults: &[FaultRecord], clock: Clock) -> Result<Chart, Error> {
    let steps = &violation.evidence;
    let mut tracks = Vec::<Vec<&Step>>::new();
    for step in steps {
        // An operation without a client gets a track of its own.
        match tracks
            .iter_mut()
            .find(|track| client(step).is_some() && client(track[0]) == client(step))
        {
            Some(track) => track.push(step),
            None => tracks.push(vec![step]),
        }
    }

    let mut events: Vec<TrialTime> = steps
        .iter()
        .flat_map(|step| [step.sent, step.done])
        .flatten()
        .collect();
    let first_event = events.iter().copied().min();
    let last_event = events.iter().copied().max();

    // Only faults that overlap the operations in time are drawn.
    let faults = faults.iter().enumerate().filter_map(|(index, fault)| {
        let from = fault.effective.as_ref()?.at;
        let to = fault
            .healed
            .as_ref()
            .map_or(TrialTime::NEVER, |healed| healed.at.max(from));
        (from <= last_event? && first_event? <= to).then(|| Fault {
            band: Band::of(index, fault, 0.0),
            name: &fault.name,
            from,
            to,
        })
    });
    let faults: Vec<_> = faults.take(MAX_FAULTS).collect();
    events.extend(
        faults
            .iter()
            .flat_map(|fault| [fault.from, fault.to])
            .filter(|at| *at < TrialTime::NEVER),
    );
    events.sort_unstable();
    events.dedup();

    let mut legend = vec![
        LegendEntry::filled(OPERATION, "area", "operation, from request to response"),
        LegendEntry::filled(BLAMED_OPERATION, "area", "\u{2717} its result is impossible"),
    ];
    legend.extend(faults.iter().map(|fault| {
        LegendEntry::filled(
            fault.band.style(),
            "area",
            &format!("{} {}", fault.band.label, fault.name),
        )
    }));

    let blamed = steps.iter().rfind(|step| Some(step.op) == violation.request);
    let layout = Layout {
        tracks,
        blamed,
        faults,
        events,
        clock,
    };
    let panel = Panel::new(
        "",
        HEIGHTS_FROM_CONTENT,
        |size| Ok(layout.draw(size.width as i32)),
    )?;
    Ok(Chart::new(
        "Timeline",
        "Events are in the order of time, but not to scale.",
        vec![panel],
        legend,
    ))
}

impl Layout<'_> {
    fn label(&self, step: &Step) -> String {
        let mark = if self.blamed == Some(step) {
            "\u{2717} "
        } else {
            ""
        };
        match (&step.model, &step.key) {
            (Some(model), _) => {
                let node = model.node.as_ref().map(|node| format!(" (on {node})"));
                format!(
                    "{mark}{} {}{}",
                    operation_label(step),
                    model.summary,
                    node.unwrap_or_default()
                )
            }
            (None, Some(_)) => format!(
                "{mark}{}: {}",
                step.name(),
                step.value.as_deref().unwrap_or("nothing")
            ),
            (None, None) => format!("{mark}{}: {:.40}", step.name(), step.transcript.response),
        }
    }

    fn draw(&self, width: i32) -> Drawing {
        // Tracks of a consistency model have a name, which needs room.
        let left_margin = if self.tracks.iter().any(|track| track[0].model.is_some()) {
            76
        } else {
            4
        };
        // Each event gets an equal share of the width, and is drawn in the middle of it.
        let x_of = |at: TrialTime| {
            let place = self.events.partition_point(|event| *event < at) as i32;
            (left_margin + (width - left_margin) * (2 * place + 1) / (2 * self.events.len().max(1) as i32))
                .min(width - 4)
        };

        let mut foreground = Svg::default();
        let mut y = TRACKS_TOP;
        for track in &self.tracks {
            foreground.path("s-g", &format!("M0 {y}H{width}"));
            if let Some(client) = client(track[0]) {
                foreground.text("f-t", 0, y + LINE_HEIGHT, &format!("client {client}"));
            } else if track[0].model.is_some() {
                foreground.text("f-t", 0, y + LINE_HEIGHT, "final read");
            }
            for step in track {
                let from = x_of(step.sent.or(step.done).unwrap_or(TrialTime::START));
                // An operation that never completed runs to the right edge.
                let to = x_of(step.done.unwrap_or(TrialTime::NEVER));
                let lines = wrap(&self.label(step), width - left_margin - 4);
                let longest_line = lines
                    .iter()
                    .map(|line| line.chars().count() as i32)
                    .max()
                    .unwrap_or(0);
                for line in lines.iter().take(MAX_LABEL_LINES) {
                    y += LINE_HEIGHT;
                    foreground.text(
                        "v-text v-halo",
                        from.min(width - 4 - longest_line * CHAR_WIDTH),
                        y,
                        line,
                    );
                }
                let style = if self.blamed == Some(step) {
                    BLAMED_OPERATION
                } else {
                    OPERATION
                };
                foreground.rect(&style.fill_class(), from, y + 6, (to - from).max(4), 10);
                y += 24;
            }
        }

        let mut svg = Svg::default();
        let mut next_free_x = 0;
        for fault in &self.faults {
            let from = x_of(fault.from);
            svg.rect(
                &fault.band.style().fill_class(),
                from,
                TRACKS_TOP,
                (x_of(fault.to) - from).max(4),
                y - TRACKS_TOP,
            );
            svg.path("s-edge", &format!("M{from} {TRACKS_TOP}V{y}"));
            let label_width = (fault.band.label.len() as i32 + 1) * CHAR_WIDTH;
            let label_x = from.max(next_free_x).min(width - label_width);
            next_free_x = label_x + label_width;
            svg.text("f-t", label_x, TRACKS_TOP - 5, &fault.band.label);
        }

        // The time axis: a grid line for each event, and a label where there is room.
        svg.path("s-a", &format!("M0 {y}H{width}"));
        next_free_x = 0;
        for at in &self.events {
            svg.path("s-g", &format!("M{} {TRACKS_TOP}V{y}", x_of(*at)));
            let label = self.clock.show(*at);
            let half_width = label.len() as i32 * CHAR_WIDTH / 2;
            if x_of(*at) - half_width >= next_free_x && x_of(*at) + half_width <= width {
                svg.path("s-a", &format!("M{} {y}v4", x_of(*at)));
                svg.text("f-t v-middle", x_of(*at), y + LINE_HEIGHT, &label);
                next_free_x = x_of(*at) + half_width + CHAR_WIDTH;
            }
        }

        svg.0 += &foreground.0;
        svg.finish(width, y + LINE_HEIGHT + 6)
    }
}
