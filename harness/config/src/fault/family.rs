//! The trait that each kind of fault implements in its file, and the macro that builds the list of all kinds.

use tally_history::Subject;

use crate::diagnose::Diagnostics;
use crate::keys::Reader;
use crate::keys::{Key, Word};
use crate::{FaultKind, Service};

/// A kind of fault with keys of its own, or several that share their keys.
pub(crate) trait Family {
    /// Their names, each with what it means.
    const KINDS: &[Word];
    /// Their keys, which are refused for all other kinds.
    const KEYS: &[Key];
    /// Keys of another family that they use, too.
    const BORROWS: &[&str] = &[];
    /// Whether, for Tally's own platform, these faults work only on this machine: not on a cluster, and not in virtual time.
    const NEEDS_THIS_MACHINE: bool = false;

    /// Whether the kind `name` belongs to this family.
    fn has(name: &str) -> bool {
        Self::KINDS.iter().any(|(known, _)| *known == name)
    }

    /// Whether the kind `name` can be injected into `subject`.
    fn hits(name: &str, subject: Subject) -> bool;

    /// Reads its keys.
    fn read(
        reader: &Reader,
        name: &str,
        subject: Subject,
        diagnostics: &mut Diagnostics,
    ) -> Option<FaultKind>;

    /// Which of its kinds this is.
    fn kind(&self) -> &'static str;

    /// Details for display that the kind's name does not give; may be empty.
    fn says(&self) -> String;

    /// Refuses a fault that could have no effect on the programs `hit` of a service.
    fn check(&self, _reader: &Reader, _service: &Service, _hit: &[String], _problems: &mut Diagnostics) {}

    /// Whether the fault only slows work down, without interrupting any.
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
            /// The kind called `name`, if it has no keys and applies to `subject`.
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

            fn with_keys(reader: &Reader, name: &str, subject: Subject, diagnostics: &mut Diagnostics) -> Option<Self> {
                $(if $family::has(name) {
                    return $family::read(reader, name, subject, diagnostics);
                })+
                Self::plain(name, subject)
            }

            /// Refuses a fault that could have no effect on the programs `hit` of a service.
            pub(crate) fn check(&self, reader: &Reader, service: &Service, hit: &[String], diagnostics: &mut Diagnostics) {
                match self {
                    $(Self::$family(own) => own.check(reader, service, hit, diagnostics),)+
                    _ => {}
                }
            }

            /// True if the fault needs a cluster.
            pub const fn needs_a_cluster(&self) -> bool {
                match self {
                    $(Self::$variant => $needs_a_cluster,)+
                    _ => false,
                }
            }

            /// True if the fault works only for a platform on this machine, not on a cluster or in virtual time.
            pub const fn needs_this_machine(&self) -> bool {
                match self {
                    $(Self::$family(_) => $family::NEEDS_THIS_MACHINE,)+
                    _ => false,
                }
            }

            /// Whether the fault only slows work down, without interrupting any.
            pub fn only_delays(&self) -> bool {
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

            /// Details for display in parentheses, or an empty string.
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
