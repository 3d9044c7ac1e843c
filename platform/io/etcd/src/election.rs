//! Lets one of several processes be active: the one that created a key under its lease.
//!
//! A paused holder may wake after another has taken its place. So each of its writes is a transaction that compares its
//! term with the key's revision.

use std::sync::Arc;
use std::time::Duration;

use tally_model::{Precondition, Put};
use tally_ports::{Failure as _, Watch as _};

use crate::etcd::Fence;
use crate::{Error, Etcd, EtcdWatch, Lease};

/// Pause after a failed call.
const RETRY_DELAY: Duration = Duration::from_millis(250);

/// The right to be active. If it is dropped, it ends within the lease's time to live.
#[derive(Debug)]
pub struct Leadership {
    fence: Fence,
    store: Etcd,
    lease: Lease,
}

impl Etcd {
    /// Waits until this process has created `key` under a lease of `ttl`, however long another holds it or etcd is away.
    ///
    /// # Errors
    /// If etcd refuses the watch or the lease for good.
    pub async fn campaign(&self, key: &str, value: String, ttl: Duration) -> Result<Leadership, Error> {
        loop {
            self.wait_for_version(key, |version| version.is_none()).await?;
            match self.try_to_lead(key, value.clone(), ttl).await {
                Ok(Some(leadership)) => return Ok(leadership),
                Ok(None) => {}
                Err(error) if error.is_transient() => tracing::info!(%error, key, "waiting for a lease"),
                Err(error) => return Err(error),
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    async fn try_to_lead(
        &self,
        key: &str,
        value: String,
        ttl: Duration,
    ) -> Result<Option<Leadership>, Error> {
        let lease = self.lease(ttl).await?;
        match self.put_leased(key, value, Precondition::Absent, &lease).await {
            Ok(Put::Written(term)) => {
                let key = key.to_owned();
                let fence = Fence { key, term };
                let members = Arc::clone(&self.0.members);
                let store = Self::new(members, self.0.config.clone(), Some(fence.clone()));
                return Ok(Some(Leadership { fence, store, lease }));
            }
            Ok(Put::Refused(_)) => {}
            // Worth another attempt even if it is not transient: the lease may have expired before the put.
            Err(error) => tracing::warn!(%error, key, "the key of an election was not written"),
        }
        // A failed put may have created the key, which nobody should have to wait for.
        let _expires_anyway = lease.revoke().await;
        Ok(None)
    }

    /// Returns when `is_awaited` accepts the version of `key`, which is `None` while the key is absent.
    async fn wait_for_version(
        &self,
        key: &str,
        is_awaited: impl Fn(Option<u64>) -> bool,
    ) -> Result<(), Error> {
        let mut watch = EtcdWatch::new(self.clone(), key);
        let mut version = None;
        loop {
            let changes = watch.next().await?;
            // The watch also reports longer keys.
            if let Some(change) = changes.into_iter().find(|change| change.key == key) {
                version = change.value.map(|value| value.version);
            }
            if is_awaited(version) {
                return Ok(());
            }
        }
    }
}

impl Leadership {
    /// The version of the key; greater than the term of every earlier holder.
    pub const fn term(&self) -> u64 {
        self.fence.term
    }

    /// A store whose puts and deletes fail with [`Error::Fenced`] once the term is over.
    pub fn store(&self) -> Etcd {
        self.store.clone()
    }

    /// Returns when the term is over, or may be: the key has changed, or the lease could not be renewed in time.
    pub async fn lost(&self) {
        let term = self.term();
        let is_over = move |version: Option<u64>| version != Some(term);
        let key_changed = async {
            while self
                .store
                .wait_for_version(&self.fence.key, is_over)
                .await
                .is_err()
            {
                tokio::time::sleep(RETRY_DELAY).await;
            }
        };
        tokio::select! { () = self.lease.lost() => {}, () = key_changed => {} }
    }

    /// Ends the term now, so that another process need not wait for the lease to expire.
    ///
    /// # Errors
    /// If etcd stays away; then the lease expires by itself.
    pub async fn resign(self) -> Result<(), Error> {
        self.lease.revoke().await
    }
}
