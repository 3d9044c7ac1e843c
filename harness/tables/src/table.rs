//! A table with named columns, read row by row.

use std::fmt;
use std::fs::File;
use std::io::{BufRead, Cursor, Read};
use std::path::Path;

use csv::ByteRecord;
use encoding_rs::Encoding;

use crate::annotations::Annotations;
use crate::decoded::{Source, decoded, unreadable};
use crate::encoding::decode_utf8_or_code_page;
use crate::error::{TableError, quoted};
use crate::json_lines::{Columns, MAX_OBJECT_BYTES, Objects, is_json};
use crate::layout::layout;
use crate::number::Decimals;
use crate::records::Records;
use crate::row::{JsonType, Record, Row};

/// Bytes of a file that are used to detect its layout.
const LAYOUT_SAMPLE_BYTES: u64 = 256 << 10;

/// As many as a sheet of Excel has. Each row costs as much as the table is wide, however little it holds.
const MAX_COLUMNS: usize = 16_384;

/// The most columns that a message lists.
const MAX_LISTED_COLUMNS: usize = 20;

/// A table: fields separated by `,`, `;`, tab or `|` below a row of names, or JSON Lines.
///
/// It is an iterator of [`Row`]s; use [`Table::advance`] to read numbers, or a few columns of many. After a problem there are no
/// more rows.
pub struct Table {
    file: Option<String>,
    headers: Vec<String>,
    /// The code page that the file declares.
    declared: Option<&'static Encoding>,
    decimals: Decimals,
    rows: Rows,
    /// The row that was read last.
    record: ByteRecord,
    /// For each field of `record`, how many bytes at its start were quoted.
    quoted_lengths: Vec<usize>,
    /// The JSON type of each field of `record`; empty unless the file is JSON.
    types: Vec<JsonType>,
    doubtful_title: Option<String>,
    annotations: Annotations,
    ended: bool,
}

enum Rows {
    Separated(Records<Source>),
    Objects(Objects<Source>, Columns),
}

impl fmt::Debug for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Table")
            .field("file", &self.file)
            .field("headers", &self.headers)
            .finish_non_exhaustive()
    }
}

impl Table {
    /// Opens a file and reads the names of its columns.
    ///
    /// # Errors
    /// If it cannot be read, or has no row of names.
    pub fn open(path: &Path) -> Result<Self, TableError> {
        Self::open_with(path, &[])
    }

    /// Like [`Table::open`]. If there are `columns`, they name the columns of a file that has no row of names.
    ///
    /// # Errors
    /// If it cannot be read.
    pub fn open_with(path: &Path, columns: &[String]) -> Result<Self, TableError> {
        let name = path.display().to_string();
        let file = File::open(path).map_err(|error| unreadable(error).in_file(Some(&name)))?;
        Self::read_with(file, Some(&name), columns)
    }

    /// Reads a table from anywhere; messages call it `name`.
    ///
    /// # Errors
    /// As [`Table::open`].
    pub fn read(source: impl Read + Send + 'static, name: Option<&str>) -> Result<Self, TableError> {
        Self::read_with(source, name, &[])
    }

    fn read_with(
        source: impl Read + Send + 'static,
        name: Option<&str>,
        columns: &[String],
    ) -> Result<Self, TableError> {
        let table = Self::read_header(source, name, columns).map_err(|problem| problem.in_file(name))?;
        table.check_width().map_err(|problem| problem.in_file(name))?;
        Ok(table)
    }

    fn check_width(&self) -> Result<(), TableError> {
        if self.headers.len() > MAX_COLUMNS {
            let message = format!("the table has more than {MAX_COLUMNS} columns");
            return Err(TableError::new(message, "leave out those that are not used"));
        }
        Ok(())
    }

    /// Detects the encoding and format from the start of the file, and reads up to the first row of data.
    fn read_header(
        source: impl Read + Send + 'static,
        name: Option<&str>,
        columns: &[String],
    ) -> Result<Self, TableError> {
        let (mut source, declared) = decoded(source)?;
        let mut sample = Vec::new();
        source
            .by_ref()
            .take(LAYOUT_SAMPLE_BYTES)
            .read_to_end(&mut sample)
            .map_err(unreadable)?;
        let is_truncated = sample.len() as u64 == LAYOUT_SAMPLE_BYTES;

        let new_table = |headers, decimals, rows| Self {
            file: name.map(str::to_owned),
            headers,
            declared,
            decimals,
            rows,
            record: ByteRecord::new(),
            quoted_lengths: Vec::new(),
            types: Vec::new(),
            doubtful_title: None,
            annotations: Annotations::default(),
            ended: false,
        };

        if is_json(&sample) {
            if !columns.is_empty() {
                return Err(TableError::new(
                    "this is JSON, whose keys name the columns",
                    "remove `columns`",
                ));
            }
            // Extends the sample to the end of its last line, so that an object on that line is complete.
            let mut last_line = source.by_ref().take(MAX_OBJECT_BYTES);
            last_line.read_until(b'\n', &mut sample).map_err(unreadable)?;
            let (headers, columns) = Columns::of(&sample, is_truncated)?;
            let rows = Rows::Objects(Objects::new(Box::new(Cursor::new(sample).chain(source))), columns);
            return Ok(new_table(headers, Decimals::Point, rows));
        }

        let layout = layout(
            &sample,
            is_truncated,
            (!columns.is_empty()).then_some(columns.len()),
        )?;
        let mut records = Records::new(
            Box::new(Cursor::new(sample).chain(source)) as Source,
            layout.separator,
        );
        let mut header = ByteRecord::new();
        // Skips any title rows; the last record that is read is the header.
        if layout.header_line > 0 {
            while let Some(line) = records.next(&mut header)? {
                if line >= layout.header_line {
                    break;
                }
            }
        }
        if !columns.is_empty() {
            return Ok(new_table(
                columns.to_vec(),
                layout.decimals,
                Rows::Separated(records),
            ));
        }

        let decode_name = |cell| match decode_utf8_or_code_page(cell, declared) {
            Ok(name) => Ok(name.trim().to_owned()),
            Err(problem) => Err(problem.at_line(layout.header_line)),
        };
        let headers = header.iter().map(decode_name).collect::<Result<_, _>>()?;
        Ok(Self {
            doubtful_title: layout.doubtful_title,
            annotations: Annotations::with_units(layout.units_line),
            ..new_table(headers, layout.decimals, Rows::Separated(records))
        })
    }

    /// The first line, if it was skipped as a title although it may be the name of the only column, whose values then have
    /// unquoted separators. Only the caller knows which columns it expects.
    pub fn doubtful_title(&self) -> Option<&str> {
        self.doubtful_title.as_deref()
    }

    /// The rows that seem to give units or totals instead of data. Complete once all rows are read.
    pub fn warnings(&self) -> impl Iterator<Item = TableError> {
        self.annotations
            .warnings()
            .map(|warning| warning.in_file(self.file()))
    }

    /// What the file is called in messages.
    pub fn file(&self) -> Option<&str> {
        self.file.as_deref()
    }

    /// The names of the columns, in the order of the file. In a long JSON file, a later row can add some.
    pub fn headers(&self) -> &[String] {
        &self.headers
    }

    /// The number of a column by its name, if it is there: as written, in another letter case, or with other marks between its words.
    ///
    /// # Errors
    /// If several columns match the name.
    pub fn optional_column(&self, name: &str) -> Result<Option<usize>, TableError> {
        let columns_where = |is_match: &dyn Fn(&str) -> bool| {
            let headers = self.headers.iter().enumerate();
            let matching = headers.filter(|(_, header)| is_match(header));
            matching.map(|(column, _)| column).collect::<Vec<_>>()
        };
        let alphanumerics = |text: &str| text.chars().filter(|c| c.is_alphanumeric()).collect::<String>();
        let lower = |text: &str| text.trim().to_lowercase();
        let (wanted, wanted_letters) = (lower(name), alphanumerics(&lower(name)));
        let mut found = columns_where(&|header| header == name);
        if found.is_empty() {
            found = columns_where(&|header| lower(header) == wanted);
        }
        if found.is_empty() && !wanted_letters.is_empty() {
            found = columns_where(&|header| alphanumerics(&lower(header)) == wanted_letters);
        }
        match found.as_slice() {
            [] => Ok(None),
            [only] => Ok(Some(*only)),
            _ => {
                let message = format!("{} columns are called {}", found.len(), quoted(name));
                Err(TableError::new(message, "give each a name of its own").in_file(self.file.as_deref()))
            }
        }
    }

    /// The number of a column that must be there.
    ///
    /// # Errors
    /// If the column is missing (the error lists the existing ones), or several match the name.
    pub fn column(&self, name: &str) -> Result<usize, TableError> {
        self.optional_column(name)?.ok_or_else(|| {
            let named_headers = self.headers.iter().filter(|header| !header.is_empty());
            let mut listed: Vec<String> = named_headers
                .clone()
                .take(MAX_LISTED_COLUMNS)
                .map(|header| quoted(header))
                .collect();
            match named_headers.count() - listed.len() {
                0 => {}
                more => listed.push(format!("{more} more")),
            }
            let help = format!("it has {}", listed.join(", "));
            TableError::new(format!("there is no column {}", quoted(name)), help)
                .in_file(self.file.as_deref())
        })
    }

    /// Reads the next row; none after the last.
    ///
    /// # Errors
    /// If the row is malformed, or the file cannot be read further.
    pub fn advance(&mut self) -> Result<Option<Record<'_>>, TableError> {
        if self.ended {
            return Ok(None);
        }
        let line = self.read_record();
        self.ended = !matches!(line, Ok(Some(_)));
        let line = line.map_err(|problem| problem.in_file(self.file.as_deref()))?;
        Ok(line.map(|line| Record {
            line,
            fields: &self.record,
            headers: &self.headers,
            file: self.file.as_deref(),
            declared_code_page: self.declared,
            decimals: self.decimals,
            quoted_lengths: matches!(self.rows, Rows::Separated(_)).then_some(self.quoted_lengths.as_slice()),
        }))
    }

    /// Reads the next row into `self.record`, and returns its line number.
    fn read_record(&mut self) -> Result<Option<u64>, TableError> {
        match &mut self.rows {
            Rows::Objects(objects, columns) => {
                let Some((line, entries)) = objects.next()? else {
                    return Ok(None);
                };
                let (fields, types) = columns.in_order(line, entries, &mut self.headers)?;
                self.check_width().map_err(|problem| problem.at_line(line))?;
                (self.record, self.types) = (fields.into(), types);
                Ok(Some(line))
            }
            Rows::Separated(records) => loop {
                let Some(line) = records.next(&mut self.record)? else {
                    return Ok(None);
                };
                let is_empty = |field: &[u8]| field.trim_ascii().is_empty();
                if !self.record.iter().skip(self.headers.len()).all(is_empty) {
                    let (has, wanted) = (self.record.len(), self.headers.len());
                    let message = format!("this row has {has} fields, and there are names for {wanted}");
                    return Err(TableError::new(
                        message,
                        "put a text that has a separator in it into quotes",
                    )
                    .at_line(line));
                }
                // A table that was copied from Markdown ends with a fence.
                let is_fence = self.record.len() == 1 && self.record[0].trim_ascii() == b"```";
                records.quoted_lengths(&mut self.quoted_lengths);
                records
                    .restore_literal_quotes(&mut self.record)
                    .map_err(|problem| problem.at_line(line))?;
                let is_blank =
                    self.record.iter().all(is_empty) && self.quoted_lengths.iter().all(|length| *length == 0);
                if !is_fence && !is_blank {
                    self.annotations.observe(line, &self.record);
                    return Ok(Some(line));
                }
            },
        }
    }
}

impl Iterator for Table {
    type Item = Result<Row, TableError>;

    fn next(&mut self) -> Option<Self::Item> {
        let record = match self.advance() {
            Ok(Some(record)) => record,
            Ok(None) => return None,
            Err(problem) => return Some(Err(problem)),
        };
        let fields =
            (0..record.headers.len()).map(|column| record.text(column).map(|text| text.into_owned()));
        let (line, fields) = (record.line, fields.collect::<Result<_, _>>());
        let types = std::mem::take(&mut self.types);
        let row = fields.map(|fields| Row { line, fields, types });
        self.ended |= row.is_err();
        Some(row)
    }
}
