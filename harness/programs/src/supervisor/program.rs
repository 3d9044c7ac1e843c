//! Supervises a program: compares its desired state with its actual state, and acts on the difference.

use std::io::{self, PipeReader, Read};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::ExitStatus;
use std::time::{Duration, Instant};

use nix::fcntl::{FcntlArg, fcntl};
use tally_core::{HoldKind, Moment, Stop};
use tally_disk::Interference;
use tally_history::Doubt;
use tally_history::journal::Kind;
use tally_supervisor::child::report;
use tally_supervisor::{Process, ProcessTree, Signal, describe_exit};
use tokio::net::unix::pipe::Receiver as PipeReceiver;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc::Receiver;

use super::disk::ProgramDisk;
use super::interference;
use super::log::{BYTES_PER_ROUND, Log};
use super::stop::Stopping;
use crate::driver::DRIVER_EXITED;
use crate::message::{Config, Event, Instruction};
use crate::port;
use crate::restart::Restart;

/// How long a program may take to exit after SIGTERM; then all its processes are killed.
pub const GRACE: Duration = Duration::from_secs(5);
/// Interval for polling whether a process tree has reacted to a signal; not every process notifies the supervisor.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// How long killed processes may take to disappear.
const KILL_TIMEOUT: Duration = Duration::from_secs(5);
/// Interval between memory checks while a limit applies.
const MEMORY_INTERVAL: Duration = Duration::from_millis(20);
/// Delay before restarting a program that exceeded its memory limit or has a restart policy.
const RESTART_DELAY: Duration = Duration::from_secs(1);
/// Half of what a pipe holds by default (pipe(7)). A program that writes this much between two reads may soon have to wait.
const BURST_BYTES: usize = 32 << 10;

/// The desired state of the program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Goal {
    Run,
    /// All its processes are stopped until `until`; `is_reported` is set once that was reported.
    Pause {
        until: Instant,
        is_reported: bool,
    },
    /// Asked to shut down; `Down` follows.
    Stop(Stopping),
    /// Ended by `cause`, and restarted at `until`; `is_reported` is set once its end was reported.
    Down {
        cause: HoldKind,
        until: Instant,
        is_reported: bool,
    },
    /// It exited by itself, and its restart policy starts it again at `until`.
    Restart {
        until: Instant,
    },
    /// The program exited by itself or could not be started, so there is no desired state.
    Exited,
    /// Shutting down; the program has until `until` to exit by itself.
    End {
        until: Instant,
    },
}

struct Supervisor {
    config: Config,
    goal: Goal,
    /// A shutdown and its downtime that wait for the end of a pause. A stopped process cannot handle a signal, so its
    /// grace period begins only then.
    deferred_stop: Option<(Stop, Duration)>,
    disk: ProgramDisk,
    /// The restart policy in force. There is none before the load, so that a program which cannot start says why at once.
    restart: Option<Restart>,
    /// The first way in which the disk or another process has interfered with the program.
    interference: Option<Doubt>,
    /// Whether its port was closed after it last went down; false until it does.
    has_released_port: bool,
    /// The memory limit for all its processes in bytes, and when the limit ends.
    memory_limit: Option<(u64, Instant)>,
    /// The process that was started, until it is reaped.
    main_process: Option<u32>,
    /// The exit status of `main_process`.
    exit: Option<ExitStatus>,
    log: Log,
    /// Signals when there is output to read.
    output: PipeReceiver,
    /// The same pipe, for reading without waiting for that signal.
    pipe: PipeReader,
    tree: ProcessTree,
}

/// Starts the program and supervises it until the instructions end and none of its processes is left.
pub(super) async fn supervise(
    config: Config,
    tree: ProcessTree,
    reader: PipeReader,
    mut instructions: Receiver<Instruction>,
) -> io::Result<()> {
    let mut child_signals = signal(SignalKind::child())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let disk = match ProgramDisk::mount(&config) {
        Ok(disk) => disk,
        Err(why) => {
            report(&Event::Refused(why));
            return Ok(());
        }
    };

    let mut supervisor = Supervisor {
        disk,
        restart: None,
        interference: None,
        has_released_port: false,
        goal: Goal::Run,
        deferred_stop: None,
        memory_limit: None,
        main_process: None,
        exit: None,
        log: Log::with_journal(Path::new(&config.log)),
        pipe: reader.try_clone()?,
        output: PipeReceiver::from_owned_fd(reader.into())?,
        tree,
        config,
    };
    if supervisor.config.hosts_driver {
        supervisor.log.watch_driver();
    }
    supervisor.start();

    loop {
        let due = supervisor.due().into_iter().chain(supervisor.disk.due()).min();
        let is_ending = matches!(supervisor.goal, Goal::End { .. });
        tokio::select! {
            instruction = instructions.recv(), if !is_ending => supervisor.apply(instruction),
            _ = terminate.recv(), if !is_ending => supervisor.apply(None),
            _ = child_signals.recv() => {}
            () = supervisor.disk.struck.notified() => {}
            output = supervisor.output.readable() => {
                output?;
                if supervisor.log.copy(|buffer| supervisor.output.try_read(buffer)) >= BURST_BYTES {
                    // Only the pipes of such programs grow, because all pipes of a user share one limit.
                    let _refused = fcntl(&supervisor.pipe, FcntlArg::F_SETPIPE_SZ(BYTES_PER_ROUND as i32));
                }
            }
            () = sleep_until(due) => {}
        }
        let is_finished = supervisor.reconcile();
        if is_finished {
            break;
        }
    }

    // What the program wrote last may explain the verdict.
    supervisor.copy_pending_output();
    supervisor.log.finish_output();
    if let Err(error) = supervisor.disk.unmount(Path::new(&supervisor.config.log)) {
        supervisor
            .log
            .note(&format!("the files of its disk were not kept: {error}"));
    }
    // Record the interference again: the first attempt fails if the real disk is full, and it may have room now.
    if let Some(doubt) = &supervisor.interference
        && let Err(error) = interference::record(Path::new(&supervisor.config.log), doubt)
    {
        supervisor
            .log
            .note(&format!("the interference of its disk was not recorded: {error}"));
    }
    Ok(())
}

async fn sleep_until(due: Option<Instant>) {
    match due {
        Some(due) => tokio::time::sleep_until(due.into()).await,
        None => std::future::pending().await,
    }
}

impl Supervisor {
    fn copy_pending_output(&mut self) {
        self.log.copy(|buffer| self.pipe.read(buffer));
    }

    fn start(&mut self) {
        self.copy_pending_output();
        self.report_driver_exits();
        self.log.clear_recent();
        self.note_taken_port();
        self.exit = None;
        self.deferred_stop = None;
        self.disk.before_program_start();
        // `reconcile` reaps the child, and the program's orphans.
        let started = self.tree.command(&self.config.command).and_then(|mut command| {
            command.process_group(0);
            Ok(self.disk.spawn(command)?.id())
        });
        match started {
            Ok(process) => {
                self.log
                    .event(Kind::Start, &format!("started, process {process}"), "started");
                self.main_process = Some(process);
                self.goal = Goal::Run;
                report(&Event::Started(process));
            }
            Err(error) => {
                self.goal = Goal::Exited;
                let why = explain_exec_error(&error);
                self.log.note(&format!("could not be started: {why}"));
                report(&Event::Refused(why));
            }
        }
    }

    /// Reports the exits of a hosted driver, except those that a kill or a shutdown has caused.
    fn report_driver_exits(&mut self) {
        for status in self.log.take_driver_exits() {
            if matches!(self.goal, Goal::Run | Goal::Pause { .. }) {
                let mut lines = self.log.last_lines();
                lines.retain(|line| !line.starts_with(DRIVER_EXITED));
                report(&Event::DriverExited(
                    status,
                    lines,
                    self.disk.explains_exit(Instant::now()),
                ));
            }
        }
    }

    /// Records that another process listens on the port which the program had released. To be called while none of the
    /// program's own processes exists.
    fn note_taken_port(&mut self) {
        if self.has_released_port
            && self.interference.is_none()
            && let Some(port) = self.config.port.filter(|port| port::is_open(*port))
        {
            let log = Path::new(&self.config.log);
            let doubt = interference::taken_port(log, port);
            self.log.note(&doubt.cause);
            let _repeated_at_the_end = interference::record(log, &doubt);
            self.interference = Some(doubt);
        }
    }

    /// Records how the disk has interfered. To be called before the goal changes.
    fn note_interference(&mut self) {
        let Some(found) = self.disk.take_interference() else {
            return;
        };
        let is_signalled = !matches!(self.goal, Goal::Run | Goal::Exited);
        // Only the first interference is kept. An interrupted call is ignored while Tally itself signals the program,
        // for a fault or a shutdown, because those signals interrupt calls too.
        let is_caused_by_tally = is_signalled && found == Interference::InterruptedCall;
        if self.interference.is_some() || is_caused_by_tally {
            return;
        }

        let log = &Path::new(&self.config.log).to_owned();
        let doubt = interference::doubt(log, &found);
        // Written as the program's output, because a failed start shows only the last lines of that.
        let lines = format!("[tally] {}\n[tally] {}\n", doubt.cause, doubt.remedy);
        self.copy_pending_output();
        self.log.finish_output();
        self.log.write(lines.as_bytes());
        let _repeated_at_the_end = interference::record(log, &doubt);
        self.interference = Some(doubt);
    }

    /// Changes the goal as `instruction` asks. `None` stands for the end of the input or SIGTERM, and ends the
    /// program.
    fn apply(&mut self, instruction: Option<Instruction>) {
        self.note_interference();
        // An instruction may end the pause, or stop the program anew.
        self.verify_pause();
        if self.config.hosts_driver {
            // An exit before this instruction is not its effect.
            self.copy_pending_output();
            self.report_driver_exits();
        }

        let now = Instant::now();
        let after = |millis| now + Duration::from_millis(millis);
        match (instruction, self.goal) {
            (Some(Instruction::Ready(start)), _) => self.disk.on_program_ready(start),
            (Some(Instruction::WriteBack), _) => self.disk.write_back(),
            (Some(Instruction::Load), _) => {
                self.restart = self.config.restart;
                self.disk.load_begins();
            }
            (Some(Instruction::Heal(kind)), _) => self.heal(kind, now),
            (None, goal) => {
                self.disk.end_fault(now);
                self.disk.cancel_power_loss();
                self.memory_limit = None;
                self.disk.set_moment(Some(Moment::Shutdown));
                self.tree.signal(Signal::TERM);
                if matches!(goal, Goal::Pause { .. }) {
                    self.tree.signal(Signal::CONT);
                }
                self.goal = Goal::End { until: now + GRACE };
            }
            (Some(Instruction::Kill(millis)), Goal::Run | Goal::Stop(_) | Goal::Pause { .. }) => {
                self.goal = Goal::Down {
                    cause: HoldKind::Kill,
                    until: after(millis),
                    is_reported: false,
                };
            }
            (Some(Instruction::PowerLoss(outage)), Goal::Run | Goal::Stop(_) | Goal::Pause { .. }) => {
                if let Some(down) = self.disk.lose_power(outage) {
                    self.power_off(down);
                }
            }
            (Some(Instruction::Stop(stop, millis)), Goal::Run) => {
                self.begin_stop(stop, Duration::from_millis(millis));
            }
            (Some(Instruction::Stop(stop, millis)), Goal::Pause { .. }) => {
                self.deferred_stop = Some((stop, Duration::from_millis(millis)));
            }
            // A disk fault and a memory limit also await a program that is down.
            (Some(Instruction::Disk(fault, millis)), _) => {
                self.disk.inject(fault, after(millis));
            }
            (Some(Instruction::Pause(millis)), Goal::Run | Goal::Pause { .. }) => {
                self.goal = Goal::Pause {
                    until: after(millis),
                    is_reported: false,
                };
            }
            (Some(Instruction::LimitMemory(bytes, millis)), _) => {
                self.memory_limit = Some((bytes, after(millis)));
                report(&Event::Limited);
            }
            (
                Some(_),
                Goal::Stop(_) | Goal::Down { .. } | Goal::Restart { .. } | Goal::Exited | Goal::End { .. },
            ) => {}
        }
    }

    fn begin_stop(&mut self, stop: Stop, downtime: Duration) {
        self.log.note(&format!("sending {}", stop.signal.name()));
        self.disk.set_moment(Some(Moment::Shutdown));
        self.goal = Goal::Stop(Stopping::begin(stop, downtime, self.main_process));
    }

    /// Reports if a program that was seen to be stopped no longer is.
    fn verify_pause(&self) {
        if matches!(
            self.goal,
            Goal::Pause {
                is_reported: true,
                ..
            }
        ) && !self.tree.processes().iter().all(Process::is_stopped)
        {
            report(&Event::Woken);
        }
    }

    /// Ends a pause, and begins the shutdown that has waited for it.
    fn resume(&mut self) {
        self.verify_pause();
        self.goal = Goal::Run;
        if let Some((stop, downtime)) = self.deferred_stop.take() {
            self.begin_stop(stop, downtime);
        }
        self.tree.signal(Signal::CONT);
        report(&Event::Resumed);
    }

    /// Ends the fault of this `kind`, and the pause or downtime that it has caused.
    fn heal(&mut self, kind: HoldKind, now: Instant) {
        match kind {
            HoldKind::Memory => self.memory_limit = None,
            HoldKind::Disk => self.disk.end_fault(now),
            HoldKind::PowerLoss => self.disk.cancel_power_loss(),
            HoldKind::Stop => {
                if let Some((stop, downtime)) = &mut self.deferred_stop {
                    (stop.grace, *downtime) = (Duration::ZERO, Duration::ZERO);
                }
            }
            _ => {}
        }
        // This only moves deadlines to now; `reconcile` then acts on them.
        match &mut self.goal {
            Goal::Pause { until, .. } if kind == HoldKind::Pause => *until = now,
            Goal::Down { cause, until, .. } if kind == *cause => *until = now,
            Goal::Stop(stopping) if kind == HoldKind::Stop => {
                stopping.grace_ends = now;
                stopping.downtime = Duration::ZERO;
            }
            _ => {}
        }
    }

    /// Kills the program after its disk has lost power.
    fn power_off(&mut self, down: Duration) {
        // Stopped first, so that no process sees another one die and reacts to that.
        self.tree.signal(Signal::STOP);
        self.tree.signal(Signal::KILL);
        self.disk.on_program_killed();
        if !matches!(self.goal, Goal::Exited | Goal::End { .. }) {
            self.goal = Goal::Down {
                cause: HoldKind::PowerLoss,
                until: Instant::now() + down,
                is_reported: false,
            };
        }
    }

    /// When to check the program again if no event comes first.
    fn due(&self) -> Option<Instant> {
        let main_process_failed = self.exit.is_some_and(|exit| !exit.success());
        match self.goal {
            Goal::Run if main_process_failed => Some(Instant::now() + POLL_INTERVAL),
            Goal::Run if self.memory_limit.is_some() => Some(Instant::now() + MEMORY_INTERVAL),
            Goal::Run | Goal::Exited => None,
            Goal::Stop(stopping) => Some(stopping.grace_ends),
            Goal::Pause {
                is_reported: false, ..
            }
            | Goal::Down {
                is_reported: false, ..
            } => Some(Instant::now() + POLL_INTERVAL),
            Goal::Pause { until, .. } | Goal::Down { until, .. } | Goal::Restart { until } => Some(until),
            Goal::End { until } => Some(until.max(Instant::now() + POLL_INTERVAL)),
        }
    }

    /// Moves the program towards its desired state; returns true once nothing is left to supervise.
    fn reconcile(&mut self) -> bool {
        self.note_interference();
        self.report_driver_exits();
        let is_tree_empty = self.reap();

        let now = Instant::now();
        if let Some(down) = self.disk.poll(now) {
            if let Goal::Stop(stopping) = self.goal {
                stopping.cut_short(now);
            }
            self.power_off(down);
        }

        let goal = self.goal;
        if matches!(goal, Goal::Run | Goal::Pause { .. }) && self.handle_own_exit(is_tree_empty) {
            return false;
        }
        match goal {
            // Even a short pause lasts until it is confirmed, unless a process cannot be stopped.
            Goal::Pause { until, is_reported }
                if now >= until && (is_reported || now >= until + KILL_TIMEOUT) =>
            {
                self.resume();
            }
            Goal::Pause {
                until,
                is_reported: false,
            } => {
                if let Some(stopped) = self.tree.pause() {
                    self.goal = Goal::Pause {
                        until,
                        is_reported: true,
                    };
                    report_hold(HoldKind::Pause, until);
                    report(&Event::Paused(stopped));
                }
            }
            Goal::Run if self.memory_limit.is_some() => self.enforce_memory_limit(now),
            Goal::Stop(mut stopping) => {
                self.goal = if stopping.try_finish(&self.tree, self.main_process, is_tree_empty, now) {
                    Goal::Down {
                        cause: HoldKind::Stop,
                        until: now + stopping.downtime,
                        is_reported: false,
                    }
                } else {
                    Goal::Stop(stopping)
                };
            }
            Goal::Down {
                cause,
                until,
                is_reported,
            } if is_tree_empty => {
                if !is_reported {
                    report_hold(cause, until);
                    self.report_killed();
                    self.goal = Goal::Down {
                        cause,
                        until,
                        is_reported: true,
                    };
                }
                if now >= until {
                    self.start();
                }
            }
            Goal::Down { .. } => self.tree.signal(Signal::KILL),
            Goal::Restart { until } if now >= until => self.start(),
            Goal::End { .. } if is_tree_empty => return true,
            Goal::End { until } if now >= until + KILL_TIMEOUT => {
                report(&Event::Left(super::describe(&self.tree.processes())));
                return true;
            }
            Goal::End { until } if now >= until => self.tree.signal(Signal::KILL),
            Goal::Run | Goal::Pause { .. } | Goal::Restart { .. } | Goal::Exited | Goal::End { .. } => {}
        }
        false
    }

    /// Reaps exited processes, keeping the status of the main one. Returns whether no process is left.
    fn reap(&mut self) -> bool {
        self.tree.reap(|process, status| {
            if self.main_process == Some(process) {
                self.main_process = None;
                self.exit = Some(status);
            }
        })
    }

    /// Completes a power loss, if there is one, and reports that all processes of the killed program are gone.
    fn report_killed(&mut self) {
        self.disk.on_program_gone();
        self.note_interference();
        let exit = self.exit.map_or_else(String::new, describe_exit);
        self.copy_pending_output();
        self.log.event(
            Kind::Exit,
            &format!("killed ({exit})"),
            &format!("ended by a fault: {exit}"),
        );
        let is_port_open = self.config.port.is_some_and(port::is_open);
        self.has_released_port = !is_port_open;
        report(&Event::Killed(exit, is_port_open));
    }

    /// Kills all processes of the program if they exceed the memory limit, as the kernel does with a full control group.
    fn enforce_memory_limit(&mut self, now: Instant) {
        self.memory_limit = self.memory_limit.filter(|(_, until)| now < *until);
        let Some((limit, _)) = self.memory_limit else {
            return;
        };
        let resident: u64 = self.tree.processes().iter().map(Process::resident_bytes).sum();
        if resident > limit {
            report(&Event::Exceeded(resident));
            let text = format!("held {resident} bytes, of {limit}");
            let description = format!(
                "out of memory: it held {} KiB, and the limit is {} KiB",
                resident >> 10,
                limit >> 10
            );
            self.log.event(Kind::Note, &text, &description);
            self.tree.signal(Signal::KILL);
            self.goal = Goal::Down {
                cause: HoldKind::Memory,
                until: now + RESTART_DELAY,
                is_reported: false,
            };
        }
    }

    /// Returns whether the program ended by itself, and reports that once no process is left. If the main process exits
    /// successfully while others run, it has daemonised; if it fails, the others are killed, as with systemd.
    fn handle_own_exit(&mut self, is_tree_empty: bool) -> bool {
        let Some(exit) = self.exit else {
            return false;
        };
        if !is_tree_empty {
            if !exit.success() {
                self.tree.signal(Signal::KILL);
            }
            return !exit.success();
        }
        self.copy_pending_output();
        let text = describe_exit(exit);
        let note = format!("ended by itself: {text}");
        self.log.event(Kind::Exit, &note, &note);
        self.note_taken_port();
        let is_port_taken = self.config.port.is_some_and(port::is_open);
        self.has_released_port = !is_port_taken;
        // Exiting is a correct reaction to a failing disk: a later sync may succeed without the data.
        if let Some(until) = self.disk.restart_at(Instant::now()) {
            self.goal = Goal::Down {
                cause: HoldKind::Disk,
                until,
                is_reported: true,
            };
            report_hold(HoldKind::Disk, until);
            report(&Event::GaveUp(text));
        } else if self.restart.is_some_and(|policy| policy.covers(exit)) {
            self.goal = Goal::Restart {
                until: Instant::now() + RESTART_DELAY,
            };
            report(&Event::Restarting(text, !exit.success()));
        } else {
            self.goal = Goal::Exited;
            report(&Event::Ended(text, self.log.last_lines(), is_port_taken));
        }
        true
    }
}

/// Reports which kind of fault keeps the program from running, so that overlapping faults can allow for it.
fn report_hold(kind: HoldKind, until: Instant) {
    report(&Event::Held(
        kind,
        until.saturating_duration_since(Instant::now()),
    ));
}

/// Explains an error from executing a file.
fn explain_exec_error(error: &io::Error) -> String {
    match error.raw_os_error().map(rustix::io::Errno::from_raw_os_error) {
        Some(rustix::io::Errno::NOEXEC) => {
            "it is neither an executable for this host nor a script that begins with `#!`".to_owned()
        }
        // The file itself was found.
        Some(rustix::io::Errno::NOENT) => "the interpreter or loader that it names is missing".to_owned(),
        _ => error.to_string(),
    }
}
