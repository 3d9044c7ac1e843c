//! Counts the distinct things that a program does to its disk.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Instant;

use serde::{Deserialize, Serialize};
use tally_core::{DiskCall, Moment};

use crate::pattern::generalize;

/// The most sites in a table.
pub const MAX_SITES: usize = 512;
/// The most times that are kept for a site.
const MAX_TIMES: usize = 32;
/// Calls within this many milliseconds are one occurrence.
const BURST: u64 = 50;

/// One type of call, for one family of files, at one moment of a program's life.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Site {
    /// The moment.
    pub during: Moment,
    /// The call.
    pub on: DiskCall,
    /// The pattern of its paths.
    pub file: String,
}

/// What was seen at a site.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SiteStats {
    /// How often it was reached.
    pub calls: u64,
    /// Its first occurrences before any restart, in milliseconds since the load began.
    pub times: Vec<u64>,
    /// The most directory operations that a journal could have lost there.
    pub pending_names: u64,
    /// The most values of `tear` that differ there: the boundaries within a write, or the pages of a sync.
    #[serde(default)]
    pub tears: usize,
    /// Whether a crash or an error was aimed at it, and hit.
    pub is_struck: bool,
}

/// The sites of one disk.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SiteTable {
    /// At most [`MAX_SITES`].
    pub sites: Vec<(Site, SiteStats)>,
    /// Whether there were more.
    pub is_truncated: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Sites {
    /// None while no fault can strike, as during `setup`.
    pub(crate) moment: Option<Moment>,
    /// A call has failed since the program started. What it does now would not recur without that error.
    pub(crate) has_failed: bool,
    /// When the load began, until the first restart.
    origin: Option<Instant>,
    table: BTreeMap<Site, SiteStats>,
    is_truncated: bool,
}

impl Sites {
    pub(crate) fn enter(&mut self, moment: Option<Moment>) {
        self.origin = (self.moment.is_none() && moment == Some(Moment::Load)).then(Instant::now);
        self.has_failed &= moment != Some(Moment::Recovery);
        self.moment = moment;
    }

    pub(crate) fn count(
        &mut self,
        on: DiskCall,
        path: &str,
        pending_names: u64,
        tears: usize,
        is_struck: bool,
    ) {
        let Some(during) = self.moment.filter(|_| !self.has_failed) else {
            return;
        };
        let site = Site {
            during,
            on,
            file: generalize(path),
        };
        if self.table.len() >= MAX_SITES && !self.table.contains_key(&site) {
            self.is_truncated = true;
            return;
        }

        let stats = self.table.entry(site).or_default();
        stats.calls += 1;
        stats.pending_names = stats.pending_names.max(pending_names);
        stats.tears = stats.tears.max(tears);
        stats.is_struck |= is_struck;

        if let Some(origin) = self.origin.filter(|_| stats.times.len() < MAX_TIMES) {
            let now = origin.elapsed().as_millis() as u64;
            if stats.times.last().is_none_or(|last| now >= last + BURST) {
                stats.times.push(now);
            }
        }
    }

    pub(crate) fn table(&self) -> SiteTable {
        SiteTable {
            sites: self.table.clone().into_iter().collect(),
            is_truncated: self.is_truncated,
        }
    }
}

impl fmt::Display for Site {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}{}", self.on.name(), self.file, self.during.suffix())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_table_says_so_and_still_counts_its_sites() {
        let mut sites = Sites::default();
        sites.enter(Some(Moment::Load));
        for length in (1..=MAX_SITES + 1).chain([1]) {
            sites.count(DiskCall::Write, &"x".repeat(length), 0, 0, false);
        }

        let table = sites.table();
        assert!(table.is_truncated);
        assert_eq!((table.sites.len(), table.sites[0].1.calls), (MAX_SITES, 2));
    }
}
