//! Finds out from the beginning of a file what separates its fields and in which line its columns are named.
//!
//! Titles are skipped, and so is [decoration](crate::decoration).

use std::collections::BTreeMap;

use csv::ByteRecord;

use crate::annotations::is_row_of_units;
use crate::decoration::{is_frame, is_rule};
use crate::error::TableError;
use crate::number::{Decimals, reading};
use crate::records::Records;

/// Field separators in order of preference; the comma is last because it also occurs in text.
const SEPARATORS: [u8; 4] = *b"\t|;,";

/// The separator for files of one column: a control character that ordinary text does not contain.
const NO_SEPARATOR: u8 = 0x1f;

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
    /// Whether it is drawn with rules, as by psql or in Markdown.
    pub(crate) is_drawn: bool,
}

/// A row of the sample from the start of the file.
struct SampledRow {
    line: u64,
    cells: Vec<String>,
    /// A quote stands in a cell that is not quoted.
    has_stray_quote: bool,
    /// A cell has an odd number of such quotes, as it has if a quoted cell is cut at a separator within it.
    has_unpaired_quote: bool,
    is_rule: bool,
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
    if start.starts_with(b"version https://git-lfs.") {
        let help = "get the file itself: `git lfs pull`";
        return Err(TableError::new("this is a pointer of Git LFS, not a table", help));
    }
    let (separator, mut rows) = match declared_separator(start) {
        Some(separator) => {
            let mut rows = sample_rows(start, separator, is_truncated)?;
            // Line 1 is the `sep=` line itself.
            rows.retain(|row| row.line > 1);
            (separator, rows)
        }
        None => detect_separator(start, is_truncated, width)?,
    };

    // The rule stands above or below the header, which a title may precede.
    let header_index = header_index(&rows).unwrap_or(0);
    let is_drawn = rows.iter().take(header_index + 2).any(|row| row.is_rule);
    rows.retain(|row| !(is_drawn && row.is_rule));
    let layout = match width {
        Some(width) => layout_without_header(start, &rows, separator, width)?,
        None => layout_with_header(&rows, separator)?,
    };
    Ok(Layout { is_drawn, ..layout })
}

/// The index of the first row that is no title.
fn header_index(rows: &[SampledRow]) -> Option<usize> {
    let width = rows.iter().map(SampledRow::filled_cell_count).max().unwrap_or(0);
    let is_title = |index: usize| {
        let (row, first_cell) = (&rows[index], &rows[index].cells[0]);
        if width > 1 {
            // A title stands in the first cell and leaves most of the others empty.
            return row.filled_cell_count() * 2 <= width && !first_cell.is_empty();
        }
        // Above a single column, it is a comment, or a phrase that an empty line sets off.
        let is_set_off = rows.get(index + 1).is_some_and(|next| next.line > row.line + 1);
        first_cell.starts_with("# ") || (is_set_off && first_cell.split_whitespace().count() > 2)
    };
    (0..rows.len()).find(|index| !is_title(*index))
}

/// The layout of a file whose `width` columns the user has named.
fn layout_without_header(
    start: &[u8],
    rows: &[SampledRow],
    separator: u8,
    width: usize,
) -> Result<Layout, TableError> {
    if let Some(first) = rows.first()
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
        // The rows begin below a `sep=` line, if there is one.
        header_line: u64::from(declared_separator(start).is_some()),
        decimals: Decimals::of(cells, separator),
        doubtful_title: None,
        units_line: None,
        is_drawn: false,
    })
}

/// The layout of a file that names its columns in the first row below any titles.
fn layout_with_header(rows: &[SampledRow], separator: u8) -> Result<Layout, TableError> {
    let Some(header_index) = header_index(rows) else {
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
            is_drawn: false,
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
        is_drawn: false,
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
    let is_marked = second.line > first.line + 1 || title.starts_with('#');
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

/// The separator by which most rows have equally many fields, and those rows. `width` is as for [`layout`].
fn detect_separator(
    start: &[u8],
    is_truncated: bool,
    width: Option<usize>,
) -> Result<(u8, Vec<SampledRow>), TableError> {
    let mut candidates = Vec::new();
    for separator in SEPARATORS {
        // A quote can be open for one separator and not for another.
        let Ok(rows) = sample_rows(start, separator, is_truncated) else {
            continue;
        };
        let fit = Fit {
            is_plausible: rows.first().is_some_and(|row| row.cells.len() > 1)
                || !rows.iter().any(|row| row.has_stray_quote),
            keeps_quotes_paired: !rows.iter().any(|row| row.has_unpaired_quote),
            gives_named_columns: rows.iter().all(|row| Some(row.cells.len()) == width),
            consistency: separator_score(&rows),
        };
        if fit.consistency > 0 {
            candidates.push((fit, separator, rows));
        }
    }

    // The sort is stable, so a tie keeps the order of preference.
    candidates.sort_by_key(|(fit, ..)| std::cmp::Reverse(*fit));
    // With a header, the wrong choice would show as unknown columns. Without one, nothing would. Only tabs are rare in text.
    if let [(fit, first, rows), (next_fit, second, _), ..] = &candidates[..]
        && fit.gives_named_columns
        && fit == next_fit
        && *first != b'\t'
    {
        let (first, second) = (char::from(*first), char::from(*second));
        let message = format!("the cells may be separated by `{first}` or by `{second}`");
        let help = format!("write `sep={first}` or `sep={second}` as the first line");
        return Err(TableError::new(message, help).at_line(rows[0].line));
    }
    match candidates.into_iter().next() {
        Some((_, separator, rows)) => Ok((separator, rows)),
        None => Ok((NO_SEPARATOR, sample_rows(start, NO_SEPARATOR, is_truncated)?)),
    }
}

/// How well a separator fits a file. An earlier field counts more than all later ones.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Fit {
    /// A separator that is not in the first row and leaves stray quotes probably occurs inside quoted text.
    is_plausible: bool,
    keeps_quotes_paired: bool,
    /// Every row has as many cells as the user has named columns.
    gives_named_columns: bool,
    consistency: usize,
}

/// Scores a separator by how many rows have the most common field count. 0 unless that count is above 1 and most rows have it
/// from its first occurrence on.
fn separator_score(rows: &[SampledRow]) -> usize {
    let rows: Vec<&SampledRow> = rows.iter().filter(|row| !row.is_rule).collect();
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

/// The rows of the beginning, without empty ones and frames; the last is left out if it may be cut.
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
                let has_quotes = !quoted_lengths.is_empty();
                if !has_quotes && record.len() == 1 && is_frame(&record[0]) {
                    continue;
                }
                let mut stray_quotes = record.iter().zip(&quoted_lengths).map(|(field, quoted_length)| {
                    memchr::memchr_iter(b'"', field.get(*quoted_length..).unwrap_or_default()).count()
                });
                rows.push(SampledRow {
                    line,
                    cells,
                    has_stray_quote: stray_quotes.clone().any(|count| count > 0),
                    has_unpaired_quote: stray_quotes.any(|count| count % 2 == 1),
                    is_rule: !has_quotes && is_rule(record.iter()),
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
