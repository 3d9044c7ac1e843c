//! Values that name scaling policies: `threshold`, `fixed-3`, `./mine.py`, and lists of them.

use serde_json::{Value, json};
use tally_config::{CustomKind, Diagnostics, Field, FromValue, Kind, Node, Word, join};
use tally_model::Scaler;

const FIXED: Word = ("fixed-N", "Always N sets per operation: `fixed-1` to `fixed-64`.");
const WORDS: [Word; Scaler::WORDS.len() + 1] = join(&[Scaler::WORDS, &[FIXED]]);

/// The policy that controls the platform.
pub(super) struct Policy {
    pub(super) scaler: Scaler,
    /// The path of the user's program, for [`Scaler::Program`].
    pub(super) program: Option<String>,
}

/// The value of `shadows`: distinct policies whose decisions are recorded but not applied.
pub(super) struct Shadows(pub(super) Vec<Scaler>);

/// The value of `policies`: distinct policies that `tally sim` compares. The first entry may be `all`.
pub(super) struct Policies(pub(super) Vec<Scaler>);

const fn custom_kind(
    example: &'static str,
    words: &'static [Word],
    schema: fn(&[Value]) -> Value,
) -> CustomKind {
    CustomKind {
        example,
        words,
        tables: &[],
        schema,
    }
}

fn name_schema() -> Value {
    json!({ "type": "string", "pattern": format!("^({}|fixed-[0-9]+)$", Scaler::NAMES.join("|")) })
}

impl FromValue for Policy {
    const KIND: Kind = Kind::Custom(&custom_kind(
        "\"threshold\"",
        &WORDS,
        |_| json!({ "anyOf": [name_schema(), { "type": "string", "pattern": "/" }] }),
    ));

    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        // Policy names never contain a slash, so a slash marks a program.
        let text = field.text(diagnostics)?;
        if text.contains('/') {
            return Some(Self {
                scaler: Scaler::Program,
                program: Some(text.to_owned()),
            });
        }
        Some(Self {
            scaler: read_policy(field, diagnostics)?,
            program: None,
        })
    }
}

impl FromValue for Shadows {
    const KIND: Kind = Kind::Custom(&custom_kind(
        "[\"threshold\"]",
        &[],
        |_| json!({ "type": "array", "items": name_schema() }),
    ));

    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        read_policy_list(field, false, diagnostics).map(Self)
    }
}

impl FromValue for Policies {
    const KIND: Kind = Kind::Custom(&custom_kind(
        "[\"all\"]",
        &[],
        |_| json!({ "type": "array", "items": { "anyOf": [{ "const": "all" }, name_schema()] } }),
    ));

    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        read_policy_list(field, true, diagnostics).map(Self)
    }
}

fn read_policy(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Scaler> {
    let text = field.text(diagnostics)?;
    if !text.starts_with("fixed-") {
        let instead = &[
            ("hpa-cpu", "`--against hpa-cpu` compares with a live autoscaler"),
            (
                "hpa-queue",
                "`--against hpa-queue` compares with a live autoscaler",
            ),
        ];
        let kind = Kind::Choice { of: &WORDS, instead };
        return Scaler::from_name(Field { kind, ..*field }.choice(diagnostics)?);
    }
    Scaler::from_name(text).or_else(|| {
        diagnostics
            .at(
                &field.node.place,
                "F0205",
                format!("`{}` is not a number of sets", text.escape_debug()),
            )
            .label("out of bounds")
            .help(format!("write `fixed-1` to `fixed-{}`", Scaler::MAX_FIXED));
        None
    })
}

fn read_policy_list(
    field: &Field<'_>,
    allows_all: bool,
    diagnostics: &mut Diagnostics,
) -> Option<Vec<Scaler>> {
    let mut scalers = Vec::new();
    for node in Vec::<Node>::from_value(field, diagnostics)? {
        if allows_all && scalers.is_empty() && node.text() == Some("all") {
            scalers = Scaler::ALL.to_vec();
            continue;
        }
        match read_policy(&field.element(&node), diagnostics) {
            Some(scaler) if scalers.contains(&scaler) => {
                let message = format!("`{scaler}` is listed twice");
                diagnostics
                    .at(&node.place, "F0302", message)
                    .label("second use")
                    .help("list each policy once");
            }
            Some(scaler) => scalers.push(scaler),
            None => {}
        }
    }
    Some(scalers)
}
