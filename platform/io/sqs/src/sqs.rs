//! The public client.

use std::sync::Arc;
use std::time::Duration;

use aws_sdk_sqs::Client;
use aws_sdk_sqs::config::http::HttpResponse;
use aws_sdk_sqs::error::{ProvideErrorMetadata, SdkError};
use tally_model::{QueueName, Receipt};
use tally_ports::{Coalescer, Pacing};
use tokio::time::Instant;

use crate::batch::{FailedEntry, MAX_ENTRIES};
use crate::depth::DepthCache;
use crate::{Error, SqsConfig, connect, setup};

/// How sends are combined into shared calls.
const SEND_PACING: Pacing = Pacing {
    interval: Duration::from_millis(30),
    full_batch: MAX_ENTRIES,
    delays_a_client: true,
};
/// Deletes wait up to a tenth of the shortest lease to share a call. If the process dies meanwhile, the messages are
/// delivered again.
const DELETE_PACING: Pacing = Pacing {
    interval: Duration::from_millis(100),
    full_batch: MAX_ENTRIES,
    delays_a_client: false,
};

/// The queues of one platform at an SQS service. Clones share connections.
#[derive(Clone, Debug)]
pub struct Sqs(pub(crate) Arc<Inner>);

#[derive(Debug)]
pub(crate) struct Inner {
    pub(crate) client: Client,
    pub(crate) config: SqsConfig,
    /// By [`QueueName::index`].
    urls: Vec<String>,
    names: Vec<String>,
    /// When the queues were created or found.
    connected_at: Instant,
    pub(crate) depths: DepthCache,
    /// Combines the sends of concurrent callers into shared calls; one per queue, by [`QueueName::index`].
    pub(crate) sends: [Coalescer<String, Option<FailedEntry>, Error>; QueueName::ALL.len()],
    /// The same for deletes.
    pub(crate) deletes: [Coalescer<Receipt, Option<FailedEntry>, Error>; QueueName::ALL.len()],
}

impl Sqs {
    /// Finds the queues; creates and configures them first if the configuration says so. Idempotent.
    ///
    /// # Errors
    /// [`Error::Config`] at once; otherwise what the service answered. A service that is not there yet is transient.
    pub async fn connect(config: SqsConfig) -> Result<Self, Error> {
        config.check()?;
        let client = connect::client(&config)?;
        let urls = setup::find_or_create_queues(&client, &config).await?;
        let names = QueueName::ALL.iter().map(|&queue| config.name(queue)).collect();
        Ok(Self(Arc::new(Inner {
            client,
            config,
            urls,
            names,
            connected_at: Instant::now(),
            depths: DepthCache::default(),
            sends: std::array::from_fn(|_| Coalescer::new(SEND_PACING)),
            deletes: std::array::from_fn(|_| Coalescer::new(DELETE_PACING)),
        })))
    }

    /// Deletes the queues with everything in them. Amazon refuses to create queues of the same names for a minute.
    ///
    /// # Errors
    /// The first queue that could not be deleted; a queue that is not there is no failure.
    pub async fn remove(self) -> Result<(), Error> {
        for queue in QueueName::ALL {
            setup::remove(&self.0.client, self.0.name(queue), self.0.url(queue)).await?;
        }
        Ok(())
    }
}

impl Inner {
    pub(crate) fn url(&self, queue: QueueName) -> &str {
        &self.urls[queue.index()]
    }

    /// The name of a queue at the service.
    pub(crate) fn name(&self, queue: QueueName) -> &str {
        &self.names[queue.index()]
    }

    /// The error of a call on a queue. A new queue takes time to propagate, so a missing queue is transient at first.
    pub(crate) fn call_error<E>(
        &self,
        call: &'static str,
        queue: QueueName,
        error: &SdkError<E, HttpResponse>,
    ) -> Error
    where
        E: std::error::Error + ProvideErrorMetadata + Send + Sync + 'static,
    {
        let error = Error::from_sdk(call, self.name(queue), error);
        let may_be_propagating = self.config.create && self.connected_at.elapsed() < setup::PROPAGATION_TIME;
        if may_be_propagating && error.is_missing_queue() {
            error.into_transient()
        } else {
            error
        }
    }
}
