//! [`Etcd`] as a metadata store: compare-and-put as a transaction on the modification revision.

use tally_model::{Precondition, Put, Versioned};
use tally_ports::MetadataStore;

use crate::api::compare::{CompareResult, CompareTarget, TargetUnion};
use crate::api::request_op::Request;
use crate::api::response_op::Response;
use crate::api::{Compare, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest};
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
        let mut kv = self.kv();
        let request = DeleteRangeRequest {
            key: self.key(key).into_bytes(),
            range_end: Vec::new(),
        };
        match when {
            Precondition::Any => {
                self.call_with_timeout("delete", kv.delete_range(request)).await?;
                Ok(true)
            }
            // Nothing is deleted: either the key is missing, or the precondition fails.
            Precondition::Absent => Ok(self.get(key).await?.is_none()),
            Precondition::Version(version) => {
                let write = ConditionalWrite {
                    condition: self.version_equals(key, version),
                    operation: operation(Request::RequestDeleteRange(request)),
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
                Ok(self.call_with_timeout("delete", kv.txn(txn)).await?.succeeded)
            }
        }
    }

    async fn watch(&self, prefix: &str) -> Result<EtcdWatch, Error> {
        Ok(EtcdWatch::new(self.clone(), prefix))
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
        let mut kv = self.kv();
        let expected_version = match when {
            Precondition::Any => {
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
        let response = self.call_with_timeout("put", kv.txn(txn)).await?;
        if response.succeeded {
            return revision_of(response.header).map(Put::Written);
        }
        let current = response.responses.into_iter().find_map(|op| match op.response {
            Some(Response::ResponseRange(current)) => Some(current.kvs.first().and_then(versioned)),
            _ => None,
        });
        Ok(Put::Refused(current.flatten()))
    }

    /// The range request for one key.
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

/// One operation of a transaction.
fn operation(request: Request) -> RequestOp {
    RequestOp {
        request: Some(request),
    }
}
