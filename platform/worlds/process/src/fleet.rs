//! Runs the fleet, also called the cluster service.

use std::time::Duration;

use tally_grpc::Probe;
use tally_model::NodeId;
use tally_roles::fleet::{Command, Event, Fleet};
use tally_roles::port::PortCommand;
use tally_runtime::{Inbox, inbox};

use crate::{RoleContext, World};

/// The timeout of one identity query, and the number of attempts.
const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(1);
const DESCRIBE_ATTEMPTS: u32 = 5;
const DESCRIBE_BACKOFF: Duration = Duration::from_millis(20);

/// Starts the cluster service. Every pod gets `pod_config`, and `on_set_record` is called with every set record before it is stored.
pub fn start<W: World>(
    context: &RoleContext<W>,
    pod_config: String,
    on_set_record: impl Fn(&str) + Send + 'static,
) {
    let (sender, receiver) = inbox();
    let machine = Fleet::new(&context.platform, pod_config);

    let runner = context.port_runner(sender.clone(), Event::Port);
    let role_context = context.clone();
    let probe = Probe::default();
    let execute = move |command| match command {
        Command::Port(command) => {
            if let PortCommand::Put { key, value, .. } = &command
                && key.starts_with("sets/")
            {
                on_set_record(value);
            }
            runner.run(command);
        }
        Command::Describe {
            node,
            incarnation,
            address,
        } => {
            let probe = probe.clone();
            let own_inbox = sender.clone();
            role_context
                .tasks
                .spawn(describe(probe, own_inbox, node, incarnation, address));
        }
        Command::Observe(observation) => role_context.observe(&observation),
    };

    context.drive(machine, Vec::new(), receiver, execute);
}

/// Asks a new pod for its identity, with retries, and sends its public key or the failure to `inbox`.
async fn describe(probe: Probe, inbox: Inbox<Event>, node: NodeId, incarnation: u32, address: String) {
    let mut result = Err(());
    for _ in 0..DESCRIBE_ATTEMPTS {
        match probe
            .describe(&address, Some((node, incarnation)), DESCRIBE_TIMEOUT)
            .await
        {
            Ok(identity) if identity.node == node && identity.incarnation == incarnation => {
                result = Ok(identity.public_key);
                break;
            }
            Ok(identity) => {
                tracing::warn!(%address, expected = %node, found = %identity.node, "another node answers there");
            }
            Err(error) => tracing::debug!(%node, %error, "a new pod does not answer yet"),
        }
        tokio::time::sleep(DESCRIBE_BACKOFF).await;
    }

    let described = Event::Described {
        node,
        incarnation,
        address,
        result,
    };
    // A closed inbox means that the fleet is stopping.
    let _ = inbox.send(described).await;
}
