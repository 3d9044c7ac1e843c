//! The state of a program, as its supervisor reports it.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tally_core::HoldKind;
use tally_disk::Loss;
use tally_supervisor::Process;

use crate::crash::Crash;
use crate::message::{DiskHits, Event};
use crate::restart::Restarts;

/// The lifecycle phase of an instance.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Phase {
    /// Nothing is known yet.
    #[default]
    Starting,
    /// It runs.
    Running,
    /// A fault has stopped all its processes.
    Paused,
    /// A fault has killed it, or it has exited under a restart policy; it will be started again.
    Killed,
    /// It ended by itself, or did not come back.
    Ended,
}

impl Phase {
    /// For people: "it is ...".
    pub const fn name(self) -> &'static str {
        match self {
            Self::Starting => "starting",
            Self::Running => "running",
            Self::Paused => "paused",
            Self::Killed => "killed",
            Self::Ended => "gone",
        }
    }
}

/// The current state of an instance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct State {
    /// What it is called: `store`, or `store-0` if there are several.
    pub label: String,
    /// The name of its program.
    pub program: String,
    /// Its port, if it has one.
    pub port: Option<u16>,
    /// Its lifecycle phase.
    pub phase: Phase,
    /// The process that was started, while it runs.
    pub process: Option<u32>,
    /// How it last exited.
    pub ended: Option<String>,
    /// How often it was started again.
    pub restarts: u32,
    /// Resident bytes of all its processes; shared memory counts once per process.
    pub resident_bytes: u64,
    /// The CPU time of all its processes, including those that have exited.
    pub cpu: Duration,
    /// Its live processes.
    pub processes: Vec<Process>,
}

/// Why an instance is not ready.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotReady {
    /// It is not there any more.
    #[error("{0}")]
    Ended(Crash),
    /// It runs, and does not answer as it should.
    #[error("`{program}` was not ready after {tries} tries: {reason}; its log is {}", log.display())]
    Silent {
        /// The instance.
        program: String,
        /// How often it was asked.
        tries: u32,
        /// Why the last attempt failed.
        reason: String,
        /// Its log file.
        log: PathBuf,
    },
}

/// Processes that could not be ended: number and command line.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct Left(pub Vec<(u32, String)>);

impl fmt::Display for Left {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let named: Vec<String> = self
            .0
            .iter()
            .map(|(id, command)| format!("{id} ({command})"))
            .collect();
        write!(f, "these processes could not be ended: {}", named.join(", "))
    }
}

/// The known state of an instance. Events are counted, so that a late reader does not miss them.
#[derive(Clone, Debug, Default)]
pub(crate) struct View {
    /// Whether it was killed for good.
    pub(crate) is_retired: bool,
    pub(crate) is_supervisor_gone: bool,
    pub(crate) phase: Phase,
    pub(crate) process: Option<u32>,
    /// How the program last ended, such as `exit code 1`.
    pub(crate) ended: Option<String>,
    /// Its last lines of output, if it ended by itself.
    pub(crate) last_lines: Vec<String>,
    /// Another process listened on its port when it ended by itself.
    pub(crate) is_port_taken: bool,
    /// Why it could not be started.
    pub(crate) start_error: Option<String>,
    /// The exits of its driver, by whether a disk fault explains them.
    pub(crate) driver_exits: BTreeMap<bool, DriverExitsView>,
    pub(crate) starts: u32,
    pub(crate) kills: u32,
    /// How many of those ends were due to a `kill`, and not to another kind of fault.
    pub(crate) plain_kills: u32,
    pub(crate) killed_at: Option<Instant>,
    pub(crate) pauses: u32,
    pub(crate) resumes: u32,
    /// How often it was found running during a pause.
    pub(crate) wakeups: u32,
    pub(crate) resumed_at: Option<Instant>,
    /// How it first exited after an error of its disk, and how often it has.
    pub(crate) excused_exits: Option<(String, u32)>,
    /// The exits that its restart policy has covered. The label is not filled in.
    pub(crate) restarts: Restarts,
    /// Whether it is down only until that policy starts it again.
    pub(crate) is_restarting: bool,
    /// The result of making its disk durable, once that is known.
    pub(crate) write_back: Option<Result<(), String>>,
    /// The kind of fault that last paused it or took it down, and when that is due to end.
    pub(crate) last_hold: Option<(HoldKind, Instant)>,
    /// How many limits on its memory were set.
    pub(crate) memory_limits_set: u32,
    /// The value of `memory_limits_set` when it last exceeded a memory limit; 0 if it never has.
    pub(crate) exceeded_limit_number: u32,
    /// The bytes of memory that it used when it exceeded that limit.
    pub(crate) bytes_when_exceeded: u64,
    /// How many faults of its disk have begun.
    pub(crate) disk_faults: usize,
    /// What each of them has affected, once it has ended. The plan limits their number.
    pub(crate) disk_hits: Vec<DiskHits>,
    pub(crate) power: PowerView,
    /// Its last graceful shutdown.
    pub(crate) shutdown: Option<ShutdownView>,
    /// Processes that the last pause stopped.
    pub(crate) paused_processes: usize,
    /// Its port was still open after the last kill.
    pub(crate) is_port_open: bool,
    /// The id and command line of each process that could not be ended.
    pub(crate) leftover_processes: Vec<(u32, String)>,
}

/// How often a driver has exited, with the details of the first exit.
#[derive(Clone, Debug)]
pub(crate) struct DriverExitsView {
    pub(crate) first_status: String,
    /// The last lines of output before the first exit.
    pub(crate) first_lines: Vec<String>,
    pub(crate) count: u32,
}

/// A graceful shutdown of an instance.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ShutdownView {
    /// The value of [`View::kills`] before the shutdown.
    pub(crate) kills_before: u32,
    pub(crate) took: Duration,
    /// Whether the program outlasted its grace period and had to be killed.
    pub(crate) killed: bool,
}

/// The power losses of an instance.
#[derive(Clone, Debug, Default)]
pub(crate) struct PowerView {
    /// What each power loss discarded, or why it failed. The plan limits their number.
    pub(crate) losses: Vec<Arc<Result<Loss, String>>>,
    /// How many power losses waited for a certain disk call, and saw it in time.
    pub(crate) strikes: u32,
    /// How many power losses waited for their call in vain.
    pub(crate) misses: u32,
    /// How many matching calls the program had made at the last miss.
    pub(crate) calls_at_last_miss: u32,
}

impl View {
    /// Whether a fault of a kind other than `own` keeps it paused or down.
    pub(crate) fn is_held_by_other_than(&self, own: HoldKind) -> bool {
        matches!(self.phase, Phase::Paused | Phase::Killed)
            && self.last_hold.is_some_and(|(kind, _)| kind != own)
    }

    /// How often the driver has exited without a disk fault to explain it.
    pub(super) fn unexplained_driver_exits(&self) -> u32 {
        self.driver_exits.get(&false).map_or(0, |exits| exits.count)
    }

    pub(super) fn on_event(&mut self, event: Event) {
        match event {
            Event::Started(process) => {
                self.phase = Phase::Running;
                self.process = Some(process);
                self.starts += 1;
                self.is_restarting = false;
            }
            Event::Restarting(how, is_failure) => {
                self.restarts.exits += 1;
                self.restarts.failures += u32::from(is_failure);
                self.restarts.last_exit.clone_from(&how);
                self.is_restarting = true;
                self.await_restart(how);
            }
            Event::WrittenBack(result) => self.write_back = Some(result),
            Event::Refused(reason) => {
                self.end(format!("it was not started: {reason}"), Vec::new());
                self.start_error = Some(reason);
            }
            Event::Ended(how, lines, is_port_taken) => {
                self.is_port_taken = is_port_taken;
                self.end(how, lines);
            }
            Event::DriverExited(how, lines, on_faulty_disk) => {
                let exits = self
                    .driver_exits
                    .entry(on_faulty_disk)
                    .or_insert(DriverExitsView {
                        first_status: how,
                        first_lines: lines,
                        count: 0,
                    });
                exits.count += 1;
            }
            Event::Killed(how, is_port_open) => {
                self.kills += 1;
                self.plain_kills += u32::from(matches!(self.last_hold, Some((HoldKind::Kill, _))));
                self.killed_at = Some(Instant::now());
                self.is_port_open = is_port_open;
                self.await_restart(how);
            }
            Event::Held(kind, duration) => self.last_hold = Some((kind, Instant::now() + duration)),
            Event::Limited => self.memory_limits_set += 1,
            Event::Exceeded(bytes) => {
                self.exceeded_limit_number = self.memory_limits_set;
                self.bytes_when_exceeded = bytes;
            }
            Event::DiskFailing => self.disk_faults += 1,
            Event::DiskHealed(hits) => self.disk_hits.push(hits),
            // It counts as killed by the disk fault, because it will be restarted.
            Event::GaveUp(how) => {
                self.excused_exits.get_or_insert_with(|| (how.clone(), 0)).1 += 1;
                self.await_restart(how);
            }
            Event::PowerLost(loss) => self.power.losses.push(Arc::new(loss)),
            Event::Struck => self.power.strikes += 1,
            Event::Missed(calls) => {
                self.power.misses += 1;
                self.power.calls_at_last_miss = calls;
            }
            Event::ShutDown(took, killed) => {
                self.shutdown = Some(ShutdownView {
                    kills_before: self.kills,
                    took,
                    killed,
                });
            }
            Event::Paused(paused_processes) => {
                self.pauses += 1;
                self.paused_processes = paused_processes;
                self.phase = Phase::Paused;
            }
            Event::Woken => self.wakeups += 1,
            Event::Resumed => {
                self.resumes += 1;
                self.resumed_at = Some(Instant::now());
                self.phase = Phase::Running;
            }
            Event::Left(processes) => self.leftover_processes = processes,
        }
    }

    /// The supervisor itself failed or was killed.
    pub(super) fn on_supervisor_lost(&mut self, how: &str) {
        let reason = format!("its supervisor is gone ({how}), and it was ended for that");
        if self.phase == Phase::Starting {
            self.start_error = Some(reason.clone());
        }
        self.end(reason, Vec::new());
    }

    fn await_restart(&mut self, how: String) {
        self.phase = Phase::Killed;
        self.process = None;
        self.ended = Some(how);
    }

    fn end(&mut self, how: String, lines: Vec<String>) {
        self.phase = Phase::Ended;
        self.process = None;
        self.ended = Some(how);
        self.last_lines = lines;
    }
}
