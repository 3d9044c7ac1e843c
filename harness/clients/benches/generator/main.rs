//! How well the schedule is kept, compared with the usual generators.
//!
//! `cargo bench -p tally-clients` measures; without `--bench` a short run shows that everything works.
//! Peers that are not installed are named and skipped. Sink and CPU hogs are this program again, as child processes.

#![allow(clippy::print_stdout, reason = "a benchmark prints its table")]
#![allow(clippy::unwrap_used, reason = "a benchmark that cannot run must stop")]

mod accuracy;
mod floor;
mod peer;
mod sink;

use std::process::{Child, Command, ExitCode, Stdio};
use std::time::{Duration, Instant};

use tally_benches::Benchmark;

/// Set in the sink and the hogs.
const CHILD: &str = "TALLY_BENCH_CHILD";
/// A hog exits after this long, in case its parent has died.
const HOG_LIFE: Duration = Duration::from_mins(1);

fn main() -> ExitCode {
    let argument = |index| std::env::args_os().nth(index).unwrap_or_default();
    // The variable tells a child process from a run whose filter is `sink` or `hog`.
    if std::env::var_os(CHILD).is_some() {
        if argument(1) == "sink" {
            sink::serve(argument(2) == "fifo");
        } else {
            hog();
        }
        return ExitCode::SUCCESS;
    }
    tally_benches::run([Benchmark::new("generator/accuracy", |args| {
        accuracy::measure(args.measures());
    })])
}

fn hog() {
    let end = Instant::now() + HOG_LIFE;
    while Instant::now() < end {
        std::hint::black_box((0..100_000u64).fold(0, u64::wrapping_add));
    }
}

/// One CPU hog per core for as long as it lives.
pub(crate) struct Hogs(Vec<Child>);

impl Hogs {
    pub(crate) fn on_every_core() -> Self {
        let cores = std::thread::available_parallelism().unwrap().get();
        Self(
            (0..cores)
                .map(|_| this_program().arg("hog").stdin(Stdio::null()).spawn().unwrap())
                .collect(),
        )
    }
}

impl Drop for Hogs {
    fn drop(&mut self) {
        for hog in &mut self.0 {
            let _ = hog.kill();
            let _ = hog.wait();
        }
    }
}

pub(crate) fn this_program() -> Command {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.env(CHILD, "1");
    command
}
