//! Interprets the control flow of a scenario.
//!
//! A scenario is compiled to instructions: requests, pauses, assignments, branches and loops. A [`Cursor`] is one user's
//! position among them, and executes them up to the next request.

use std::collections::BTreeMap;
use std::ops::{Range, RangeInclusive};

use tally_base::nanos;
use tally_clients::Exchange;
use tally_config::{MAX_PASSES, Repeat};
use tally_request::{BoundCheck, Cell, CellType, CheckOutcome, Random};

use super::step::Steps;
use crate::requests::Session;
use crate::requests::program::{Instruction, Loop};

/// The passes of a loop in a rehearsal, if its range allows: enough to show what a step does to the latest pass, and to older ones.
const REHEARSED_PASSES: u64 = 3;
/// The most passes between two requests. They run on the sending thread, which they must not occupy.
const MAX_IDLE_PASSES: u32 = 10_000;

/// The index of the latest step, and its exchange.
pub(super) type Latest<'a> = Option<(usize, &'a Exchange)>;

/// Why a cursor stopped advancing.
#[derive(Debug)]
pub(super) enum Stop {
    /// These steps are to be sent, in parallel.
    Send(Range<usize>),
    End,
    /// A loop reached its limit before its `until` held. Has the message for the user.
    Exhausted(String),
    /// The next step needs the variable with this index, which has no value.
    Unset(usize),
    /// Tally cannot tell how to go on, for this reason.
    Stuck(String),
}

#[derive(Debug, Default)]
pub(super) struct Cursor {
    /// The index of the next instruction.
    next_instruction: usize,
    /// The random seed for choices and generated values. Each pass of a loop has its own.
    pub(super) draw: u64,
    /// The loops that it is in, the innermost last.
    running_loops: Vec<RunningLoop>,
    /// The steps of the widest loop that began another pass on the way to its current place.
    pub(super) repeated_steps: Range<usize>,
    /// Set in a rehearsal, which visits every branch instead of drawing one: how often each branch has been taken, by the
    /// index of its first instruction.
    pub(super) branch_counts: Option<BTreeMap<usize, u32>>,
}

/// A loop in progress: its index in the program's loops, and how many passes it has begun.
#[derive(Debug)]
struct RunningLoop {
    index: usize,
    passes: u64,
    limit: Limit,
}

/// What ends a loop, apart from its conditions.
#[derive(Debug)]
enum Limit {
    Unbounded,
    Passes(u64),
    Deadline(u64),
    Range(RangeInclusive<i64>),
    List(std::vec::IntoIter<Cell>),
}

/// The pauses on the way to the next request, in nanoseconds.
#[derive(Debug)]
pub(super) struct Pauses {
    /// When they begin.
    pub(super) from: u64,
    /// Their sum, if there is any.
    pub(super) total: Option<u64>,
    /// The pause that applies if there is none.
    pub(super) default: u64,
}

impl Pauses {
    pub(super) const fn starting_at(from: u64) -> Self {
        Self {
            from,
            total: None,
            default: 0,
        }
    }

    pub(super) fn end(&self) -> u64 {
        self.from.saturating_add(self.total.unwrap_or(self.default))
    }
}

impl Cursor {
    pub(super) const fn new(start: usize, draw: u64) -> Self {
        Self {
            next_instruction: start,
            draw,
            running_loops: Vec::new(),
            repeated_steps: 0..0,
            branch_counts: None,
        }
    }

    /// The `until` or `while` condition of the innermost running loop that has no other limit.
    pub(super) fn unbounded_loop_condition<'a>(&self, steps: Steps<'a>) -> Option<&'a str> {
        let running = self
            .running_loops
            .iter()
            .rfind(|running| matches!(running.limit, Limit::Unbounded))?;
        let Loop {
            as_long_as, until, ..
        } = &steps.scenario.program.loops[running.index];
        until.as_ref().or(as_long_as.as_ref()).map(BoundCheck::text)
    }

    pub(super) const fn is_in_loop(&self) -> bool {
        !self.running_loops.is_empty()
    }

    /// Whether it is repeating a loop that waits for a condition.
    pub(super) fn is_polling(&self, steps: Steps<'_>) -> bool {
        self.running_loops.last().is_some_and(|running| {
            let spec = &steps.scenario.program.loops[running.index];
            running.passes > 1 && spec.has_condition()
        })
    }

    /// The random numbers of the current instruction.
    const fn random(&self) -> Random {
        // The seed is inverted to keep these apart from the numbers that choose branches.
        Random::new(!self.draw, self.next_instruction as u64)
    }

    /// Runs up to the next request.
    pub(super) fn advance(
        &mut self,
        steps: Steps<'_>,
        session: &mut Session,
        latest: Latest<'_>,
        pauses: &mut Pauses,
    ) -> Stop {
        let program = &steps.scenario.program;
        let mut idle_passes = 0;
        self.repeated_steps = 0..0;
        loop {
            self.next_instruction += 1;
            match &program.instructions[self.next_instruction - 1] {
                Instruction::Send(range) => return Stop::Send(range.clone()),
                Instruction::End => return Stop::End,
                Instruction::Require(needed) => {
                    if let Some(unset) = needed
                        .iter()
                        .find(|index| session.variables[**index].kind() == CellType::Unset)
                    {
                        return Stop::Unset(*unset);
                    }
                }
                Instruction::Set(set) => steps.assign(set, session),
                Instruction::Sample(name, from) => {
                    if let Err(why) = steps.sample_latest(name, from, session, latest) {
                        return Stop::Stuck(why);
                    }
                }
                Instruction::Pause(think) => {
                    let pause =
                        nanos(think.min) + self.random().up_to(nanos(think.max.saturating_sub(think.min)));
                    pauses.total = Some(pauses.total.unwrap_or(0).saturating_add(pause));
                }
                Instruction::Choose { targets, .. } if let Some(branches) = &mut self.branch_counts => {
                    self.next_instruction = least_taken(targets, branches);
                }
                Instruction::Choose { salt, targets } => {
                    let (total_weight, _) = targets[targets.len() - 1];
                    let drawn = Random::new(self.draw, *salt).up_to(total_weight - 1);
                    let branch =
                        targets.partition_point(|(cumulative_weight, _)| *cumulative_weight <= drawn);
                    let (_, target) = targets[branch];
                    self.next_instruction = target;
                }
                Instruction::Jump(target) => self.next_instruction = *target,
                Instruction::JumpUnless(condition, target) => {
                    match condition_holds("if", condition, steps, session, latest) {
                        Ok(true) => {}
                        Ok(false) => self.next_instruction = *target,
                        Err(stop) => return stop,
                    }
                }
                Instruction::EnterLoop(index) => {
                    match self.loop_limit(&program.loops[*index], steps, session, pauses.end()) {
                        Ok(limit) => self.running_loops.push(RunningLoop {
                            index: *index,
                            passes: 0,
                            limit,
                        }),
                        Err(stop) => return stop,
                    }
                }
                Instruction::NextPass(_) if idle_passes > MAX_IDLE_PASSES => {
                    return Stop::Stuck(format!("a loop made {MAX_IDLE_PASSES} passes without a request"));
                }
                Instruction::NextPass(exit) => {
                    idle_passes += 1;
                    let goes_on = self.begin_pass(steps, session, latest, pauses.end());
                    if !matches!(goes_on, Ok(true)) {
                        self.running_loops.pop();
                        self.next_instruction = *exit;
                    }
                    if let Err(stop) = goes_on {
                        return stop;
                    }
                }
            }
        }
    }

    fn loop_limit(&self, spec: &Loop, steps: Steps<'_>, session: &Session, now: u64) -> Result<Limit, Stop> {
        let Some(each) = &spec.each else {
            return Ok(match spec.repeat {
                None => Limit::Unbounded,
                Some(Repeat::Times(min_passes, max_passes)) if self.branch_counts.is_some() => {
                    Limit::Passes(REHEARSED_PASSES.clamp(min_passes, max_passes))
                }
                Some(Repeat::Times(min_passes, max_passes)) => {
                    Limit::Passes(min_passes + self.random().up_to(max_passes - min_passes))
                }
                Some(Repeat::For(time)) => Limit::Deadline(now.saturating_add(nanos(time))),
            });
        };
        let value = each.value(&steps.values(session));
        let count_and_limit = if let Some(range) = value.range() {
            // A range of `i64` has no `len`.
            let (count, _) = range.size_hint();
            Some((count, Limit::Range(range)))
        } else {
            value
                .elements()
                .map(|all| (all.len(), Limit::List(all.into_iter())))
        };
        match count_and_limit {
            Some((count, limit)) if count as u64 <= MAX_PASSES => Ok(limit),
            _ => Err(Stop::Stuck(format!(
                "`each.{}` is not a list or a range of at most {MAX_PASSES} values",
                steps.variable_name(each.variable)
            ))),
        }
    }

    /// Begins the next pass of the innermost loop. Returns `false` if the loop has ended instead.
    fn begin_pass(
        &mut self,
        steps: Steps<'_>,
        session: &mut Session,
        latest: Latest<'_>,
        now: u64,
    ) -> Result<bool, Stop> {
        let Some(RunningLoop { index, passes, limit }) = self.running_loops.last_mut() else {
            return Ok(false);
        };
        let spec = &steps.scenario.program.loops[*index];
        // `until` applies only after the first pass.
        let until = if *passes > 0 { spec.until.as_ref() } else { None };
        if let Some(until) = until
            && condition_holds("until", until, steps, session, latest)?
        {
            return Ok(false);
        }

        let (has_reached_limit, value) = match limit {
            Limit::Unbounded if *passes == MAX_PASSES => {
                return Err(Stop::Stuck(format!(
                    "a loop had not ended after {MAX_PASSES} passes"
                )));
            }
            Limit::Unbounded => (false, None),
            Limit::Passes(max_passes) => (passes == max_passes, None),
            Limit::Deadline(end) => (now >= *end, None),
            Limit::Range(range) => (
                false,
                range
                    .next()
                    .map(|number| Cell::new(number.to_string(), CellType::Json)),
            ),
            Limit::List(list) => (false, list.next()),
        };
        if has_reached_limit {
            return until.map_or(Ok(false), |until| {
                Err(Stop::Exhausted(format!(
                    "`{}` was still false after {passes} passes",
                    until.text()
                )))
            });
        }

        match (&spec.each, value) {
            (Some(each), Some(value)) => session.variables[each.variable] = value,
            // The list or range has run out.
            (Some(_), None) => return Ok(false),
            (None, _) => {}
        }
        if let Some(condition) = &spec.as_long_as
            && !condition_holds("while", condition, steps, session, latest)?
        {
            return Ok(false);
        }

        if *passes > 0 && spec.steps.len() > self.repeated_steps.len() {
            self.repeated_steps = spec.steps.clone();
        }
        *passes += 1;
        self.draw = self.random().next_u64();
        session.draw = self.draw;
        Ok(true)
    }
}

/// Chooses and counts the branch that has been taken least, among those with a weight above 0. `targets` has the
/// cumulative weight and the first instruction of each branch.
fn least_taken(targets: &[(u64, usize)], branches: &mut BTreeMap<usize, u32>) -> usize {
    let mut weight_before = 0;
    // The lowest count so far, and the target that has it.
    let mut best = (u32::MAX, 0);
    for (cumulative_weight, target) in targets {
        let has_weight = *cumulative_weight > weight_before;
        weight_before = *cumulative_weight;
        if has_weight {
            best = best.min((*branches.entry(*target).or_default(), *target));
        }
    }
    let (count, target) = best;
    branches.insert(target, count.saturating_add(1));
    target
}

/// Tests a condition. `key` names it in the trace: `if`, `until` or `while`.
fn condition_holds(
    key: &str,
    condition: &BoundCheck,
    steps: Steps<'_>,
    session: &Session,
    latest: Latest<'_>,
) -> Result<bool, Stop> {
    let judged = steps.with_response(session, latest, |view, values| condition.judge(view, values));
    let holds = match judged {
        Err(why) | Ok(CheckOutcome::Undecided(why)) => {
            return Err(Stop::Stuck(format!(
                "`{}` cannot be evaluated: {why}",
                condition.text()
            )));
        }
        Ok(outcome) => outcome == CheckOutcome::Passed,
    };
    steps.trace_note(false, || format!("{key} {}: {holds}", condition.text()));
    Ok(holds)
}
