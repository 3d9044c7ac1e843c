//! Recognises deleted items that may only seem to be back, because an unanswered request got their id.
//!
//! For example, order 7 is deleted, and the service gives the id 7 to the next order, whose response is lost. A check that
//! looks only at the id then finds order 7. Each such request explains one item, so any beyond their number are lost.

use std::collections::BTreeSet;

use tally_clients::Exchange;
use tally_config::Effect;
use tally_history::{Doubt, Found};
use tally_request::{CellType, Name};

use super::{Pass, Reader, Subject, Writes, rivals};
use crate::outcome::decoded;
use crate::requests::{ReadBackCheck, Session};
use crate::scenario::read_back::reads_assigned_key;

/// The misses of a pass whose reply may show the item of an unanswered request.
#[derive(Debug)]
pub(super) enum Reassigned {
    /// All such writes, until every write has been read.
    Suspected(Writes),
    /// The iterations of as many of them as the unanswered requests can explain.
    Explained(BTreeSet<u32>),
}

impl Default for Reassigned {
    fn default() -> Self {
        Self::Suspected(Writes::default())
    }
}

impl Reassigned {
    /// Returns whether an unanswered request may explain this miss of `write`.
    pub(super) fn consider_miss(
        &mut self,
        subject: &Subject<'_>,
        write: u32,
        exchange: &Exchange,
        found: Found,
    ) -> bool {
        match self {
            Self::Explained(iterations) => iterations.contains(&subject.write.position.ordinal),
            Self::Suspected(writes) => {
                let is_suspect = found != Found::Doubled && may_show_unanswered_item(subject, exchange);
                if is_suspect {
                    writes.insert(write);
                }
                is_suspect
            }
        }
    }

    /// Shares out the unanswered requests among the suspected writes that are still `missed`.
    pub(super) fn explain(self, reader: &Reader<'_>, pass: &Pass<'_>, missed: &Writes) -> Self {
        let Self::Suspected(mut writes) = self else {
            return self;
        };
        writes.keep_common(missed);
        let scenario = reader.loads.load(pass.load).scenario.as_ref();
        let unknown_items = scenario.map_or(0, |scenario| scenario.items.lock().unanswered.item_count);

        let mut iterations = BTreeSet::new();
        for write in writes.newest_first() {
            if iterations.len() < unknown_items {
                iterations.insert(reader.recorder.acked(write).0.position.ordinal);
            }
        }
        Self::Explained(iterations)
    }
}

/// Whether the item may have been deleted, and the reply fits the values of an unanswered creation as well as its own.
fn may_show_unanswered_item(subject: &Subject<'_>, exchange: &Exchange) -> bool {
    let (check, item) = (subject.check, &subject.item);
    let is_unique = |name: &Name| matches!(name, Name::Id | Name::Number);
    let Some(scenario) = subject.scenario.filter(|_| {
        subject.has_effect(Effect::Delete)
            && reads_assigned_key(subject.loads, subject.write.position.load, check)
            && !check.item_placeholders.iter().any(is_unique)
    }) else {
        return false;
    };
    let Some(creations) = scenario.items.lock().unanswered.creations() else {
        return true;
    };

    // An unanswered request captured nothing, so it borrows the key and whatever else it lacks.
    let own = &item.versions[item.latest].session;
    let with_own_key = |mut session: Session| {
        for (index, (cell, own_cell)) in session.variables.iter_mut().zip(&own.variables).enumerate() {
            if cell.kind() == CellType::Unset || scenario.key_variables.contains(&index) {
                cell.clone_from(own_cell);
            }
        }
        session
    };
    let fits = decoded(check, exchange, |view| {
        let clauses = |session: &Session| check.that.clauses(view, &session.values(&subject.load.rows));
        let own_results: Vec<_> = item
            .versions
            .iter()
            .map(|version| clauses(&version.session))
            .collect();
        Some(creations.iter().any(|(creation, version)| {
            let results = clauses(&with_own_key(creation.versions[*version].session.clone()));
            let mut pairs = own_results.iter().flat_map(|own| own.iter().zip(&results));
            pairs.all(|(own, other)| other.holds || !own.holds)
        }))
    });
    fits.unwrap_or(false)
}

pub(super) fn doubt(check: &ReadBackCheck) -> Doubt {
    Doubt::new(
        format!(
            "a deleted item seems to be back, but the service may have given its id to a request that got no response, and the check `{}` cannot tell them apart",
            check.name
        ),
        rivals::REMEDY,
    )
}
