//! Runs one state machine: passes it events, carries out its commands, and wakes it at its deadline.

use tally_model::Machine;
use tally_ports::Clock;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use crate::SystemClock;

/// The maximum number of events handled per iteration.
const MAX_BATCH: usize = 256;
/// Events that may wait for a machine; senders wait when it is full.
const INBOX_CAPACITY: usize = 8_192;

/// Sends events to a state machine.
pub type Inbox<E> = mpsc::Sender<E>;

/// A bounded inbox.
pub fn inbox<E>() -> (Inbox<E>, mpsc::Receiver<E>) {
    mpsc::channel(INBOX_CAPACITY)
}

/// Runs `machine` until `shutdown`, or until all senders of its inbox are gone.
///
/// `execute` must not block; it spawns tasks for slow work, which send their results to the inbox. `initial_commands`
/// holds the commands that the machine emitted before its first event.
pub async fn drive<M: Machine>(
    mut machine: M,
    initial_commands: Vec<M::Command>,
    mut events: mpsc::Receiver<M::Event>,
    clock: SystemClock,
    mut execute: impl FnMut(M::Command),
    shutdown: CancellationToken,
) {
    initial_commands.into_iter().for_each(&mut execute);

    let mut batch = Vec::with_capacity(MAX_BATCH);
    let mut commands = Vec::new();
    loop {
        let deadline = machine.deadline();
        let wake = async {
            match deadline {
                Some(deadline) => clock.sleep_until(deadline.at).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            () = shutdown.cancelled() => return,
            received = events.recv_many(&mut batch, MAX_BATCH) => {
                // Zero means that all senders are gone.
                if received == 0 {
                    return;
                }
                for event in batch.drain(..) {
                    machine.handle(clock.now(), event, &mut commands);
                }
            }
            () = wake => {}
        }

        // A busy inbox must not keep a machine from its deadline.
        let now = clock.now();
        if machine.deadline().is_some_and(|deadline| deadline.at <= now) {
            machine.wake(now, &mut commands);
        }
        commands.drain(..).for_each(&mut execute);
    }
}
