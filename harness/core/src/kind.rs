//! A kind of fault together with the values of its keys.

use std::any::Any;
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;
use tally_request::Template;

use crate::capability::{Built, Capabilities, Capability};
use crate::injection::Injection;
use crate::primitive::Primitive;

/// What the parser, the schema and the help know of a kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KindInfo {
    /// The value of `kind` in experiment files.
    pub name: &'static str,
    /// Its name in the fault log and in `resolved.json`.
    pub stored_name: &'static str,
    pub needs: Capability,
    /// Whether it ends or suspends a process.
    pub stops_process: bool,
    /// What it does.
    pub help: &'static str,
}

impl KindInfo {
    /// A kind that is stored under its own name.
    pub const fn new(name: &'static str, needs: Capability, help: &'static str) -> Self {
        Self {
            name,
            stored_name: name,
            needs,
            stops_process: matches!(needs, Capability::Processes | Capability::Memory),
            help,
        }
    }

    /// Declares that it stops a process, although its capability does not imply that.
    pub const fn stopping_process(self) -> Self {
        Self {
            stops_process: true,
            ..self
        }
    }

    /// Sets another name for stored files.
    pub const fn stored_as(self, stored_name: &'static str) -> Self {
        Self { stored_name, ..self }
    }
}

/// What a kind of fault does.
pub trait FaultAction: Any + Send + Sync {
    /// Which kind this is.
    fn info(&self) -> KindInfo;

    /// The basic fault that the target must be prepared for, if any.
    fn primitive(&self) -> Option<Primitive> {
        None
    }

    /// Builds the fault; by default its [`primitive`](Self::primitive).
    ///
    /// # Errors
    /// If the deployment cannot inject it.
    fn build<'a>(&self, capabilities: &'a Capabilities<'_>, injection: Injection<'a>) -> Built<'a> {
        let primitive = self.primitive().ok_or_else(|| injection.unsupported())?;
        capabilities.build_primitive(&primitive, injection)
    }

    /// The values of its keys, for `tally explain`; may be empty.
    fn details(&self) -> String {
        String::new()
    }

    /// The user's commands that it runs, each a program and its arguments; some may be empty.
    fn commands(&self) -> Vec<&[Template]> {
        Vec::new()
    }

    /// Whether it changes the system for the rest of the trial.
    fn is_one_way(&self) -> bool {
        false
    }

    /// Whether it only slows work down, without interrupting any.
    fn only_delays(&self) -> bool {
        false
    }

    /// Why its effect can never be confirmed, if that is known beforehand; follows the fault's name in a sentence.
    fn unprovable(&self) -> Option<&'static str> {
        None
    }
}

/// A [`FaultAction`] and its stored form. Only the stored form is serialized, compared and printed. After deserialization
/// it cannot be injected until the registry of kinds has restored its action.
#[derive(Clone)]
pub struct FaultKind {
    stored: Value,
    action: Arc<dyn FaultAction>,
}

impl FaultKind {
    /// Pairs an action with its stored form.
    pub fn new(action: impl FaultAction, stored: Value) -> Self {
        let action = Arc::new(action);
        Self { stored, action }
    }

    /// Its form in `plan.json` and `resolved.json`.
    pub const fn stored(&self) -> &Value {
        &self.stored
    }

    /// The name used in files.
    pub fn name(&self) -> &'static str {
        self.info().name
    }

    /// Its action, if that is a `T`.
    pub fn downcast<T: FaultAction>(&self) -> Option<&T> {
        let action: &dyn Any = &*self.action;
        action.downcast_ref()
    }
}

impl std::ops::Deref for FaultKind {
    type Target = dyn FaultAction;

    fn deref(&self) -> &Self::Target {
        &*self.action
    }
}

impl fmt::Debug for FaultKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.stored, f)
    }
}

impl PartialEq for FaultKind {
    fn eq(&self, other: &Self) -> bool {
        self.stored == other.stored
    }
}

impl Eq for FaultKind {}

impl Serialize for FaultKind {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.stored.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for FaultKind {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Value::deserialize(deserializer).map(|stored| Self::new(Unknown, stored))
    }
}

/// The action of a kind that was only deserialized.
struct Unknown;

impl FaultAction for Unknown {
    fn info(&self) -> KindInfo {
        KindInfo::new("unknown", Capability::Plugin("unknown"), "")
    }
}
