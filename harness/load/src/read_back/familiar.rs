//! Tells a reply that lacks an item from one that reports an error in a 200, such as `{"error": "too many queries"}`.
//!
//! The rehearsal notes the fields of each reply, also for an item that was never written. A later reply that lacks what the
//! check reads shows an absence only if it has no other field, and no other text where those for missing items had one.
//! A listing that gains a field may also have become a page.

use tally_clients::Exchange;
use tally_history::{Change, Status};
use tally_request::{BoundCheck, Presence};

use crate::empty_reply::Empty;
use crate::outcome::decoded;
use crate::requests::reply_forms::{Form, add_fields};
use crate::requests::table::{Entry, Table};
use crate::requests::{Identity, ReadBackCheck};

/// The fields of a successful JSON reply. Other protocols than HTTP have statuses for their errors.
fn fields(check: &ReadBackCheck, reply: &Exchange) -> Option<Form> {
    decoded(check, reply, |view| {
        let Status::Http(200..300) = view.status() else {
            return None;
        };
        let mut form = Form::new();
        add_fields(&mut form, "$".to_owned(), view.json()?);
        form.remove("$");
        Some(form)
    })
}

/// The fields around the entries of a listing, with their values if those are flags or null.
fn outline(fields: &Form) -> impl Iterator<Item = String> {
    let outer = fields
        .iter()
        .filter(|(path, value)| !path.contains("[0]") && *value != "[]");
    outer.map(|(path, value)| match value.as_str() {
        "null" | "true" | "false" => format!("`{path}` = {value}"),
        _ => format!("`{path}`"),
    })
}

/// What a listing has beside its entries that it lacked when the rehearsal began, such as a cursor for the next page.
pub(super) fn sign_of_page(check: &ReadBackCheck, reply: &Exchange) -> Option<String> {
    let fields = fields(check, reply).filter(|_| check.reads_many_items())?;
    let table = check.observed();
    let is_new = |field: &String| !table.known_fields.is_empty() && !table.known_outline.contains(field);
    let field = outline(&fields).find(is_new)?;
    Some(tally_secrets::mask(&field).into_owned())
}

/// Notes a `reply` of the rehearsal, which may be for an item that `is_unwritten`.
pub(super) fn note(table: &mut Table, check: &ReadBackCheck, reply: &Exchange, is_unwritten: bool) {
    let fields = fields(check, reply).unwrap_or_default();
    table.known_fields.extend(fields.keys().cloned());
    // A listing may reach its page size during the rehearsal.
    if !table.is_outline_complete {
        table.known_outline.extend(outline(&fields));
        table.is_outline_complete = !is_unwritten;
    }
    if is_unwritten {
        table.absent_replies.push(fields);
        table.has_failing_content |= has_content(check, reply);
    }
}

/// The first field of `reply` that makes it unlike the replies of the rehearsal, with its value.
pub(super) fn strange_field(check: &ReadBackCheck, reply: &Exchange) -> Option<String> {
    let fields = fields(check, reply)?;
    // `false` sorts first, so the minimum is `true` only if there are fields and all are present.
    let has_checked_fields = checked_fields(check, reply).into_iter().min();
    let table = check.observed();
    // Every reply of a listing lacks some item.
    let knows_absence =
        !table.absent_replies.is_empty() || (check.is_listing && !table.known_fields.is_empty());
    if !knows_absence {
        return None;
    }

    // An empty list has a shorter path than the fields of its elements.
    let is_known = |path: &String| {
        table
            .known_fields
            .iter()
            .any(|known| known.starts_with(path.as_str()))
    };
    // A wildcard, as in `$[*]`, also matches the fields of an error.
    if has_checked_fields == Some(true) && fields.keys().any(is_known) {
        return None;
    }
    // Numbers differ from reply to reply, as with the time that a search took.
    let has_other_text = |(path, value): &(&String, &String)| {
        let mut same_fields = (table.absent_replies.iter())
            .filter(|absent| absent.keys().eq(fields.keys()))
            .peekable();
        value.parse::<i64>().is_err()
            && same_fields.peek().is_some()
            && same_fields.all(|absent| absent[*path] != **value)
    };
    let strange = fields.iter().find(|(path, _)| !is_known(path));
    let (path, value) = strange.or_else(|| fields.iter().find(has_other_text))?;
    Some(tally_secrets::mask(&format!("`{path}` = {value}")).into_owned())
}

/// For each field that the check reads, whether `reply` has it.
fn checked_fields(check: &ReadBackCheck, reply: &Exchange) -> Vec<bool> {
    let presences = decoded(check, reply, |view| {
        let fields = check
            .count
            .iter()
            .chain([&check.that])
            .flat_map(BoundCheck::fields);
        Some(
            fields
                .map(|field| matches!(field.presence(view), Presence::Present))
                .collect(),
        )
    });
    presences.unwrap_or_default()
}

/// Whether `reply` is a success over HTTP that is not empty.
pub(super) fn has_content(check: &ReadBackCheck, reply: &Exchange) -> bool {
    let status = (reply.response.as_ref()).map(|response| check.request.status(response));
    matches!(status, Some(Status::Http(200..300))) && Empty::of(&check.request, reply).is_none()
}

/// Whether `reply`, which fails the check, may be what is left of a deleted item: it has content, although every rehearsed reply
/// with content passed. Under an id that the service assigned, one with a checked field may be a new item.
pub(super) fn may_be_leftover(check: &ReadBackCheck, reply: &Exchange) -> bool {
    let is_absence_known = {
        let table = check.observed();
        let is_delete = |entry: &Entry| entry.change == Some(Change::Delete);
        !table.has_failing_content && table.steps.values().any(is_delete)
    };
    is_absence_known
        && !check.reads_many_items()
        && has_content(check, reply)
        && (check.identity == Identity::Marked
            || checked_fields(check, reply).into_iter().max() == Some(false))
}
