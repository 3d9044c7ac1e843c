//! A table with named columns, read row by row.

use std::fmt;
use std::fs::File;
use std::io::{BufRead, BufReader, Cursor, Read};
use std::path::Path;

use csv::ByteRecord;

use crate::annotations::Annotations;
use crate::decoration::{is_frame, is_rule};
use crate::error::{TableError, quoted, unreadable};
use crate::json_lines::{Columns, MAX_OBJECT_BYTES, Objects, is_json};
use crate::layout::layout;
use crate::number::Decimals;
use crate::padding::Padding;
use crate::records::Records;
use crate::row::{JsonType, Record, Row};
use crate::text::{not_text, refuse_nul, stream};

type Source = Box<dyn BufRead + Send>;

/// The size of each read.
const CHUNK_BYTES: usize = 64 << 10;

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
    /// Whether `headers` are a row of the file.
    has_header_row: bool,
    /// Whether it is drawn with rules, as by psql or in Markdown.
    is_drawn: bool,
    /// Whether the file is UTF-16, in which U+FFFD stands for what did not decode.
    is_utf16: bool,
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
    padding: Padding,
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

    /// Detects the format from the start of the file, and reads up to the first row of data.
    fn read_header(
        source: impl Read + Send + 'static,
        name: Option<&str>,
        columns: &[String],
    ) -> Result<Self, TableError> {
        let mut source = BufReader::new(source);
        let is_utf16 = matches!(source.fill_buf().map_err(unreadable)?, [0xfe | 0xff, ..]);
        let mut source = BufReader::with_capacity(CHUNK_BYTES, stream(source));
        let mut sample = Vec::new();
        source
            .by_ref()
            .take(LAYOUT_SAMPLE_BYTES)
            .read_to_end(&mut sample)
            .map_err(unreadable)?;
        refuse_nul(&sample)?;
        let is_truncated = sample.len() as u64 == LAYOUT_SAMPLE_BYTES;

        let new_table = |headers, decimals, rows| Self {
            file: name.map(str::to_owned),
            headers,
            has_header_row: false,
            is_drawn: false,
            is_utf16,
            decimals,
            rows,
            record: ByteRecord::new(),
            quoted_lengths: Vec::new(),
            types: Vec::new(),
            doubtful_title: None,
            annotations: Annotations::default(),
            padding: Padding::default(),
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
            return Ok(Self {
                is_drawn: layout.is_drawn,
                padding: Padding::below(&header, layout.is_drawn),
                ..new_table(columns.to_vec(), layout.decimals, Rows::Separated(records))
            });
        }

        let decode_name = |cell| match str::from_utf8(cell) {
            Ok(name) => Ok(name.trim().to_owned()),
            Err(_) => Err(not_text().at_line(layout.header_line)),
        };
        let headers = header.iter().map(decode_name).collect::<Result<_, _>>()?;
        Ok(Self {
            has_header_row: true,
            is_drawn: layout.is_drawn,
            doubtful_title: layout.doubtful_title,
            padding: Padding::below(&header, layout.is_drawn),
            annotations: Annotations::with_units(layout.units_line),
            ..new_table(headers, layout.decimals, Rows::Separated(records))
        })
    }

    /// The first line, if it was skipped as a title although it may be the name of the only column, whose values then have
    /// unquoted separators. Only the caller knows which columns it expects.
    pub fn doubtful_title(&self) -> Option<&str> {
        self.doubtful_title.as_deref()
    }

    /// For a caller that takes every row as data, after it has read them all.
    ///
    /// # Errors
    /// If a row seems to give units or totals, or to be a note.
    pub fn require_only_data(&self) -> Result<(), TableError> {
        let problem = self.annotations.problem();
        problem.map_or(Ok(()), |problem| Err(problem.in_file(self.file())))
    }

    /// For a caller that sends the texts of the column `name`, after it has read all rows. An empty name stands for the first.
    ///
    /// # Errors
    /// If several columns have that name, or a value has blanks at its ends that may or may not be part of it.
    pub fn require_exact(&self, name: &str) -> Result<(), TableError> {
        let column = if name.is_empty() {
            Some(0)
        } else {
            self.optional_column(name)?
        };
        let problem = column
            .and_then(|column| Some(self.padding.problem(column)?.in_column(self.headers.get(column)?)));
        problem.map_or(Ok(()), |problem| Err(problem.in_file(self.file())))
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
        let line = self.read_record().and_then(|line| match line {
            Some(line)
                if self.is_utf16 && String::from_utf8_lossy(self.record.as_slice()).contains('\u{fffd}') =>
            {
                Err(not_text().at_line(line))
            }
            _ => Ok(line),
        });
        self.ended = !matches!(line, Ok(Some(_)));
        let line = line.map_err(|problem| problem.in_file(self.file.as_deref()))?;
        Ok(line.map(|line| Record {
            line,
            fields: &self.record,
            headers: &self.headers,
            file: self.file.as_deref(),
            decimals: self.decimals,
            quoted_lengths: matches!(self.rows, Rows::Separated(_)).then_some(self.quoted_lengths.as_slice()),
        }))
    }

    /// Reads the next row into `self.record`, and returns its line number.
    fn read_record(&mut self) -> Result<Option<u64>, TableError> {
        let mut is_below_gap = false;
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
                records.quoted_lengths(&mut self.quoted_lengths);
                is_below_gap |= records.is_below_empty_line();
                let is_decoration = (self.record.len() == 1 && is_frame(&self.record[0]))
                    || (self.is_drawn && is_rule(self.record.iter()));
                // In a table of one column, `""` is how a writer tells an empty value from an empty line.
                let is_quoted_value = self.headers.len() == 1 && self.quoted_lengths.len() == 1;
                let is_blank = !is_quoted_value
                    && self.record.iter().all(is_empty)
                    && self.quoted_lengths.iter().all(|length| *length == 0);
                if is_blank || (is_decoration && self.quoted_lengths.is_empty()) {
                    is_below_gap = true;
                    continue;
                }

                records
                    .restore_literal_quotes(&mut self.record)
                    .map_err(|problem| problem.at_line(line))?;
                self.check_row().map_err(|problem| problem.at_line(line))?;
                self.annotations.observe(line, &self.record);
                self.padding.observe(line, &self.record, &self.quoted_lengths);
                if self.headers.iter().rposition(|name| !name.is_empty()) > Some(0) {
                    self.annotations.look_for_note(line, &self.record, is_below_gap);
                }
                return Ok(Some(line));
            },
        }
    }

    /// Refuses `self.record` if it does not fit the header, or repeats it.
    fn check_row(&self) -> Result<(), TableError> {
        let (has, wanted) = (self.record.len(), self.headers.len());
        // A drawn table is not padded, so there even an empty field too many shows a `|` within a cell.
        if !self.record.iter().skip(wanted).all(is_empty) || (self.is_drawn && has > wanted) {
            return Err(TableError::new(
                format!("this row has {has} fields, and there are names for {wanted}"),
                "put a text that has a separator in it into quotes",
            ));
        }
        // The second of two joined files keeps its byte order mark, and with it the quotes of its first cell.
        let is_name = |(cell, name): (&[u8], &String)| match cell.strip_prefix("\u{feff}".as_bytes()) {
            Some([b'"', cell @ .., b'"'] | cell) => cell == name.as_bytes(),
            None => cell.trim_ascii() == name.as_bytes(),
        };
        if self.has_header_row && has == wanted && self.record.iter().zip(&self.headers).all(is_name) {
            return Err(TableError::new(
                "this row repeats the header, as where two files were joined",
                "remove it, or if it is data, rename a column",
            ));
        }
        Ok(())
    }
}

fn is_empty(field: &[u8]) -> bool {
    field.trim_ascii().is_empty()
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
