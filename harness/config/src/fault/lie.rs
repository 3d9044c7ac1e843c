//! Lies of a replica of Tally's own platform: their key, help texts and type. The replica injects them itself
//! (`tally_roles::lies`).

use serde::{Deserialize, Serialize};
use tally_history::Subject;

use super::Family;
use crate::FaultKind;
use crate::diagnose::Diagnostics;
use crate::keys::Reader;
use crate::keys::{Key, Kind, Word, optional};

/// The kind that has these keys.
const CORRUPT: &str = "corrupt";

macro_rules! lies {
    ($($variant:ident = $name:literal, $help:literal;)+) => {
        const HOW: &[Word] = &[
            ("wrong", "Its results are wrong, and signed."),
            $(($name, $help)),+
        ];

        /// How a replica lies, if not by wrong results.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(rename_all = "lowercase")]
        pub enum Lie { $(#[doc = $help] $variant),+ }

        impl Lie {
            /// All kinds of lie.
            pub const ALL: &'static [Self] = &[$(Self::$variant),+];

            /// The name used in files.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => $name),+ }
            }
        }
    };
}

lies! {
    Equivocate = "equivocate", "It is two replicas with one identity: half of its set talks with one, half with the other, and both sign.";
    Replay = "replay", "It repeats old messages, to anybody in its set.";
    Forge = "forge", "It says everything twice, the second time with a broken signature or a number that is off by one.";
    Mute = "mute", "It says nothing to anybody, but answers when it is asked whether it is well.";
    Slow = "slow", "It says everything 250 ms late.";
    Withhold = "withhold", "It takes part in everything but the last vote.";
    Flood = "flood", "It says everything eight times, half of it forged.";
}

/// Its key.
const KEYS: &[Key] = &[optional(
    "how",
    Kind::Choice {
        of: HOW,
        aliases: &[],
        instead: &[
            ("silent", "`mute` says nothing"),
            ("delay", "`slow` says everything late"),
        ],
    },
    "corrupt: how a replica lies. Default wrong.",
)];

impl Family for Lie {
    const KINDS: &[Word] = &[];
    const KEYS: &[Key] = KEYS;

    fn has(name: &str) -> bool {
        name == CORRUPT
    }

    fn hits(_: &str, subject: Subject) -> bool {
        subject == Subject::Platform
    }

    fn read(reader: &Reader, _: &str, _: Subject, diagnostics: &mut Diagnostics) -> Option<FaultKind> {
        let how = reader.choice("how", diagnostics);
        let lie = Lie::ALL.iter().find(|lie| Some(lie.name()) == how);
        Some(lie.map_or(FaultKind::Corrupt, |lie| FaultKind::Lie(*lie)))
    }

    fn kind(&self) -> &'static str {
        CORRUPT
    }

    fn says(&self) -> String {
        self.name().to_owned()
    }
}
