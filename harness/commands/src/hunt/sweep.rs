//! The sweep records the disk calls of each program, tries a few fixed combinations of faults, and then strikes every
//! site, the rarest first. This file chooses the next run.
//!
//! Times are in milliseconds, except in fault records, which have nanoseconds.

use std::collections::{BTreeMap, VecDeque};

use tally_config::Experiment;
use tally_disk::{MAX_SITES, Site};
use tally_history::FaultRecord;

use super::aim::{Aim, Block, TimeAllowance};
use super::allowed::{Allowed, DISK_FAIL, DISK_FULL, KILL, STOP};
use super::case::Case;
use super::progress::{Rank, SiteProgress};
use super::restarts::restart_times;
use super::runner::Run;
use super::sites::SiteCoverage;
use super::strikes;

/// The runs before the first site. An error comes first in its run, long before a compaction could repair its damage.
const OPENING_RUNS: [&[Goal]; 4] = [
    &[Goal::Observe],
    &[Goal::Chain(&[STOP])],
    &[Goal::Chain(&[DISK_FAIL]), Goal::Chain(&[KILL])],
    &[Goal::Chain(&[DISK_FULL]), Goal::Chain(&[DISK_FULL, STOP])],
];
/// The milliseconds for a restart, until one has been seen.
const DEFAULT_RESTART: u64 = 1000;
/// The time for a restart is the median of this many of the latest.
const RESTART_SAMPLES: usize = 9;
/// The least time for which the verdict excuses errors, in milliseconds.
const MIN_DEADLINE: u64 = 10_000;
/// Between two faults, the load gets time for this many requests.
const GAP_REQUESTS: u64 = 3;
/// The limits of that time, in milliseconds.
const MIN_GAP: u64 = 150;
const MAX_GAP: u64 = 3000;
/// The most sites that one run strikes.
const MAX_GOALS: usize = 16;

/// One thing that a run is meant to test.
#[derive(Clone, Debug)]
enum Goal {
    /// Records the sites under undisturbed load and during one restart.
    Observe,
    /// Injects faults of these kinds without aiming at a site. The second begins while the first is active.
    Chain(&'static [&'static str]),
    Strike(Site),
}

/// One run of the sweep.
#[derive(Clone, Debug)]
pub(super) struct Attempt {
    /// An index into the sweep's `programs`.
    program: usize,
    /// In the order of their faults.
    goals: Vec<Goal>,
    allowance: TimeAllowance,
    /// Set for a repetition, so that it draws the same crash state.
    seed: Option<u64>,
}

impl Attempt {
    /// Whether it is repeated with more time if it cannot be checked.
    pub(super) fn is_provisional(&self) -> bool {
        self.allowance == TimeAllowance::Brief
    }
}

/// A site that the next run could strike.
struct DueSite<'a> {
    rank: Rank,
    /// An index into the sweep's `programs`.
    program: usize,
    site: &'a Site,
    progress: &'a SiteProgress,
}

/// What the sweep has learned about one program. The nodes of a cluster count as one program.
struct Program {
    allowed: Allowed,
    sites: BTreeMap<Site, SiteProgress>,
    /// Whether the program has more sites than can be recorded.
    is_truncated: bool,
    /// How long the latest restarts took, newest first.
    restarts: VecDeque<u64>,
}

pub(super) struct Sweep<'a> {
    original: &'a Case,
    /// How long errors are excused after a fault.
    deadline: u64,
    ready_timeout: u64,
    /// The time between two faults: the shortest in which any run so far had [`GAP_REQUESTS`] requests accepted, on average.
    gap: Option<u64>,
    programs: Vec<Program>,
    /// The opening runs and repetitions, which are run before the next site is chosen.
    queue: VecDeque<Attempt>,
}

impl<'a> Sweep<'a> {
    pub(super) fn new(original: &'a Case, experiment: &Experiment, allowed: Vec<Allowed>) -> Self {
        let mut queue = VecDeque::new();
        for goals in OPENING_RUNS {
            queue.extend((0..allowed.len()).map(|program| Attempt {
                program,
                goals: goals.to_vec(),
                allowance: TimeAllowance::Brief,
                seed: None,
            }));
        }

        let programs = allowed.into_iter().map(|allowed| Program {
            allowed,
            sites: BTreeMap::new(),
            is_truncated: false,
            restarts: VecDeque::new(),
        });
        Self {
            original,
            deadline: (experiment.phases.drain.as_millis() as u64).max(MIN_DEADLINE),
            ready_timeout: experiment
                .service()
                .map_or(0, |service| service.ready_timeout.as_millis() as u64),
            gap: None,
            programs: programs.collect(),
            queue,
        }
    }

    /// Whether the next run observes, tries a chain, or repeats the last one.
    pub(super) fn is_urgent(&self) -> bool {
        !self.queue.is_empty()
    }

    /// The next run; none if there is nothing to aim at.
    pub(super) fn next(&mut self, seed: u64) -> Option<(Case, Attempt)> {
        while let Some(attempt) = self.queue.pop_front() {
            if let Some(case) = self.case(&attempt, seed) {
                return Some((case, attempt));
            }
        }

        let attempt = self.next_sites()?;
        Some((self.case(&attempt, seed)?, attempt))
    }

    /// The sites that are due, as many as fit into the length of the file's own run. They share the cost of a start.
    fn next_sites(&self) -> Option<Attempt> {
        let mut due = Vec::new();
        for (index, Program { sites, allowed, .. }) in self.programs.iter().enumerate() {
            for (site, progress) in sites {
                due.extend(progress.rank(site, allowed).map(|rank| DueSite {
                    rank,
                    program: index,
                    site,
                    progress,
                }));
            }
        }
        due.sort_by_key(|entry| entry.rank);
        let &DueSite {
            rank: best_rank,
            program,
            ..
        } = due.first()?;
        // A run tests one program, and only sites that are at most one turn behind the best.
        due.retain(|entry| entry.program == program && entry.rank.turn <= best_rank.turn + 1);

        // Some sites can be struck only before any other fault. A run has room for one of these, and begins with it.
        let aim = self.aim(program, TimeAllowance::Brief, 0);
        let needing_fresh_start = due
            .iter()
            .position(|entry| aim.strike(entry.site, entry.progress, Some(0)).is_none());
        let DueSite { site, progress, .. } = due.remove(needing_fresh_start.unwrap_or(0));
        let mut attempt = Attempt {
            program,
            goals: vec![Goal::Strike(site.clone())],
            allowance: TimeAllowance::Brief,
            seed: None,
        };
        // Every other attempt at a site that keeps being missed gets a run of its own, with more time.
        if progress.is_hard_to_hit() && progress.consecutive_misses % 2 == 1 {
            attempt.allowance = TimeAllowance::Ample;
            return Some(attempt);
        }

        let mut recovered = aim.strike(site, progress, None)?.recovered_at;
        for DueSite { site, progress, .. } in due {
            if let Some(block) = aim.strike(site, progress, Some(recovered)) {
                attempt.goals.push(Goal::Strike(site.clone()));
                recovered = block.recovered_at;
                if recovered >= self.original.measure || attempt.goals.len() == MAX_GOALS {
                    break;
                }
            }
        }
        Some(attempt)
    }

    fn aim(&self, program: usize, allowance: TimeAllowance, seed: u64) -> Aim<'_> {
        let program = &self.programs[program];
        let mut restarts = Vec::from(program.restarts.clone());
        restarts.sort_unstable();

        Aim {
            original: self.original,
            allowed: &program.allowed,
            seed,
            restart_time: restarts
                .get(restarts.len() / 2)
                .copied()
                .unwrap_or(DEFAULT_RESTART),
            time_for_writes: self.gap.unwrap_or(MIN_GAP),
            recovery_deadline: self.deadline,
            ready_timeout: self.ready_timeout,
            allowance,
        }
    }

    fn case(&self, attempt: &Attempt, seed: u64) -> Option<Case> {
        let program = &self.programs[attempt.program];
        let aim = self.aim(attempt.program, attempt.allowance, attempt.seed.unwrap_or(seed));
        let mut blocks: Vec<Block> = Vec::new();
        let mut parts = Vec::new();

        for goal in &attempt.goals {
            let earlier_faults = blocks.iter().map(|block| block.faults.len()).sum();
            let after = blocks.last().map(|block| block.recovered_at);
            let Some(block) = program.block(&aim, goal, after, earlier_faults) else {
                continue;
            };

            // Shrinking tries each block alone: at the start of a run, and also at its present time, because the block may
            // need the data that the load has written by then.
            let block_at_start = program.block(&aim, goal, None, earlier_faults);
            parts.extend(
                block_at_start
                    .into_iter()
                    .chain([block.clone()])
                    .map(|alone| aim.case(&[alone])),
            );
            blocks.push(block);
        }

        let mut case = aim.case(&blocks);
        if blocks.len() > 1 {
            case.parts = parts;
        }
        (!blocks.is_empty()).then_some(case)
    }

    /// Takes in the sites and restarts of any run, aimed or not.
    pub(super) fn observe(&mut self, case: &Case, run: &Run) {
        let accepted = run.trial.correctness.as_ref().map_or(0, |found| found.accepted);
        if let Some(gap) = (GAP_REQUESTS * (case.warmup + case.measure)).checked_div(accepted) {
            self.gap = Some(gap.clamp(MIN_GAP, self.gap.unwrap_or(MAX_GAP)));
        }

        for program in &mut self.programs {
            program.add_sites(run);
            program.add_restarts(&run.trial.faults);
        }
    }

    /// Notes how an attempt with this seed went; `run` is none if it had no result.
    pub(super) fn conclude(&mut self, attempt: Attempt, seed: u64, run: Option<&Run>) {
        let is_restart_only = matches!(&attempt.goals[..], [Goal::Observe | Goal::Chain([STOP])]);
        if is_restart_only && let Some(run) = run {
            let sites = &mut self.programs[attempt.program].sites;
            for (site, _) in run.sites.values().flat_map(|table| &table.sites) {
                if let Some(progress) = sites.get_mut(site) {
                    progress.is_reached_without_damage = true;
                }
            }
        }

        // The run may have been too short for the service to recover. If so, it is repeated with more time.
        let run_with_effect =
            run.filter(|run| run.trial.faults.iter().any(|fault| fault.effective.is_some()));
        let retry_allowance = run_with_effect.and_then(|run| match attempt.allowance {
            TimeAllowance::Brief if run.doubt.is_some() || run.ends_failing() => Some(TimeAllowance::Ample),
            TimeAllowance::Ample if run.ends_failing() => Some(TimeAllowance::PastDeadline),
            _ => None,
        });
        if let Some(allowance) = retry_allowance {
            return self.queue.push_front(Attempt {
                allowance,
                seed: Some(seed),
                ..attempt
            });
        }

        for goal in &attempt.goals {
            if let Goal::Strike(site) = goal
                && let Some(progress) = self.programs[attempt.program].sites.get_mut(site)
            {
                progress.record_attempt(run.is_some_and(|run| run.has_struck(site)));
            }
        }
    }

    pub(super) fn coverage(&self) -> Vec<SiteCoverage> {
        let observed = self.programs.iter().filter(|program| !program.sites.is_empty());
        observed.map(Program::coverage).collect()
    }
}

impl Program {
    /// The faults for a goal. Their numbers continue from `earlier_faults`, the count of faults before them in the run.
    fn block(&self, aim: &Aim<'_>, goal: &Goal, after: Option<u64>, earlier_faults: usize) -> Option<Block> {
        let mut block = match goal {
            Goal::Observe => aim.observation(),
            Goal::Chain(kinds) => aim.chain(kinds, after),
            Goal::Strike(site) => aim.strike(site, self.sites.get(site)?, after),
        }?;

        for (index, fault) in block.faults.iter_mut().enumerate() {
            fault.set_number(earlier_faults + index + 1);
        }
        Some(block)
    }

    fn add_sites(&mut self, run: &Run) {
        for table in self.allowed.nodes.iter().filter_map(|node| run.sites.get(node)) {
            self.is_truncated |= table.is_truncated;

            // A temporary file name is counted under a known pattern that covers it, such as `state.*.tmp`. Only patterns
            // from earlier tables apply, because the names within one table have been merged already.
            let earlier: Vec<Site> = self.sites.keys().cloned().collect();
            for (site, seen) in &table.sites {
                let site = match earlier.iter().find(|known| known.includes(site)) {
                    Some(pattern) if !self.sites.contains_key(site) => pattern,
                    _ => site,
                };
                if self.sites.len() >= MAX_SITES && !self.sites.contains_key(site) {
                    self.is_truncated = true;
                    continue;
                }

                let SiteProgress { stats, hits, .. } = self.sites.entry(site.clone()).or_default();
                stats.is_struck |= seen.is_struck && run.doubt.is_none();
                // These figures determine the list of strikes for a site, which must not change after the first strike.
                if *hits == 0 {
                    stats.calls = stats.calls.max(seen.calls);
                    stats.pending_names = stats.pending_names.max(seen.pending_names);
                    stats.tears = stats.tears.max(seen.tears);
                }
                if seen.times.len() > stats.times.len() {
                    stats.times.clone_from(&seen.times);
                }
            }
        }
    }

    fn add_restarts(&mut self, faults: &[FaultRecord]) {
        for time in restart_times(faults, &self.allowed.nodes) {
            self.restarts.push_front(time);
        }
        self.restarts.truncate(RESTART_SAMPLES);
    }

    fn coverage(&self) -> SiteCoverage {
        let sites = self.sites.iter().map(|(site, progress)| (site, &progress.stats));
        let mut coverage = SiteCoverage::of(&self.allowed.program, &sites.collect::<Vec<_>>());
        if self.is_truncated {
            coverage.mark_truncated();
        }

        for (site, progress) in &self.sites {
            let possible = strikes::faults_at(site, &progress.stats, &self.allowed).len();
            coverage.strikes_possible += possible;
            coverage.strikes_tried += progress.hits.min(possible);
        }
        coverage
    }
}
