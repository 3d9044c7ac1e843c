//! How a kind of fault declares its names and keys. This crate knows no kind itself: a [`Format`](crate::Format) lists them.
//!
//! A family parses the keys of its kinds in `[[fault]]`, and is also the action that a run carries out.

use std::collections::BTreeMap;
use std::ops::Deref;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tally_core::{Capability, FaultAction, FaultKind, KindInfo, Selector};

use crate::diagnose::Diagnostics;
use crate::keys::{Addition, Key, Kind, Reader, Word, required};
use crate::service::program::expand::for_node;
use crate::service::{Program, Service};

/// A kind of fault, or several that share their keys and their action.
pub trait FaultFamily: FaultAction + Serialize + DeserializeOwned {
    const KINDS: &[KindInfo];
    /// Its keys, which are refused for the kinds of other families.
    const KEYS: &[Key] = &[];
    /// Values of `kind` that users try but that do not exist, each with a hint.
    const INSTEAD: &[Word] = &[];
    /// The tag under which a fault is stored: `{ "TAG": fields }`. With `None`, the fields are stored without a tag.
    const STORED_AS: Option<&str> = Some(Self::KINDS[0].stored_name);

    /// Reads its keys, and reports what is invalid or could have no effect.
    fn parse(fault: &FaultTable<'_>, diagnostics: &mut Diagnostics) -> Option<Self>;
}

/// A `[[fault]]` table whose kind the target supports.
#[derive(Clone, Copy, Debug)]
pub struct FaultTable<'a> {
    pub(crate) table: &'a Reader,
    pub kind: KindInfo,
    /// Its victims, unless they are invalid.
    pub selector: Option<&'a Selector>,
    /// All capabilities of the target.
    pub capabilities: &'a [Capability],
    /// The target, if it is a service that does not run on Kubernetes.
    pub service: Option<&'a Service>,
}

impl Deref for FaultTable<'_> {
    type Target = Reader;

    fn deref(&self) -> &Reader {
        self.table
    }
}

impl FaultTable<'_> {
    /// The programs that can be hit.
    pub fn candidates(&self) -> &[String] {
        self.selector.map_or(&[], |selector| &selector.among)
    }

    /// Calls `read` for each candidate that is a node, with `{{ node }}` and its other values filled into `keys`. It stops at the
    /// first mistake, which the other nodes would repeat.
    pub fn for_each_node<T>(
        &self,
        keys: &[&str],
        diagnostics: &mut Diagnostics,
        read: impl Fn(&Reader, &Program, &mut Diagnostics) -> Option<T>,
    ) -> Option<BTreeMap<String, T>> {
        let Some(service) = self.service else {
            return Some(BTreeMap::new());
        };

        let earlier_diagnostics = diagnostics.count();
        let nodes = service
            .nodes()
            .filter(|node| self.candidates().contains(&node.name));
        let read_node = |node: &Program| {
            let value = read(&for_node(self.table, keys, node, service), node, diagnostics)?;
            let is_valid = diagnostics.count() == earlier_diagnostics;
            is_valid.then(|| (node.name.clone(), value))
        };
        nodes.map(read_node).collect()
    }

    /// Reports `key` if the table lacks it.
    pub fn require(&self, key: &str, help: &str, diagnostics: &mut Diagnostics) {
        if !self.has(key) {
            self.report_incomplete(
                format!("`{key}` is missing for `kind = \"{}\"`", self.kind.name),
                help,
                diagnostics,
            );
        }
    }

    /// Reports that the kind needs a service on Tally's own host.
    pub fn report_needs_local_service(&self, diagnostics: &mut Diagnostics) {
        self.invalid(
            "kind",
            "F0701",
            format!("`{}` needs a service on this machine", self.kind.name),
            diagnostics,
        )
        .label("somebody else runs it")
        .help("start the service as a `[[program]]`, or inject the fault there with `kind = \"command\"`");
    }

    /// Reports each of `keys` that the table has as belonging to other kinds.
    pub fn refuse_for_kind(&self, keys: &[&str], diagnostics: &mut Diagnostics) {
        let help = format!("it does not belong to `kind = \"{}\"`: remove it", self.kind.name);
        self.refuse(keys, &help, diagnostics);
    }
}

/// A [`FaultFamily`] with its type erased, so that different families fit into one list.
#[derive(Clone, Copy, Debug)]
pub struct FaultEntry {
    pub(crate) kinds: &'static [KindInfo],
    pub(crate) keys: &'static [Key],
    /// See [`FaultFamily::INSTEAD`].
    instead: &'static [Word],
    pub(crate) parse: fn(&FaultTable<'_>, &mut Diagnostics) -> Option<FaultKind>,
    /// Decodes a stored kind, if it is of this family.
    pub(crate) restore: fn(&Value) -> Option<FaultKind>,
}

impl FaultEntry {
    /// The entry of the family `F`.
    pub const fn of<F: FaultFamily>() -> Self {
        Self {
            kinds: F::KINDS,
            keys: F::KEYS,
            instead: F::INSTEAD,
            parse: |fault, diagnostics| {
                let action = F::parse(fault, diagnostics)?;
                let stored = F::STORED_AS.map_or_else(|| json!(action), |tag| json!({ tag: action }));
                Some(FaultKind::new(action, stored))
            },
            restore: |stored| {
                let fields = F::STORED_AS.map_or(Some(stored), |tag| stored.get(tag))?;
                Some(FaultKind::new(F::deserialize(fields).ok()?, stored.clone()))
            },
        }
    }
}

/// The keys that `families` add to `[[fault]]`: `kind`, and their own. Declarations are static, so the lists are leaked; a
/// process builds its format once.
pub(crate) fn additions(families: &[FaultEntry]) -> [Addition; 2] {
    let kinds = || families.iter().flat_map(|family| family.kinds);
    let choice = Kind::Choice {
        of: kinds()
            .map(|kind| (kind.name, kind.help))
            .collect::<Vec<_>>()
            .leak(),
        instead: families
            .iter()
            .flat_map(|family| family.instead)
            .copied()
            .collect::<Vec<_>>()
            .leak(),
    };

    let mut keys: Vec<Key> = Vec::new();
    for key in families.iter().flat_map(|family| family.keys) {
        match keys.iter_mut().find(|known| known.name == key.name) {
            // A key that several families declare gets the help texts of all of them.
            Some(shared) => shared.help = format!("{} {}", shared.help, key.help).leak(),
            // The key is optional in `[[fault]]`, because only the kinds of this family need it.
            None => keys.push(Key {
                required: false,
                ..*key
            }),
        }
    }

    let kind_key = Addition {
        table: "[[fault]]",
        before: Some("program"),
        keys: vec![required("kind", choice, "What is broken, and how.")],
    };
    let family_keys = Addition {
        table: "[[fault]]",
        before: None,
        keys,
    };
    [kind_key, family_keys]
}
