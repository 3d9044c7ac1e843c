//! What the file of a kind of fault provides, and how the list of all kinds is made of these.

use tally_capture::Subject;

use crate::diagnose::Problems;
use crate::read::Reader;
use crate::section::{Key, Word};
use crate::{FaultKind, Service};

/// A kind of fault with keys of its own, or several that share their keys.
pub(crate) trait Family {
    /// Their names, each with what it means.
    const KINDS: &[Word];
    /// Their keys, which are refused for all other kinds.
    const KEYS: &[Key];
    /// Keys of another family that they use, too.
    const BORROWS: &[&str] = &[];
    /// Whether Tally's own platform suffers them only on this machine: not on a cluster, and not in virtual time.
    const NEEDS_THIS_MACHINE: bool = false;

    /// Whether it reads the kind of that name.
    fn has(name: &str) -> bool {
        Self::KINDS.iter().any(|(known, _)| *known == name)
    }

    /// Whether `subject` can suffer that one of its kinds.
    fn hits(name: &str, subject: Subject) -> bool;

    /// Reads its keys.
    fn read(reader: &Reader<'_>, name: &str, subject: Subject, problems: &mut Problems) -> Option<FaultKind>;

    /// Which of its kinds this is.
    fn kind(&self) -> &'static str;

    /// For people: what its name does not say; may be empty.
    fn says(&self) -> String;

    /// Refuses what the programs `hit` of a service could not feel.
    fn check(&self, _reader: &Reader<'_>, _service: &Service, _hit: &[String], _problems: &mut Problems) {}

    /// Whether it slows work down and interrupts none.
    fn only_delays(&self) -> bool {
        false
    }
}

/// Defines [`FaultKind`], and the lists of all names and keys.
macro_rules! kinds {
    ([$($family:ident),+] $($(#[doc = $help:literal])+ $variant:ident = $name:literal, $subjects:expr, $needs_a_cluster:expr;)+) => {
        /// A kind of harm, with what there is to say about it.
        #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(rename_all = "lowercase")]
        pub enum FaultKind {
            $($(#[doc = $help])+ #[serde(rename = $name)] $variant,)+
            $(#[doc = concat!("See [`", stringify!($family), "`].")] $family($family),)+
        }

        const PLAIN: &[Word] = &[$(($name, concat!($($help),+).trim_ascii_start())),+];
        /// Every kind, with what it means.
        pub(crate) const KINDS: [Word; PLAIN.len() $(+ $family::KINDS.len())+] = join(&[PLAIN, $($family::KINDS),+]);
        /// The keys that belong to some kinds.
        pub(crate) const KEYS: [Key; 0 $(+ $family::KEYS.len())+] = join(&[$($family::KEYS),+]);

        impl FaultKind {
            /// The one of that name without keys that `subject` can suffer.
            pub(crate) fn plain(name: &str, subject: Subject) -> Option<Self> {
                match name {
                    $($name if $subjects.contains(&subject) => Some(Self::$variant),)+
                    _ => None,
                }
            }

            fn hits(name: &str, subject: Subject) -> bool {
                Self::plain(name, subject).is_some() $(|| ($family::has(name) && $family::hits(name, subject)))+
            }

            /// Whether the kind of that name has a use for a key.
            fn takes(name: &str, key: &str) -> bool {
                $(($family::has(name) && ($family::KEYS.iter().any(|own| own.name == key) || $family::BORROWS.contains(&key))))||+
            }

            fn with_keys(reader: &Reader<'_>, name: &str, subject: Subject, problems: &mut Problems) -> Option<Self> {
                $(if $family::has(name) {
                    return $family::read(reader, name, subject, problems);
                })+
                Self::plain(name, subject)
            }

            /// Refuses what the programs `hit` of a service could not feel.
            pub(crate) fn check(&self, reader: &Reader<'_>, service: &Service, hit: &[String], problems: &mut Problems) {
                match self {
                    $(Self::$family(own) => own.check(reader, service, hit, problems),)+
                    _ => {}
                }
            }

            /// True for what only a cluster can suffer.
            pub const fn needs_a_cluster(&self) -> bool {
                match self {
                    $(Self::$variant => $needs_a_cluster,)+
                    _ => false,
                }
            }

            /// True for what only a platform on this machine can suffer, neither one on a cluster nor one in virtual time.
            pub const fn needs_this_machine(&self) -> bool {
                match self {
                    $(Self::$family(_) => $family::NEEDS_THIS_MACHINE,)+
                    _ => false,
                }
            }

            /// True for what slows work down and interrupts none.
            pub(crate) fn only_delays(&self) -> bool {
                match self {
                    $(Self::$family(own) => own.only_delays(),)+
                    _ => false,
                }
            }

            /// The name used in files.
            pub fn name(&self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)+
                    $(Self::$family(own) => own.kind(),)+
                }
            }

            /// For people: in parentheses what its name does not say, or nothing.
            pub(crate) fn says(&self) -> String {
                let more = match self {
                    $(Self::$family(own) => own.says(),)+
                    _ => String::new(),
                };
                if more.is_empty() { more } else { format!(" ({more})") }
            }
        }
    };
}

pub(super) use kinds;
