//! `tally serve ROLE`: one process of the platform.

use tally_base::Cause;
use tally_commands::serve;
use tally_local::{serve_compiler, serve_control_plane, serve_node, serve_supervisor};
use tally_sqs_server::ServerConfig;

use crate::args::{QueueArgs, Role, Serve};
use tally_output::Exit;

/// Runs the role until it is told to stop.
pub(crate) fn run(args: &Serve) -> Exit {
    tally_log::init("warn", tally_log::Format::Plain);
    let result = match args.role {
        Role::Supervisor => serve_supervisor().map_err(Cause::from),
        Role::ControlPlane => serve_control_plane().map_err(Cause::from),
        Role::Agent => tally_agents::serve(|assignment, harness| match assignment.experiment.service() {
            Some(_) => tally_load::work(assignment, harness),
            None => tally_platform_target::agents::work(assignment, harness),
        }),
        Role::Driver => {
            return serve::run(&serve::Serve {
                role: serve::Role::Driver,
            });
        }
        Role::NodeAgent => {
            return serve::run(&serve::Serve {
                role: serve::Role::NodeAgent,
            });
        }
        Role::Keeper => {
            return serve::run(&serve::Serve {
                role: serve::Role::Keeper,
            });
        }
        Role::Compiler => serve_compiler().map_err(Cause::from),
        Role::Interpreters => tally_wasm::compile_interpreters().map_err(Cause::from),
        Role::Queue => serve_queue(&args.queue).map_err(Cause::from),
        // A pod gets its settings from environment variables, a child process of the supervisor from a line on standard
        // input.
        Role::Worker | Role::Replica if std::env::var_os("TALLY_CLUSTER").is_none() => {
            serve_node().map_err(Cause::from)
        }
        Role::Worker
        | Role::Replica
        | Role::Gateway
        | Role::Scheduler
        | Role::Fleet
        | Role::Admin
        | Role::Autoscaler
        | Role::Metrics => serve_pod(args.role).map_err(Cause::from),
    };

    match result {
        Ok(()) => Exit::Pass,
        Err(error) => {
            tracing::error!(role = ?args.role, "{error}");
            Exit::Setup
        }
    }
}

fn serve_queue(args: &QueueArgs) -> Result<(), tally_sqs_server::Error> {
    tally_sqs_server::serve(ServerConfig {
        health: args.health,
        message_bytes: args.message_bytes,
        ..ServerConfig::new(args.listen, &args.data)
    })
}

#[cfg(not(feature = "pods"))]
fn serve_pod(_: Role) -> Result<(), tally_local::ChildError> {
    Err(tally_local::ChildError::Config(
        "this tally cannot run as a pod: make the image from one that was built with `--features cluster`"
            .to_owned(),
    ))
}

#[cfg(feature = "pods")]
fn serve_pod(role: Role) -> Result<(), tally_local::ChildError> {
    let role = match role {
        Role::Gateway => tally_pods::Role::Gateway,
        Role::Scheduler => tally_pods::Role::Scheduler,
        Role::Fleet => tally_pods::Role::Fleet,
        Role::Admin => tally_pods::Role::Admin,
        Role::Autoscaler => tally_pods::Role::Autoscaler,
        Role::Metrics => tally_pods::Role::Metrics,
        Role::Replica => tally_pods::Role::Replica,
        // Of these, `run` passes only `Worker`; the others are listed to keep the match exhaustive.
        Role::Worker
        | Role::Supervisor
        | Role::ControlPlane
        | Role::Queue
        | Role::Compiler
        | Role::Interpreters
        | Role::Agent
        | Role::Keeper
        | Role::NodeAgent
        | Role::Driver => tally_pods::Role::Worker,
    };
    tally_pods::serve(role)
}
