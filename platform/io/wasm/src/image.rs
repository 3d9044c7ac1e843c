//! Stores and reads the image of a handler.
//!
//! The image is a custom section of the interpreter's module. So it is part of the function's version, and is stored, fetched and
//! checked like any other module. The section has the unpacked size, and then a Zstandard frame. That holds the files after their
//! length, and then the memory up to its last byte that is not zero.

use std::io;
use std::sync::Arc;

use crate::binary::{
    CUSTOM_SECTION, DATA_COUNT_SECTION, DATA_SECTION, MEMORY_SECTION, MODULE_HEADER, push_leb128,
    push_section, push_sized, sections, split_leb128, split_sized,
};
use crate::files::Files;
use crate::limits::{MAX_IMAGE_BYTES, PAGE_BYTES};

/// The section's name after its length. Another layout needs another name.
const SECTION_NAME: &[u8] = b"\x0btally.image";
/// Higher levels take seconds for Python's library, and save little.
const COMPRESSION_LEVEL: i32 = 6;

/// The section cannot be unpacked, or exceeds a limit.
pub(crate) struct DamagedImage;

pub(crate) struct Image {
    pub(crate) files: Arc<Files>,
    /// From address 0 to the last byte that is not zero.
    pub(crate) memory: Vec<u8>,
}

impl Image {
    /// The image in a module, if it has one.
    pub(crate) fn of_module(module: &[u8]) -> Result<Option<Self>, DamagedImage> {
        find_section(module)
            .map(|section| Self::unpack(section).ok_or(DamagedImage))
            .transpose()
    }

    fn unpack(section: &[u8]) -> Option<Self> {
        let (size, frame) = split_leb128(section).filter(|(size, _)| *size <= MAX_IMAGE_BYTES)?;
        let unpacked = zstd::bulk::decompress(frame, size).ok()?;
        let (files, memory) = split_sized(&unpacked)?;
        Some(Self {
            files: Arc::new(Files::unpack(files.to_vec())?),
            memory: memory.to_vec(),
        })
    }
}

/// Whether a module is that of a handler, and so has an interpreter's code.
pub fn is_handler(module: &[u8]) -> bool {
    find_section(module).is_some()
}

fn find_section(module: &[u8]) -> Option<&[u8]> {
    sections(module)
        .filter(|(id, _)| *id == CUSTOM_SECTION)
        .find_map(|(_, content)| content.strip_prefix(SECTION_NAME))
}

/// The interpreter with an image, whose memory replaces the interpreter's own data.
pub(crate) fn with_image(interpreter: &[u8], files: &Files, memory: &[u8]) -> io::Result<Vec<u8>> {
    let mut module = MODULE_HEADER.to_vec();
    for (id, content) in sections(interpreter) {
        match id {
            CUSTOM_SECTION | DATA_SECTION | DATA_COUNT_SECTION => {}
            MEMORY_SECTION => {
                // One memory, without a maximum, of as many pages as it has grown to.
                let mut memories = vec![1, 0];
                push_leb128(&mut memories, memory.len() / PAGE_BYTES);
                push_section(&mut module, id, &memories);
            }
            _ => push_section(&mut module, id, content),
        }
    }

    let used = memory
        .iter()
        .rposition(|byte| *byte != 0)
        .map_or(0, |last| last + 1);
    let mut unpacked = Vec::new();
    push_sized(&mut unpacked, files.packed());
    unpacked.extend_from_slice(&memory[..used]);

    let mut section = SECTION_NAME.to_vec();
    push_leb128(&mut section, unpacked.len());
    section.extend(zstd::bulk::compress(&unpacked, COMPRESSION_LEVEL)?);
    push_section(&mut module, CUSTOM_SECTION, &section);
    Ok(module)
}
