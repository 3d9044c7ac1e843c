//! [`Etcd`] as a metadata store: compare-and-put as a transaction on the modification revision.

use tally_model::{Precondition, Put, Space, Versioned};
use tally_ports::MetadataStore;

use crate::api::compare::{CompareResult, CompareTarget, TargetUnion};
use crate::api::request_op::Request;
use crate::api::response_op::Response;
use crate::api::{
    Compare, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, ResponseOp, TxnRequest, TxnResponse,
};
use crate::etcd::{ConditionalWrite, revision_of};
use crate::group_commit::MAX_GROUPED_BYTES;
use crate::range::versioned;
use crate::{Error, Etcd, EtcdWatch, Lease};

impl MetadataStore for Etcd {
    type Error = Error;
    type Watch = EtcdWatch;

    async fn get(&self, key: &str) -> Result<Option<Versioned>, Error> {
        let mut kv = self.kv();
        let response = self
            .call_with_timeout("get", kv.range(self.key_range(key)))
            .await?;
        Ok(response.kvs.first().and_then(versioned))
    }

    async fn list(&self, prefix: &str, limit: usize) -> Result<Vec<(String, Versioned)>, Error> {
        Ok(self.snapshot(prefix, limit).await?.keys)
    }

    async fn put(&self, key: &str, value: String, when: Precondition) -> Result<Put, Error> {
        let bytes = value.len();
        let put = self.write(key, value, when, None).await?;
        self.compensate_for_size(bytes, &put).await;
        Ok(put)
    }

    async fn delete(&self, key: &str, when: Precondition) -> Result<bool, Error> {
        match when {
            Precondition::Any => self.delete_any_version(key).await.map(|()| true),
            // Nothing is deleted: either the key is missing, or the precondition fails.
            Precondition::Absent => Ok(self.get(key).await?.is_none()),
            Precondition::Version(version) => match self.delete_version(key, version).await {
                Err(Error::Full { .. }) => self.delete_version_while_full(key, version).await,
                result => result,
            },
        }
    }

    async fn watch(&self, prefix: &str) -> Result<EtcdWatch, Error> {
        Ok(EtcdWatch::new(self.clone(), prefix))
    }

    async fn follow(&self, prefix: &str) -> Result<EtcdWatch, Error> {
        Ok(EtcdWatch::without_lists(self.clone(), prefix))
    }

    async fn space(&self) -> Result<Option<Space>, Error> {
        Ok(Some(self.usage().await?.space))
    }
}

impl Etcd {
    /// Like `put`; the key is deleted when the lease ends.
    ///
    /// # Errors
    /// If the call to etcd fails; not transient if the lease has ended.
    pub async fn put_leased(
        &self,
        key: &str,
        value: String,
        when: Precondition,
        lease: &Lease,
    ) -> Result<Put, Error> {
        self.write(key, value, when, Some(lease.id())).await
    }

    async fn write(
        &self,
        key: &str,
        value: String,
        when: Precondition,
        lease: Option<i64>,
    ) -> Result<Put, Error> {
        let can_be_grouped = when == Precondition::Absent && value.len() <= MAX_GROUPED_BYTES;
        let request = PutRequest {
            key: self.key(key).into_bytes(),
            value: value.into_bytes(),
            // To etcd, 0 means no lease.
            lease: lease.unwrap_or(0),
        };
        let expected_version = match when {
            Precondition::Any if self.0.fence.is_some() => {
                let txn = unconditional(Request::RequestPut(request));
                return revision_of(self.transact("put", txn).await?.header).map(Put::Written);
            }
            Precondition::Any => {
                let mut kv = self.kv();
                let response = self.call_with_timeout("put", kv.put(request)).await?;
                return revision_of(response.header).map(Put::Written);
            }
            // A key that does not exist has the modification revision 0.
            Precondition::Absent => 0,
            Precondition::Version(version) => version,
        };
        let write = ConditionalWrite {
            condition: self.version_equals(key, expected_version),
            operation: operation(Request::RequestPut(request)),
        };
        if can_be_grouped && let Some(revision) = self.try_in_group(write.clone()).await? {
            return Ok(Put::Written(revision));
        }

        let txn = TxnRequest {
            compare: vec![write.condition],
            success: vec![write.operation],
            failure: vec![operation(Request::RequestRange(self.key_range(key)))],
        };
        let mut response = self.transact("put", txn).await?;
        if response.succeeded {
            return revision_of(response.header).map(Put::Written);
        }
        Ok(Put::Refused(response.responses.pop().and_then(value_read)))
    }

    async fn delete_any_version(&self, key: &str) -> Result<(), Error> {
        let request = self.key_deletion(key);
        if self.0.fence.is_some() {
            let txn = unconditional(Request::RequestDeleteRange(request));
            return self.transact("delete", txn).await.map(drop);
        }
        let mut kv = self.kv();
        self.call_with_timeout("delete", kv.delete_range(request)).await?;
        Ok(())
    }

    async fn delete_version(&self, key: &str, version: u64) -> Result<bool, Error> {
        let write = ConditionalWrite {
            condition: self.version_equals(key, version),
            operation: operation(Request::RequestDeleteRange(self.key_deletion(key))),
        };
        if self.try_in_group(write.clone()).await?.is_some() {
            return Ok(true);
        }
        // The group may have failed because of another write, so this one is repeated alone.
        let txn = TxnRequest {
            compare: vec![write.condition],
            success: vec![write.operation],
            failure: Vec::new(),
        };
        Ok(self.transact("delete", txn).await?.succeeded)
    }

    /// Above its quota etcd 3.4 refuses every transaction, even one that only deletes, so nothing could ever make room. A read
    /// and a plain delete take its place: no put can come between them until etcd has been defragmented.
    async fn delete_version_while_full(&self, key: &str, version: u64) -> Result<bool, Error> {
        let stored = self.get(key).await?;
        let has_version = stored.is_some_and(|stored| stored.version == version);
        if has_version {
            self.delete_any_version(key).await?;
        }
        Ok(has_version)
    }

    /// Runs a transaction, with the fence as a further condition.
    pub(crate) async fn transact(
        &self,
        call: &'static str,
        mut txn: TxnRequest,
    ) -> Result<TxnResponse, Error> {
        if let Some(fence) = &self.0.fence {
            txn.compare.push(self.version_equals(&fence.key, fence.term));
            // etcd does not say which condition failed.
            let read_fence = Request::RequestRange(self.key_range(&fence.key));
            txn.failure.push(operation(read_fence));
        }
        let mut kv = self.kv();
        let mut response = self.call_with_timeout(call, kv.txn(txn)).await?;

        if let Some(fence) = &self.0.fence
            && !response.succeeded
        {
            let term = fence.term;
            let holder = response.responses.pop().and_then(value_read);
            if holder.is_none_or(|holder| holder.version != term) {
                return Err(Error::Fenced { call, term });
            }
        }
        Ok(response)
    }

    fn key_deletion(&self, key: &str) -> DeleteRangeRequest {
        DeleteRangeRequest {
            key: self.key(key).into_bytes(),
            range_end: Vec::new(),
        }
    }

    fn key_range(&self, key: &str) -> RangeRequest {
        RangeRequest {
            key: self.key(key).into_bytes(),
            ..RangeRequest::default()
        }
    }

    /// The condition that a key has a version; 0 for none.
    fn version_equals(&self, key: &str, version: u64) -> Compare {
        // No revision is that large, so a version that etcd never gave out matches no key.
        let revision = i64::try_from(version).unwrap_or(i64::MAX);
        Compare {
            result: CompareResult::Equal.into(),
            target: CompareTarget::Mod.into(),
            key: self.key(key).into_bytes(),
            target_union: Some(TargetUnion::ModRevision(revision)),
        }
    }
}

fn operation(request: Request) -> RequestOp {
    RequestOp {
        request: Some(request),
    }
}

/// A transaction of one operation, to which only a fence adds a condition.
fn unconditional(request: Request) -> TxnRequest {
    TxnRequest {
        success: vec![operation(request)],
        ..TxnRequest::default()
    }
}

/// The value that a read within a transaction found.
fn value_read(read: ResponseOp) -> Option<Versioned> {
    match read.response? {
        Response::ResponseRange(range) => range.kvs.first().and_then(versioned),
        Response::ResponsePut(_) | Response::ResponseDeleteRange(_) => None,
    }
}
