//! Data of a plug-in that the harness stores without interpreting it.

use std::any::Any;
use std::fmt;
use std::sync::{Arc, OnceLock};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// The fields of a plug-in's struct, to be flattened into the JSON of the value that contains them. The struct is decoded at most
/// once.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Extension {
    fields: Map<String, Value>,
    /// The plug-in's struct with its type erased, or the reason why `fields` could not be decoded.
    #[serde(skip)]
    decoded: OnceLock<Result<Arc<dyn Any + Send + Sync>, String>>,
}

impl Extension {
    /// Wraps a struct.
    pub fn new<T: Serialize + Any + Send + Sync>(value: T) -> Self {
        let fields = match serde_json::to_value(&value) {
            Ok(Value::Object(fields)) => fields,
            _ => Map::new(),
        };
        Self {
            fields,
            decoded: OnceLock::from(Ok(Arc::new(value) as Arc<_>)),
        }
    }

    /// Returns the struct.
    ///
    /// # Errors
    /// If the stored fields are not those of a `T`.
    pub fn get<T: DeserializeOwned + Any + Send + Sync>(&self) -> Result<&T, &str> {
        let decoded = self.decoded.get_or_init(|| match T::deserialize(&self.fields) {
            Ok(value) => Ok(Arc::new(value)),
            Err(error) => Err(error.to_string()),
        });
        let value = decoded.as_ref().map_err(String::as_str)?;
        value.downcast_ref().ok_or("the fields belong to another plug-in")
    }
}

impl PartialEq for Extension {
    fn eq(&self, other: &Self) -> bool {
        self.fields == other.fields
    }
}

impl Eq for Extension {}

impl fmt::Debug for Extension {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.fields.fmt(f)
    }
}
