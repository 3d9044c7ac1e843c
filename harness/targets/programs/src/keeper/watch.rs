//! The loop of the keeper: compares the state that a program should be in with the state that it is in, and acts on the difference.

use std::io::{self, PipeReader, PipeWriter, Read};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, WaitOptions, kill_process, wait};
use tokio::net::unix::pipe::Receiver as PipeReceiver;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc::Receiver;

use super::disk::KeptDisk;
use super::log::Log;
use super::output::copy;
use super::{GRACE, MARK, describe, refusal, tell};
use crate::message::{Config, Event, Order};
use crate::port;
use crate::tree::{self, Process};

/// Interval for polling whether a process tree has reacted to a signal; not every process notifies the keeper.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// How long killed processes may take to disappear.
const GONE: Duration = Duration::from_secs(5);
/// Interval between memory checks while a limit applies.
const WEIGH: Duration = Duration::from_millis(20);
/// Delay before restarting a program that exceeded its memory limit, as systemd would restart it.
const RESTART: Duration = Duration::from_secs(1);

/// The desired state of the program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DesiredState {
    /// It runs.
    Run,
    /// All its processes are stopped until `until`; `told` is set once that was confirmed.
    Pause { until: Instant, told: bool },
    /// Killed, and restarted at `until`.
    Down { until: Instant, told: bool },
    /// The program exited by itself or could not be started, so there is no desired state.
    Nothing,
    /// Shutting down; the program has until `until` to exit by itself.
    End { until: Instant },
}

struct Watch {
    config: Config,
    wish: DesiredState,
    disk: KeptDisk,
    /// The memory limit for all its processes in bytes, and when the limit ends.
    cap: Option<(u64, Instant)>,
    /// The process that was started, until it is reaped.
    first: Option<Pid>,
    /// The exit status of `first`.
    ended: Option<ExitStatus>,
    log: Log,
    /// Signals when there is output to read.
    output: PipeReceiver,
    /// The same pipe, for reading without waiting for that signal.
    pipe: PipeReader,
    writer: PipeWriter,
}

/// Starts the program and supervises it until the orders end and none of its processes is left.
pub(super) async fn keep(config: Config, mut orders: Receiver<Order>) -> io::Result<()> {
    let mut children = signal(SignalKind::child())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let (reader, writer) = io::pipe()?;
    let disk = match KeptDisk::mount(&config) {
        Ok(disk) => disk,
        Err(why) => {
            tell(&Event::Refused(why));
            return Ok(());
        }
    };
    let mut watch = Watch {
        disk,
        wish: DesiredState::Run,
        cap: None,
        first: None,
        ended: None,
        log: Log::open(Path::new(&config.log))?,
        pipe: reader.try_clone()?,
        output: PipeReceiver::from_owned_fd(reader.into())?,
        writer,
        config,
    };
    watch.start();
    loop {
        let due = watch.due().into_iter().chain(watch.disk.due()).min();
        let ends = matches!(watch.wish, DesiredState::End { .. });
        tokio::select! {
            order = orders.recv(), if !ends => watch.obey(order),
            _ = terminate.recv(), if !ends => watch.obey(None),
            _ = children.recv() => {}
            output = watch.output.readable() => {
                output?;
                copy(|buffer| watch.output.try_read(buffer), &mut watch.log);
            }
            () = sleep_until(due) => {}
        }
        if watch.look() {
            break;
        }
    }
    // What the program wrote last may explain the verdict.
    copy(|buffer| watch.pipe.read(buffer), &mut watch.log);
    watch.log.finish_output();
    if let Err(error) = watch.disk.unmount() {
        watch
            .log
            .remark(&format!("the files of its disk were not kept: {error}"));
    }
    Ok(())
}

async fn sleep_until(due: Option<Instant>) {
    match due {
        Some(due) => tokio::time::sleep_until(due.into()).await,
        None => std::future::pending().await,
    }
}

impl Watch {
    fn start(&mut self) {
        copy(|buffer| self.pipe.read(buffer), &mut self.log);
        self.log.forget();
        self.ended = None;
        match self.spawn() {
            Ok(process) => {
                self.log.remark(&format!("started, process {process}"));
                self.first = Pid::from_raw(process as i32);
                self.wish = DesiredState::Run;
                tell(&Event::Started(process));
            }
            Err(error) => {
                self.wish = DesiredState::Nothing;
                tell(&Event::Refused(refusal(&error)));
            }
        }
    }

    fn spawn(&self) -> io::Result<u32> {
        let mut command = Command::new(&self.config.executable);
        if let Some((name, arguments)) = self.config.command.split_first() {
            command.arg0(name).args(arguments);
        }
        if let Some(folder) = &self.config.folder {
            command.current_dir(folder);
        }
        let environment = self.config.environment.iter().map(|(name, value)| (name, value));
        command
            .envs(environment)
            .env(MARK, std::process::id().to_string())
            .stdin(Stdio::null())
            .stdout(self.writer.try_clone()?)
            .stderr(self.writer.try_clone()?)
            .process_group(0);
        // `reap` waits for the child, and for the program's orphans.
        Ok(command.spawn()?.id())
    }

    fn obey(&mut self, order: Option<Order>) {
        let now = Instant::now();
        let until = |millis| now + Duration::from_millis(millis);
        if matches!(order, None | Some(Order::Heal)) {
            self.disk.heal(now);
        }
        match (order, self.wish) {
            (None, wish) => {
                Self::signal(Signal::TERM);
                if matches!(wish, DesiredState::Pause { .. }) {
                    Self::signal(Signal::CONT);
                }
                self.wish = DesiredState::End { until: now + GRACE };
            }
            (Some(Order::Kill(millis)), DesiredState::Run | DesiredState::Pause { .. }) => {
                self.wish = DesiredState::Down {
                    until: until(millis),
                    told: false,
                };
            }
            (Some(Order::PowerLoss(millis)), DesiredState::Run | DesiredState::Pause { .. }) => {
                self.disk.cut_power();
                self.obey(Some(Order::Kill(millis)));
            }
            (Some(Order::Disk(harm, millis)), DesiredState::Run | DesiredState::Pause { .. }) => {
                self.disk.hurt(harm, until(millis));
            }
            (Some(Order::Pause(millis)), DesiredState::Run) => {
                self.wish = DesiredState::Pause {
                    until: until(millis),
                    told: false,
                };
            }
            // Overlapping pauses merge into the one that ends later; a kill keeps the duration of its first order.
            (Some(Order::Pause(millis)), DesiredState::Pause { until: before, .. }) => {
                self.wish = DesiredState::Pause {
                    until: before.max(until(millis)),
                    told: false,
                };
            }
            (Some(Order::Cap(bytes, millis)), DesiredState::Run | DesiredState::Pause { .. }) => {
                self.cap = Some((bytes, until(millis)));
            }
            (Some(Order::Heal), DesiredState::Run) => self.cap = None,
            (Some(Order::Heal), DesiredState::Pause { told, .. }) => {
                self.wish = DesiredState::Pause { until: now, told }
            }
            (Some(Order::Heal), DesiredState::Down { told, .. }) => {
                self.cap = None;
                self.wish = DesiredState::Down { until: now, told };
            }
            (Some(_), DesiredState::Down { .. } | DesiredState::Nothing | DesiredState::End { .. }) => {}
        }
    }

    /// When to check the program again if no event comes first.
    fn due(&self) -> Option<Instant> {
        let fails = self.ended.is_some_and(|ended| !ended.success());
        match self.wish {
            DesiredState::Run if fails => Some(Instant::now() + POLL_INTERVAL),
            DesiredState::Run if self.cap.is_some() => Some(Instant::now() + WEIGH),
            DesiredState::Run | DesiredState::Nothing => None,
            DesiredState::Pause { told: false, .. } | DesiredState::Down { told: false, .. } => {
                Some(Instant::now() + POLL_INTERVAL)
            }
            DesiredState::Pause { until, .. } | DesiredState::Down { until, .. } => Some(until),
            DesiredState::End { until } => Some(until.max(Instant::now() + POLL_INTERVAL)),
        }
    }

    /// Moves the program towards its desired state; returns true once nothing is left to supervise.
    fn look(&mut self) -> bool {
        let is_empty = self.reap();
        let now = Instant::now();
        if self.disk.due().is_some_and(|due| now >= due) {
            self.disk.heal(now);
        }
        let wish = self.wish;
        match wish {
            DesiredState::Run | DesiredState::Pause { .. } if self.is_over(is_empty) => {}
            // Even a short pause lasts until it is confirmed, unless a process cannot be stopped.
            DesiredState::Pause { until, told } if now >= until && (told || now >= until + GONE) => {
                Self::signal(Signal::CONT);
                self.wish = DesiredState::Run;
                tell(&Event::Resumed);
            }
            DesiredState::Pause { until, told: false } => {
                let tree = kept();
                if tree.iter().all(|process| process.state == 'T') {
                    self.wish = DesiredState::Pause { until, told: true };
                    tell(&Event::Paused(tree.len()));
                } else {
                    send(&tree, Signal::STOP);
                }
            }
            DesiredState::Run if self.cap.is_some() => self.weigh(now),
            DesiredState::Down { until, told } if is_empty => {
                if !told {
                    self.disk.program_is_gone();
                    let ended = self.ended.map_or_else(String::new, describe);
                    self.log.remark(&format!("killed ({ended})"));
                    tell(&Event::Killed(ended, self.config.port.is_some_and(port::is_open)));
                    self.wish = DesiredState::Down { until, told: true };
                }
                if now >= until {
                    self.start();
                }
            }
            DesiredState::Down { .. } => {
                Self::signal(Signal::KILL);
                self.disk.program_is_killed();
            }
            DesiredState::End { .. } if is_empty => return true,
            DesiredState::End { until } if now >= until + GONE => {
                let left = kept().into_iter();
                let named = left.map(|process| (process.id, tree::command(&process)));
                tell(&Event::Left(named.collect()));
                return true;
            }
            DesiredState::End { until } if now >= until => Self::signal(Signal::KILL),
            DesiredState::Run
            | DesiredState::Pause { .. }
            | DesiredState::Nothing
            | DesiredState::End { .. } => {}
        }
        false
    }

    /// Kills all processes of the program if they exceed the memory limit, as the kernel does with a full control group.
    fn weigh(&mut self, now: Instant) {
        self.cap = self.cap.filter(|(_, until)| now < *until);
        let Some((most, _)) = self.cap else { return };
        let held: u64 = kept().iter().map(Process::resident).sum();
        if held > most {
            tell(&Event::Exceeded(held));
            self.log.remark(&format!("held {held} bytes, of {most}"));
            Self::signal(Signal::KILL);
            self.wish = DesiredState::Down {
                until: now + RESTART,
                told: false,
            };
        }
    }

    /// Whether the program ended by itself. If the first process exits successfully while others run, it has daemonised; if it
    /// fails, the others are ended too, as with systemd.
    fn is_over(&mut self, is_empty: bool) -> bool {
        let Some(ended) = self.ended else { return false };
        if !is_empty {
            if !ended.success() {
                Self::signal(Signal::KILL);
            }
            return !ended.success();
        }
        copy(|buffer| self.pipe.read(buffer), &mut self.log);
        let text = describe(ended);
        self.log.remark(&format!("ended by itself: {text}"));
        // Exiting is a correct reaction to a failing disk: a later sync may succeed without the data.
        if let Some(until) = self.disk.restart_at(Instant::now()) {
            self.wish = DesiredState::Down { until, told: true };
            tell(&Event::GaveUp(text));
        } else {
            self.wish = DesiredState::Nothing;
            tell(&Event::Ended(text, self.log.last_lines()));
        }
        true
    }

    /// Reaps exited processes; returns true if none is left. Orphans are reparented to this process, so none is missed.
    fn reap(&mut self) -> bool {
        loop {
            match wait(WaitOptions::NOHANG) {
                Ok(Some((process, status))) if Some(process) == self.first => {
                    use std::os::unix::process::ExitStatusExt;
                    self.first = None;
                    self.ended = Some(ExitStatus::from_raw(status.as_raw()));
                }
                Ok(Some(_)) | Err(rustix::io::Errno::INTR) => {}
                Ok(None) => return false,
                Err(_) => return true,
            }
        }
    }

    fn signal(signal: Signal) {
        send(&kept(), signal);
    }
}

/// Everything that descends from this process.
fn kept() -> Vec<Process> {
    tree::below(std::process::id(), &tree::all())
}

pub(super) fn send(to: &[Process], signal: Signal) {
    for process in to.iter().filter_map(|process| Pid::from_raw(process.id as i32)) {
        // A process that has exited meanwhile needs no signal.
        let _gone = kill_process(process, signal);
    }
}
