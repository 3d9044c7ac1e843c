//! Whatever a table holds and however it is saved, it is read back; whatever bytes come, they end in rows or a problem.

use std::io::Cursor;

use proptest::prelude::*;
use proptest::test_runner::Config;
use tally_tables::{Table, text};

/// The same cases every time, and few enough for every run.
fn config() -> Config {
    Config {
        cases: 200,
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

/// A table as one of many programs saves it.
fn saved(rows: &[Vec<String>], separator: char, end: &str, title: bool, encoding: u8) -> Vec<u8> {
    let quoted = |cell: &String| {
        let plain = !cell.contains(['"', ',', ';', '|', '\t', '\n', ' ']);
        if plain {
            cell.clone()
        } else {
            format!("\"{}\"", cell.replace('"', "\"\""))
        }
    };
    let line = |row: &Vec<String>| {
        row.iter()
            .map(quoted)
            .collect::<Vec<_>>()
            .join(&separator.to_string())
    };
    let mut lines: Vec<String> = rows.iter().map(line).collect();
    if title {
        lines.insert(0, format!("A title{}{end}", separator.to_string().repeat(2)));
    }
    let text = lines.join(end) + end;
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
    fn tables_are_read_back(
        cells in prop::collection::vec(prop::array::uniform3(" ?[a-z\u{e4}\u{20ac}\"][a-z0-9 ,;\"\n|\u{e4}]{0,8}[a-z\" \n]"), 1..8),
        separator in prop::sample::select(vec![',', ';', '\t', '|']),
        end in prop::sample::select(vec!["\n", "\r\n"]),
        title: bool,
        encoding in 0_u8..4,
    ) {
        let mut all = vec![["name", "city", "note"].map(str::to_owned).to_vec()];
        all.extend(cells.iter().map(|row| row.to_vec()));
        let read = rows(saved(&all, separator, end, title, encoding));
        prop_assert_eq!(read.as_deref(), Ok(&all[1..]));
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
