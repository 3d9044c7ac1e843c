//! The variables of a scenario, by their indices.

use tally_request::{BoundTemplate, Cell, CellType, Name, ParseError, Scope, Template, Values, Within};

/// A variable, and how its value is made.
#[derive(Debug)]
pub(crate) struct Assignment {
    pub(crate) variable: usize,
    template: BoundTemplate,
    /// The names in the template.
    pub(super) names: Vec<Name>,
    /// Whether the template is a JSON list or object. Values that go into its strings are then escaped.
    is_json: bool,
}

impl Assignment {
    pub(crate) fn value(&self, values: &Values<'_>) -> Cell {
        if !self.is_json {
            return self.template.cell(values);
        }
        let mut text = String::new();
        self.template.write(values, &mut text);
        Cell::new(text, CellType::Json)
    }
}

pub(super) fn bind_assignments(
    set: &[(String, Template)],
    scope: &Scope,
) -> Result<Vec<Assignment>, ParseError> {
    let bind = |(name, value): &(String, Template)| {
        let is_json = value.is_structured();
        let template = value.bind(scope, if is_json { Within::Json } else { Within::Text })?;
        Ok(Assignment {
            variable: variable_index(name, scope),
            template,
            names: (value.names().map(|name| name.shadowed_by(&scope.variables))).collect(),
            is_json,
        })
    };
    set.iter().map(bind).collect()
}

/// The index of the variable `name` in the sorted list of `scope`.
pub(super) fn variable_index(name: &str, scope: &Scope) -> usize {
    scope.variables.partition_point(|other| other.as_str() < name)
}

/// The indices of those `names` that are variables.
pub(super) fn variable_indices<'a>(
    names: impl Iterator<Item = &'a Name>,
    scope: &Scope,
) -> impl Iterator<Item = usize> {
    names.filter_map(|name| match name.shadowed_by(&scope.variables) {
        Name::Variable(name) => Some(variable_index(&name, scope)),
        _ => None,
    })
}
