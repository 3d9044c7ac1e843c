//! The requests that may have created an item whose key Tally never learnt, because their response was lost.

use std::collections::BTreeMap;
use std::sync::Arc;

use tally_config::Effect;
use tally_request::CellType;

use super::{Item, Version};

/// How many such requests are kept. Each is compared with the reply for every deleted item that seems to be back.
const MAX_KEPT: usize = 1_024;

#[derive(Debug, Default)]
pub(crate) struct Unanswered {
    /// By iteration: its item, and the index of the version that such a request added.
    kept: BTreeMap<u32, (Arc<Item>, usize)>,
    has_overflowed: bool,
    /// How many items they may have created.
    pub(crate) item_count: usize,
}

impl Unanswered {
    /// Notes the last write of `item` up to the capture of `key_variables` that had an attempt without a response, if any.
    pub(super) fn note(&mut self, iteration: u32, item: &Arc<Item>, key_variables: &[usize]) {
        let has_key = |version: &Version| {
            let mut cells = key_variables
                .iter()
                .map(|index| &version.session.variables[*index]);
            cells.all(|cell| cell.kind() != CellType::Unset)
        };
        let captured_by = item.versions.iter().position(has_key);
        let creations = &item.versions[..captured_by.map_or(item.versions.len(), |index| index + 1)];
        let is_unanswered = |version: &Version| version.effect == Some(Effect::Write) && version.may_be_late;
        let Some(index) = creations.iter().rposition(is_unanswered) else {
            return;
        };

        let creation = &creations[index];
        let unanswered_attempts = creation.attempts.saturating_sub(creation.is_acknowledged.into());
        self.item_count += unanswered_attempts.max(1) as usize;
        if self.kept.len() < MAX_KEPT {
            self.kept.insert(iteration, (Arc::clone(item), index));
        } else {
            self.has_overflowed = true;
        }
    }

    /// Each item with the index of its unanswered version; `None` if there were too many to keep.
    pub(crate) fn creations(&self) -> Option<Vec<(Arc<Item>, usize)>> {
        (!self.has_overflowed).then(|| self.kept.values().cloned().collect())
    }

    /// The items, by iteration.
    pub(super) fn into_items(self) -> impl Iterator<Item = (u32, Arc<Item>)> {
        (self.kept.into_iter()).map(|(iteration, (item, _))| (iteration, item))
    }
}
