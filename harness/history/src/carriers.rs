//! How many connections, and how many rows of its data table, each load of a trial used.
//!
//! These counts are stored separately, because the history does not show the connection or the table row of a
//! request.

use serde::{Deserialize, Serialize};

/// The document of a trial that has the [`Carriers`] of its loads. Older trials lack it.
pub const CARRIERS: &str = "carriers.json";

/// The connections and rows that the requests of one load used, in all phases.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Carriers {
    /// The name of the load.
    pub load: String,
    /// The connections to the target that carried a request; none if a driver makes them. Loads of single requests at a rate share
    /// their connections, and each has the number of all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub connections: Option<u64>,
    /// The rows of its table; 0 if it has none.
    pub rows: u64,
    /// How many of them it used.
    pub rows_used: u64,
}
