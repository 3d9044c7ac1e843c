//! The data table of a load. Each request, iteration or user takes a row, whose cells fill placeholders such as `{{
//! row.email }}`.
//!
//! Rows are taken in order and reused (`Circular`), in order and only once (`Queue`), or at random.

use std::path::Path;

use serde::{Deserialize, Serialize};
use tally_config::{Data, RowOrder};
use tally_request::{BoundRequest, Cell, CellType, ParseError, Random, Values};
use tally_tables::{JsonType, Row, Table, TableError};

use tally_trial::TrialError;

const MAX_ROWS: usize = 2_000_000;
/// The most bytes of a table, both as a file and in memory.
pub(crate) const MAX_TABLE_BYTES: u64 = 1 << 30;
/// A cell takes memory even if its row lacks it. So the cells of a table are limited to this many, and to
/// [`MAX_CELLS_PER_BYTE`] more for each byte of its file.
const MAX_CELLS_OF_SMALL_FILE: u64 = 4_000_000;
const MAX_CELLS_PER_BYTE: u64 = 4;

/// A table in memory.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Rows {
    pub(crate) columns: Vec<String>,
    rows: Vec<Vec<Cell>>,
    order: RowOrder,
    seed: u64,
    /// How many requests, iterations or users take a row; 0 if that is not known in advance.
    needed: u64,
}

impl Rows {
    /// Reads the table of `data` from `file`, for a load of this many `requests`. `used_columns` are those that its
    /// templates name; an empty name stands for `{{ row }}`.
    pub(crate) fn read(
        data: &Data,
        file: &Path,
        used_columns: &[&str],
        requests: u64,
        seed: u64,
    ) -> Result<Self, TrialError> {
        let input_error = |mut problem: TableError| {
            let help = match std::mem::take(&mut problem.help) {
                help if !help.is_empty() => help,
                _ if !file.exists() => {
                    "its path starts from the folder of the experiment file, or with `tally load` from the one that you are in"
                        .to_owned()
                }
                _ => "the data of a load is a table with a row of names, or JSON Lines".to_owned(),
            };
            TrialError::input(problem.to_string(), help)
        };

        let mut table = Table::open_with(file, &data.columns).map_err(input_error)?;
        let mut given_columns = data.columns.clone();
        // The first line may be a title above the table, or the name of its only column. It is a column if a template
        // names it. If the templates use only `{{ row }}`, nothing shows which it is.
        if let Some(title) = table.doubtful_title().map(str::to_owned) {
            let is_title = |name: &str| name.eq_ignore_ascii_case(&title);
            let is_like_a_name = title.split_whitespace().count() <= 2 && !title.contains(char::is_numeric);
            let is_used_as_column = used_columns.iter().any(|name| is_title(name));
            let uses_only_whole_row =
                !used_columns.is_empty() && used_columns.iter().all(|name| name.is_empty());
            if is_used_as_column && !table.headers().iter().any(|name| is_title(name)) {
                given_columns = vec![title];
                table = Table::open_with(file, &given_columns).map_err(input_error)?;
            } else if is_like_a_name && uses_only_whole_row {
                let title = title.escape_debug();
                return Err(TrialError::input(
                    format!(
                        "{}: line 1: `{title}` may be a title or the name of the only column",
                        data.file.display()
                    ),
                    format!(
                        "for a column, write `{{{{ row.{title} }}}}`; below a title, leave an empty line"
                    ),
                ));
            }
        }

        let file_bytes = file.metadata().map_or(0, |metadata| metadata.len());
        let mut rows = read_cells(&mut table, file_bytes).map_err(input_error)?;
        table.require_only_data().map_err(input_error)?;
        for name in used_columns {
            table.require_exact(name).map_err(input_error)?;
        }
        let columns = table.headers().to_vec();

        // A header that only repeats `columns` is not a row.
        if !given_columns.is_empty()
            && rows.first().is_some_and(|row| {
                row.iter()
                    .zip(&columns)
                    .all(|(cell, name)| cell.text().eq_ignore_ascii_case(name))
            })
        {
            rows.remove(0);
        }

        if rows.is_empty() {
            let what = format!("{} has names of columns and no rows", data.file.display());
            return Err(TrialError::input(
                what,
                "add a row for the first request; if the file has no header, name its `columns` in the load",
            ));
        }
        if data.order == RowOrder::Queue && requests > rows.len() as u64 {
            let what = format!(
                "{} has {} rows for {requests} requests, iterations or users, each of which needs its own",
                data.file.display(),
                rows.len()
            );
            return Err(TrialError::input(
                what,
                "add rows, lower the load, or write `rows = \"circular\"`",
            ));
        }

        Ok(Self {
            columns,
            rows,
            order: data.order,
            seed,
            needed: requests,
        })
    }

    /// The rows that `requests` requests can use, each with its index.
    pub(crate) fn used(&self, requests: u64) -> impl Iterator<Item = (usize, &[Cell])> {
        let limit = match self.order {
            RowOrder::Circular | RowOrder::Queue => usize::try_from(requests).unwrap_or(usize::MAX),
            RowOrder::Random => usize::MAX,
        };
        let rows = self.rows.iter().map(Vec::as_slice);
        rows.enumerate().take(limit)
    }

    /// How many rows can be taken, unless they are reused.
    pub(crate) fn single_use_count(&self) -> Option<u64> {
        (self.order == RowOrder::Queue).then_some(self.rows.len() as u64)
    }

    /// A number that no request of the load reaches, and that selects the last row. It fits a 32-bit column.
    pub(crate) fn last_ordinal(&self) -> u32 {
        let count = self.rows.len().max(1) as u32;
        // One less than the largest multiple of `count` that fits, so the remainder is `count - 1`.
        i32::MAX as u32 / count * count - 1
    }

    /// The ordinal for a request outside the schedule, after `earlier` such requests. These take rows from the end of
    /// the table backwards. None if that row is one that the load is to use exactly once.
    pub(crate) fn spare_ordinal(&self, earlier: u32) -> Option<u32> {
        let count = self.rows.len() as u64;
        let is_unused = self.needed > 0 && self.needed + u64::from(earlier) < count;
        let is_spare = match self.order {
            _ if count == 0 => true,
            RowOrder::Queue => is_unused,
            RowOrder::Circular => {
                let may_reuse_rows = self.needed == 0 || self.needed > count;
                is_unused || may_reuse_rows
            }
            RowOrder::Random => true,
        };
        is_spare.then(|| self.last_ordinal() - earlier)
    }

    pub(crate) const fn count(&self) -> usize {
        self.rows.len()
    }

    /// The index of the row that the load's request, iteration or user with this number takes; none without a table.
    pub(crate) fn index(&self, ordinal: u64) -> Option<usize> {
        let place = match self.order {
            RowOrder::Circular | RowOrder::Queue => ordinal,
            RowOrder::Random => Random::new(self.seed, ordinal).next_u64(),
        };
        Some(place.checked_rem(self.rows.len() as u64)? as usize)
    }

    /// The row of the request, iteration or user with this number; empty without a table.
    pub(crate) fn row(&self, ordinal: u64) -> &[Cell] {
        self.index(ordinal).map_or(&[], |index| &self.rows[index])
    }
}

/// Checks that a request has a path, and a gRPC call a message, for every row that it may get.
pub(crate) fn check_rows(request: &BoundRequest, rows: &Rows, requests: u64) -> Result<(), ParseError> {
    // A row can only invalidate a gRPC message that is encoded per request, or a path that comes from the data.
    if !request.is_encoded_per_request() && !request.has_user_supplied_path() {
        return Ok(());
    }
    // Sample values for the placeholders of a model's requests: key, value and expected value.
    let variables = &["k-0", "1", "1"].map(Cell::from);
    let check = |row| {
        request.check(&Values {
            id: "0-0",
            row,
            captured: "0",
            variables,
            ..Values::NONE
        })
    };
    // The number of requests of a closed load is not known in advance.
    let requests = if requests == 0 { u64::MAX } else { requests };
    for (index, row) in rows.used(requests) {
        check(row).map_err(|error| ParseError {
            message: format!("{}, with row {} of its table", error.message, index + 1),
            ..error
        })?;
    }
    if rows.columns.is_empty() {
        check(&[])
    } else {
        Ok(())
    }
}

/// Reads all rows, each with a cell for every column.
fn read_cells(table: &mut Table, file_bytes: u64) -> Result<Vec<Vec<Cell>>, TableError> {
    let mut rows = Vec::new();
    let mut text_bytes = 0;
    while let Some(row) = table.next() {
        let cells = cells(row?);
        text_bytes += cells.iter().map(|cell| cell.text().len()).sum::<usize>();
        rows.push(cells);
        check_size(rows.len(), table.headers().len(), text_bytes, file_bytes)
            .map_err(|problem| problem.in_file(table.file()))?;
    }
    // A later row of JSON may have added columns.
    let width = table.headers().len();
    for row in &mut rows {
        row.reserve_exact(width - row.len());
        row.resize_with(width, Cell::missing);
    }
    Ok(rows)
}

fn check_size(rows: usize, columns: usize, text_bytes: usize, file_bytes: u64) -> Result<(), TableError> {
    let cells = rows * columns;
    if rows > MAX_ROWS || (text_bytes + cells * size_of::<Cell>()) as u64 > MAX_TABLE_BYTES {
        let message = format!("has more than {MAX_ROWS} rows, or needs more than 1 GiB of memory");
        return Err(TableError::new(message, "use a part of it: rows are reused"));
    }
    let max_cells = MAX_CELLS_OF_SMALL_FILE + MAX_CELLS_PER_BYTE * file_bytes;
    if cells as u64 > max_cells {
        return Err(TableError::new(
            format!(
                "its {columns} columns, which most rows lack, make more than {max_cells} cells, the limit for a file of this size"
            ),
            "leave out unused columns, or put each object below one key: `jq -c '{document: .}' FILE`",
        ));
    }
    Ok(())
}

fn cells(row: Row) -> Vec<Cell> {
    let cell = |(column, text)| {
        let kind = match row.types.get::<usize>(column) {
            None => CellType::Untyped,
            Some(JsonType::Missing) => return Cell::missing(),
            Some(JsonType::Null) => CellType::Null,
            Some(JsonType::String) => CellType::String,
            Some(JsonType::Other) => CellType::Json,
        };
        Cell::new(text, kind)
    };
    row.fields.into_iter().enumerate().map(cell).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_extra_request_never_takes_a_row_that_the_load_uses_once() {
        for (order, needed, expected) in [
            (RowOrder::Queue, 3, vec!["4", "3"]),
            (RowOrder::Queue, 5, vec![]),
            (RowOrder::Queue, 0, vec![]),
            (RowOrder::Circular, 4, vec!["4"]),
            (RowOrder::Circular, 5, vec![]),
            (RowOrder::Circular, 6, vec!["4", "3", "2"]),
        ] {
            let rows = Rows {
                rows: ["0", "1", "2", "3", "4"]
                    .map(|text| vec![Cell::from(text)])
                    .into(),
                order,
                needed,
                ..Rows::default()
            };
            let spare = (0..3).filter_map(|earlier| rows.spare_ordinal(earlier));
            let taken: Vec<_> = spare.map(|ordinal| rows.row(ordinal.into())[0].text()).collect();
            assert_eq!(taken, expected, "{order:?} {needed}");
        }
    }

    #[test]
    fn a_small_file_cannot_fill_the_memory_with_missing_cells() {
        assert!(check_size(100_000, 300, 5 << 20, 10 << 20).is_ok());
        let refusal =
            |rows, columns, file_bytes| check_size(rows, columns, 0, file_bytes).unwrap_err().message;
        assert!(refusal(301, 16_000, 200_000).contains("more than 4800000 cells"));
        assert!(refusal(MAX_ROWS + 1, 1, 1 << 30).contains("2000000 rows"));
        assert!(refusal(MAX_ROWS, 30, 1 << 30).contains("1 GiB"));
    }
}
