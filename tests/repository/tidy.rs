//! Rules for this repository that the compiler does not check. Each has its reason, and a violation names its place.
//!
//! Checks all files that git tracks or would track (in an unpacked archive: every file outside `target` and `runs`), and
//! reports all violations of a rule at once. The last test plants a violation of every rule.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

mod arrows;
mod circles;
mod features;
mod fences;
mod gate;
mod sources;
mod test_targets;

/// A file of the project: its path from the root, with `/`, and its text (lossy; binaries are only looked at by name).
struct File {
    path: String,
    text: String,
}

impl File {
    /// Source code that people write. Another test compares `generated/` with its schema.
    fn is_rust(&self) -> bool {
        has_extension(&self.path, "rs") && !self.path.contains("/generated/")
    }

    fn is_manifest(&self) -> bool {
        self.path == "Cargo.toml" || self.path.ends_with("/Cargo.toml")
    }
}

fn has_extension(path: &str, extension: &str) -> bool {
    Path::new(path)
        .extension()
        .is_some_and(|found| found == extension)
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// Every file of the project, in the order of paths.
fn files() -> Vec<File> {
    let root = root();
    let paths = listed_by_git(&root).unwrap_or_else(|| {
        let mut found = BTreeSet::new();
        walk(&root, "", &mut found);
        found
    });
    let read = |path: String| {
        let bytes = std::fs::read(root.join(&path)).ok()?; // deleted and not yet committed
        Some(File {
            path,
            text: String::from_utf8_lossy(&bytes).into_owned(),
        })
    };
    let files: Vec<File> = paths.into_iter().filter_map(read).collect();
    assert!(
        files.len() > 100,
        "only {} files found: the rules would hold of nothing",
        files.len()
    );
    files
}

/// None if this is no git checkout or git is not installed.
fn listed_by_git(root: &Path) -> Option<BTreeSet<String>> {
    if !root.join(".git").exists() {
        return None;
    }
    let arguments = ["ls-files", "-z", "--cached", "--others", "--exclude-standard"];
    let output = std::process::Command::new("git")
        .current_dir(root)
        .args(arguments)
        .output()
        .ok()?;
    let listed = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| {
        listed
            .split('\0')
            .filter(|path| !path.is_empty())
            .map(str::to_owned)
            .collect()
    })
}

fn walk(root: &Path, folder: &str, found: &mut BTreeSet<String>) {
    for entry in std::fs::read_dir(root.join(folder))
        .into_iter()
        .flatten()
        .flatten()
    {
        let name = entry.file_name().to_string_lossy().into_owned();
        let path = if folder.is_empty() {
            name.clone()
        } else {
            format!("{folder}/{name}")
        };
        match entry.file_type() {
            Ok(kind) if kind.is_dir() && !["target", "runs", ".git"].contains(&name.as_str()) => {
                walk(root, &path, found);
            }
            Ok(kind) if kind.is_file() => {
                found.insert(path);
            }
            _ => {}
        }
    }
}

/// Fails with the reason and everything that offends it.
fn hold(reason: &str, violations: &[String]) {
    assert!(
        violations.is_empty(),
        "{reason}\n  {}\n({} in all)",
        violations.join("\n  "),
        violations.len()
    );
}

/// Every file passes all rules about single files.
#[test]
fn every_file_follows_the_rules() {
    let files = files();
    let mut found = Vec::new();
    for rule in sources::RULES {
        let violations: Vec<String> = files.iter().flat_map(|file| (rule.violations)(file)).collect();
        if !violations.is_empty() {
            found.push(format!(
                "{}: {}\n      {}",
                rule.name,
                rule.reason,
                violations.join("\n      ")
            ));
        }
    }
    hold("these rules are broken:", &found);
}

/// A crate depends only on the layers below it, the harness on no crate of the platform, and SDKs are used only in their own crates.
#[test]
fn arrows_point_one_way() {
    let manifests = arrows::manifests(&files());
    hold(
        "this dependency between crates is not allowed (ARCHITECTURE.md): move the code, or change tests/repository/tidy/arrows.rs or fences.rs and say why",
        &arrows::violations(&manifests),
    );
}

/// The files of a crate can be read in an order in which each uses only earlier ones.
#[test]
fn files_do_not_import_each_other_in_a_cycle() {
    hold(
        "move what both need into a file of its own, or merge them",
        &circles::violations(&files()),
    );
}

/// A cycle through a re-export is found; uses of a parent, comments and tests make none.
#[test]
fn planted_cycles_are_found() {
    let found = |b: &str| {
        let files = [
            ("lib", "mod a;\nmod b;\npub use a::{A, child::C};"),
            ("a", "pub mod child;\nuse crate::b::B;"),
            ("a/child", "use super::A;"),
            ("b", b),
        ];
        circles::violations(&files.map(|(name, text)| File {
            path: format!("x/src/{name}.rs"),
            text: text.to_owned(),
        }))
    };
    for cyclic in ["use crate::{C as D};", "fn f() { super::a::g() }"] {
        assert_eq!(found(cyclic), ["x/src/a.rs uses b", "x/src/b.rs uses a"]);
    }
    assert!(found("// use crate::A;\n#[cfg(test)]\nmod tests {\nuse crate::A;\n}").is_empty());
}

/// Versions, lints and the licence are inherited from the workspace.
#[test]
fn members_inherit_from_the_workspace() {
    let manifests = arrows::manifests(&files());
    hold(
        "what is written twice is changed once: use `workspace = true`",
        &arrows::not_inherited(&manifests),
    );
}

/// Each experiment of the catalog has a stored fingerprint, and each fingerprint an experiment.
#[test]
fn every_workload_has_a_fingerprint() {
    let files = files();
    let stems = |folder: &str, extension: &str| -> BTreeSet<String> {
        let inside = files.iter().filter_map(|file| file.path.strip_prefix(folder));
        inside
            .filter_map(|name| name.strip_suffix(extension))
            .map(str::to_owned)
            .collect()
    };
    let catalog = stems("workloads/catalog/", ".toml");
    let mut fingerprints = stems("workloads/fingerprints/", ".txt");
    fingerprints.remove("first-expressions"); // of the generator, not of an experiment
    assert!(!catalog.is_empty());
    let lone = catalog
        .symmetric_difference(&fingerprints)
        .map(|name| format!("{name}: has only one of the two"));
    hold(
        "a workload that changes unnoticed makes old runs incomparable: store workloads/fingerprints/NAME.txt",
        &lone.collect::<Vec<_>>(),
    );
}

/// Where cargo does not find test files by itself, one that is neither in the manifest nor a module of another is never run.
#[test]
fn every_test_file_is_registered() {
    let files = files();
    let mut missing = Vec::new();
    for manifest in files.iter().filter(|file| file.is_manifest()) {
        let folder = match manifest.path.as_str() {
            "harness/cli/Cargo.toml" => "tests/".to_owned(),
            path if manifest.text.contains("autotests = false") => path.replace("Cargo.toml", "tests/"),
            _ => continue,
        };
        let tests = files.iter().filter_map(|file| {
            let name = file.path.strip_prefix(&folder)?.strip_suffix(".rs")?;
            (!name.contains('/')).then_some((name, file))
        });
        let (roots, others): (Vec<_>, Vec<_>) = tests.partition(|(name, _)| {
            [format!("name = \"{name}\""), format!("tests/{name}.rs\"")]
                .iter()
                .any(|entry| manifest.text.contains(entry))
        });
        let is_module = |name: &str| {
            roots
                .iter()
                .any(|(_, root)| root.text.contains(&format!("mod {name};")))
        };
        let lone = others.iter().filter(|(name, _)| !is_module(name));
        missing.extend(lone.map(|(_, file)| file.path.clone()));
    }
    hold(
        "a test that is not registered never fails: make it a module of a test executable beside it",
        &missing,
    );
}

/// All dependencies come from crates.io or this repository, so that a clone builds anywhere.
#[test]
fn only_crates_io_is_locked() {
    let files = files();
    let is_lock = |file: &&File| file.path == "Cargo.lock" || file.path.ends_with("/Cargo.lock");
    let mut strange = Vec::new();
    let mut locks = 0;
    for lock in files.iter().filter(is_lock) {
        locks += 1;
        let sources = lock.text.lines().filter(|line| line.starts_with("source = "));
        let crates_io = "source = \"registry+https://github.com/rust-lang/crates.io-index\"";
        strange.extend(
            sources
                .filter(|line| *line != crates_io)
                .map(|line| format!("{}: {line}", lock.path)),
        );
    }
    assert!(locks > 0, "Cargo.lock is not tracked");
    hold("a clone must build anywhere: lock crates.io only", &strange);
}

/// Every rule finds the violation that is planted for it, and accepts a clean file.
#[test]
fn every_rule_finds_what_is_planted() {
    for rule in sources::RULES {
        let (path, text) = rule.planted;
        let planted = File {
            path: path.to_owned(),
            text: text.replace('~', ""),
        };
        assert!(
            !(rule.violations)(&planted).is_empty(),
            "`{}` finds nothing in what was planted",
            rule.name
        );
        let clean = File {
            path: "platform/logic/model/src/clean.rs".to_owned(),
            text: "//! An idea.\n\n/// A thing.\npub struct Thing;\n".to_owned(),
        };
        assert_eq!(
            (rule.violations)(&clean),
            Vec::<String>::new(),
            "`{}` accuses a clean file",
            rule.name
        );
    }
}

/// Forbidden dependencies, unknown crates, misplaced SDKs and separate versions are all found.
#[test]
fn planted_arrows_are_found() {
    let manifest = |text: &str| toml::from_str::<toml::Table>(text).unwrap();
    let planted: BTreeMap<String, toml::Table> = [
        (
            "platform/logic/model",
            "tally-model",
            "[dependencies]\ntally-sqs.workspace = true\ntokio = \"1\"",
        ),
        (
            "platform/io/sqs",
            "tally-sqs",
            "[dependencies]\ntally-etcd.workspace = true",
        ),
        (
            "platform/io/etcd",
            "tally-etcd",
            "[dependencies]\ntally-model.workspace = true",
        ),
        (
            "reports",
            "tally-reports",
            "[dev-dependencies]\ntally-model.workspace = true",
        ),
        (
            "harness/cli",
            "tally",
            "[dependencies]\ntally-sqs.workspace = true\ntally-etcd.optional = true",
        ),
        (
            "harness/load",
            "tally-load",
            "[dependencies]\ntally-host.workspace = true\ntally-programs.workspace = true",
        ),
        ("harness/programs", "tally-programs", ""),
        (
            "harness/runner",
            "tally-runner",
            "[dependencies]\ntally-host.workspace = true\ntally-load.workspace = true",
        ),
        ("harness/targets/host", "tally-host", ""),
        ("stranger", "tally-stranger", ""),
    ]
    .map(|(path, name, rest)| {
        (
            format!("{path}/Cargo.toml"),
            manifest(&format!("[package]\nname = \"{name}\"\n{rest}")),
        )
    })
    .into();
    assert_eq!(
        arrows::violations(&planted),
        [
            "harness/cli: tally-sqs must be optional, behind the feature `platform`",
            "harness/load: the layer `load` may not use tally-host",
            "harness/runner: the layer `runner` may not use tally-host",
            "platform/io/sqs: an adapter may not use the adapter tally-etcd",
            "platform/logic/model: the layer `platform logic` may not use tally-sqs",
            "platform/logic/model: it does no IO, so it may not use tokio",
            "reports: the layer `reports` may not use tally-model, not even in tests",
            "stranger: it is in no layer",
        ]
    );
    let copies = arrows::not_inherited(&planted).join("\n");
    for expected in ["tokio", "lints", "version"] {
        assert!(copies.contains(expected), "`{expected}` not found in:\n{copies}");
    }
}
