//! Checks the command lines on the pages against the program's own parser and the workspace.

use std::collections::BTreeSet;
use std::process::Command;

use serde_json::Value;

use super::{pages, root};

/// A command on a page.
#[derive(Debug, PartialEq)]
struct Line {
    words: Vec<String>,
    /// It stands in a sentence, where it may be only the name of a command or flag.
    is_mention: bool,
}

/// The commands that begin with `program`: lines of `sh` blocks, indented lines, and code in sentences.
fn lines(text: &str, program: &str) -> Vec<Line> {
    let (mut found, mut fence) = (Vec::new(), None);
    let joined = text.replace("\\\n", " ");
    for line in joined.lines() {
        match (line.strip_prefix("```"), fence) {
            (Some(language), None) => fence = Some(language),
            (Some(_), Some(_)) => fence = None,
            (None, Some("sh")) => found.push((line, false)),
            (None, Some(_)) => {}
            (None, None) if line.starts_with("    ") => found.push((line, false)),
            (None, None) => found.extend(line.split('`').skip(1).step_by(2).map(|code| (code, true))),
        }
    }
    let commands = found.into_iter().filter_map(|(line, is_mention)| {
        let words = shlex::split(line)?.into_iter();
        let words = words.skip_while(|word| word.starts_with("TALLY_"));
        let words: Vec<String> = words
            .take_while(|word| !["<", ">", "|", "&&"].contains(&word.as_str()))
            .collect();
        (words.len() > 1 && words[0] == program).then_some(Line { words, is_mention })
    });
    commands.collect()
}

/// The values that follow one of `flags`.
fn values<'a>(words: &'a [String], flags: &'a [&str]) -> impl Iterator<Item = &'a str> {
    let pairs = words.windows(2).filter(|pair| flags.contains(&pair[0].as_str()));
    pairs.map(|pair| pair[1].as_str())
}

/// The words as this build takes them. `--gateway` looks its placeholder up as a host name, and `--mutant` exists only in builds with
/// planted bugs, whose commands the test `mutants` runs.
fn typed(words: &[String]) -> Vec<String> {
    let mut words = words.to_vec();
    if let Some(flag) = words.iter().position(|word| word == "--gateway") {
        "127.0.0.1:8080".clone_into(&mut words[flag + 1]);
    }
    if let Some(flag) = words.iter().position(|word| word == "--mutant") {
        words.drain(flag..flag + 2);
    }
    words
}

/// Why `tally` would refuse this line. The experiment is checked if it is one of the catalog.
fn refusal(line: &Line) -> Option<String> {
    if let Err(error) = tally::check_arguments(&typed(&line.words)) {
        if error.exit_code() == 0 {
            return None; // `--help` and `--version`
        }
        let error = error.to_string();
        let is_short =
            ["were not provided", "none was supplied", "'COMMAND'"].map(|words| error.contains(words));
        return (!line.is_mention || !is_short.contains(&true)).then_some(error);
    }
    let plays = ["run", "sim", "up"].contains(&line.words[1].as_str());
    let is_name = |word: &&String| word.starts_with(char::is_lowercase) && !word.contains('.');
    let name = line.words.get(2).filter(is_name).filter(|_| plays)?;
    let Some(entry) = tally_workloads::catalog_entry(name) else {
        return Some(format!("the catalog has no `{name}`"));
    };
    let sets: Vec<(String, String)> = values(&line.words, &["--set"])
        .filter_map(|pair| pair.split_once('='))
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .collect();
    let problems = tally_config::parse_with(entry.source, &sets, tally_platform_config::format()).err()?;
    Some(format!("{problems:?}"))
}

/// Every command line of `tally` on a page is one that the program accepts.
#[test]
fn commands_of_tally_are_accepted() {
    let (mut seen, mut refused) = (0, Vec::new());
    for (page, text) in pages() {
        for line in lines(&text, "tally") {
            seen += 1;
            refused.extend(refusal(&line).map(|why| format!("{page}: {}\n{why}", line.words.join(" "))));
        }
    }
    assert!(refused.is_empty(), "{}", refused.join("\n\n"));
    assert!(seen > 100, "only {seen} commands were found");
}

/// Every package, test, benchmark, example and feature in a command line of `cargo` exists.
#[test]
fn commands_of_cargo_name_what_exists() {
    let metadata = Command::new(env!("CARGO"))
        .args(["metadata", "--format-version", "1", "--no-deps", "--offline"])
        .current_dir(root())
        .output()
        .unwrap();
    let metadata: Value = serde_json::from_slice(&metadata.stdout).unwrap();
    let mut known = BTreeSet::new();
    for package in metadata["packages"].as_array().unwrap() {
        known.insert(format!("-p {}", package["name"].as_str().unwrap()));
        let features = package["features"].as_object().unwrap().keys();
        known.extend(features.map(|name| format!("--features {name}")));
        for target in package["targets"].as_array().unwrap() {
            let [kind, name] = [&target["kind"][0], &target["name"]].map(|text| text.as_str().unwrap());
            known.insert(format!("--{kind} {name}"));
        }
    }
    let mut seen = 0;
    for (page, text) in pages() {
        for line in lines(&text, "cargo") {
            let own = line.words.split(|word| word == "--").next().unwrap();
            for flag in ["-p", "--features", "--test", "--bench", "--example"] {
                for name in values(own, &[flag]) {
                    seen += 1;
                    assert!(known.contains(&format!("{flag} {name}")), "{page}: {flag} {name}");
                }
            }
        }
    }
    assert!(seen > 20, "only {seen} names were found");
}

/// A flag, experiment or key that does not exist is found, in each place where a command can stand.
#[test]
fn planted_mistakes_are_found() {
    let page = "`tally run` and `tally run bursts`\n\n    tally run burst --set platform.nothing=1\n\n\
                ```sh\ntally load URL \\\n  --speed 3\ntally run\ntally run burst > out # fine\n```\n";
    let found = lines(page, "tally");
    let refused: Vec<bool> = found.iter().map(|line| refusal(line).is_some()).collect();
    assert_eq!(refused, [false, true, true, true, true, false]);
}
