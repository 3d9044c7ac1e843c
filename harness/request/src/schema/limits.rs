//! Limits a schema before it is built. A definition takes a few bytes in a descriptor, but a kilobyte and several copies of its
//! full name in memory.

use prost_reflect::prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};

/// The most files, messages, fields, enums, values, services and methods of a schema.
const MAX_DEFINITIONS: usize = 1_000_000;
/// The longest full name, such as `shop.Order.id`. It also limits how deep messages are nested.
const MAX_NAME_BYTES: usize = 1_024;

/// A message of `google/protobuf/descriptor.proto`.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Definition {
    File,
    Message,
    EnumOrService,
    /// A field, an extension, a `oneof`, a value or a method.
    Member,
}

impl Definition {
    /// The definition in its field with this number.
    const fn child(self, number: u32) -> Option<Self> {
        match (self, number) {
            (Self::File, 4) | (Self::Message, 3) => Some(Self::Message),
            (Self::File, 5 | 6) | (Self::Message, 4) => Some(Self::EnumOrService),
            (Self::File, 7) | (Self::Message, 2 | 6 | 8) | (Self::EnumOrService, 2) => Some(Self::Member),
            _ => None,
        }
    }
}

/// The size of the files of one schema so far.
#[derive(Clone, Debug, Default)]
pub struct SchemaSize {
    definitions: usize,
}

impl SchemaSize {
    /// Adds an encoded `FileDescriptorProto`.
    ///
    /// # Errors
    /// The limit that the schema now exceeds.
    pub fn add_file(&mut self, file: &[u8]) -> Result<(), SchemaLimit> {
        self.add(Definition::File, file, 0)
    }

    /// Adds an encoded `FileDescriptorSet`.
    pub(super) fn add_set(&mut self, set: &[u8]) -> Result<(), SchemaLimit> {
        delimited_fields(set)
            .filter(|(number, _)| *number == 1)
            .try_for_each(|(_, file)| self.add_file(file))
    }

    fn add(&mut self, definition: Definition, bytes: &[u8], prefix_bytes: usize) -> Result<(), SchemaLimit> {
        self.definitions += 1;
        if self.definitions > MAX_DEFINITIONS {
            return Err(SchemaLimit::Definitions);
        }
        // A file contributes its package to full names.
        let name_number = if definition == Definition::File { 2 } else { 1 };
        let name = delimited_fields(bytes)
            .filter(|(number, _)| *number == name_number)
            .last();
        let name_bytes = prefix_bytes + name.map_or(0, |(_, name)| name.len());
        if name_bytes > MAX_NAME_BYTES {
            return Err(SchemaLimit::Name);
        }
        for (number, content) in delimited_fields(bytes) {
            if let Some(child) = definition.child(number) {
                self.add(child, content, name_bytes + ".".len())?;
            }
        }
        Ok(())
    }
}

/// A limit that a schema exceeds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SchemaLimit {
    /// The number of its definitions.
    Definitions,
    /// The length of a full name.
    Name,
}

impl std::fmt::Display for SchemaLimit {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Definitions => write!(f, "the schema has more than {MAX_DEFINITIONS} definitions"),
            Self::Name => write!(
                f,
                "a full name in the schema is longer than {MAX_NAME_BYTES} bytes"
            ),
        }
    }
}

impl std::error::Error for SchemaLimit {}

/// The numbers and contents of a message's strings and messages, up to its first mistake, which decoding reports later.
fn delimited_fields(mut bytes: &[u8]) -> impl Iterator<Item = (u32, &[u8])> {
    std::iter::from_fn(move || {
        while !bytes.is_empty() {
            let (number, wire_type) = decode_key(&mut bytes).ok()?;
            if wire_type == WireType::LengthDelimited {
                let length = usize::try_from(decode_varint(&mut bytes).ok()?).ok()?;
                return Some((number, bytes.split_off(..length)?));
            }
            skip_field(wire_type, number, &mut bytes, DecodeContext::default()).ok()?;
        }
        None
    })
}

#[cfg(test)]
mod tests {
    use prost_reflect::prost::Message as _;
    use prost_reflect::prost_types::{DescriptorProto, FieldDescriptorProto, FileDescriptorProto};

    use super::*;

    #[test]
    fn definitions_and_full_names_are_limited() {
        let add = |definitions, package_bytes| {
            let field = FieldDescriptorProto {
                name: Some("id".to_owned()),
                number: Some(1),
                ..Default::default()
            };
            let message = DescriptorProto {
                name: Some("Order".to_owned()),
                field: vec![field],
                ..Default::default()
            };
            let file = FileDescriptorProto {
                package: Some("p".repeat(package_bytes)),
                message_type: vec![message],
                ..Default::default()
            };
            SchemaSize { definitions }.add_file(&file.encode_to_vec())
        };
        let longest_package = MAX_NAME_BYTES - ".Order.id".len();
        assert_eq!(add(MAX_DEFINITIONS - 3, longest_package), Ok(()));
        assert_eq!(add(MAX_DEFINITIONS - 2, 1), Err(SchemaLimit::Definitions));
        assert_eq!(add(0, longest_package + 1), Err(SchemaLimit::Name));
    }
}
