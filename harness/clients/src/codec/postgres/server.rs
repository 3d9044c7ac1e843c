//! Facts about a database that its connections discover and share: whether it is behind a connection pooler such as
//! PgBouncer, and whether commits wait for a synchronous standby. Once found true, a fact is assumed for all nodes and
//! never reset.

use std::hash::{BuildHasher as _, RandomState};
use std::sync::atomic::{AtomicBool, Ordering};

#[derive(Debug, Default)]
pub(crate) struct Server {
    salt: RandomState,
    is_pooled: AtomicBool,
    was_standby_queried: AtomicBool,
    has_standby: AtomicBool,
}

impl Server {
    /// Asks whether commits wait for a synchronous standby. The result is empty if they do not.
    pub(super) const STANDBY_QUERY: &str = "SHOW synchronous_standby_names";

    /// A pooler shares sessions among clients, so a name must stand for one text only. The salt keeps out what earlier runs have
    /// left in those sessions, perhaps for another schema.
    pub(super) fn statement_name(&self, sql: &[u8]) -> String {
        // Two 64-bit hashes make a collision negligible.
        let [high, low] = [0_u8, 1].map(|half| self.salt.hash_one((half, sql)));
        format!("tally_{high:016x}{low:016x}")
    }

    /// Whether a prepared statement was lost, as behind a pooler that gives each transaction another session.
    pub(super) fn is_pooled(&self) -> bool {
        self.is_pooled.load(Ordering::Relaxed)
    }

    pub(super) fn set_pooled(&self) {
        self.is_pooled.store(true, Ordering::Relaxed);
    }

    /// Whether a new connection sends [`Self::STANDBY_QUERY`]. A cluster manager may change the setting at any time, so
    /// every connection asks until a standby is found. Behind a pooler the first answer has to do, because the query would
    /// make a connection's first request queue twice.
    pub(super) fn needs_standby_query(&self) -> bool {
        let is_settled =
            self.has_standby() || (self.is_pooled() && self.was_standby_queried.load(Ordering::Relaxed));
        !is_settled
    }

    pub(super) fn has_standby(&self) -> bool {
        self.has_standby.load(Ordering::Relaxed)
    }

    pub(super) fn record_standby_answer(&self, has_standby: bool) {
        self.has_standby.fetch_or(has_standby, Ordering::Relaxed);
        self.was_standby_queried.store(true, Ordering::Relaxed);
    }
}
