//! Turns a module's `start` section into an export.
//!
//! The engine runs a start function while it instantiates the module, and cannot pause it there to check the time. As an export it
//! can be called like `_start`.

use crate::binary::{
    EXPORT_SECTION, MODULE_HEADER, START_SECTION, push_leb128, push_section, push_sized, sections,
    split_leb128,
};

/// The name under which the start function is exported. No compiler makes a name with a NUL.
pub(crate) const START_EXPORT: &str = "\0start";

const FUNCTION_EXPORT: u8 = 0;

/// The valid `module` with its start function as [`START_EXPORT`]; none if it has no `start` section.
pub(crate) fn with_start_exported(module: &[u8]) -> Option<Vec<u8>> {
    let (_, function_index) = sections(module).find(|(id, _)| *id == START_SECTION)?;
    let mut rewritten = MODULE_HEADER.to_vec();
    for (id, content) in sections(module).filter(|(id, _)| *id != START_SECTION) {
        if id == EXPORT_SECTION {
            let (count, entries) = split_leb128(content)?;
            let mut exports = Vec::new();
            push_leb128(&mut exports, count + 1);
            exports.extend(entries);
            push_sized(&mut exports, START_EXPORT.as_bytes());
            exports.push(FUNCTION_EXPORT);
            exports.extend(function_index);
            push_section(&mut rewritten, id, &exports);
        } else {
            push_section(&mut rewritten, id, content);
        }
    }
    Some(rewritten)
}
