//! The keys of an experiment file as tables, which the reader, the schema and the error messages use.

/// A name that stands in a file, and what it means.
pub type Word = (&'static str, &'static str);

/// Concatenates `parts`. The first must not be empty, and `N` is the total length.
pub(crate) const fn join<T: Copy, const N: usize>(parts: &[&[T]]) -> [T; N] {
    let mut all = [parts[0][0]; N];
    let (mut part, mut place) = (0, 0);
    while part < parts.len() {
        let mut entry = 0;
        while entry < parts[part].len() {
            all[place] = parts[part][entry];
            (place, entry) = (place + 1, entry + 1);
        }
        part += 1;
    }
    assert!(place == N);
    all
}

/// A table of the file.
#[derive(Debug)]
pub(crate) struct Section {
    /// Where it stands, for messages: `[platform]`.
    pub(crate) title: &'static str,
    /// Its keys, in the order of the documentation.
    pub(crate) keys: &'static [Key],
    /// Keys that people look for and that do not exist, with what to use instead.
    pub(crate) instead: &'static [(&'static str, &'static str)],
}

impl Section {
    pub(crate) fn key(&self, name: &str) -> Option<&'static Key> {
        self.keys.iter().find(|key| key.name == name)
    }
}

/// A key of a table.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Key {
    pub(crate) name: &'static str,
    pub(crate) kind: Kind,
    pub(crate) required: bool,
    /// One line for editors.
    pub(crate) doc: &'static str,
}

/// The largest number of a list of counts.
pub(crate) const MAX_COUNT: u32 = 10_000_000;

/// How an operation is written: by its name or its symbol.
pub(crate) const OPERATIONS: &[Word] = &[
    ("add", "Additions."),
    ("sub", "Subtractions."),
    ("mul", "Multiplications."),
    ("div", "Divisions."),
    ("+", "Additions."),
    ("-", "Subtractions."),
    ("*", "Multiplications."),
    ("/", "Divisions."),
];

/// Names that have another meaning in the runs folder: the link to the newest run, and the folder of comparisons.
pub(crate) const RESERVED: &[&str] = &["latest", "comparisons"];

/// What a key takes.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Kind {
    /// Any text.
    Text,
    /// A condition on metrics.
    Condition,
    /// `[a-z0-9-]{1,40}`.
    Name,
    /// A name that is also used as a folder: it begins with a letter or digit and is not in [`RESERVED`].
    Folder,
    /// A whole number.
    Integer { min: i64, max: i64 },
    /// A number.
    Number { min: f64, max: f64 },
    /// `true` or `false`.
    Flag,
    /// A text such as `250ms`, in milliseconds from `min` to `max`.
    Duration { min: u64, max: u64 },
    /// A text such as `400/s`.
    Rate,
    /// A text such as `64KiB`, in bytes.
    Size { min: u64, max: u64 },
    /// One of these names. `instead` has names that people look for and that do not exist, with what to use instead.
    Choice {
        of: &'static [Word],
        instead: &'static [(&'static str, &'static str)],
    },
    /// A list of what `Scaler` takes.
    Scalers,
    /// As [`Kind::Scalers`], or `all`.
    Policies,
    /// `fixed-3`, or one of these as in `Choice`.
    Scaler {
        of: &'static [Word],
        instead: &'static [(&'static str, &'static str)],
    },
    /// One of these whole numbers.
    OneOf(&'static [i64]),
    /// A text such as `-999..999`.
    Range,
    /// A list of symbols, or a table of symbols with weights.
    Operations,
    /// A list of whole numbers from 0 to 10,000,000.
    Counts,
    /// A list of texts.
    Texts,
    /// A table of texts with user-chosen keys.
    Pairs,
    /// A table of headers: a text for each name, or a list of texts for a repeated header.
    Headers,
    /// A name, or a list of names.
    Names,
    /// Any keys of the file, with other values.
    Changes,
    /// A list of names, or for each name a table like [`Kind::Changes`].
    Arms,
    /// A table.
    Table(&'static Section),
    /// `[[name]]`.
    Tables(&'static Section),
    /// A table, or a list of texts and tables.
    Expressions {
        shape: &'static Section,
        fixed: &'static Section,
    },
}

/// A key that may be left out.
pub(crate) const fn optional(name: &'static str, kind: Kind, doc: &'static str) -> Key {
    Key {
        name,
        kind,
        required: false,
        doc,
    }
}

/// A key that must be there.
pub(crate) const fn required(name: &'static str, kind: Kind, doc: &'static str) -> Key {
    Key {
        name,
        kind,
        required: true,
        doc,
    }
}

impl Kind {
    /// The names that this key allows as its value.
    pub(crate) const fn words(&self) -> &'static [Word] {
        match self {
            Self::Choice { of, .. } | Self::Scaler { of, .. } => of,
            _ => &[],
        }
    }

    /// A value as it would be written in the file.
    pub(crate) fn example(&self) -> String {
        match self {
            Self::Text => "\"...\"".to_owned(),
            Self::Condition => "\"lost == 0\"".to_owned(),
            Self::Name | Self::Names | Self::Folder => "\"my-name\"".to_owned(),
            Self::Integer { min, .. } => min.to_string(),
            Self::Number { min, .. } => format!("{min:?}"),
            Self::Flag => "true".to_owned(),
            Self::Duration { .. } => "\"10s\"".to_owned(),
            Self::Rate => "\"50/s\"".to_owned(),
            Self::Size { .. } => "\"64KiB\"".to_owned(),
            Self::Choice { of, .. } | Self::Scaler { of, .. } => {
                format!("\"{}\"", of.first().map_or("", |(name, _)| name))
            }
            Self::OneOf(numbers) => numbers.first().map_or_else(String::new, i64::to_string),
            Self::Range => "\"1..99\"".to_owned(),
            Self::Operations => "[\"+\", \"-\"]".to_owned(),
            Self::Counts => "[10, 20]".to_owned(),
            Self::Scalers => "[\"threshold\"]".to_owned(),
            Self::Policies => "[\"all\"]".to_owned(),
            Self::Pairs | Self::Headers => "{ name = \"...\" }".to_owned(),
            Self::Texts | Self::Arms => "[\"...\"]".to_owned(),
            Self::Changes | Self::Table(_) => "{ ... }".to_owned(),
            Self::Tables(_) => "[...]".to_owned(),
            Self::Expressions { .. } => "{ kind = \"flat\" }".to_owned(),
        }
    }
}
