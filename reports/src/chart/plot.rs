//! Draws a plot of lines: the background, grid, axes, lines and marks, and the numbers of the faults above it.

use plotters::backend::SVGBackend;
use plotters::chart::{ChartBuilder, ChartContext};
use plotters::coord::Shift;
use plotters::coord::cartesian::Cartesian2d;
use plotters::drawing::{DrawingArea, IntoDrawingArea};
use plotters::element::{Circle, PathElement, Rectangle, Text, TriangleMarker};
use plotters::style::{Color, IntoFont, ShapeStyle, TextStyle};

use super::axis::Axis;
use super::faults::Band;
use super::line::{Line, Mark, Point, thin};
use super::palette::{Style, with_classes};
use super::readout::Readout;
use super::{Drawing, Error, Panel};

type Context<'a, 'b> = ChartContext<'a, SVGBackend<'b>, Cartesian2d<Axis, Axis>>;
type Root<'b> = DrawingArea<SVGBackend<'b>, Shift>;

/// Font size; plotters divides by 1.24, so this comes out as 12 pixels.
const FONT_SIZE: f64 = 12.0 * 1.24;
/// Room above for the numbers of faults.
const FAULT_LABEL_HEIGHT: u32 = 18;

/// How large a drawing is, in pixels at its natural size.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Size {
    pub(crate) width: u32,
    pub(crate) height: u32,
}

impl Size {
    /// The size for desktop windows.
    pub(crate) const fn wide(height: u32) -> Self {
        Self { width: 960, height }
    }

    /// The size for phones.
    pub(crate) const fn narrow(height: u32) -> Self {
        Self { width: 380, height }
    }

    pub(crate) const fn is_narrow(self) -> bool {
        self.width < 600
    }

    /// Most steps of a time axis.
    pub(crate) const fn time_ticks(self) -> usize {
        if self.is_narrow() { 4 } else { 10 }
    }

    /// Groups that a line is thinned to: each keeps two points, so there is a point for every two pixels.
    const fn thinning_groups(self) -> usize {
        (self.width / 4) as usize
    }
}

/// A drawing to be made.
#[derive(Debug)]
pub(crate) struct Plot<'a> {
    pub(crate) size: Size,
    pub(crate) x: &'a Axis,
    pub(crate) y: &'a Axis,
    /// Ranges of the x axis that are shaded, such as warm-up and drain.
    pub(crate) shaded: &'a [(f64, f64)],
    /// The periods of faults.
    pub(crate) bands: &'a [Band],
    pub(crate) lines: &'a [Line],
    pub(crate) marks: &'a [Mark],
    /// A limit across the chart.
    pub(crate) limit: Option<f64>,
}

/// A small panel of `lines` over `end` seconds, for [`Arrangement::Multiples`](super::Arrangement::Multiples).
///
/// # Errors
/// If it cannot be drawn, which is a bug.
pub fn small_panel(label: &str, end: f64, y: &Axis, lines: &[Line]) -> Result<Panel, Error> {
    let size = Size::narrow(130);
    let drawing = Plot::new(size, &Axis::time(end, size.time_ticks()), y, lines).draw()?;
    Ok(Panel {
        label: label.to_owned(),
        drawings: vec![drawing],
    })
}

impl<'a> Plot<'a> {
    /// Only lines.
    pub(crate) const fn new(size: Size, x: &'a Axis, y: &'a Axis, lines: &'a [Line]) -> Self {
        Self {
            size,
            x,
            y,
            shaded: &[],
            bands: &[],
            lines,
            marks: &[],
            limit: None,
        }
    }

    pub(crate) fn draw(&self) -> Result<Drawing, Error> {
        let mut svg = String::new();
        // The backend borrows `svg` until the end of this block.
        let edges = {
            let root =
                SVGBackend::with_string(&mut svg, (self.size.width, self.size.height)).into_drawing_area();
            let mut chart = ChartBuilder::on(&root)
                .margin_top(if self.bands.is_empty() {
                    8
                } else {
                    FAULT_LABEL_HEIGHT
                })
                .margin_right(24)
                .x_label_area_size(24)
                .y_label_area_size(self.y.label_width() + 12)
                .build_cartesian_2d(self.x.clone(), self.y.clone())?;
            Self::draw_axes_and_grid(&mut chart)?;
            self.draw_background(&mut chart)?;
            for line in self.lines {
                self.draw_line(&mut chart, line)?;
            }
            self.draw_limit_and_marks(&mut chart)?;
            self.draw_fault_numbers(&root, &chart)?;
            root.present()?;
            chart.plotting_area().get_pixel_range().0
        };
        Ok(Drawing {
            width: self.size.width,
            height: self.size.height,
            body: with_classes(&svg),
            edges: [edges.start, edges.end],
            // The pointer's values are stored once per panel, with its narrow drawing.
            readout: self
                .size
                .is_narrow()
                .then(|| Readout::new(self.x, self.y, self.lines, self.marks)),
        })
    }

    fn draw_axes_and_grid(chart: &mut Context) -> Result<(), Error> {
        chart
            .configure_mesh()
            .axis_style(Style::Axis.color())
            .bold_line_style(Style::Grid.color())
            .light_line_style(Style::Grid.color().mix(0.0))
            .disable_x_mesh()
            .label_style(font())
            .set_all_tick_mark_size(4)
            .draw()?;
        Ok(())
    }

    /// What was not measured, and the windows of the faults.
    fn draw_background(&self, chart: &mut Context) -> Result<(), Error> {
        let bottom = self.y.from;
        let top = self.y.to;
        let filled = |style: Style, from: f64, to: f64| {
            let from = self.x.place(from)?;
            let to = self.x.place(to)?;
            (from < to).then(|| Rectangle::new([(from, bottom), (to, top)], style.color().filled()))
        };
        chart.draw_series(
            self.shaded
                .iter()
                .filter_map(|(from, to)| filled(Style::Shaded, *from, *to)),
        )?;
        chart.draw_series(self.bands.iter().filter_map(|band| {
            let (from, to) = band.active?;
            filled(band.style(), from, to)
        }))?;
        let vertical_line = |style: Style, at: f64| {
            let at = self.x.place(at)?;
            Some(PathElement::new([(at, bottom), (at, top)], stroke(style)))
        };
        chart.draw_series(self.bands.iter().flat_map(|band| {
            let requested = vertical_line(Style::FaultRequested, band.requested);
            let edges = band
                .edges
                .iter()
                .filter_map(|at| vertical_line(Style::FaultEdge, *at));
            requested.into_iter().chain(edges).collect::<Vec<_>>()
        }))?;
        Ok(())
    }

    fn draw_line(&self, chart: &mut Context, line: &Line) -> Result<(), Error> {
        let points = thin(&line.points, self.size.thinning_groups());
        let points = if line.is_stepped { stairs(&points) } else { points };
        let placed = |point: &Point| Some((self.x.place(point.0)?, self.y.place(point.1?)?));
        let segments: Vec<Vec<(f64, f64)>> = points
            .split(|point| placed(point).is_none())
            .map(|segment| segment.iter().filter_map(placed).collect())
            .collect();
        // A point between two gaps has no length, so it would not be seen as a line.
        let is_single_point = |segment: &&Vec<(f64, f64)>| segment.len() == 1;
        chart.draw_series(
            segments
                .iter()
                .filter(is_single_point)
                .map(|segment| Circle::new(segment[0], 2, line.style.color().filled())),
        )?;
        chart.draw_series(
            segments
                .iter()
                .filter(|segment| segment.len() > 1)
                .map(|segment| PathElement::new(segment.clone(), stroke(line.style))),
        )?;
        Ok(())
    }

    /// The limit and the marks, over the lines.
    fn draw_limit_and_marks(&self, chart: &mut Context) -> Result<(), Error> {
        if let Some(level) = self.limit.and_then(|level| self.y.place(level)) {
            let across = [(self.x.from, level), (self.x.to, level)];
            chart.draw_series([PathElement::new(across, stroke(Style::Limit))])?;
        }
        let place = |mark: &Mark| Some((self.x.place(mark.at)?, self.y.place(mark.value)?));
        let marks_of = |style: Style| {
            self.marks
                .iter()
                .filter(move |mark| mark.style == style)
                .filter_map(place)
        };
        chart.draw_series(
            marks_of(Style::Decision).map(|at| TriangleMarker::new(at, 5, Style::Decision.color().filled())),
        )?;
        chart.draw_series(
            marks_of(Style::Ready).map(|at| Circle::new(at, 3, Style::Ready.color().filled())),
        )?;
        let dots = self
            .marks
            .iter()
            .filter(|mark| matches!(mark.style, Style::Series(_) | Style::Limit));
        chart.draw_series(
            dots.filter_map(|mark| Some(Circle::new(place(mark)?, 5, mark.style.color().filled()))),
        )?;
        Ok(())
    }

    /// The numbers of the faults, side by side where their windows touch; those without room are in the fault log.
    fn draw_fault_numbers(&self, root: &Root, chart: &Context) -> Result<(), Error> {
        let mut next_free_x = 0;
        for band in self.bands {
            let Some(at) = self.x.place(band.label_position()) else {
                continue;
            };
            let (x, _) = chart.backend_coord(&(at, self.y.to));
            let x = x.max(next_free_x);
            let width = band.label.len() as i32 * 8;
            if x + width > self.size.width as i32 {
                break;
            }
            next_free_x = x + width + 4;
            root.draw(&Text::new(band.label.clone(), (x, 2), font()))?;
        }
        Ok(())
    }
}

pub(super) fn font() -> TextStyle<'static> {
    ("sans-serif", FONT_SIZE).into_font().color(&Style::Text.color())
}

pub(super) fn stroke(style: Style) -> ShapeStyle {
    style.color().stroke_width(1)
}

/// The corners of a line whose values hold until the next.
fn stairs(points: &[Point]) -> Vec<Point> {
    let mut corners = Vec::with_capacity(points.len() * 2);
    let mut previous_value = None;
    for (at, value) in points {
        if previous_value.is_some() && previous_value != *value {
            corners.push((*at, previous_value));
        }
        corners.push((*at, *value));
        previous_value = *value;
    }
    corners
}
