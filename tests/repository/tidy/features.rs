//! The tests reuse every crate that `cargo run` has built. One feature more would compile a crate again, with all above it.

use std::collections::BTreeSet;
use std::process::Command;

use super::{hold, root};

/// The crates that cargo builds for these arguments of `cargo tree`, each with its features.
fn crates(selection: &[&str]) -> BTreeSet<String> {
    let mut tree = Command::new(env!("CARGO"));
    tree.args([
        "tree",
        "--locked",
        "--color=never",
        "--prefix=none",
        "--format={p} [{f}]",
    ]);
    let output = tree.args(selection).current_dir(root()).output().unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    let text = String::from_utf8(output.stdout).unwrap();
    // The star marks a crate that was listed before.
    text.lines()
        .map(|line| line.trim_end_matches(" (*)").to_owned())
        .collect()
}

/// The crates of the binary that get other features in a build of the tests with these flags.
fn built_twice(flags: &[&str]) -> Vec<String> {
    let of_tests = crates(&[&["--workspace", "--edges=normal,build,dev"], flags].concat());
    let of_binary = crates(&["--package=tally", "--edges=normal,build"]);
    of_binary.difference(&of_tests).cloned().collect()
}

#[test]
fn the_tests_build_no_crate_of_the_binary_again() {
    hold(
        "the tests enable more features than these (`cargo tree --workspace -e features -i NAME`): enable them in the root Cargo.toml",
        &built_twice(&[]),
    );
}

#[test]
fn a_further_feature_is_found() {
    let found = built_twice(&["--features=tally/mutants"]);
    assert!(
        found.iter().any(|line| line.starts_with("tally-consensus ")),
        "{found:?}"
    );
}
