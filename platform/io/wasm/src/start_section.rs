//! Turns a module's `start` section into an export.
//!
//! The engine runs a start function while it instantiates the module, and cannot pause it there to check the time. As an export it
//! can be called like `_start`. The layout is that of the WebAssembly Core Specification, "Binary Format: Modules".

use crate::variables::MODULE_HEADER;

/// The name under which the start function is exported. No compiler makes a name with a NUL.
pub(crate) const START_EXPORT: &str = "\0start";

const EXPORT_SECTION: u8 = 7;
const START_SECTION: u8 = 8;
const FUNCTION_EXPORT: u8 = 0;

/// The valid `module` with its start function as [`START_EXPORT`]; none if it has no `start` section.
pub(crate) fn with_start_exported(module: &[u8]) -> Option<Vec<u8>> {
    let (_, function_index) = sections(module).find(|(id, _)| *id == START_SECTION)?;
    let mut rewritten = MODULE_HEADER.to_vec();
    for (id, content) in sections(module).filter(|(id, _)| *id != START_SECTION) {
        rewritten.push(id);
        if id == EXPORT_SECTION {
            let (count, entries) = split_leb128(content)?;
            let mut exports = leb128(count + 1);
            exports.extend(entries);
            push_sized(&mut exports, START_EXPORT.as_bytes());
            exports.push(FUNCTION_EXPORT);
            exports.extend(function_index);
            push_sized(&mut rewritten, &exports);
        } else {
            push_sized(&mut rewritten, content);
        }
    }
    Some(rewritten)
}

/// The id and the content of each section.
fn sections(module: &[u8]) -> impl Iterator<Item = (u8, &[u8])> {
    let mut rest = module.strip_prefix(MODULE_HEADER).unwrap_or_default();
    std::iter::from_fn(move || {
        let (id, after_id) = rest.split_first()?;
        let (size, after_size) = split_leb128(after_id)?;
        let (content, after_content) = after_size.split_at_checked(size)?;
        rest = after_content;
        Some((*id, content))
    })
}

/// The number at the start of `bytes`, and what follows it.
fn split_leb128(bytes: &[u8]) -> Option<(usize, &[u8])> {
    let (digits, rest) = bytes.split_at(bytes.iter().position(|byte| *byte < 0x80)? + 1);
    let number = digits
        .iter()
        .rfold(0, |high, byte| (high << 7) | usize::from(byte & 0x7f));
    Some((number, rest))
}

fn leb128(mut number: usize) -> Vec<u8> {
    let mut bytes = Vec::new();
    while number >= 0x80 {
        bytes.push(number.to_le_bytes()[0] | 0x80);
        number >>= 7;
    }
    bytes.push(number.to_le_bytes()[0]);
    bytes
}

fn push_sized(bytes: &mut Vec<u8>, content: &[u8]) {
    bytes.extend(leb128(content.len()));
    bytes.extend(content);
}
