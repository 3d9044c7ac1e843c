//! Disk and clock faults of the control plane. The supervisor writes them as lines to the control plane's standard
//! input, and reads their effects as lines from its standard output.

use std::io::BufRead;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use rustix::process::{Signal, getpid, kill_process};
use serde::{Deserialize, Serialize};
use tally_embedded::{Disk, DiskEvent, DiskFault, Embedded};
use tally_process::Error;
use tokio::sync::mpsc;

use tally_supervisor::child::report;

/// A power loss waits for a sync of the disk. If none comes for this long, the power is cut anyway.
const POWER_CUT_TIMEOUT: Duration = Duration::from_secs(1);
/// Most end-of-fault notices that wait until the store is open.
const FAULT_END_CAPACITY: usize = 64;

/// A fault of the control plane's disk or clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DiskOrClockFault {
    /// Its store's disk fails.
    Disk(DiskFault),
    /// It is restarted with a wall clock that is this many milliseconds ahead; behind, if negative.
    Clock(i64),
}

/// A fault of the disk, and its remaining duration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DiskFaultSpec {
    pub(crate) fault: DiskFault,
    pub(crate) for_millis: u64,
}

impl DiskFaultSpec {
    /// The spec of a fault that lasts until `until`; none if that has passed.
    pub(crate) fn lasting_until(fault: DiskFault, until: Instant) -> Option<Self> {
        let remaining = until.saturating_duration_since(Instant::now());
        (!remaining.is_zero()).then_some(Self {
            fault,
            for_millis: remaining.as_millis() as u64,
        })
    }
}

/// What a control plane reports besides its announcement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum FaultNotice {
    /// A disk fault had an effect.
    Disk(DiskEvent),
    /// A disk fault has ended, and a commit has become durable since.
    Durable,
    /// The time that its wall clock shows, in nanoseconds since 1970.
    Clock(u64),
}

/// Nanoseconds since 1970 by the clock of this host.
pub(crate) fn wall_clock_nanos() -> u64 {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH);
    since_epoch.map_or(0, |since_epoch| since_epoch.as_nanos() as u64)
}

/// The disk, which fails as the lines on standard input instruct it.
#[derive(Debug)]
pub(crate) struct FaultyDisk {
    pub(crate) disk: Disk,
    fault_end_times: mpsc::Receiver<Instant>,
}

impl FaultyDisk {
    /// Starts reading faults from standard input; `spec` is a fault that is already active.
    pub(crate) fn listen(spec: Option<DiskFaultSpec>) -> Result<Self, Error> {
        let disk = Disk::new(on_disk_event);
        let (sender, fault_end_times) = mpsc::channel(FAULT_END_CAPACITY);
        let reader = DiskFaultReader {
            disk: disk.clone(),
            fault_end_times: sender,
        };
        if let Some(spec) = spec {
            reader.inject(spec);
        }
        std::thread::Builder::new()
            .name("orders".to_owned())
            .spawn(move || reader.read_faults())
            .map_err(Error::system("cannot start a thread"))?;
        Ok(Self {
            disk,
            fault_end_times,
        })
    }

    /// Writes to the store after each fault has ended, and reports when that write is durable.
    pub(crate) async fn confirm_recoveries(mut self, store: Arc<Embedded>) {
        while let Some(end) = self.fault_end_times.recv().await {
            tokio::time::sleep_until(end.into()).await;
            if store.probe_disk().await.is_ok() {
                report(&FaultNotice::Durable);
            }
        }
    }
}

/// Receives disk faults from the supervisor.
struct DiskFaultReader {
    disk: Disk,
    fault_end_times: mpsc::Sender<Instant>,
}

impl DiskFaultReader {
    fn read_faults(&self) {
        for line in std::io::stdin().lock().lines().map_while(Result::ok) {
            match serde_json::from_str(&line) {
                Ok(spec) => self.inject(spec),
                Err(error) => tracing::warn!(%error, "an order was not understood"),
            }
        }
    }

    fn inject(&self, DiskFaultSpec { fault, for_millis }: DiskFaultSpec) {
        tracing::info!(?fault, for_millis, "a fault of the disk begins");
        let until = Instant::now() + Duration::from_millis(for_millis);
        self.disk.inject(fault, until);
        // A power loss ends this process, so there is no recovery for it to confirm.
        if let DiskFault::PowerLoss {
            cache: cache_duration,
            ..
        } = fault
        {
            let disk = self.disk.clone();
            std::thread::spawn(move || {
                std::thread::sleep(cache_duration + POWER_CUT_TIMEOUT);
                disk.cut_power();
            });
        } else if self.fault_end_times.try_send(until).is_err() {
            tracing::warn!("the end of a fault will not be shown");
        }
    }
}

/// Reports an effect of a fault. After a loss of power this process ends at once.
fn on_disk_event(event: DiskEvent) {
    report(&FaultNotice::Disk(event));
    if matches!(event, DiskEvent::Outage(_))
        && let Err(error) = kill_process(getpid(), Signal::KILL)
    {
        tracing::error!(%error, "this process goes on without power");
    }
}
