//! Counts the distinct things that a program does to its disk, each of which is a site.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Instant;

use serde::{Deserialize, Serialize};
use tally_core::{DiskCall, Moment};

use crate::pattern::ends_with;
use crate::temporary::TemporaryNames;

/// The most sites in a table.
pub const MAX_SITES: usize = 512;
/// The most times that are kept for a site.
const MAX_TIMES: usize = 32;
/// Calls within this many milliseconds are one occurrence.
const BURST_MILLIS: u64 = 50;

/// One type of call, for one family of files, at one moment of a program's life.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Site {
    /// The phase of the program's life, such as the load or the recovery.
    pub during: Moment,
    /// The call.
    pub on: DiskCall,
    /// The pattern of its paths.
    pub file: String,
}

impl Site {
    /// Whether this site's pattern covers `other`, which has a single temporary name. A pattern is learned from three
    /// names, so a run that ends sooner reports each name as a site of its own.
    pub fn includes(&self, other: &Self) -> bool {
        // A bare `*` would include every file of its directory.
        let is_name_pattern = self.file.contains('*') && !self.file.ends_with("/*");
        is_name_pattern
            && (self.during, self.on) == (other.during, other.on)
            && ends_with(&other.file, &self.file)
    }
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
    /// The most ways in which a power loss could tear a call there: the boundaries within a write, or the pages of a
    /// sync.
    #[serde(default)]
    pub tears: usize,
    /// Whether a crash or an error was aimed at it, and hit.
    pub is_struck: bool,
}

impl SiteStats {
    fn merge(&mut self, other: Self) {
        self.calls += other.calls;
        self.pending_names = self.pending_names.max(other.pending_names);
        self.tears = self.tears.max(other.tears);
        self.is_struck |= other.is_struck;

        self.times.extend(other.times);
        self.times.sort_unstable();
        self.times
            .dedup_by(|later, earlier| *later < *earlier + BURST_MILLIS);
        self.times.truncate(MAX_TIMES);
    }
}

/// The sites of one disk.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SiteTable {
    /// At most [`MAX_SITES`].
    pub sites: Vec<(Site, SiteStats)>,
    /// Whether there were more.
    pub is_truncated: bool,
}

/// Collects the sites of a disk while its program runs.
#[derive(Debug, Default)]
pub(crate) struct Sites {
    /// The current phase of the program's life; `None` while no fault can strike, as during `setup`.
    pub(crate) moment: Option<Moment>,
    /// A call has failed since the program started. What it does now would not recur without that error.
    pub(crate) has_failed: bool,
    /// When the load began, until the first restart.
    load_start: Option<Instant>,
    table: BTreeMap<Site, SiteStats>,
    temporary: TemporaryNames,
    is_truncated: bool,
}

impl Sites {
    pub(crate) fn enter(&mut self, moment: Option<Moment>) {
        let load_begins = self.moment.is_none() && moment == Some(Moment::Load);
        self.load_start = load_begins.then(Instant::now);
        // A restarted program has not met any error yet.
        if moment == Some(Moment::Recovery) {
            self.has_failed = false;
        }
        self.moment = moment;
    }

    /// Counts a call at its site. The last three arguments update the [`SiteStats`] fields of the same names.
    pub(crate) fn count_call(
        &mut self,
        on: DiskCall,
        path: &str,
        pending_names: u64,
        tears: usize,
        is_struck: bool,
    ) {
        if self.has_failed {
            return;
        }
        let Some(during) = self.moment else {
            return;
        };
        let site = Site {
            during,
            on,
            file: self.temporary.pattern(path),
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

        if let Some(load_start) = self.load_start
            && stats.times.len() < MAX_TIMES
        {
            let now = load_start.elapsed().as_millis() as u64;
            if stats.times.last().is_none_or(|last| now >= last + BURST_MILLIS) {
                stats.times.push(now);
            }
        }
    }

    /// Notes that `path` was removed or renamed. If that reveals a pattern of temporary names, the sites of those
    /// names are merged.
    pub(crate) fn note_name_removed(&mut self, path: &str) {
        let Some((pattern, replaced)) = self.temporary.retire(path) else {
            return;
        };
        let is_replaced = |site: &Site, _: &mut SiteStats| replaced.contains(&site.file);
        for (site, stats) in self.table.extract_if(.., is_replaced).collect::<Vec<_>>() {
            let file = pattern.clone();
            self.table.entry(Site { file, ..site }).or_default().merge(stats);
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
    use rand::SeedableRng as _;
    use rand::seq::IndexedRandom as _;

    use super::*;
    use crate::pattern::selects;

    /// The sites of a program that writes each of these files, and then removes it.
    fn sites_of(paths: &[String]) -> Vec<(Site, SiteStats)> {
        let mut sites = Sites::default();
        sites.enter(Some(Moment::Load));
        for path in paths {
            sites.count_call(DiskCall::Write, path, 0, 0, false);
            sites.note_name_removed(path);
        }
        sites.table().sites
    }

    #[test]
    fn a_thousand_temporary_names_make_few_sites_and_the_busiest_selects_them() {
        const PYTHON: &str = "abcdefghijklmnopqrstuvwxyz0123456789_";
        const MKSTEMP: &str = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789";
        let mut random = rand_chacha::ChaCha8Rng::seed_from_u64(1);
        for (template, alphabet, length) in [
            ("tmp{}", PYTHON, 8),
            ("tmp{}.json", PYTHON, 8),
            ("state.{}.tmp", PYTHON, 8),
            ("blobs/snapshot{}", PYTHON, 8),
            ("{}.part", PYTHON, 8),
            ("db{}.new", MKSTEMP, 6),
            ("upload-{}", MKSTEMP, 6),
            (".log.{}~", "abcdefghijklmnopqrstuvwxyz", 10),
        ] {
            let mut letter = || *alphabet.as_bytes().choose(&mut random).unwrap() as char;
            let mut path = || template.replace("{}", &(0..length).map(|_| letter()).collect::<String>());
            let paths: Vec<_> = (0..1_000).map(|_| path()).collect();

            let sites = sites_of(&paths);
            let (busiest, stats) = sites.iter().max_by_key(|(_, stats)| stats.calls).unwrap();
            assert!(sites.len() <= 2 && stats.calls > 800, "{template}: {sites:?}");
            let selected = paths.iter().filter(|path| selects(Some(&busiest.file), path));
            assert!(selected.count() as u64 >= stats.calls, "{template}: {busiest}");
        }
    }

    #[test]
    fn fixed_and_numbered_names_keep_their_own_sites() {
        for paths in [
            ["000004.log", "000009.sst", "000011.tmp"],
            ["_7.fdt", "_7.fdx", "_7.nvm"],
            ["db-journal", "db-wal", "db-shm"],
        ] {
            assert_eq!(sites_of(&paths.map(str::to_owned)).len(), 3, "{paths:?}");
        }
    }

    #[test]
    fn a_learned_site_includes_that_of_a_single_temporary_name() {
        let site = |paths: &[&str]| {
            let paths: Vec<_> = paths.iter().map(|path| format!("state.{path}")).collect();
            sites_of(&paths).remove(0).0
        };
        let learned = site(&["qwzrtplk.tmp", "a_8dkeiw.tmp", "mnbv_cxz.tmp"]);
        assert_eq!(learned.file, "./state.*.tmp");
        assert!(learned.includes(&site(&["pl_ok4ij.tmp"])) && !learned.includes(&site(&["json"])));
    }

    #[test]
    fn a_full_table_says_so_and_still_counts_its_sites() {
        let mut sites = Sites::default();
        sites.enter(Some(Moment::Load));
        for length in (1..=MAX_SITES + 1).chain([1]) {
            sites.count_call(DiskCall::Write, &"x".repeat(length), 0, 0, false);
        }

        let table = sites.table();
        assert!(table.is_truncated);
        assert_eq!((table.sites.len(), table.sites[0].1.calls), (MAX_SITES, 2));
    }
}
