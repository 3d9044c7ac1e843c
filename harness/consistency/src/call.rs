//! An operation that a generator has chosen, and what became of it.

use serde_json::{Value, json};

use crate::function::{Function, Returns};

/// An operation with its arguments.
#[derive(Clone, Debug)]
pub struct Call {
    /// What it does.
    pub function: &'static Function,
    /// The number of its key.
    pub key: u32,
    /// What it writes, or the owner of a lock.
    pub value: u64,
    /// The values of its other placeholders, in the order of their declaration.
    pub operands: [u64; 2],
    /// The steps of a transaction.
    pub steps: Vec<Self>,
    /// The value for `{{ captured }}`, from an earlier response of its iteration.
    pub captured: String,
    /// When the operation began, in nanoseconds since the trial's start, if an earlier request began it, as a lock's
    /// `prepare` does.
    pub began_at: Option<u64>,
    /// How often the service has refused it.
    pub(crate) refusals: u32,
}

impl Call {
    pub(crate) const fn new(function: &'static Function, key: u32, value: u64) -> Self {
        Self {
            function,
            key,
            value,
            operands: [0; 2],
            steps: Vec::new(),
            captured: String::new(),
            began_at: None,
            refusals: 0,
        }
    }

    /// An operation without arguments.
    pub const fn bare(function: &'static Function) -> Self {
        Self::new(function, 0, 0)
    }

    /// The next operation on the same key and value, with what has been captured so far.
    pub(crate) fn followed_by(&self, function: &'static Function, reply: Option<&Reply>) -> Self {
        let captured = reply
            .and_then(|reply| reply.captured.as_ref())
            .unwrap_or(&self.captured)
            .clone();
        Self {
            captured,
            ..Self::new(function, self.key, self.value)
        }
    }

    /// The value of a placeholder other than `key` and `value`.
    pub fn operand(&self, name: &str) -> Option<u64> {
        let others = self
            .function
            .placeholders()
            .filter(|name| !["key", "value"].contains(name));
        others
            .zip(self.operands)
            .find_map(|(placeholder, value)| (placeholder == name).then_some(value))
    }

    /// The value that the call writes, or null if its function does not require one.
    pub(crate) fn written_value(&self) -> Value {
        if self.function.variables.contains(&"value") {
            self.value.into()
        } else {
            Value::Null
        }
    }

    /// The steps as Jepsen invokes them: `[["append", key, 1], ["r", key, null]]`.
    pub fn micro_ops(&self, key: impl Fn(u32) -> Value) -> Value {
        let name = |step: &Self| {
            if step.function.is_read() {
                "r"
            } else {
                step.function.name
            }
        };
        self.steps
            .iter()
            .map(|step| json!([name(step), key(step.key), step.written_value()]))
            .collect()
    }
}

/// What a response shows.
#[derive(Debug, Default)]
pub struct Reply {
    /// Whether the operation took effect.
    pub is_applied: bool,
    /// The elements of each read. A value or a token is a list of at most one.
    pub reads: Vec<Vec<u64>>,
    /// The result of an operation that returns amounts.
    pub amounts: Vec<i64>,
    /// The value for `{{ captured }}`.
    pub captured: Option<String>,
}

impl Reply {
    /// The reply to an operation that took effect.
    pub fn applied(reads: Vec<Vec<u64>>) -> Self {
        Self {
            is_applied: true,
            reads,
            ..Self::default()
        }
    }

    /// The elements that the first read returned.
    pub fn elements(&self) -> &[u64] {
        self.reads.first().map_or(&[], Vec::as_slice)
    }

    /// The value with which Jepsen would complete `call`, if it differs from that of the invocation.
    pub fn result(&self, call: &Call) -> Option<Value> {
        Some(match call.function.returns {
            Returns::Amount => json!(self.amounts.first()),
            Returns::Amounts => json!(self.amounts),
            _ if self.reads.is_empty() => return None,
            Returns::List => json!(self.elements()),
            Returns::Steps => {
                // Each read `["r", key, null]` gets the list that it returned in place of the null.
                let mut steps = call.micro_ops(Value::from);
                let reads = steps.as_array_mut()?.iter_mut().filter(|step| step[0] == "r");
                for (step, list) in reads.zip(&self.reads) {
                    step[2] = json!(list);
                }
                steps
            }
            _ => json!(self.elements().first()),
        })
    }
}

/// How the request of a [`Call`] ended.
#[derive(Debug)]
pub struct Ended {
    /// What the response shows. None if the request failed, or its outcome is unknown.
    pub reply: Option<Reply>,
    /// It certainly had no effect.
    pub has_failed: bool,
    /// Whether there was a response.
    pub has_response: bool,
    /// The response is an error that may go away on a retry.
    pub may_be_temporary: bool,
    /// How many earlier attempts may have taken effect too.
    pub repeats: u32,
    /// When the request was sent, in nanoseconds since the trial's start.
    pub sent: Option<u64>,
    /// The node that it went to.
    pub node: Option<u16>,
}

impl Ended {
    /// The reply, if the operation took effect.
    pub(crate) fn applied(&self) -> Option<&Reply> {
        self.reply.as_ref().filter(|reply| reply.is_applied)
    }

    pub(crate) const fn is_unknown(&self) -> bool {
        self.reply.is_none() && !self.has_failed
    }
}
