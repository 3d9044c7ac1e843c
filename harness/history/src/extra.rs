//! Fields that a plug-in adds to a stored object.

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The fields of a plug-in, stored beside those of the object that holds them. The harness does not interpret them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Extra(BTreeMap<String, Value>);

impl Extra {
    /// The value of a field; the default if it is absent or not a `T`.
    pub fn get<T: DeserializeOwned + Default>(&self, key: &str) -> T {
        let value = self.0.get(key);
        value
            .and_then(|value| T::deserialize(value).ok())
            .unwrap_or_default()
    }

    /// Sets a field. A value that JSON cannot express becomes `null`.
    pub fn set<T: Serialize + ?Sized>(&mut self, key: &str, value: &T) {
        self.0
            .insert(key.to_owned(), serde_json::to_value(value).unwrap_or_default());
    }

    /// Adds the fields of `defaults` that are absent.
    pub(crate) fn fill(&mut self, defaults: &Self) {
        for (key, value) in &defaults.0 {
            self.0.entry(key.clone()).or_insert_with(|| value.clone());
        }
    }
}
