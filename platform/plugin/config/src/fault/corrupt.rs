//! `corrupt`: a member of the platform becomes Byzantine. Replicas inject the behaviour themselves
//! (`tally_roles::lies`).

use serde::{Deserialize, Serialize};
use tally_config::{Diagnostics, FaultFamily, FaultTable, Key, Word, choices, keys};
use tally_core::{Built, Capabilities, Capability, FaultAction, Injection, KindInfo};
use tally_model::FaultType;

use super::MemberSelector;

pub(super) const LIES: Capability = Capability::Plugin("lies");

choices! {
    /// How a member lies.
    #[derive(Serialize, Deserialize)]
    #[serde(rename_all = "lowercase")]
    pub enum Lie {
        /// Its results are wrong, and signed.
        Wrong = "wrong",
        /// It is two replicas with one identity: half of its set talks to one, half to the other, and both sign.
        Equivocate = "equivocate",
        /// It repeats old messages, to any member of its set.
        Replay = "replay",
        /// It sends every message twice, the second time with a broken signature or a number that is off by one.
        Forge = "forge",
        /// It sends no messages, but responds to health checks.
        Mute = "mute",
        /// It sends every message 250 ms late.
        Slow = "slow",
        /// It takes part in everything but the last vote.
        Withhold = "withhold",
        /// It sends every message eight times, half of them forged.
        Flood = "flood",
    }
    @instead {
        "silent" => "`mute` sends nothing",
        "delay" => "`slow` sends everything late",
    }
}

keys! {
    /// The fault `corrupt`.
    #[derive(Clone, Copy, Debug, Serialize, Deserialize)]
    #[serde(from = "Stored", into = "Stored")]
    pub struct Corrupt in "[[fault]]" {
        /// corrupt: how a replica lies.
        how: Lie, default "wrong";
    }
}

/// The serialized form of [`Corrupt`]: `"corrupt"` for wrong results, and `{"lie": "mute"}` and so on for other lies.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Stored {
    Corrupt,
    Lie(Lie),
}

impl From<Stored> for Corrupt {
    fn from(stored: Stored) -> Self {
        match stored {
            Stored::Corrupt => Self { how: Lie::Wrong },
            Stored::Lie(how) => Self { how },
        }
    }
}

impl From<Corrupt> for Stored {
    fn from(Corrupt { how }: Corrupt) -> Self {
        if how == Lie::Wrong {
            Self::Corrupt
        } else {
            Self::Lie(how)
        }
    }
}

impl FaultFamily for Corrupt {
    const KINDS: &[KindInfo] = &[KindInfo::new(
        "corrupt",
        LIES,
        "A member of Tally's own platform gives wrong, correctly signed results until the fault ends.",
    )];
    const KEYS: &[Key] = Self::SECTION.keys;
    const INSTEAD: &[Word] = &[
        (
            "byzantine",
            "`corrupt` makes a member lie, and `how` says in which way",
        ),
        (
            "queue",
            "`tally sim --seeds 100` loses and repeats messages, in virtual time",
        ),
    ];
    const STORED_AS: Option<&str> = None;

    fn parse(fault: &FaultTable<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        let corrupt = Self::read(fault, diagnostics)?;
        let victims = fault.selector.and_then(MemberSelector::of);
        match victims.map(|victims| victims.role) {
            Some(FaultType::ControlPlane) => {
                diagnostics
                    .at(
                        &fault.key_place("kind"),
                        "F0210",
                        "a control plane cannot be corrupted",
                    )
                    .label("nothing masks it")
                    .help("corrupt a `worker`, a `leader` or a `follower`");
            }
            Some(FaultType::Worker) if corrupt.how != Lie::Wrong => {
                fault
                    .invalid(
                        "how",
                        "F0210",
                        "a worker lies by wrong results alone",
                        diagnostics,
                    )
                    .label("not for a worker")
                    .help("leave `how` out, or corrupt a `leader` or a `follower`");
            }
            _ => {}
        }
        Some(corrupt)
    }
}

impl FaultAction for Corrupt {
    fn info(&self) -> KindInfo {
        Self::KINDS[0]
    }

    fn build<'a>(&self, capabilities: &'a Capabilities<'_>, injection: Injection<'a>) -> Built<'a> {
        capabilities.build_plugin_fault(self, injection)
    }

    fn details(&self) -> String {
        if self.how == Lie::Wrong {
            String::new()
        } else {
            self.how.name().to_owned()
        }
    }
}
