//! Kills and pauses the user's programs, or makes their disks fail, with proof that it happened and that it is over.

mod disk;

use std::fmt;
use std::time::{Duration, Instant};

use rand::SeedableRng;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;
use tally_core::{Aim as _, Fault, FaultError, Order};
use tally_disk::Harm;
use tally_history::Effect;

use crate::message;
use crate::programs::{NotReady, Phase, Programs, State, View};
use tally_supervisor::Process;

/// How long an effect may take to be seen.
const EFFECT: Duration = Duration::from_secs(5);
/// How long a program may take to be ready again after a restart or a pause, unless the caller says otherwise.
const READY: Duration = Duration::from_mins(1);
/// Interval for polling whether the trial was cancelled.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// What is done to a program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Kill,
    Pause,
    /// Limits its memory to this many bytes.
    Memory(u64),
    Disk(Harm),
    PowerLoss,
}

/// One instance that is hit, with what was known of it and all its processes as they were before.
#[derive(Debug)]
struct Victim {
    index: usize,
    label: String,
    before: View,
    tree: Vec<Process>,
}

/// A kill, a pause, a failing disk or a limit on the memory of one or several instances of a program.
///
/// `kill` is SIGKILL to all that the instance started; at the end of its time the program is started again, in the same folder and with
/// the same arguments, and so on the same port. `pause` is SIGSTOP and SIGCONT.
pub struct ProgramFault<'a> {
    programs: &'a Programs,
    order: Order,
    kind: Kind,
    ready: &'a (dyn Fn(&State) -> Result<(), String> + Sync),
    now: &'a (dyn Fn() -> u64 + Sync),
    called_off: &'a (dyn Fn() -> bool + Sync),
    ready_limit: Duration,
    hit: Vec<Victim>,
    asked: u64,
    over: Instant,
    /// The fault was injected and is not yet confirmed to be over.
    on: bool,
}

impl fmt::Debug for ProgramFault<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ProgramFault")
            .field("order", &self.order)
            .finish_non_exhaustive()
    }
}

impl<'a> ProgramFault<'a> {
    /// Creates the fault for `order`. `ready` checks whether an instance is usable again, and says why not; `now` returns
    /// nanoseconds since the trial began.
    ///
    /// # Errors
    /// If the order is of another kind.
    pub fn new(
        programs: &'a Programs,
        order: Order,
        ready: &'a (dyn Fn(&State) -> Result<(), String> + Sync),
        now: &'a (dyn Fn() -> u64 + Sync),
    ) -> Result<Self, FaultError> {
        let kind = match order.kind.as_str() {
            "kill" => Kind::Kill,
            "pause" => Kind::Pause,
            "memory" => Kind::Memory(u64::MAX),
            "disk-full" => Kind::Disk(Harm::Full),
            "disk-slow" => Kind::Disk(Harm::Slow(Duration::ZERO)),
            "disk-fail" => Kind::Disk(Harm::Fail),
            "power-loss" => Kind::PowerLoss,
            other => {
                return Err(FaultError(format!(
                    "`{other}` cannot be done to a program; there are kill, pause, memory and faults of the disk"
                )));
            }
        };
        Ok(Self {
            programs,
            order,
            kind,
            ready,
            now,
            called_off: &|| false,
            ready_limit: READY,
            hit: Vec::new(),
            asked: 0,
            over: Instant::now(),
            on: false,
        })
    }

    /// Sets the limit of a `memory` fault: bytes for all processes of a victim together.
    pub fn with_at_most(self, bytes: u64) -> Self {
        Self {
            kind: Kind::Memory(bytes),
            ..self
        }
    }

    /// Sets the delay that a `disk-slow` fault adds to each sync.
    pub fn with_delay(self, delay: Duration) -> Self {
        Self {
            kind: Kind::Disk(Harm::Slow(delay)),
            ..self
        }
    }

    /// Sets how long a victim may take to be ready again.
    pub fn ready_within(self, ready_limit: Duration) -> Self {
        Self { ready_limit, ..self }
    }

    /// Ends the fault early once `called_off` returns true: killed or stopped instances are brought back at once, without waiting
    /// until they are ready.
    pub fn called_off_by(self, called_off: &'a (dyn Fn() -> bool + Sync)) -> Self {
        Self { called_off, ..self }
    }

    /// Waits until `seen(before, now)` is true for every victim.
    fn all(
        &self,
        what: &str,
        limit: Duration,
        seen: fn(&View, &View) -> bool,
    ) -> Result<Vec<View>, FaultError> {
        let begun = Instant::now();
        let mut is_off = false;
        let mut one = |victim: &Victim| {
            loop {
                let seen = |now: &View| seen(&victim.before, now);
                match self.programs.until(victim.index, POLL_INTERVAL, &seen) {
                    Some(Ok(view)) => return Ok(view),
                    Some(Err(crash)) => return Err(FaultError(crash.to_string())),
                    None if begun.elapsed() >= limit => {
                        return Err(FaultError(format!(
                            "`{}` was not {what} within {limit:?}",
                            victim.label
                        )));
                    }
                    None if !is_off && (self.called_off)() => {
                        is_off = true;
                        self.heal()?;
                    }
                    None => {}
                }
            }
        };
        self.hit.iter().map(&mut one).collect()
    }

    /// How to tell that a victim runs as it did before.
    fn is_back(&self) -> fn(&View, &View) -> bool {
        match self.kind {
            // These faults do not necessarily end the program.
            Kind::Memory(_) | Kind::Disk(_) => |_, now| now.phase == Phase::Running,
            Kind::Kill | Kind::Pause | Kind::PowerLoss => runs_again,
        }
    }

    /// Restarts or resumes the victims at once.
    fn heal(&self) -> Result<(), FaultError> {
        let mut told = self
            .hit
            .iter()
            .map(|victim| self.programs.send(victim.index, message::Instruction::Heal));
        told.try_for_each(|told| told.map_err(FaultError))
    }

    /// How much memory each victim used when it was killed for exceeding the limit.
    fn exceeded(&self, most: u64) -> Result<Vec<String>, FaultError> {
        let limit = self.order.duration + EFFECT;
        let seen = self.all("killed for its memory", limit, |before, now| {
            now.excesses > before.excesses && now.kills > before.kills
        });
        let views = seen.map_err(|problem| {
            let states = self.programs.states();
            let holds = self.hit.iter().filter_map(|victim| {
                let held = states.get(victim.index)?.resident;
                Some(format!("`{}` holds {}", victim.label, mebibytes(held)))
            });
            let holds: Vec<String> = holds.collect();
            FaultError(format!("{problem}; {} of {}", holds.join(", "), mebibytes(most)))
        })?;
        let told = self.hit.iter().zip(&views).map(|(victim, view)| {
            let (label, held) = (&victim.label, mebibytes(view.held));
            format!(
                "`{label}` held {held}, more than {}, and was killed",
                mebibytes(most)
            )
        });
        Ok(told.collect())
    }

    /// Evidence that a killed victim is gone: the kernel shows none of its processes alive, and nothing listens on its port.
    fn gone(&self, victim: &Victim, now: &View) -> Result<String, FaultError> {
        let label = &victim.label;
        if let Some(alive) = victim.tree.iter().find(|process| process.is_still_running()) {
            return Err(FaultError(format!(
                "process {} of `{label}` still lives",
                alive.id
            )));
        }
        if now.is_open {
            return Err(FaultError(format!(
                "all of `{label}` is gone, and somebody still answers on its port: a container, or a service that it only called"
            )));
        }
        let processes = match victim.tree[..] {
            [ref one] => format!("process {}", one.id),
            _ => format!("all {} processes", victim.tree.len()),
        };
        let gone = format!("{processes} of `{label}` gone");
        if self.kind == Kind::PowerLoss {
            return Ok(format!("{gone}; {}", disk::power_lost(label, now)?));
        }
        Ok(gone)
    }
}

fn mebibytes(bytes: u64) -> String {
    format!("{:.1} MiB", bytes as f64 / f64::from(1 << 20))
}

/// Whether it runs again, or for the first time after it was killed while it was paused.
fn runs_again(before: &View, now: &View) -> bool {
    now.phase == Phase::Running && (now.starts > before.starts || now.resumes > before.resumes)
}

impl Fault for ProgramFault<'_> {
    fn set_up(&mut self) -> Result<String, FaultError> {
        let names = &self.order.aim.0;
        let states = self.programs.states().into_iter().enumerate();
        let (mut there, others): (Vec<_>, Vec<_>) = states
            .filter(|(_, state)| names.contains(&state.program))
            .partition(|(_, state)| matches!(state.phase, Phase::Running | Phase::Paused));
        if there.is_empty() {
            return Err(FaultError(match others.first() {
                Some((
                    _,
                    State {
                        label, phase, ended, ..
                    },
                )) => {
                    let ended = ended.as_deref().unwrap_or("no end is known");
                    format!("`{label}` cannot be hit, it is {}: {ended}", phase.name())
                }
                None => format!("there is no program `{}`", self.order.aim.name()),
            }));
        }
        there.shuffle(&mut ChaCha8Rng::seed_from_u64(self.order.seed));
        there.truncate(self.order.count.max(1));
        there.sort_by_key(|(index, _)| *index);
        let victim = |(index, state): (usize, State)| Victim {
            index,
            label: state.label,
            before: self.programs.view(index),
            tree: self.programs.tree(index),
        };
        self.hit = there.into_iter().map(victim).collect();
        let labels: Vec<&str> = self.hit.iter().map(|victim| victim.label.as_str()).collect();
        Ok(labels.join(", "))
    }

    fn inject(&mut self) -> Result<(), FaultError> {
        let millis = self.order.duration.as_millis() as u64;
        let order = match self.kind {
            Kind::Kill => message::Instruction::Kill(millis),
            Kind::Pause => message::Instruction::Pause(millis),
            Kind::Memory(most) => message::Instruction::LimitMemory(most, millis),
            Kind::Disk(harm) => message::Instruction::Disk(harm, millis),
            Kind::PowerLoss => message::Instruction::PowerLoss(millis),
        };
        self.asked = (self.now)();
        self.over = Instant::now() + self.order.duration;
        self.on = true;
        let mut told = self
            .hit
            .iter()
            .map(|victim| self.programs.send(victim.index, order));
        told.try_for_each(|told| told.map_err(FaultError))
    }

    fn confirm_effect(&mut self) -> Result<Effect, FaultError> {
        let evidence: Vec<String> = match self.kind {
            Kind::Disk(harm) => {
                // The disk reports its counts only when it is healed.
                let limit = self.order.duration + EFFECT;
                let views = self.all("healed", limit, |before, now| now.disk_heals > before.disk_heals)?;
                let hit = self.hit.iter().zip(&views);
                hit.map(|(victim, view)| disk::hits(harm, &victim.label, view))
                    .collect::<Result<_, _>>()?
            }
            Kind::Kill | Kind::PowerLoss => {
                let views = self.all("killed", EFFECT, |before, now| now.kills > before.kills)?;
                let gone = self
                    .hit
                    .iter()
                    .zip(&views)
                    .map(|(victim, view)| self.gone(victim, view));
                gone.collect::<Result<_, _>>()?
            }
            Kind::Pause => {
                let views = self.all("stopped", EFFECT, |before, now| now.pauses > before.pauses)?;
                let stopped = self.hit.iter().zip(&views).map(|(victim, view)| {
                    format!("{} process(es) of `{}` stopped", view.stopped, victim.label)
                });
                stopped.collect()
            }
            Kind::Memory(most) => {
                let held = self.exceeded(most)?;
                // The limit does nothing until it is reached.
                self.asked = (self.now)();
                held
            }
        };
        // The effect came between injection and now. Taking the earlier time makes detection and recovery times upper bounds.
        Ok(Effect {
            at: self.asked,
            evidence: evidence.join("; "),
        })
    }

    fn recover(&mut self) -> Result<(), FaultError> {
        if matches!(self.kind, Kind::Memory(_)) {
            // The limit lasts until the end of the fault, so the program may be killed again.
            tally_core::sleep_until(self.over, self.called_off);
            self.heal()?;
        }
        self.all("brought back", self.order.duration + EFFECT, self.is_back())
            .map(|_| ())
    }

    fn confirm_recovery(&mut self) -> Result<Effect, FaultError> {
        // From here on there is nothing to undo: the program runs, ready or not.
        self.on = false;
        let until = Instant::now() + self.ready_limit;
        for victim in &self.hit {
            let ready = |state: &State| (self.ready)(state);
            self.programs
                .one_ready(victim.index, until, self.called_off, &ready)
                .map_err(|problem: NotReady| FaultError(problem.to_string()))?;
        }
        let at = (self.now)();
        let back = self.hit.iter().map(|victim| {
            let now = self.programs.view(victim.index);
            let process = now.process.unwrap_or(0);
            let how = match self.kind {
                Kind::Kill | Kind::Memory(_) | Kind::PowerLoss => "was started again",
                Kind::Disk(_) if now.starts > victim.before.starts => "ended by itself, was started again",
                Kind::Pause | Kind::Disk(_) => "goes on",
            };
            format!("`{}` {how} as process {process} and is ready", victim.label)
        });
        Ok(Effect {
            at,
            evidence: back.collect::<Vec<_>>().join("; "),
        })
    }

    fn clean_up(&mut self) -> Result<(), FaultError> {
        if !self.on {
            return Ok(());
        }
        self.heal()?;
        self.all("brought back", EFFECT, self.is_back()).map(|_| ())
    }
}
