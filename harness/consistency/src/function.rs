//! The declaration of an operation: how an experiment writes it, and how its response is read.

/// What the response to an operation has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Returns {
    /// No result.
    Nothing,
    /// A value that Tally wrote, or none.
    Value,
    /// Any number of such values.
    List,
    /// A fencing token, if the experiment says where.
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
    /// Its key in `[[load]]`.
    pub name: &'static str,
    /// The help of that key. If several models share the key, the help of the first is shown.
    pub help: &'static str,
    /// The placeholders that its request may have. One that ends in `?` is optional.
    pub variables: &'static [&'static str],
    /// Which of `value`, `applied` and `capture` its table may have.
    pub result_keys: &'static [&'static str],
    /// See [`Returns`].
    pub returns: Returns,
    /// For a conditional operation, which needs `applied`: the HTTP statuses that decline it.
    pub declined_by: &'static [u16],
    /// It removes something: a read consumes what it returns, and any other operation succeeds if the key is absent.
    pub removes: bool,
    /// Jepsen's name for it; none if the checker has no use for it.
    pub recorded_as: Option<&'static str>,
}

impl Function {
    /// Writes `{{ value }}` to `{{ key }}`.
    pub(crate) const fn write(name: &'static str, help: &'static str) -> Self {
        Self {
            name,
            help,
            variables: &["key", "value"],
            result_keys: &["applied"],
            returns: Returns::Nothing,
            declined_by: &[],
            removes: false,
            recorded_as: Some(name),
        }
    }

    /// Reads `{{ key }}`.
    pub(crate) const fn read(returns: Returns) -> Self {
        Self {
            variables: &["key"],
            result_keys: &["value"],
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
            result_keys: &[],
            recorded_as: None,
            ..Self::write(name, help)
        }
    }

    /// The names of its placeholders.
    pub fn placeholders(&self) -> impl Iterator<Item = &'static str> {
        self.variables.iter().map(|name| name.trim_end_matches('?'))
    }

    /// Whether it returns what one key holds.
    pub const fn is_read(&self) -> bool {
        !matches!(self.returns, Returns::Nothing | Returns::Token | Returns::Steps)
    }

    /// Whether it is a read that cannot be repeated, such as a dequeue.
    pub const fn consumes(&self) -> bool {
        self.removes && self.is_read()
    }
}
