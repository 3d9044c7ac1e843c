//! Recognizes rows that a spreadsheet has for its human reader: units below the names of the columns, totals at the end, and
//! notes.
//!
//! Such a row could also be data, so it is neither sent nor skipped: the user must decide.

use csv::ByteRecord;

use crate::error::TableError;
use crate::number::reading;

/// Common units, in lower case and separated by spaces. `-` stands for no unit.
const UNITS: &str = "- % $ \u{20ac} \u{a3} \u{a5} usd eur gbp jpy cny chf ns us \u{b5}s ms s sec seconds min minutes h hours days \
    mg g kg t lb mm cm m km ml l hz v w kw kwh \u{b0}c \u{b0}f b bytes kb mb gb kib mib gib pcs 1/s";

const TOTAL_LABELS: [&str; 8] = [
    "total",
    "totals",
    "grand total",
    "sum",
    "summe",
    "gesamt",
    "totale",
    "totaal",
];

fn is_unit(cell: &str) -> bool {
    let is_bracketed = cell.starts_with(['(', '[']) && cell.ends_with([')', ']']);
    let has_digit = cell.contains(|c: char| c.is_ascii_digit());
    let lower = cell.to_lowercase();
    is_bracketed && !has_digit || UNITS.split_whitespace().any(|unit| unit == lower)
}

/// Whether the row `first` has nothing but units, and one of them above a column in which the rows `below` have numbers.
pub(crate) fn is_row_of_units(first: &[String], below: &[&[String]]) -> bool {
    let has_numbers = |column: usize| {
        let cells = below.iter().filter_map(|row| row.get(column));
        let mut filled = cells.filter(|cell| !cell.is_empty()).peekable();
        filled.peek().is_some() && filled.all(|cell| reading(cell).is_some())
    };
    first.iter().all(|cell| cell.is_empty() || is_unit(cell))
        && (0..first.len()).any(|column| !first[column].is_empty() && has_numbers(column))
}

/// A number that means the same in every locale, which `1.234` does not.
fn plain_number(field: &[u8]) -> Option<f64> {
    match field.trim_ascii() {
        [.., b'.', _, _, _] => None,
        digits => str::from_utf8(digits).ok()?.parse().ok(),
    }
}

/// The lines of a table's units, totals and notes, if it has them.
#[derive(Debug, Default)]
pub(crate) struct Annotations {
    units_line: Option<u64>,
    /// The line of the latest row of totals. A later row with two or more filled cells clears it; a one-cell note does
    /// not.
    totals_line: Option<u64>,
    /// The first row that has no separator, in a table of several columns.
    unseparated_line: Option<u64>,
    /// Where the rows begin that end the table below a gap, and fill only their first cell.
    footnote_line: Option<u64>,
    /// By column: the sum so far, while all its cells are plain numbers.
    sums: Vec<Option<f64>>,
}

impl Annotations {
    pub(crate) const fn with_units(units_line: Option<u64>) -> Self {
        Self {
            units_line,
            totals_line: None,
            unseparated_line: None,
            footnote_line: None,
            sums: Vec::new(),
        }
    }

    /// Checks whether `record` is a row of totals, and then adds it to the sums of the columns.
    pub(crate) fn observe(&mut self, line: u64, record: &ByteRecord) {
        self.sums.resize(self.sums.len().max(record.len()), Some(0.0));
        self.look_for_totals(line, record);
        for (sum, field) in self.sums.iter_mut().zip(record) {
            if !field.is_empty() {
                *sum = sum.and_then(|sum| Some(sum + plain_number(field)?));
            }
        }
    }

    /// Checks whether `record`, a row of a table with several columns, is a note.
    pub(crate) fn look_for_note(&mut self, line: u64, record: &ByteRecord, is_below_gap: bool) {
        if record.len() == 1 {
            self.unseparated_line.get_or_insert(line);
        }
        if record.iter().skip(1).any(|field| !field.trim_ascii().is_empty()) {
            self.footnote_line = None;
        } else if is_below_gap {
            self.footnote_line.get_or_insert(line);
        }
    }

    /// Whether a number of `record` may be the sum of its column: it is within 1%, since the cells may have been
    /// rounded, or the sum cannot be checked.
    fn may_have_sum(&self, record: &ByteRecord) -> bool {
        let filled = self
            .sums
            .iter()
            .zip(record)
            .filter(|(_, field)| !field.trim_ascii().is_empty());
        // The first filled cell is the label, such as `Total`.
        filled.skip(1).any(|(sum, field)| {
            sum.zip(plain_number(field))
                .is_none_or(|(sum, number)| (sum - number).abs() <= sum.abs() / 100.0)
        })
    }

    fn look_for_totals(&mut self, line: u64, record: &ByteRecord) {
        let mut filled = record
            .iter()
            .map(<[u8]>::trim_ascii)
            .filter(|field| !field.is_empty());
        let (Some(label), Some(second)) = (filled.next(), filled.next()) else {
            return;
        };
        let label = label.strip_suffix(b":").unwrap_or(label);
        let is_number = |field: &[u8]| reading(&String::from_utf8_lossy(field)).is_some();

        let is_totals = TOTAL_LABELS
            .iter()
            .any(|known| label.eq_ignore_ascii_case(known.as_bytes()))
            && is_number(second)
            && filled.all(is_number)
            && self.may_have_sum(record);
        self.totals_line = is_totals.then_some(line);
    }

    /// A row that seems to be no data. Called after the last row.
    pub(crate) fn problem(&self) -> Option<TableError> {
        let rows = [
            (
                self.units_line,
                "this row seems to give the units of the columns",
                "move it down",
            ),
            (
                self.totals_line,
                "the last row seems to give the totals of the columns",
                "move it up",
            ),
            (
                self.unseparated_line,
                "this row has no separator, so it seems to be a note",
                "add the separators of its empty cells",
            ),
            (
                self.footnote_line,
                "this row seems to be a note below the table",
                "remove the empty row above it",
            ),
        ];
        rows.into_iter().find_map(|(line, message, remedy)| {
            Some(TableError::new(message, format!("remove it, or if it is data, {remedy}")).at_line(line?))
        })
    }
}
