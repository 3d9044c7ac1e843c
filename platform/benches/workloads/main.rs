//! `cargo bench workloads`: workloads of the catalog through the real platform, and what they cost.
//!
//! The platform's processes are this program again (`serve ROLE`). In test mode every workload runs once for a second and only
//! its answers are checked. Exit codes are those of `tally`: 1 for a regression against a baseline, 3 if too few trials were
//! valid, or were left to be compared with `--baseline` (`--baseline-lenient` lets that pass).
//!
//! Speed is the median of several trials, each on a platform of its own; a comparison is the ratio of medians with its
//! bootstrap interval. CPU time per request moves less than wall time when the machine is busy: look at both.

mod baseline;
mod estimate;
mod flags;
mod metric;
mod print;
mod processes;
mod session;
mod summary;
mod trial;
mod workload;

use std::process::ExitCode;

use tally_benches::{Args, target_directory};

use workload::{WORKLOADS, Workload};

fn main() -> ExitCode {
    if tally::is_role() {
        return tally::main();
    }
    let args = Args::from_env();
    let name = |workload: &Workload| format!("workloads/{}", workload.name);
    let chosen: Vec<&Workload> = WORKLOADS
        .iter()
        .filter(|workload| args.selects(&name(workload)))
        .collect();
    if chosen.is_empty() || args.list {
        for workload in chosen {
            print::line(&format!("{}: benchmark", name(workload)));
        }
        return ExitCode::SUCCESS;
    }
    let session = session::Session::new(flags::Flags::of(&args), &target_directory());
    session.run(&chosen).into()
}
