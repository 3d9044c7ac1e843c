//! Reports which sites of a program `tally hunt` has struck. It also points out files that were never synced, and a load
//! that caused no compaction.

use std::collections::BTreeSet;
use std::fmt;

use serde::Serialize;
use tally_core::{DiskCall, Moment};
use tally_disk::{MAX_SITES, Site, SiteStats};

/// How many entries of a list the terminal shows.
const MAX_SHOWN: usize = 12;

#[derive(Debug, Default, Serialize)]
pub(super) struct SiteCoverage {
    program: String,
    struck: Vec<Site>,
    not_struck: Vec<Site>,
    /// The combinations of a site with a crash state or an error.
    pub(super) strikes_possible: usize,
    pub(super) strikes_tried: usize,
    /// Whether the program has more sites than can be recorded.
    #[serde(rename = "truncated")]
    is_truncated: bool,
    /// Whether a file was renamed, removed or truncated under load.
    saw_compaction: bool,
    /// The files that were written, and never synced under that name.
    never_synced: Vec<String>,
}

impl SiteCoverage {
    pub(super) fn of(program: &str, sites: &[(&Site, &SiteStats)]) -> Self {
        let mut coverage = Self {
            program: program.to_owned(),
            ..Self::default()
        };
        for &(site, stats) in sites {
            let list = if stats.is_struck {
                &mut coverage.struck
            } else {
                &mut coverage.not_struck
            };
            list.push(site.clone());

            let frees_space = matches!(site.on, DiskCall::Rename | DiskCall::Remove | DiskCall::Truncate);
            coverage.saw_compaction |= frees_space && site.during == Moment::Load;
        }

        let [written, synced] = [DiskCall::Write, DiskCall::Sync].map(|call| {
            let sites = sites.iter().filter(|(site, _)| site.on == call);
            sites.map(|(site, _)| site.file.clone()).collect::<BTreeSet<_>>()
        });
        coverage.never_synced = written.difference(&synced).cloned().collect();
        coverage
    }

    /// Notes that some sites were not recorded. Any sync may be among them, so no file is reported as never synced.
    pub(super) fn mark_truncated(&mut self) {
        self.is_truncated = true;
        self.never_synced.clear();
    }
}

fn write_list(f: &mut fmt::Formatter<'_>, label: &str, items: &[impl fmt::Display]) -> fmt::Result {
    for (index, item) in items.iter().take(MAX_SHOWN).enumerate() {
        write!(f, "\n  {:<20}{item}", if index == 0 { label } else { "" })?;
    }
    if items.len() > MAX_SHOWN {
        write!(
            f,
            "\n  {:<20}and {} more, which --json lists",
            "",
            items.len() - MAX_SHOWN
        )?;
    }
    Ok(())
}

impl fmt::Display for SiteCoverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "struck {} of {} sites of `{}`, with {} of {} crashes and errors",
            self.struck.len(),
            self.struck.len() + self.not_struck.len(),
            self.program,
            self.strikes_tried,
            self.strikes_possible
        )?;
        write_list(f, "not struck", &self.not_struck)?;
        write_list(f, "never synced", &self.never_synced)?;

        if self.is_truncated {
            write!(f, "\n  it has more sites than the {MAX_SITES} that are recorded")?;
        }
        if !self.saw_compaction {
            f.write_str("\n  no compaction was seen: nothing was renamed, removed or truncated under load. Write more, or lower the program's threshold")?;
        }
        Ok(())
    }
}
