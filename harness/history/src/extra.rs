//! Fields that a plug-in adds to a stored object.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;

/// The fields of a plug-in, stored beside those of the object that holds them. The harness does not interpret them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Extra(Arc<BTreeMap<String, Value>>);

impl Serialize for Extra {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Extra {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        BTreeMap::deserialize(deserializer).map(|fields| Self(Arc::new(fields)))
    }
}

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
        Arc::make_mut(&mut self.0).insert(key.to_owned(), serde_json::to_value(value).unwrap_or_default());
    }

    /// Adds the fields of `defaults` that are absent.
    pub(crate) fn add_missing(&mut self, defaults: &Self) {
        for (key, value) in &*defaults.0 {
            Arc::make_mut(&mut self.0)
                .entry(key.clone())
                .or_insert_with(|| value.clone());
        }
    }
}
