//! Charts of named rows: an estimate with its interval, or a bar of stages, one row per arm.

use plotters::backend::SVGBackend;
use plotters::chart::ChartBuilder;
use plotters::drawing::IntoDrawingArea;
use plotters::element::{Circle, PathElement, Rectangle};
use plotters::style::Color;

use super::axis::Axis;
use super::palette::{Style, with_classes};
use super::plot::{font, stroke};
use super::readout::Readout;
use super::{Drawing, Error, Panel, Size};

/// Pixels of one row.
const ROW_HEIGHT: u32 = 26;
/// Pixels below and around the rows.
const FRAME_HEIGHT: u32 = 44;
/// Maximum length of a name, in wide and in narrow windows.
const MAX_NAME_CHARS: [usize; 2] = [28, 14];

/// One row.
#[derive(Clone, Debug, Default)]
pub struct Row {
    /// Its label.
    pub name: String,
    /// A line from one value to another, with the dot on it.
    pub interval: Option<(f64, f64)>,
    /// Single values.
    pub dots: Vec<(f64, Style)>,
    /// Bars side by side, each as its start, its end and its style.
    pub bars: Vec<(f64, f64, Style)>,
}

/// Rows over one axis.
#[derive(Debug)]
pub struct Rows<'a> {
    /// From top to bottom.
    pub rows: &'a [Row],
    /// The axis for a wide and for a narrow window.
    pub x: [&'a Axis; 2],
    /// Shaded from one value to another.
    pub shaded: Option<(f64, f64)>,
    /// A line from top to bottom.
    pub vertical_line: Option<f64>,
}

/// Truncates `text` to `max_chars` characters; the last is an ellipsis if it was longer.
fn truncated(text: &str, max_chars: usize) -> String {
    let text = crate::table::sanitize(text);
    if text.chars().count() <= max_chars {
        return text;
    }
    let kept: String = text.chars().take(max_chars - 1).collect();
    kept + "\u{2026}"
}

impl Rows<'_> {
    /// Draws them in both sizes.
    ///
    /// # Errors
    /// If they cannot be drawn, which is a bug.
    pub fn panel(&self, label: &str) -> Result<Panel, Error> {
        Panel::new(
            label,
            [self.rows.len() as u32 * ROW_HEIGHT + FRAME_HEIGHT; 2],
            |size| self.draw(size),
        )
    }

    fn draw(&self, size: Size) -> Result<Drawing, Error> {
        // Pairs hold the value for a wide window first.
        let size_index = usize::from(size.is_narrow());
        let x = self.x[size_index];
        let short_name = |row: &Row| truncated(&row.name, MAX_NAME_CHARS[size_index]);
        let y = Axis::names(self.rows.iter().map(short_name));

        let mut svg = String::new();
        let edges = {
            let root = SVGBackend::with_string(&mut svg, (size.width, size.height)).into_drawing_area();
            let mut chart = ChartBuilder::on(&root)
                .margin_top(8)
                .margin_right(24)
                .x_label_area_size(24)
                .y_label_area_size(y.label_width() + 12)
                .build_cartesian_2d(x.clone(), y.clone())?;
            chart
                .configure_mesh()
                .axis_style(Style::Axis.color())
                .bold_line_style(Style::Grid.color())
                .light_line_style(Style::Grid.color().mix(0.0))
                .disable_y_mesh()
                .label_style(font())
                .set_all_tick_mark_size(4)
                .draw()?;

            let shaded = self.shaded.and_then(|(from, to)| x.place(from).zip(x.place(to)));
            chart.draw_series(shaded.map(|(from, to)| {
                Rectangle::new([(from, y.from), (to, y.to)], Style::Shaded.color().filled())
            }))?;
            let upright = self.vertical_line.and_then(|at| x.place(at));
            chart.draw_series(
                upright.map(|at| PathElement::new([(at, y.from), (at, y.to)], stroke(Style::FaultEdge))),
            )?;

            for (place, row) in y.places().zip(self.rows) {
                chart.draw_series(row.bars.iter().filter_map(|(from, to, style)| {
                    let from = x.place(*from)?;
                    let to = x.place(*to)?;
                    // A fault fills the whole track, so that it shows behind other bars.
                    let half_height = if matches!(style, Style::Band(_)) {
                        0.48
                    } else {
                        0.3
                    };
                    Some(Rectangle::new(
                        [(from, place - half_height), (to, place + half_height)],
                        style.color().filled(),
                    ))
                }))?;

                let interval = row
                    .interval
                    .and_then(|(low, high)| x.place(low).zip(x.place(high)));
                chart.draw_series(interval.into_iter().flat_map(|(low, high)| {
                    let end_caps = [low, high].map(|end| [(end, place - 0.2), (end, place + 0.2)]);
                    [[(low, place), (high, place)], end_caps[0], end_caps[1]]
                        .map(|path| PathElement::new(path, stroke(Style::Series(5))))
                }))?;
                chart.draw_series(row.dots.iter().filter_map(|(at, style)| {
                    Some(Circle::new((x.place(*at)?, place), 4, style.color().filled()))
                }))?;
            }

            root.present()?;
            chart.plotting_area().get_pixel_range().0
        };

        Ok(Drawing {
            width: size.width,
            height: size.height,
            body: with_classes(&svg),
            edges: [edges.start, edges.end],
            // The readout is stored once per panel, with its narrow drawing. It has times, but no values.
            readout: (size.is_narrow() && x.is_time()).then(|| Readout::new(x, &y, &[], &[])),
        })
    }
}
