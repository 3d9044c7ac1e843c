//! The declaration of an operation: how an experiment writes it, and how its response is read.

/// What the response to an operation contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Returns {
    /// No result.
    Nothing,
    /// A value that Tally wrote, or none.
    Value,
    /// Any number of such values.
    List,
    /// A fencing token, if the experiment says where to find it in the response.
    Token,
    /// The steps of the transaction, with the reads filled in.
    Steps,
    /// An integer that the service computed, or none.
    Amount,
    /// Any number of such integers.
    Amounts,
}

/// An operation of a model.
#[derive(Debug, PartialEq, Eq)]
pub struct Function {
    /// The name of the setting in `[[load]]` that defines its request, such as `read`.
    pub name: &'static str,
    /// The help text of that setting. If several models share the setting, the help of the first is shown.
    pub help: &'static str,
    /// The placeholders that its request may have. One that ends in `?` is optional.
    pub variables: &'static [&'static str],
    /// The settings that an experiment may use to interpret the response: `value` extracts the result, `applied` tells
    /// whether the operation took effect, and `capture` saves parts of the response as variables.
    pub response_settings: &'static [&'static str],
    /// The kind of result in its response.
    pub returns: Returns,
    /// The HTTP statuses which mean that its condition did not hold, such as 412 for a compare-and-set. Empty for an
    /// unconditional operation. A conditional one must have the `applied` setting.
    pub condition_failed_statuses: &'static [u16],
    /// Whether it removes data, as a delete or a dequeue does. A response that the data is absent then counts as success.
    pub removes: bool,
    /// Its name in the recorded history, which follows Jepsen's names; none if it is not recorded.
    pub recorded_as: Option<&'static str>,
}

impl Function {
    /// Writes `{{ value }}` to `{{ key }}`.
    pub(crate) const fn write(name: &'static str, help: &'static str) -> Self {
        Self {
            name,
            help,
            variables: &["key", "value"],
            response_settings: &["applied"],
            returns: Returns::Nothing,
            condition_failed_statuses: &[],
            removes: false,
            recorded_as: Some(name),
        }
    }

    /// Reads `{{ key }}`.
    pub(crate) const fn read(returns: Returns) -> Self {
        Self {
            variables: &["key"],
            response_settings: &["value"],
            returns,
            ..Self::write(
                "read",
                "model: reads the value, the elements or the balances of `{{ key }}`.",
            )
        }
    }

    /// An operation that only supports another one, and is not part of the history.
    pub(crate) const fn auxiliary(name: &'static str, help: &'static str) -> Self {
        Self {
            variables: &["key?", "value?"],
            response_settings: &[],
            recorded_as: None,
            ..Self::write(name, help)
        }
    }

    /// The names of its placeholders.
    pub fn placeholders(&self) -> impl Iterator<Item = &'static str> {
        self.variables.iter().map(|name| name.trim_end_matches('?'))
    }

    /// Whether it returns the data that the service stores under `{{ key }}`.
    pub const fn is_read(&self) -> bool {
        !matches!(self.returns, Returns::Nothing | Returns::Token | Returns::Steps)
    }

    /// Whether it is a read that cannot be repeated, such as a dequeue.
    pub const fn consumes(&self) -> bool {
        self.removes && self.is_read()
    }
}
