//! The forms of the replies that acknowledge the writes of a load.
//!
//! Some services refuse a write in the body of a 200, as in `{"ok": false}`. So where replies differ in form, a form counts as an
//! acknowledgement only once a write that got it has been found. The *form* of a JSON object is its keys and its booleans.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tally_clients::Exchange;
use tally_history::Status;

use crate::protocol::PreparedRequest;

/// A longer reply has no form: a refusal is short, and every reply is parsed while the load runs.
const MAX_REPLY_BYTES: usize = 512;
/// The most forms of one step that are told apart. Further ones count as the last.
const MAX_FORMS: usize = 8;
/// The most writes of one step that are remembered for not having its first form.
const MAX_OTHER_WRITES: usize = 1_000_000;

/// The forms of each step.
#[derive(Debug, Default)]
pub(crate) struct ReplyForms(Mutex<BTreeMap<usize, Forms>>);

#[derive(Debug, Default)]
struct Forms {
    /// Each form, and whether a write that got it was found.
    all: Vec<(String, bool)>,
    /// The index of the form of each request that did not get the first.
    by_request: BTreeMap<u32, u8>,
}

impl Forms {
    /// The index of the form that request `n` got, unless that was not remembered.
    fn of(&self, n: u32) -> Option<usize> {
        let first = (self.by_request.len() < MAX_OTHER_WRITES).then_some(0);
        self.by_request.get(&n).map(|index| usize::from(*index)).or(first)
    }
}

/// None unless the reply is one of HTTP: the other protocols have statuses for their refusals.
fn form(request: &PreparedRequest, exchange: &Exchange) -> Option<String> {
    let response = exchange.response.as_ref()?;
    let Status::Http(_) = request.protocol.status(response) else {
        return None;
    };
    let form = request.decode(response, Duration::ZERO, |view| {
        let fields = (view.size() <= MAX_REPLY_BYTES)
            .then(|| view.json())??
            .as_object()?;
        let mut form = String::new();
        for (key, value) in fields {
            let separator = if form.is_empty() { "" } else { ", " };
            let flag = value
                .as_bool()
                .map_or("", |flag| if flag { ": true" } else { ": false" });
            form.extend([separator, key, flag]);
        }
        Some(form)
    });
    Some(form.ok().flatten().unwrap_or_default())
}

impl ReplyForms {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<usize, Forms>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes the reply that acknowledged request `n` of `step`.
    pub(crate) fn note(&self, (step, n): (usize, u32), request: &PreparedRequest, exchange: &Exchange) {
        let Some(form) = form(request, exchange) else {
            return;
        };
        let mut by_step = self.lock();
        let forms = by_step.entry(step).or_default();
        let known = forms.all.iter().position(|(known, _)| *known == form);
        if known.is_none() && forms.all.len() < MAX_FORMS {
            forms.all.push((form, false));
        }
        let index = known.unwrap_or(forms.all.len() - 1);
        if index > 0 && forms.by_request.len() < MAX_OTHER_WRITES {
            forms.by_request.insert(n, index as u8);
        }
    }

    /// Notes that the write of request `n` of `step` was found.
    pub(crate) fn note_found(&self, (step, n): (usize, u32)) {
        if let Some(forms) = self.lock().get_mut(&step)
            && let Some(index) = forms.of(n)
        {
            forms.all[index].1 = true;
        }
    }

    /// If the reply to request `n` of `step` may have been a refusal: its form, and another one.
    pub(crate) fn possible_refusal(&self, (step, n): (usize, u32)) -> Option<[String; 2]> {
        let by_step = self.lock();
        let forms = by_step.get(&step)?;
        let own = forms
            .of(n)
            .or_else(|| forms.all.iter().position(|(_, is_found)| !is_found))?;
        let (form, is_found) = &forms.all[own];
        let others = forms.all.iter().filter(|(other, _)| other != form);
        let (other, _) = others.max_by_key(|(_, is_found)| *is_found)?;
        (!is_found).then(|| [form.clone(), other.clone()])
    }
}
