//! Text for a terminal. Every line is sanitised here, so nothing from a file or a response can control the terminal.

use super::{Format, Options};
use console::{Alignment, measure_text_width, pad_str};

use crate::arm::Arm;
use crate::comparison::Comparison;
use crate::document::{Block, Detail, Document};
use crate::run_report::RunReport;
use crate::sections;
use crate::table::{Badge, Layout, Table, Text, Tone, sanitize};

pub(super) const FORMAT: Format = Format {
    name: "text",
    help: "The whole report, for a terminal",
    needs_histograms: false,
    render_runs: |runs, options| {
        let texts: Vec<String> = runs.iter().map(|run| text(&run.report, options)).collect();
        Ok(texts.join("\n"))
    },
    render_comparison: Some(|comparison, arms, options| Ok(comparison_text(comparison, arms, options))),
};

/// The maximum width of a column at the default line width; a longer cell pushes the rest of its row aside.
const MAX_COLUMN_WIDTH: usize = 44;
/// The width to which the headers of a wide table are wrapped.
const HEADER_WIDTH: usize = 11;
/// The least room in which the last column of a table of details wraps beside the numbers.
const MIN_DETAILS_WIDTH: usize = 20;
const ANSI_BOLD: &str = "1";

/// A run on one screen.
pub fn screen(report: &RunReport, options: Options<'_>) -> String {
    render(Detail::Brief, options, |doc| {
        sections::screen(doc, report, options.plugins, options.width);
    })
}

/// The whole report on a run.
pub fn text(report: &RunReport, options: Options<'_>) -> String {
    to_text(options, |doc| sections::run(doc, report, options.plugins))
}

/// The summary of a comparison.
pub fn comparison_text(comparison: &Comparison, arms: &[Arm], options: Options<'_>) -> String {
    to_text(options, |doc| {
        sections::comparison(doc, comparison, arms, options.plugins);
    })
}

/// Renders what `write` writes, wrapped to the width of `options` where possible.
pub fn to_text(options: Options<'_>, write: impl FnOnce(&mut Document)) -> String {
    render(Detail::Summary, options, write)
}

fn render(detail: Detail, options: Options<'_>, write: impl FnOnce(&mut Document)) -> String {
    let mut terminal = Terminal {
        out: String::new(),
        width: options.width.clamp(40, 200),
        color: options.color,
    };
    terminal.write_blocks(Document::build(detail, 0, write).blocks(), 0);
    terminal.out
}

struct Terminal {
    out: String,
    width: usize,
    color: bool,
}

impl Terminal {
    /// `depth` is 1 within a section, one more for each fold inside that section, and otherwise 0.
    fn write_blocks(&mut self, blocks: &[Block], depth: usize) {
        for (index, block) in blocks.iter().enumerate() {
            match block {
                Block::Verdict(badge, reason, code) => self.write_verdict(badge, reason, *code),
                Block::Title(title) => self.write_heading(title),
                Block::Lead(text) | Block::Paragraph(text) => {
                    self.write_wrapped(2, &text.plain(": "), text.badge.as_ref());
                }
                Block::Facts(facts) => {
                    let facts = facts.iter().map(|(name, value)| format!("{name} {value}"));
                    self.write_wrapped(2, &facts.collect::<Vec<_>>().join("   "), None);
                }
                Block::Warnings(items) => {
                    for item in items {
                        self.write_hanging(2, 4, &format!("! {}", item.plain(": ")), None);
                    }
                }
                Block::Lines(items) => {
                    for item in items {
                        self.write_line(if depth > 1 { 4 } else { 2 }, &item.plain(": "), None);
                    }
                }
                Block::Table(table) => {
                    if index > 0 && matches!(blocks[index - 1], Block::Table(_)) {
                        self.out.push('\n');
                    }
                    self.write_table(table);
                }
                Block::Sparkline(label, values, highest) => {
                    let bars = sparkline(values, self.width.saturating_sub(40).clamp(10, 60));
                    self.write_line(2, &format!("{label:<17}{bars}  up to {highest}"), None);
                }
                Block::Fold(group) if depth > 0 => {
                    self.write_line(2, &group.heading, None);
                    self.write_blocks(&group.blocks, depth + 1);
                }
                Block::Section(group) | Block::Fold(group) | Block::View(group) => {
                    self.write_heading(&group.heading);
                    self.write_blocks(&group.blocks, usize::from(matches!(block, Block::Section(_))));
                }
                Block::Note(_)
                | Block::Tiles(_)
                | Block::Definitions(_)
                | Block::Chart(..)
                | Block::Image(..) => {}
            }
        }
    }

    fn write_verdict(&mut self, badge: &Badge, reason: &str, code: u8) {
        let word = sanitize(&badge.word);
        let exit = format!("exit {code}");
        let indent = measure_text_width(&word) + 2;
        let room = self.width.saturating_sub(indent + 2 + exit.len());
        let mut lines = wrap(&sanitize(reason), room).into_iter();
        let word = self.styled(&format!("{ANSI_BOLD};{}", ansi_color(badge.tone)), &word);
        let first = lines.next().unwrap_or_default();
        self.out.push_str(&format!("{word}  {first:room$}  {exit}\n"));
        lines.for_each(|line| self.write_line(indent, &line, None));
    }

    fn write_heading(&mut self, text: &str) {
        if text.is_empty() {
            return self.out.push('\n');
        }
        let gap = if self.out.is_empty() { "" } else { "\n" };
        let text = self.styled(ANSI_BOLD, &sanitize(text));
        self.out.push_str(&format!("{gap}{text}\n"));
    }

    /// Wraps `text` in the ANSI style `code`, if colours are on.
    fn styled(&self, code: &str, text: &str) -> String {
        if self.color {
            format!("\u{1b}[{code}m{text}\u{1b}[0m")
        } else {
            text.to_owned()
        }
    }

    /// One line, in which `badge` is coloured.
    fn write_line(&mut self, indent: usize, text: &str, badge: Option<&Badge>) {
        let mut line = format!("{:indent$}{}", "", sanitize(text));
        if let Some(badge) = badge {
            let word = badge.plain();
            line = line.replacen(&word, &self.styled(ansi_color(badge.tone), &word), 1);
        }
        self.out.push_str(line.trim_end());
        self.out.push('\n');
    }

    fn write_wrapped(&mut self, indent: usize, text: &str, badge: Option<&Badge>) {
        // Lines that continue a badge are indented, so that it stands out.
        self.write_hanging(indent, indent + 2 * usize::from(badge.is_some()), text, badge);
    }

    /// Wraps `text`, with `continuation_indent` for all lines but the first.
    fn write_hanging(
        &mut self,
        indent: usize,
        continuation_indent: usize,
        text: &str,
        badge: Option<&Badge>,
    ) {
        let lines = wrap(&sanitize(text), self.width.saturating_sub(indent));
        for (index, line) in lines.iter().enumerate() {
            match index {
                0 => self.write_line(indent, line, badge),
                _ => self.write_line(continuation_indent, line, None),
            }
        }
    }

    fn write_table(&mut self, table: &Table) {
        let plain = |row: &Vec<Text>| row.iter().map(|cell| cell.plain(" ")).collect();
        let rows: Vec<Vec<String>> = table.rows.iter().map(plain).collect();
        match table.layout {
            Layout::Records => self.write_records_table(table, &rows),
            Layout::Details => self.write_details_table(table, &rows),
            Layout::Words | Layout::Events => self.write_words_table(table, &rows),
            Layout::Numbers | Layout::Dense | Layout::Verdicts => self.write_numbers_table(table, &rows),
        }
    }

    /// Whether `line` fits after the usual indent of two.
    fn fits(&self, line: &str) -> bool {
        measure_text_width(line) + 2 <= self.width
    }

    /// If the table is too wide, wraps its headers, and then continues below with the columns that do not fit.
    fn write_numbers_table(&mut self, table: &Table, rows: &[Vec<String>]) {
        let columns = table.head.len();
        // The last column of a table of verdicts holds words, which are aligned to the left.
        let numeric_end = columns - usize::from(table.layout == Layout::Verdicts);
        let max_column_width = MAX_COLUMN_WIDTH.max(self.width * 2 / 5);
        // Lays out the first column, which names the rows, and the columns `from..to`.
        let lay_out = |head: &[Vec<String>], from: usize, to: usize| {
            let part = |row: &Vec<String>| {
                let rest = row.iter().take(to).skip(from);
                row.iter().take(1).chain(rest).cloned().collect()
            };
            let cells: Vec<Vec<String>> = head.iter().chain(rows).map(part).collect();
            let right_aligned: Vec<usize> = (1..=to.min(numeric_end).saturating_sub(from)).collect();
            align(&cells, &right_aligned, max_column_width)
        };
        let mut head = vec![table.head.clone()];
        if !lay_out(&head, 1, columns).iter().all(|line| self.fits(line)) {
            head = wrapped_head(&table.head);
        }
        let mut from = 1;
        while from < columns {
            let fits = |to: &usize| lay_out(&head, from, *to).iter().all(|line| self.fits(line));
            // As many columns as fit, and at least one.
            let to = (from + 2..=columns).take_while(fits).last().unwrap_or(from + 1);
            for (index, line) in lay_out(&head, from, to).iter().enumerate() {
                let row = index.checked_sub(head.len()).map(|row| &table.rows[row]);
                if !line.is_empty() {
                    self.write_line(2, line, row.and_then(|row| first_badge(row)));
                }
            }
            from = to;
        }
    }

    /// The last column wraps beside the numbers, or goes below them if there is no room.
    fn write_details_table(&mut self, table: &Table, rows: &[Vec<String>]) {
        let last_column = table.head.len() - 1;
        let head_and_rows = || std::iter::once(&table.head).chain(rows);
        let lines = grid(
            &head_and_rows()
                .map(|row| row[..last_column].to_vec())
                .collect::<Vec<_>>(),
            &(1..last_column).collect::<Vec<_>>(),
        );
        let badges = std::iter::once(None).chain(table.rows.iter().map(|row| first_badge(row)));
        for ((line, row), badge) in lines.iter().zip(head_and_rows()).zip(badges) {
            let indent = measure_text_width(line) + 4;
            let whole = format!("{line}  {}", row[last_column]);
            if self.fits(&whole) {
                self.write_line(2, &whole, badge);
            } else if indent + MIN_DETAILS_WIDTH > self.width {
                self.write_line(2, line, badge);
                self.write_wrapped(4, &row[last_column], badge);
            } else {
                let mut parts = row[last_column].split_inclusive(", ");
                self.write_line(2, &format!("{line}  {}", parts.next().unwrap_or_default()), badge);
                parts.for_each(|part| self.write_wrapped(indent, part, None));
            }
        }
    }

    /// A row that is too long continues below its first two cells, so that it does not tear the columns apart.
    fn write_words_table(&mut self, table: &Table, rows: &[Vec<String>]) {
        let has_long_second_cell = |row: &[String]| {
            row.get(1)
                .is_some_and(|cell| measure_text_width(cell) > MAX_COLUMN_WIDTH)
        };
        let aligned =
            |row: &Vec<String>| row[..if has_long_second_cell(row) { 1 } else { row.len() }].to_vec();
        let lines = grid(&rows.iter().map(aligned).collect::<Vec<_>>(), &[]);
        let first_width = rows
            .iter()
            .map(|row| measure_text_width(&row[0]))
            .max()
            .unwrap_or(0)
            .min(MAX_COLUMN_WIDTH);
        // Below the second column, unless the first is so wide that this would waste the line.
        let continuation_indent = first_width.min(9) + 4;
        for ((line, row), cells) in lines.iter().zip(rows).zip(&table.rows) {
            // A row stays on one line if it has a single cell, or if its second cell is short and the line fits.
            if row.len() < 2 || !has_long_second_cell(row) && self.fits(line) {
                self.write_line(2, line, first_badge(cells));
            } else {
                self.write_line(
                    2,
                    &format!("{:first_width$}  {}", row[0], row[1]),
                    first_badge(cells),
                );
                self.write_wrapped(continuation_indent, &row[2..].join("  "), None);
            }
            let mut spans = cells.iter().flat_map(|cell| &cell.spans);
            if let Some(link) = spans.find_map(|span| span.link.as_ref()) {
                self.write_line(continuation_indent, &format!("see {link}"), None);
            }
        }
    }

    fn write_records_table(&mut self, table: &Table, rows: &[Vec<String>]) {
        for (row, cells) in rows.iter().zip(&table.rows) {
            self.write_wrapped(2, &format!("{}: {}", row[0], cells[0].note), first_badge(cells));
            for cell in &cells[1..] {
                self.write_wrapped(4, &cell.note, None);
            }
            let fields = table
                .head
                .iter()
                .zip(row)
                .skip(1)
                .filter(|(_, value)| !value.is_empty());
            let fields: Vec<String> = fields.map(|(name, value)| format!("{name} {value}")).collect();
            self.write_wrapped(4, &fields.join(", "), None);
        }
    }
}

fn first_badge(row: &[Text]) -> Option<&Badge> {
    row.iter().find_map(|cell| cell.badge.as_ref())
}

const fn ansi_color(tone: Tone) -> &'static str {
    match tone {
        Tone::Good => "32",
        Tone::Bad => "31",
        Tone::Doubtful => "33",
    }
}

/// Headers on as many lines as keep them narrow, aligned to the bottom.
fn wrapped_head(head: &[String]) -> Vec<Vec<String>> {
    let names: Vec<Vec<String>> = head.iter().map(|name| wrap(name, HEADER_WIDTH)).collect();
    let line_count = names.iter().map(Vec::len).max().unwrap_or(0);
    let cell = |name: &Vec<String>, line: usize| {
        let at = (line + name.len()).checked_sub(line_count);
        at.map_or_default(|at| name[at].clone())
    };
    let line = |line| names.iter().map(|name| cell(name, line)).collect();
    (0..line_count).map(line).collect()
}

/// Rows with aligned columns; those in `right_aligned` are aligned to the right.
pub fn grid(rows: &[Vec<String>], right_aligned: &[usize]) -> Vec<String> {
    align(rows, right_aligned, MAX_COLUMN_WIDTH)
}

fn align(rows: &[Vec<String>], right_aligned: &[usize], max_column_width: usize) -> Vec<String> {
    let rows: Vec<Vec<String>> = rows
        .iter()
        .map(|row| row.iter().map(|cell| sanitize(cell)).collect())
        .collect();
    let columns = rows.iter().map(Vec::len).max().unwrap_or(0);
    let widths: Vec<usize> = (0..columns)
        .map(|column| {
            let cells = rows.iter().filter_map(|row| row.get(column));
            cells
                .map(|cell| measure_text_width(cell))
                .max()
                .unwrap_or(0)
                .min(max_column_width)
        })
        .collect();
    let line = |row: &Vec<String>| {
        let cells = row
            .iter()
            .zip(&widths)
            .enumerate()
            .map(|(column, (cell, width))| {
                let is_right = right_aligned.contains(&column);
                pad_str(
                    cell,
                    *width,
                    if is_right {
                        Alignment::Right
                    } else {
                        Alignment::Left
                    },
                    None,
                )
            });
        cells.collect::<Vec<_>>().join("  ").trim_end().to_owned()
    };
    rows.iter().map(line).collect()
}

/// `values` as at most `max_bars` bars; each is the maximum of the values that it covers.
fn sparkline(values: &[u64], max_bars: usize) -> String {
    const BARS: [char; 8] = [
        '\u{2581}', '\u{2582}', '\u{2583}', '\u{2584}', '\u{2585}', '\u{2586}', '\u{2587}', '\u{2588}',
    ];
    let values_per_bar = values.len().div_ceil(max_bars.max(1)).max(1);
    let highest = values.iter().copied().max().unwrap_or(0).max(1);
    let bar = |group: &[u64]| match group.iter().copied().max().unwrap_or(0) {
        0 => ' ',
        value => BARS[((value as f64 / highest as f64 * 7.0).round() as usize).min(7)],
    };
    values.chunks(values_per_bar).map(bar).collect()
}

/// Wraps `text` at spaces to `width` columns, as far as its words allow; later lines leave room for an indent of
/// two.
fn wrap(text: &str, width: usize) -> Vec<String> {
    let mut lines = vec![String::new()];
    for word in words(text) {
        let room = if lines.len() > 1 {
            width.saturating_sub(2)
        } else {
            width
        };
        if let Some(line) = lines.last_mut() {
            if line.is_empty() {
                line.push_str(&word);
            } else if measure_text_width(line) + 1 + measure_text_width(&word) <= room {
                line.push(' ');
                line.push_str(&word);
            } else {
                lines.push(word);
            }
        }
    }
    lines.retain(|line| !line.trim().is_empty());
    lines
}

/// The words of `text`, a number with its unit as one.
fn words(text: &str) -> Vec<String> {
    const UNITS: [&str; 11] = [
        "lost",
        "wrong",
        "conflicting",
        "ns",
        "\u{b5}s",
        "ms",
        "s",
        "min",
        "%",
        "KiB",
        "MiB",
    ];
    let mut words: Vec<String> = Vec::new();
    for word in text.split(' ') {
        let is_unit = UNITS.contains(&word.trim_end_matches([',', '.', ')', ';']));
        match words.last_mut() {
            Some(number) if is_unit && number.ends_with(|c: char| c.is_ascii_digit()) => {
                number.push(' ');
                number.push_str(word);
            }
            _ => words.push(word.to_owned()),
        }
    }
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Columns line up, numbers at the right, and no line ends in blanks.
    #[test]
    fn columns_line_up() {
        let rows = [["a", "1"], ["bcd", "22"]].map(|row| row.map(str::to_owned).to_vec());
        assert_eq!(grid(&rows, &[1]), ["a     1", "bcd  22"]);
        assert_eq!(grid(&rows, &[]), ["a    1", "bcd  22"]);
        // A terminal gives a Chinese character two columns.
        let rows = [["\u{8ba2}\u{5355}", "1"], ["abc", "2"]].map(|row| row.map(str::to_owned).to_vec());
        assert_eq!(grid(&rows, &[]), ["\u{8ba2}\u{5355}  1", "abc   2"]);
    }

    /// A sparkline fits its room and keeps the peak.
    #[test]
    fn sparklines_fit_and_keep_the_peak() {
        let values: Vec<u64> = (0..1_000).map(|n| if n == 777 { 90 } else { 10 }).collect();
        let line = sparkline(&values, 40);
        assert!(line.chars().count() <= 40);
        assert!(line.contains('\u{2588}'));
        assert_eq!(sparkline(&[0, 5, 10], 10), " \u{2585}\u{2588}");
    }

    /// Lines break at blanks, never between a number and its unit, and not before the width is used up.
    #[test]
    fn lines_break_between_words() {
        assert_eq!(
            wrap("noticed after 6.1 s, healed", 19),
            ["noticed after", "6.1 s, healed"]
        );
        assert_eq!(wrap("a b c", 80), ["a b c"]);
        assert_eq!(wrap("unbreakable", 4), ["unbreakable"]);
        assert!(wrap("", 9).is_empty());
    }
}
