//! The README quotes only figures that docs/benchmarks has, and the script that writes those pages keeps the rest of them.

use std::path::Path;
use std::process::{Command, Output};

use super::root;
use crate::script::write_script;

/// The numbers of a text, without thousands separators and without the digits in names such as `p99` or a commit.
fn numbers(text: &str) -> Vec<String> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '.' && c != ',');
    let words = words.map(|word| word.trim_matches(['.', ',']).replace(',', ""));
    words
        .filter(|word| word.starts_with(|c: char| c.is_ascii_digit()) && word.parse::<f64>().is_ok())
        .collect()
}

/// All pages of docs/benchmarks below `root`, as one text in which each title is the heading of a section.
fn benchmarks(root: &Path) -> String {
    let entries = std::fs::read_dir(root.join("docs/benchmarks")).unwrap();
    let mut files: Vec<_> = entries.map(|entry| entry.unwrap().path()).collect();
    files.sort();
    let pages: Vec<_> = files
        .iter()
        .map(|file| std::fs::read_to_string(file).unwrap())
        .collect();
    format!("\n#{}", pages.join("\n#"))
}

/// The figures of `readme` that are not in the section of `page` to which their line links, or the head of their table.
fn unfounded(readme: &str, page: &str) -> Vec<String> {
    let blocks = readme.split("<!-- figures -->\n").skip(1);
    let lines: Vec<_> = blocks
        .flat_map(|block| block.split("<!-- /figures -->").next().unwrap().lines())
        .collect();
    assert!(!lines.is_empty());

    let mut missing = Vec::new();
    let mut anchor = None;
    for line in lines {
        let linked = line.split(".md#").nth(1).and_then(|rest| rest.split(')').next());
        if linked.is_some() || !line.starts_with('|') {
            anchor = linked;
        }
        let section = page.split("\n## ").find(|section| {
            let heading = section.lines().next().unwrap_or_default();
            anchor == Some(&heading.to_lowercase().replace(' ', "-"))
        });
        let known = numbers(section.unwrap_or_default());
        missing.extend(numbers(line).into_iter().filter(|number| !known.contains(number)));
    }
    missing
}

#[test]
fn the_readme_quotes_the_benchmarks() {
    let readme = std::fs::read_to_string(root().join("README.md")).unwrap();
    assert_eq!(unfounded(&readme, &benchmarks(&root())), [""; 0]);
}

#[test]
fn every_table_of_the_benchmarks_is_generated_and_names_its_commit() {
    let page = benchmarks(&root());
    for (index, part) in page.split("\n<!-- ").enumerate() {
        if index == 0 || part.starts_with('/') {
            assert!(!part.contains("\n|"), "a table written by hand: {part}");
        } else if part.contains('\n') {
            assert!(part.contains("\nMeasured at "), "no commit: {part}");
        }
    }
}

#[test]
fn a_stale_figure_is_found() {
    let readme = "<!-- figures -->\n- 1,839/s and 40 ms at p99 ([more](docs/benchmarks/load.md#the-load)).\n- 7\n<!-- /figures -->";
    let page = "# B\n\n## The load\n\n| 1839 | 41 ms | 7 |\n\n## Other\n\n40 ms";
    assert_eq!(unfounded(readme, page), ["40", "7"]);
}

/// Runs a shell command in a copy of the page and its script, where `cargo` is the script `bin/cargo`.
fn shell(directory: &Path, command: &str) -> Output {
    let mut shell = Command::new("bash");
    shell.args(["-c", &format!("PATH=\"$PWD/bin:$PATH\"; {command}")]);
    shell
        .env_remove("GIT_DIR")
        .env_remove("CARGO_TARGET_DIR")
        .current_dir(directory)
        .output()
        .unwrap()
}

#[test]
fn the_script_replaces_tables_resumes_and_keeps_those_it_could_not_measure() {
    let copy = tempfile::tempdir().unwrap();
    let path = |name: &str| copy.path().join(name);
    for directory in ["docs", "bin"] {
        std::fs::create_dir(path(directory)).unwrap();
    }
    let originals = ["docs/benchmarks", "docs/benchmarks.sh"].map(|name| root().join(name));
    let copied = Command::new("cp")
        .arg("-r")
        .args(originals)
        .arg(path("docs"))
        .status();
    assert!(copied.unwrap().success());
    let cargo =
        "#!/bin/sh\necho \"chatter\"; echo \"| table of $2 |\"; case \"$*\" in *faults*) exit 4; esac\n";
    write_script(&path("bin/cargo"), cargo);
    let commit = "git init -q . && git add . && git -c user.name=t -c user.email=t@example.org -c commit.gpgsign=false commit -qm t";
    assert!(shell(copy.path(), commit).status.success());
    let page = || benchmarks(copy.path());
    let faults = |page: &str| page.split("faults -->").nth(1).unwrap().to_owned();
    let before = page();

    let first = shell(copy.path(), "bash docs/benchmarks.sh reaction faults");
    assert_eq!(first.status.code(), Some(1), "{first:?}");
    assert!(page().contains("<!-- reaction -->\n| table of reaction |\n\nMeasured at "));
    assert!(!page().contains("chatter"));
    assert_eq!(faults(&page()), faults(&before));
    for part in [0, 2] {
        assert_eq!(
            page().split("reaction -->").nth(part),
            before.split("reaction -->").nth(part)
        );
    }

    let rest = String::from_utf8(shell(copy.path(), "bash docs/benchmarks.sh").stdout).unwrap();
    assert!(
        rest.contains("reaction: already measured") && !rest.contains("table of reaction"),
        "{rest}"
    );
    assert!(page().contains("| table of workloads |"));

    // `tally evaluate` prints no Markdown: its table is the summary of the report that it writes.
    let evaluate = r#"
        echo /target >>.git/info/exclude
        tally=target/benchmarks/$(git rev-parse --short=7 HEAD)/bin/tally
        mkdir -p "${tally%/*}" reports/results/lost-node
        printf '#!/bin/sh\necho "report: written"; exit 1' >"$tally" && chmod +x "$tally"
        printf '| kills |\n## Quorum\n| detail |\n' >reports/results/lost-node/README.md
        printf '| summary |\n## Bursts\n| detail |\n' >reports/results/README.md
        bash docs/benchmarks.sh kubernetes lost-node"#;
    assert!(shell(copy.path(), evaluate).status.success());
    assert!(page().contains("<!-- kubernetes -->\n| summary |\n\nMeasured at "));
    assert!(page().contains("<!-- lost-node -->\n| kills |\n\nMeasured at "));

    assert_eq!(
        shell(copy.path(), "touch new; bash docs/benchmarks.sh")
            .status
            .code(),
        Some(2)
    );
}
