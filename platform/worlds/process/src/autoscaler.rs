//! Runs the autoscaler.

use std::path::Path;
use std::time::Duration;

use tally_model::{PlatformConfig, QueueName};
use tally_roles::autoscaler::{Autoscaler, Command, Event, ExternalScalers};
use tally_roles::port::{PortCommand, PortEvent};
use tally_runtime::{Inbox, inbox};
use tally_supervisor::Script;

use crate::{RoleContext, World, preload};

/// How long a scaling decision may wait for the user's policy program. It is short because other roles run on the
/// same threads; a late answer is used in the next decision.
const PROGRAM_TIMEOUT: Duration = Duration::from_millis(5);

/// The scalers that run the user's policy program, if there is one.
fn external_scalers(config: &PlatformConfig) -> ExternalScalers {
    let Some(command_line) = &config.scaling.program else {
        return ExternalScalers::default();
    };
    // The program's path is already resolved, so the base folder does not matter.
    match Script::find(command_line, Path::new("/")) {
        Ok(program) => tally_runtime::external_scalers(program, PROGRAM_TIMEOUT),
        Err(problem) => {
            tracing::error!(program = command_line, "{problem}");
            ExternalScalers::default()
        }
    }
}

/// Starts the autoscaler.
pub fn start<W: World>(context: &RoleContext<W>) -> Inbox<Event> {
    let (sender, receiver) = inbox();
    let platform = &context.platform;
    let machine =
        Autoscaler::with_external_scalers(platform, &platform.scaling.shadows, &external_scalers(platform));
    let runner = context.port_runner(sender.clone(), Event::Port);
    let role_context = context.clone();
    let own_inbox = sender.clone();
    let execute = move |command| match command {
        // Without task queues, the depth is what the scheduler last reported.
        Command::Port(PortCommand::Depth {
            queue: queue @ QueueName::Layer(layer),
        }) if !role_context.platform.queues_tasks() => {
            let depth = PortEvent::Depth(queue, Ok(role_context.depths.get(layer)));
            // If the inbox is full, the query times out and is repeated.
            let _full = own_inbox.try_send(Event::Port(depth));
        }
        Command::Port(command) => runner.run(command),
        Command::Observe(observation) => role_context.observe(&observation),
    };
    context.spawn_until_shutdown(preload::keep_set(context.clone(), sender.clone()));
    context.drive(machine, Vec::new(), receiver, execute);
    sender
}
