//! The platform's commands, its simulation in virtual time, and its evaluation beside Kubernetes. `cli.rs` lists the commands.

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
mod simulate;
mod status;
mod sweep;
mod unsupported;
mod up;
mod verify;

pub use cli::PlatformCommands;

/// The settings for running experiments on a platform of local processes, recorded under `runs_dir`.
pub fn local_settings(runs_dir: &std::path::Path) -> tally_runner::run::Settings {
    launcher::Platform::at(tally_platform_target::Location::Local).into_settings(runs_dir)
}
