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

/// Between two looks at whether all of a tree has obeyed a signal: not every process that does tells this one.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// How long what was killed may take to be gone.
const GONE: Duration = Duration::from_secs(5);
/// Between two looks at how much memory a program holds that may not hold more than a limit.
const WEIGH: Duration = Duration::from_millis(20);
/// How long a program is gone that held too much; as with systemd, somebody starts it again.
const RESTART: Duration = Duration::from_secs(1);

/// What is wished of the program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Wish {
    /// It runs.
    Run,
    /// All of it is stopped until then; `told` once it was seen to be.
    Pause { until: Instant, told: bool },
    /// It is gone until then.
    Down { until: Instant, told: bool },
    /// It ended by itself, or could not be started: nothing is wished any more.
    Nothing,
    /// It ends, by itself until then.
    End { until: Instant },
}

struct Watch {
    config: Config,
    wish: Wish,
    disk: KeptDisk,
    /// The most bytes that all of it may hold in memory, and until when.
    cap: Option<(u64, Instant)>,
    /// The process that was started, until it is reaped.
    first: Option<Pid>,
    /// How that one ended.
    ended: Option<ExitStatus>,
    log: Log,
    /// Tells when there is something to read.
    output: PipeReceiver,
    /// The same pipe, to be read without being told.
    pipe: PipeReader,
    writer: PipeWriter,
}

/// Starts the program and keeps it until there are no more orders and nothing of it is left.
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
        wish: Wish::Run,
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
        let ends = matches!(watch.wish, Wish::End { .. });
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
    drop(watch.disk);
    if let Some(data) = &watch.config.data {
        forget(Path::new(data));
    }
    Ok(())
}

/// Removes what a program stored, and the folder around it with the last. Whoever is still there sees what was not removed.
fn forget(data: &Path) {
    let _seen_by_who_started_it = std::fs::remove_dir_all(data);
    let Some(around) = data.parent() else { return };
    // Commands of faults have folders beside it, which are empty unless they wrote something.
    for other in std::fs::read_dir(around).into_iter().flatten().flatten() {
        let _has_something = std::fs::remove_dir(other.path());
    }
    let _not_the_last = std::fs::remove_dir(around);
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
                self.wish = Wish::Run;
                tell(&Event::Started(process));
            }
            Err(error) => {
                self.wish = Wish::Nothing;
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
        // It is waited for in `reap`, with whatever else of the program is lost.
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
                if matches!(wish, Wish::Pause { .. }) {
                    Self::signal(Signal::CONT);
                }
                self.wish = Wish::End { until: now + GRACE };
            }
            (Some(Order::Kill(millis)), Wish::Run | Wish::Pause { .. }) => {
                self.wish = Wish::Down {
                    until: until(millis),
                    told: false,
                };
            }
            (Some(Order::PowerLoss(millis)), Wish::Run | Wish::Pause { .. }) => {
                self.disk.cut_power();
                self.obey(Some(Order::Kill(millis)));
            }
            (Some(Order::Disk(harm, millis)), Wish::Run | Wish::Pause { .. }) => {
                self.disk.hurt(harm, until(millis));
            }
            (Some(Order::Pause(millis)), Wish::Run) => {
                self.wish = Wish::Pause {
                    until: until(millis),
                    told: false,
                };
            }
            // Two pauses overlap into the longer one; a kill lasts as it was ordered first.
            (Some(Order::Pause(millis)), Wish::Pause { until: before, .. }) => {
                self.wish = Wish::Pause {
                    until: before.max(until(millis)),
                    told: false,
                };
            }
            (Some(Order::Cap(bytes, millis)), Wish::Run | Wish::Pause { .. }) => {
                self.cap = Some((bytes, until(millis)));
            }
            (Some(Order::Heal), Wish::Run) => self.cap = None,
            (Some(Order::Heal), Wish::Pause { told, .. }) => self.wish = Wish::Pause { until: now, told },
            (Some(Order::Heal), Wish::Down { told, .. }) => {
                self.cap = None;
                self.wish = Wish::Down { until: now, told };
            }
            (Some(_), Wish::Down { .. } | Wish::Nothing | Wish::End { .. }) => {}
        }
    }

    /// When it has to be looked again if nothing happens.
    fn due(&self) -> Option<Instant> {
        let fails = self.ended.is_some_and(|ended| !ended.success());
        match self.wish {
            Wish::Run if fails => Some(Instant::now() + POLL_INTERVAL),
            Wish::Run if self.cap.is_some() => Some(Instant::now() + WEIGH),
            Wish::Run | Wish::Nothing => None,
            Wish::Pause { told: false, .. } | Wish::Down { told: false, .. } => {
                Some(Instant::now() + POLL_INTERVAL)
            }
            Wish::Pause { until, .. } | Wish::Down { until, .. } => Some(until),
            Wish::End { until } => Some(until.max(Instant::now() + POLL_INTERVAL)),
        }
    }

    /// Does what has to be done; true once nothing is left to be kept.
    fn look(&mut self) -> bool {
        let is_empty = self.reap();
        let now = Instant::now();
        if self.disk.due().is_some_and(|due| now >= due) {
            self.disk.heal(now);
        }
        let wish = self.wish;
        match wish {
            Wish::Run | Wish::Pause { .. } if self.is_over(is_empty) => {}
            // However short it is, it lasts until it was seen, unless somebody cannot be stopped.
            Wish::Pause { until, told } if now >= until && (told || now >= until + GONE) => {
                Self::signal(Signal::CONT);
                self.wish = Wish::Run;
                tell(&Event::Resumed);
            }
            Wish::Pause { until, told: false } => {
                let tree = kept();
                if tree.iter().all(|process| process.state == 'T') {
                    self.wish = Wish::Pause { until, told: true };
                    tell(&Event::Paused(tree.len()));
                } else {
                    send(&tree, Signal::STOP);
                }
            }
            Wish::Run if self.cap.is_some() => self.weigh(now),
            Wish::Down { until, told } if is_empty => {
                if !told {
                    self.disk.program_is_gone();
                    let ended = self.ended.map_or_else(String::new, describe);
                    self.log.remark(&format!("killed ({ended})"));
                    tell(&Event::Killed(ended, self.config.port.is_some_and(port::is_open)));
                    self.wish = Wish::Down { until, told: true };
                }
                if now >= until {
                    self.start();
                }
            }
            Wish::Down { .. } => Self::signal(Signal::KILL),
            Wish::End { .. } if is_empty => return true,
            Wish::End { until } if now >= until + GONE => {
                let left = kept().into_iter();
                let named = left.map(|process| (process.id, tree::command(process.id)));
                tell(&Event::Left(named.collect()));
                return true;
            }
            Wish::End { until } if now >= until => Self::signal(Signal::KILL),
            Wish::Run | Wish::Pause { .. } | Wish::Nothing | Wish::End { .. } => {}
        }
        false
    }

    /// Kills all of it if it holds more memory than it may, as the kernel does with a full control group.
    fn weigh(&mut self, now: Instant) {
        self.cap = self.cap.filter(|(_, until)| now < *until);
        let Some((most, _)) = self.cap else { return };
        let held: u64 = kept().iter().map(Process::resident).sum();
        if held > most {
            tell(&Event::Exceeded(held));
            self.log.remark(&format!("held {held} bytes, of {most}"));
            Self::signal(Signal::KILL);
            self.wish = Wish::Down {
                until: now + RESTART,
                told: false,
            };
        }
    }

    /// Whether the program ended by itself. A first process that ends well while others go on has made itself a daemon; one that
    /// fails takes the rest with it, as with systemd.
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
        // Stopping is a right answer to a disk that fails: a later sync may succeed without the data.
        if let Some(until) = self.disk.restart_at(Instant::now()) {
            self.wish = Wish::Down { until, told: true };
            tell(&Event::GaveUp(text));
        } else {
            self.wish = Wish::Nothing;
            tell(&Event::Ended(text, self.log.last_lines()));
        }
        true
    }

    /// Takes note of all that ended; true if nothing is left. Whatever loses its parent is given to this process, so none can hide.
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
        // One that is gone meanwhile needs no signal.
        let _gone = kill_process(process, signal);
    }
}
