//! Reading all keys with a prefix at one revision, page by page.

use tally_model::Versioned;

use crate::api::range_request::SortOrder;
use crate::api::{KeyValue, RangeRequest};
use crate::{Error, Etcd};

/// Keys per page; values are small, so a page is too.
const PAGE_SIZE: usize = 500;

/// The keys and values at one revision.
#[derive(Debug)]
pub(crate) struct Snapshot {
    pub(crate) revision: i64,
    pub(crate) keys: Vec<(String, Versioned)>,
}

impl Etcd {
    /// The first `limit` keys with a prefix, in order, all of one revision.
    pub(crate) async fn snapshot(&self, prefix: &str, limit: usize) -> Result<Snapshot, Error> {
        let prefix = self.key(prefix);
        let end = prefix_end(prefix.as_bytes());
        let mut from = prefix.into_bytes();
        let mut snapshot = Snapshot {
            revision: 0,
            keys: Vec::new(),
        };
        loop {
            let page_size = PAGE_SIZE.min(limit - snapshot.keys.len());
            if page_size == 0 {
                return Ok(snapshot);
            }
            // Revision 0 asks for the newest. Later pages use the revision that the first one was read at.
            let request = RangeRequest {
                key: from,
                range_end: end.clone(),
                limit: page_size as i64,
                revision: snapshot.revision,
                sort_order: SortOrder::Ascend.into(),
                keys_only: false,
            };
            let mut kv = self.kv();
            let response = self.call_with_timeout("range", kv.range(request)).await?;
            if snapshot.revision == 0 {
                snapshot.revision = response.header.map_or(0, |header| header.revision);
            }
            let keys = response.kvs.iter().filter_map(|kv| self.entry(kv));
            snapshot.keys.extend(keys);
            if !response.more {
                return Ok(snapshot);
            }
            let Some(last) = response.kvs.last() else {
                return Ok(snapshot);
            };
            // Appending a zero byte gives the smallest key after the last one.
            from = last.key.clone();
            from.push(0);
        }
    }

    /// A key of this platform and its value; data that is not UTF-8 was not written by us.
    pub(crate) fn entry(&self, kv: &KeyValue) -> Option<(String, Versioned)> {
        Some((self.strip_prefix(&kv.key)?.to_owned(), versioned(kv)?))
    }
}

/// A value and its version; `None` for one that is not text.
pub(crate) fn versioned(kv: &KeyValue) -> Option<Versioned> {
    Some(Versioned {
        value: std::str::from_utf8(&kv.value).ok()?.to_owned(),
        version: kv.mod_revision as u64,
    })
}

/// The first key after all those with a prefix: `ab` gives `ac`. If there is none, `[0]`, which etcd reads as "no end".
pub(crate) fn prefix_end(prefix: &[u8]) -> Vec<u8> {
    let mut end = prefix.to_vec();
    while let Some(last) = end.pop() {
        if last < u8::MAX {
            end.push(last + 1);
            return end;
        }
    }
    vec![0]
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The end of a range is above every key with the prefix, and at most the first key without it.
    #[test]
    fn ends_follow_their_prefix() {
        for (prefix, end) in [
            (&b"a/"[..], &b"a0"[..]),
            (b"a\xff", b"b"),
            (b"\xff\xff", b"\0"),
            (b"", b"\0"),
        ] {
            assert_eq!(prefix_end(prefix), end, "{}", prefix.escape_ascii());
        }
    }
}
