//! Whatever a table holds and however it is saved, it is read back; whatever bytes come, they end in rows or a problem.
#![allow(clippy::unwrap_used, reason = "tests fail by panicking")]

use std::io::Cursor;

use csv::{QuoteStyle, Terminator, WriterBuilder};
use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed};
use tally_tables::{Table, text};

/// The same cases every time, and few enough for every run.
fn config() -> Config {
    Config {
        cases: 500,
        rng_seed: RngSeed::Fixed(4180),
        failure_persistence: None,
        ..Config::default()
    }
}

fn rows(bytes: Vec<u8>) -> Result<Vec<Vec<String>>, String> {
    let table = Table::read(Cursor::new(bytes), Some("t")).map_err(|problem| problem.to_string())?;
    let rows = table.map(|row| row.map(|row| row.fields));
    rows.collect::<Result<_, _>>()
        .map_err(|problem| problem.to_string())
}

/// Rows of two to four cells. The writer does not quote a cell for its blanks, so none are at the ends.
fn cells() -> impl Strategy<Value = Vec<Vec<String>>> {
    let cell = "[a-z\u{e4}\u{20ac}\"][a-c0-9 ,;\"\n|\u{e4}]{0,8}[a-z\"]";
    (2..5_usize).prop_flat_map(move |width| prop::collection::vec(prop::collection::vec(cell, width), 1..8))
}

/// The settings of the `csv` library's writer: the separator, and whether it writes CRLF and quotes every cell.
fn dialect() -> impl Strategy<Value = (u8, bool, bool)> {
    (
        prop::sample::select(b",;\t|".to_vec()),
        any::<bool>(),
        any::<bool>(),
    )
}

fn written(rows: &[Vec<String>], (separator, is_crlf, quotes_all): (u8, bool, bool)) -> String {
    let mut writer = WriterBuilder::new()
        .delimiter(separator)
        .terminator(if is_crlf {
            Terminator::CRLF
        } else {
            Terminator::Any(b'\n')
        })
        .quote_style(if quotes_all {
            QuoteStyle::Always
        } else {
            QuoteStyle::Necessary
        })
        .from_writer(Vec::new());
    for row in rows {
        writer.write_record(row).unwrap();
    }
    String::from_utf8(writer.into_inner().unwrap()).unwrap()
}

fn names(width: usize) -> Vec<String> {
    (0..width).map(|column| format!("name_{column}")).collect()
}

fn saved(text: String, encoding: u8) -> Vec<u8> {
    let marked = format!("\u{feff}{text}");
    match encoding {
        0 => text.into_bytes(),
        1 => marked.into_bytes(),
        2 => marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        _ => marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
    }
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn what_a_csv_writer_wrote_is_read_back(cells in cells(), dialect in dialect(), has_title: bool, encoding in 0_u8..4) {
        let width = cells[0].len();
        let mut title = vec![String::new(); width];
        title[0] = "A title".to_owned();
        let above = has_title.then_some(title).into_iter().chain([names(width)]);
        let text = written(&above.chain(cells.clone()).collect::<Vec<_>>(), dialect);
        prop_assert_eq!(rows(saved(text.clone(), encoding)), Ok(cells), "{}", text);
    }

    #[test]
    fn a_table_without_a_header_is_read_back_or_called_ambiguous(cells in cells(), dialect in dialect()) {
        let (file, text) = (tempfile::NamedTempFile::new().unwrap(), written(&cells, dialect));
        std::fs::write(&file, &text).unwrap();
        match Table::open_with(file.path(), &names(cells[0].len())) {
            Ok(table) => prop_assert_eq!(table.map(|row| row.unwrap().fields).collect::<Vec<_>>(), cells, "{}", text),
            Err(problem) => {
                let quotes_all = dialect.2;
                prop_assert!(!quotes_all && problem.help.contains("sep="), "{problem}: {text}");
            }
        }
    }

    /// A count is the same with thousands marked by blanks or apostrophes, with decimals of 0, and as a power of ten.
    #[test]
    fn counts_are_read_back(count in 0_u64..10_000_000_000, separator in prop::sample::select(vec![',', ';', '\t'])) {
        let digits = count.to_string();
        let grouped = |mark: &str| {
            let groups: Vec<&[u8]> = digits.as_bytes().rchunks(3).rev().collect();
            groups.iter().map(|group| String::from_utf8_lossy(group)).collect::<Vec<_>>().join(mark)
        };
        let styles = [digits.clone(), format!("{digits}.0"), format!("{count:e}"), grouped(" "), grouped("\u{a0}"), grouped("'")];
        let names = ["a", "b", "c", "d", "e", "f"].join(&separator.to_string());
        let file = format!("{names}\n{}\n", styles.join(&separator.to_string()));
        let mut table = Table::read(Cursor::new(file), None).unwrap();
        let row = table.advance().unwrap().unwrap();
        for (column, style) in styles.iter().enumerate() {
            prop_assert_eq!(row.count(column), Ok(count), "{}", style);
            prop_assert_eq!(row.number(column), Ok(count as f64), "{}", style);
        }
    }

    #[test]
    fn any_bytes_end_in_text_or_a_problem(
        start in prop::sample::select(vec![&b""[..], b"\xff\xfe", b"\xfe\xff", b"{\"a\": 1}\n", b"sep=;\n", b"a,b\n1,2\n"]),
        rest in prop::collection::vec(any::<u8>(), 0..300),
    ) {
        let bytes = [start, &rest].concat();
        let _ = text(&bytes);
        let _ = rows(bytes);
    }
}
