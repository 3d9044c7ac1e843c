//! The reasons why a check proves less than it should. They are stored with what the checks were seen to detect, so that a trial
//! can be judged again without the service.

use std::sync::PoisonError;

use tally_clients::Exchange;
use tally_history::{Doubt, FaultRecord, REHEARSAL, RecordedKind, Rehearsal, RehearsedRequest};
use tally_request::{Presence, Values};

use super::Reader;
use super::control::demands_absence;
use crate::outcome::{decoded, describe};
use crate::requests::table::is_unseen;
use crate::requests::{BoundLoad, Identity, ReadBackCheck};

/// What to do about a check that knows its items by no mark.
pub(super) const MARK_REMEDY: &str = "send a value that only this write has, that later steps keep and that the read returns, such as `{{ id }}` or `{{ uuid }}` in a name or title; if the reply encodes it, compare it in the check";

impl Reader<'_> {
    /// Writes or replaces the trial's `rehearsal.json`.
    pub(super) fn store_rehearsal(&self) {
        let mut stored = Rehearsal::default();
        let loads = (0..)
            .zip(&self.loads.loads)
            .filter(|(_, load)| !load.read_backs.is_empty());
        let loads: Vec<(u16, &BoundLoad)> = loads.collect();
        (stored.doubts).clone_from(&self.loads.doubts.lock().unwrap_or_else(PoisonError::into_inner));
        for (index, load) in &loads {
            add_changes(&mut stored, load);
            add_unseen_steps(&mut stored, *index, load);
            for check in &load.read_backs {
                stored.doubts.extend(check.observed().doubts.iter().cloned());
            }
            stored.doubts.extend(unmarked_load_doubt(load));
            stored.doubts.extend(unread_content_doubt(load, self.faults));
        }
        if !loads.is_empty() {
            self.recorder
                .writer
                .write(|writer| writer.document(REHEARSAL, &stored));
        }
    }
}

/// Adds what each request of `load` was seen to do to an item, according to each check.
fn add_changes(stored: &mut Rehearsal, load: &BoundLoad) {
    for check in &load.read_backs {
        for (step, entry) in check.observed().steps.iter() {
            stored.changes.extend(entry.change.map(|change| RehearsedRequest {
                load: load.name.clone(),
                step: (load.scenario.as_ref()).map(|scenario| scenario.spec.steps[*step].name.clone()),
                request: load.line(*step).to_owned(),
                check: check.name.clone(),
                change,
            }));
        }
    }
}

/// Adds a doubt for each step whose effect no check detects.
fn add_unseen_steps(stored: &mut Rehearsal, load_index: u16, load: &BoundLoad) {
    let Some(scenario) = &load.scenario else { return };
    for (step, spec) in scenario.spec.steps.iter().enumerate() {
        let sightings = load.read_backs.iter().map(|check| check.observed().sees(step));
        if spec.effect.is_none() || !is_unseen(sightings) {
            continue;
        }

        let is_partly_seen = (load.read_backs.iter())
            .any(|check| check.observed().sees(step).values().any(|is_seen| *is_seen));
        let when = if is_partly_seen {
            "some passes of its loop"
        } else {
            "it"
        };
        // Stored step numbers count from the start of the login.
        (stored.unseen_steps).push((load_index, (step - scenario.spec.login.start) as u16));
        stored.doubts.push(Doubt::new(
            format!(
                "no check sees the effect of the step `{}.{}`: `{}` gave the same result before and after {when}",
                load.name, spec.name, load.read_backs[0].name
            ),
            "if a check compares what that step changes, the service ignored the step; otherwise compare that, or remove its `effect`, after which nothing checks it",
        ));
    }
}

/// Whether `check` may take another item for that of a write, because it knows it only by an id from the service.
pub(super) fn lacks_mark(check: &ReadBackCheck) -> bool {
    check.identity == Identity::Assigned { compares_mark: false }
        && check.observed().returns_marks != Some(true)
}

pub(super) fn no_mark(check: &ReadBackCheck) -> Doubt {
    let cause = format!(
        "the check `{}` knows an item only by its id, which the service may give to another item after a loss",
        check.name
    );
    Doubt::new(cause, MARK_REMEDY)
}

/// The doubt about a check that has found an item under a planned key. `which` names the key.
pub(super) fn old_items(check: &ReadBackCheck, which: &str) -> Doubt {
    Doubt::new(
        format!(
            "the check `{}` found an item{which} before anything was written, so it may find the data of an earlier run",
            check.name
        ),
        "name each item by `{{ id }}`, or write and compare that; or start with an empty service",
    )
}

/// The doubt about a check whose keys every run uses, and which cannot be read before an iteration has begun.
pub(super) fn unread_keys(check: &ReadBackCheck) -> Doubt {
    Doubt::new(
        format!(
            "the keys of the check `{}` cannot be read before the load, so it may find the data of an earlier run",
            check.name
        ),
        "name each item by `{{ id }}`, or write and compare that",
    )
}

/// A doubt if no check of `load` can tell its items from others.
pub(super) fn unmarked_load_doubt(load: &BoundLoad) -> Option<Doubt> {
    let first = load.read_backs.first()?;
    load.read_backs.iter().all(lacks_mark).then(|| no_mark(first))
}

/// The doubt about a check that failed for the item with these `values`. `when` leads up to the read, and `why` follows it.
pub(super) fn never_held(
    check: &ReadBackCheck,
    when: &str,
    values: &Values<'_>,
    reply: &Exchange,
    why: &str,
) -> Doubt {
    // A field that the check reads and the response lacks may be misspelt.
    let hint = decoded(check, reply, |view| {
        let parts = check.count.iter().chain([&check.that]);
        let mut fields = parts.flat_map(tally_request::BoundCheck::fields);
        fields.find_map(|field| match field.presence(view) {
            Presence::Other { hint, .. } => {
                Some(format!("; the response has no `{}` ({hint})", field.text()))
            }
            Presence::Present | Presence::Empty => None,
        })
    });
    let cause = format!(
        "the check `{}` never held {when} {} -> {}{why}{}",
        check.name,
        check.request.transcript(values),
        describe(reply, &check.request),
        hint.unwrap_or_default()
    );
    Doubt::new(
        tally_secrets::mask(&cause).into_owned(),
        "correct the check if it is wrong, or raise `within` if the item needs longer; if the request is no write, name the load that writes in `load` of the check; if the check is right, the service does not store this write",
    )
}

pub(super) fn old_name_stays(load: &BoundLoad, step: &str) -> Doubt {
    Doubt::new(
        format!(
            "an item is still there under its old name, which the step `{}.{step}` removed in the rehearsal",
            load.name
        ),
        "unless the service may keep an old name for a time, it has lost that part of the step",
    )
}

/// The doubt about the inferred steps that never worked, each with its name and its last exchange.
pub(super) fn never_worked(steps: &[(String, String)]) -> Option<Doubt> {
    let steps: Vec<String> = steps
        .iter()
        .map(|(name, how)| format!("`{name}`: {how}"))
        .collect();
    let remedy = "correct or remove each such step, or import again and `--skip` its operation, with the path as the description has it; if the service shows a change later or in another form, adapt the step's `check`; without `inferred`, such a step fails the run";
    let cause = format!(
        "{} inferred step(s) never worked before the load: {}",
        steps.len(),
        steps.join("; ")
    );
    (!steps.is_empty()).then(|| Doubt::new(cause, remedy))
}

/// A doubt if the trial had a disk fault and no check compares content. Such a fault can leave an item empty or torn,
/// which a check of the status does not notice.
fn unread_content_doubt(load: &BoundLoad, faults: &[FaultRecord]) -> Option<Doubt> {
    use RecordedKind::{DiskDegraded, DiskFail, PowerLoss};
    let fault = faults
        .iter()
        .find(|fault| matches!(fault.recorded_kind(), PowerLoss | DiskFail | DiskDegraded))?;
    let detects_damage =
        |check: &ReadBackCheck| check.compares_content || demands_absence(load, check, &Values::NONE);
    if load.read_backs.iter().any(detects_damage) {
        return None;
    }

    Some(Doubt::new(
        format!(
            "the check `{}` compared no content, so `{}` may have emptied or damaged items unnoticed",
            load.read_backs[0].name, fault.name
        ),
        "compare the response with what was written, as in `json('$.key') == id`",
    ))
}
