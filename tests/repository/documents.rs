//! Tests the manual: paths and links exist, commands and experiments are valid, and CI runs the two commands of the README.

mod commands;
mod examples;
mod figures;
mod fragments;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde_json::Value;

/// Between these lines, `docs/reference/experiment-file.md` has the output of [`reference`].
const MARKS: [&str; 2] = ["<!-- names -->\n", "<!-- /names -->\n"];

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

/// The schema's description of the key at a path, and whether the key is required.
fn described<'a>(schema: &'a Value, path: &[&str]) -> Option<(&'a Value, bool)> {
    let (first, rest) = path.split_first()?;
    if let Some(key) = schema["properties"].get(*first) {
        let mut required = schema["required"].as_array().into_iter().flatten();
        let is_required = required.any(|name| name.as_str() == Some(*first));
        return if rest.is_empty() {
            Some((key, is_required))
        } else {
            described(key, rest)
        };
    }
    let either = schema["oneOf"].as_array().into_iter().flatten();
    let mut inner = schema
        .get("items")
        .into_iter()
        .chain(schema.get("additionalProperties"))
        .chain(either);
    inner.find_map(|inner| described(inner, path))
}

/// A key's type, in a few words. The schema's choices include aliases, so only those in `documented` are listed.
fn type_of(key: &Value, documented: &[(&str, &str)]) -> String {
    let patterns = [
        ("|s|m|h)$", "a duration"),
        ("/(s|m|h)$", "a rate"),
        ("GiB)$", "a size"),
        ("fixed-[0-9]+)$", "a policy"),
        ("{1,40}$", "a name"),
        ("{0,39}$", "a name"),
        ("*-?[0-9]+$", "a range"),
    ];
    let pattern = key["pattern"].as_str().unwrap_or_default();
    if let Some((_, words)) = patterns.iter().find(|(end, _)| pattern.ends_with(*end)) {
        return (*words).to_owned();
    }
    if let Some(names) = key["enum"].as_array() {
        let is_documented = |name: &&Value| {
            documented.is_empty() || documented.iter().any(|(word, _)| name.as_str() == Some(*word))
        };
        let names = names
            .iter()
            .filter(is_documented)
            .map(|name| match name.as_str() {
                Some(name) => format!("`{name}`"),
                None => format!("`{name}`"),
            });
        return names.collect::<Vec<_>>().join(", ");
    }
    if key["oneOf"][0]["pattern"].is_string() {
        return "a name or a list of names".to_owned();
    }
    match key["type"].as_str() {
        Some("integer" | "number") => format!("{} to {}", key["minimum"], key["maximum"]),
        Some("boolean") => "`true` or `false`".to_owned(),
        Some("array") => "a list".to_owned(),
        Some("object") => "a table".to_owned(),
        Some(_) => "a string".to_owned(),
        None if key["oneOf"][0]["type"] == "string" && key["oneOf"][1]["type"] == "object" => {
            "a string or a table".to_owned()
        }
        None => "a table or a list".to_owned(),
    }
}

/// The tables of `docs/reference/experiment-file.md`: every key, and then every name that a value can have; shared values are listed
/// once.
fn reference() -> String {
    let schema = tally_config::schema(tally_platform_config::format());
    let mut names = tally_config::vocabulary(tally_platform_config::format());
    names.sort_by_key(|name| !name.is_key());
    let (mut text, mut topic, mut listed) = (String::new(), "", BTreeSet::new());
    for name in &names {
        if !name.is_key() && !listed.insert((name.name, name.help)) {
            continue;
        }
        if name.topic != topic {
            topic = &name.topic;
            let head = if name.is_key() {
                "| key | type | meaning |\n|---|---|---|"
            } else {
                "| name | meaning |\n|---|---|"
            };
            text.push_str(&format!("\n### {topic}\n\n{head}\n"));
        }
        let help = name.help.replace('|', "\\|");
        let row = if name.is_key() {
            let path: Vec<&str> = name.place.split('.').collect();
            let Some((key, is_required)) = described(&schema, &path) else {
                panic!("the schema lacks `{}`", name.place);
            };
            let required = if is_required { "Required. " } else { "" };
            format!(
                "| `{}` | {} | {required}{help} |\n",
                name.name,
                type_of(key, name.values)
            )
        } else {
            format!("| `{}` | {help} |\n", name.name)
        };
        text.push_str(&row);
    }
    text.push('\n');
    text
}

/// The page on experiment files explains every name that the reader knows. `TALLY_BLESS=1` writes its tables.
#[test]
fn every_name_of_experiments_is_on_its_page() {
    let path = root().join("docs/reference/experiment-file.md");
    let page = std::fs::read_to_string(&path).unwrap();
    let (before, rest) = page.split_once(MARKS[0]).unwrap();
    let (found, after) = rest.split_once(MARKS[1]).unwrap();
    let wanted = reference();
    if std::env::var_os("TALLY_BLESS").is_some() {
        let [from, to] = MARKS;
        std::fs::write(&path, format!("{before}{from}{wanted}{to}{after}")).unwrap();
        return;
    }
    let missing: Vec<&str> = wanted.lines().filter(|line| !found.contains(*line)).collect();
    assert!(
        found == wanted,
        "docs/reference/experiment-file.md does not match the parser; TALLY_BLESS=1 regenerates its tables. Missing:\n{}",
        missing.join("\n")
    );
}

/// `docs/formats.md` lists every alias, except that one row covers all spellings with hyphens.
#[test]
fn every_alias_is_listed() {
    let page = read("docs/formats.md");
    let section = page.split("\n## ").find(|section| section.starts_with("Aliases"));
    let rows = section.unwrap().lines().filter_map(|row| row.rsplit_once(" | "));
    let listed: Vec<&str> = rows.flat_map(|(_, cell)| cell.split('`')).collect();
    let mut seen = 0;
    for name in tally_config::vocabulary(tally_platform_config::format()) {
        for alias in name.aliases.iter().map(|alias| alias.replace('-', "_")) {
            seen += 1;
            assert!(
                alias == name.name || listed.iter().any(|known| known.replace('-', "_") == alias),
                "docs/formats.md lacks `{alias}`, an alias of `{}`",
                name.name
            );
        }
    }
    assert!(seen > 10, "only {seen} aliases were found");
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

/// The index links to every page of the manual. Design decisions have an index of their own.
#[test]
fn every_page_is_in_an_index() {
    for page in files("docs/") {
        let directory = ["docs/internals/decisions/", "docs/"]
            .into_iter()
            .find(|directory| page.starts_with(directory))
            .unwrap();
        let name = &page[directory.len()..];
        if has_extension(name, "md") && name != "README.md" {
            let index = read(&format!("{directory}README.md"));
            assert!(
                links(&index).any(|link| link == name),
                "{directory}README.md lacks {name}"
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
