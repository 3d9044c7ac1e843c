//! Tells a misspelt field in a check from the loss of every write.
//!
//! While a check has never held, a miss proves nothing if it is due to a field that no response has had. Some services, such as etcd,
//! do report a missing item by leaving out a field. Their responses then look like that for an item which was never written.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::{MutexGuard, PoisonError};
use std::time::Duration;

use serde_json::Value;
use tally_clients::Exchange;
use tally_history::Found;
use tally_request::{JsonField, Presence, ResponseView, Values};
use tally_trial::TrialError;

use super::control::UNWRITTEN;
use super::{Pass, Reader, Writes};
use crate::empty_reply::Empty;
use crate::outcome;
use crate::requests::ReadBackCheck;

/// The misses that prove nothing yet, by write and node.
#[derive(Debug, Default)]
pub(super) struct Unproven {
    /// The shape of each response; none if it has a field of almost the same name.
    shapes: BTreeMap<(u32, Option<u16>), Option<u64>>,
    /// Names the field.
    pointer: String,
}

fn unseen(check: &ReadBackCheck) -> MutexGuard<'_, Vec<JsonField>> {
    check.unseen_fields.lock().unwrap_or_else(PoisonError::into_inner)
}

pub(super) fn decoded<T>(
    check: &ReadBackCheck,
    exchange: &Exchange,
    with: impl Fn(&ResponseView<'_>) -> Option<T>,
) -> Option<T> {
    check
        .request
        .decode(exchange.response.as_ref()?, Duration::ZERO, with)
        .ok()?
}

impl Reader<'_> {
    /// Notes which fields the read-back of `write` has. Returns whether it is a miss only for lack of one that was never seen.
    pub(super) fn lacks_unseen_field(
        &self,
        pass: &Pass<'_>,
        write: u32,
        exchange: &Exchange,
        found: Found,
    ) -> bool {
        let check = pass.check;
        let key = (write, pass.pace.node);
        let unproven = &mut *pass.unproven.borrow_mut();
        unproven.shapes.remove(&key);
        if found == Found::Unknown
            || unseen(check).is_empty()
            || Empty::of(&check.request, exchange).is_some()
        {
            return false;
        }

        let holds =
            |values: &Values<'_>| outcome::found(self.loads, check, exchange, values, None).0 == Found::Kept;
        if self.any_version(write, &holds) {
            unseen(check).clear();
            return false;
        }

        let lacking = decoded(check, exchange, |view| {
            let mut paths = Vec::new();
            let mut pointer = None;
            let mut is_misspelt = false;
            unseen(check).retain(|field| {
                let presence = field.presence(view);
                if let Presence::Other { hint, is_similar } = &presence {
                    paths.push(field.text().to_owned());
                    pointer.get_or_insert_with(|| format!("no response has `{}` ({hint})", field.text()));
                    is_misspelt |= is_similar;
                }
                presence != Presence::Present
            });

            let might_hold = |values: &Values<'_>| {
                !check
                    .count
                    .iter()
                    .chain([&check.that])
                    .any(|part| part.fails_regardless(&paths, view, values))
            };
            let pointer = pointer.filter(|_| {
                matches!(found, Found::Gone | Found::Changed) && self.any_version(write, &might_hold)
            })?;
            Some((pointer, shape(view).filter(|_| !is_misspelt)))
        });
        let Some((pointer, shape)) = lacking else {
            return false;
        };

        unproven.pointer = tally_secrets::mask(&pointer).into_owned();
        unproven.shapes.insert(key, shape);
        true
    }

    /// Reads the writes with such misses once more, now that all responses are known. Returns those that were found.
    pub(super) fn settle_unproven(&self, pass: &mut Pass<'_>) -> Result<Writes, TrialError> {
        let check = pass.check;
        let shapes = pass.unproven.take().shapes;
        let writes: Writes = shapes.keys().map(|(write, _)| *write).collect();
        let Some(&(newest, _)) = shapes.keys().next_back() else {
            return Ok(writes);
        };
        if !unseen(check).is_empty()
            && let Some(exchange) = self.read_unwritten(check, newest, UNWRITTEN)?
            && let absent @ Some(_) = decoded(check, &exchange, shape)
            && shapes.values().filter(|shape| **shape == absent).count() * 2 > shapes.len()
        {
            unseen(check).clear();
        }
        let found = self.run_on_nodes(pass, &writes)?;
        let Unproven { shapes, pointer } = pass.unproven.take();
        if !shapes.is_empty() {
            let detail = format!("the check `{}` never held, and {pointer}", check.name);
            self.fail_control(pass, self.recorder.acked(newest).0.which.n, detail);
        }
        Ok(found)
    }
}

/// A hash of a response without what differs from one request to the next: ids, times and revisions, which all have digits.
fn shape(view: &ResponseView<'_>) -> Option<u64> {
    let mut hasher = DefaultHasher::new();
    let mut open = vec![view.json()?];
    let word = |text: &str| (!text.contains(|c: char| c.is_ascii_digit())).then(|| text.to_owned());
    view.status().to_string().hash(&mut hasher);
    while let Some(value) = open.pop() {
        std::mem::discriminant(value).hash(&mut hasher);
        match value {
            Value::Null => {}
            Value::Bool(flag) => flag.hash(&mut hasher),
            Value::Number(number) => (number.as_u64() == Some(0)).hash(&mut hasher),
            Value::String(text) => (text == "0", word(text)).hash(&mut hasher),
            Value::Array(items) => open.extend(items),
            Value::Object(fields) => {
                for (key, field) in fields {
                    word(key).hash(&mut hasher);
                    open.push(field);
                }
            }
        }
    }
    Some(hasher.finish())
}
