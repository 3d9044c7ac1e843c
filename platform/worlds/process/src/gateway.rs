//! Runs the gateway between the HTTP door and the ports.

use tally_http::{DoorEvent, GatewayHandle};
use tally_roles::gateway::{Gateway, GatewayCommand, GatewayEvent};
use tally_runtime::inbox;
use tokio::sync::mpsc;

use crate::{RoleContext, World};

/// Starts the gateway behind `door`, whose events come by `door_events`.
pub fn start<W: World>(
    context: &RoleContext<W>,
    door: GatewayHandle,
    mut door_events: mpsc::Receiver<DoorEvent>,
) {
    let (sender, receiver) = inbox();
    let mut machine = Gateway::new(context.platform.limits, context.platform.timing);
    if context.ports.joint.is_some() {
        machine.enter_at_once();
    }
    let runner = context.runner(sender.clone(), GatewayEvent::Port);
    let out = context.clone();
    let obey = move |command| match command {
        GatewayCommand::Observe(observation) => out.observe(&observation),
        command => {
            if let Some(command) = door.obey(command) {
                runner.run(command);
            }
        }
    };
    context.tasks.spawn(async move {
        while let Some(event) = door_events.recv().await {
            if sender.send(event).await.is_err() {
                return;
            }
        }
    });
    context.drive(machine, Vec::new(), receiver, obey);
}
