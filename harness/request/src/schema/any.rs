//! Keeps a message readable when it has a `google.protobuf.Any` of a type that the schema lacks.
//!
//! The library fails the whole message then. Such a value is repacked as a placeholder that reads
//! `{"@type": URL, "@undecoded": BASE64}`.

use prost_reflect::prost::Message as _;
use prost_reflect::prost_types::field_descriptor_proto::{Label, Type};
use prost_reflect::prost_types::{Any, DescriptorProto, FieldDescriptorProto, FileDescriptorProto};
use prost_reflect::{DescriptorPool, DynamicMessage, ReflectMessage as _, Value};

/// The JSON key of a value whose type is unknown.
pub(crate) const UNDECODED: &str = "@undecoded";
const ANY: &str = "google.protobuf.Any";
const PLACEHOLDER: &str = "tally.Undecoded";
/// An `Any` inside more than this many others is left undecoded.
const MAX_DEPTH: usize = 16;

/// A copy of `pool` that has the placeholder, if it has `Any`.
pub(super) fn with_placeholder(pool: &DescriptorPool) -> DescriptorPool {
    let field = |number, name: &str, json_name: &str, kind: Type| FieldDescriptorProto {
        name: Some(name.to_owned()),
        json_name: Some(json_name.to_owned()),
        number: Some(number),
        label: Some(Label::Optional.into()),
        r#type: Some(kind.into()),
        ..FieldDescriptorProto::default()
    };
    let file = FileDescriptorProto {
        name: Some("tally/undecoded.proto".to_owned()),
        package: Some("tally".to_owned()),
        syntax: Some("proto3".to_owned()),
        // The fields of `Any` itself. The first is written after the placeholder's own `@type`, and so replaces it.
        message_type: vec![DescriptorProto {
            name: Some("Undecoded".to_owned()),
            field: vec![
                field(1, "type_url", "@type", Type::String),
                field(2, "value", UNDECODED, Type::Bytes),
            ],
            ..DescriptorProto::default()
        }],
        ..FileDescriptorProto::default()
    };
    let mut pool = pool.clone();
    if pool.get_message_by_name(ANY).is_some() {
        // If the name is taken, a message with an unknown type stays unreadable.
        let _ = pool.add_file_descriptor_proto(file);
    }
    pool
}

/// Repacks every `Any` in `message` that cannot be decoded.
pub(super) fn repack_unknown(message: &mut DynamicMessage) {
    let descriptor = message.descriptor();
    if descriptor
        .parent_pool()
        .get_message_by_name(PLACEHOLDER)
        .is_some()
    {
        repack_in_message(message, 0);
    }
}

fn repack_in_message(message: &mut DynamicMessage, any_depth: usize) {
    let descriptor = message.descriptor();
    if descriptor.full_name() != ANY {
        message
            .fields_mut()
            .for_each(|(_, value)| repack_in_value(value, any_depth));
        return;
    }
    let Ok(any) = message.transcode_to::<Any>() else {
        return;
    };
    // A valid type URL has a slash before the name: `type.googleapis.com/shop.Order`.
    let type_name = any.type_url.rsplit('/').next().unwrap_or_default();
    let inner_type = descriptor.parent_pool().get_message_by_name(type_name);
    let inner_type = inner_type.filter(|_| any_depth < MAX_DEPTH && any.type_url.contains('/'));
    let repacked =
        match inner_type.and_then(|inner_type| DynamicMessage::decode(inner_type, &*any.value).ok()) {
            Some(mut inner) => {
                repack_in_message(&mut inner, any_depth + 1);
                Any {
                    value: inner.encode_to_vec(),
                    ..any
                }
            }
            None => Any {
                type_url: format!("type.googleapis.com/{PLACEHOLDER}"),
                value: any.encode_to_vec(),
            },
        };
    message.clear();
    // This cannot fail: the message was read as an `Any` above.
    let _ = message.transcode_from(&repacked);
}

fn repack_in_value(value: &mut Value, any_depth: usize) {
    match value {
        Value::Message(message) => repack_in_message(message, any_depth),
        Value::List(values) => values
            .iter_mut()
            .for_each(|value| repack_in_value(value, any_depth)),
        Value::Map(values) => values
            .values_mut()
            .for_each(|value| repack_in_value(value, any_depth)),
        _ => {}
    }
}
