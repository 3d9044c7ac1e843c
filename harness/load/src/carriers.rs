//! Counts how many connections and how many distinct rows of its data table each load used.

use std::sync::atomic::{AtomicU64, Ordering};

use tally_history::Carriers;

use crate::lane::Numbers;
use crate::outcome::Completed;
use crate::requests::BoundLoads;

#[derive(Debug)]
pub(crate) struct CarrierCounts {
    /// By load.
    counts: Vec<Counts>,
}

#[derive(Debug)]
struct Counts {
    /// The connections whose first request belonged to this load.
    connections: AtomicU64,
    /// A bit for each row that was used.
    used_row_bits: Vec<AtomicU64>,
}

impl CarrierCounts {
    pub(crate) fn new(loads: &BoundLoads) -> Self {
        let counts = loads.loads.iter().map(|load| Counts {
            connections: AtomicU64::new(0),
            used_row_bits: (0..load.rows.count().div_ceil(64))
                .map(|_| AtomicU64::new(0))
                .collect(),
        });
        Self {
            counts: counts.collect(),
        }
    }

    pub(crate) fn add(&self, loads: &BoundLoads, completed: &Completed) {
        let Completed { position, record, .. } = completed;
        let counts = &self.counts[usize::from(position.load)];
        if completed.new_connections > 0 {
            counts
                .connections
                .fetch_add(completed.new_connections.into(), Ordering::Relaxed);
        }

        let load = loads.load(position.load);
        // With a login, each user takes a row. Otherwise each request or iteration does, once it is sent.
        let row_owner = if load.has_login() {
            record.done.iteration.map(|iteration| iteration.user)
        } else {
            let was_sent = record.done.timing.sent.is_some();
            was_sent.then_some(position.ordinal)
        };
        if let Some(row) = row_owner.and_then(|row_owner| load.rows.index(row_owner.into())) {
            counts.used_row_bits[row / 64].fetch_or(1 << (row % 64), Ordering::Relaxed);
        }
    }

    /// The counts of each load. If `has_driver`, an external program opens the connections, so their number is unknown.
    pub(crate) fn totals(
        &self,
        loads: &BoundLoads,
        numbers: &Numbers<'_>,
        has_driver: bool,
    ) -> Vec<Carriers> {
        let counts_by_load = || (0..).zip(&self.counts);
        let totals = counts_by_load().map(|(index, counts)| {
            // Loads that share a pool each report all of its connections.
            let sharing = counts_by_load().filter(|(other, _)| numbers.share_connections(index, *other));
            let connections = sharing.map(|(_, counts)| counts.connections.load(Ordering::Relaxed));
            let used = counts
                .used_row_bits
                .iter()
                .map(|bits| bits.load(Ordering::Relaxed).count_ones());
            Carriers {
                load: loads.load(index).name.clone(),
                connections: (!has_driver).then(|| connections.sum()),
                rows: loads.load(index).rows.count() as u64,
                rows_used: used.map(u64::from).sum(),
            }
        });
        totals.collect()
    }
}
