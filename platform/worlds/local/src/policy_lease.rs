//! Lets an attached run choose the scaling policy of a running shared pool.
//!
//! The run writes the policy's name to a file in the data directory, which counts for as long as the run holds its lock.
//! So the choice outlasts a crash of the control plane, and ends with the run even if that is killed.

use std::fs::{File, TryLockError};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tally_model::{PlatformConfig, Scaler};
use tally_process::status::Status;
use tally_roles::autoscaler::Event;
use tally_runtime::Inbox;

use crate::private::open_private_for_append;

const LEASE_FILE: &str = "policy.lock";
/// No event announces that a lock was taken.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The platform returns to its own policy when this is dropped.
#[derive(Debug)]
pub struct PolicyLease {
    _locked: File,
}

impl PolicyLease {
    /// Asks the platform with this data directory for `policy`. Its status shows when that is in effect.
    ///
    /// # Errors
    /// If the file cannot be written, or is locked: by another run, or for a moment by the platform.
    pub fn take(data: &Path, policy: Scaler) -> std::io::Result<Self> {
        let mut file = open_private_for_append(&data.join(LEASE_FILE))?;
        file.try_lock()?;
        file.set_len(0)?;
        file.write_all(policy.to_string().as_bytes())?;
        Ok(Self { _locked: file })
    }
}

fn leased_policy(data: &Path) -> Option<Scaler> {
    let file = File::open(data.join(LEASE_FILE)).ok()?;
    match file.try_lock_shared() {
        Err(TryLockError::WouldBlock) => Scaler::from_name(&std::io::read_to_string(file).ok()?),
        Ok(()) | Err(TryLockError::Error(_)) => None,
    }
}

/// Tells the autoscaler and the status page whenever a lease begins or ends.
pub(crate) async fn follow(
    data: PathBuf,
    platform: PlatformConfig,
    autoscaler: Inbox<Event>,
    status: Arc<Status>,
) {
    let mut active = platform.scaler;
    while !autoscaler.is_closed() {
        let wanted = leased_policy(&data).unwrap_or(platform.scaler);
        if wanted != active {
            active = wanted;
            let shadows = platform.scaling.shadows.clone();
            if autoscaler
                .send(Event::SwitchPolicy { active, shadows })
                .await
                .is_ok()
            {
                status.set_policy(active);
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
