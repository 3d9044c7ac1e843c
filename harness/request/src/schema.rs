//! What is known of a gRPC service: its methods, and how their messages are written as JSON.

pub(crate) mod any;
mod editions;
mod limits;

use std::fmt::Write as _;
use std::sync::{Arc, OnceLock};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use prost_reflect::prost::Message as _;
use prost_reflect::prost_types::{FileDescriptorProto, FileDescriptorSet};
use prost_reflect::{
    DescriptorPool, DynamicMessage, Kind, MessageDescriptor, MethodDescriptor, SerializeOptions,
};
use serde::de::DeserializeSeed as _;
use serde_json::Value;
use serde_path_to_error::{Deserializer, Path, Segment, Track};

use crate::error::{MessageError, Undecodable};
use crate::error::{ParseError, suggest};
use crate::json::{exact_tree, has_widened_float, may_round};
pub use limits::{SchemaLimit, SchemaSize};

/// The flag byte that precedes an uncompressed gRPC message.
const UNCOMPRESSED: u8 = 0;

/// The messages and services of a set of descriptors.
#[derive(Clone, Debug)]
pub struct Schema {
    pool: DescriptorPool,
    /// The result of [`any::with_placeholder`]. It is a whole copy, so all calls share it.
    pool_of_calls: Arc<OnceLock<DescriptorPool>>,
}

/// A unary method with its input and output types.
#[derive(Clone, Debug)]
pub struct Call {
    method: MethodDescriptor,
    input: MessageDescriptor,
    pub(crate) output: MessageDescriptor,
}

/// Collects file descriptors one by one, as server reflection returns them.
#[derive(Clone, Debug, Default)]
pub struct Files {
    all: Vec<FileDescriptorProto>,
}

impl Files {
    /// Adds a base64-encoded `FileDescriptorProto`, unless it is already present. The well-known protobuf files that it imports
    /// are added too, because not every server provides them.
    ///
    /// # Errors
    /// If it is not a valid descriptor.
    pub fn add(&mut self, file: &str) -> Result<(), SchemaError> {
        let invalid =
            |why: String| SchemaError::Invalid(format!("a file of descriptors cannot be read: {why}"));
        let bytes = STANDARD
            .decode(file)
            .map_err(|error| invalid(error.to_string()))?;
        SchemaSize::default()
            .add_file(&bytes)
            .map_err(|limit| invalid(limit.to_string()))?;
        let file = editions::file(&bytes).map_err(invalid)?;
        let well_known_files = DescriptorPool::global();
        let mut pending = vec![file];
        while let Some(file) = pending.pop() {
            if !self.has(file.name()) {
                let well_known = file
                    .dependency
                    .iter()
                    .filter_map(|name| well_known_files.get_file_by_name(name));
                pending.extend(well_known.map(|well_known| well_known.file_descriptor_proto().clone()));
                self.all.push(file);
            }
        }
        Ok(())
    }

    /// Imported files that have not been added yet.
    pub fn missing(&self) -> impl Iterator<Item = &str> {
        let imported = self.all.iter().flat_map(|file| &file.dependency);
        imported.map(String::as_str).filter(|name| !self.has(name))
    }

    /// Removes the imports of files that are missing. The schema can then be built unless it uses one of their types.
    pub fn forget_missing(&mut self) {
        let missing: Vec<String> = self.missing().map(str::to_owned).collect();
        for file in &mut self.all {
            // These lists are indices into `dependency`.
            for indices in [&mut file.public_dependency, &mut file.weak_dependency] {
                let kept = file
                    .dependency
                    .iter()
                    .zip(0..)
                    .filter(|(name, _)| !missing.contains(name));
                let renumbered = kept.zip(0..).filter(|((_, old), _)| indices.contains(old));
                *indices = renumbered.map(|(_, new)| new).collect();
            }
            file.dependency.retain(|name| !missing.contains(name));
        }
    }

    fn has(&self, name: &str) -> bool {
        self.all.iter().any(|file| file.name() == name)
    }

    /// Builds the schema from what server reflection returned. grpc-js sends all the files that are needed, but lists no imports
    /// in them; so after a failure, each file without imports is made to import all the others.
    ///
    /// # Errors
    /// See [`Files::schema`].
    pub fn reflected_schema(mut self) -> Result<Schema, SchemaError> {
        self.clone().schema().or_else(|first_error| {
            let names: Vec<String> = self.all.iter().map(|file| file.name().to_owned()).collect();
            for file in self.all.iter_mut().filter(|file| file.dependency.is_empty()) {
                file.dependency = names
                    .iter()
                    .filter(|name| *name != file.name())
                    .cloned()
                    .collect();
            }
            self.schema().map_err(|_| first_error)
        })
    }

    /// Builds the schema from all files.
    ///
    /// # Errors
    /// If something is missing, or there twice.
    pub fn schema(self) -> Result<Schema, SchemaError> {
        let pool = DescriptorPool::from_file_descriptor_set(FileDescriptorSet { file: self.all });
        let pool = pool.map_err(|error| SchemaError::Invalid(error.to_string()))?;
        // prost-reflect builds a pool with such a map, and panics when a message uses it.
        if let Some(entry) = pool.all_messages().find(is_malformed_map) {
            return Err(SchemaError::Invalid(format!(
                "the map entry `{}` needs a key that is a whole number, boolean or string as field 1, and one value as field 2",
                entry.full_name()
            )));
        }
        Ok(Schema {
            pool,
            pool_of_calls: Arc::default(),
        })
    }
}

/// Why a set of descriptors cannot be used.
#[derive(Debug)]
pub enum SchemaError {
    /// It lacks a file that another imports.
    MissingImport(String),
    /// It exceeds a limit.
    TooLarge(SchemaLimit),
    /// It is wrong in another way.
    Invalid(String),
}

impl std::fmt::Display for SchemaError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::MissingImport(why) | Self::Invalid(why) => f.write_str(why),
            Self::TooLarge(limit) => write!(f, "{limit}"),
        }
    }
}

impl std::error::Error for SchemaError {}

fn is_malformed_map(entry: &MessageDescriptor) -> bool {
    let singular_field = |number| {
        entry
            .get_field(number)
            .filter(|field| !field.is_list() && !field.is_map())
    };
    let is_key = |kind| {
        !matches!(
            kind,
            Kind::Double | Kind::Float | Kind::Bytes | Kind::Message(_) | Kind::Enum(_)
        )
    };
    if !entry.is_map_entry() {
        return false;
    }
    let has_key = singular_field(1).is_some_and(|key| is_key(key.kind()));
    let has_value = singular_field(2).is_some();
    !has_key || !has_value
}

impl Schema {
    /// Reads a `FileDescriptorSet`, as `protoc --include_imports --descriptor_set_out` and `buf build -o` write it.
    ///
    /// # Errors
    /// If the set is invalid or incomplete.
    pub fn decode(set: &[u8]) -> Result<Self, SchemaError> {
        SchemaSize::default()
            .add_set(set)
            .map_err(SchemaError::TooLarge)?;
        let files = Files {
            all: editions::files(set).map_err(SchemaError::Invalid)?,
        };
        let lacks_import = files.missing().next().is_some();
        files.schema().map_err(|error| match error {
            SchemaError::Invalid(why) if lacks_import => SchemaError::MissingImport(why),
            error => error,
        })
    }

    /// As [`Schema::decode`] reads it.
    pub fn encode(&self) -> Vec<u8> {
        self.pool.encode_to_vec()
    }

    /// Finds `shop.Orders/Create`, or `shop.Orders.Create`.
    ///
    /// # Errors
    /// If there is no such method, or it is not unary.
    pub fn call(&self, name: &str) -> Result<Call, ParseError> {
        let invalid = |message: String, help: String| Err(ParseError::new(0, name.len(), message, help));
        let name = name.trim_start_matches('/');
        let Some((service, method)) = name.rsplit_once(['/', '.']) else {
            return invalid(
                format!("`{}` names no method of a service", name.escape_debug()),
                "write `GRPC shop.Orders/Create`".to_owned(),
            );
        };
        let pool = self
            .pool_of_calls
            .get_or_init(|| any::with_placeholder(&self.pool));
        let services: Vec<_> = pool.services().collect();
        let Some(service_descriptor) = services.iter().find(|known| known.full_name() == service) else {
            let names: Vec<&str> = services.iter().map(|known| known.full_name()).collect();
            return invalid(
                format!("there is no service `{}`", service.escape_debug()),
                suggest(service, &names, "these descriptors have no service at all"),
            );
        };
        let Some(method) = service_descriptor.methods().find(|known| known.name() == method) else {
            let methods: Vec<_> = service_descriptor.methods().collect();
            let names: Vec<&str> = methods.iter().map(|known| known.name()).collect();
            return invalid(
                format!("`{service}` has no method `{}`", method.escape_debug()),
                suggest(method, &names, "it has no method at all"),
            );
        };
        if method.is_client_streaming() || method.is_server_streaming() {
            return invalid(
                format!("`{}` is a stream of messages", method.full_name()),
                "only unary methods can be called".to_owned(),
            );
        }
        Ok(Call {
            input: method.input(),
            output: method.output(),
            method,
        })
    }
}

impl Call {
    /// Where it is called: `/shop.Orders/Create`.
    pub fn path(&self) -> String {
        let service = self.method.parent_service();
        format!("/{}/{}", service.full_name(), self.method.name())
    }

    /// Appends the message that `json` describes, as it is sent: with a byte that says that it is not compressed, and its length.
    ///
    /// # Errors
    /// What is wrong with it, and in which field.
    pub fn write(&self, json: &str, out: &mut Vec<u8>) -> Result<(), MessageError> {
        // `serde_json` may round a long number wrongly, so such a body takes a slower, exact route.
        let parsed = if may_round(json) {
            exact_tree(json).and_then(|tree| self.input.clone().deserialize(tree))
        } else {
            let mut reader = serde_json::Deserializer::from_str(json);
            let parsed = self.input.clone().deserialize(&mut reader);
            parsed.and_then(|message| reader.end().map(|()| message))
        };
        let message = parsed.map_err(|error| MessageError::Invalid(self.explain(json, &error)))?;
        let length = u32::try_from(message.encoded_len()).map_err(|_| MessageError::TooLong)?;
        out.push(UNCOMPRESSED);
        out.extend_from_slice(&length.to_be_bytes());
        message.encode(out).map_err(|_| MessageError::OutOfMemory)
    }

    /// Decodes a response's message to JSON. Fields without presence are always included, as in other clients that check responses.
    ///
    /// # Errors
    /// If it is no message of that type.
    pub fn read(&self, message: &[u8]) -> Result<Value, Undecodable> {
        let invalid = |why: String| {
            Undecodable(format!(
                "the response is not a `{}`: {why}",
                self.output.full_name()
            ))
        };
        let message = DynamicMessage::decode(self.output.clone(), message);
        let mut message = message.map_err(|error| invalid(error.to_string()))?;
        any::repack_unknown(&mut message);
        let options = SerializeOptions::new().skip_default_fields(false);
        let tree = message.serialize_with_options(serde_json::value::Serializer, &options);
        let tree = tree.and_then(|tree| {
            if !has_widened_float(&tree) {
                return Ok(tree);
            }
            // A tree widens the 32-bit float 0.1 to 0.10000000149011612; going through text keeps it 0.1.
            let mut text = serde_json::Serializer::new(Vec::new());
            message.serialize_with_options(&mut text, &options)?;
            exact_tree(&String::from_utf8_lossy(&text.into_inner()))
        });
        tree.map_err(|error| invalid(error.to_string()))
    }

    /// Explains an error and names its field, by parsing the message again with path tracking.
    fn explain(&self, json: &str, error: &serde_json::Error) -> String {
        let why = error.to_string();
        if !error.is_data() {
            return format!("it is not JSON: {why}");
        }
        let why = why.split(" at line ").next().unwrap_or_default();
        let mut track = Track::new();
        let mut reader = serde_json::Deserializer::from_str(json);
        let _ = self
            .input
            .clone()
            .deserialize(Deserializer::new(&mut reader, &mut track));
        let path = track.path();
        let (field_path, message_type) = self.locate_field(&path);
        let unknown_field = why
            .strip_prefix("unrecognized field name '")
            .and_then(|rest| rest.strip_suffix('\''));
        if let Some(name) = unknown_field {
            let fields: Vec<_> = message_type.fields().collect();
            let names: Vec<&str> = fields.iter().map(|field| field.json_name()).collect();
            let help = suggest(name, &names, "it has no fields");
            return format!("`{}` has no field `{name}`: {help}", message_type.full_name());
        }
        if field_path.is_empty() {
            format!("it is no `{}`: {why}", self.input.full_name())
        } else {
            format!("`{field_path}` of `{}`: {why}", self.input.full_name())
        }
    }

    /// Formats `path` like `items[0].sku`, and finds the type of the innermost message on it.
    fn locate_field(&self, path: &Path) -> (String, MessageDescriptor) {
        let (mut field_path, mut message_type) = (String::new(), self.input.clone());
        for segment in path {
            match segment {
                Segment::Seq { index } => {
                    let _ = write!(field_path, "[{index}]");
                }
                Segment::Map { key } => {
                    field_path.extend([if field_path.is_empty() { "" } else { "." }, key]);
                    let field = message_type
                        .get_field_by_json_name(key)
                        .or_else(|| message_type.get_field_by_name(key));
                    if let Some(Kind::Message(next)) = field.map(|field| field.kind()) {
                        message_type = next;
                    }
                }
                Segment::Enum { .. } | Segment::Unknown => {}
            }
        }
        (field_path, message_type)
    }
}

#[cfg(test)]
mod tests;
