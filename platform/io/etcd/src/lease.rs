//! Leases: keys that live as long as their lease is renewed.

use std::time::Duration;

use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tonic::transport::Channel;

use crate::api::lease_client::LeaseClient;
use crate::api::{LeaseGrantRequest, LeaseKeepAliveRequest, LeaseRevokeRequest};
use crate::etcd::request_stream;
use crate::{Error, Etcd};

/// A lease that renews itself until it is dropped; then it expires within its time to live.
#[derive(Debug)]
pub struct Lease {
    id: i64,
    store: Etcd,
    keep_alive_task: JoinHandle<()>,
    lost: watch::Receiver<bool>,
}

impl Etcd {
    /// A new lease. Times to live are whole seconds, at least 1, rounded up.
    ///
    /// # Errors
    /// If the call to etcd fails.
    pub async fn lease(&self, ttl: Duration) -> Result<Lease, Error> {
        let seconds = (ttl.as_secs() + u64::from(ttl.subsec_nanos() > 0)).max(1);
        let mut client = LeaseClient::new(self.0.channel.clone());
        let request = LeaseGrantRequest { ttl: seconds as i64 };
        let granted = self
            .call_with_timeout("lease grant", client.lease_grant(request))
            .await?;
        let (lost_sender, lost) = watch::channel(false);
        let id = granted.id;
        // etcd grants at least the time that it needs to elect a leader.
        let ttl = Duration::from_secs(granted.ttl.max(1) as u64);
        let keep_alive_task = tokio::spawn(async move {
            keep_alive(client, id, ttl).await;
            // There may be no receiver.
            let _ = lost_sender.send(true);
        });
        Ok(Lease {
            id,
            store: self.clone(),
            keep_alive_task,
            lost,
        })
    }
}

impl Lease {
    /// Its id at etcd.
    pub const fn id(&self) -> i64 {
        self.id
    }

    /// Returns when the lease has ended, or may have: it could not be kept alive for its time to live.
    pub async fn lost(&self) {
        let mut lost = self.lost.clone();
        // An error means that the renewing task is gone, and with it the lease.
        let _ = lost.wait_for(|lost| *lost).await;
    }

    /// Ends it now, and deletes its keys.
    ///
    /// # Errors
    /// If the call to etcd fails; then the lease expires by itself.
    pub async fn revoke(self) -> Result<(), Error> {
        self.keep_alive_task.abort();
        let mut client = LeaseClient::new(self.store.0.channel.clone());
        let request = LeaseRevokeRequest { id: self.id };
        self.store
            .call_with_timeout("lease revoke", client.lease_revoke(request))
            .await?;
        Ok(())
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.keep_alive_task.abort();
    }
}

/// Renews a lease three times per TTL. Returns when it has expired, or a whole TTL passed without a response.
async fn keep_alive(mut client: LeaseClient<Channel>, id: i64, ttl: Duration) {
    let interval = ttl / 3;
    let mut expires_at = Instant::now() + ttl;
    while Instant::now() < expires_at {
        tokio::time::sleep(interval).await;
        let requested_at = Instant::now();
        // One call per renewal: it ends when `_sender` is dropped, and a new call reconnects after a lost connection.
        let (_sender, requests) = request_stream(LeaseKeepAliveRequest { id });
        let renewal = async {
            client
                .lease_keep_alive(requests)
                .await?
                .into_inner()
                .message()
                .await
        };
        match tokio::time::timeout_at(expires_at, renewal).await {
            Ok(Ok(Some(renewed))) if renewed.ttl > 0 => expires_at = requested_at + ttl,
            Ok(Ok(Some(_))) => return, // etcd no longer knows it
            Ok(Ok(None)) => tracing::debug!("a lease was not renewed; trying again"),
            Ok(Err(error)) => tracing::debug!(%error, "a lease was not renewed; trying again"),
            Err(_elapsed) => return,
        }
    }
}
