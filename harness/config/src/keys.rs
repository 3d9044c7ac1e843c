//! Declares the keys of an experiment file.
//!
//! A key is declared once, as a field in [`keys!`](crate::keys!). The reader, the JSON Schema, `tally explain` and the manual's
//! tables all follow from that declaration. Rules that involve several keys are plain code beside it.

mod reader;
mod value;

pub use reader::{Field, FromValue, Reader, Table, defaults};
pub use value::Flat;

/// A name that can be written in a file, and its help text.
pub type Word = (&'static str, &'static str);

/// An hour in milliseconds, for the bounds of [`Kind::Duration`].
pub const HOUR: u64 = 3_600_000;
/// A day in milliseconds.
pub const DAY: u64 = 24 * HOUR;

/// The largest element of [`Kind::Counts`].
pub(crate) const MAX_COUNT: u32 = 10_000_000;

/// Names that an experiment cannot have, because the runs directory uses them for the link to the newest run and for
/// comparisons.
pub(crate) const RESERVED_NAMES: &[&str] = &["latest", "comparisons"];

/// Declares a table of the experiment file as a struct with one field per key.
///
/// ```
/// # use std::time::Duration;
/// # use tally_config::{HOUR, Kind, keys};
/// keys! {
///     /// A fault that fills memory.
///     pub struct Memory in "[[fault]]" {
///         /// How much memory the program may use.
///         limit: u64 = Kind::size(1, 1 << 40), default "64MiB";
///         /// How long the fault lasts.
///         length as "for": Duration = Kind::duration(1, HOUR);
///         /// Which program is affected.
///         program: Option<String>;
///     }
///     @instead { "size" => "use `limit`" }
/// }
/// assert_eq!(Memory::SECTION.keys[0].help, "How much memory the program may use. Default: `64MiB`.");
/// ```
///
/// - The doc comment is the help text. The field's type implements [`FromValue`], which also supplies the [`Kind`] if there
///   is no `=`.
/// - A key is required unless it has a `default` or is an `Option` or a `Vec`. `required` on one of those reports the missing
///   key and still yields the struct, so that the rules about the other keys are checked too.
/// - `optional` lets the table lack a key without which there is no struct. Include such a struct as `Option<Flat<T>>`.
/// - A block `@derived { ... }` before or after any key lists fields that are not keys and start with their `Default`.
/// - `@instead` has hints for keys that users try.
///
/// Where the keys need no translation, the struct is also the one that is stored and used. The order of its fields is then
/// that of `resolved.json`, and fingerprints may depend on it.
#[macro_export]
macro_rules! keys {
    ($(
        $(#[$meta:meta])*
        $vis:vis struct $name:ident in $title:literal {
            $(@derived { $($(#[$first_meta:meta])* $first:ident: $first_type:ty;)* })?
            $(
                $(#[doc = $help:literal])+ $(#[serde $serde:tt])*
                $field:ident $(as $key:literal)?: $type:ty $(= $kind:expr)?
                $(, default $default:literal)? $(, required $($required:lifetime)?)? $(, optional $($optional:lifetime)?)?;
                $(@derived { $($(#[$derived_meta:meta])* $derived:ident: $derived_type:ty;)* })?
            )*
        }
        $(@instead { $($($tried:literal)|+ => $hint:expr),* $(,)? })?
    )+) => {$(
        $(#[$meta])*
        $vis struct $name {
            $($($(#[$first_meta])* pub $first: $first_type,)*)?
            $(
                $(#[doc = $help])+ $(#[serde $serde])* pub $field: $type,
                $($($(#[$derived_meta])* pub $derived: $derived_type,)*)?
            )*
        }

        impl $name {
            /// The declaration of its keys.
            $vis const SECTION: &'static $crate::Section = &$crate::Section {
                title: $title,
                keys: &[$($crate::Key {
                    // `[given, fallback][0]` selects an optional macro argument if it is present, and else the
                    // fallback.
                    name: [$($key,)? stringify!($field)][0],
                    kind: [$($kind,)? <$type as $crate::FromValue>::KIND][0],
                    // The first element applies: true with `required`, false with `optional` or a `default`, else as
                    // the type says.
                    // `stringify!($default).is_empty()` is a way to write `false` that mentions `$default`.
                    // `$required` and `$optional` are always empty; a repetition needs a variable to repeat by.
                    required: [
                        $($($required)? true,)?
                        $($($optional)? false,)?
                        $(stringify!($default).is_empty(),)?
                        <$type as $crate::FromValue>::REQUIRED,
                    ][0],
                    help: concat!($($help,)+ $(" Default: `", $default, "`.")?).trim_ascii_start(),
                    default: [$(Some(stringify!($default)),)? None][0],
                }),*],
                instead: &[$($($(($tried, $hint)),+),*)?],
            };

            /// Reads its keys from `table` and reports every invalid one. Returns `None` if a required value is missing or invalid.
            $vis fn read(table: &$crate::Reader, diagnostics: &mut $crate::Diagnostics) -> Option<Self> {
                let mut keys = Self::SECTION.keys.iter();
                $(let $field = table.field::<$type>(keys.next()?, diagnostics);)*
                Some(Self {
                    $($($first: Default::default(),)*)?
                    $($field: $field?, $($($derived: Default::default(),)*)?)*
                })
            }
        }

        impl $crate::FromValue for $name {
            const KIND: $crate::Kind = $crate::Kind::Table(Self::SECTION);

            fn from_value(field: &$crate::Field<'_>, diagnostics: &mut $crate::Diagnostics) -> Option<Self> {
                Self::read(&field.table(Self::SECTION, diagnostics)?, diagnostics)
            }
        }
    )+};
}

/// Declares an enum whose variants are the values of a key. The doc comments are their help texts.
#[macro_export]
macro_rules! choices {
    ($(
        $(#[$meta:meta])*
        $vis:vis enum $name:ident {
            $($(#[doc = $help:literal])+ $(#[serde $serde:tt])* $variant:ident = $text:literal,)+
        }
        $(@instead { $($tried:literal => $hint:expr),* $(,)? })?
    )+) => {$(
        $(#[$meta])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        $vis enum $name {
            $($(#[doc = $help])+ $(#[serde $serde])* $variant,)+
        }

        impl $name {
            /// The name used in experiment files.
            $vis const fn name(self) -> &'static str {
                match self { $(Self::$variant => $text,)+ }
            }
        }

        impl $crate::FromValue for $name {
            const KIND: $crate::Kind = $crate::Kind::Choice {
                of: &[$(($text, concat!($($help),+).trim_ascii_start())),+],
                instead: &[$($(($tried, $hint)),*)?],
            };

            fn from_value(field: &$crate::Field<'_>, diagnostics: &mut $crate::Diagnostics) -> Option<Self> {
                let name = field.choice(diagnostics)?;
                [$(Self::$variant),+].into_iter().find(|value| value.name() == name)
            }
        }
    )+};
}

/// The declaration of a table.
#[derive(Debug)]
pub struct Section {
    /// Its name in messages: `[target]`.
    pub title: &'static str,
    /// Its keys, in the order of the manual.
    pub keys: &'static [Key],
    /// Keys that users try but that do not exist, each with a hint.
    pub instead: &'static [(&'static str, &'static str)],
}

impl Section {
    /// The names of its own keys, and of those of the structs that it includes.
    pub fn names(&self) -> Vec<&'static str> {
        self.all_keys(&[]).iter().map(|key| key.name).collect()
    }

    /// All keys of the table: its own, those of the structs that it includes, and those of `additions`.
    pub fn all_keys(&self, additions: &[Addition]) -> Vec<Key> {
        let mut keys = Vec::new();
        for key in self.keys {
            match key.kind {
                Kind::Flat(section) => keys.extend(section.all_keys(&[])),
                _ => keys.push(*key),
            }
        }
        for addition in additions.iter().filter(|addition| addition.table == self.title) {
            for added in &addition.keys {
                let position = |name| keys.iter().position(|key| key.name == name);
                if let Some(index) = position(added.name) {
                    keys[index] = *added;
                } else {
                    let index = addition.before.and_then(position).unwrap_or(keys.len());
                    keys.insert(index, *added);
                }
            }
        }
        keys
    }
}

/// Keys that another crate adds to a table. They replace keys of the same name.
#[derive(Clone, Debug, Default)]
pub struct Addition {
    /// The [`Section::title`] of the table.
    pub table: &'static str,
    /// The key before which they are listed; `None` for the end.
    pub before: Option<&'static str>,
    /// The keys.
    pub keys: Vec<Key>,
}

/// The declaration of a key.
#[derive(Clone, Copy, Debug)]
pub struct Key {
    /// The documented name, in snake_case.
    pub name: &'static str,
    /// The type and range of its value.
    pub kind: Kind,
    /// Whether the table must have it.
    pub required: bool,
    /// The help text.
    pub help: &'static str,
    /// The default value, as TOML.
    pub default: Option<&'static str>,
}

/// A key that may be left out, for tables that are assembled at run time.
pub const fn optional(name: &'static str, kind: Kind, help: &'static str) -> Key {
    Key {
        name,
        kind,
        required: false,
        help,
        default: None,
    }
}

/// A key that must be present.
pub const fn required(name: &'static str, kind: Kind, help: &'static str) -> Key {
    Key {
        required: true,
        ..optional(name, kind, help)
    }
}

/// The type and range of a value.
#[derive(Clone, Copy, Debug)]
pub enum Kind {
    /// Any string.
    Text,
    /// A condition on metrics.
    Condition,
    /// `[A-Za-z0-9-]{1,40}`.
    Name,
    /// A name that is only shown and referred to: up to 100 characters on one line.
    Label,
    /// A name that becomes a directory of runs: it starts with a letter or digit and is not `latest` or `comparisons`.
    Folder,
    /// An integer.
    Integer { min: i64, max: i64 },
    /// A number.
    Number { min: f64, max: f64 },
    /// `true` or `false`.
    Flag,
    /// A string such as `250ms`; the bounds are in milliseconds.
    Duration { min: u64, max: u64 },
    /// A string such as `400/s`.
    Rate,
    /// A string such as `64KiB`; the bounds are in bytes.
    Size { min: u64, max: u64 },
    /// One of the names in `of`. `instead` has hints for names that users try.
    Choice {
        of: &'static [Word],
        instead: &'static [(&'static str, &'static str)],
    },
    /// One of these integers.
    OneOf(&'static [i64]),
    /// A list of integers from 0 to 10,000,000.
    Counts,
    /// A list of strings.
    Texts,
    /// A table of strings, with keys that the user chooses.
    Pairs,
    /// Like [`Kind::Pairs`], with a list of strings for a repeated header.
    Headers,
    /// Like [`Kind::Pairs`], with values of any type.
    Values,
    /// A name, or a list of names.
    Names,
    /// Other values for any keys of the file.
    Changes,
    /// A list of names, or a table of [`Kind::Changes`] for each name.
    Arms,
    /// A table.
    Table(&'static Section),
    /// A list of tables: `[[name]]`.
    Tables(&'static Section),
    /// Not a key: the keys of another struct belong to this table too. See [`Flat`].
    Flat(&'static Section),
    /// A type that a plug-in defines and reads.
    Custom(&'static CustomKind),
}

/// See [`Kind::Custom`].
#[derive(Debug)]
pub struct CustomKind {
    /// A valid value, as TOML.
    pub example: &'static str,
    /// Names that the value can have.
    pub words: &'static [Word],
    /// Tables that the value can be or contain.
    pub tables: &'static [&'static Section],
    /// Returns its JSON Schema, given those of `tables`.
    pub schema: fn(&[serde_json::Value]) -> serde_json::Value,
}

impl Kind {
    /// An integer from `min` to `max`.
    pub const fn integer(min: i64, max: i64) -> Self {
        Self::Integer { min, max }
    }

    /// A number from `min` to `max`.
    pub const fn number(min: f64, max: f64) -> Self {
        Self::Number { min, max }
    }

    /// A duration from `min` to `max` milliseconds.
    pub const fn duration(min: u64, max: u64) -> Self {
        Self::Duration { min, max }
    }

    /// A size from `min` to `max` bytes.
    pub const fn size(min: u64, max: u64) -> Self {
        Self::Size { min, max }
    }

    /// One of these names.
    pub const fn choice(of: &'static [Word]) -> Self {
        Self::Choice { of, instead: &[] }
    }

    /// The names that the value can have.
    pub const fn words(&self) -> &'static [Word] {
        match self {
            Self::Choice { of, .. } => of,
            Self::Custom(custom) => custom.words,
            _ => &[],
        }
    }

    /// The tables that the value can be or contain.
    pub(crate) fn tables(&self) -> Vec<&'static Section> {
        match self {
            Self::Table(section) | Self::Tables(section) => vec![section],
            Self::Custom(custom) => custom.tables.to_vec(),
            _ => Vec::new(),
        }
    }

    /// A valid value, as TOML.
    pub fn example(&self) -> String {
        let text = match self {
            Self::Integer { min, .. } => return min.to_string(),
            Self::Number { min, .. } => return format!("{min:?}"),
            Self::Choice { of, .. } => return format!("\"{}\"", of.first().map_or("", |(name, _)| name)),
            Self::OneOf(numbers) => return numbers.first().map_or_else(String::new, i64::to_string),
            Self::Text => "\"...\"",
            Self::Condition => "\"lost == 0\"",
            Self::Name | Self::Names | Self::Label | Self::Folder => "\"my-name\"",
            Self::Flag => "true",
            Self::Duration { .. } => "\"10s\"",
            Self::Rate => "\"50/s\"",
            Self::Size { .. } => "\"64KiB\"",
            Self::Counts => "[10, 20]",
            Self::Pairs | Self::Headers | Self::Values => "{ name = \"...\" }",
            Self::Texts | Self::Arms => "[\"...\"]",
            Self::Changes | Self::Table(_) | Self::Flat(_) => "{ ... }",
            Self::Tables(_) => "[...]",
            Self::Custom(custom) => custom.example,
        };
        text.to_owned()
    }
}

/// Concatenates `parts`. The first must not be empty, and `N` is the total length.
pub const fn join<T: Copy, const N: usize>(parts: &[&[T]]) -> [T; N] {
    // A `const fn` cannot use iterators. The first element is a placeholder until each position is overwritten.
    let mut all = [parts[0][0]; N];
    let mut part = 0;
    let mut filled = 0;
    while part < parts.len() {
        let mut entry = 0;
        while entry < parts[part].len() {
            all[filled] = parts[part][entry];
            filled += 1;
            entry += 1;
        }
        part += 1;
    }
    assert!(filled == N);
    all
}
