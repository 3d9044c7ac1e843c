//! Runs the cluster service, and asks new pods for their identity.

use std::time::Duration;

use tally_grpc::Probe;
use tally_model::NodeId;
use tally_roles::fleet::{Command, Event, Fleet};
use tally_roles::port::PortCommand;
use tally_runtime::{Inbox, inbox};

use crate::{RoleContext, World};

/// The timeout of one identity query, and the number of attempts.
const ASK_TIMEOUT: Duration = Duration::from_secs(1);
const ASK_TIMES: u32 = 5;
const ASK_PAUSE: Duration = Duration::from_millis(20);

/// Starts the cluster service. Every pod gets `pod_config`, and `keep` is called with every record before it is stored.
pub fn start<W: World>(context: &RoleContext<W>, pod_config: String, keep: impl Fn(&str) + Send + 'static) {
    let (sender, receiver) = inbox();
    let machine = Fleet::new(&context.platform, pod_config);
    let runner = context.runner(sender.clone(), Event::Port);
    let (out, probe) = (context.clone(), Probe::default());
    let obey = move |command| match command {
        Command::Port(command) => {
            if let PortCommand::Put { key, value, .. } = &command
                && key.starts_with("sets/")
            {
                keep(value);
            }
            runner.run(command);
        }
        Command::Describe {
            node,
            incarnation,
            address,
        } => {
            let (probe, answers) = (probe.clone(), sender.clone());
            out.tasks
                .spawn(describe(probe, answers, node, incarnation, address));
        }
        Command::Observe(observation) => out.observe(&observation),
    };
    context.drive(machine, Vec::new(), receiver, obey);
}

async fn describe(probe: Probe, inbox: Inbox<Event>, node: NodeId, incarnation: u32, address: String) {
    let mut result = Err(());
    for _ in 0..ASK_TIMES {
        match probe.describe(&address, ASK_TIMEOUT).await {
            Ok(who) if who.node == node && who.incarnation == incarnation => {
                result = Ok(who.public_key);
                break;
            }
            Ok(who) => {
                tracing::warn!(%address, expected = %node, found = %who.node, "another node answers there");
            }
            Err(error) => tracing::debug!(%node, %error, "a new pod does not answer yet"),
        }
        tokio::time::sleep(ASK_PAUSE).await;
    }
    let _ = inbox
        .send(Event::Described {
            node,
            incarnation,
            address,
            result,
        })
        .await;
}
