//! PBFT's batches of requests: their digests and size limits, a replica's store of them, and the pending requests from
//! which the primary builds the next batch.

use std::collections::BTreeMap;
use std::sync::Arc;

use tally_model::{Operation, Suite};

use super::client_table::ClientId;
use super::statement::RequestDigests;
use super::{BATCH_BYTES, EAGER_SLOTS, MAX_SMALL_REQUEST_BYTES, SLOTS};
use crate::digest::{Digest, Domain, digest_each};
use crate::message::pbft::{Batch, Request};
use crate::message::{Item, MAX_BATCH};
use crate::replica::Refusal;
use crate::statement::Scope;

impl Batch {
    /// The digests of its requests, in order.
    pub(super) fn request_digests(&self, suite: Suite) -> Vec<RequestDigests> {
        let requests = self.requests.iter();
        requests
            .map(|request| RequestDigests::of(suite, request))
            .collect()
    }

    /// The digest by which it is ordered, over its requests and their signatures.
    pub(super) fn digest(&self, suite: Suite, request_digests: &[RequestDigests]) -> Digest {
        let reconfig = self.reconfig.map(|reconfig| {
            [
                &reconfig.epoch.0.to_be_bytes()[..],
                &reconfig.view.to_be_bytes(),
                &reconfig.membership.0,
            ]
            .concat()
        });
        digest_each(suite, Domain::Order, |add| {
            for (digests, request) in request_digests.iter().zip(&self.requests) {
                add(&digests.digest.0);
                add(&request.signature);
            }
            if let Some(reconfig) = &reconfig {
                add(reconfig);
            }
        })
    }

    /// Bytes of the operands of all its jobs.
    pub(super) fn bytes(&self) -> usize {
        self.requests.iter().map(Request::bytes).sum()
    }

    /// Whether it is valid: at least one request, at most [`MAX_BATCH`] jobs, one request per client; or a later epoch and nothing
    /// else.
    pub(super) fn check_bounds(&self, scope: &Scope) -> Result<(), Refusal> {
        if let Some(reconfig) = self.reconfig {
            let valid = self.requests.is_empty() && reconfig.epoch > scope.epoch;
            return if valid { Ok(()) } else { Err(Refusal::OutOfBounds) };
        }
        let jobs: usize = self.requests.iter().map(|request| request.items.len()).sum();
        if self.requests.is_empty() || self.requests.len() > MAX_BATCH || jobs > MAX_BATCH {
            return Err(Refusal::OutOfBounds);
        }
        // No client may have two requests in one batch.
        for (index, request) in self.requests.iter().enumerate() {
            let earlier = &self.requests[..index];
            if earlier.iter().any(|other| other.client() == request.client()) {
                return Err(Refusal::OutOfBounds);
            }
        }
        self.requests
            .iter()
            .try_for_each(|request| request.check_bounds(scope))
    }
}

impl Request {
    /// Whether slot, number of jobs, size and operation are allowed.
    pub(crate) fn check_bounds(&self, scope: &Scope) -> Result<(), Refusal> {
        if self.slot >= SLOTS || self.items.is_empty() || self.items.len() > MAX_BATCH {
            return Err(Refusal::OutOfBounds);
        }
        // A single job may exceed the limit, because a function call can carry a large HTTP request. That does not
        // enlarge the replicated state, which holds only outcomes.
        let is_oversized = self.items.len() > 1 && self.bytes() > BATCH_BYTES;
        if scope.set.layer.serves(Operation::Call) && is_oversized {
            return Err(Refusal::OutOfBounds);
        }
        // Only the first slots take large requests, because all slots' last answers must fit in one state transfer.
        if usize::from(self.slot) >= EAGER_SLOTS && self.bytes() > MAX_SMALL_REQUEST_BYTES {
            return Err(Refusal::OutOfBounds);
        }
        if self
            .items
            .iter()
            .any(|item| !scope.set.layer.serves(item.job.operation))
        {
            return Err(Refusal::OtherOperation);
        }
        Ok(())
    }

    fn bytes(&self) -> usize {
        self.items.iter().map(Item::bytes).sum()
    }
}

/// A batch with the digests that were computed on arrival.
#[derive(Debug)]
pub(super) struct StoredBatch {
    pub(super) batch: Batch,
    pub(super) request_digests: Vec<RequestDigests>,
}

/// Batches by digest. [`Batches::retain`] drops those that are not needed any more.
#[derive(Debug, Default)]
pub(super) struct Batches(BTreeMap<Digest, Arc<StoredBatch>>);

impl Batches {
    pub(super) fn insert(&mut self, digest: Digest, batch: Batch, request_digests: Vec<RequestDigests>) {
        let stored = || {
            Arc::new(StoredBatch {
                batch,
                request_digests,
            })
        };
        self.0.entry(digest).or_insert_with(stored);
    }

    pub(super) fn get(&self, digest: Digest) -> Option<&Batch> {
        self.0.get(&digest).map(|stored| &stored.batch)
    }

    pub(super) fn stored(&self, digest: Digest) -> Option<Arc<StoredBatch>> {
        self.0.get(&digest).cloned()
    }

    /// Keeps the batches named in `needed`, which may be in any order.
    pub(super) fn retain(&mut self, mut needed: Vec<Digest>) {
        needed.sort_unstable();
        self.0.retain(|digest, _| needed.binary_search(digest).is_ok());
    }
}

/// Requests that were verified and not executed, at most one per client.
#[derive(Debug, Default)]
pub(super) struct Pending {
    /// Sorted by client; a worker has only a few.
    waiting: Vec<PendingRequest>,
    arrivals: u64,
}

#[derive(Debug)]
struct PendingRequest {
    client: ClientId,
    /// Its position in the order of arrival.
    arrival: u64,
    request: Request,
    digests: RequestDigests,
}

impl Pending {
    pub(super) fn get(&self, client: ClientId) -> Option<&Request> {
        self.find(client).map(|entry| &entry.request)
    }

    /// The index of the client's request, or as `Err` the index at which to insert one.
    fn position(&self, client: ClientId) -> Result<usize, usize> {
        self.waiting.binary_search_by_key(&client, |entry| entry.client)
    }

    fn find(&self, client: ClientId) -> Option<&PendingRequest> {
        self.position(client).ok().map(|index| &self.waiting[index])
    }

    /// The digests of a batch's requests. Those of pending requests are reused.
    pub(super) fn request_digests(&self, batch: &Batch, suite: Suite) -> Vec<RequestDigests> {
        let digests_of = |request: &Request| match self.find(request.client()) {
            Some(known) if known.request == *request => known.digests.clone(),
            _ => RequestDigests::of(suite, request),
        };
        batch.requests.iter().map(digests_of).collect()
    }

    /// Whether it is newer than its client's pending request, if any.
    pub(super) fn is_new(&self, request: &Request) -> bool {
        self.get(request.client())
            .is_none_or(|known| known.timestamp < request.timestamp)
    }

    /// Inserts a request, replacing an earlier one of the same client.
    pub(super) fn put(&mut self, request: Request, digests: RequestDigests) {
        if self.is_new(&request) {
            self.arrivals += 1;
            let client = request.client();
            let entry = PendingRequest {
                client,
                arrival: self.arrivals,
                request,
                digests,
            };
            match self.position(client) {
                Ok(index) => self.waiting[index] = entry,
                Err(index) => self.waiting.insert(index, entry),
            }
        }
    }

    /// Drops the client's pending request unless it is newer than `timestamp`.
    pub(super) fn remove_executed(&mut self, client: ClientId, timestamp: u64) {
        if let Ok(index) = self.position(client)
            && self.waiting[index].request.timestamp <= timestamp
        {
            self.waiting.remove(index);
        }
    }

    /// Drops the requests of a batch that was executed, and older ones of the same clients.
    pub(super) fn remove_batch(&mut self, batch: &Batch) {
        for request in &batch.requests {
            self.remove_executed(request.client(), request.timestamp);
        }
    }

    pub(super) fn clear(&mut self) {
        self.waiting.clear();
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Request> {
        self.waiting.iter().map(|entry| &entry.request)
    }

    /// The client and timestamp of the oldest pending request.
    pub(super) fn oldest(&self) -> Option<(ClientId, u64)> {
        self.waiting
            .iter()
            .min_by_key(|entry| entry.arrival)
            .map(|entry| (entry.client, entry.request.timestamp))
    }

    /// The next batch, of the oldest requests that are not ordered.
    pub(super) fn next_batch(&self, is_ordered: impl Fn(&Request) -> bool) -> (Batch, Vec<RequestDigests>) {
        let waiting = self.waiting.iter();
        let mut candidates: Vec<&PendingRequest> =
            waiting.filter(|entry| !is_ordered(&entry.request)).collect();
        candidates.sort_by_key(|entry| entry.arrival);

        let mut batch = Batch::default();
        let mut request_digests = Vec::new();
        let mut jobs = 0;
        let mut bytes = 0;
        for PendingRequest { request, digests, .. } in candidates {
            jobs += request.items.len();
            bytes += request.bytes();
            // The first request is taken whatever its size, or a large one would block the queue.
            if !batch.requests.is_empty() && (jobs > MAX_BATCH || bytes > BATCH_BYTES) {
                break;
            }
            batch.requests.push(request.clone());
            request_digests.push(digests.clone());
        }
        (batch, request_digests)
    }
}
