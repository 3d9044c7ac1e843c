//! Every experiment in `examples/` is listed in its README and is run by a test script.

use super::{files, has_extension, links, read};

/// Whether a command in `script` runs `file`. Comments, and commands that only copy or edit the file, do not count.
fn runs(script: &str, file: &str) -> bool {
    let mut commands = script.lines().filter(|line| !line.trim_start().starts_with('#'));
    commands.any(|line| {
        let mut words = line
            .split([' ', ';', '(', ')', '"'])
            .skip_while(|word| !["run", "experiment"].contains(word));
        words.any(|word| word == file)
    })
}

#[test]
fn every_example_is_listed_and_run() {
    let index = read("examples/README.md");
    let mut experiments = files("examples/");
    // `examples/known-bugs/run` finds its experiments by itself.
    experiments.retain(|path| {
        has_extension(path, "toml") && !path.contains("/known-bugs/") && !path.contains("/findings/")
    });
    assert!(experiments.len() > 10, "{experiments:?}");
    for path in &experiments {
        let name = path.strip_prefix("examples/").unwrap();
        assert!(
            links(&index).any(|link| link == name),
            "examples/README.md lacks {name}"
        );
        let (script, file) = match name.strip_prefix("kubernetes/") {
            Some(file) => ("tests/workload/run", file),
            None if let Some(file) = name.strip_prefix("containers/") => ("tests/nodes/run", file),
            None if name.starts_with("apps/") => ("tests/apps/run", name),
            None if name.starts_with("logins/") => ("tests/logins/run", name),
            None if name.starts_with("websocket/") => ("tests/zoo/sockets.py", path.as_str()),
            None if name.starts_with("functions/") => (".ci/stages/handlers", path.as_str()),
            None => ("tests/service/run", name),
        };
        assert!(runs(&read(script), file), "{script} does not run {path}");
    }
}

#[test]
fn an_example_that_is_only_mentioned_is_not_run() {
    assert!(runs("if true; then run 0 a/b.toml; fi", "a/b.toml"));
    assert!(!runs(
        "# run a/b.toml\nsed -i s/x/y/ a/b.toml\nrun 0 a/c.toml",
        "a/b.toml"
    ));
}
