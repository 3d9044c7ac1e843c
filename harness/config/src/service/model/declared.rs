//! Derives the values of `model`, and a key for each operation, from the declarations of the models.

use std::collections::BTreeMap;

use tally_consistency::{AnyModel, KINDS};

use super::Operation;
use crate::diagnose::Diagnostics;
use crate::keys::{Field, FromValue, Key, Kind, Section, optional};

/// The name and the help text of each model.
const MODELS: [(&str, &str); KINDS.len()] = {
    let mut all = [("", ""); KINDS.len()];
    let mut index = 0;
    while index < all.len() {
        all[index] = (KINDS[index].name, KINDS[index].help);
        index += 1;
    }
    all
};

/// One key for each distinct operation name of all models, and how many slots of the array they fill. A constant cannot
/// build a `Vec`, so the array has a fixed size; more operations than fit are a compile error.
const OPERATIONS: &([Key; 64], usize) = &{
    let mut keys = [optional("", Operation::KIND, ""); 64];
    let mut count = 0;
    let mut kinds = KINDS;
    while let [kind, other_kinds @ ..] = kinds {
        let mut functions = kind.functions;
        while let [function, others @ ..] = functions {
            // Look for a key of this name. A constant can use neither iterators nor `==` on strings.
            let mut index = 0;
            while index < count && !keys[index].name.eq_ignore_ascii_case(function.name) {
                index += 1;
            }
            if index == count {
                keys[index] = optional(function.name, Operation::KIND, function.help);
                count += 1;
            }
            functions = others;
        }
        kinds = other_kinds;
    }
    (keys, count)
};

impl FromValue for AnyModel {
    const KIND: Kind = Kind::Choice {
        of: &MODELS,
        instead: &[],
    };

    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        Self::named(field.choice(diagnostics)?)
    }
}

/// The operations that a load has.
pub(crate) struct FunctionKeys(BTreeMap<&'static str, Operation>);

impl FunctionKeys {
    pub(crate) const SECTION: &'static Section = &Section {
        title: "[[load]]",
        keys: {
            let (slots, count) = OPERATIONS;
            let (filled, _unused) = slots.split_at(*count);
            filled
        },
        instead: &[],
    };

    pub(super) fn get(&self, name: &str) -> Option<&Operation> {
        self.0.get(name)
    }
}

impl FromValue for FunctionKeys {
    const KIND: Kind = Kind::Table(Self::SECTION);

    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        let table = field.table(Self::SECTION, diagnostics)?;
        let operations = Self::SECTION
            .keys
            .iter()
            .filter_map(|key| Some((key.name, table.field(key, diagnostics)?)));
        Some(Self(operations.collect()))
    }
}
