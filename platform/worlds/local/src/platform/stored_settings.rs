//! Records the settings that a data directory was created with, so that no platform with different settings uses it.
//!
//! Sets, members and keys in the store belong to one protocol, one suite and one number of replicas. A platform with others
//! would find sets that look ready and never compute anything.

use std::fs::{self, File};
use std::io::{ErrorKind, Write};
use std::path::Path;

use serde::{Deserialize, Serialize};
use tally_model::{PlatformConfig, Protocol, Suite};

use super::{Error, system_error};
use crate::private::{create_folder, open_private_for_append};

/// Name of the file in a data directory.
const SETTINGS_FILE: &str = "made-with.json";
/// Files that a data directory has once a platform ran there.
const MARKER_FILES: [&str; 2] = ["cluster", "tally.redb"];

/// Whether `data` has files, and no platform has claimed it. `TALLY_STATE_DIR` may name a folder with the user's own `data`.
pub fn is_foreign_data(data: &Path) -> bool {
    let is_claimed = [SETTINGS_FILE, "tally.redb", "events/control.jsonl"]
        .iter()
        .any(|name| data.join(name).exists());
    // An interrupted claim leaves this file behind, so it is not the user's.
    let temp_name = format!("{SETTINGS_FILE}.new");
    // A folder that is missing or unreadable counts as empty.
    let mut entries = fs::read_dir(data).into_iter().flatten().flatten();
    !is_claimed && entries.any(|entry| entry.file_name() != temp_name.as_str())
}

/// The settings that a platform and its files must have in common.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MadeWith {
    /// How its sets agree.
    pub protocol: Protocol,
    /// The suite of its keys.
    pub suite: Suite,
    /// Replicas per set; 0 with `protocol = none`.
    pub replicas: u8,
}

impl std::fmt::Display for MadeWith {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "protocol {}, suite {}", self.protocol, self.suite)?;
        if self.replicas > 0 {
            write!(f, ", {} replicas per set", self.replicas)?;
        }
        Ok(())
    }
}

impl MadeWith {
    /// The settings of this platform.
    pub const fn of(platform: &PlatformConfig) -> Self {
        Self {
            protocol: platform.protocol,
            suite: platform.suite,
            replicas: platform.replicas_per_set(),
        }
    }

    /// Claims the directory for this platform: records the settings in an empty one, durably and before anything else, and
    /// accepts one that has the same. Creates the directory.
    ///
    /// # Errors
    /// [`Error::SettingsMismatch`], and [`Error::System`] if the settings file cannot be read or written.
    pub(crate) fn claim(self, data: &Path) -> Result<(), Error> {
        let file = data.join(SETTINGS_FILE);
        let made = match fs::read(&file) {
            Ok(text) => serde_json::from_slice(&text).ok(),
            Err(error) if error.kind() == ErrorKind::NotFound => {
                let was_used = MARKER_FILES.iter().any(|name| data.join(name).exists());
                if !was_used {
                    return self
                        .persist(data)
                        .map_err(system_error(format!("cannot write {}", file.display())));
                }
                // A platform ran here with unknown settings, which counts as a mismatch.
                None
            }
            Err(error) => return Err(system_error(format!("cannot read {}", file.display()))(error)),
        };

        if made == Some(self) {
            return Ok(());
        }
        Err(Error::SettingsMismatch {
            data: data.to_owned(),
            made,
            wanted: self,
        })
    }

    fn persist(self, data: &Path) -> std::io::Result<()> {
        create_folder(data)?;
        let temp_path = data.join(format!("{SETTINGS_FILE}.new"));
        // Left over from an interrupted write.
        let _ignored = fs::remove_file(&temp_path);
        let mut file = open_private_for_append(&temp_path)?;
        file.write_all(&serde_json::to_vec(&self)?)?;
        file.sync_all()?;
        fs::rename(temp_path, data.join(SETTINGS_FILE))?;
        // The name must survive a crash as well as the contents.
        File::open(data)?.sync_all()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(protocol: Protocol, suite: Suite, replicas: u8) -> MadeWith {
        MadeWith::of(&PlatformConfig {
            protocol,
            suite,
            replicas,
            ..PlatformConfig::default()
        })
    }

    /// An empty directory accepts any platform; from then on only one with the same protocol, suite and size.
    #[test]
    fn a_data_directory_accepts_only_its_original_settings() {
        let pbft = of(Protocol::Pbft, Suite::Modern, 4);
        let none = of(Protocol::None, Suite::Modern, 4);
        let others = [
            none,
            of(Protocol::Collect, Suite::Modern, 4),
            of(Protocol::Pbft, Suite::Report, 4),
            of(Protocol::Pbft, Suite::Modern, 7),
        ];
        let folder = tempfile::tempdir().unwrap();
        let data = folder.path().join("data");
        pbft.claim(&data).unwrap();
        pbft.claim(&data).unwrap();
        for other in others {
            let refused = other.claim(&data).unwrap_err();
            assert!(
                matches!(refused, Error::SettingsMismatch { made: Some(made), wanted, .. } if (made, wanted) == (pbft, other)),
                "{refused}"
            );
        }
        pbft.claim(&data).unwrap();
        // Without replicas, the configured number of replicas is ignored.
        let elsewhere = folder.path().join("elsewhere");
        none.claim(&elsewhere).unwrap();
        of(Protocol::None, Suite::Modern, 7).claim(&elsewhere).unwrap();
    }

    /// A data directory is refused if its settings file is missing or unreadable.
    #[test]
    fn data_without_stored_settings_is_refused() {
        let wanted = of(Protocol::Pbft, Suite::Modern, 4);
        for (name, text) in [
            ("cluster", "0"),
            ("tally.redb", ""),
            (SETTINGS_FILE, "{}"),
            (SETTINGS_FILE, ""),
        ] {
            let data = tempfile::tempdir().unwrap();
            fs::write(data.path().join(name), text).unwrap();
            let refused = wanted.claim(data.path()).unwrap_err();
            assert!(
                matches!(refused, Error::SettingsMismatch { made: None, .. }),
                "{name}: {refused}"
            );
            assert!(refused.to_string().contains("are not recorded"), "{refused}");
        }
    }
}
