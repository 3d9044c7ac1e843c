//! The store's files, on a disk with fault injection.
//!
//! To simulate a loss of power, writes are held back in an in-memory overlay, which stands for the disk's cache. Reads see
//! the overlay until the power fails; then whatever has not reached the real file is lost.

mod held;

use std::collections::BTreeMap;
use std::fmt;
use std::fs::File;
use std::io::Error as IoError;
use std::ops::Bound;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use redb::backends::FileBackend;
use redb::{BackendError, StorageBackend};
use serde::{Deserialize, Serialize};

use held::Overlay;

/// The power fails once this many bytes are held back, however long the disk's cache is set to last.
const MAX_HELD_BYTES: u64 = 256 << 20;
/// "No space left on device" and "Input/output error", see errno(3).
const ENOSPC: i32 = 28;
const EIO: i32 = 5;

/// How a disk fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DiskFault {
    /// It refuses writes for lack of space.
    Full,
    /// Every sync takes this much longer.
    Slow(Duration),
    /// Every sync fails.
    Fail,
    /// The power fails during a sync, and a random part of the unsynced data is lost.
    PowerLoss {
        /// For how long before the outage the disk confirms syncs of data that is only in its cache; 0 for an honest disk.
        cache: Duration,
        /// Seed that selects the surviving data.
        seed: u64,
    },
}

/// An effect of a fault, reported when it happens.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DiskEvent {
    /// A write was refused.
    Refused,
    /// A sync failed.
    Failed,
    /// A sync was late.
    Delayed,
    /// The power failed, and this many unsynced bytes are lost. From now on nothing is read or written.
    Outage(u64),
}

type Listener = dyn Fn(DiskEvent) + Send + Sync;

/// The handle on a disk that can fail. Clones are the same disk.
#[derive(Clone)]
pub struct Disk(Arc<Shared>);

struct Shared {
    /// Whether a fault was ever injected. Until then, calls need not take the locks.
    has_had_fault: AtomicBool,
    /// The injected fault, and when it ends.
    fault: Mutex<Option<(DiskFault, Instant)>>,
    pages: Mutex<Pages>,
    notify: Box<Listener>,
}

/// One of the store's files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum FileKind {
    Tables,
    Log,
}

/// The held-back writes of each file.
#[derive(Debug, Default)]
struct Overlays(BTreeMap<FileKind, Overlay>);

impl Overlays {
    fn for_file(&mut self, disk_file: &DiskFile) -> Result<&mut Overlay, BackendError> {
        Ok(self
            .0
            .entry(disk_file.kind)
            .or_insert(Overlay::new(disk_file.file.len()?)))
    }

    fn bytes(&self) -> u64 {
        self.0.values().map(Overlay::bytes).sum()
    }
}

/// Where written pages are.
#[derive(Debug, Default)]
enum Pages {
    #[default]
    File,
    /// Some are held back, at least until this instant.
    Overlay(Overlays, Instant),
    /// The power is off: the held-back pages are lost, and every read and write fails.
    PowerOff,
}

impl fmt::Debug for Disk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Disk")
            .field("fault", &self.active_fault())
            .finish_non_exhaustive()
    }
}

impl Default for Disk {
    fn default() -> Self {
        Self::new(|_| ())
    }
}

impl Disk {
    /// A disk that works. `notify` is called for everything that a fault does; it should not block.
    pub fn new(notify: impl Fn(DiskEvent) + Send + Sync + 'static) -> Self {
        Self(Arc::new(Shared {
            has_had_fault: AtomicBool::new(false),
            fault: Mutex::default(),
            pages: Mutex::default(),
            notify: Box::new(notify),
        }))
    }

    /// Injects `fault` until `until`, replacing any other fault. A loss of power has no end.
    pub fn inject(&self, fault: DiskFault, until: Instant) {
        *self.0.fault.lock().unwrap_or_else(PoisonError::into_inner) = Some((fault, until));
        self.0.has_had_fault.store(true, Ordering::Release);
    }

    /// Cuts the power now, even in the middle of a write.
    pub fn cut_power(&self) {
        let mut pages = self.pages();
        let lost = match &*pages {
            Pages::File => 0,
            Pages::Overlay(overlays, _) => overlays.bytes(),
            Pages::PowerOff => return,
        };
        *pages = Pages::PowerOff;
        self.0.has_had_fault.store(true, Ordering::Release);
        (self.0.notify)(DiskEvent::Outage(lost));
    }

    fn pages(&self) -> MutexGuard<'_, Pages> {
        self.0.pages.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn has_had_fault(&self) -> bool {
        self.0.has_had_fault.load(Ordering::Acquire)
    }

    fn check_power(&self) -> Result<(), BackendError> {
        if self.has_had_fault() && matches!(*self.pages(), Pages::PowerOff) {
            return Err(power_off_error());
        }
        Ok(())
    }

    fn active_fault(&self) -> Option<DiskFault> {
        if !self.has_had_fault() {
            return None;
        }
        let (fault, until) = (*self.0.fault.lock().unwrap_or_else(PoisonError::into_inner))?;
        let is_active = matches!(fault, DiskFault::PowerLoss { .. }) || Instant::now() < until;
        is_active.then_some(fault)
    }
}

/// A file on a disk that can fail.
#[derive(Debug)]
pub(crate) struct DiskFile {
    file: FileBackend,
    kind: FileKind,
    disk: Disk,
}

impl DiskFile {
    pub(crate) fn new(file: File, kind: FileKind, disk: Disk) -> Self {
        Self {
            file: FileBackend::new(file),
            kind,
            disk,
        }
    }

    /// A sync during a power-loss fault.
    fn sync_before_outage(&self, cache: Duration, seed: u64) -> Result<(), BackendError> {
        let mut pages = self.disk.pages();
        match &mut *pages {
            Pages::PowerOff => Err(power_off_error()),
            // From here on the files stay as of this sync; later writes are held back.
            Pages::File if !cache.is_zero() => {
                self.file.sync_data()?;
                *pages = Pages::Overlay(Overlays::default(), Instant::now() + cache);
                Ok(())
            }
            // Nothing was written since the fault began, so the outage waits for a later sync.
            Pages::File => self.file.sync_data(),
            // The disk confirms the sync although the data is only in its cache.
            Pages::Overlay(overlays, until)
                if Instant::now() < *until && overlays.bytes() < MAX_HELD_BYTES =>
            {
                Ok(())
            }
            Pages::Overlay(overlays, _) => {
                let mut lost = overlays.bytes();
                // An honest disk is interrupted in the middle of this sync, so a part of the data survives.
                if cache.is_zero() {
                    lost -= overlays.for_file(self)?.write_random_sectors(&self.file, seed)?;
                }
                *pages = Pages::PowerOff;
                (self.disk.0.notify)(DiskEvent::Outage(lost));
                Err(power_off_error())
            }
        }
    }
}

fn power_off_error() -> BackendError {
    IoError::other("the power is off").into()
}

impl StorageBackend for DiskFile {
    fn len(&self) -> Result<u64, BackendError> {
        if self.disk.has_had_fault() {
            match &mut *self.disk.pages() {
                Pages::File => {}
                Pages::Overlay(overlays, _) => return Ok(overlays.for_file(self)?.len()),
                Pages::PowerOff => return Err(power_off_error()),
            }
        }
        self.file.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        if self.disk.has_had_fault() {
            match &mut *self.disk.pages() {
                Pages::File => {}
                Pages::Overlay(overlays, _) => return overlays.for_file(self)?.read(&self.file, offset, out),
                Pages::PowerOff => return Err(power_off_error()),
            }
        }
        self.file.read(offset, out)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        if self.disk.has_had_fault() {
            match &mut *self.disk.pages() {
                Pages::File => {}
                Pages::Overlay(overlays, _) => {
                    overlays.for_file(self)?.set_len(len);
                    return Ok(());
                }
                Pages::PowerOff => return Err(power_off_error()),
            }
        }
        self.file.set_len(len)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        self.disk.check_power()?;
        match self.disk.active_fault() {
            None | Some(DiskFault::Full) => self.file.sync_data(),
            Some(DiskFault::Slow(delay)) => {
                (self.disk.0.notify)(DiskEvent::Delayed);
                std::thread::sleep(delay);
                self.file.sync_data()
            }
            Some(DiskFault::Fail) => {
                (self.disk.0.notify)(DiskEvent::Failed);
                Err(IoError::from_raw_os_error(EIO).into())
            }
            Some(DiskFault::PowerLoss { cache, seed }) => self.sync_before_outage(cache, seed),
        }
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        self.disk.check_power()?;
        match self.disk.active_fault() {
            Some(DiskFault::Full) => {
                (self.disk.0.notify)(DiskEvent::Refused);
                return Err(IoError::from_raw_os_error(ENOSPC).into());
            }
            Some(DiskFault::PowerLoss { cache, .. }) => {
                let mut pages = self.disk.pages();
                // An honest disk holds writes back only until the next sync, during which the power fails.
                if matches!(*pages, Pages::File) && cache.is_zero() {
                    *pages = Pages::Overlay(Overlays::default(), Instant::now());
                }
                match &mut *pages {
                    Pages::File => {}
                    Pages::Overlay(overlays, _) => {
                        return overlays.for_file(self)?.write(&self.file, offset, data);
                    }
                    Pages::PowerOff => return Err(power_off_error()),
                }
            }
            None | Some(DiskFault::Slow(_) | DiskFault::Fail) => {}
        }
        self.file.write(offset, data)
    }

    fn close(&self) -> Result<(), BackendError> {
        self.file.close()
    }

    fn try_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.file.try_lock_range(start, end)
    }

    fn try_lock_shared_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.file.try_lock_shared_range(start, end)
    }

    fn lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.file.lock_range(start, end)
    }

    fn lock_shared_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.file.lock_shared_range(start, end)
    }

    fn unlock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.file.unlock_range(start, end)
    }

    fn query_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.file.query_lock_range(start, end)
    }
}
