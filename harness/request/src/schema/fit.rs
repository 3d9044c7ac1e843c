//! Detects JSON paths that no answer to a call can contain.

use prost_reflect::{Kind, MessageDescriptor};

use super::Call;
use crate::flaw::suggest;
use crate::path::{Path, Step};

impl Call {
    /// Why no answer has anything at `path`, if its type says so. Paths with wildcards or filters are not looked at.
    pub(crate) fn lacks(&self, path: &Path) -> Option<String> {
        let mut inside = self.output.clone();
        for step in path.steps()? {
            // A list index leaves the message type unchanged.
            let Step::Key(key) = step else { continue };
            if inside.full_name().starts_with("google.protobuf.") {
                // Most well-known types have a special JSON form.
                return None;
            }
            let Some(field) = inside.get_field_by_json_name(key) else {
                return Some(without(&inside, key));
            };
            match field.kind() {
                // A map can have any key.
                Kind::Message(next) if !field.is_map() => inside = next,
                _ => return None,
            }
        }
        None
    }
}

fn without(inside: &MessageDescriptor, key: &str) -> String {
    let help = match inside.get_field_by_name(key) {
        Some(field) => format!("in JSON it is `{}`", field.json_name()),
        None => {
            let fields: Vec<_> = inside.fields().collect();
            let names: Vec<&str> = fields.iter().map(|field| field.json_name()).collect();
            suggest(key, &names, "it has no fields")
        }
    };
    format!("`{}` has no `{}`: {help}", inside.full_name(), key.escape_debug())
}
