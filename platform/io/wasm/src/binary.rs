//! Sections and numbers in the layout of the WebAssembly Core Specification, "Binary Format: Modules".

/// The magic number and the version of the binary format.
pub(crate) const MODULE_HEADER: &[u8] = b"\0asm\x01\0\0\0";

pub(crate) const CUSTOM_SECTION: u8 = 0;
pub(crate) const TYPE_SECTION: u8 = 1;
pub(crate) const IMPORT_SECTION: u8 = 2;
pub(crate) const MEMORY_SECTION: u8 = 5;
pub(crate) const EXPORT_SECTION: u8 = 7;
pub(crate) const CODE_SECTION: u8 = 10;
pub(crate) const DATA_SECTION: u8 = 11;
pub(crate) const DATA_COUNT_SECTION: u8 = 12;

/// The id and the content of each section.
pub(crate) fn sections(module: &[u8]) -> impl Iterator<Item = (u8, &[u8])> {
    let mut rest = module.strip_prefix(MODULE_HEADER).unwrap_or_default();
    std::iter::from_fn(move || {
        let (id, after_id) = rest.split_first()?;
        let (content, after_content) = split_sized(after_id)?;
        rest = after_content;
        Some((*id, content))
    })
}

/// Whether [`sections`] leaves nothing out.
pub(crate) fn has_whole_sections(module: &[u8]) -> bool {
    let last = sections(module)
        .last()
        .map_or(&module[..MODULE_HEADER.len()], |(_, content)| content);
    last.as_ptr_range().end == module.as_ptr_range().end
}

/// The content of the first section with this id.
pub(crate) fn section(module: &[u8], wanted: u8) -> Option<&[u8]> {
    sections(module).find_map(|(id, content)| (id == wanted).then_some(content))
}

/// The pages with which the module's memory starts; 0 if it defines none.
pub(crate) fn initial_pages(module: &[u8]) -> usize {
    // The number of memories and the flags of the first one's limits come before its minimum.
    let limits = section(module, MEMORY_SECTION).and_then(|memories| split_leb128(memories)?.1.get(1..));
    limits.and_then(split_leb128).map_or(0, |(pages, _)| pages)
}

pub(crate) fn push_section(module: &mut Vec<u8>, id: u8, content: &[u8]) {
    module.push(id);
    push_sized(module, content);
}

/// The unsigned number at the start of `bytes`, and what follows it.
pub(crate) fn split_leb128(bytes: &[u8]) -> Option<(usize, &[u8])> {
    let (digits, rest) = bytes.split_at(bytes.iter().position(|byte| *byte < 0x80)? + 1);
    let number = digits
        .iter()
        .rfold(0, |high, byte| (high << 7) | usize::from(byte & 0x7f));
    Some((number, rest))
}

pub(crate) fn push_leb128(bytes: &mut Vec<u8>, mut number: usize) {
    while number >= 0x80 {
        bytes.push(number.to_le_bytes()[0] | 0x80);
        number >>= 7;
    }
    bytes.push(number.to_le_bytes()[0]);
}

/// The content that follows its length at the start of `bytes`, and what follows it.
pub(crate) fn split_sized(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (size, rest) = split_leb128(bytes)?;
    rest.split_at_checked(size)
}

pub(crate) fn push_sized(bytes: &mut Vec<u8>, content: &[u8]) {
    push_leb128(bytes, content.len());
    bytes.extend_from_slice(content);
}
