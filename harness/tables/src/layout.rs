//! Finds out from the beginning of a file what separates its fields and in which line its columns are named.
//!
//! Spreadsheets often have *title* rows, such as `Sales 2024,,,`, above the *header*, the row of column names. Titles
//! are skipped, and so is the code fence of a table that was copied from Markdown.

use std::collections::BTreeMap;

use csv::ByteRecord;

use crate::annotations::is_row_of_units;
use crate::error::TableError;
use crate::number::{Decimals, reading};
use crate::records::Records;

/// Field separators in order of preference; the comma is last because it also occurs in text.
const SEPARATORS: [u8; 4] = [b'\t', b'|', b';', b','];

/// The separator for files of one column: a control character that ordinary text does not contain.
const NO_SEPARATOR: u8 = 0x1f;

/// How a file is laid out.
#[derive(Debug)]
pub(crate) struct Layout {
    pub(crate) separator: u8,
    /// The line of the column names, or the last one before the rows; 0 if there is none.
    pub(crate) header_line: u64,
    pub(crate) decimals: Decimals,
    /// See [`Table::doubtful_title`](crate::Table::doubtful_title).
    pub(crate) doubtful_title: Option<String>,
    /// The line of a first row that has units instead of values.
    pub(crate) units_line: Option<u64>,
}

/// A row of the sample from the start of the file.
struct SampledRow {
    line: u64,
    cells: Vec<String>,
    /// A quote stands in a cell that is not quoted.
    has_stray_quote: bool,
}

impl SampledRow {
    fn filled_cell_count(&self) -> usize {
        self.cells.iter().filter(|cell| !cell.is_empty()).count()
    }

    fn has_only_numbers(&self) -> bool {
        self.cells
            .iter()
            .all(|cell| cell.is_empty() || reading(cell).is_some())
    }

    /// Whether JSON begins in one of its cells, as it does in no title and no name of a column.
    fn has_json(&self) -> bool {
        self.cells.iter().any(|cell| {
            let inside = cell.trim_start_matches(['{', '[', ' ']);
            inside.len() < cell.len() && inside.starts_with('"')
        })
    }
}

/// The layout of a file from its `start`; `is_truncated` says that the file is longer than that.
/// `width` is the number of its columns, if no row names them.
pub(crate) fn layout(start: &[u8], is_truncated: bool, width: Option<usize>) -> Result<Layout, TableError> {
    let (separator, rows) = match declared_separator(start) {
        Some(separator) => {
            let mut rows = sample_rows(start, separator, is_truncated)?;
            // Line 1 is the `sep=` line itself.
            rows.retain(|row| row.line > 1);
            (separator, rows)
        }
        None => detect_separator(start, is_truncated)?,
    };

    if let Some(width) = width {
        return layout_without_header(start, &rows, separator, width);
    }
    layout_with_header(&rows, separator)
}

/// The layout of a file whose `width` columns the user has named.
fn layout_without_header(
    start: &[u8],
    rows: &[SampledRow],
    separator: u8,
    width: usize,
) -> Result<Layout, TableError> {
    let fence = rows.first().filter(|row| row.cells[0].starts_with("```"));
    let first_data_row = if fence.is_some() {
        rows.get(1)
    } else {
        rows.first()
    };
    if let Some(first) = first_data_row
        && first.cells.len() < width
    {
        let message = format!(
            "this row has {} field(s), and `columns` has {width} names",
            first.cells.len()
        );
        return Err(TableError::new(
            message,
            "name each column once, and remove any title above the rows",
        )
        .at_line(first.line));
    }

    let cells = rows.iter().flat_map(|row| row.cells.iter().map(String::as_str));
    // In a list of single values, a comma is text unless every row has one.
    let is_list = width == 1 && rows.iter().any(|row| row.cells.len() == 1);
    Ok(Layout {
        separator: if is_list { NO_SEPARATOR } else { separator },
        // The rows begin below a code fence or a `sep=` line, if there is one.
        header_line: match fence {
            Some(fence) => fence.line,
            None if declared_separator(start).is_some() => 1,
            None => 0,
        },
        decimals: Decimals::of(cells, separator),
        doubtful_title: None,
        units_line: None,
    })
}

/// The layout of a file that names its columns in the first row below any titles.
fn layout_with_header(rows: &[SampledRow], separator: u8) -> Result<Layout, TableError> {
    let width = rows.iter().map(SampledRow::filled_cell_count).max().unwrap_or(0);
    // A title stands in the first cell and leaves most of the others empty.
    let is_title = |row: &&SampledRow| {
        row.cells[0].starts_with("```")
            || (width > 1 && row.filled_cell_count() * 2 <= width && !row.cells[0].is_empty())
    };
    let Some(header_index) = rows.iter().position(|row| !is_title(&row)) else {
        return Err(TableError::new(
            "the file is empty",
            "its first row names the columns",
        ));
    };

    // A short header above values with unquoted separators looks like a title. Rows of JSON or numbers show that it is
    // a header.
    let doubtful_title = doubtful_title(&rows[..=header_index]);
    let is_word = |title: &String| !title.contains(' ');
    let first_data_index = match rows[1..=header_index].iter().position(SampledRow::has_json) {
        Some(index) => Some(index + 1),
        None if rows[header_index].has_only_numbers() && doubtful_title.as_ref().is_some_and(is_word) => {
            Some(1)
        }
        None => None,
    };
    if let Some(first_data_index) = first_data_index {
        let header = &rows[first_data_index - 1];
        return Ok(Layout {
            separator: if header.cells.len() == 1 {
                NO_SEPARATOR
            } else {
                separator
            },
            header_line: header.line,
            decimals: Decimals::Unknown,
            doubtful_title: None,
            units_line: None,
        });
    }

    let header = &rows[header_index];
    if header.has_only_numbers() {
        return Err(TableError::new(
            "the first row has numbers where the names of the columns are expected",
            "write a row of names above it; for the `data` of a load, `columns` can name them instead",
        )
        .at_line(header.line));
    }

    let cells = rows[header_index + 1..]
        .iter()
        .flat_map(|row| row.cells.iter().map(String::as_str));
    Ok(Layout {
        separator,
        header_line: header.line,
        decimals: Decimals::of(cells, separator),
        doubtful_title,
        units_line: find_units_line(header, &rows[header_index + 1..]),
    })
}

/// The line of the first of `data_rows`, if it has units, such as `ms`, instead of values.
fn find_units_line(header: &SampledRow, data_rows: &[SampledRow]) -> Option<u64> {
    let (first, below) = data_rows.split_first()?;
    let below: Vec<&[String]> = below.iter().map(|row| &row.cells[..]).collect();
    let has_units = header.cells.len() > 1 && is_row_of_units(&first.cells, &below);
    has_units.then_some(first.line)
}

/// The first of `rows`, which end with the header, if nothing marks it as a title: neither empty cells beside it, as a spreadsheet
/// writes them, nor an empty line below it, nor the sign of a comment.
fn doubtful_title(rows: &[SampledRow]) -> Option<String> {
    let [first, second, ..] = rows else { return None };
    let [title] = &first.cells[..] else { return None };
    let is_marked = second.line > first.line + 1 || title.starts_with(['#', '`']);
    (!is_marked).then(|| title.clone())
}

/// The separator that a first line `sep=;` names, as Excel reads it.
fn declared_separator(start: &[u8]) -> Option<u8> {
    let line = start.split(|byte| matches!(byte, b'\n' | b'\r')).next()?;
    let line = line.strip_prefix(b"\"").unwrap_or(line);
    let (name, value) = line.split_at_checked("sep=".len())?;
    let (separator, rest) = value.split_first()?;
    // Programs that save this line as a row add quotes and separators.
    let is_rest_padding = rest.iter().all(|byte| b"\" ,;\t|".contains(byte));
    let is_mark = separator.is_ascii_punctuation() || *separator == b'\t';
    (name.eq_ignore_ascii_case(b"sep=") && is_rest_padding && is_mark && *separator != b'"')
        .then_some(*separator)
}

/// The separator by which most rows have equally many fields, and those rows.
fn detect_separator(start: &[u8], is_truncated: bool) -> Result<(u8, Vec<SampledRow>), TableError> {
    let mut best: Option<(u8, Vec<SampledRow>)> = None;
    let mut best_score: Option<(bool, usize)> = None;
    for separator in SEPARATORS {
        // A quote can be open for one separator and not for another.
        let Ok(rows) = sample_rows(start, separator, is_truncated) else {
            continue;
        };
        // A separator that is not in the first row and leaves stray quotes probably occurs inside quoted text.
        let is_plausible = rows.first().is_some_and(|row| row.cells.len() > 1)
            || !rows.iter().any(|row| row.has_stray_quote);
        let consistency = separator_score(&rows);
        // Plausibility counts first, then consistency.
        let score = (is_plausible, consistency);
        if consistency > 0 && best_score.is_none_or(|so_far| score > so_far) {
            best_score = Some(score);
            best = Some((separator, rows));
        }
    }
    match best {
        Some(best) => Ok(best),
        None => Ok((NO_SEPARATOR, sample_rows(start, NO_SEPARATOR, is_truncated)?)),
    }
}

/// Scores a separator by how many rows have the most common field count. 0 unless that count is above 1 and most rows have it
/// from its first occurrence on.
fn separator_score(rows: &[SampledRow]) -> usize {
    let mut rows_by_width = BTreeMap::<usize, usize>::new();
    for width in rows.iter().map(|row| row.cells.len()).filter(|width| *width > 1) {
        *rows_by_width.entry(width).or_default() += 1;
    }
    let Some((matching_rows, width)) = rows_by_width
        .into_iter()
        .map(|(width, count)| (count, width))
        .max()
    else {
        return 0;
    };
    let rows_since_first_match = rows.iter().skip_while(|row| row.cells.len() != width).count();
    // On a tie, prefer the separator that fits from the first row on; the other probably occurs inside text.
    let tie_breaker = usize::from(rows_since_first_match == rows.len());
    if matching_rows * 2 > rows_since_first_match {
        matching_rows * 2 + tie_breaker
    } else {
        0
    }
}

/// The rows of the beginning that are not empty; the last is left out if it may be cut.
fn sample_rows(start: &[u8], separator: u8, is_truncated: bool) -> Result<Vec<SampledRow>, TableError> {
    let mut records = Records::new(start, separator);
    let mut record = ByteRecord::new();
    let (mut rows, mut quoted_lengths) = (Vec::new(), Vec::new());
    loop {
        match records.next(&mut record) {
            Ok(Some(line)) => {
                let cells = record
                    .iter()
                    .map(|cell| String::from_utf8_lossy(cell).trim().to_owned());
                let cells = cells.collect();
                records.quoted_lengths(&mut quoted_lengths);
                let mut fields = record.iter().zip(&quoted_lengths);
                let has_stray_quote = fields.any(|(field, quoted_length)| {
                    field.iter().skip(*quoted_length).any(|byte| *byte == b'"')
                });
                rows.push(SampledRow {
                    line,
                    cells,
                    has_stray_quote,
                });
            }
            Ok(None) => break,
            Err(problem) if rows.is_empty() => return Err(problem),
            // Either the beginning is cut here, or the problem is met again when the rows are read.
            Err(_) => return Ok(without_empty_rows(rows)),
        }
    }
    if is_truncated && rows.len() > 1 {
        rows.pop();
    }
    Ok(without_empty_rows(rows))
}

fn without_empty_rows(rows: Vec<SampledRow>) -> Vec<SampledRow> {
    rows.into_iter()
        .filter(|row| row.filled_cell_count() > 0)
        .collect()
}
