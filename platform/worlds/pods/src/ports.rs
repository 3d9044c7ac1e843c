//! The services of the cluster world: queues on SQS (or `tally serve queue`), metadata on etcd.

use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use tally_etcd::{Etcd, EtcdConfig, Leadership};
use tally_model::PlatformConfig;
use tally_ports::{Cluster, Failure};
use tally_process::{Error, World};
use tally_sqs::{Credentials, Sqs, SqsConfig};
use tally_supervisor::Poller;

use crate::config::StoreConfig;
use crate::recording::Recording;

/// Pause before a store that is not there yet is tried again: pods start in any order.
const RETRY_DELAY: Duration = Duration::from_millis(250);
/// After this long the process exits, so that the kubelet's backoff and events show that something is wrong.
const CONNECT_TIMEOUT: Duration = Duration::from_mins(2);
/// The timeout of each etcd call.
const ETCD_TIMEOUT: Duration = Duration::from_secs(5);
/// The prefix of the keys of all platforms.
const ETCD_ROOT: &str = "tally/";
/// Largest message, and largest batch, in bytes: Amazon's limit, and the default of `tally serve queue`. The certificates
/// of 1,600 tasks fit, at 640 bytes each in `pbft` with four replicas and short numbers; an answer with more ends in
/// `answer_too_large`. etcd accepts 1.5 MiB.
const MAX_MESSAGE_BYTES: usize = 1 << 20;

/// One role per pod; `C` is how it reaches the cluster.
#[derive(Debug)]
pub(crate) struct Pods<C>(PhantomData<C>);

impl<C: Cluster> World for Pods<C> {
    type Queue = Sqs;
    type Metadata = Recording<Etcd>;
    type Cluster = C;
}

/// Queues and metadata, connected.
#[derive(Clone, Debug)]
pub(crate) struct Stores {
    pub queue: Arc<Sqs>,
    pub metadata: Arc<Recording<Etcd>>,
    /// The same store, for leases and maintenance.
    pub etcd: Etcd,
}

impl Stores {
    /// Connects, and waits up to two minutes for services that are not there yet. With `prune_old_platforms` the keys of earlier
    /// platforms are removed from etcd, which they would fill in the end; there is only one platform at a time.
    ///
    /// # Errors
    /// If a service refuses, or stays unreachable.
    pub(crate) async fn connect(
        config: &StoreConfig,
        platform: &PlatformConfig,
        cluster: [u8; 16],
        prune_old_platforms: bool,
    ) -> Result<Self, Error> {
        let cluster_name = format!("{:032x}", u128::from_be_bytes(cluster));
        let (queue, metadata) = tokio::try_join!(
            with_retries("queue", || Sqs::connect(sqs_config(
                config,
                platform,
                &cluster_name
            ))),
            with_retries("etcd", || Etcd::connect(etcd_config(config, &cluster_name))),
        )?;
        if prune_old_platforms && let Err(error) = metadata.reclaim(ETCD_ROOT).await {
            // There may be enough space anyway; if not, the first write fails.
            tracing::warn!(%error, "what earlier platforms left in etcd was not removed");
        }
        Ok(Self {
            queue: Arc::new(queue),
            metadata: Arc::new(Recording::new(metadata.clone())),
            etcd: metadata,
        })
    }

    /// The same stores, but etcd refuses every write to `metadata` once `leadership` has ended.
    pub(crate) fn fenced_by(self, leadership: &Leadership) -> Self {
        Self {
            metadata: Arc::new(Recording::new(leadership.store())),
            ..self
        }
    }
}

/// On `tally serve queue` every platform has queues of its own. On Amazon all use the same queues, whose policy and price
/// are set once.
fn sqs_config(config: &StoreConfig, platform: &PlatformConfig, cluster_name: &str) -> SqsConfig {
    // Without an endpoint, the queues are Amazon's.
    let is_self_hosted = config.queue_url.is_some();
    SqsConfig {
        endpoint: config.queue_url.clone(),
        region: config.region.clone(),
        prefix: if is_self_hosted {
            format!("{}{}-", config.queue_prefix, &cluster_name[..8])
        } else {
            config.queue_prefix.clone()
        },
        credentials: if is_self_hosted && !config.has_web_identity {
            Credentials::Unchecked
        } else {
            Credentials::WebIdentity
        },
        visibility: platform.timing.visibility,
        receives: platform.limits.receives,
        message_bytes: MAX_MESSAGE_BYTES,
        batch_bytes: MAX_MESSAGE_BYTES,
        ca_bundle: config.ca_bundle.as_ref().map(Into::into),
        ..SqsConfig::default()
    }
}

/// Every platform has keys of its own.
fn etcd_config(config: &StoreConfig, cluster_name: &str) -> EtcdConfig {
    EtcdConfig {
        endpoints: config.etcd_urls.clone(),
        prefix: format!("{ETCD_ROOT}{cluster_name}/"),
        timeout: ETCD_TIMEOUT,
    }
}

/// Retries while the error is transient.
async fn with_retries<T, E: Failure>(
    what: &str,
    mut connect: impl AsyncFnMut() -> Result<T, E>,
) -> Result<T, Error> {
    let poller = Poller::new(CONNECT_TIMEOUT, RETRY_DELAY);
    loop {
        match connect().await {
            Ok(store) => return Ok(store),
            Err(error) if error.is_transient() && !poller.is_expired() => {
                tracing::info!(what, %error, "waiting for a store");
                poller.pause_async().await;
            }
            Err(error) => return Err(Error::Start(format!("{what}: {error}"))),
        }
    }
}
