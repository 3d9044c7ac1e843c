//! The etcd client: its connection, the key prefix, and the limits on the duration and concurrency of calls.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use tally_ports::{Coalescer, Failure as _, Pacing};
use tokio::sync::{Semaphore, mpsc};
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Response, Status};

use crate::api::kv_client::KvClient;
use crate::api::{Compare, RangeRequest, RequestOp, ResponseHeader};
use crate::members::Members;
use crate::{Error, EtcdConfig};

/// Limits one process's concurrent calls. etcd also executes writes whose callers have given up, so without a
/// limit the retries after a brief slowdown keep it overloaded permanently.
const MAX_CONCURRENT_CALLS: usize = 128;
/// A request writes twice, so batching begins at about 50 requests/s. Beginning at twice that rate saves it about 16 ms there,
/// but costs the whole cluster half as much CPU time again.
const GROUP_COMMIT_PACING: Pacing = Pacing {
    interval: Duration::from_millis(30),
    full_batch: 16,
    delays_a_client: true,
};

/// Collects concurrent writes into batches. The result for each write is the revision at which it was applied, if it was.
pub(crate) type GroupCommit = Coalescer<ConditionalWrite, Option<u64>, Error>;

/// A put or a delete, and a condition on the same key.
#[derive(Clone, Debug)]
pub(crate) struct ConditionalWrite {
    pub(crate) condition: Compare,
    pub(crate) operation: RequestOp,
}

/// The metadata of one platform in etcd. Clones share the connection, which reconnects by itself.
#[derive(Clone)]
pub struct Etcd(pub(crate) Arc<Inner>);

pub(crate) struct Inner {
    pub(crate) members: Arc<Members>,
    pub(crate) fence: Option<Fence>,
    pub(crate) config: EtcdConfig,
    call_permits: Semaphore,
    pub(crate) group_commit: GroupCommit,
    pub(crate) large_writes: Mutex<LargeWrites>,
    /// etcd's quota in bytes, and when to read it again.
    pub(crate) quota: Mutex<Option<(u64, Instant)>>,
}

/// A condition of every write: `key` still has the version `term`.
#[derive(Clone, Debug)]
pub(crate) struct Fence {
    pub(crate) key: String,
    pub(crate) term: u64,
}

/// The large values that were written since the history was last compacted.
#[derive(Debug, Default)]
pub(crate) struct LargeWrites {
    pub(crate) bytes: usize,
    /// The revision at which `bytes` was last reset; `None` before the first reset.
    pub(crate) since: Option<u64>,
}

impl std::fmt::Debug for Etcd {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Etcd").field(&self.0.config).finish()
    }
}

impl Etcd {
    /// Connects, and makes one call to check that etcd answers.
    ///
    /// # Errors
    /// [`Error::Config`], or transient while etcd does not answer.
    pub async fn connect(config: EtcdConfig) -> Result<Self, Error> {
        if config.endpoints.is_empty() || config.prefix.is_empty() || config.timeout.is_zero() {
            let message = "name at least one endpoint, a prefix, and a timeout of more than 0";
            return Err(Error::Config(message.to_owned()));
        }
        let members = Members::connect(&config).await?;
        let etcd = Self::new(Arc::new(members), config, None);
        etcd.revision().await?;
        Ok(etcd)
    }

    pub(crate) fn new(members: Arc<Members>, config: EtcdConfig, fence: Option<Fence>) -> Self {
        Self(Arc::new(Inner {
            members,
            fence,
            config,
            call_permits: Semaphore::new(MAX_CONCURRENT_CALLS),
            group_commit: GroupCommit::new(GROUP_COMMIT_PACING),
            large_writes: Mutex::default(),
            quota: Mutex::default(),
        }))
    }

    /// The revision of the newest write.
    pub(crate) async fn revision(&self) -> Result<i64, Error> {
        let mut kv = self.kv();
        let request = RangeRequest {
            key: self.key("").into_bytes(),
            ..RangeRequest::default()
        };
        let response = self.call_with_timeout("get", kv.range(request)).await?;
        Ok(response.header.map_or(0, |header| header.revision))
    }

    /// The connection to the member that is in use.
    pub(crate) fn channel(&self) -> Channel {
        self.0.members.current().channel.clone()
    }

    /// A KV client without a message size limit, so that anything etcd stores can be read back.
    pub(crate) fn kv(&self) -> KvClient<Channel> {
        KvClient::new(self.channel())
            .max_decoding_message_size(usize::MAX)
            .max_encoding_message_size(usize::MAX)
    }

    /// The key as stored in etcd, with the platform's prefix.
    pub(crate) fn key(&self, key: &str) -> String {
        format!("{}{key}", self.0.config.prefix)
    }

    /// The key without the platform's prefix; `None` if it has another prefix or is not UTF-8.
    pub(crate) fn strip_prefix<'k>(&self, key: &'k [u8]) -> Option<&'k str> {
        std::str::from_utf8(key).ok()?.strip_prefix(&self.0.config.prefix)
    }

    /// Runs a call. The configured timeout applies to the wait for a permit, and again to the call. It ends
    /// earlier if its member is given up, or etcd elects a new leader.
    pub(crate) async fn call_with_timeout<T>(
        &self,
        name: &'static str,
        call: impl Future<Output = Result<Response<T>, Status>>,
    ) -> Result<T, Error> {
        let mut failovers = self.0.members.failovers();
        let permit = tokio::time::timeout(self.0.config.timeout, self.0.call_permits.acquire()).await;
        let _permit = permit.map_err(|_| Error::Timeout { call: name })?;
        let error = tokio::select! {
            biased;
            result = tokio::time::timeout(self.0.config.timeout, call) => match result {
                Ok(Ok(response)) => return Ok(response.into_inner()),
                Ok(Err(status)) => Error::call(name, &status),
                Err(_) => Error::Timeout { call: name },
            },
            _ = failovers.changed() => Error::Abandoned { call: name },
            () = self.0.members.after_next_election() => Error::Abandoned { call: name },
        };
        if error.is_transient() {
            self.0.members.probe_now();
        }
        Err(error)
    }
}

/// The revision in the response header is the revision of this write.
pub(crate) fn revision_of(header: Option<ResponseHeader>) -> Result<u64, Error> {
    match header {
        Some(header) => Ok(header.revision as u64),
        None => Err(Error::invalid_response("put", "the answer has no header")),
    }
}

/// A stream with one request. The call ends when the sender is dropped.
pub(crate) fn request_stream<T>(request: T) -> (mpsc::Sender<T>, ReceiverStream<T>) {
    let (sender, requests) = mpsc::channel(1);
    // Cannot fail: the channel has room, and the receiver is alive.
    let _ = sender.try_send(request);
    (sender, ReceiverStream::new(requests))
}
