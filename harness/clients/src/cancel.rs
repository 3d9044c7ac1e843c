//! Cancels abandoned requests on a connection of their own, for servers that would otherwise keep working on them.
//!
//! The sending thread only queues a cancellation. It hands the abandoned socket over too, because a connection pooler
//! such as PgBouncer forwards a cancellation only while the client that it belongs to is connected.

use std::collections::VecDeque;
use std::io;
use std::net::{SocketAddr, TcpStream};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread::{self, ScopedJoinHandle};
use std::time::Instant;

use crate::descriptors::reserve_files;
use crate::endpoint::Endpoint;
use crate::fetch::{CANCEL_TIMEOUT, send_cancellation};

/// Cancellations run in parallel, so that an unreachable node does not delay those for the others.
const MAX_PARALLEL: usize = 256;

#[derive(Debug)]
struct Cancellation {
    server: SocketAddr,
    request: Vec<u8>,
    abandoned: TcpStream,
    deadline: Instant,
}

/// The queue of a sending thread. The thread behind it ends when this is dropped and the queue is empty.
#[derive(Debug)]
pub(crate) struct Cancellations(SyncSender<Cancellation>);

impl Cancellations {
    /// Starts the thread for a pool of `connections`, if the protocol needs it.
    pub(crate) fn start<'scope>(
        scope: &'scope thread::Scope<'scope, '_>,
        endpoint: &'scope Endpoint,
        connections: usize,
    ) -> io::Result<Option<Self>> {
        if !endpoint.codec.sends_cancellations {
            return Ok(None);
        }
        // A queued or running cancellation needs up to two sockets: the abandoned one and its own.
        reserve_files(2 * (connections + MAX_PARALLEL));
        let (queue, queued) = sync_channel(connections);
        thread::Builder::new()
            .name("tally-cancel".to_owned())
            .spawn_scoped(scope, move || send_queued(endpoint, &queued))?;
        Ok(Some(Self(queue)))
    }

    /// Queues `request` for `server`. If the queue is full, `abandoned` is merely closed.
    pub(crate) fn push(&self, server: SocketAddr, request: Vec<u8>, abandoned: TcpStream) {
        let _ = self.0.try_send(Cancellation {
            server,
            request,
            abandoned,
            deadline: Instant::now() + CANCEL_TIMEOUT,
        });
    }
}

fn send_queued(endpoint: &Endpoint, queued: &Receiver<Cancellation>) {
    thread::scope(|scope| {
        let mut running: VecDeque<ScopedJoinHandle<'_, ()>> = VecDeque::new();
        for cancellation in queued {
            running.retain(|thread| !thread.is_finished());
            if running.len() == MAX_PARALLEL
                && let Some(oldest) = running.pop_front()
            {
                let _ = oldest.join();
            }
            let cancel = move || {
                let time_left = cancellation.deadline.saturating_duration_since(Instant::now());
                send_cancellation(endpoint, cancellation.server, &cancellation.request, time_left);
                drop(cancellation.abandoned);
            };
            // If no thread can be started, the abandoned socket is merely closed.
            if let Ok(thread) = thread::Builder::new().spawn_scoped(scope, cancel) {
                running.push_back(thread);
            }
        }
    });
}
