//! Checks that every acknowledged write was found when it was read back.
//!
//! A miss proves a loss only if the check's `within` had passed and no later read found the write.
//!
//! A check that always passes proves nothing. So it also has to miss its negative control. The trial's
//! [rehearsal](tally_history::Rehearsal) records any other blind spots of the checks.

mod ledger;
mod uncovered;

use std::collections::{BTreeMap, BTreeSet};

use tally_history::{
    CheckCounts, CheckResult, Coverage, Doubt, Found, Line, Loss, Metric, Outcome, REHEARSAL, ReadBack,
    RequestRecord, Result, Step, TrialTime,
};

use crate::checker::{Checker, OpLines, Trial, step};
use crate::finding::{EXAMPLES, Example, Finding};
use crate::report::CheckReport;
use crate::restarts::ShieldedLosses;
use ledger::{Ledger, Read, Write};
use uncovered::Uncovered;

pub(crate) fn new(trial: &Trial<'_>) -> Result<Box<dyn Checker>> {
    Ok(Box::new(Durability {
        ledger: Ledger::new(trial.reader.directory()),
        uncovered: Uncovered::new(trial.reader.document(REHEARSAL)?),
        ..Durability::default()
    }))
}

/// The situation in the coverage that counts the writes of which no read could show a loss.
pub const REPLACED_WRITES: &str = "writes that were replaced or deleted before a read could find them";

#[derive(Debug, Default)]
struct Durability {
    ledger: Ledger,
    uncovered: Uncovered,
    writes: u64,
    /// By load: when its first write was acknowledged.
    first_acknowledged_by_load: BTreeMap<usize, TrialTime>,
    reads: u64,
    misses: u64,
    /// The reads that met an outage.
    unserved_reads: u64,
    /// The sets of faults that reads are attributed to, each with its index.
    suspects: BTreeMap<Vec<String>, u32>,
    /// The negative controls: read-backs of items that were never written, which a working check must miss.
    controls: Vec<ReadBack>,
    /// By load: successes whose status is no acknowledgement.
    unconfirmed: Vec<u64>,
    /// By load without steps: requests with an unknown outcome.
    unknown: BTreeMap<usize, u64>,
}

/// What one check's reads show of a write, from the best to the worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum State {
    Kept,
    Late,
    /// Late, although the check demands read-your-writes.
    Stale,
    /// No read was conclusive.
    Unread,
    Missed(Found),
}

/// A write's state, and the read that shows it.
#[derive(Clone, Copy, Debug)]
struct Verdict {
    id: u32,
    /// The node that acknowledged it.
    node: u16,
    state: State,
    read: Option<Read>,
    acknowledged: TrialTime,
    /// When it was last found before anything overwrote it.
    last_found_at: Option<TrialTime>,
}

impl Verdict {
    /// Judges a write by its worst state over all checks and nodes. `on_check` gets each of these states with the name
    /// of its check.
    fn judge(write: Write, reads: &[Read], trial: &Trial<'_>, mut on_check: impl FnMut(&str, State)) -> Self {
        let load = trial.contract.loads.get(usize::from(write.load));
        let checks = load.map_or(&[][..], |load| &load.read_backs);
        let node_count = |check: usize| checks.get(check).and_then(|check| check.nodes).unwrap_or(1);
        // A write whose load lists no checks is judged by the reads of check 0.
        let checks_and_nodes =
            (0..checks.len().max(1)).flat_map(|check| (0..node_count(check)).map(move |node| (check, node)));
        // A check that reads from every node skips the nodes that a fault removed for good.
        let is_retired = |node| tally_history::is_retired(&trial.faults, &trial.contract.nodes, node);
        let checks_and_nodes =
            checks_and_nodes.filter(|(check, node)| node_count(*check) == 1 || !is_retired(*node));

        let states = checks_and_nodes.map(|(check, node)| {
            // `reads` is sorted by check and node.
            let from = reads.partition_point(|read| (usize::from(read.check), read.node) < (check, node));
            let to = reads.partition_point(|read| (usize::from(read.check), read.node) <= (check, node));
            let needs_read_your_writes = checks.get(check).is_some_and(|check| check.read_your_writes);
            let (state, deciding_read) = judge_reads(&reads[from..to], needs_read_your_writes);
            if let Some(check) = checks.get(check) {
                on_check(&check.name, state);
            }
            (state, deciding_read)
        });

        // In a tie the first check counts, as later ones are not tried after it fails. `max_by_key` picks the last, hence `rev`.
        let worst = states.rev().max_by_key(|(state, _)| *state);
        let (state, read) = worst.unwrap_or((State::Unread, None));
        Self {
            id: write.id,
            node: write.node,
            state,
            read,
            acknowledged: write.acknowledged,
            last_found_at: reads
                .iter()
                .filter(|read| read.found == Found::Kept && !read.overwritten)
                .map(|read| read.at)
                .max(),
        }
    }
}

/// Judges the reads of one write by one check, which are in the order of time.
fn judge_reads(reads: &[Read], read_your_writes: bool) -> (State, Option<Read>) {
    let last_found = reads.iter().rposition(|read| read.found == Found::Kept);
    let later_reads = &reads[last_found.map_or(0, |last_found| last_found + 1)..];
    if let Some(proof) = later_reads
        .iter()
        .rfind(|read| read.found.is_miss() && !read.provisional)
    {
        return (State::Missed(proof.found), Some(*proof));
    }
    let first_miss = reads.iter().find(|read| read.found.is_miss()).copied();
    let is_found_by_final_read =
        later_reads.is_empty() && last_found.is_some_and(|last_found| !reads[last_found].early);
    if read_your_writes && first_miss.is_some() && last_found.is_some() {
        (State::Stale, first_miss)
    } else if !is_found_by_final_read {
        (State::Unread, later_reads.last().copied())
    } else if first_miss.is_some() {
        (State::Late, first_miss)
    } else {
        (State::Kept, None)
    }
}

/// The writes in one state: how many, and the first of them.
#[derive(Debug, Default)]
struct Group {
    count: u64,
    examples: Vec<Verdict>,
}

impl Checker for Durability {
    fn observe(&mut self, line: Line<'_>) {
        let RequestRecord { op, done } = match line {
            Line::Request(record) => record,
            Line::ReadBack(read) if !read.interrupted && read.streak == 0 => {
                return self.observe_read_back(read);
            }
            Line::ReadBack(_) | Line::Extra(_) | Line::Plugin(_) => return,
        };
        let load = usize::from(op.load);
        self.unconfirmed.resize(self.unconfirmed.len().max(load + 1), 0);
        self.unconfirmed[load] += u64::from(done.unconfirmed);
        if done.outcome == Outcome::Unknown && op.step.is_none() && !done.needs_read_back {
            *self.unknown.entry(load).or_default() += 1;
        }
        if done.needs_read_back {
            let acknowledged = done.timing.done.unwrap_or(op.intended);
            let first = self
                .first_acknowledged_by_load
                .entry(load)
                .or_insert(acknowledged);
            *first = acknowledged.min(*first);
            self.writes += 1;
            self.ledger.add_write(Write {
                id: op.id as u32,
                load: op.load,
                node: op.node.unwrap_or(u16::MAX),
                request_number: self.uncovered.assign_number(op),
                acknowledged,
            });
        }
    }

    fn finish(
        mut self: Box<Self>,
        trial: &Trial<'_>,
        report: &mut CheckReport,
    ) -> Result<Option<CheckResult>> {
        let is_promised = trial
            .contract
            .loads
            .iter()
            .any(|load| !load.read_backs.is_empty());
        if !is_promised && self.writes == 0 {
            return Ok(None);
        }

        let mut ledger = std::mem::take(&mut self.ledger);
        self.uncovered
            .learn_covered_requests(&mut ledger, &trial.contract);

        let (groups, replaced) = self.judge_writes(&mut ledger, trial, report);
        let violated = groups
            .keys()
            .any(|state| matches!(state, State::Missed(_) | State::Stale));
        let unread = report_groups(groups, trial, report)?;
        report.gaps.unread += unread.count;

        let examined = self.writes - unread.count;
        let metrics = [Metric::Lost, Metric::Wrong, Metric::Duplicated];
        let doubt = self.doubt(trial, &unread);
        let coverage = if violated {
            Vec::new()
        } else {
            self.coverage(&mut ledger, trial, replaced)
        };
        ledger.verify()?;
        Ok(Some(
            CheckResult::new(CheckResult::DURABILITY, &metrics, examined, violated, doubt).covering(coverage),
        ))
    }
}

/// Adds each group to its finding in `report`, with evidence. The unread writes are no violation, and are returned instead.
fn report_groups(
    groups: BTreeMap<State, Group>,
    trial: &Trial<'_>,
    report: &mut CheckReport,
) -> Result<Finding> {
    let cited = groups.values().flat_map(|group| &group.examples);
    let lines = trial.fetch(
        &cited
            .map(|verdict| u64::from(verdict.id))
            .collect::<BTreeSet<_>>(),
    )?;
    let mut unread = Finding::default();
    for (state, group) in groups {
        let explain = |verdict: &Verdict| Some(example(verdict, lines.get(&u64::from(verdict.id))?, trial));
        let finding = Finding {
            count: group.count,
            examples: group.examples.iter().filter_map(explain).collect(),
        };
        let total = match state {
            State::Kept | State::Late => &mut report.late,
            State::Stale => &mut report.non_monotonic,
            State::Unread => &mut unread,
            State::Missed(Found::Changed) => &mut report.wrong,
            State::Missed(Found::Doubled) => &mut report.duplicated,
            State::Missed(_) => &mut report.lost,
        };
        total.absorb(finding);
    }
    Ok(unread)
}

/// Counts what the check `name` found of one write on one node.
fn count_check(checks: &mut Vec<CheckCounts>, name: &str, state: State) {
    let index = checks
        .iter()
        .position(|counts| counts.name == name)
        .unwrap_or(checks.len());
    if index == checks.len() {
        checks.push(CheckCounts {
            name: name.to_owned(),
            ..CheckCounts::default()
        });
    }

    match state {
        State::Kept | State::Late => checks[index].passed += 1,
        State::Stale | State::Missed(_) => checks[index].failed += 1,
        State::Unread => checks[index].not_evaluated += 1,
    }
}

/// Reports the losses in the order of time, and charges them to their faults.
fn attribute_losses(mut losses: Vec<Loss>, report: &mut CheckReport) {
    losses.sort_by_key(|loss| loss.from);
    for loss in &losses {
        let counts = if loss.faults.len() == 1 {
            &mut report.by_fault
        } else {
            &mut report.maybe_by_fault
        };
        for name in &loss.faults {
            *counts.entry(name.clone()).or_default() += loss.count;
        }
    }
    report.losses = losses;
}

impl Durability {
    /// Judges every write, and adds the counts and losses to `report`. Returns the writes in each state other than `Kept`, and how
    /// many of the others were never seen, because a later write had replaced them.
    fn judge_writes(
        &self,
        ledger: &mut Ledger,
        trial: &Trial<'_>,
        report: &mut CheckReport,
    ) -> (BTreeMap<State, Group>, u64) {
        let mut replaced = 0;
        let mut groups = BTreeMap::<State, Group>::new();
        let mut losses = BTreeMap::new();
        for (write, mut reads) in ledger.writes_with_reads() {
            // No check can see the effect of such a write, so it counts as unread.
            if self.uncovered.contains(write) {
                reads.clear();
            }
            // Repeated reads of a write by the same check count as one, and reads that decided nothing as none.
            let decides = |read: &Read| read.found != Found::Unknown && !read.provisional;
            let by_check = reads.chunk_by(|a, b| a.check == b.check);
            report.reads += by_check.filter(|reads| reads.iter().any(decides)).count() as u64;

            let verdict = Verdict::judge(write, &reads, trial, |name, state| {
                count_check(&mut report.read_backs, name, state);
            });
            if verdict.state == State::Kept {
                replaced += u64::from(verdict.last_found_at.is_none());
                continue;
            }

            let group = groups.entry(verdict.state).or_default();
            group.count += 1;
            if group.examples.len() < EXAMPLES {
                group.examples.push(verdict);
            }
            if let (State::Missed(_), Some(read)) = (verdict.state, verdict.read) {
                let at = verdict.acknowledged;
                let loss = losses
                    .entry((verdict.node, read.fault_set_index))
                    .or_insert_with(|| Loss {
                        node: trial.contract.nodes.get(usize::from(verdict.node)).cloned(),
                        faults: self.suspects_of(&read),
                        count: 0,
                        from: at,
                        to: at,
                    });
                loss.count += 1;
                loss.from = loss.from.min(at);
                loss.to = loss.to.max(at);
            }
        }
        attribute_losses(losses.into_values().collect(), report);
        (groups, replaced)
    }

    /// The names of the faults that `read` is attributed to.
    fn suspects_of(&self, read: &Read) -> Vec<String> {
        let found = self
            .suspects
            .iter()
            .find(|(_, index)| Some(**index) == read.fault_set_index);
        found.map_or_default(|(names, _)| names.clone())
    }

    fn observe_read_back(&mut self, read: &ReadBack) {
        if read.control {
            return self.controls.push(read.clone());
        }
        let names: Vec<String> = read.fault.iter().chain(&read.suspects).cloned().collect();
        let next_index = self.suspects.len() as u32;
        let suspects = if names.is_empty() {
            None
        } else {
            Some(*self.suspects.entry(names).or_insert(next_index))
        };

        self.reads += 1;
        self.misses += u64::from(read.found.is_miss());
        self.unserved_reads += u64::from(read.outage.is_some());
        self.ledger.add_read(
            read.n as u32,
            Read {
                check: read.check,
                node: read.node.unwrap_or(0),
                at: read.at,
                found: read.found,
                provisional: read.provisional,
                early: read.early,
                overwritten: read.overwritten,
                fault_set_index: suspects,
            },
        );
    }

    fn coverage(&self, ledger: &mut Ledger, trial: &Trial<'_>, replaced: u64) -> Vec<Coverage> {
        let working_controls = self
            .controls
            .iter()
            .filter(|control| control.found != Found::Kept);
        let mut coverage = vec![Coverage::required(
            "passed self-tests of the check",
            working_controls.count() as u64,
            "let the run finish",
        )];

        // A store that drops its writes would have looked the same.
        if replaced > 0 && replaced == self.writes {
            coverage.push(Coverage::required(
                "writes that a read could find, as all were deleted first",
                0,
                "delete only some items, as with `chance = 0.5` in that step",
            ));
        }

        let mut shielded = ShieldedLosses::new(trial);
        let verdicts = ledger.writes_with_reads().map(|(write, reads)| {
            shielded.add_write(write.acknowledged);
            Verdict::judge(write, &reads, trial, |_, _| {})
        });
        let witnessed_writes =
            verdicts.filter_map(|verdict| Some((verdict.acknowledged, verdict.last_found_at?)));
        coverage.extend(trial.fault_coverage(
            witnessed_writes,
            "keep items from before the fault: let writes succeed before it (slow logins need `users` instead of a `rate`), give each its own with `{{ id }}`, and delete only some",
        ));
        coverage.extend(crate::restarts::coverage(trial, &shielded));
        let non_atomic_loads = trial.contract.loads.iter().enumerate().filter(|(_, load)| {
            !load.read_backs.is_empty() && load.read_backs.iter().all(|check| !check.atomic)
        });
        let unchecked_writes: u64 = non_atomic_loads
            .filter_map(|(index, _)| self.unknown.get(&index))
            .sum();
        let unproven = [
            (REPLACED_WRITES, replaced),
            (
                "steps in which no check saw a change",
                self.uncovered.idle_steps(),
            ),
            (
                "unacknowledged writes, not checked without `atomic`",
                unchecked_writes,
            ),
        ];
        let unproven = unproven.into_iter().filter(|(_, count)| *count > 0);
        coverage.extend(unproven.map(|(situation, count)| Coverage::optional(situation, count)));
        coverage
    }

    /// Why the writes that were found do not show that the service keeps what it acknowledges.
    fn doubt(&self, trial: &Trial<'_>, unread: &Finding) -> Option<Doubt> {
        // A rehearsal may have ended the trial before its first write.
        let uncovered_doubt = self.uncovered.doubt(&trial.contract);
        if self.writes == 0 && uncovered_doubt.is_some() {
            return uncovered_doubt;
        }

        let loads = trial.contract.loads.iter().enumerate();
        let mut untested = loads.filter(|(index, load)| {
            !load.read_backs.is_empty() && !self.first_acknowledged_by_load.contains_key(index)
        });
        if let Some((index, load)) = untested.next() {
            let remedy = match self.unconfirmed.get(index) {
                Some(1..) => {
                    "a redirect or an error status is no acknowledgement; if a redirect is how the service confirms a write, check where it leads, with `header('location')` or `response.url`"
                }
                _ => "check the causes of the failures",
            };
            return Some(Doubt::new(
                format!(
                    "the load `{}` had no write acknowledged, so nothing of it could be read back",
                    load.name
                ),
                remedy,
            ));
        }

        let wrongly_found_controls = self
            .controls
            .iter()
            .filter(|control| control.found == Found::Kept);
        if let Some(control) = wrongly_found_controls.min_by_key(|control| (control.n, control.check)) {
            return Some(Doubt::new(
                control.detail.clone(),
                "compare the response with what was written, as in `json('$.amount') == n`, or add `count`",
            ));
        }

        if uncovered_doubt.is_some() {
            return uncovered_doubt;
        }

        if unread.count > 0 {
            let first = unread.examples.first();
            let first = first.map(|first| format!(", such as request {}: {}", first.n, first.detail));
            return Some(Doubt::new(
                format!(
                    "{} of {} acknowledged writes could not be read back{}",
                    unread.count,
                    self.writes,
                    first.unwrap_or_default()
                ),
                // Reading gives up on a service that is down, so some writes may never have been tried.
                if self.unserved_reads >= unread.count.min(self.reads.max(1)) {
                    "the service did not serve these reads: find out why first. If it gives a server error or an `error` for a deleted item, leave out the deletes or narrow `error`"
                } else {
                    "check the read-back request, sign in under `login` if it is denied, lower `max_rate` in [safety] after a 429, and let the run finish"
                },
            ));
        }

        if self.reads > 0 && self.misses == self.reads && trial.faults.is_empty() {
            return Some(Doubt::new(
                "no write passed its read-back, although there was no fault",
                "the check itself may be wrong: compare it with the responses in the evidence",
            ));
        }
        trial.untested_fault_doubt(*self.first_acknowledged_by_load.values().min()?)
    }
}

/// The write, the read that shows its state, and for a late write the read that found it.
fn example(verdict: &Verdict, lines: &OpLines, trial: &Trial<'_>) -> Example {
    let deciding_read = verdict.read.and_then(|read| {
        let is_same_read =
            |line: &&ReadBack| (line.check, line.at, line.found) == (read.check, read.at, read.found);
        lines.read_backs.iter().find(is_same_read)
    });
    let miss = match verdict.state {
        State::Late | State::Stale => deciding_read,
        _ => None,
    };
    let successful_read = miss.and_then(|miss| {
        let is_later =
            |line: &&ReadBack| (line.check, line.node) == (miss.check, miss.node) && line.at >= miss.at;
        let mut later = lines.read_backs.iter().filter(is_later);
        later.find(|line| line.found == Found::Kept)
    });

    let mut detail = match deciding_read {
        None => "the read-back ended before its turn".to_owned(),
        Some(read) if verdict.state == State::Unread && read.found.is_miss() => {
            format!("the run ended while it could still appear: {}", read.detail)
        }
        Some(read) => read.detail.clone(),
    };
    if let Some(successful_read) = successful_read {
        detail += &format!("; found {:.3} s into the trial", successful_read.at.as_secs_f64());
    }
    if let (Some(miss), State::Missed(_)) = (deciding_read, verdict.state) {
        detail += &describe_nodes(miss, lines, trial).unwrap_or_default();
    }

    let reads: Vec<_> = deciding_read.into_iter().chain(successful_read).collect();
    Example::new(u64::from(verdict.id), detail, steps(lines, &reads, trial))
}

/// For a write that is missing in a cluster: a clause that names the nodes which have it, or else the node it was sent to.
fn describe_nodes(miss: &ReadBack, lines: &OpLines, trial: &Trial<'_>) -> Option<String> {
    let has_write = |line: &&ReadBack| line.check == miss.check && line.found == Found::Kept && !line.early;
    let name = |line: &ReadBack| Some(trial.contract.nodes.get(usize::from(line.node?))?.as_str());
    let nodes_with_write: Vec<&str> = lines
        .read_backs
        .iter()
        .filter(has_write)
        .filter_map(name)
        .collect();
    if !nodes_with_write.is_empty() {
        return Some(format!(
            "; the replicas diverge: it is on `{}`",
            nodes_with_write.join("`, `")
        ));
    }

    let node = lines.record.as_ref()?.op.node?;
    let writer = trial.contract.nodes.get(usize::from(node))?;
    Some(format!("; it was written to `{writer}`"))
}

/// A write and some of its read-backs, as evidence.
pub(crate) fn steps(lines: &OpLines, reads: &[&ReadBack], trial: &Trial<'_>) -> Vec<Step> {
    let write = lines.record.as_ref().map(|record| {
        let mut write = step("write", &record.op, &record.done);
        // Older histories have 200 for a success in any protocol.
        if trial.contract.has_named_statuses && record.done.transcript.is_none() {
            write.transcript.response = write.transcript.response.replacen("200", "OK", 1);
        }
        if let Some(sent) = reads.first().and_then(|read| read.write.as_ref()) {
            write.transcript.request.clone_from(sent);
        }
        write
    });
    let reads = reads.iter().filter_map(|read| {
        Some(Step {
            action: Step::READ_BACK.to_owned(),
            op: read.n,
            sent: read.sent,
            done: Some(read.at),
            transcript: read.transcript.clone()?,
            ..Step::default()
        })
    });
    write.into_iter().chain(reads).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads by their letters: `k`ept, `g`one, `d`oubled, `u`nknown; `?` marks the one before as provisional, `!` as early.
    fn state(letters: &str, read_your_writes: bool) -> State {
        let mut reads: Vec<Read> = Vec::new();
        for letter in letters.chars() {
            let found = match letter {
                '?' => {
                    reads.last_mut().unwrap().provisional = true;
                    continue;
                }
                '!' => {
                    reads.last_mut().unwrap().early = true;
                    continue;
                }
                'k' => Found::Kept,
                'g' => Found::Gone,
                'd' => Found::Doubled,
                _ => Found::Unknown,
            };
            reads.push(Read {
                check: 0,
                node: 0,
                at: TrialTime(reads.len() as u64),
                found,
                provisional: false,
                early: false,
                overwritten: false,
                fault_set_index: None,
            });
        }
        judge_reads(&reads, read_your_writes).0
    }

    #[test]
    fn only_a_miss_after_the_deadline_that_stays_is_a_loss() {
        let lost = State::Missed(Found::Gone);
        for (reads, expected) in [
            ("k", State::Kept),
            ("g", lost),
            ("g?g", lost),
            ("d", State::Missed(Found::Doubled)),
            ("g?k", State::Late),
            ("g!k", State::Late),
            ("g?", State::Unread),
            ("g?u", State::Unread),
            ("", State::Unread),
            ("u", State::Unread),
            // The run was killed, or the service stayed down, after the loss was proven.
            ("g!", lost),
            ("g!u", lost),
            // Found after one fault, and never read after the next.
            ("g?!k!", State::Unread),
            ("g?!k!g", lost),
        ] {
            assert_eq!(state(reads, false), expected, "{reads}");
        }
    }

    #[test]
    fn a_late_write_breaks_read_your_writes() {
        assert_eq!(state("g?k", true), State::Stale);
        assert_eq!(state("k", true), State::Kept);
        assert_eq!(state("g?g", true), State::Missed(Found::Gone));
    }
}
