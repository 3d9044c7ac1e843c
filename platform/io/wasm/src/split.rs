//! Reduces a module to what the engine compiles.
//!
//! All handlers of an interpreter have the same code, and differ only in their memory. So such a module is split in two: the code,
//! which imports its memory and is compiled once, and a module that only defines that memory. The engine maps the content of a
//! memory copy-on-write, so a call pays only for the pages that it changes.

use crate::binary::{
    CUSTOM_SECTION, DATA_COUNT_SECTION, DATA_SECTION, EXPORT_SECTION, IMPORT_SECTION, MEMORY_SECTION,
    MODULE_HEADER, TYPE_SECTION, push_leb128, push_section, push_sized, section, sections, split_leb128,
};

/// The name under which a memory is exported. It is long, because the cache knows such a module by it.
pub(crate) const MEMORY_EXPORT: &str = "tally: the memory of one handler";
/// The import of a memory of any size: two empty names, the kind, and limits of 0 pages without a maximum.
const MEMORY_IMPORT: [u8; 5] = [0, 0, 2, 0, 0];
/// What follows the name in the export of the first memory: its kind and its index.
const FIRST_MEMORY: [u8; 2] = [2, 0];
/// One active segment at address 0: the count, the kind, `i32.const 0` and `end`.
const ONE_SEGMENT: [u8; 5] = [1, 0, 0x41, 0, 0x0b];

/// The module without its custom sections, such as its variables. All its versions then share their code.
pub(crate) fn without_custom_sections(module: &[u8]) -> Vec<u8> {
    let mut code = MODULE_HEADER.to_vec();
    for (id, content) in sections(module).filter(|(id, _)| *id != CUSTOM_SECTION) {
        push_section(&mut code, id, content);
    }
    code
}

/// The code of an interpreter or a handler. Its last import is its memory.
pub(crate) fn code_of(module: &[u8]) -> Vec<u8> {
    let (count, entries) = section(module, IMPORT_SECTION)
        .and_then(split_leb128)
        .unwrap_or_default();
    let mut imports = Vec::new();
    push_leb128(&mut imports, count.saturating_add(1));
    imports.extend([entries, &MEMORY_IMPORT].concat());

    let mut code = MODULE_HEADER.to_vec();
    let mut pending_imports = Some(imports);
    for (id, content) in sections(module) {
        if let Some(imports) = pending_imports.take_if(|_| !matches!(id, CUSTOM_SECTION | TYPE_SECTION)) {
            push_section(&mut code, IMPORT_SECTION, &imports);
        }
        match id {
            CUSTOM_SECTION | IMPORT_SECTION | MEMORY_SECTION | DATA_SECTION | DATA_COUNT_SECTION => {}
            _ => push_section(&mut code, id, content),
        }
    }
    code
}

/// A module that exports the memory of `module`. That begins with `content`, or with the module's own data if `content` is empty.
pub(crate) fn memory_of(module: &[u8], content: &[u8]) -> Vec<u8> {
    let mut memory = MODULE_HEADER.to_vec();
    push_section(
        &mut memory,
        MEMORY_SECTION,
        section(module, MEMORY_SECTION).unwrap_or_default(),
    );

    let mut exports = vec![1];
    push_sized(&mut exports, MEMORY_EXPORT.as_bytes());
    exports.extend(FIRST_MEMORY);
    push_section(&mut memory, EXPORT_SECTION, &exports);

    if !content.is_empty() {
        let mut data = ONE_SEGMENT.to_vec();
        push_sized(&mut data, content);
        push_section(&mut memory, DATA_SECTION, &data);
    } else if let Some(data) = section(module, DATA_SECTION) {
        push_section(&mut memory, DATA_SECTION, data);
    }
    memory
}
