//! The etcd client: its connection, the key prefix, and the limits on the duration and concurrency of calls.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use tally_ports::{Coalescer, Pacing};
use tokio::sync::{Semaphore, mpsc};
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::{Channel, Endpoint};
use tonic::{Response, Status};

use crate::api::kv_client::KvClient;
use crate::api::{Compare, RangeRequest, RequestOp, ResponseHeader};
use crate::{Error, EtcdConfig};

/// Interval of keep-alive pings on an idle connection, and their timeout.
const KEEP_ALIVE: Duration = Duration::from_secs(5);
/// Limits one process's concurrent calls. etcd also executes writes whose callers have given up, so without a
/// limit the retries after a brief slowdown keep it overloaded permanently.
const MAX_CONCURRENT_CALLS: usize = 128;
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
    pub(crate) channel: Channel,
    pub(crate) config: EtcdConfig,
    call_permits: Semaphore,
    pub(crate) group_commit: GroupCommit,
    pub(crate) large_writes: Mutex<LargeWrites>,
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
        let endpoints = config
            .endpoints
            .iter()
            .map(|address| endpoint(address, config.timeout));
        let endpoints = endpoints.collect::<Result<Vec<_>, _>>()?;
        let channel = Channel::balance_list(endpoints.into_iter());
        let etcd = Self(Arc::new(Inner {
            channel,
            config,
            call_permits: Semaphore::new(MAX_CONCURRENT_CALLS),
            group_commit: GroupCommit::new(GROUP_COMMIT_PACING),
            large_writes: Mutex::default(),
        }));
        let mut kv = etcd.kv();
        let probe = RangeRequest {
            key: etcd.key("").into_bytes(),
            ..RangeRequest::default()
        };
        etcd.call_with_timeout("get", kv.range(probe)).await?;
        Ok(etcd)
    }

    /// A KV client without a message size limit, so that anything etcd stores can be read back.
    pub(crate) fn kv(&self) -> KvClient<Channel> {
        KvClient::new(self.0.channel.clone())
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

    /// Runs a call. The configured timeout applies to the wait for a permit, and again to the call.
    pub(crate) async fn call_with_timeout<T>(
        &self,
        name: &'static str,
        call: impl Future<Output = Result<Response<T>, Status>>,
    ) -> Result<T, Error> {
        let permit = tokio::time::timeout(self.0.config.timeout, self.0.call_permits.acquire()).await;
        let _permit = permit.map_err(|_| Error::Timeout { call: name })?;
        match tokio::time::timeout(self.0.config.timeout, call).await {
            Ok(Ok(response)) => Ok(response.into_inner()),
            Ok(Err(status)) => Err(Error::call(name, &status)),
            Err(_) => Err(Error::Timeout { call: name }),
        }
    }
}

/// The endpoint of a member, connected on first use. An address without a scheme means HTTP.
pub(crate) fn endpoint(address: &str, timeout: Duration) -> Result<Endpoint, Error> {
    let config_error = |why: String| Error::Config(format!("endpoint {address:?}: {why}"));
    if address.starts_with("https://") {
        return Err(config_error(
            "etcd is reached without TLS: use http://".to_owned(),
        ));
    }
    let scheme = if address.contains("://") { "" } else { "http://" };
    let endpoint = Endpoint::from_shared(format!("{scheme}{address}"))
        .map_err(|error| config_error(error.to_string()))?;
    // No timeout for calls here: it would also end long-running ones, such as watches.
    Ok(endpoint
        .connect_timeout(timeout)
        .http2_keep_alive_interval(KEEP_ALIVE)
        .keep_alive_timeout(KEEP_ALIVE)
        .keep_alive_while_idle(true))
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

#[cfg(test)]
mod tests {
    use super::*;

    /// Addresses are accepted as `host:port` and with http; an unusable one is named in an error before anything is
    /// sent.
    #[test]
    fn addresses_are_validated() {
        for good in ["http://127.0.0.1:2379", "127.0.0.1:2379", "etcd:2379"] {
            let endpoint = endpoint(good, KEEP_ALIVE).unwrap();
            assert_eq!(endpoint.uri().scheme_str(), Some("http"), "{good}");
        }
        for bad in ["https://127.0.0.1:2379", "http://", "two words"] {
            let error = endpoint(bad, KEEP_ALIVE).unwrap_err();
            assert!(
                matches!(&error, Error::Config(why) if why.contains(bad)),
                "{error}"
            );
        }
    }
}
