//! Recognises and measures listings.
//!
//! An item that is missing from a listing may only be on the next page. The number of entries shows whether the page
//! may be full.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::Value;
use tally_clients::Exchange;

use super::{Reader, Writes};
use crate::outcome::decoded;
use crate::requests::{BoundLoads, Identity, ReadBackCheck};
use crate::scenario::read_back as scenario;

/// How many writes are searched for two with the same read.
const SAMPLED_WRITES: usize = 1_000;
/// Of how many writes the values are kept, to tell them apart in the text of a listing.
const MAX_LISTED_WRITES: usize = 100_000;

impl Reader<'_> {
    /// Notes whether `check` sends the same request for different items, as a search by category does. Its replies
    /// are then treated as listings.
    pub(super) fn note_shared_requests(&self, check: &ReadBackCheck, writes: &Writes) {
        // A key that the service assigned is no search term: if two items share it, the service has lost the first.
        if !check.may_be_search || check.is_listing || matches!(check.identity, Identity::Assigned { .. }) {
            return;
        }

        let mut iteration_by_request = BTreeMap::new();
        for write in writes.newest_first().take(SAMPLED_WRITES) {
            let position = self.recorder.acked(write).position;
            if scenario::is_changing(self.loads, position) {
                continue;
            }
            let mut request = Vec::new();
            self.loads
                .values(position, |values| check.request.write(values, &mut request));
            let first_iteration = *iteration_by_request.entry(request).or_insert(position.ordinal);
            if first_iteration != position.ordinal {
                check.observed().shares_requests = true;
                return;
            }
        }
    }

    /// Notes the values that `writes` have put in a listing, so that a text search does not take one for another.
    pub(super) fn note_listed_values(&self, check: &ReadBackCheck, writes: &Writes) {
        let newest = writes.newest_first().take(MAX_LISTED_WRITES);
        for write in newest.take_while(|_| check.reads_many_items()) {
            self.loads.values(self.recorder.acked(write).position, |values| {
                let compared = check.compared_values(values).map(str::to_owned);
                Arc::make_mut(&mut check.observed().listed_values).extend(compared);
            });
        }
    }
}

/// The number of entries in a reply, or a number that grows with it. 0 unless the check reads a listing.
pub(super) fn entry_count(loads: &BoundLoads, check: &ReadBackCheck, exchange: &Exchange) -> usize {
    if !check.reads_many_items() {
        return 0;
    }
    let counted = decoded(check, exchange, |view| {
        if let Some(length) = view.json().and_then(outermost_list_length) {
            return Some(length);
        }

        // A page of HTML, or an object with a key for each item: counts the ids of this run. Text without such ids
        // is measured by its commas and line breaks.
        let text = view.text();
        let run_tag = loads
            .tag
            .rsplit_once('-')
            .map_or(&*loads.tag, |(run_tag, _)| run_tag);
        Some(match text.matches(run_tag).count() {
            0 if view.json().is_none() => text.trim().matches([',', '\n']).count(),
            ids => ids,
        })
    });
    counted.unwrap_or(0)
}

/// Whether the reply is a listing in HTML or XML. Its [`entry_count`] may also change with a total, or with links to further pages.
pub(super) fn is_markup(check: &ReadBackCheck, exchange: &Exchange) -> bool {
    let begins_with_tag = || {
        decoded(check, exchange, |view| {
            Some(view.text().trim_start().starts_with('<'))
        })
    };
    check.reads_many_items() && begins_with_tag() == Some(true)
}

/// The length of the outermost list that has elements; of several at the same depth, the longest.
fn outermost_list_length(reply: &Value) -> Option<usize> {
    let mut level = vec![reply];
    while !level.is_empty() {
        let lengths = level.iter().filter_map(|value| Some(value.as_array()?.len()));
        if let Some(length @ 1..) = lengths.max() {
            return Some(length);
        }
        let objects = level.into_iter().filter_map(Value::as_object);
        level = objects.flat_map(serde_json::Map::values).collect();
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_outermost_list_with_elements_is_the_listing() {
        for (reply, expected) in [
            ("[1, 2]", Some(2)),
            (
                r#"{"errors": [], "data": {"items": [{"tags": [1, 2, 3]}]}}"#,
                Some(1),
            ),
            (r#"{"links": [1], "items": [1, 2]}"#, Some(2)),
            (r#"{"items": [], "total": 0}"#, None),
        ] {
            assert_eq!(
                outermost_list_length(&serde_json::from_str(reply).unwrap()),
                expected,
                "{reply}"
            );
        }
    }
}
