//! The platform's commands, its simulation in virtual time, and its evaluation beside Kubernetes. `cli.rs` lists the
//! commands.
//!
//! This is the top of the plug-in: the binary adds `PlatformCommands` to the harness's command line. Most commands have
//! a file of their own, and their flags are in `args/`. `launcher.rs` gives the runner its target for each trial:
//! `tally-platform-target` for processes and pods, or `simulate/`, which drives `tally-simulated` with a trial loop of
//! its own.
//!
//! # Terms
//!
//! The terms of `tally-runner`, `tally-reports` and `tally-model` apply. `tally-platform-reports` defines topics,
//! venues and cases, and `tally-simulated` costs, traces, swarms and twins.
//!
//! - A *point* is one combination of the values of `--sweep`: `--sweep a=1,2 --sweep b=3,4` has four.
//! - A *calibration* holds the simulation's costs as fitted to this machine, and how well they predict its latencies.
//!
//! # Example
//!
//! `tally run burst.toml --target sim` takes this path:
//!
//! 1. `PlatformCommands::run` parses the harness's flags and the platform's `RunFlags`, and passes both to `run::run`.
//! 2. That gives the runner a `launcher::Platform` at `Location::Sim`, whose target for each trial is a `Simulated`.
//! 3. `Simulated` loads the `Calibration`, if there is one, and calls `run_trial`.
//! 4. `run_trial` starts a simulated `World`, submits the plan as a `Timeline`, injects the faults, and writes the
//!    trial's files. The runner then judges them like those of any other trial.
//!
//! `tally evaluate` builds on the same launcher: each `Topic` expands into a `ComparisonPlan`, and `Schedule::run` runs
//! the trials that are still missing.

mod args;
mod arms;
mod calc;
mod calibrate;
mod cli;
mod cluster_state;
mod demo;
mod doctor;
mod down;
mod evaluate;
mod evaluation;
mod explain;
mod fit;
mod functions;
mod gateway;
mod hpa_replay;
mod init;
mod launcher;
mod on_cluster;
mod policies;
mod replay;
mod run;
mod serve;
mod sim;
mod status;
mod swarm;
mod sweep;
mod threads;
mod unsupported;
mod up;
mod verify;

pub use cli::PlatformCommands;

/// The settings for running experiments on a platform of local processes, recorded under `runs_dir`.
pub fn local_settings(runs_dir: &std::path::Path) -> tally_runner::run::Settings {
    launcher::Platform::at(tally_platform_target::Location::Local).into_settings(runs_dir)
}
