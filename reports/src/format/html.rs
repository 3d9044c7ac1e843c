//! One self-contained page: readable without its script, with nothing fetched, and the same bytes for the same input.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use minijinja::syntax::SyntaxConfig;
use minijinja::value::Serde;
use minijinja::{AutoEscape, Environment, UndefinedBehavior, Value, context, escape_formatter};
use ring::digest::{SHA256, digest};

use super::{Format, Options};
use crate::arm::Arm;
use crate::chart::Chart;
use crate::comparison::Comparison;
use crate::document::{Detail, Document};
use crate::error::Error;
use crate::run_report::RunReport;
use crate::sections;
use crate::table::sanitize;

pub(super) const FORMAT: Format = Format {
    name: "html",
    help: "The page with charts, for one run or comparison",
    needs_histograms: false,
    render_runs: |runs, options| match runs {
        [run] => html(&run.report, options),
        _ => Err(Error::OneRunOnly),
    },
    render_comparison: Some(comparison_html),
};

/// The size limit of a page: 2 MiB, so that it can be mailed and opens at once.
pub const MAX_PAGE_BYTES: usize = 2 * 1024 * 1024;

/// How often the number of charts is halved before a page counts as too large.
const MAX_HALVINGS: u32 = 6;

const STYLE: &str = include_str!("../../templates/style.css");
const SCRIPT: &str = include_str!("../../templates/page.js");

/// The page of a run.
///
/// # Errors
/// See [`to_html`].
pub fn html(report: &RunReport, options: Options<'_>) -> Result<String, Error> {
    let title = format!("{} - {}", report.verdict, report.name);
    to_html(&title, |doc| sections::run(doc, report, options.plugins))
}

/// The page of a comparison.
///
/// # Errors
/// See [`to_html`].
pub fn comparison_html(comparison: &Comparison, arms: &[Arm], options: Options<'_>) -> Result<String, Error> {
    to_html(&comparison.title, |doc| {
        sections::comparison(doc, comparison, arms, options.plugins);
    })
}

/// Renders what `write` writes, with fewer and fewer charts until the page is small enough.
///
/// # Errors
/// If a chart cannot be drawn or the page exceeds [`MAX_PAGE_BYTES`]. Both are bugs, because every part is bounded.
pub fn to_html(title: &str, write: impl Fn(&mut Document)) -> Result<String, Error> {
    // The page's policy lets only the script with this hash run.
    let hash = &BASE64_STANDARD.encode(digest(&SHA256, SCRIPT.as_bytes()));

    let mut bytes = 0;
    for halvings in 0..=MAX_HALVINGS {
        let mut document = Document::build(Detail::Full, halvings, &write);
        if let Some(error) = document.error.take() {
            return Err(error);
        }
        let blocks = Value::from(Serde(document.blocks()));
        let values = context! { title, blocks, hash, style => STYLE, script => SCRIPT };
        let page = fill_template(include_str!("../../templates/page.html"), values)?;
        bytes = page.len();
        if bytes <= MAX_PAGE_BYTES {
            return Ok(page);
        }
    }
    let limit = MAX_PAGE_BYTES;
    Err(Error::TooLarge { bytes, limit })
}

/// A chart as an SVG file, for Markdown.
///
/// # Errors
/// If the template does not match its values, which is a bug.
pub fn to_svg(title: &str, chart: &Chart) -> Result<String, Error> {
    const LINE_HEIGHT: usize = 22;
    // The file uses the first drawing of each panel, which is the one for wide windows.
    let panel_width = chart
        .panels
        .first()
        .map_or(0, |panel| panel.drawings[0].width as usize);
    let panels_per_row = match chart.arrangement {
        // More would be too small to read on a phone.
        crate::chart::Arrangement::Columns => 2,
        _ => 1,
    };
    let width = panel_width * panels_per_row;
    // The legend starts below the title and wraps like text. `height` is the space used so far.
    let mut left = 0;
    let mut height = LINE_HEIGHT + 6;
    let mut legend = Vec::new();
    for entry in &chart.legend {
        // In pixels: the symbol with its spacing, and about 7 for each character.
        let entry_width = 52 + 7 * entry.text.chars().count();
        if left > 0 && left + entry_width > width {
            (left, height) = (0, height + LINE_HEIGHT);
        }
        legend.push((left, height, entry));
        left += entry_width;
    }
    let mut panels = Vec::new();
    height += LINE_HEIGHT;
    for row in chart.panels.chunks(panels_per_row) {
        panels.extend(
            row.iter()
                .enumerate()
                .map(|(column, panel)| (column * panel_width, height, panel)),
        );
        height += LINE_HEIGHT + row[0].drawings[0].height as usize;
    }
    let (legend, panels) = (Value::from(Serde(&legend)), Value::from(Serde(&panels)));
    let values = context! { title, legend, panels, width, height, style => STYLE };
    fill_template(include_str!("../../templates/chart.svg"), values)
}

/// Fills in a template of HTML or XML. Every string is sanitised and escaped here.
pub(super) fn fill_template(template: &'static str, values: Value) -> Result<String, Error> {
    let mut environment = Environment::new();
    environment.set_undefined_behavior(UndefinedBehavior::Strict);
    environment.set_syntax(
        SyntaxConfig::builder()
            .trim_blocks(true)
            .lstrip_blocks(true)
            .build()?,
    );
    environment.set_auto_escape_callback(|_| AutoEscape::Html);
    environment.set_formatter(|out, state, value| match value.as_str() {
        Some(text) if !value.is_safe() => escape_formatter(out, state, &Value::from(sanitize(text))),
        _ => escape_formatter(out, state, value),
    });
    environment.add_filter("with_units_attached", with_units_attached);
    environment.add_filter("split_at_code", split_at_code);
    environment.add_template("template", template)?;
    Ok(environment.get_template("template")?.render(values)?)
}

/// The text outside and inside backticks, in turn. Unpaired or doubled backticks are data, not markup, so
/// the text stays whole.
fn split_at_code(text: &str) -> Vec<String> {
    if text.matches('`').count() % 2 == 1 || text.contains("``") {
        return vec![text.to_owned()];
    }
    sanitize(text).split('`').map(str::to_owned).collect()
}

/// Joins each number to its unit with a no-break space.
fn with_units_attached(text: &str) -> String {
    let mut attached = String::with_capacity(text.len());
    for word in text.split(' ') {
        let is_unit = attached.ends_with(|last: char| last.is_ascii_digit())
            && word.starts_with(|first: char| first == '%' || first.is_alphabetic());
        if !attached.is_empty() {
            attached.push(if is_unit { '\u{a0}' } else { ' ' });
        }
        attached.push_str(word);
    }
    attached
}
