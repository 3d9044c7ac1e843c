//! Reads text and tables as editors and spreadsheets save them. Errors have a location and a fix.
//!
//! [`text()`] decodes a file that is read as a whole. A [`Table`] streams the rows of a file of columns (separated by
//! commas, semicolons, tabs or `|`) or of JSON Lines, in memory for one row at a time.
//!
//! # Terms
//!
//! - The *header* is the row that names the columns.
//! - A *title* is a row above the header, such as `Sales 2024,,,`, which spreadsheets often have.
//! - *Decoration* is the lines that tools print around a table.
//!
//! # Example
//!
//! ```text
//! item;price
//! pear;1,5
//! piano;1.234
//! ```
//!
//! `Table::open` finds from the beginning of this file that `;` separates its fields, and that the first line is the
//! header. `Table::column` gives the number of the column `price`, and each `Table::advance` the next `Record`.
//! `Record::number` reads `1.234` as 1234, because `1,5` shows that the comma is decimal. If nothing showed that, it
//! would not guess, but return a `TableError` with the line and the column.

mod annotations;
mod decoration;
mod error;
mod file;
mod json_lines;
mod layout;
mod number;
mod padding;
mod records;
mod row;
mod table;
mod text;

pub use error::TableError;
pub use file::{read_bytes, read_rest, read_text, too_large};
pub use row::{JsonType, Record, Row};
pub use table::Table;
pub use text::{beginning, text};
