//! `tally serve ROLE`: the helper processes that a run starts from this executable.

use clap::{Args, ValueEnum};
use tally_base::Cause;
use tally_output::Exit;

/// The flags of `tally serve`.
#[derive(Debug, Args)]
pub struct Serve {
    /// Which role.
    #[arg(value_enum)]
    pub role: Role,
}

/// The helper processes of the harness.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Role {
    /// Sends a share of an experiment's load, for `tally run --agents`.
    Agent,
    /// Starts a program of an experiment, and stops it with all its children when Tally exits.
    Keeper,
    /// Reaches the containers of its machine, and injects faults into them.
    NodeAgent,
    /// Passes operations to the `driver` of an experiment.
    Driver,
}

/// Runs the role until it is told to stop.
pub fn run(args: &Serve) -> Exit {
    tally_log::init("warn", tally_log::Format::Plain);
    let result = match args.role {
        Role::Agent => tally_agents::serve(tally_load::work),
        Role::Driver => tally_load::serve_driver().map_err(Cause::from),
        Role::NodeAgent => tally_container_target::serve(),
        Role::Keeper => tally_programs::serve().map_err(Cause::from),
    };
    if let Err(error) = result {
        tracing::error!(role = ?args.role, "{error}");
        return Exit::Setup;
    }
    Exit::Pass
}
