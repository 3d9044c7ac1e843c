//! The replicated state: every correct replica that executed the same number of batches has the same one.
//!
//! Arithmetic itself stores nothing. The state is the client table, a digest of everything executed so far, and where the
//! current epoch began.

use std::sync::Arc;

use tally_model::{Epoch, Outcome, Suite};

use super::batch::StoredBatch;
use super::client_table::{ClientId, ClientTable, Freshness, LastReply};
use crate::codec::{Reader, Writer};
use crate::collect::{execute, leaves};
use crate::digest::{Digest, Domain, digest};
use crate::merkle;

/// One executed batch, for traces and checks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Executed {
    /// Its sequence number.
    pub sequence: u64,
    /// Digest of the batch.
    pub digest: Digest,
    /// The client and timestamp of each request that was executed. Requests that were only answered again are left out.
    pub requests: Vec<(ClientId, u64)>,
    /// The outcomes, per request.
    pub outcomes: Vec<Arc<[Outcome]>>,
    /// A digest of everything executed so far, in order.
    pub history: Digest,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Execution {
    /// The sequence number of the last executed batch.
    pub(super) last_executed: u64,
    history: Digest,
    /// The epoch (version of the membership) that execution has reached.
    pub(super) epoch: Epoch,
    /// The sequence number at which that epoch began.
    pub(super) epoch_start: u64,
    /// The view with which that epoch began.
    pub(super) first_view: u32,
    pub(super) client_table: ClientTable,
}

impl Default for Execution {
    fn default() -> Self {
        Self {
            last_executed: 0,
            history: Digest([0; 32]),
            epoch: Epoch(0),
            epoch_start: 0,
            first_view: 0,
            client_table: ClientTable::default(),
        }
    }
}

impl Execution {
    /// Executes the next batch. A request that was executed before is skipped (OSDI'99, section 4.1).
    pub(super) fn apply(&mut self, suite: Suite, batch_digest: Digest, stored: &StoredBatch) -> Executed {
        self.last_executed += 1;
        self.history = digest(suite, Domain::History, &[&self.history.0, &batch_digest.0]);
        let mut executed_batch = Executed {
            sequence: self.last_executed,
            digest: batch_digest,
            requests: Vec::new(),
            outcomes: Vec::new(),
            history: self.history,
        };
        if let Some(reconfig) = stored.batch.reconfig {
            self.epoch = reconfig.epoch;
            self.epoch_start = self.last_executed;
            self.first_view = reconfig.view;
        }

        for (request, digests) in stored.batch.requests.iter().zip(&stored.request_digests) {
            let client = request.client();
            if self.client_table.freshness(client, request.timestamp) != Freshness::New {
                continue;
            }

            let outcomes: Arc<[Outcome]> = execute(&request.items).into();
            let reply = LastReply {
                timestamp: request.timestamp,
                sequence: self.last_executed,
                root: merkle::root(suite, leaves(suite, &digests.jobs, &outcomes)),
                outcomes: outcomes.clone(),
            };
            self.client_table.record(client, reply);
            executed_batch.requests.push((client, request.timestamp));
            executed_batch.outcomes.push(outcomes);
        }
        executed_batch
    }

    /// Serialises the state.
    pub(super) fn snapshot(&self) -> Vec<u8> {
        let mut writer = Writer::default();
        writer.u64(self.last_executed);
        writer.digest(self.history);
        writer.u32(self.epoch.0);
        writer.u64(self.epoch_start);
        writer.u32(self.first_view);
        self.client_table.write(&mut writer);
        writer.0
    }

    /// Restores a snapshot; trailing bytes are an error.
    pub(super) fn restore(bytes: &[u8]) -> Option<Self> {
        let mut reader = Reader(bytes);
        let state = Self {
            last_executed: reader.u64()?,
            history: reader.digest()?,
            epoch: Epoch(reader.u32()?),
            epoch_start: reader.u64()?,
            first_view: reader.u32()?,
            client_table: ClientTable::read(&mut reader)?,
        };
        reader.0.is_empty().then_some(state)
    }
}

/// What a checkpoint certifies.
pub(super) fn state_digest(suite: Suite, snapshot: &[u8]) -> Digest {
    digest(suite, Domain::State, &[snapshot])
}
