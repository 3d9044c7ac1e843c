//! Embeds the folder deploy/ in the binary, and records the compiler and the commit that it is built from.
//!
//! This script reruns when the commit changes, or a file that goes into the binary: the crate is rebuilt for those anyway.

use std::error::Error;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs, io};

/// The top-level folders with crates.
const CRATES: [&str; 5] = ["harness", "libs", "platform", "reports", "workloads"];
/// What goes into the binary, of a crate's folder.
const INPUTS: [&str; 5] = ["Cargo.toml", "src", "templates", "catalog", "traces"];
/// What is left out of deploy/: a script that needs the sources, and what commands leave behind.
const NOT_EMBEDDED: [&str; 3] = ["package.sh", "runs", "__pycache__"];

fn main() -> Result<(), Box<dyn Error>> {
    let root = Path::new(&env::var("CARGO_MANIFEST_DIR")?)
        .join("../..")
        .canonicalize()?;
    watch(&root.join("deploy"));
    let mut files = String::new();
    embed(&root.join("deploy"), "", &mut files)?;
    let out = PathBuf::from(env::var("OUT_DIR")?);
    fs::write(out.join("deploy.rs"), format!("&[\n{files}]\n"))?;

    if let Some(rustc) = output(Command::new(env::var("RUSTC")?).arg("--version")) {
        println!("cargo::rustc-env=TALLY_BUILD_RUSTC={rustc}");
    }
    // Without its own `.git`, git would report the commit of whatever repository the sources were unpacked in.
    if root.join(".git").exists() {
        record_commit(&root)?;
    }
    Ok(())
}

/// Cargo reruns the script in every build if a watched path does not exist.
fn watch(path: &Path) {
    if path.exists() {
        println!("cargo::rerun-if-changed={}", path.display());
    }
}

fn entries(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let paths = fs::read_dir(folder)?.map(|entry| Ok(entry?.path()));
    let mut paths = paths.collect::<io::Result<Vec<_>>>()?;
    paths.sort();
    Ok(paths)
}

/// Appends `(path, contents),` for every file below `folder`.
fn embed(folder: &Path, prefix: &str, files: &mut String) -> Result<(), Box<dyn Error>> {
    for path in entries(folder)? {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        if name.starts_with('.') || NOT_EMBEDDED.contains(&&*name) {
            continue;
        }
        let relative = format!("{prefix}{name}");
        if path.is_dir() {
            embed(&path, &format!("{relative}/"), files)?;
        } else {
            let absolute = path.to_string_lossy();
            writeln!(files, "({relative:?}, include_bytes!({absolute:?})),")?;
        }
    }
    Ok(())
}

fn record_commit(root: &Path) -> io::Result<()> {
    let git = || {
        let mut git = Command::new("git");
        git.current_dir(root).arg("--no-optional-locks");
        git
    };
    let Some(commit) = output(git().args(["rev-parse", "HEAD"])) else {
        return Ok(());
    };
    println!("cargo::rustc-env=TALLY_BUILD_COMMIT={commit}");
    // In a worktree, HEAD and the branches are in two folders outside it.
    let branch = output(git().args(["symbolic-ref", "--quiet", "HEAD"]));
    for name in ["HEAD", "reftable"].into_iter().chain(branch.as_deref()) {
        let Some(path) = output(git().args(["rev-parse", "--git-path", name])) else {
            continue;
        };
        // A packed branch has no file until its next commit, which shows in the folder.
        let path = root.join(path);
        let depth = if name.starts_with("refs/") { usize::MAX } else { 1 };
        if let Some(existing) = path.ancestors().take(depth).find(|path| path.exists()) {
            watch(existing);
        }
    }
    let mut inputs = ["Cargo.toml", "Cargo.lock", "deploy"]
        .map(|name| root.join(name))
        .to_vec();
    for folder in CRATES {
        find_inputs(&root.join(folder), &mut inputs)?;
    }
    for input in &inputs {
        watch(input);
    }
    let status = ["status", "--porcelain", "--untracked-files=no", "--"];
    if let Some(changes) = output(git().args(status).args(&inputs)) {
        println!("cargo::rustc-env=TALLY_BUILD_MODIFIED={}", !changes.is_empty());
    }
    Ok(())
}

/// Collects the inputs of the crate in `folder`, or of the crates below it.
fn find_inputs(folder: &Path, inputs: &mut Vec<PathBuf>) -> io::Result<()> {
    if folder.join("Cargo.toml").exists() {
        inputs.extend(INPUTS.map(|name| folder.join(name)));
    } else if folder.is_dir() {
        for entry in entries(folder)? {
            find_inputs(&entry, inputs)?;
        }
    }
    Ok(())
}

fn output(command: &mut Command) -> Option<String> {
    let output = command.output().ok().filter(|output| output.status.success())?;
    Some(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
