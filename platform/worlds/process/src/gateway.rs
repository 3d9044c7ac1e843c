//! Runs the gateway's state machine, and connects it to the HTTP server, the queues and the store.

use std::sync::Arc;
use std::time::Duration;

use tally_http::GatewayHandle;
use tally_model::function::TOKEN_VARIABLE;
use tally_ports::{Clock, MetadataStore, Queue};
use tally_roles::gateway::{Gateway, GatewayCommand, GatewayEvent};
use tally_runtime::{Inbox, inbox};
use tokio::sync::mpsc;

use crate::compiler::check_in_child;
use crate::large_answers::{self, LARGE_ANSWER_CAPACITY, LargeAnswer, MAX_KEPT_BYTES};
use crate::registry::StoredRegistry;
use crate::{RoleContext, World, id_secret};

/// How often the store is measured. In between, the gateway counts the answers that are stored.
const MEASURE_INTERVAL: Duration = Duration::from_secs(1);

/// Starts the gateway behind `handle`, whose events arrive on `handle_events`.
pub fn start<W: World>(
    context: &RoleContext<W>,
    handle: GatewayHandle,
    mut handle_events: mpsc::Receiver<GatewayEvent>,
) {
    let store = Arc::clone(&context.ports.metadata);
    let registry = StoredRegistry::new(
        store,
        context.clock,
        context.platform.timing.retention,
        check_in_child,
    );
    let token = std::env::var_os(TOKEN_VARIABLE).map(|token| token.to_string_lossy().trim().to_owned());
    // Users may not deploy under the names of functions that the platform's configuration defines.
    handle.reserve_synthetic(context.platform.functions.keys().cloned().collect());
    handle.serve_functions(Box::new(registry), token.filter(|token| !token.is_empty()));

    let (large_sender, large_receiver) = mpsc::channel(LARGE_ANSWER_CAPACITY);
    let store = Arc::clone(&context.ports.metadata);
    context.spawn_until_shutdown(large_answers::keep_newest(store, large_receiver, MAX_KEPT_BYTES));

    let (sender, receiver) = inbox();
    let mut machine = Gateway::of_platform(&context.platform);
    if context.ports.atomic_put_send.is_some() {
        // Store and queue share a database in this process, so one write can accept a request.
        machine.enable_atomic_writes();
    } else {
        machine.enable_peers();
    }
    if let Some(max_batch) = <W::Queue as Queue>::MAX_BATCH {
        machine.enable_parallel_receives(max_batch);
    }
    context.spawn_until_shutdown(report_space(Arc::clone(&context.ports.metadata), sender.clone()));

    let runner = context.port_runner(sender.clone(), GatewayEvent::Port);
    let role_context = context.clone();
    let execute = move |command| match command {
        GatewayCommand::Observe(observation) => role_context.observe(&observation),
        GatewayCommand::Publish { answer } => {
            handle.publish(&answer);
            if let Some(large) = LargeAnswer::of(&answer) {
                // If the channel is full, this answer stays whole in the store until it expires.
                let _full = large_sender.try_send(large);
            }
        }
        command => {
            // The handle carries out what concerns HTTP clients, and gives back the commands for the ports.
            if let Some(command) = handle.execute(command) {
                runner.run(command);
            }
        }
    };

    let (store, clock, shutdown) = (
        Arc::clone(&context.ports.metadata),
        context.clock,
        context.shutdown.clone(),
    );
    context.tasks.spawn(async move {
        // Clients' calls wait meanwhile, and so does the probe of readiness.
        let reading = id_secret::read_or_make(&*store, clock.now());
        let Some(secret) = shutdown.run_until_cancelled(reading).await else {
            return;
        };
        if sender.send(GatewayEvent::IdSecret(secret)).await.is_err() {
            return;
        }
        while let Some(event) = handle_events.recv().await {
            if sender.send(event).await.is_err() {
                return;
            }
        }
    });
    context.drive(machine, Vec::new(), receiver, execute);
}

/// Keeps telling the gateway how full the store is, if that has a quota.
async fn report_space(store: Arc<impl MetadataStore>, gateway: Inbox<GatewayEvent>) {
    loop {
        match store.space().await {
            Ok(Some(space)) => {
                if gateway.send(GatewayEvent::Space(space)).await.is_err() {
                    return;
                }
            }
            Ok(None) => return,
            Err(error) => tracing::debug!(%error, "the store was not measured"),
        }
        tokio::time::sleep(MEASURE_INTERVAL).await;
    }
}
