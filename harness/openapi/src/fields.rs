//! Lists the fields of an item in a request or a response, also inside an envelope such as `{"data": {...}}`.

use crate::error::Reason;
use crate::operation::{Body, Encoding, Operation};
use crate::schema::{Kind, Schema};
use crate::words::{is_among, plain, singular};

/// The field that carries the mark in an object that takes any.
const OWN_FIELD: &str = "tally_mark";
/// The most objects and lists around an item.
const MAX_ENVELOPES: usize = 3;

/// The way from the top of a body to a value. `None` is the first element of a list.
pub(crate) type Place<'d> = Vec<Option<&'d str>>;

/// A text or a number in an item.
#[derive(Clone)]
pub(crate) struct Field<'d> {
    pub(crate) place: Place<'d>,
    /// In [`plain`] form.
    pub(crate) name: String,
    pub(crate) schema: Schema<'d>,
    pub(crate) is_required: bool,
    /// False for the field that Tally adds to an open object, and for a body that is one text.
    pub(crate) is_declared: bool,
}

/// The fields of the request of `operation`, for an item that is called `noun`.
pub(crate) fn of_request<'d>(operation: &Operation<'d>, noun: &str) -> Result<Vec<Field<'d>>, Reason> {
    let mut fields = Vec::new();
    match operation.body()? {
        None => {}
        Some(Body::Content {
            encoding: Encoding::Text,
            ..
        }) => fields.push(undeclared(operation, Vec::new())?),
        Some(Body::Content { schema, .. }) => collect(operation, &schema, noun, &[], &mut fields)?,
        Some(Body::Fields(parameters)) => {
            for parameter in parameters {
                fields.push(Field {
                    place: vec![Some(parameter.name)],
                    name: plain(parameter.name),
                    schema: Schema::of(operation.document, &[parameter.node])?,
                    is_required: parameter.is_required(),
                    is_declared: true,
                });
            }
        }
    }
    fields.retain(|field| !field.schema.is("readOnly"));
    Ok(outermost_first(fields))
}

/// The fields of the response of `operation` that a condition can name.
pub(crate) fn of_response<'d>(operation: &Operation<'d>, noun: &str) -> Result<Vec<Field<'d>>, Reason> {
    let mut fields = Vec::new();
    collect(operation, &operation.response_schema()?, noun, &[], &mut fields)?;
    fields.retain(|field| !field.schema.is("writeOnly") && json_path(&field.place).is_some());
    Ok(outermost_first(fields))
}

/// Of several fields with one name, the outermost is the item's.
fn outermost_first(mut fields: Vec<Field<'_>>) -> Vec<Field<'_>> {
    fields.sort_by_key(|field| field.place.len());
    fields
}

/// Whether a property called `name` holds the item itself.
pub(crate) fn is_envelope(name: &str, noun: &str) -> bool {
    let name = plain(name);
    is_among(&name, "data result item attributes payload") || singular(&name) == noun
}

fn collect<'d>(
    operation: &Operation<'d>,
    schema: &Schema<'d>,
    noun: &str,
    place: &[Option<&'d str>],
    fields: &mut Vec<Field<'d>>,
) -> Result<(), Reason> {
    let below = |step| [place, &[step]].concat();
    if place.len() > MAX_ENVELOPES {
        return Ok(());
    }
    if schema.kind() == Kind::List {
        return collect(operation, &schema.items()?, noun, &below(None), fields);
    }
    let required = schema.required()?;
    for (name, nodes) in schema.properties()? {
        // A flaw in an optional field does not matter, and one in a required field is reported with the request.
        let Ok(property) = Schema::of(schema.document, &nodes) else {
            continue;
        };
        match property.kind() {
            Kind::Object | Kind::List if is_envelope(name, noun) => {
                collect(operation, &property, noun, &below(Some(name)), fields)?;
            }
            Kind::Object | Kind::List | Kind::Boolean => {}
            Kind::Text | Kind::Number | Kind::Any => fields.push(Field {
                place: below(Some(name)),
                name: plain(name),
                schema: property,
                is_required: required.contains(name),
                is_declared: true,
            }),
        }
    }
    if schema.is_open() {
        fields.push(undeclared(operation, below(Some(OWN_FIELD)))?);
    }
    Ok(())
}

fn undeclared<'d>(operation: &Operation<'d>, place: Place<'d>) -> Result<Field<'d>, Reason> {
    Ok(Field {
        place,
        name: plain(OWN_FIELD),
        schema: Schema::of(operation.document, &[])?,
        is_required: false,
        is_declared: false,
    })
}

/// The expression for the value at `place`: `json('$.data.id')`. None if a name has characters that could end its quotes.
pub(crate) fn json_path(place: &[Option<&str>]) -> Option<String> {
    let mut path = "$".to_owned();
    for step in place {
        let has_only = |name: &str, others: &str| {
            name.chars()
                .all(|c| c.is_ascii_alphanumeric() || others.contains(c))
        };
        path += &match step {
            None => "[0]".to_owned(),
            Some(name) if has_only(name, "_") && name.starts_with(|c: char| !c.is_ascii_digit()) => {
                format!(".{name}")
            }
            Some(name) if has_only(name, "_-.:@$ ") => format!("[\"{name}\"]"),
            Some(_) => return None,
        };
    }
    Some(format!("json('{path}')"))
}
