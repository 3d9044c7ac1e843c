//! Tests `docs/report-map.md`: every mechanism and contradiction appears once, and every file and test exists.

use std::path::{Path, PathBuf};

const MECHANISMS: u32 = 95;
const CONTRADICTIONS: u32 = 28;

/// A table row: the numbers in its first cell, and its other cells.
struct Row<'a> {
    numbers: Vec<u32>,
    cells: Vec<&'a str>,
}

/// Something in the repository that the page points to.
#[derive(Debug)]
enum Reference<'a> {
    /// A link, relative to the page.
    File(&'a str),
    /// A link whose text is the name of a test, in backticks.
    Test { file: &'a str, name: &'a str },
    /// The experiment file of a `tally run` command, relative to the repository.
    Run(&'a str),
}

impl Reference<'_> {
    fn exists(&self) -> bool {
        let docs = root().join("docs");
        match self {
            Self::File(file) => docs.join(file).is_file(),
            Self::Test { file, name } => {
                std::fs::read_to_string(docs.join(file)).is_ok_and(|text| is_test(file, &text, name))
            }
            Self::Run(file) => root().join(file).is_file(),
        }
    }

    const fn is_file(&self) -> bool {
        matches!(self, Self::File(_))
    }
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

fn page() -> String {
    std::fs::read_to_string(root().join("docs/report-map.md")).unwrap()
}

/// The rows whose first cell lists numbers with this prefix, such as `M13, M18`.
fn rows(page: &str, prefix: char) -> impl Iterator<Item = Row<'_>> {
    page.lines().filter_map(move |line| {
        let mut cells = line
            .strip_prefix('|')?
            .strip_suffix('|')?
            .split('|')
            .map(str::trim);
        let ids = cells.next()?.split(", ");
        let numbers = ids.map(|id| id.strip_prefix(prefix)?.parse().ok());
        Some(Row {
            numbers: numbers.collect::<Option<_>>()?,
            cells: cells.collect(),
        })
    })
}

fn references(text: &str) -> impl Iterator<Item = Reference<'_>> {
    let links = text.split('[').skip(1).filter_map(|rest| {
        let (label, rest) = rest.split_once("](")?;
        let (file, _) = rest.split_once(')')?;
        let test = label.strip_prefix('`').and_then(|label| label.strip_suffix('`'));
        Some(test.map_or(Reference::File(file), |name| Reference::Test { file, name }))
    });
    let commands = text.split("`tally run ").skip(1);
    links.chain(commands.filter_map(|rest| rest.split([' ', '`']).next().map(Reference::Run)))
}

/// Whether `name` is a test in `text`: by its attribute, or as a case of the conformance suite.
fn is_test(path: &str, text: &str, name: &str) -> bool {
    let lines: Vec<&str> = text.lines().map(str::trim).collect();
    let is_conformance_case = path.contains("/conformance/");
    lines.iter().enumerate().any(|(index, line)| {
        let above = lines[..index]
            .iter()
            .rev()
            .take_while(|above| above.starts_with(['#', '/']))
            .collect::<Vec<_>>();
        let is_run = is_conformance_case
            || above
                .iter()
                .any(|above| above.starts_with("#[") && above.contains("test"));
        is_run
            && ["(", "<"]
                .iter()
                .any(|end| line.contains(&format!("fn {name}{end}")))
    })
}

#[test]
fn every_number_of_the_report_appears_once() {
    let page = page();
    for (prefix, count) in [('M', MECHANISMS), ('C', CONTRADICTIONS)] {
        let mut numbers: Vec<u32> = rows(&page, prefix).flat_map(|row| row.numbers).collect();
        numbers.sort_unstable();
        assert_eq!(numbers, (1..=count).collect::<Vec<_>>(), "{prefix}");
    }
}

#[test]
fn every_reference_exists() {
    let page = page();
    assert!(references(&page).count() > 150, "too few references were found");
    let broken: Vec<_> = references(&page)
        .filter(|reference| !reference.exists())
        .collect();
    assert!(
        broken.is_empty(),
        "broken references in docs/report-map.md: {broken:#?}"
    );
}

#[test]
fn every_mechanism_has_code_and_a_test_or_run() {
    for Row { numbers, cells } in rows(&page(), 'M') {
        assert!(
            cells.len() == 3 && !cells.contains(&""),
            "M{numbers:?}: {cells:?}"
        );
        let has_code = references(cells[1]).any(|reference| reference.is_file());
        let has_evidence = references(cells[2]).any(|reference| !reference.is_file());
        assert!(has_code, "M{numbers:?} links to no code");
        assert!(has_evidence, "M{numbers:?} has no test or run");
    }
}

#[test]
fn every_contradiction_has_a_resolution_and_a_file() {
    for Row { numbers, cells } in rows(&page(), 'C') {
        assert!(
            cells.len() == 3 && !cells.contains(&""),
            "C{numbers:?}: {cells:?}"
        );
        let has_file = references(cells[2]).any(|reference| reference.is_file());
        assert!(has_file, "C{numbers:?} links to no file");
    }
}

#[test]
fn broken_references_are_detected() {
    for (text, exists) in [
        ("[a](../tests/repository/report_map.rs)", true),
        ("[a](../tests/nowhere.rs)", false),
        (
            "[`broken_references_are_detected`](../tests/repository/report_map.rs)",
            true,
        ),
        ("[`no_such_test`](../tests/repository/report_map.rs)", false),
        // A function, but not a test.
        ("[`references`](../tests/repository/report_map.rs)", false),
        ("`tally run workloads/catalog/burst.toml --target kind`", true),
        ("`tally run workloads/catalog/nothing.toml`", false),
    ] {
        let found: Vec<bool> = references(text).map(|reference| reference.exists()).collect();
        assert_eq!(found, [exists], "{text}");
    }
    assert_eq!(references("`collect` in `[platform]`").count(), 0);
}
