//! The forms of the replies that acknowledge the writes of a load.
//!
//! Some services refuse a write in a reply that looks like a success, as `200 {"ok": false}`, `{"code": 17}` or an `UPDATE` of no
//! rows does. So where replies differ in form, a form counts as an acknowledgement only once a write that got it has been found.
//!
//! The parts of the URL to which a reply redirects count as fields. A field that has had many values, such as an id, says
//! nothing about success, and counts as the same in all replies.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use serde_json::Value;
use tally_clients::{Exchange, Response};

use crate::protocol::PreparedRequest;

/// Of a longer reply only the status counts: a refusal is short, and every reply is parsed while the load runs.
const MAX_REPLY_BYTES: usize = 4_096;
/// How many values a field may have, and still name the result of a write.
const MAX_VALUES: usize = 4;
/// A larger number is taken for a time or an id, and not for a code.
const MAX_CODE: u64 = 999_999;
/// How many words of a text count, and how many segments of a path.
const MAX_WORDS: usize = 8;
/// The most forms of one step that are told apart. Further ones count as the last.
const MAX_FORMS: usize = 64;
/// The most writes of one step that are remembered for not having its usual form.
const MAX_OTHER_WRITES: usize = 1_000_000;
/// How many of the fields in which two forms differ a message names.
const MAX_NAMED_FIELDS: usize = 3;
/// Stands for a value that says nothing about success.
const ANY: &str = "*";
/// What the names of the fields of a redirect begin with.
pub(crate) const REDIRECT: &str = "redirect";

/// The value of each field, by its path.
pub(crate) type Form = BTreeMap<String, String>;

/// The forms of each step.
#[derive(Debug, Default)]
pub(crate) struct ReplyForms(Mutex<BTreeMap<usize, Forms>>);

/// See [`ReplyForms::evidence`].
pub(crate) struct FormEvidence {
    /// It has been seen to mean a success.
    pub(crate) is_found: bool,
    /// Some replies had another form.
    pub(crate) has_rival: bool,
}

/// A form that some replies have had.
#[derive(Clone, Debug)]
struct Seen {
    form: Form,
    replies: u64,
    /// Whether a write that got it was found.
    is_found: bool,
}

#[derive(Debug, Default)]
struct Forms {
    /// Two become equal when a field turns out to vary.
    all: Vec<Seen>,
    /// The fields that have had more than [`MAX_VALUES`] values.
    varying: BTreeSet<String>,
    /// The index of the form of each request that did not get the first.
    by_request: BTreeMap<u32, u8>,
}

fn blank(form: &mut Form, is_varying: impl Fn(&String) -> bool) {
    let fields = form.iter_mut().filter(|(path, _)| is_varying(path));
    fields.for_each(|(_, value)| ANY.clone_into(value));
}

impl Forms {
    /// The index of the form that request `n` got, unless that was not remembered.
    fn of(&self, n: u32) -> Option<usize> {
        let first = (self.by_request.len() < MAX_OTHER_WRITES).then_some(0);
        self.by_request.get(&n).map(|index| usize::from(*index)).or(first)
    }

    /// How many values the field at `path` has had, and in how many replies.
    fn variety(&self, path: &String) -> (usize, u64) {
        let with_field = self.all.iter().filter(|seen| seen.form.contains_key(path));
        let values: BTreeSet<_> = with_field.clone().map(|seen| &seen.form[path]).collect();
        (values.len(), with_field.map(|seen| seen.replies).sum())
    }

    /// Returns the index of `form`.
    fn add(&mut self, mut form: Form) -> usize {
        blank(&mut form, |path| self.varying.contains(path));
        let known = self.all.iter().position(|seen| seen.form == form);
        if known.is_none() && self.all.len() < MAX_FORMS {
            self.all.push(Seen {
                form: form.clone(),
                replies: 0,
                is_found: false,
            });
            let varying = form.into_keys().filter(|path| self.variety(path).0 > MAX_VALUES);
            self.varying.extend(varying.collect::<Vec<_>>());
            for seen in &mut self.all {
                blank(&mut seen.form, |path| self.varying.contains(path));
            }
        }
        let index = known.unwrap_or(self.all.len() - 1);
        self.all[index].replies += 1;
        index
    }

    /// All forms, without the values of the fields that have never repeated one. Among few replies, that is how an id shows.
    fn comparable(&self) -> Vec<Seen> {
        let mut all = self.all.clone();
        for seen in &mut all {
            blank(&mut seen.form, |path| {
                let (values, replies) = self.variety(path);
                values as u64 == replies
            });
        }
        all
    }
}

/// The first words of `text`. One with a digit may be an id or a time.
fn words(text: &str) -> String {
    let is_name = |word: &str| !word.contains(|c: char| c.is_ascii_digit());
    let words = text.split_whitespace().take(MAX_WORDS);
    let words = words.map(|word| if is_name(word) { word } else { ANY });
    words.collect::<Vec<_>>().join(" ")
}

/// Adds `value` and all that it contains. The first element of a list stands for the others.
pub(crate) fn add_fields(form: &mut Form, path: String, value: &Value) {
    let text = match value {
        Value::Object(fields) => {
            for (key, field) in fields {
                add_fields(form, format!("{path}.{}", words(key)), field);
            }
            return;
        }
        Value::Array(elements) => match elements.first() {
            Some(first) => return add_fields(form, path + "[0]", first),
            None => "[]".to_owned(),
        },
        Value::String(text) => words(text),
        Value::Number(number) if number.as_i64().is_none_or(|code| code.unsigned_abs() > MAX_CODE) => {
            ANY.to_owned()
        }
        other => other.to_string(),
    };
    form.insert(path, text);
}

/// Adds where the write itself was redirected. The page there is no proof: it may show the confirmation of an earlier write.
fn add_redirect(form: &mut Form, response: &Response) {
    let unfollowed = response
        .header("location")
        .filter(|_| (300..400).contains(&response.status()));
    let Some(url) = response.trail().first().map(String::as_str).or(unfollowed) else {
        return;
    };
    let (place, query) = url.split_once('?').unwrap_or((url, ""));
    // Another node may have another host.
    let path = place
        .split_once("://")
        .map_or(place, |(_, rest)| rest.trim_start_matches(|c| c != '/'));
    // Each segment is a field, so that one which names the item does not hide the others.
    let segments = path.split('/').filter(|segment| !segment.is_empty());
    for (number, segment) in (1..=MAX_WORDS).zip(segments) {
        form.insert(format!("{REDIRECT} segment {number}"), words(segment));
    }
    let names = query
        .split('&')
        .filter_map(|field| Some(field.split_once('=')?.0));
    form.insert(
        format!("{REDIRECT} parameters"),
        words(&Vec::from_iter(names).join(" ")),
    );
}

/// The form of the reply in `exchange`, which is empty without one.
pub(crate) fn form(request: &PreparedRequest, exchange: &Exchange) -> Form {
    let Some(response) = &exchange.response else {
        return Form::new();
    };
    let fields = request.decode(response, Duration::ZERO, |view| {
        let mut form = Form::new();
        if view.size() <= MAX_REPLY_BYTES {
            match view.json() {
                Some(json) => add_fields(&mut form, "$".to_owned(), json),
                None => form.extend([("body".to_owned(), words(&view.text()))]),
            }
        }
        form
    });
    let mut form = fields.unwrap_or_default();
    add_redirect(&mut form, response);
    form.insert("status".to_owned(), request.status(response).to_string());
    form
}

impl ReplyForms {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<usize, Forms>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes the `form` of the reply that acknowledged request `n` of `step`. Returns its index among the forms of that step.
    pub(crate) fn note(&self, (step, n): (usize, u32), form: Form) -> usize {
        let mut by_step = self.lock();
        let forms = by_step.entry(step).or_default();
        let index = forms.add(form);
        if index > 0 && forms.by_request.len() < MAX_OTHER_WRITES {
            forms.by_request.insert(n, index as u8);
        }
        index
    }

    /// Notes that the form with this `index` has been seen to mean a success of `step`.
    pub(crate) fn note_form_found(&self, step: usize, index: usize) {
        if let Some(forms) = self.lock().get_mut(&step) {
            forms.all[index].is_found = true;
        }
    }

    /// What is known of the form with this `index` among those of `step`.
    pub(crate) fn evidence(&self, step: usize, index: usize) -> FormEvidence {
        let all = self.lock().get(&step).map_or_default(Forms::comparable);
        let is_same = |seen: &Seen| seen.form == all[index].form;
        FormEvidence {
            is_found: all.iter().any(|seen| seen.is_found && is_same(seen)),
            has_rival: !all.iter().all(is_same),
        }
    }

    /// The form that was noted for request `n` of `step`, with secrets masked. An agent reports it.
    pub(crate) fn noted(&self, (step, n): (usize, u32)) -> Option<Form> {
        let by_step = self.lock();
        let forms = by_step.get(&step)?;
        let fields = forms.all[forms.of(n)?].form.iter();
        let masked = fields.map(|(path, value)| (path.clone(), tally_secrets::mask(value).into_owned()));
        Some(masked.collect())
    }

    /// Notes that the write of request `n` of `step` was found.
    pub(crate) fn note_found(&self, (step, n): (usize, u32)) {
        if let Some(forms) = self.lock().get_mut(&step)
            && let Some(index) = forms.of(n)
        {
            forms.all[index].is_found = true;
        }
    }

    /// If the reply to request `n` of `step` may have been a refusal: how it differs from another one, in words.
    pub(crate) fn possible_refusal(&self, (step, n): (usize, u32)) -> Option<String> {
        let by_step = self.lock();
        let forms = by_step.get(&step)?;
        let all = forms.comparable();
        let is_unproven = |own: &&Seen| !all.iter().any(|seen| seen.is_found && seen.form == own.form);
        let own = match forms.of(n) {
            Some(index) => &Some(&all[index]).filter(is_unproven)?.form,
            None => &all.iter().find(is_unproven)?.form,
        };
        let others = all.iter().filter(|other| other.form != *own);
        let other = &others.max_by_key(|other| other.is_found)?.form;
        let only_in = |form: &Form, other: &Form| {
            let fields = form
                .iter()
                .filter(|(path, value)| other.get(*path) != Some(value));
            let fields: Vec<_> = fields
                .take(MAX_NAMED_FIELDS)
                .map(|(path, value)| match value.as_str() {
                    "" => format!("an empty `{path}`"),
                    _ => format!("`{path}` = {value}"),
                })
                .collect();
            (!fields.is_empty()).then(|| fields.join(", "))
        };
        Some(match only_in(own, other) {
            Some(fields) => format!("has {fields}"),
            None => format!("lacks {}", only_in(other, own)?),
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// What is said of the last reply, once all others were found.
    fn refusal(replies: impl IntoIterator<Item = Value>) -> Option<String> {
        let forms = ReplyForms::default();
        let mut last = 0;
        for (n, reply) in (0..).zip(replies) {
            let mut form = Form::new();
            add_fields(&mut form, "$".to_owned(), &reply);
            forms.note((0, n), form);
            last = n;
        }
        (0..last).for_each(|n| forms.note_found((0, n)));
        forms.possible_refusal((0, last))
    }

    #[test]
    fn a_reply_may_be_a_refusal_if_a_field_with_few_values_has_a_new_one() {
        let with_ids = |last| {
            (0..20)
                .map(|id| json!({ "id": id, "result": { "state": "stored" } }))
                .chain([last])
        };
        for (last, expected) in [
            (json!({ "id": 77, "result": { "state": "stored" } }), None),
            (
                json!({ "id": 77, "result": { "state": "queue full" } }),
                Some("has `$.result.state` = queue full"),
            ),
            (
                json!({ "result": { "state": "stored" } }),
                Some("lacks `$.id` = *"),
            ),
        ] {
            assert_eq!(refusal(with_ids(last)).as_deref(), expected);
        }
        assert_eq!(
            refusal([json!(1), json!(1), json!(0)]).as_deref(),
            Some("has `$` = 0")
        );
    }

    #[test]
    fn times_and_ids_make_no_reply_a_refusal() {
        let reply = |at: u64| json!({ "at": 1_700_000_000 + at, "note": format!("saved as n-{at}"), format!("k{at}"): 1 });
        assert_eq!(refusal([reply(1), reply(1), reply(2)]), None);
        assert_eq!(refusal([1, 2, 3].map(|id| json!({ "id": id }))), None);
    }
}
