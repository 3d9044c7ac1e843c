//! Trials side by side: a column for each, with the same plots over time and on the same scales.

use std::fmt::Write as _;

use super::plot::{Plot, Size};
use super::{Arrangement, Axis, Chart, Drawing, Error, LegendEntry, Line, Panel, Style, Timeline, values};
use crate::run_report::TrialReport;

/// In pixels: the narrowest column whose axes can be read, so that two fit on a phone, and the room for the heading of a plot.
const WIDTH: u32 = 230;
const HEADING_HEIGHT: u32 = 20;

/// What a row of plots shows. Its heading is written into the drawing as it is, so it is a constant.
#[derive(Clone, Copy, Debug)]
pub enum Measure {
    /// A number, on a linear scale.
    Count(&'static str),
    /// Nanoseconds, on a logarithmic scale.
    Time(&'static str),
}

/// One trial.
#[derive(Debug)]
pub struct Column<'a> {
    /// Its heading.
    pub label: &'a str,
    /// Gives the phases and the faults.
    pub trial: &'a TrialReport,
    /// The lines of each measure.
    pub plots: Vec<Vec<Line>>,
}

/// Fills `chart` with the columns, and adds the faults to its legend.
///
/// # Errors
/// If it cannot be drawn, which is a bug.
pub fn side_by_side(mut chart: Chart, measures: &[Measure], columns: &[Column<'_>]) -> Result<Chart, Error> {
    let lengths = columns
        .iter()
        .map(|column| column.trial.summary.seconds.len() as f64);
    let end = lengths.fold(1.0, f64::max);
    let width = WIDTH;
    let x = Axis::time(end, width as usize / 60);

    let mut rows = Vec::new();
    for (index, measure) in measures.iter().enumerate() {
        let all = columns
            .iter()
            .filter_map(|column| column.plots.get(index))
            .flat_map(|lines| values(lines));
        rows.push(match *measure {
            Measure::Count(heading) => (heading, 115, Axis::counts(all.fold(1.0, f64::max) * 1.05)),
            Measure::Time(heading) => (heading, 190, Axis::durations(all)),
        });
    }
    let label_width = rows.iter().map(|(_, _, y)| y.label_width()).max().unwrap_or(0);
    for (_, _, y) in &mut rows {
        y.pad_labels(label_width);
    }

    for column in columns {
        let time = timeline(column.trial, end);
        let mut drawing = Drawing {
            width,
            ..Drawing::default()
        };
        for ((heading, height, y), lines) in rows.iter().zip(&column.plots) {
            let plot = Plot {
                shaded: &time.unmeasured_spans,
                bands: &time.bands,
                ..Plot::new(
                    Size {
                        width,
                        height: *height,
                    },
                    &x,
                    y,
                    lines,
                )
            };
            drawing.height += HEADING_HEIGHT;
            // Writing to a string cannot fail.
            let _ = write!(
                drawing.body,
                r#"<g transform="translate(0 {})"><text class="f-t" y="-5" font-size="12">{heading}</text>{}</g>"#,
                drawing.height,
                plot.draw()?.body
            );
            drawing.height += height;
        }
        chart.panels.push(Panel {
            label: column.label.to_owned(),
            drawings: vec![drawing],
        });
    }

    if let Some(Column { trial, .. }) = columns.first() {
        let faults: Vec<String> = (1_u32..)
            .zip(&trial.faults)
            .map(|(number, fault)| format!("{number} {}", fault.name.replace('-', " ")))
            .collect();
        chart.legend.extend(
            (!faults.is_empty()).then(|| LegendEntry::line(Style::FaultRequested, &faults.join(", "))),
        );
        chart
            .legend
            .extend(timeline(trial, end).unmeasured_legend_entry());
    }
    Ok(chart.arranged(Arrangement::Columns))
}

/// Marks the start of each fault with its number in the legend. A column has no room for names.
fn timeline(trial: &TrialReport, end: f64) -> Timeline {
    let mut time = Timeline::until(Some(trial), end);
    for (number, band) in (1_u32..).zip(&mut time.bands) {
        (band.active, band.edges, band.label) = (None, Vec::new(), number.to_string());
    }
    time
}
