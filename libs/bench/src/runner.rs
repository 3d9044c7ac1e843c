//! Lists or runs the selected benchmarks of one executable.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use crate::args::Args;
use crate::console::{note, print};

/// A named benchmark.
pub struct Benchmark<'a> {
    name: String,
    slow: bool,
    /// Runs the benchmark, and returns whether it passed.
    body: Box<dyn FnOnce(&Args) -> bool + 'a>,
}

impl std::fmt::Debug for Benchmark<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.name)
    }
}

impl<'a> Benchmark<'a> {
    /// A benchmark that prints its figures, and panics if it cannot run.
    pub fn new(name: impl Into<String>, body: impl FnOnce(&Args) + 'a) -> Self {
        Self::checked(name, |args| {
            body(args);
            true
        })
    }

    /// A benchmark that returns whether it passed.
    pub fn checked(name: impl Into<String>, body: impl FnOnce(&Args) -> bool + 'a) -> Self {
        Self {
            name: name.into(),
            slow: false,
            body: Box::new(body),
        }
    }

    /// Marks it as taking minutes, so that a bare `cargo bench` leaves it out.
    pub fn slow(self) -> Self {
        Self { slow: true, ..self }
    }
}

/// The `main` of a benchmark executable.
pub fn run<'a>(benchmarks: impl IntoIterator<Item = Benchmark<'a>>) -> ExitCode {
    run_selected(&Args::from_env(), benchmarks)
}

pub(crate) fn run_selected<'a>(args: &Args, benchmarks: impl IntoIterator<Item = Benchmark<'a>>) -> ExitCode {
    let mut exit = ExitCode::SUCCESS;
    for Benchmark { name, slow, body } in benchmarks {
        let selected = if slow {
            args.selects_slow(&name)
        } else {
            args.selects(&name)
        };
        if !selected {
            let is_skipped_as_slow = args.selects(&name);
            if is_skipped_as_slow {
                note(&format!(
                    "Skipping {name}, which takes minutes: cargo bench {name}"
                ));
            }
        } else if args.list {
            print(&format!("{name}: benchmark"));
        } else {
            let verb = if args.measures() {
                "Benchmarking"
            } else {
                "Testing"
            };
            note(&format!("{verb} {name}"));
            if !body(args) {
                note(&format!("{name} failed"));
                exit = ExitCode::FAILURE;
            }
        }
    }
    exit
}

/// Cargo's target directory, found from the path of this executable.
pub fn target_directory() -> PathBuf {
    let program = std::env::current_exe().unwrap_or_default();
    let mut ancestors = program.ancestors();
    // Cargo puts this file at the top of its target directory.
    let tagged = ancestors.find(|directory| directory.join("CACHEDIR.TAG").exists());
    tagged.unwrap_or(Path::new("target")).to_owned()
}
