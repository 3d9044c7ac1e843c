//! Decodes protobuf file descriptors, including those that use editions (`edition = "2023"`).
//!
//! `prost_reflect` knows only `proto2` and `proto3`. An editions file is therefore converted to `proto3`, with `optional` on
//! each scalar field that tracks presence. The structs here mirror just the parts of `descriptor.proto` needed for that.

use prost_reflect::prost::{self, Message};
use prost_reflect::prost_types::field_descriptor_proto::{Label, Type};
use prost_reflect::prost_types::{DescriptorProto, FileDescriptorProto};

/// `FeatureSet.FieldPresence.IMPLICIT`: a field with its default value cannot be told from an absent one.
const IMPLICIT_PRESENCE: i32 = 2;

/// A set of files, each still in bytes.
#[derive(Clone, PartialEq, Message)]
#[prost(prost_path = "prost")]
struct Set {
    #[prost(bytes = "vec", repeated, tag = "1")]
    file: Vec<Vec<u8>>,
}

/// The fields for editions in `google/protobuf/descriptor.proto`, which the library lacks.
#[derive(Clone, PartialEq, Message)]
#[prost(prost_path = "prost")]
struct File {
    #[prost(message, repeated, tag = "4")]
    messages: Vec<MessageType>,
    #[prost(message, optional, tag = "8")]
    options: Option<FileOptions>,
}

#[derive(Clone, PartialEq, Message)]
#[prost(prost_path = "prost")]
struct MessageType {
    #[prost(message, repeated, tag = "2")]
    fields: Vec<Field>,
    #[prost(message, repeated, tag = "3")]
    nested: Vec<MessageType>,
    #[prost(message, optional, tag = "7")]
    options: Option<MessageOptions>,
}

#[derive(Clone, PartialEq, Message)]
#[prost(prost_path = "prost")]
struct Field {
    #[prost(message, optional, tag = "8")]
    options: Option<FieldOptions>,
}

#[derive(Clone, PartialEq, Message)]
#[prost(prost_path = "prost")]
struct FileOptions {
    #[prost(message, optional, tag = "50")]
    features: Option<Features>,
}

#[derive(Clone, PartialEq, Message)]
#[prost(prost_path = "prost")]
struct MessageOptions {
    #[prost(message, optional, tag = "12")]
    features: Option<Features>,
}

#[derive(Clone, PartialEq, Message)]
#[prost(prost_path = "prost")]
struct FieldOptions {
    #[prost(message, optional, tag = "21")]
    features: Option<Features>,
}

#[derive(Clone, Copy, PartialEq, Message)]
#[prost(prost_path = "prost")]
struct Features {
    #[prost(int32, optional, tag = "1")]
    presence: Option<i32>,
}

/// The files of a `FileDescriptorSet`.
///
/// # Errors
/// If the bytes are not a valid set.
pub(super) fn files(set: &[u8]) -> Result<Vec<FileDescriptorProto>, String> {
    let set = Set::decode(set).map_err(|error| error.to_string())?;
    set.file.iter().map(|bytes| file(bytes)).collect()
}

/// A `FileDescriptorProto`.
///
/// # Errors
/// If the bytes are not a valid descriptor, or its syntax is unknown.
pub(super) fn file(bytes: &[u8]) -> Result<FileDescriptorProto, String> {
    let mut file = FileDescriptorProto::decode(bytes).map_err(|error| error.to_string())?;
    // Comments and positions are most of a descriptor that has them.
    file.source_code_info = None;
    match file.syntax() {
        "" => file.syntax = None,
        "proto2" | "proto3" => {}
        "editions" => {
            let declared = File::decode(bytes).map_err(|error| error.to_string())?;
            let presence = declared.options.and_then(|options| options.features?.presence);
            mark_optional_fields(&mut file.message_type, &declared.messages, presence);
            file.syntax = Some("proto3".to_owned());
        }
        other => return Err(format!("the syntax `{}` is not known", other.escape_debug())),
    }
    Ok(file)
}

/// Marks the fields that can be absent, which is every one unless it, its message or its file says otherwise.
fn mark_optional_fields(
    messages: &mut [DescriptorProto],
    declared: &[MessageType],
    inherited_presence: Option<i32>,
) {
    for (message, declared) in messages.iter_mut().zip(declared) {
        let own_presence = declared
            .options
            .as_ref()
            .and_then(|options| options.features?.presence);
        let message_presence = own_presence.or(inherited_presence);
        for (field, declared) in message.field.iter_mut().zip(&declared.fields) {
            let own_presence = declared
                .options
                .as_ref()
                .and_then(|options| options.features?.presence);
            let is_singular_scalar = field.label() != Label::Repeated
                && field.oneof_index.is_none()
                && !matches!(field.r#type(), Type::Message | Type::Group);
            let tracks_presence = own_presence.or(message_presence) != Some(IMPLICIT_PRESENCE);
            field.proto3_optional = (is_singular_scalar && tracks_presence).then_some(true);
        }
        mark_optional_fields(&mut message.nested_type, &declared.nested, message_presence);
    }
}
