//! Tests the manual: paths and links exist, commands and experiments are valid, and CI runs the two commands of the README.

mod budgets;
mod commands;
mod examples;
mod figures;
mod flags;
mod fragments;
mod history;
mod keys;
mod spellings;
mod targets;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// Between these lines, a page is generated from the code.
const MARKS: [&str; 2] = ["<!-- generated -->\n", "<!-- /generated -->\n"];

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// The files below `directory`, which is relative to the root and ends with a slash, in order.
fn files(directory: &str) -> Vec<String> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(root().join(directory)).unwrap().flatten() {
        let path = format!("{directory}{}", entry.file_name().to_string_lossy());
        if entry.path().is_dir() {
            found.extend(files(&format!("{path}/")));
        } else {
            found.push(path);
        }
    }
    found.sort();
    found
}

fn has_extension(path: &str, extension: &str) -> bool {
    Path::new(path)
        .extension()
        .is_some_and(|found| found == extension)
}

fn read(path: &str) -> String {
    std::fs::read_to_string(root().join(path)).unwrap()
}

/// The path and text of every page: those at the root, and those below `docs/`, `deploy/` and `examples/`.
fn pages() -> Vec<(String, String)> {
    let top = std::fs::read_dir(root()).unwrap().flatten();
    let top = top.map(|entry| entry.file_name().to_string_lossy().into_owned());
    top.chain(["docs/", "deploy/", "examples/"].into_iter().flat_map(files))
        .filter(|path| has_extension(path, "md"))
        .map(|path| (path.clone(), read(&path)))
        .collect()
}

/// Words that are paths in this repository, without those that have a placeholder.
fn places(text: &str) -> impl Iterator<Item = &str> {
    let directories = [
        "platform/",
        "harness/",
        "workloads/",
        "reports/",
        "tests/",
        "docs/",
        "deploy/",
        "fuzz/",
        "libs/",
        "examples/",
        ".github/",
        ".ci/",
    ];
    let is_blank = |c: char| c.is_whitespace() || "`()[]'\"|,;".contains(c);
    // A link's target is relative to its page, and is checked as a link.
    let mut parts = text.split("](");
    let first = parts.next();
    let rest = parts.map(|part| part.split_once(')').map_or(part, |(_, rest)| rest));
    let words = first
        .into_iter()
        .chain(rest)
        .flat_map(move |part| part.split(is_blank));
    let words = words.map(|word| word.trim_end_matches(['.', ':']));
    let words = words.map(|word| word.split("::").next().unwrap_or(word));
    let words = words.map(|word| word.split('#').next().unwrap_or(word));
    words.filter(move |word| {
        directories.iter().any(|top| word.starts_with(top)) && !word.contains(['*', '<', '{'])
    })
}

/// The targets of `[text](target)` in this repository.
fn links(text: &str) -> impl Iterator<Item = &str> {
    let targets = text.split("](").skip(1).filter_map(|rest| rest.split(')').next());
    targets.filter(|target| !target.contains("://"))
}

/// What GitHub calls the headings of a page in links: `## What a kill shows` is `what-a-kill-shows`.
fn anchors(text: &str) -> BTreeSet<String> {
    let mut is_code = false;
    let headings = text.lines().filter(|line| {
        is_code ^= line.starts_with("```");
        !is_code && line.starts_with('#')
    });
    let named = headings.map(|line| {
        let name = line.trim_start_matches('#').trim().to_lowercase();
        let kept = name.chars().filter(|c| c.is_alphanumeric() || " -_".contains(*c));
        kept.map(|c| if c == ' ' { '-' } else { c }).collect()
    });
    named.collect()
}

/// Fenced blocks of a language.
fn blocks<'a>(text: &'a str, language: &str) -> Vec<&'a str> {
    let fence = format!("```{language}\n");
    let bodies = text.split(fence.as_str()).skip(1);
    bodies.filter_map(|rest| rest.split("```").next()).collect()
}

/// The commands between `<!-- name -->` and `<!-- /name -->`, which `.ci/run` takes from the README.
fn commands<'a>(text: &'a str, name: &str) -> Vec<&'a str> {
    let (from, to) = (format!("<!-- {name} -->"), format!("<!-- /{name} -->"));
    let inside = text
        .lines()
        .skip_while(|line| *line != from)
        .skip(1)
        .take_while(|line| *line != to);
    inside
        .filter(|line| !line.trim().is_empty() && !line.starts_with("```"))
        .collect()
}

/// Checks that `page` has `wanted` between its marks. `TALLY_BLESS=1` writes it there.
fn assert_generated(page: &str, wanted: &str) {
    let (text, [from, to]) = (read(page), MARKS);
    let (before, rest) = text.split_once(from).unwrap();
    let (found, after) = rest.split_once(to).unwrap();
    if found != wanted && std::env::var_os("TALLY_BLESS").is_some() {
        std::fs::write(root().join(page), format!("{before}{from}{wanted}{to}{after}")).unwrap();
        return;
    }
    let missing: Vec<&str> = wanted.lines().filter(|line| !found.contains(*line)).collect();
    assert!(
        found == wanted,
        "{page} does not match the code; TALLY_BLESS=1 regenerates it. Missing:\n{}",
        missing.join("\n")
    );
}

/// Every path and every link on a page exists, and so does the heading that a link names.
#[test]
fn what_pages_point_at_exists() {
    let mut missing = Vec::new();
    for (page, text) in pages() {
        let folder = root().join(&page);
        let folder = folder.parent().unwrap_or(Path::new("."));
        let lost = places(&text).filter(|place| !root().join(place).exists());
        missing.extend(lost.map(|place| format!("{page}: {place}")));
        let lost = links(&text).filter(|link| {
            let (file, heading) = link.split_once('#').unwrap_or((link, ""));
            let target = if file.is_empty() {
                root().join(&page)
            } else {
                folder.join(file)
            };
            let has_heading =
                || std::fs::read_to_string(&target).is_ok_and(|text| anchors(&text).contains(heading));
            !target.exists() || !heading.is_empty() && !has_heading()
        });
        missing.extend(lost.map(|link| format!("{page}: link to {link}")));
    }
    assert!(
        missing.is_empty(),
        "pages point at what is not there:\n  {}",
        missing.join("\n  ")
    );
}

/// The index links to every page of the manual.
#[test]
fn every_page_is_in_an_index() {
    let index = read("docs/README.md");
    for page in files("docs/") {
        let name = &page["docs/".len()..];
        if has_extension(name, "md") && name != "README.md" {
            assert!(
                links(&index).any(|link| link == name),
                "docs/README.md lacks {name}"
            );
        }
    }
}

/// Every experiment on a page is valid.
#[test]
fn experiments_on_pages_are_valid() {
    let mut seen = 0;
    for (page, text) in pages() {
        for block in blocks(&text, "toml")
            .into_iter()
            .filter(|block| block.contains("version = 1"))
        {
            seen += 1;
            if let Err(problems) = tally_config::parse(block, &tally::registry().format) {
                panic!("an experiment in {page} is not valid: {problems:#?}\n{block}");
            }
        }
    }
    assert!(seen > 0, "the README shows no experiment");
}

/// The README has one command for the demo and one for the tests, and `.ci/run` runs both.
#[test]
fn the_two_commands_of_the_readme_are_what_ci_runs() {
    let pages = pages();
    let readme = pages
        .iter()
        .find(|(page, _)| page == "README.md")
        .map_or("", |(_, text)| text);
    let script = std::fs::read_to_string(root().join(".ci/stages/test")).unwrap()
        + &std::fs::read_to_string(root().join(".ci/stages/demo")).unwrap();
    for (name, begins) in [("run", "cargo run "), ("test", "cargo test ")] {
        let found = commands(readme, name);
        assert_eq!(
            found.len(),
            1,
            "between <!-- {name} --> and <!-- /{name} -->: {found:?}"
        );
        assert!(
            found[0].starts_with(begins),
            "{found:?} does not begin with `{begins}`"
        );
        assert!(
            script.contains(&format!("readme {name}")),
            ".ci/run does not run the README's {name} command"
        );
    }
}

/// The functions above find paths, links and commands, and nothing else.
#[test]
fn pages_are_read_as_they_are_meant() {
    let text = "see `platform/nowhere.rs::x`, [a](platform/b.md#c) and [d](https://e), runs/x, `tests/*.rs`.\n<!-- run -->\n```sh\ncargo run\n```\n<!-- /run -->\n```toml\nx = 1\n```\n";
    assert_eq!(places(text).collect::<Vec<_>>(), ["platform/nowhere.rs"]);
    assert_eq!(links(text).collect::<Vec<_>>(), ["platform/b.md#c"]);
    let headings = anchors("# A `kill`, and what not\n```sh\n# no heading\n```\n");
    assert_eq!(headings.into_iter().collect::<Vec<_>>(), ["a-kill-and-what-not"]);
    assert_eq!(commands(text, "run"), ["cargo run"]);
    assert_eq!(blocks(text, "toml"), ["x = 1\n"]);
}
