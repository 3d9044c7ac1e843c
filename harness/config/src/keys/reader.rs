//! Reads one table of the file, and reports keys that are unknown, missing or without effect.

use std::ops::Deref;
use std::sync::Arc;

use super::{Addition, Key, Kind, Section};
use crate::diagnose::{Diagnostics, Draft, Place, did_you_mean, quoted};
use crate::document::{Entry, Node, Value, override_value};
use crate::scheme::{Environment, Scheme};

/// The most keys that the help for an unknown one lists.
const MAX_KEYS_IN_HELP: usize = 8;

/// A table of the file, with the declarations of its keys. Reading an invalid value reports it and returns `None`,
/// so that the caller can go on.
#[derive(Clone, Debug)]
pub struct Reader {
    title: &'static str,
    /// The keys that the table may have.
    keys: Arc<[Key]>,
    /// The keys and values that the file gives.
    entries: Arc<[Entry]>,
    /// The keys that other crates add; passed on to nested tables.
    additions: Arc<[Addition]>,
    /// The scheme of the target's URL, if it is outside the HTTP family. It decides how requests are written.
    pub(crate) scheme: Option<Scheme>,
    /// The environment variables that the URL may name.
    pub(crate) environment: Option<Environment>,
    /// In the top-level table: what reads Compose files, and the directory of the experiment.
    pub(crate) compose: Option<(crate::compose::ComposeReader, std::path::PathBuf)>,
    /// The variables that the file declares; templates and checks may name no others.
    pub(crate) variables: Arc<[String]>,
    /// Where the table is, for diagnostics about missing keys.
    pub place: Place,
}

/// The values of a table together with its [`Reader`], for rules that involve several keys.
#[derive(Clone, Debug)]
pub struct Table<T> {
    /// The values.
    pub keys: T,
    /// Where they were read from.
    pub reader: Reader,
}

impl<T> Deref for Table<T> {
    type Target = Reader;

    fn deref(&self) -> &Reader {
        &self.reader
    }
}

/// A value in the file, with the declaration of its key.
#[derive(Clone, Copy, Debug)]
pub struct Field<'a> {
    /// The table that contains it.
    pub parent: &'a Reader,
    /// The key.
    pub name: &'a str,
    /// The declared type and range.
    pub kind: Kind,
    /// The value.
    pub node: &'a Node,
}

/// A type that the value of a key can be read into.
pub trait FromValue: Sized {
    /// The kind of a key of this type, unless its declaration gives another.
    const KIND: Kind = Kind::Text;
    /// Whether a key of this type must be present if it has no default.
    const REQUIRED: bool = true;

    /// Reads a value, or reports why it is invalid.
    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self>;

    /// The value of a key that is missing or invalid and has no default.
    fn absent() -> Option<Self> {
        None
    }
}

/// A table with the declared default of every key.
///
/// # Panics
/// If one of its keys is required.
pub fn defaults<T: FromValue>() -> T {
    // Reads `T` from the empty table `{}`, so that every key falls back to its default.
    let diagnostics = &mut Diagnostics::default();
    let empty_section = Section {
        title: "",
        keys: &[],
        instead: &[],
    };
    let parent = &Reader::new(&empty_section, &[], Place::top(), Arc::default(), diagnostics);
    let field = Field {
        parent,
        name: "",
        kind: T::KIND,
        node: &override_value("", "{}"),
    };
    T::from_value(&field, diagnostics).unwrap_or_else(|| unreachable!("{diagnostics:?}"))
}

impl Field<'_> {
    /// Opens the value as a table with the keys of `section`.
    pub fn table(&self, section: &Section, diagnostics: &mut Diagnostics) -> Option<Reader> {
        // The keys of a flattened struct are in the parent table itself.
        if matches!(self.kind, Kind::Flat(_)) {
            return Some(self.parent.clone());
        }
        let Value::Table(entries) = &self.node.value else {
            return self
                .node
                .wrong_type(format!("{} is a table", section.title), diagnostics);
        };
        let place = self.node.place.clone();
        let additions = self.parent.additions.clone();
        let table = Reader::new(section, entries, place, additions, diagnostics);
        Some(Reader {
            scheme: self.parent.scheme,
            environment: self.parent.environment,
            variables: self.parent.variables.clone(),
            ..table
        })
    }
}

impl Reader {
    /// Opens a table, and reports its unknown and missing keys.
    pub(crate) fn new(
        section: &Section,
        entries: &[Entry],
        place: Place,
        additions: Arc<[Addition]>,
        diagnostics: &mut Diagnostics,
    ) -> Self {
        let reader = Self {
            title: section.title,
            keys: section.all_keys(&additions).into(),
            entries: entries.into(),
            additions,
            scheme: None,
            environment: None,
            compose: None,
            variables: Arc::default(),
            place,
        };
        for entry in entries {
            if reader.key(&entry.key).is_none() {
                reader.report_unknown(entry, section, diagnostics);
            }
        }
        for key in reader.missing_keys() {
            reader.report_missing(key, diagnostics);
        }
        reader
    }

    /// A copy of the table with only the entries for which `keep` returns true. `keep` may also modify an entry.
    pub(crate) fn map_entries(&self, keep: impl FnMut(&mut Entry) -> bool) -> Self {
        let mut entries = self.entries.to_vec();
        entries.retain_mut(keep);
        Self {
            entries: entries.into(),
            ..self.clone()
        }
    }

    fn missing_keys(&self) -> impl Iterator<Item = &Key> {
        self.keys.iter().filter(|key| key.required && !self.has(key.name))
    }

    fn report_unknown(&self, entry: &Entry, section: &Section, diagnostics: &mut Diagnostics) {
        let key = &entry.key;
        let title = self.title;
        if let Some((_, hint)) = section.instead.iter().find(|(name, _)| name == key) {
            let message = format!("{title} has no `{key}`");
            diagnostics
                .at(&entry.key_place, "F0207", message)
                .label("not available")
                .help(*hint);
            return;
        }
        let names = || self.keys.iter().map(|key| key.name);
        let written = key.replace('-', "_");
        // A missing key is the most likely one to be meant.
        let similar_missing_key = did_you_mean(&written, self.missing_keys().map(|key| key.name));
        let help = match similar_missing_key.or_else(|| did_you_mean(&written, names())) {
            Some(name) => format!("did you mean `{name}`?"),
            None if self.keys.len() > MAX_KEYS_IN_HELP => {
                let nearest = quoted(tally_base::nearest(&written, names(), 3), ", ");
                format!("the nearest keys are {nearest}; `tally explain` lists all")
            }
            None => format!("{title} has {}", quoted(names(), ", ")),
        };
        let message = format!("unknown key `{key}` in {title}");
        diagnostics
            .at(&entry.key_place, "F0201", message)
            .label("not a key of this table")
            .help(help);
    }

    fn report_missing(&self, key: &Key, diagnostics: &mut Diagnostics) {
        let help = match key.kind {
            Kind::Tables(_) => format!("add a `[[{}]]` table: {}", key.name, key.help),
            kind => format!("add `{} = {}`: {}", key.name, kind.example(), key.help),
        };
        let message = format!("`{}` is missing in {}", key.name, self.title);
        diagnostics
            .at(&self.place, "F0202", message)
            .label("in this table")
            .help(help);
    }

    /// The declaration of a key.
    pub fn key(&self, name: &str) -> Option<&Key> {
        self.keys.iter().find(|key| key.name == name)
    }

    /// The folder that paths are relative to, if this is the top table of a file.
    pub fn folder(&self) -> Option<&std::path::Path> {
        self.compose.as_ref().map(|(_, folder)| folder.as_path())
    }

    fn entry(&self, name: &str) -> Option<&Entry> {
        let key = self.key(name)?;
        self.entries.iter().find(|entry| entry.key == key.name)
    }

    /// Whether the file gives the key.
    pub fn has(&self, name: &str) -> bool {
        self.entry(name).is_some()
    }

    /// Each key as written, with its unparsed value.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = (&str, &Node)> {
        self.entries.iter().map(|entry| (entry.key.as_str(), &entry.node))
    }

    /// The unparsed value of a key.
    pub fn node(&self, name: &str) -> Option<&Node> {
        self.entry(name).map(|entry| &entry.node)
    }

    /// Where the value of a key is, or the table if the key is missing.
    pub fn place_of(&self, name: &str) -> Place {
        self.node(name).map_or(&self.place, |node| &node.place).clone()
    }

    /// Where the key itself is, or the table if the key is missing.
    pub fn key_place(&self, name: &str) -> Place {
        self.entry(name)
            .map_or(&self.place, |entry| &entry.key_place)
            .clone()
    }

    /// The value of a key, or its default if it is missing or invalid.
    pub fn get<T: FromValue>(&self, name: &str, diagnostics: &mut Diagnostics) -> Option<T> {
        debug_assert!(self.key(name).is_some(), "{} has no `{name}`", self.title);
        self.field(self.key(name)?, diagnostics)
    }

    /// Like [`Reader::get`], by a declaration that may be stricter than the table's own.
    pub fn field<T: FromValue>(&self, key: &Key, diagnostics: &mut Diagnostics) -> Option<T> {
        let read = |name: &str, node: &Node, diagnostics: &mut Diagnostics| {
            T::from_value(
                &Field {
                    parent: self,
                    name,
                    kind: key.kind,
                    node,
                },
                diagnostics,
            )
        };
        let written_value = if matches!(key.kind, Kind::Flat(_)) {
            // A flattened struct has no entry. It reads its keys from this table, so the empty value is only a stand-in.
            read(key.name, &override_value(key.name, "{}"), diagnostics)
        } else if let Some(entry) = self.entries.iter().find(|entry| entry.key == key.name) {
            read(&entry.key, &entry.node, diagnostics)
        } else {
            // `Reader::new` has already reported the keys that the table itself requires.
            if key.required && !self.key(key.name).is_some_and(|declared| declared.required) {
                self.report_missing(key, diagnostics);
            }
            None
        };
        let default = || read(key.name, &override_value(key.name, key.default?), diagnostics);
        written_value.or_else(default).or_else(T::absent)
    }

    /// Starts a diagnostic about the value of a key.
    pub fn invalid<'d>(
        &self,
        key: &str,
        code: &str,
        message: impl Into<String>,
        diagnostics: &'d mut Diagnostics,
    ) -> Draft<'d> {
        diagnostics.at(&self.place_of(key), code, message)
    }

    /// Reports that the table lacks something.
    pub fn report_incomplete(
        &self,
        message: impl Into<String>,
        help: impl Into<String>,
        diagnostics: &mut Diagnostics,
    ) {
        diagnostics
            .at(&self.place, "F0202", message)
            .label("in this table")
            .help(help);
    }

    /// Reports each of `keys` that the file gives: "`key` has no effect `context`".
    pub fn no_effect(&self, keys: &[&str], context: &str, help: &str, diagnostics: &mut Diagnostics) {
        for entry in keys.iter().filter_map(|key| self.entry(key)) {
            let message = format!("`{}` has no effect {context}", entry.key);
            diagnostics
                .at(&entry.key_place, "F0210", message)
                .label("no effect")
                .help(help);
        }
    }

    /// Reports each of `keys` that the file gives as having no effect here.
    pub fn refuse(&self, keys: &[&str], help: &str, diagnostics: &mut Diagnostics) {
        self.no_effect(keys, "here", help, diagnostics);
    }

    /// Like [`Reader::refuse`], for all keys of `section`.
    pub fn refuse_all(&self, section: &Section, help: &str, diagnostics: &mut Diagnostics) {
        self.refuse(&section.names(), help, diagnostics);
    }

    /// Reports each of `keys` that the file gives without `needed`.
    pub fn refuse_without(&self, keys: &[&str], needed: &str, diagnostics: &mut Diagnostics) {
        if !self.has(needed) {
            let help = format!("add `{needed}`, or remove it");
            self.no_effect(keys, &format!("without `{needed}`"), &help, diagnostics);
        }
    }

    /// Reports `second` if the file also gives `first`. Returns whether it does.
    pub fn refuse_together(
        &self,
        [first, second]: [&str; 2],
        message: &str,
        help: &str,
        diagnostics: &mut Diagnostics,
    ) -> bool {
        let both = self.has(first) && self.has(second);
        if both {
            diagnostics
                .at(&self.key_place(second), "F0210", message)
                .label("second use")
                .help(help);
        }
        both
    }

    /// The name of the value of a key of [`Kind::Choice`].
    pub fn choice(&self, name: &str, diagnostics: &mut Diagnostics) -> Option<&'static str> {
        self.get(name, diagnostics)
    }
}
