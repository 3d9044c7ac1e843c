//! Grants and renews leases.

use std::time::Duration;

use tally_ports::Failure as _;
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::Instant;
use tonic::transport::Channel;
use tonic::{Code, Response};

use crate::api::lease_client::LeaseClient;
use crate::api::{LeaseGrantRequest, LeaseKeepAliveRequest, LeaseRevokeRequest, LeaseRevokeResponse};
use crate::etcd::request_stream;
use crate::{Error, Etcd};

/// Often enough that a lease of 5 s outlasts an election in etcd, during which nothing is renewed.
const RENEWALS_PER_TTL: u32 = 5;
/// The name of the call in errors.
const REVOKE: &str = "lease revoke";
/// Pause after a revocation has failed.
const REVOKE_RETRY_DELAY: Duration = Duration::from_millis(100);

/// A lease that renews itself until it is dropped; then it expires within its time to live.
#[derive(Debug)]
pub struct Lease {
    id: i64,
    ttl: Duration,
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
        let mut client = LeaseClient::new(self.channel());
        let request = LeaseGrantRequest { ttl: seconds as i64 };
        let granted = self
            .call_with_timeout("lease grant", client.lease_grant(request))
            .await?;
        let (lost_sender, lost) = watch::channel(false);
        let id = granted.id;
        // etcd grants at least the time that it needs to elect a leader.
        let ttl = Duration::from_secs(granted.ttl.max(1) as u64);
        let store = self.clone();
        let keep_alive_task = tokio::spawn(async move {
            keep_alive(store, id, ttl).await;
            // There may be no receiver.
            let _ = lost_sender.send(true);
        });
        Ok(Lease {
            id,
            ttl,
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

    /// Ends it now, and deletes its keys. A drained node loses the holder and a member of etcd at the same moment, so the
    /// call is repeated for as long as the lease would last.
    ///
    /// # Errors
    /// If no attempt succeeds; then the lease expires by itself.
    pub async fn revoke(self) -> Result<(), Error> {
        self.keep_alive_task.abort();
        let attempts = async {
            loop {
                match self.revoke_once().await {
                    Err(error) if error.is_transient() => tokio::time::sleep(REVOKE_RETRY_DELAY).await,
                    result => return result,
                }
            }
        };
        let result = tokio::time::timeout(self.ttl, attempts).await;
        result.unwrap_or(Err(Error::Timeout { call: REVOKE }))
    }

    async fn revoke_once(&self) -> Result<(), Error> {
        let mut client = LeaseClient::new(self.store.channel());
        let call = async {
            match client.lease_revoke(LeaseRevokeRequest { id: self.id }).await {
                // It has expired, or an earlier attempt has revoked it.
                Err(status) if status.code() == Code::NotFound => {
                    Ok(Response::new(LeaseRevokeResponse::default()))
                }
                result => result,
            }
        };
        self.store.call_with_timeout(REVOKE, call).await.map(drop)
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.keep_alive_task.abort();
    }
}

/// Renews a lease. Returns when it has expired, or a whole TTL passed without a renewal.
///
/// Renewals overlap: one that went to a lost member must not delay the next, and a slow one still counts.
async fn keep_alive(store: Etcd, id: i64, ttl: Duration) {
    let interval = ttl / RENEWALS_PER_TTL;
    let mut failovers = store.0.members.failovers();
    let mut renewals = JoinSet::<Renewal>::new();
    let mut expires_at = Instant::now() + ttl;
    let mut next_renewal_at = Instant::now() + interval;
    loop {
        tokio::select! {
            biased;
            Some(renewal) = renewals.join_next() => match renewal {
                Ok(Renewal::Until(end)) => expires_at = expires_at.max(end),
                Ok(Renewal::Expired) => return,
                Ok(Renewal::Failed) | Err(_) => tracing::debug!("a lease was not renewed; trying again"),
            },
            () = tokio::time::sleep_until(expires_at) => return,
            _ = failovers.changed() => next_renewal_at = Instant::now(),
            () = tokio::time::sleep_until(next_renewal_at) => {
                next_renewal_at = Instant::now() + interval;
                renewals.spawn(renew(store.channel(), id, ttl));
            }
        }
    }
}

/// The result of one attempt to renew a lease.
enum Renewal {
    /// The lease lasts at least until then.
    Until(Instant),
    /// etcd no longer knows the lease.
    Expired,
    Failed,
}

async fn renew(channel: Channel, id: i64, ttl: Duration) -> Renewal {
    let end = Instant::now() + ttl;
    let mut client = LeaseClient::new(channel);
    // The call ends when `_sender` is dropped.
    let (_sender, requests) = request_stream(LeaseKeepAliveRequest { id });
    let call = async {
        let mut responses = client.lease_keep_alive(requests).await?.into_inner();
        responses.message().await
    };
    match tokio::time::timeout_at(end, call).await {
        Ok(Ok(Some(renewed))) if renewed.ttl > 0 => Renewal::Until(end),
        Ok(Ok(Some(_))) => Renewal::Expired,
        Ok(Ok(None) | Err(_)) | Err(_) => Renewal::Failed,
    }
}
