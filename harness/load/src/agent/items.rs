//! Passes items from an agent to the harness, which later reads them back to check that no write was lost.
//!
//! The record of an item includes the user's credentials, so it is sent encrypted.

use tally_agents::{Data, Harness, SealingKey};

use crate::requests::{BoundLoads, Version};

/// The kind of [`Data`] that holds an item.
pub(crate) const KIND: u8 = 2;

/// Reports the items of the iterations that have ended since the last call.
pub(super) fn report(loads: &BoundLoads, key: &SealingKey, harness: &Harness) {
    for (index, load) in loads.loads.iter().enumerate() {
        for (iteration, item) in load.scenario.iter().flat_map(|scenario| scenario.items.take()) {
            let body = serde_json::to_vec(&(index, iteration, item.user, &item.versions)).ok();
            // The harness would notice an empty body.
            harness.emit(Data {
                kind: KIND,
                body: body.and_then(|body| key.seal(body)).unwrap_or_default(),
            });
        }
    }
}

/// Stores a reported item; none if it cannot be parsed.
pub(crate) fn receive(loads: &BoundLoads, key: &SealingKey, body: &[u8]) -> Option<()> {
    let (load, iteration, user, versions): (usize, u32, u32, Vec<Version>) =
        serde_json::from_slice(&key.open(body)?).ok()?;
    let scenario = loads.loads.get(load)?.scenario.as_ref()?;
    scenario.items.insert(iteration, user, versions);
    Some(())
}
