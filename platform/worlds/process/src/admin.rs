//! Runs the admin, which probes workers and replicas through the gRPC health service, and reports their faults.

use tally_grpc::{Health, Probe};
use tally_roles::admin::{Admin, Command, Event};
use tally_runtime::{Inbox, inbox};

use crate::{RoleContext, World};

/// Starts the admin.
pub fn start<W: World>(context: &RoleContext<W>) -> Inbox<Event> {
    let (sender, receiver) = inbox();
    let machine = Admin::new(&context.platform);

    let runner = context.port_runner(sender.clone(), Event::Port);
    let role_context = context.clone();
    let own_inbox = sender.clone();
    let probe = Probe::default();
    let execute = move |command| match command {
        Command::Port(command) => runner.run(command),
        Command::Probe {
            node,
            incarnation,
            address,
            timeout,
        } => {
            let probe = probe.clone();
            let own_inbox = own_inbox.clone();
            role_context.tasks.spawn(async move {
                let answer = match probe.health(&address, timeout).await {
                    Health::TimedOut => Event::Silent { node, incarnation },
                    health => Event::Probed {
                        node,
                        incarnation,
                        ok: health == Health::Serving,
                    },
                };
                // A closed inbox means that the admin is stopping.
                let _ = own_inbox.send(answer).await;
            });
        }
        Command::Observe(observation) => role_context.observe(&observation),
    };

    context.drive(machine, Vec::new(), receiver, execute);
    sender
}
