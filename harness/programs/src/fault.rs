//! Kills and pauses the user's programs, or makes their disks fail, with proof that it happened and that it is over.
//!
//! A supervisor injects a fault and also ends it on time. This module picks the victims, instructs their supervisors,
//! and watches each victim's [`View`]. For example, a kill has happened once `kills` is higher than before the fault.
//!
//! Two faults can choose one victim. A second pause lasts until the later end, and any other second fault of the same
//! kind is not injected. A kill ends a pause. A stop of a paused process takes effect when the pause ends, and its
//! grace period counts from then. If another fault pauses or kills a victim that is not ready yet, its time to become
//! ready counts from the end of that fault.

mod power;
mod stop;

use std::fmt;
use std::time::{Duration, Instant};

use rand::SeedableRng;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;
use tally_core::Unready;
use tally_core::{DiskFault, Fault, FaultError, HoldKind, Injection, Moment, PowerLoss, ProcessFault, Stop};
use tally_history::{Aftermath, Effect, TrialTime};

use crate::message::{DiskHits, Instruction};
use crate::outage::Outage;
use crate::programs::{Held, NotReady, Phase, Programs, State, View};
use tally_supervisor::Process;

/// How long an effect may take to be seen.
const EFFECT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a program may take to be ready again after a restart or a pause, unless the caller says otherwise.
const DEFAULT_READY_TIMEOUT: Duration = Duration::from_mins(1);
/// A fault without a victim waits for a restart that is due this soon, as when it begins just as another one ends.
const IMMINENT_RESTART: Duration = Duration::from_secs(1);
/// Interval for polling whether the trial was cancelled.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// What is done to a program.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    Kill,
    Pause,
    /// Limits its memory to this many bytes.
    Memory(u64),
    /// Makes its disk fail.
    Disk(tally_disk::DiskFault),
    /// Kills it and discards what it had not synced.
    PowerLoss(PowerLoss),
    /// Asks it to shut down.
    Stop(Stop),
}

impl Action {
    fn kind(&self) -> HoldKind {
        match self {
            Self::Kill => HoldKind::Kill,
            Self::Pause => HoldKind::Pause,
            Self::Memory(_) => HoldKind::Memory,
            Self::Disk(_) => HoldKind::Disk,
            Self::PowerLoss(_) => HoldKind::PowerLoss,
            Self::Stop(_) => HoldKind::Stop,
        }
    }
}

impl From<ProcessFault> for Action {
    fn from(fault: ProcessFault) -> Self {
        match fault {
            ProcessFault::Kill => Self::Kill,
            ProcessFault::Stop(stop) => Self::Stop(stop),
            ProcessFault::Pause => Self::Pause,
            ProcessFault::LimitMemory(limit) => Self::Memory(limit),
        }
    }
}

impl From<DiskFault> for Action {
    fn from(fault: DiskFault) -> Self {
        match fault {
            DiskFault::Full => Self::Disk(tally_disk::DiskFault::Full),
            DiskFault::Slow(delay) => Self::Disk(tally_disk::DiskFault::Slow(delay)),
            DiskFault::Fail => Self::Disk(tally_disk::DiskFault::Fail),
            DiskFault::Calls(error) => Self::Disk(tally_disk::DiskFault::Calls(error)),
            DiskFault::PowerLoss(_) => Self::PowerLoss(PowerLoss::default()),
            DiskFault::Crash(power) => Self::PowerLoss(power),
        }
    }
}

/// An instance that the fault hits. `before` is its reported state and `tree` its processes, both from before the
/// fault.
#[derive(Debug)]
struct Victim {
    index: usize,
    label: String,
    before: View,
    tree: Vec<Process>,
}

impl Victim {
    /// What a fault of this kind holds. A process can be ended only once, and its pause ends with it.
    const fn held_by(&self, kind: HoldKind) -> Held {
        match kind {
            HoldKind::Memory | HoldKind::Disk => Held::Instance(self.index),
            _ => Held::Start(self.index, self.before.starts),
        }
    }

    /// What the first disk fault since `before` has affected; nothing until it has ended.
    fn disk_hits(&self, now: &View) -> DiskHits {
        now.disk_hits
            .get(self.before.disk_faults)
            .copied()
            .unwrap_or_default()
    }
}

/// A kill, a pause, a failing disk or a limit on the memory of one or several instances of a program.
///
/// `kill` is SIGKILL to all that the instance started; at the end of its time the program is started again, in the same folder and with
/// the same arguments, and so on the same port. `pause` is SIGSTOP and SIGCONT. If the trial is cancelled, the victims are brought
/// back at once, without waiting until they are ready.
pub struct ProgramFault<'a> {
    programs: &'a Programs,
    injection: Injection<'a>,
    action: Action,
    check_ready: &'a (dyn Fn(&State) -> Result<(), Unready> + Sync),
    ready_timeout: Duration,
    /// The current victims.
    victims: Vec<Victim>,
    /// The victims of a rolling restart whose turn has not come.
    waiting: Vec<Victim>,
    /// When the current victims were last instructed, in nanoseconds since the start of the trial.
    instructed_at: TrialTime,
    /// Evidence of what happened between the effect and the recovery.
    interim_evidence: Vec<String>,
    aftermath: Aftermath,
    /// The fault was injected and is not yet confirmed to be over.
    is_active: bool,
}

impl fmt::Debug for ProgramFault<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ProgramFault({:?})", self.injection)
    }
}

impl<'a> ProgramFault<'a> {
    /// Creates the fault. `check_ready` tells whether an instance is usable again, and says why not.
    pub fn new(
        programs: &'a Programs,
        action: impl Into<Action>,
        injection: Injection<'a>,
        check_ready: &'a (dyn Fn(&State) -> Result<(), Unready> + Sync),
    ) -> Self {
        Self {
            programs,
            injection,
            action: action.into(),
            check_ready,
            ready_timeout: DEFAULT_READY_TIMEOUT,
            victims: Vec::new(),
            waiting: Vec::new(),
            instructed_at: TrialTime::START,
            interim_evidence: Vec::new(),
            aftermath: Aftermath::default(),
            is_active: false,
        }
    }

    /// Sets how long a victim may take to be ready again.
    pub fn ready_within(self, ready_timeout: Duration) -> Self {
        Self {
            ready_timeout,
            ..self
        }
    }

    /// Waits for the candidates whose restart is imminent.
    fn await_imminent_restarts(&self) {
        let soon = Instant::now() + IMMINENT_RESTART;
        for (index, state) in self.programs.states().iter().enumerate() {
            if self.injection.selector.among.contains(&state.program) {
                self.programs.await_view(index, EFFECT_TIMEOUT, &|now| {
                    // The restart after a kill for memory is never far off, even if that kill has only just happened.
                    let is_distant = |(kind, until)| kind != HoldKind::Memory && until > soon;
                    now.phase != Phase::Killed || (!now.is_restarting && now.last_hold.is_none_or(is_distant))
                });
            }
        }
    }

    /// Picks the victims at random among the live instances of the selected programs.
    fn pick_victims(&self) -> Result<Vec<Victim>, FaultError> {
        let names = &self.injection.selector.among;
        let states = self.programs.states().into_iter().enumerate();
        let (mut alive, not_alive): (Vec<_>, Vec<_>) = states
            .filter(|(_, state)| names.contains(&state.program))
            .partition(|(_, state)| matches!(state.phase, Phase::Running | Phase::Paused));
        if alive.is_empty() {
            return Err(FaultError(match not_alive.first() {
                Some((_, state)) => {
                    let ended = state.ended.as_deref().unwrap_or("no end is known");
                    format!(
                        "`{}` cannot be hit, it is {}: {ended}; move the fault to a time at which it runs",
                        state.label,
                        state.phase.name()
                    )
                }
                None => format!("there is no program `{}`", self.injection.selector.name()),
            }));
        }

        alive.shuffle(&mut ChaCha8Rng::seed_from_u64(self.injection.seed));
        // Paused instances come last: killing one would end its pause early.
        alive.sort_by_key(|(_, state)| state.phase == Phase::Paused);
        let instance_count = alive.len() + not_alive.len();
        alive.truncate(self.injection.selector.pick.victim_count(instance_count).max(1));
        alive.sort_by_key(|(index, _)| *index);

        let victim = |(index, state): (usize, State)| Victim {
            index,
            label: state.label,
            before: self.programs.view(index),
            tree: self.programs.tree(index),
        };
        Ok(alive.into_iter().map(victim).collect())
    }

    /// Records which victims were restarted, and which kept running despite disk errors.
    fn note_restarts(&mut self) {
        let had_errors = matches!(
            self.action,
            Action::Disk(
                tally_disk::DiskFault::Full | tally_disk::DiskFault::Fail | tally_disk::DiskFault::Calls(_)
            )
        );

        for victim in &self.victims {
            let now = self.programs.view(victim.index);
            if now.starts > victim.before.starts {
                self.aftermath.restarted.push(victim.label.clone());
            }
            // A process that was started during the fault may have met its errors too.
            if had_errors && victim.disk_hits(&now).affected_start == Some(now.starts) {
                self.aftermath.survivors.push(victim.label.clone());
            }
        }
    }

    /// Waits until `is_reached(before, now)` is true for every victim. Ends the fault early if the trial is cancelled.
    fn await_victims(
        &self,
        awaited_state: &str,
        limit: Duration,
        is_reached: impl Fn(&View, &View) -> bool,
    ) -> Result<Vec<View>, FaultError> {
        let begun = Instant::now();
        let mut is_healed = false;
        let mut wait_for = |victim: &Victim| {
            loop {
                let is_reached = |now: &View| is_reached(&victim.before, now);
                match self.programs.await_view(victim.index, POLL_INTERVAL, &is_reached) {
                    Some(Ok(view)) => return Ok(view),
                    Some(Err(crash)) => return Err(FaultError(crash.to_string())),
                    None if begun.elapsed() >= limit => {
                        return Err(FaultError(format!(
                            "`{}` was not {awaited_state} within {limit:?}",
                            victim.label
                        )));
                    }
                    None if !is_healed && self.injection.cx.is_cancelled() => {
                        is_healed = true;
                        self.heal()?;
                    }
                    None => {}
                }
            }
        };
        self.victims.iter().map(&mut wait_for).collect()
    }

    /// How to tell that a victim runs as it did before.
    fn recovery_condition(&self) -> fn(&View, &View) -> bool {
        match self.action {
            // These faults do not necessarily end the program.
            Action::Memory(_) | Action::Disk(_) => |_, now| now.phase == Phase::Running,
            Action::Kill | Action::Pause | Action::PowerLoss(_) | Action::Stop(_) => runs_again,
        }
    }

    /// Tells the supervisors of the victims to inject the fault, unless another fault is in the way. Checking the
    /// experiment file cannot rule that out, because two roles may belong to one node.
    fn instruct(&mut self) -> Result<(), FaultError> {
        let Injection {
            name,
            planned,
            duration,
            seed,
            ..
        } = self.injection;
        let kind = self.action.kind();
        let (from, length) = match kind {
            HoldKind::Pause => (self.injection.trial_time(), duration),
            // By the plan, so that a fault can directly follow one that began a moment late.
            HoldKind::Memory | HoldKind::Disk => (planned.since(TrialTime::START), duration),
            _ => (Duration::ZERO, Duration::MAX),
        };
        let mut holds = self.programs.holds();
        let mut times_held = Vec::new();
        for victim in &self.victims {
            let taken = holds.take(name, victim.held_by(kind), kind, from, length);
            times_held.push(taken.map_err(|held| format!("`{}` {held}", victim.label))?);
        }

        let millis = duration.as_millis() as u64;
        self.is_active = true;
        self.instructed_at = self.injection.now();
        for (victim, held_for) in self.victims.iter().zip(times_held) {
            let instruction = match self.action.clone() {
                Action::Kill => Instruction::Kill(millis),
                Action::Pause => Instruction::Pause(held_for.as_millis() as u64),
                Action::Memory(max_bytes) => Instruction::LimitMemory(max_bytes, millis),
                Action::Disk(fault) => Instruction::Disk(fault, millis),
                Action::Stop(stop) => Instruction::Stop(stop, millis),
                Action::PowerLoss(power) => Instruction::PowerLoss(Outage {
                    power,
                    // Each victim gets a seed of its own.
                    seed: seed ^ victim.index as u64,
                    down: duration,
                }),
            };
            self.programs.send(victim.index, instruction)?;
        }
        Ok(())
    }

    /// Waits until the victims run, which an overlapping fault may delay until its own end.
    fn await_running_again(&self) -> Result<(), FaultError> {
        let limit = self.injection.duration + EFFECT_TIMEOUT;
        loop {
            let result = self.await_victims("brought back", limit, self.recovery_condition());
            if result.is_ok() || !self.is_return_pending() {
                return result.map(drop);
            }
        }
    }

    /// Whether no victim has crashed, and the return of one from its last pause or downtime is not overdue yet.
    fn is_return_pending(&self) -> bool {
        let views = self.victims.iter().map(|victim| self.programs.view(victim.index));
        views.clone().all(|view| view.phase != Phase::Ended)
            && views
                .filter_map(|view| view.last_hold)
                .any(|(_, until)| Instant::now() < until + EFFECT_TIMEOUT)
    }

    /// Whether the fault was planned with the program's first start, and so has already happened.
    fn is_at_startup(&self) -> bool {
        matches!(&self.action, Action::PowerLoss(power) if power.strikes_during(Moment::Startup))
    }

    /// Ends this fault at once. A victim that another fault holds stays as it is.
    fn heal(&self) -> Result<(), FaultError> {
        let kind = self.action.kind();
        let mut holds = self.programs.holds();
        for victim in &self.victims {
            if holds.release(self.injection.name, &victim.held_by(kind), kind) {
                self.programs.send(victim.index, Instruction::Heal(kind))?;
            }
        }
        Ok(())
    }

    /// How much memory each victim used when it was killed for exceeding the limit.
    fn await_memory_kills(&self, max_bytes: u64) -> Result<Vec<String>, FaultError> {
        let limit = self.injection.duration + EFFECT_TIMEOUT;
        let killed = self.await_victims("killed for its memory", limit, |before, now| {
            let own_limit_number = before.memory_limits_set + 1;
            now.exceeded_limit_number == own_limit_number && now.kills > before.kills
        });
        let views = killed.map_err(|problem| {
            let states = self.programs.states();
            let usages = self.victims.iter().filter_map(|victim| {
                let held = states.get(victim.index)?.resident_bytes;
                Some(format!("`{}` holds {}", victim.label, mebibytes(held)))
            });
            let usages: Vec<String> = usages.collect();
            FaultError(format!(
                "{problem}; {} of {}",
                usages.join(", "),
                mebibytes(max_bytes)
            ))
        })?;
        let results = self.victims.iter().zip(&views).map(|(victim, view)| {
            let label = &victim.label;
            let held = mebibytes(view.bytes_when_exceeded);
            format!(
                "`{label}` held {held}, more than {}, and was killed",
                mebibytes(max_bytes)
            )
        });
        Ok(results.collect())
    }

    /// Evidence that a killed victim is gone: the kernel shows none of its processes alive, and nothing listens on its port.
    fn prove_gone(victim: &Victim, now: &View) -> Result<String, FaultError> {
        let label = &victim.label;
        if let Some(alive) = victim.tree.iter().find(|process| process.is_still_running()) {
            return Err(FaultError(format!(
                "process {} of `{label}` still lives",
                alive.id
            )));
        }
        if now.is_port_open {
            return Err(FaultError(format!(
                "all of `{label}` is gone, and somebody still answers on its port: a container, or a service that it only called"
            )));
        }
        let processes = match victim.tree[..] {
            [ref one] => format!("process {}", one.id),
            _ => format!("all {} processes", victim.tree.len()),
        };
        Ok(format!("{processes} of `{label}` gone"))
    }
}

/// Evidence that a disk fault affected calls of the program, or an error if it affected none.
fn prove_disk_hits(fault: &tally_disk::DiskFault, label: &str, calls: u64) -> Result<String, FaultError> {
    let (call, fate) = match fault {
        tally_disk::DiskFault::Full => ("write", "refused for lack of space"),
        tally_disk::DiskFault::Slow(_) => ("sync", "delayed"),
        tally_disk::DiskFault::Fail => ("sync", "answered with an error"),
        tally_disk::DiskFault::Calls(error) if calls == 0 => {
            return Err(FaultError(format!(
                "it was aimed at {error}, but `{label}` made no such call meanwhile"
            )));
        }
        tally_disk::DiskFault::Calls(error) if error.is_short => ("write", "cut short or refused"),
        tally_disk::DiskFault::Calls(error) => (error.call.name(), "answered with an error"),
    };
    match calls {
        0 => Err(FaultError(format!(
            "`{label}` did not {call} anything in its folder meanwhile, so it felt nothing; lengthen `for`, or keep its data in `{{{{ folder }}}}`"
        ))),
        hits => Ok(format!("{hits} {call}(s) of `{label}` were {fate}")),
    }
}

fn mebibytes(bytes: u64) -> String {
    format!("{:.1} MiB", bytes as f64 / f64::from(1 << 20))
}

/// Whether the instance is running, and has been restarted or resumed since `before`.
fn runs_again(before: &View, now: &View) -> bool {
    now.phase == Phase::Running && (now.starts > before.starts || now.resumes > before.resumes)
}

impl Fault for ProgramFault<'_> {
    fn set_up(&mut self) -> Result<String, FaultError> {
        if self.is_at_startup() {
            return Ok(self.set_up_startup());
        }

        self.victims = self.pick_victims().or_else(|_| {
            self.await_imminent_restarts();
            self.pick_victims()
        })?;
        let labels: Vec<&str> = self.victims.iter().map(|victim| victim.label.as_str()).collect();
        Ok(labels.join(", "))
    }

    fn inject(&mut self) -> Result<(), FaultError> {
        self.injection.begin();
        if self.is_at_startup() {
            return Ok(());
        }
        if let Action::Stop(Stop { rolling: Some(_), .. }) = self.action {
            // A rolling restart begins with the first victim alone.
            self.waiting = self.victims.split_off(1);
        }
        self.instruct()
    }

    fn confirm_effect(&mut self) -> Result<Effect, FaultError> {
        let evidence: Vec<String> = match self.action.clone() {
            Action::Disk(fault) => {
                // The disk reports its counts only when it is healed.
                let limit = self.injection.duration + EFFECT_TIMEOUT;
                let views = self.await_victims("healed", limit, |before, now| {
                    now.disk_hits.len() > before.disk_faults
                })?;
                let victims = self.victims.iter().zip(&views);
                victims
                    .map(|(victim, view)| {
                        prove_disk_hits(&fault, &victim.label, victim.disk_hits(view).calls)
                    })
                    .collect::<Result<_, _>>()?
            }
            Action::PowerLoss(power) => return self.confirm_power_loss(&power),
            Action::Stop(stop) => self.await_shutdown(stop)?,
            Action::Kill => {
                let views =
                    self.await_victims("killed", EFFECT_TIMEOUT, |before, now| now.kills > before.kills)?;
                let gone = self.victims.iter().zip(&views).map(|(victim, view)| {
                    if view.plain_kills == victim.before.plain_kills {
                        return Err(FaultError(format!(
                            "another fault ended `{}` first; move the kill to a time at which it runs",
                            victim.label
                        )));
                    }
                    Self::prove_gone(victim, view)
                });
                gone.collect::<Result<_, _>>()?
            }
            Action::Pause => {
                let views = self.await_victims("stopped", EFFECT_TIMEOUT, |before, now| {
                    now.pauses > before.pauses
                })?;
                let stopped = self.victims.iter().zip(&views).map(|(victim, view)| {
                    format!(
                        "{} process(es) of `{}` stopped",
                        view.paused_processes, victim.label
                    )
                });
                stopped.collect()
            }
            Action::Memory(max_bytes) => {
                // The limit does nothing until it is reached, so the effect dates from now.
                let evidence = self.await_memory_kills(max_bytes);
                // A limit that was not reached has expired by itself.
                self.is_active = evidence.is_ok();
                let evidence = evidence?.join("; ");
                let at = self.injection.now();
                return Ok(Effect { at, evidence });
            }
        };
        Ok(self.injection.effect(evidence.join("; ")))
    }

    fn recover(&mut self) -> Result<(), FaultError> {
        match self.action.clone() {
            Action::Memory(_) => {
                // The limit lasts until the end of the fault, so the program may be killed again.
                self.injection.wait();
                self.heal()?;
            }
            Action::PowerLoss(power) if power.strikes_during(Moment::Recovery) => {
                // The power fails a second time, while the program recovers from the first loss.
                self.interim_evidence = vec![self.await_trigger(&power)?.evidence];
            }
            Action::Stop(stop) => self.continue_rolling_restart(stop)?,
            _ => {}
        }
        self.await_running_again()
    }

    fn confirm_recovery(&mut self) -> Result<Effect, FaultError> {
        // From here on there is nothing to undo: the program runs, ready or not.
        self.is_active = false;
        let begun = Instant::now();
        for victim in &self.victims {
            // A victim cannot become ready while another fault keeps it paused or down, so its time counts from that fault's end.
            let deadline = || {
                let hold = self.programs.view(victim.index).last_hold;
                hold.map_or(begun, |(_, until)| until.max(begun)) + self.ready_timeout
            };
            let ready = |state: &State| (self.check_ready)(state);
            self.programs
                .await_instance_ready(
                    victim.index,
                    &deadline,
                    &|| self.injection.cx.is_cancelled(),
                    &ready,
                )
                .map_err(|problem: NotReady| {
                    let mut parts = self.interim_evidence.clone();
                    parts.push(problem.to_string());
                    FaultError(parts.join("; "))
                })?;
        }

        let was_woken = |victim: &&Victim| self.programs.view(victim.index).wakeups > victim.before.wakeups;
        if self.action == Action::Pause
            && let Some(victim) = self.victims.iter().find(was_woken)
        {
            return Err(FaultError::woken(&victim.label));
        }

        let at = self.injection.now();
        self.note_restarts();
        let mut evidence = std::mem::take(&mut self.interim_evidence);
        let recoveries = self.victims.iter().map(|victim| {
            let now = self.programs.view(victim.index);
            let process = now.process.unwrap_or(0);
            let how = match self.action {
                Action::Kill | Action::Memory(_) | Action::PowerLoss(_) | Action::Stop(_) => {
                    "was started again"
                }
                Action::Disk(_) if now.starts > victim.before.starts => "ended by itself, was started again",
                Action::Pause | Action::Disk(_) => "goes on",
            };
            format!("`{}` {how} as process {process} and is ready", victim.label)
        });
        evidence.extend(recoveries);
        Ok(Effect {
            at,
            evidence: evidence.join("; "),
        })
    }

    fn aftermath(&mut self) -> Aftermath {
        std::mem::take(&mut self.aftermath)
    }

    fn clean_up(&mut self) -> Result<(), FaultError> {
        self.programs
            .holds()
            .release_all(self.injection.name, self.action.kind());
        if !self.is_active {
            return Ok(());
        }
        self.heal()?;
        let is_undone: fn(&View, &View) -> bool = match self.action {
            // A power loss whose call never came has not ended the program.
            Action::PowerLoss(PowerLoss { trigger: Some(_), .. }) => {
                |_, now| matches!(now.phase, Phase::Running | Phase::Ended)
            }
            _ => self.recovery_condition(),
        };
        // A victim that another fault holds is brought back by that fault.
        self.await_victims("brought back", EFFECT_TIMEOUT, |before, now| {
            is_undone(before, now) || now.is_held_by_other_than(self.action.kind())
        })
        .map(|_| ())
    }
}
