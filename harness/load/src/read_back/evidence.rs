//! The rule for every read-back: the facts that a write flipped in the rehearsal must still be so, unless another step of its
//! iteration explains why not.
//!
//! For example, an iteration creates an order, updates it, and sends a delete that times out. The creation made the order
//! appear, and the update made its title match. If the order is missing, the delete explains both. If it has its first title,
//! nothing explains that, and the update is lost.
//!
//! For a step that no rehearsal has taken, a miss counts once the check has held for another item that went through
//! the same requests, provided that the step has `effect = "write"` or sets a value that the check compares. A hit
//! counts unless the write before it makes the same claim, or the item is still shown after a delete. Any other such
//! step without an `effect` promises nothing.

use std::cell::OnceCell;

use tally_clients::Exchange;
use tally_config::Effect;
use tally_history::{Change, Doubt, Found};

use super::claims::{Claims, Row};
use super::subject::Subject;
use crate::empty_reply::Empty;
use crate::requests::Version;
use crate::requests::table::{Entry, Fact, Flips, Path};

/// How much of a value a message shows.
const MAX_QUOTED_CHARS: usize = 60;

/// What a reply shows of a write.
pub(super) struct Finding {
    pub(super) found: Found,
    pub(super) why: String,
    /// The check has been seen to give another result after such steps, so this miss is not the check's fault.
    pub(super) is_proven: bool,
    /// The miss is an item that should be gone.
    pub(super) is_return: bool,
    /// The latest version whose acknowledgement the miss contradicts, if that need not be the write itself.
    pub(super) contradicts: Option<usize>,
}

impl Finding {
    const fn new(found: Found, why: String) -> Self {
        Self {
            found,
            why,
            is_proven: true,
            is_return: false,
            contradicts: None,
        }
    }
}

/// A fact that must have a certain value because of one version.
#[derive(Clone, Copy)]
struct Promise {
    version: usize,
    fact: Fact,
    value: bool,
    is_rehearsed: bool,
}

/// One reply, checked against the claims of an iteration.
pub(super) struct Evidence<'a> {
    subject: &'a Subject<'a>,
    claims: Claims<'a>,
    reply: &'a Exchange,
    missing: Option<Empty>,
    rows: Vec<OnceCell<Row>>,
}

impl<'a> Evidence<'a> {
    /// `missing` is the kind of empty reply that is a miss even if it passes the check.
    pub(super) fn new(subject: &'a Subject<'a>, reply: &'a Exchange, missing: Option<Empty>) -> Self {
        Self {
            subject,
            claims: subject.claims(),
            reply,
            missing,
            rows: subject.item.versions.iter().map(|_| OnceCell::new()).collect(),
        }
    }

    fn row(&self, version: usize) -> &Row {
        self.rows[version].get_or_init(|| self.claims.row(version, self.reply, self.missing))
    }

    pub(super) fn own_row(&self) -> &Row {
        self.row(self.subject.own)
    }

    /// Whether the reply passes the check with the values of any version of the item.
    pub(super) fn holds_for_any(&self) -> bool {
        let mut versions = self.claims.of_item(self.subject.own).rev();
        self.own_row().holds() || versions.any(|version| self.row(version).holds())
    }

    /// The versions of the write's item that follow it.
    fn later_versions(&self) -> impl Iterator<Item = usize> {
        let own = self.subject.own;
        self.claims.of_item(own).filter(move |version| *version > own)
    }

    /// Whether the check would also pass if the write had been lost.
    pub(super) fn is_overwritten(&self) -> bool {
        let claims = &self.claims;
        let replaces = |version: usize| {
            let (entry, is_declared) = (claims.entry(version), claims.versions[version].effect.is_some());
            claims.versions[version].is_acknowledged
                && !claims.outlasts(self.subject.own, version)
                && (entry.is_some_and(|entry| entry.change == Some(Change::Delete))
                    || (is_declared && entry.is_none_or(Entry::is_visible)))
        };
        // A deleted item looks as if it had never been created.
        let leaves_nothing = self.promises().iter().all(|promise| !promise.value)
            && (claims.versions.iter()).any(|version| version.effect == Some(Effect::Write));
        leaves_nothing || self.later_versions().any(replaces)
    }

    /// What `version` does to its own claim, and whether that was rehearsed.
    fn flips(&self, version: usize) -> (Flips, bool) {
        let (mut flips, is_rehearsed) = self.flips_of_step(version);
        let Version {
            step,
            is_in_unfinished_loop,
            ..
        } = self.claims.versions[version];
        let load = self.subject.load;
        if load.is_in_conditional_loop(step) && !load.sets_compared_variable(step) {
            // The service decides how many passes there are, so what the check wants is due only after the last.
            let mut later = self.claims.of_item(version).filter(|later| *later > version);
            if is_in_unfinished_loop || later.any(|later| self.claims.versions[later].step == step) {
                flips.retain(|fact, _| !matches!(fact, Fact::Clause(_) | Fact::Holds));
            }
        } else if let Some(entry) = self.claims.entry(version) {
            let pass = self.claims.pass(version);
            flips.retain(|fact, value| entry.is_due(pass, *fact, *value));
        }
        (flips, is_rehearsed)
    }

    /// Whether the write is a pass of a loop that only a later pass would have shown, and its iteration ended before that.
    fn is_unfinished(&self) -> bool {
        let is_early = |version: usize| self.flips(version).0 != self.flips_of_step(version).0;
        let concludes = |later: usize| {
            let version = &self.claims.versions[later];
            version.is_acknowledged && version.effect.is_some() && !is_early(later)
        };
        !self.own_row().holds() && is_early(self.subject.own) && !self.later_versions().any(concludes)
    }

    /// What the step of `version` does in any pass. Without a rehearsal, it is taken at its word.
    fn flips_of_step(&self, version: usize) -> (Flips, bool) {
        let versions = self.claims.versions;
        let Some(entry) = self.claims.entry(version) else {
            let Version { step, effect, .. } = versions[version];
            let implied = (self.subject.load.sets_compared_variable(step)).then_some(Effect::Write);
            let declared = (effect.or(implied)).map(|effect| (Fact::Holds, effect == Effect::Write));
            return (declared.into_iter().collect(), false);
        };
        let path: Path = versions[..version].iter().map(|earlier| earlier.step).collect();
        let (flips, is_rehearsed) = entry.flips_after(&path).unzip();
        (flips.cloned().unwrap_or_default(), is_rehearsed.unwrap_or(true))
    }

    /// What the write promises. A step without an `effect` is not read back itself, so the write before it covers it.
    fn promises(&self) -> Vec<Promise> {
        let (claims, own) = (&self.claims, self.subject.own);
        let undeclared = self
            .later_versions()
            .take_while(|version| claims.versions[*version].effect.is_none());
        let covered = [own].into_iter().chain(undeclared);
        let mut promises = Vec::new();
        for version in covered.filter(|version| claims.versions[*version].is_acknowledged) {
            let (mut flips, is_rehearsed) = self.flips(version);
            // An update may have happened to send one of the old values in the rehearsal, which then flipped nothing.
            if let Some(entry) = claims
                .entry(version)
                .filter(|entry| entry.change == Some(Change::Update))
                && let Some(previous) = claims.of_item(own).rfind(|earlier| *earlier < version)
            {
                let is_outdated = |fact: &&Fact| {
                    matches!(fact, Fact::Clause(_))
                        && self.row(previous).has(**fact)
                        && entry.is_due(claims.pass(version), **fact, true)
                };
                flips.extend(
                    entry
                        .true_after
                        .iter()
                        .filter(is_outdated)
                        .map(|fact| (*fact, true)),
                );
            }
            let is_declared_delete = claims.versions[version].effect == Some(Effect::Delete);
            promises.extend(flips.into_iter().map(|(fact, value)| Promise {
                version,
                fact,
                value,
                // Whatever came before, a write leaves an item and a delete removes it.
                is_rehearsed: is_rehearsed
                    || (claims.entry(version).is_some()
                        && (is_declared_delete || (fact == Fact::Shown && value))),
            }));
        }
        promises
    }

    /// Whether the clause `fact` reads a value that the item had before `version` in the rehearsal.
    fn has_earlier_value(&self, version: usize, fact: Fact) -> bool {
        let (Fact::Clause(index), Some(entry)) = (fact, self.claims.entry(version)) else {
            return false;
        };
        let clause = self.row(version).clauses.get(index);
        clause.is_some_and(|clause| entry.earlier_values.contains(&(index, clause.operands.clone())))
    }

    /// Whether the reply shows `fact` with the `value` that `version` gives it.
    fn shows(&self, version: usize, fact: Fact, value: bool) -> bool {
        // `state == 'paid'` fails for a deleted item, but also for one that is back as it was before its payment.
        self.row(version).has(fact) == value && (value || !self.has_earlier_value(version, fact))
    }

    /// Whether the reply shows all that `version` does.
    fn is_applied(&self, version: usize) -> bool {
        let (flips, _) = self.flips(version);
        flips
            .into_iter()
            .all(|(fact, value)| self.shows(version, fact, value))
    }

    /// Whether the version `other` is a reason why `promise` is not kept.
    fn explains(&self, other: usize, promise: Promise) -> bool {
        let Promise { fact, value, .. } = promise;
        let (claims, check) = (&self.claims, self.subject.check);
        let (version, entry) = (&claims.versions[other], claims.entry(other));
        let is_same_item = claims.items[other] == claims.items[promise.version];
        if other <= promise.version {
            // An attempt without a response may take effect after later steps.
            let is_late = other < promise.version && version.may_be_late && is_same_item;
            return is_late && !self.flips(other).0.is_empty() && self.is_applied(other);
        }

        let encounter = claims.encounter([promise.version, other], fact, value);
        let undoes = entry.and_then(|entry| entry.undoes(claims.versions[promise.version].step, encounter));
        if undoes == Some(true) {
            // An acknowledged step has to answer for its own promises. Any other must be seen to have happened.
            return version.is_acknowledged || !is_same_item || self.is_applied(other);
        }
        if !is_same_item {
            return false;
        }

        let row = self.row(other);
        if version.effect == Some(Effect::Delete)
            || entry.is_some_and(|entry| entry.change == Some(Change::Delete))
        {
            // A service may purge an item that it has marked as deleted. That does not explain the loss of other entries.
            let is_gone = if entry.is_some() {
                !row.is_shown
            } else {
                !row.holds()
            };
            let is_other_entry =
                (check.is_listing && undoes.is_some()) || claims.outlasts(promise.version, other);
            return value && is_gone && !is_other_entry;
        }
        let may_replace = match entry {
            Some(entry) => !entry.accumulates.contains(&fact),
            None => !check.observed().accumulating_steps.contains(&version.step),
        };
        let is_write = version.effect.is_some() || self.subject.load.sets_compared_variable(version.step);
        is_write
            && may_replace
            && !matches!(fact, Fact::Mark(_))
            && row.has(fact)
            && (value || undoes.is_none())
    }

    /// Whether nothing shows that the check can see the write: it was not rehearsed, and makes the same claim as one before it.
    fn may_be_unseen(&self) -> bool {
        let (claims, own) = (&self.claims, self.subject.own);
        let is_write = |version: usize| claims.versions[version].effect == Some(Effect::Write);
        let previous = (0..own).rfind(|earlier| {
            claims.places[*earlier] == claims.places[own] && claims.versions[*earlier].effect.is_some()
        });
        claims.entry(own).is_none()
            && is_write(own)
            && previous.is_some_and(|previous| {
                is_write(previous)
                    && claims.versions[previous].step != claims.versions[own].step
                    && claims.compared(previous) == claims.compared(own)
            })
    }

    /// Whether the last thing that happened to the write's item is an acknowledged delete after the write.
    pub(super) fn is_deleted(&self) -> bool {
        let later = self.later_versions().map(|later| &self.claims.versions[later]);
        let last = later.filter(|version| version.effect.is_some()).last();
        last.is_some_and(|last| last.is_acknowledged && last.effect == Some(Effect::Delete))
    }

    /// Whether the item is there as this write left it, although the next replaced it and it was deleted. The delete's own claim
    /// cannot show that: it is about the later values.
    fn is_back(&self) -> bool {
        let (claims, own, load) = (&self.claims, self.subject.own, self.subject.load);
        let version = &claims.versions[own];
        let Some(next) = claims
            .next_write(own)
            .filter(|_| self.own_row().holds() && self.is_deleted())
        else {
            return false;
        };
        let is_replaced = claims.versions[next].is_acknowledged
            && claims.versions[next].effect == Some(Effect::Write)
            && claims
                .entry(next)
                .is_some_and(|entry| entry.replaces.get(&version.step) == Some(&true));
        // Without a mark, the entry may be that of another iteration.
        let has_own_mark = || {
            let later_marks: Vec<_> = self
                .later_versions()
                .flat_map(|later| load.marks(&claims.versions[later]))
                .collect();
            let is_sought = |mark: &String| {
                claims
                    .compared(own)
                    .iter()
                    .any(|value| value.contains(mark.as_str()))
            };
            load.marks(version)
                .iter()
                .any(|mark| !later_marks.contains(mark) && is_sought(mark))
        };
        is_replaced
            && !version.may_be_late
            && ((claims.places[next] != claims.places[own] && claims.has_mark(own, self.reply))
                || has_own_mark())
    }

    /// Decides whether the reply shows a state that is allowed after the write, and if not, why.
    pub(super) fn judge(&self) -> Finding {
        let (subject, claims, own) = (self.subject, &self.claims, self.own_row());
        if matches!(own.found, Found::Unknown | Found::Doubled) {
            return Finding {
                is_proven: subject.is_check_known(),
                ..Finding::new(own.found, own.why.clone())
            };
        }

        if self.is_back() {
            let step = self.step_name(subject.own);
            let why = format!(
                "the item is back as the step `{step}` left it, although later steps changed and deleted it"
            );
            return Finding {
                is_return: true,
                contradicts: self.later_versions().last(),
                ..Finding::new(Found::Gone, why)
            };
        }

        let broken = self.promises().into_iter().filter(|promise| {
            !self.shows(promise.version, promise.fact, promise.value)
                && !(0..claims.versions.len()).any(|other| self.explains(other, *promise))
        });
        let Some(promise) = broken.min_by_key(|promise| !promise.is_rehearsed) else {
            if self.is_unfinished() {
                let step = self.step_name(subject.own);
                let why = format!(
                    "the loop of the step `{step}` was cut short, and the check holds only after a later pass: compare a variable that each pass sets"
                );
                return Finding::new(Found::Unknown, why);
            }
            if self.may_be_unseen() {
                let step = self.step_name(subject.own);
                let why = format!(
                    "the step `{step}` could not be rehearsed, and the check compares no value of its own, so it may pass without it"
                );
                return Finding::new(Found::Unknown, why);
            }
            let is_unrehearsed_delete = claims.entry(subject.own).is_none()
                && claims.versions[subject.own].effect == Some(Effect::Delete);
            if is_unrehearsed_delete
                && (own.is_shown || self.holds_for_any())
                && self.later_versions().next().is_none()
            {
                let step = self.step_name(subject.own);
                let why = format!("the step `{step}` could not be rehearsed, and its item is still shown");
                return Finding::new(Found::Unknown, why);
            }
            return Finding::new(Found::Kept, String::new());
        };

        let needs_response = |version: &usize| {
            let version = &claims.versions[*version];
            !version.is_acknowledged && subject.load.captures(version.step, &subject.check.variables)
        };
        if let Some(unanswered) = self.later_versions().find(needs_response) {
            let step = self.step_name(unanswered);
            let why = format!("the step `{step}` was not acknowledged, so it is not known what to expect");
            return Finding::new(Found::Unknown, why);
        }

        let (found, why) = self.describe(promise);
        let are_later_steps_rehearsed =
            (subject.own..claims.versions.len()).all(|version| claims.entry(version).is_some());
        // A step that was not rehearsed may have renamed the item, or deleted it in any way. Only a lag, or an expired login, may
        // then have let others be found.
        let is_write = |version: &Version| match version.effect {
            Some(effect) => effect == Effect::Write,
            None => subject.load.sets_compared_variable(version.step),
        };
        let may_be_removed = (subject.own..claims.versions.len()).any(|version| {
            claims.entry(version).is_none()
                && (claims.places[version] != claims.places[subject.own]
                    || !is_write(&claims.versions[version]))
        });
        let (step, path) = subject.path();
        let acknowledged = claims.versions.iter().filter(|version| version.is_acknowledged);
        let acknowledged_path = acknowledged.map(|version| version.step).collect();
        let was_found = |path: Path| subject.check.observed().found_paths.contains(&(step, path));
        Finding {
            found,
            why,
            is_proven: (promise.is_rehearsed || was_found(acknowledged_path))
                && (are_later_steps_rehearsed || (!may_be_removed && was_found(path))),
            is_return: !promise.value,
            contradicts: Some(promise.version),
        }
    }

    /// Whether the reply shows something that only this write can have stored. Any other would pass if it had been refused.
    fn is_own_value_shown(&self) -> bool {
        let (subject, claims, own) = (self.subject, &self.claims, self.subject.own);
        let is_repeated = |other: usize| other != own && claims.compared(other) == claims.compared(own);
        let is_shared = subject.check.writes_may_share_item && subject.scenario.is_none();
        self.own_row().holds() && !is_shared && !claims.of_item(own).any(is_repeated)
    }

    /// Whether the write is still there beside the `later` one, whose step has replaced such a write in the rehearsal.
    fn was_spared_by(&self, later: usize) -> bool {
        let (claims, own) = (&self.claims, self.subject.own);
        let encounter = claims.encounter([own, later], Fact::Holds, true);
        let replaces = |entry: &Entry| entry.undoes(claims.versions[own].step, encounter) == Some(true);
        // In a listing, the two may be different items.
        !self.subject.check.is_listing
            && claims.versions[later].effect == Some(Effect::Write)
            && claims.entry(later).is_some_and(replaces)
            && self.own_row().holds()
            && self.row(later).holds()
            && claims.compared(own) != claims.compared(later)
    }

    /// The step that took this write's name from the item for good, if it did so at once in the rehearsal.
    pub(super) fn renaming_step(&self) -> Option<&str> {
        let (claims, own) = (&self.claims, self.subject.own);
        let renames = |later: &usize| {
            claims.entry(*later).is_some_and(|entry| entry.moves)
                && claims.versions[*later].is_acknowledged
                && claims.places[*later..]
                    .iter()
                    .all(|place| *place != claims.places[own])
        };
        let later = self.later_versions().find(renames)?;
        (self.subject.check.rehearsed_delay().is_zero()).then(|| self.step_name(later))
    }

    /// Notes that the write was found, which shows that the check works after such steps.
    pub(super) fn learn(&self, has_content: bool) {
        let (subject, claims) = (self.subject, &self.claims);
        let adds = |version: &usize| {
            claims.entry(*version).is_none()
                && self.own_row().holds()
                && self.row(*version).holds()
                && claims.compared(*version) != claims.compared(subject.own)
        };
        let accumulating: Vec<_> = self.later_versions().filter(adds).collect();
        if self.is_own_value_shown() {
            subject.load.reply_forms.note_found(subject.request());
        }
        let unsteady = self.later_versions().find(|later| self.was_spared_by(*later));
        let has_seen_content = has_content && self.own_row().holds();

        let mut table = subject.check.observed();
        table.has_seen_content |= has_seen_content;
        if let Some(later) = unsteady
            && table.unclear_steps.insert(claims.versions[later].step)
        {
            table.doubts.push(Doubt::new(
                format!(
                    "the step `{}.{}` only sometimes replaces what its iteration wrote before, so a missing write may have been lost or replaced",
                    subject.load.name,
                    self.step_name(later)
                ),
                "give each write a key of its own, as with `each`, or always the same one",
            ));
        }
        let path = subject.path();
        if claims.versions.iter().all(|version| version.is_acknowledged)
            && path.1.is_disjoint(&table.unclear_steps)
        {
            table.found_paths.insert(path);
        }
        (table.accumulating_steps).extend(accumulating.iter().map(|version| claims.versions[*version].step));
    }

    fn step_name(&self, version: usize) -> &str {
        self.subject.load.step_name(self.claims.versions[version].step)
    }

    /// Says what the reply shows instead of `promise`. The write is `Changed` only if no step accounts for the value there.
    fn describe(
        &self,
        Promise {
            version, fact, value, ..
        }: Promise,
    ) -> (Found, String) {
        let (row, step) = (self.row(version), self.step_name(version));
        // The check reports its first false clause, which a later step may have made so.
        let failure = match fact {
            Fact::Clause(index) if row.clauses.iter().take(index).any(|clause| !clause.holds) => {
                let operands = row.clauses.get(index).map(|clause| clause.operands.join(", "));
                &format!(
                    "part {} of the check fails, and reads {}",
                    index + 1,
                    tally_secrets::quote(&operands.unwrap_or_default(), MAX_QUOTED_CHARS)
                )
            }
            _ => &row.why,
        };
        let mut others = self.claims.of_item(version).rev();
        let why = if !value {
            format!("the item is still there, although the step `{step}` deleted it")
        } else if row.is_shown && matches!(fact, Fact::Mark(_)) {
            format!("the item lacks a value that only the step `{step}` sent")
        } else if let Some(other) = others.find(|other| self.row(*other).has(fact)) {
            let name = self.step_name(other);
            if other < version && name == step {
                format!("the item is as an earlier pass of the step `{step}` left it: {failure}")
            } else if other < version {
                format!("the item is as the step `{name}` left it, without the later `{step}`: {failure}")
            } else {
                format!(
                    "the item has the values of the step `{name}`, but not those of the earlier `{step}`: {failure}"
                )
            }
        } else if self.has_earlier_value(version, fact) {
            format!("the item is as it was before the step `{step}`: {failure}")
        } else if self.claims.entry(version).is_none() && self.claims.of_item(version).next() != Some(version)
        {
            // Only a rehearsal shows what the item held before the step, so this value may be the earlier one.
            format!("the item lacks the change of the step `{step}`: {failure}")
        } else {
            return (row.found, failure.clone());
        };
        (Found::Gone, why)
    }
}
