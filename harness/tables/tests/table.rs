//! The same table gives the same rows, however it was saved; ambiguities are reported with their position.
#![allow(clippy::unwrap_used, reason = "tests fail by panicking")]

use std::io::Cursor;

use tally_tables::{JsonType, Table, TableError, text};

const CLEAN: &str = "name,city,count\nann,Bern,363\nbob,\"Rome, old\",7\n";

fn read(bytes: impl AsRef<[u8]>) -> Result<Vec<(u64, Vec<String>)>, TableError> {
    let mut table = open(bytes)?;
    let rows = table.by_ref().map(|row| row.map(|row| (row.line, row.fields)));
    rows.collect()
}

fn open(bytes: impl AsRef<[u8]>) -> Result<Table, TableError> {
    Table::read(Cursor::new(bytes.as_ref().to_vec()), Some("t.csv"))
}

fn error_of(bytes: impl AsRef<[u8]>) -> String {
    read(bytes).unwrap_err().to_string()
}

fn utf_16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(bytes).collect()
}

fn fields(rows: &[(u64, Vec<String>)]) -> Vec<&[String]> {
    rows.iter().map(|(_, fields)| fields.as_slice()).collect()
}

#[test]
fn however_a_table_was_saved_its_rows_are_the_same() {
    let clean = read(CLEAN).unwrap();
    assert_eq!(clean.len(), 2);
    assert_eq!(clean[1], (3, vec!["bob".into(), "Rome, old".into(), "7".into()]));
    let semicolons = "name;city;count\nann;Bern;363\nbob;Rome, old;7\n";
    let saved: [Vec<u8>; 14] = [
        format!("\u{feff}{CLEAN}").into(),
        utf_16(&format!("\u{feff}{CLEAN}"), u16::to_le_bytes),
        utf_16(&format!("\u{feff}{CLEAN}"), u16::to_be_bytes),
        CLEAN.replace('\n', "\r\n").into(),
        CLEAN.replace('\n', "\r").into(),
        semicolons.into(),
        semicolons.replace(';', "\t").into(),
        semicolons.replace(';', "|").into(),
        format!("sep=;\r\n{semicolons}").into(),
        format!("People of 2024\n\n{CLEAN}").into(),
        format!("People of 2024,,\n,,\n{CLEAN},,\n,,\n").into(),
        CLEAN.replace("ann,Bern,363", "\"ann\" , Bern,363 ").into(),
        CLEAN.trim_end().into(),
        CLEAN
            .replace("bob,\"Rome, old\",7", "\"bob\",\"Rome, old\",\"7\"")
            .into(),
    ];
    for bytes in saved {
        let shown = String::from_utf8_lossy(&bytes).into_owned();
        let rows = read(&bytes).unwrap_or_else(|problem| panic!("{problem}: {shown:?}"));
        assert_eq!(fields(&rows), fields(&clean), "{shown:?}");
    }
}

/// Lines count as an editor counts them: with titles, empty lines, texts over several lines, and all ends of lines.
#[test]
fn rows_know_their_lines() {
    let text = "Title\n\n\na,b\n\n1,\"x\ny\"\n\n2,z\n";
    for end in ["\n", "\r\n", "\r"] {
        let rows = read(text.replace('\n', end)).unwrap();
        assert_eq!(
            rows.iter().map(|row| row.0).collect::<Vec<_>>(),
            [6, 9],
            "{end:?}"
        );
        assert_eq!(rows[0].1[1], format!("x{end}y"));
    }
}

#[test]
fn columns_are_found_by_name() {
    let table = open("HashOwner, hashapp ,x,x\n1,2,3,4\n").unwrap();
    assert_eq!(table.headers(), ["HashOwner", "hashapp", "x", "x"]);
    assert_eq!(table.column("HASHAPP"), Ok(1));
    assert_eq!(table.column("hash_owner"), Ok(0));
    assert_eq!(table.optional_column("y"), Ok(None));
    let missing = table.column("Average").unwrap_err().to_string();
    assert_eq!(
        missing,
        "t.csv: there is no column `Average`; it has `HashOwner`, `hashapp`, `x`, `x`"
    );
    assert!(
        table
            .column("x")
            .unwrap_err()
            .to_string()
            .contains("2 columns are called `x`")
    );
}

#[test]
fn numbers_are_read_as_the_table_writes_them() {
    let mut table = open("a;b;c\n1,5;3,63E+02;1.234\n\n;x;1,5\n").unwrap();
    let row = table.advance().unwrap().unwrap();
    assert_eq!(
        (row.number(0), row.count(1), row.count(2)),
        (Ok(1.5), Ok(363), Ok(1234))
    );
    let row = table.advance().unwrap().unwrap();
    let error_of = [
        row.number(0).unwrap_err(),
        row.number(1).unwrap_err(),
        row.count(2).unwrap_err(),
    ];
    let error_of = error_of.map(|problem| problem.to_string());
    assert!(
        error_of[0].starts_with("t.csv: line 4, column `a`: this is empty"),
        "{error_of:?}"
    );
    assert!(
        error_of[1].starts_with("t.csv: line 4, column `b`: `x` is not a number"),
        "{error_of:?}"
    );
    assert!(
        error_of[2].contains("`1,5` is not a whole number"),
        "{error_of:?}"
    );
    // Beside semicolons a comma stands before decimals, so this is less than 2.
    let mut table = open("a;;c\n1,234;x;y\n").unwrap();
    let row = table.advance().unwrap().unwrap();
    assert_eq!(row.number(0), Ok(1.234));
    assert!(
        row.count(0)
            .unwrap_err()
            .message
            .contains("`1,234` is not a whole number")
    );
    assert_eq!(row.count(1).unwrap_err().column.as_deref(), Some("number 2"));
    let mut table = open("a;b\n1.234;x\n").unwrap();
    let problem = table
        .advance()
        .unwrap()
        .unwrap()
        .number(0)
        .unwrap_err()
        .to_string();
    assert!(
        problem.contains("line 2, column `a`: `1.234` can be 1234 or 1.234; write"),
        "{problem}"
    );
}

/// Fences of Markdown, and comments in JSON Lines, are not rows.
#[test]
fn what_surrounds_a_table_is_no_row() {
    for text in [
        "```csv\na,b\n1,x\n```\n",
        "```json\n// made up\n{\"a\": 1, \"b\": \"x\"}\n```\n",
    ] {
        let rows: Vec<_> = read(text)
            .unwrap()
            .into_iter()
            .map(|(_, fields)| fields)
            .collect();
        assert_eq!(rows, [["1", "x"]], "{text}");
    }
}

/// Objects keep their texts letter by letter and their numbers as written.
#[test]
fn json_lines_are_a_table() {
    let text = "{\"id\": 1.50, \"text\": \" a\\n\"}\n\n{\"text\": null, \"id\": 12345678901234567890, \"more\": [1, 2]}\n";
    let table = open(text).unwrap();
    assert_eq!(table.headers(), ["id", "text", "more"]);
    let rows = read(text).unwrap();
    assert_eq!(rows[0], (1, vec!["1.50".into(), " a\n".into(), String::new()]));
    assert_eq!(
        rows[1],
        (
            3,
            vec!["12345678901234567890".into(), String::new(), "[1, 2]".into()]
        )
    );
    let types: Vec<_> = table.map(|row| row.unwrap().types).collect();
    let (null, string, other) = (JsonType::Null, JsonType::String, JsonType::Other);
    assert_eq!(types, [[other, string, JsonType::Missing], [other, null, other]]);
    assert!(error_of("[\n{\"a\": 1},\n2]").contains("line 3: this is not an object"));
    assert!(error_of("[\n{\"a\": 1},").contains("not closed"));
    assert!(error_of("{\n\"a\": 1}\n").contains("not one object a line"));
    assert!(error_of("{\"a\": 1}\n{\"a\": x}\n").starts_with("t.csv: line 2: this is not a JSON object"));
    assert!(error_of("{\"a\": 1, \"a\": 2}\n").contains("the key `a` is there twice"));
}

#[test]
fn what_cannot_be_read_is_reported_with_its_place() {
    let cases: [(&[u8], &str); 9] = [
        (b"", "t.csv: the file is empty"),
        (
            b"a,b\n1,2\n1,2,3\n",
            "line 3: this row has 3 fields, and there are names for 2",
        ),
        (
            b"a,b\n1,2\n1,\"2\n3,4\n",
            "line 3: the row that begins here has a quote that is not closed",
        ),
        (b"1,2\n3,4\n", "line 1: the first row has numbers where the names"),
        (
            b"PK\x03\x04\x14\0",
            "it has NUL bytes; unpack an archive, and save a sheet or a text as UTF-8",
        ),
        (
            b"a,b\n1,Z\xfcrich\n",
            "line 2, column `b`: this is not UTF-8; save the file as UTF-8",
        ),
        (b"Gr\xf6\xdfe,b\n1,2\n", "line 1: this is not UTF-8"),
        (b"{\"a\": 1}\n{\"a\": \"\xfc\"}\n", "line 2: this is not UTF-8"),
        (b"\xff\xfea\0,\0b\0\n\0\x00\xd8", "line 2: this is not UTF-8"),
    ];
    for (bytes, message) in cases {
        let error_of = error_of(bytes);
        assert!(error_of.contains(message), "{message}\n{error_of}");
    }
}

#[test]
fn a_text_is_utf_8_or_marked_utf_16() {
    let wanted = "name = \"Z\u{fc}rich \u{2013} 1\u{a0}km \u{fffd}\"\n";
    assert_eq!(text(wanted.as_bytes()).unwrap(), wanted);
    assert_eq!(
        text(&utf_16(&format!("\u{feff}{wanted}"), u16::to_le_bytes)).unwrap(),
        wanted
    );
    assert_eq!(text(b"a = 1\rb = 2\r").unwrap(), "a = 1\nb = 2\n");
    for (bytes, line) in [
        (&b"# coding: latin-1\nname = \"Z\xfcrich\"\n"[..], 2),
        (b"\xff\xfea\0\n\0\n\0\x00\xd8", 3),
        (&utf_16("a = 1", u16::to_be_bytes), 1),
    ] {
        let problem = text(bytes).unwrap_err();
        assert_eq!(problem.line, Some(line), "{problem}");
        assert!(problem.help.contains("as UTF-8"), "{problem}");
    }
}

#[test]
fn a_file_is_named_by_its_path() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("people.csv");
    let missing = Table::open(&file).unwrap_err().to_string();
    assert!(missing.contains("people.csv: cannot be read: "), "{missing}");
    std::fs::write(&file, CLEAN).unwrap();
    assert_eq!(Table::open(&file).unwrap().count(), 2);
}

/// A row with an unclosed quote is reported long before it fills the memory.
#[test]
fn a_quote_without_end_is_refused_early() {
    let mut long = b"a,b\n1,2\n3,\"".to_vec();
    long.resize(20 << 20, b'x');
    assert!(error_of(long).contains("line 3: the row that begins here has a quote that is not closed"));
}

#[test]
fn a_column_that_can_be_read_in_two_ways_is_refused() {
    for (text, problem) in [
        ("a,b\n1,y\n2,x \n", Some("line 3")),
        ("a,b\n1,y\n2, x\n", Some("line 3")),
        ("b,a,b\n1,y,z\n", Some("2 columns")),
        ("a,b\n1 ,y\n2,\"x \" \n", None),
        ("a,b\n1, y\n2, x\n", None),
        ("a, b\n1,y\n2, x \n", None),
    ] {
        let mut table = open(text).unwrap();
        assert!(table.by_ref().all(|row| row.is_ok()));
        let found = table.require_exact("b").err().map(|problem| problem.to_string());
        assert_eq!(found.is_some(), problem.is_some(), "{text:?}: {found:?}");
        assert!(
            found.unwrap_or_default().contains(problem.unwrap_or_default()),
            "{text:?}"
        );
    }
    assert!(error_of("a,b\n\"x\\\"y\",1\n").contains("backslash"));
}

#[test]
fn blanks_within_quotes_belong_to_the_cell() {
    let text = "a,b,c\n\" x \" , y ,\"\"\" \"\n\n\" \",,\n\"\",\"\",\"\"\n z\" ,\",\n \",\" 7 \"";
    for end in ["\n", "\r\n", "\r"] {
        let rows = read(text.replace('\n', end)).unwrap();
        let broken = format!(",{end} ");
        assert_eq!(
            fields(&rows),
            [[" x ", "y", "\" "], [" ", "", ""], ["z\"", &broken, " 7 "]]
        );
    }
    let mut table = open("a,b\nx,\" 7.5 \"").unwrap();
    assert_eq!(table.advance().unwrap().unwrap().number(1), Ok(7.5));
}

#[test]
fn an_empty_value_of_the_only_column_is_a_row() {
    for end in ["\n", "\r\n"] {
        let rows = read("term\n\"\"\nx\n\n\"\"\ny\n\"\"".replace('\n', end)).unwrap();
        assert_eq!(fields(&rows), [[""], ["x"], [""], ["y"], [""]]);
    }
}

#[test]
fn the_width_of_a_table_is_limited() {
    let names = |count| (0..count).map(|column| format!("c{column}"));
    let header = |count| names(count).collect::<Vec<_>>().join(",");
    let object = |count| {
        format!(
            "{{\"{}\": 0}}",
            names(count).collect::<Vec<_>>().join("\": 0, \"")
        )
    };
    for table in [&header as &dyn Fn(u32) -> String, &object] {
        assert_eq!(open(table(16_384)).unwrap().headers().len(), 16_384);
        assert!(error_of(table(16_385)).contains("more than 16384 columns"));
    }
}

#[test]
fn a_first_object_may_be_as_long_as_any_other() {
    let long = "x".repeat(300_000);
    assert_eq!(read(format!("{{\"a\": \"{long}\"}}\n")).unwrap()[0].1, [long]);
}

#[test]
fn a_separator_inside_quotes_separates_nothing() {
    let rows = read("a,b\n1,\"p|q\nr|s\nt|u\"\n").unwrap();
    assert_eq!(fields(&rows), [["1", "p|q\nr|s\nt|u"]]);
}

#[test]
fn a_short_header_is_not_taken_for_a_title() {
    for values in [
        [
            "{\"name\":\"ann\",\"tags\":[1,2]}",
            "{\"name\":\"bo\",\"tags\":[3,4]}",
            "{\"a\":1,\"b\":[5,6]}",
        ],
        [
            "{\"a\":1}",
            "{\"a\":1,\"b\":2,\"c\":3}",
            "{\"a\":4,\"b\":5,\"c\":6}",
        ],
        ["1,5", "2,25", "3,75"],
    ] {
        let text = format!("doc\n{}\n", values.join("\n"));
        assert_eq!(open(&text).unwrap().headers(), ["doc"]);
        assert_eq!(fields(&read(&text).unwrap()), values.map(|value| [value]));
    }
    let unquoted = error_of("id,doc\n1,{\"a\":1,\"b\":2,\"c\":3}\n2,{\"a\":4,\"b\":5,\"c\":6}\n");
    assert!(unquoted.contains("line 2: this row has 4 fields"), "{unquoted}");

    for (start, title) in [
        ("name\n", Some("name")),
        ("name\n\n", None),
        ("name,\n", None),
        ("", None),
    ] {
        let table = open(format!("{start}Smith,John\nDoe,Jane\n")).unwrap();
        assert_eq!(table.doubtful_title(), title, "{start:?}");
    }
}

#[test]
fn units_totals_and_notes_are_not_taken_for_data() {
    let problem_of = |text: &str| {
        let mut table = open(text).unwrap();
        assert!(table.by_ref().map(Result::unwrap).count() >= 3, "{text}");
        let problem = table.require_only_data().err();
        problem.map_or_else(String::new, |problem| problem.to_string())
    };
    let (header, rows) = ("item,mass,price\n", "tea,2,3.5\nrice,5,1\n");
    for units in [",kg,EUR", "-,(lb),[$]", ",-,-"] {
        let problem = problem_of(&format!("{header}{units}\n{rows}"));
        assert!(
            problem.contains("line 2: this row seems to give the units"),
            "{problem}"
        );
    }
    for totals in ["Total,7,4.5", "SUM:,,4.5\n\nSource: the shop"] {
        let problem = problem_of(&format!("{header}{rows}{totals}\n"));
        assert!(
            problem.contains("line 4: the last row seems to give the totals"),
            "{problem}"
        );
    }
    for (note, line) in [
        ("Source: the shop", 4),
        (",,\nSource: the shop,,", 5),
        ("\nNotes,,\nnone,,", 5),
    ] {
        for end in ["\n", "\r\n"] {
            let problem = problem_of(&format!("{header}{rows}{note}\n").replace('\n', end));
            assert!(
                problem.contains(&format!("line {line}: ")) && problem.contains("a note"),
                "{problem}"
            );
        }
    }

    for data in [
        format!("{header}{rows}salt,,\n").replace('\n', "\r\n"),
        format!("{header}\nsalt,,\n{rows}"),
        format!("{header}salt,kg,-\n{rows}"),
        format!("{header}total,1,1\n{rows}"),
        format!("{header}{rows}total,none,1\n"),
        "operation,a,b\nproduct,2,3\npower,2,8\nsum,1,2\n".to_owned(),
        "size,shape\ns,-\nm,round\nl,flat\n".to_owned(),
        "word\nsum\nkg\ntotal\n".to_owned(),
    ] {
        assert_eq!(problem_of(&data), "", "{data}");
    }
}

#[test]
fn quotes_that_do_not_enclose_a_cell_are_part_of_it() {
    for separator in ["\t", ",", ";"] {
        for cell in [
            "\"Best\" lamp",
            "\"\"x",
            "\"a\" or \"b\"",
            "\"a\"\"b\"c",
            "5\" nail",
        ] {
            let text = format!("a|b|c\r\n{cell}|\" x\"|{cell}\r\n1|{cell}|").replace('|', separator);
            assert_eq!(
                fields(&read(text).unwrap()),
                [[cell, " x", cell], ["1", cell, ""]]
            );
        }
    }
    assert!(error_of("a\tb\n1\t\"open\n2\t\"Best\" lamp\n").contains("line 2: a cell begins with a quote"));
}

#[test]
fn a_key_may_first_appear_late_in_a_file() {
    let mut table = open(format!("{{\"a\": \"{}\"}}\n{{\"b\": 1}}\n", "x".repeat(300_000))).unwrap();
    assert_eq!(table.nth(1).unwrap().unwrap().fields, ["", "1"]);
    assert_eq!(table.headers(), ["a", "b"]);
}

#[test]
fn the_decoration_of_a_tool_is_skipped() {
    for text in [
        " user | pw \n------+----\n ann  | a\n(1 row)\n\n",
        "user|pw\nann|a\n(1 row)\n",
        " user \n------\n ann\n(1 row)\n",
        "+------+\n| user |\n+------+\n| ann  |\n+------+\n1 row in set (0.00 sec)\n",
        "user,pw\n----,--\nann,a\n\n(1 rows affected)\n",
        "Users\n\n| user | pw |\n|:-:|---|\n| ann | a |\n",
        "#TYPE System.Management.Automation.PSCustomObject\r\n\"user\"\r\n\"ann\"\r\n",
        "# made up\nuser\nann\n",
        "Users of the shop\n\nuser\nann\n",
    ] {
        let mut table = open(text).unwrap();
        let column = table.column("user").expect(text);
        let users: Vec<_> = table
            .by_ref()
            .map(|row| row.unwrap().fields.remove(column))
            .collect();
        assert_eq!(users, ["ann"], "{text}");
        assert_eq!(table.require_only_data(), Ok(()), "{text}");
    }
    // Dashes among the rows, and anything in quotes, are data.
    assert_eq!(read("a,b\n1,x\n--,--\n").unwrap().len(), 2);
    assert_eq!(read("a\n\"---\"\n\"(2 rows)\"\n").unwrap().len(), 2);
    assert!(error_of("| a | b |\n|--|--|\n| x\\|y | z |\n").contains("line 3: this row has 5 fields"));
}

/// `user,password` may be an account as well as a second header.
#[test]
fn a_repeated_header_is_neither_sent_nor_dropped() {
    for second in [
        "user,password",
        "\u{feff}user,password",
        "\u{feff}\"user\",\"password\"",
    ] {
        let problem = error_of(format!("user,password\nann,a\n{second}\nbob,b\n"));
        assert!(
            problem.contains("line 3: this row repeats the header"),
            "{problem}"
        );
    }
}

#[test]
fn without_a_header_the_separator_is_certain_or_asked_for() {
    let first_cell = |text: &str| {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, text).unwrap();
        let mut table = Table::open_with(file.path(), &["user", "agent"].map(str::to_owned))?;
        table.next().unwrap().map(|mut row| row.fields.remove(0))
    };
    for text in [
        "ann,\"Mozilla (X11; Linux)\"\n",
        "ann,Mozilla (X11; Linux; rv:1)\n",
        "sep=,\nann,Mozilla (X11; Linux)\n",
        "ann\tRome, old\n",
    ] {
        assert_eq!(first_cell(text).as_deref(), Ok("ann"), "{text}");
    }
    let problem = first_cell("ann,Mozilla (X11; Linux)\n").unwrap_err();
    assert_eq!(problem.help, "write `sep=;` or `sep=,` as the first line");
}
