//! Keeps the control plane running: starts it, restarts it when it dies, and keeps it stopped during a fault.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use tally_embedded::{DiskEvent, DiskFault};
use tally_model::{NodeId, Pod, PodPhase};
use tally_supervisor::child::AsyncChild;
use tally_supervisor::{Signal, signal};
use tally_wire::services::Vitals;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::announce::Announcement;
use crate::config::ControlPlaneConfig;
use crate::disk_and_clock::{DiskFaultSpec, FaultNotice, wall_clock_nanos};

/// A control plane that exits sooner than this is restarted with exponential backoff.
const MIN_STABLE_UPTIME: Duration = Duration::from_secs(2);
const BACKOFF_MIN: Duration = Duration::from_millis(20);
const BACKOFF_MAX: Duration = Duration::from_secs(2);

/// How long the process may take to exit at shutdown before it is killed.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(2);

/// What is known of the control plane now.
#[derive(Clone, Debug, Default)]
struct ProcessState {
    process: Option<u32>,
    announcement: Option<Announcement>,
    start_count: u32,
    /// How the last process ended, such as `signal 9`.
    exit_reason: String,
}

#[derive(Debug)]
struct Shared {
    state: watch::Sender<ProcessState>,
    restart_not_before: Mutex<Option<Instant>>,
    /// A fault of its disk, and its end.
    disk_fault: watch::Sender<Option<(DiskFault, Instant)>>,
    /// How far its clock is ahead, in milliseconds, and until when.
    clock_fault: Mutex<Option<(i64, Instant)>>,
    /// The effects of disk and clock faults that the process has reported.
    vitals: Mutex<Vitals>,
    shutdown: CancellationToken,
    tasks: TaskTracker,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A handle to the supervised control plane.
#[derive(Clone, Debug)]
pub(super) struct ControlPlane {
    shared: Arc<Shared>,
}

impl ControlPlane {
    pub(super) fn start(config: ControlPlaneConfig, log: PathBuf, shutdown: CancellationToken) -> Self {
        let shared = Shared {
            state: watch::Sender::new(ProcessState::default()),
            restart_not_before: Mutex::new(None),
            disk_fault: watch::Sender::new(None),
            clock_fault: Mutex::new(None),
            vitals: Mutex::default(),
            shutdown,
            tasks: TaskTracker::new(),
        };
        let control_plane = Self {
            shared: Arc::new(shared),
        };
        control_plane
            .shared
            .tasks
            .spawn(control_plane.clone().supervise(config, log));
        // `stop` waits for the tracker, which finishes only once it is closed.
        control_plane.shared.tasks.close();
        control_plane
    }

    /// Waits until the control plane has reported the addresses on which it listens.
    pub(super) async fn wait_for_announcement(&self) -> Announcement {
        let mut state = self.shared.state.subscribe();
        loop {
            let announcement = state.borrow_and_update().announcement.clone();
            if let Some(announcement) = announcement {
                return announcement;
            }
            if state.changed().await.is_err() {
                // The sender is gone, so no announcement will ever come.
                std::future::pending::<()>().await;
            }
        }
    }

    /// Its process id, if it is running.
    pub(super) fn process_id(&self) -> Option<u32> {
        self.shared.state.borrow().process
    }

    /// The control plane as a pod, and how its last process ended. The incarnation counts its starts from 0.
    pub(super) fn pod_with_exit_reason(&self) -> (Pod, String) {
        let state = self.shared.state.borrow().clone();
        let phase = match (&state.process, &state.announcement) {
            (Some(_), Some(_)) => PodPhase::Running,
            (Some(_), None) => PodPhase::Starting,
            (None, _) => PodPhase::Gone,
        };
        let pod = Pod {
            name: "control-plane".into(),
            node: NodeId::Control,
            incarnation: state.start_count.saturating_sub(1),
            phase,
            address: state
                .announcement
                .map(|announcement| announcement.grpc.to_string()),
            process: state.process,
        };
        (pod, state.exit_reason)
    }

    /// Does not restart it before `until`.
    pub(super) fn delay_restart(&self, until: Instant) {
        *lock(&self.shared.restart_not_before) = Some(until);
    }

    /// Makes its disk fail until then, now and after every start.
    pub(super) fn inject_disk_fault(&self, fault: DiskFault, until: Instant) {
        self.shared.disk_fault.send_replace(Some((fault, until)));
    }

    /// Restarts it with a clock that is `millis` ahead, and again with the right clock after `until`.
    pub(super) fn inject_clock_offset(&self, millis: i64, until: Instant) {
        *lock(&self.shared.clock_fault) = Some((millis, until));
        self.kill();
        let control_plane = self.clone();
        tokio::spawn(async move {
            tokio::time::sleep_until(until.into()).await;
            control_plane.kill();
        });
    }

    fn kill(&self) {
        if let Some(process) = self.process_id() {
            signal(process, Signal::KILL);
        }
    }

    /// What it has reported about its disk and clock.
    pub(super) fn vitals(&self) -> Vitals {
        *lock(&self.shared.vitals)
    }

    fn on_fault_notice(&self, line: &str) {
        let mut vitals = lock(&self.shared.vitals);
        match serde_json::from_str(line) {
            Ok(FaultNotice::Disk(DiskEvent::Refused)) => vitals.refused += 1,
            Ok(FaultNotice::Disk(DiskEvent::Failed)) => vitals.failed += 1,
            Ok(FaultNotice::Disk(DiskEvent::Delayed)) => vitals.delayed += 1,
            Ok(FaultNotice::Disk(DiskEvent::Outage(lost))) => {
                vitals.outages += 1;
                vitals.lost += lost;
                // The power loss is over for the next process.
                self.shared.disk_fault.send_replace(None);
            }
            Ok(FaultNotice::Durable) => vitals.durable += 1,
            Ok(FaultNotice::Clock(child_clock)) => {
                vitals.clock_millis =
                    (i128::from(child_clock) - i128::from(wall_clock_nanos())) as i64 / 1_000_000;
            }
            Err(error) => tracing::warn!(%error, line, "the control plane sent an unknown message"),
        }
    }

    /// Terminates it and waits until it is gone. Cancel the shutdown token first, or it is restarted.
    pub(super) async fn stop(&self) {
        if let Some(process) = self.process_id() {
            // A paused process cannot handle SIGTERM.
            signal(process, Signal::CONT);
            signal(process, Signal::TERM);
        }
        self.shared.tasks.wait().await;
    }

    async fn supervise(self, mut config: ControlPlaneConfig, log: PathBuf) {
        let mut backoff = BACKOFF_MIN;
        let mut disk = self.shared.disk_fault.subscribe();
        while !self.shared.shutdown.is_cancelled() {
            let started = Instant::now();
            let fault = *disk.borrow_and_update();
            config.disk = fault.and_then(|(fault, until)| DiskFaultSpec::lasting_until(fault, until));
            let clock = *lock(&self.shared.clock_fault);
            config.clock = match clock {
                Some((millis, until)) if until > started => millis,
                _ => 0,
            };

            if let Some(announcement) = self.run_once(&config, &mut disk, &log).await {
                // Keep the addresses, so that clients can reconnect.
                config.grpc = announcement.grpc;
                config.http = announcement.http.unwrap_or(config.http);
            }

            backoff = if started.elapsed() > MIN_STABLE_UPTIME {
                BACKOFF_MIN
            } else {
                (backoff * 2).min(BACKOFF_MAX)
            };
            let not_before = lock(&self.shared.restart_not_before).take();
            let backoff_end = Instant::now() + backoff;
            let until = not_before.map_or(backoff_end, |fault_end| fault_end.max(backoff_end));
            tokio::select! {
                () = tokio::time::sleep_until(until.into()) => {}
                () = self.shared.shutdown.cancelled() => return,
            }
        }
    }

    /// Runs the control plane once, until it exits. Returns the addresses that it announced, if it got that far.
    async fn run_once(
        &self,
        config: &ControlPlaneConfig,
        disk: &mut watch::Receiver<Option<(DiskFault, Instant)>>,
        log: &Path,
    ) -> Option<Announcement> {
        let mut process = match super::spawn("control-plane", config, log).await {
            Ok(process) => process,
            Err(error) => {
                tracing::error!(%error, "the control plane was not started");
                return None;
            }
        };

        let id = process.id;
        self.shared.state.send_modify(|state| {
            state.process = Some(id);
            state.start_count += 1;
        });

        let mut announcement = None;
        loop {
            tokio::select! {
                line = process.next_line() => match line {
                    Some(line) => match serde_json::from_str::<Announcement>(&line) {
                        Ok(announced) => {
                            self.shared.state.send_modify(|state| state.announcement = Some(announced.clone()));
                            announcement = Some(announced);
                        }
                        Err(_) => self.on_fault_notice(&line),
                    },
                    None => break,
                },
                Ok(()) = disk.changed() => {
                    let fault = *disk.borrow_and_update();
                    self.send_disk_fault(&mut process, fault).await;
                }
                () = self.shared.shutdown.cancelled() => break,
            }
        }

        let exit_reason = self.wait_for_exit(&mut process).await;
        self.shared.state.send_modify(|state| {
            state.process = None;
            state.announcement = None;
            state.exit_reason = exit_reason;
        });
        announcement
    }

    /// Passes a fault of the disk on.
    async fn send_disk_fault(&self, process: &mut AsyncChild, disk: Option<(DiskFault, Instant)>) {
        let Some(spec) = disk.and_then(|(fault, until)| DiskFaultSpec::lasting_until(fault, until)) else {
            return;
        };
        // A process that has died gets the fault when it is restarted.
        if let Err(error) = process.send(&spec).await {
            tracing::debug!(%error, "the control plane did not accept a disk fault");
        }
    }

    /// Waits for the process to exit, and returns how it ended.
    async fn wait_for_exit(&self, process: &mut AsyncChild) -> String {
        let id = process.id;
        tokio::select! {
            exit_reason = process.wait_for_exit() => return exit_reason,
            () = self.shared.shutdown.cancelled() => {}
        }
        if let Ok(exit_reason) = tokio::time::timeout(SHUTDOWN_GRACE, process.wait_for_exit()).await {
            return exit_reason;
        }
        signal(id, Signal::KILL);
        process.wait_for_exit().await
    }
}
