//! Stores what the checks were seen to detect, so that a trial can be judged again without the service.

use std::sync::PoisonError;

use tally_history::{Doubt, FaultRecord, REHEARSAL, RecordedKind, Rehearsal, RehearsedRequest};
use tally_request::Values;

use super::Reader;
use super::control::demands_absence;
use crate::requests::observations::Renaming;
use crate::requests::{BoundLoad, ReadBackCheck};

impl Reader<'_> {
    /// Writes or replaces the trial's `rehearsal.json`.
    pub(super) fn store_rehearsal(&self) {
        let doubts = self.loads.doubts.lock().unwrap_or_else(PoisonError::into_inner);
        let mut table = Rehearsal {
            doubts: doubts.clone(),
            ..Rehearsal::default()
        };
        let mut has_read_backs = false;
        for (load_index, load) in (0..).zip(&self.loads.loads) {
            if !load.read_backs.is_empty() {
                has_read_backs = true;
                add_changes(&mut table, load);
                table.doubts.extend(second_item_doubt(load));
                add_unseen_steps(&mut table, load_index, load);
                table.doubts.extend(unread_content_doubt(load, self.faults));
            }
        }
        if has_read_backs {
            self.recorder
                .writer
                .write(|writer| writer.document(REHEARSAL, &table));
        }
    }
}

/// Adds what each request of `load` was seen to do to an item, according to each check.
fn add_changes(table: &mut Rehearsal, load: &BoundLoad) {
    for check in &load.read_backs {
        for (step, change) in &check.observed().changes {
            table.changes.push(RehearsedRequest {
                load: load.name.clone(),
                step: (load.scenario.as_ref()).map(|scenario| scenario.spec.steps[*step].name.clone()),
                request: load.line(*step).to_owned(),
                check: check.name.clone(),
                change: *change,
            });
        }
    }
}

/// Whether at least one check misses the `effect` of a step and no check detects it. `sightings` says for each
/// check whether it detects the effect, or is `None` if that is unknown.
pub(super) fn is_unseen(sightings: impl Iterator<Item = Option<bool>>) -> bool {
    // `true` sorts above `false`, so the maximum is `false` only if all known sightings are.
    sightings.flatten().max() == Some(false)
}

/// Adds a doubt for each step whose effect no check detects.
fn add_unseen_steps(table: &mut Rehearsal, load_index: u16, load: &BoundLoad) {
    let Some(scenario) = &load.scenario else { return };
    for (step, spec) in scenario.spec.steps.iter().enumerate() {
        let sightings = load
            .read_backs
            .iter()
            .map(|check| check.observed().sees_effect_of(step));
        if spec.effect.is_none() || !is_unseen(sightings) {
            continue;
        }

        // Stored step numbers count from the start of the login.
        table
            .unseen_steps
            .push((load_index, (step - scenario.spec.login.start) as u16));
        table.doubts.push(Doubt::new(
            format!(
                "no check sees the effect of the step `{}.{}`: `{}` gave the same result before and after it",
                load.name, spec.name, load.read_backs[0].name
            ),
            "check what that step changes, or remove its `effect`; if a check compares that already, the service ignored the step",
        ));
    }
}

/// A doubt if an iteration has several items, of which a check reads only the last.
fn second_item_doubt(load: &BoundLoad) -> Option<Doubt> {
    load.read_backs.iter().find_map(|check| {
        let observed = check.observed();
        let (step, _) = (observed.renamings.iter()).find(|(_, renaming)| **renaming == Renaming::SecondItem)?;
        Some(Doubt::new(
            format!(
                "the step `{}.{}` creates a second item, and the check `{}` reads only the last item of an iteration",
                load.name,
                load.step_name(*step),
                check.name
            ),
            "give each item a name and a check of its own; if the service assigns the ids, a load of its own",
        ))
    })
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
