//! The API of a case, in virtual time. It knows what it has acknowledged, and what it really has.

use std::cell::RefCell;
use std::time::Duration;

use serde_json::{Value, json};
use tally_clients::{Exchange, Failure, Response, SendError, Sent};
use tally_load::{Pace, Transport, WriteRequest};
use tally_trial::TrialError;

use super::case::{
    Case, Defect, Delay, Login, Marks, NAME_HEADER, OTHER_FIELDS, OTHER_PATHS, RENAMED, RIVAL_HEADER, Read,
    Rival, Step, Victim,
};

const MILLISECOND: u64 = 1_000_000;
const LATENCY: u64 = 20 * MILLISECOND;
/// How long a delayed change takes; less than `within`.
const LAG: u64 = 150 * MILLISECOND;
const TOKEN_LIFE: u64 = 2_000 * MILLISECOND;
pub(super) const DOWNTIME: u64 = 100 * MILLISECOND;
/// Longer than `within`, and shorter than the deadline for recovery.
const ROUTING: u64 = 7_000 * MILLISECOND;
/// How long the older items are missing after the crash, if the service is slow to load them.
pub(super) const LOADING: u64 = 2_500 * MILLISECOND;
const LONGEST_TRIAL: u64 = 600_000 * MILLISECOND;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Fields {
    exists: bool,
    is_emptied: bool,
    price: u64,
    is_paid: bool,
    is_deleted: bool,
    is_renamed: bool,
}

impl Fields {
    fn to_json(self, name: &str, marks: Marks) -> Value {
        if self.is_emptied {
            return json!({});
        }

        let mut item = json!({ "name": name, "price": self.price });
        if marks == Marks::State {
            let live = if self.is_paid { "paid" } else { "new" };
            item["state"] = json!(if self.is_deleted { "deleted" } else { live });
            return item;
        }
        for (flag, is_set) in [("is_paid", self.is_paid), ("is_deleted", self.is_deleted)] {
            if is_set || marks == Marks::Flags {
                item[flag] = json!(is_set);
            }
        }
        item
    }
}

#[derive(Debug)]
struct Item {
    key: String,
    name: String,
    is_of_load: bool,
    /// The state that the item should have after each acknowledged request.
    promises: Vec<Fields>,
    /// The state that it may also have, after a request whose response was lost.
    possible: Option<Fields>,
    /// What it really is: each state with the time from which it can be read.
    stored: Vec<(u64, Fields)>,
}

impl Item {
    fn promised(&self) -> Fields {
        self.promises.last().copied().unwrap_or_default()
    }

    fn real(&self) -> Fields {
        self.stored.last().map_or_default(|(_, fields)| *fields)
    }
}

#[derive(Debug, Default)]
struct State {
    now: u64,
    requests: u32,
    items: Vec<Item>,
    /// The index of the item of each stored change.
    journal: Vec<usize>,
    is_under_load: bool,
    has_had_slow_login: bool,
    /// How many requests pass before the crash.
    requests_until_crash: Option<u32>,
    crashed: Option<u64>,
    /// How many items there were at the crash.
    old_items: usize,
    /// The keys that have been read since the load.
    read_keys: Vec<String>,
    /// How many reads there have been since the load.
    final_reads: u32,
    /// Whether the client may have several requests under way.
    is_burst: bool,
    /// When the last change of the backlog will have been applied.
    backlog_end: u64,
}

pub(super) struct Shop<'a> {
    case: &'a Case,
    state: RefCell<State>,
}

impl<'a> Shop<'a> {
    pub(super) fn new(case: &'a Case) -> Self {
        Self {
            case,
            state: RefCell::default(),
        }
    }

    pub(super) fn set_under_load(&self, is_under_load: bool) {
        self.state.borrow_mut().is_under_load = is_under_load;
    }

    pub(super) fn crash_after(&self, requests: u32) {
        self.state.borrow_mut().requests_until_crash = Some(requests);
    }

    pub(super) fn crash_time(&self) -> Option<u64> {
        self.state.borrow().crashed
    }

    /// Whether an item of the load is not as the experiment was promised.
    pub(super) fn is_harmed(&self) -> bool {
        let state = self.state.borrow();
        let mut items = state
            .items
            .iter()
            .filter(|item| item.is_of_load && item.promised().exists);
        items.any(|item| {
            let mut allowed = item.possible.into_iter().chain([item.promised()]);
            allowed.all(|fields| self.differs(fields, item.real()))
        })
    }

    /// How many acknowledged changes of the load came after the state that their item is in.
    pub(super) fn undone_changes(&self) -> u64 {
        let state = self.state.borrow();
        let items = state.items.iter();
        let items = items.filter(|item| item.is_of_load && item.possible != Some(item.real()));
        let undone = items.flat_map(|item| {
            item.promises
                .iter()
                .rev()
                .take_while(|expected| **expected != item.real())
        });
        undone.count() as u64
    }

    /// Whether `real` breaks the promise of `expected`. A step without an `effect` promises only what the check is seen to detect.
    fn differs(&self, expected: Fields, real: Fields) -> bool {
        let case = self.case;
        let is_promised = |step: Option<Step>, is_checked: bool, unless: Defect| {
            step.is_some_and(|step| step.has_effect || (is_checked && case.defect != Some(unless)))
        };
        let is_live = |fields: Fields| fields.exists && !fields.is_deleted;
        let shows_deletion = match case.read {
            Read::StatusOnly => !case.is_delete_soft && !case.denies_missing,
            Read::ById => case.is_delete_soft || !case.denies_missing,
            Read::SearchByPost | Read::Listing { .. } => true,
        };
        // To a check of the status, an item that is marked as deleted is still an item.
        if case.read == Read::StatusOnly && case.is_delete_soft && !real.exists {
            return true;
        }
        // An unpaid item fails the check whatever else it holds, so all that can be asked of it is to exist.
        let is_unpaid = case.reads_fields() && case.pay.is_some() && !expected.is_paid;
        // An item whose deletion is no promise may stay, but then as its writes left it.
        let must_be_gone = is_promised(case.delete, shows_deletion, Defect::IgnoresDeletes);
        if expected.is_deleted && (must_be_gone || !is_live(real)) {
            return is_live(real) && !is_unpaid;
        }
        if !is_live(real) || real.is_emptied || expected.is_renamed != real.is_renamed {
            return true;
        }

        let checks_price = case.reads_fields() && case.checks_price;
        let has_old_price =
            expected.price != real.price && is_promised(case.price, checks_price, Defect::IgnoresUpdates);
        let is_unpaid_again = expected.is_paid != real.is_paid
            && is_promised(case.pay, case.reads_fields(), Defect::IgnoresUpdates);
        !is_unpaid && (has_old_price || is_unpaid_again)
    }

    fn crash(&self, state: &mut State) {
        (state.requests_until_crash, state.crashed) = (None, Some(state.now));
        state.old_items = state.items.len();
        let undone = match self.case.defect {
            Some(Defect::LosesAll) => state.journal.len(),
            Some(Defect::LosesLatest(count)) => count,
            _ => 0,
        };
        for index in state.journal.iter().rev().take(undone) {
            state.items[*index].stored.pop();
        }
        for item in &mut state.items {
            let first = item.stored.first().map_or_default(|(_, fields)| *fields);
            for (_, fields) in &mut item.stored {
                match self.case.defect {
                    Some(Defect::RevertsUpdates) => {
                        (fields.price, fields.is_paid, fields.is_renamed) = (first.price, false, false);
                    }
                    Some(Defect::Resurrects) => fields.is_deleted = false,
                    Some(Defect::ResurrectsAsNew) if fields.is_deleted => *fields = first,
                    Some(Defect::Empties) => fields.is_emptied = true,
                    _ => {}
                }
            }
        }
    }

    pub(super) fn serve(&self, n: u64, request: &[u8]) -> Exchange {
        let state = &mut *self.state.borrow_mut();
        assert!(
            state.now < LONGEST_TRIAL,
            "the trial does not end: {:?}",
            self.case
        );
        let mut sent = Sent::scheduled(n, state.now);
        (sent.sent_ns, sent.attempts) = (Some(state.now), 1);
        state.now += LATENCY;
        (sent.first_byte_ns, sent.last_byte_ns) = (state.now, state.now);
        let mut request = std::str::from_utf8(request).unwrap().to_owned();
        for (path, other) in OTHER_PATHS {
            request = request.replace(other, path);
        }

        let mut failure = None;
        if state.requests_until_crash == Some(0) {
            if self.case.victim != Victim::Refused {
                self.respond(state, &request, false);
            }
            self.crash(state);
            failure = Some(match self.case.victim {
                Victim::Refused => (SendError::Refused, Failure::Refused),
                Victim::Dropped | Victim::Applied => (SendError::Unknown, Failure::Reset),
            });
        } else if state.crashed.is_some_and(|at| state.now < at + DOWNTIME) {
            failure = Some((SendError::Refused, Failure::Refused));
        }
        state.requests_until_crash = state.requests_until_crash.map(|left| left - 1);
        if let Some((error, failure)) = failure {
            (sent.error, sent.failure) = (Some(error), Some(failure));
            return Exchange { sent, response: None };
        }

        let (status, body) = self.respond(state, &request, true);
        let mut body = body.to_string();
        for (field, other) in OTHER_FIELDS.iter().filter(|_| self.case.has_other_names) {
            body = body.replace(&format!("\"{field}\":"), &format!("\"{other}\":"));
        }
        // The client follows a redirect.
        let page = if self.case.has_other_names {
            "/door"
        } else {
            "/signin"
        };
        let trail = (status == 302).then(|| vec![page.to_owned()]);
        sent.status = match self.case.login {
            Some(Login::Redirects(of_page)) if trail.is_some() => of_page,
            _ => status,
        };
        let response = Response::parse(format!("HTTP/1.1 {} X\r\n\r\n{body}", sent.status).as_bytes());
        let response = response.map(|response| response.with_trail(trail));
        let mut exchange = Exchange { sent, response };
        let is_read = [" /item/", " /search/"]
            .iter()
            .any(|route| request.contains(route));
        if let Some(damage) = self.case.damage
            && is_read
            && state.crashed.is_some()
            && !state.is_under_load
        {
            state.final_reads += 1;
            damage.apply(&mut exchange, &body, state.final_reads, state.is_burst);
        }
        exchange
    }

    fn respond(&self, state: &mut State, request: &str, is_acknowledged: bool) -> (u16, Value) {
        let case = self.case;
        let mut path = request.split(' ').nth(1).unwrap().split('/').skip(1);
        let (route, key) = (path.next().unwrap(), path.next().unwrap_or_default());
        let price = path.next().map_or(0, |price| price.parse().unwrap());

        state.requests += 1;
        if case.is_slow_to_route && state.crashed.is_some_and(|at| state.now < at + ROUTING) {
            return (404, json!({}));
        }
        if case
            .rate_limit
            .is_some_and(|every| state.requests.is_multiple_of(every))
        {
            return (429, json!({}));
        }
        if route == "login" {
            let token = format!("issued-{}", state.now);
            let is_read_back = state.crashed.is_some() && !state.is_under_load;
            if let Some(requests) = case
                .slow_login
                .filter(|_| is_read_back && !state.has_had_slow_login)
            {
                state.has_had_slow_login = true;
                state.now += TOKEN_LIFE - (requests + 1) * LATENCY;
            }
            let lifetime = case.states_lifetime.then_some(TOKEN_LIFE / MILLISECOND);
            return (200, json!({ "token": token, "expires_in_ms": lifetime }));
        }

        // A token is the time of its login, and dies with the process.
        let issued = request
            .split_once("issued-")
            .map(|(_, rest)| rest.lines().next().unwrap().parse::<u64>().unwrap());
        let is_valid = issued
            .is_some_and(|at| state.now < at + TOKEN_LIFE && state.crashed.is_none_or(|crash| at > crash));
        let is_read = matches!(route, "item" | "search" | "list");
        let is_hidden = match case.login {
            Some(Login::Hides) if !is_valid && is_read => true,
            Some(Login::Redirects(_)) if !is_valid && route == "item" => {
                return (302, json!("Please sign in"));
            }
            Some(_) if !is_valid => return (401, json!({})),
            _ => false,
        };
        if is_read && self.fails_read(state, route, key) {
            return (500, json!({}));
        }
        let is_first_read = is_read
            && state.crashed.is_some()
            && !state.is_under_load
            && !state.read_keys.iter().any(|read| read == key);
        if is_first_read && case.defect == Some(Defect::MissesOnce) {
            state.read_keys.push(key.to_owned());
            if state.read_keys.len() % 3 == 2 {
                return self.read(&[], route, key, state.now);
            }
        }
        if let Some(Defect::MissesSomeReads(every)) = case.defect
            && is_read
            && state.crashed.is_some()
            && !state.is_under_load
            && state.requests.is_multiple_of(every)
        {
            return self.read(&[], route, key, state.now);
        }
        if is_read || route == "job" {
            let is_loading = case.is_slow_to_load && state.crashed.is_some_and(|at| state.now < at + LOADING);
            let first = if is_loading { state.old_items } else { 0 };
            let items: &[Item] = if is_hidden { &[] } else { &state.items[first..] };
            return self.read(items, route, key, state.now);
        }

        if route == "create" && case.refuses_extra_writes && !state.is_under_load {
            return (400, json!({}));
        }
        if route == "create" {
            let is_rival = request.contains(RIVAL_HEADER);
            let id = self.assign_id(state, is_rival);
            if let (true, Some(Defect::RemovesSibling), Some(first)) =
                (is_rival, case.defect, state.items.last_mut())
            {
                first.stored.clear();
            }
            let mut headers = request.lines().filter_map(|line| line.split_once(": "));
            let name = headers.find(|(header, _)| *header == NAME_HEADER);
            state.items.push(Item {
                key: if case.has_server_ids { id } else { key.to_owned() },
                name: name.map_or(key, |(_, name)| name).to_owned(),
                is_of_load: state.is_under_load && (!is_rival || case.rival == Some(Rival::Checked)),
                promises: Vec::new(),
                possible: None,
                stored: Vec::new(),
            });
        }
        let index = (state.items.iter()).rposition(|item| item.key == key);
        let index = if route == "create" {
            state.items.len() - 1
        } else {
            index.unwrap()
        };
        self.change(state, index, route, price, is_acknowledged);
        let is_accepted = route == "create" && matches!(case.delay, Delay::Accepted { .. });
        let id = state.items[index].key.parse().unwrap_or(index + 1);
        (if is_accepted { 202 } else { 200 }, json!({ "id": id }))
    }

    /// The id of the item that is being created.
    fn assign_id(&self, state: &mut State, is_rival: bool) -> String {
        let number = state.items.len() + 1;
        if let Some(Defect::Replaces(every)) = self.case.defect
            && number.is_multiple_of(every)
            && let Some(newest) = state.items.last_mut().filter(|item| item.is_of_load)
        {
            newest.stored.clear();
            return newest.key.clone();
        }

        let is_free = |key: &str| {
            let holder = state.items.iter().rfind(|item| item.key == key);
            holder.is_some_and(|item| item.real().is_deleted || (is_rival && !item.real().exists))
        };
        // Under load, the next iteration comes before a rival if both can get a freed id.
        let gets_freed_id = if is_rival {
            !(self.case.reuses_ids && state.is_under_load)
        } else {
            self.case.reuses_ids
        };
        let mut keys = state.items.iter().map(|item| &item.key);
        let freed = keys.find(|key| gets_freed_id && is_free(key));
        freed.cloned().unwrap_or_else(|| number.to_string())
    }

    fn fails_read(&self, state: &State, route: &str, key: &str) -> bool {
        let mut old_items = state.items[..state.old_items].iter();
        let is_broken = match self.case.defect {
            Some(Defect::FailsReads) => true,
            Some(Defect::FailsSomeReads) => state.requests.is_multiple_of(2),
            Some(Defect::FailsOldReads) => {
                route == "list" || old_items.any(|item| item.key == key.trim_end_matches(RENAMED))
            }
            _ => false,
        };
        is_broken && state.crashed.is_some() && !state.is_under_load
    }

    fn change(&self, state: &mut State, index: usize, route: &str, price: u64, is_acknowledged: bool) {
        let apply = |mut fields: Fields| {
            match route {
                "create" => (fields.exists, fields.price) = (true, price),
                "price" => fields.price = price,
                "pay" => fields.is_paid = true,
                "rename" => fields.is_renamed = true,
                _ => fields.is_deleted = true,
            }
            fields
        };
        let item = &mut state.items[index];
        if is_acknowledged {
            item.promises.push(apply(item.promised()));
        } else {
            item.possible = Some(apply(item.promised()));
        }

        let is_ignored = matches!(
            (self.case.defect, route),
            (Some(Defect::StoresNothing), _)
                | (Some(Defect::IgnoresUpdates), "price" | "pay")
                | (Some(Defect::IgnoresDeletes), "delete")
        );
        // A client cannot tell a dropped request from one that took effect, so both states are right.
        let is_dropped = !is_acknowledged && self.case.victim == Victim::Dropped;
        if is_ignored || is_dropped {
            return;
        }
        let (since, fields) = item.stored.last().copied().unwrap_or_default();
        let is_delayed =
            self.case.delay == Delay::Eventual || (self.case.delay != Delay::None && route == "create");
        if let (Delay::Backlog(each), true) = (self.case.delay, state.is_under_load) {
            state.backlog_end = state.backlog_end.max(state.now) + each * MILLISECOND;
        }
        let visible = since
            .max(state.backlog_end)
            .max(state.now + if is_delayed { LAG } else { 0 });
        item.stored.push((visible, apply(fields)));
        state.journal.push(index);
    }

    fn read(&self, items: &[Item], route: &str, key: &str, now: u64) -> (u16, Value) {
        let case = self.case;
        let wants_renamed = key.ends_with(RENAMED);
        let key = key.trim_end_matches(RENAMED);
        let shown = |item: &Item, shows_marked: bool| {
            let (since, fields) = item.stored.iter().rfind(|(since, _)| *since <= now)?;
            let has_both_names = (case.is_old_name_slow && now < since + LAG)
                || (case.defect == Some(Defect::KeepsOldNames) && item.is_of_load);
            let is_removed = fields.is_deleted && !(case.is_delete_soft && shows_marked);
            if is_removed || (fields.is_renamed != wants_renamed && (wants_renamed || !has_both_names)) {
                return None;
            }
            if route == "list" && !fields.is_emptied {
                return Some(json!({ "name": item.name }));
            }
            Some(fields.to_json(&item.name, case.marks))
        };
        let item = items.iter().rfind(|item| item.key == key);
        let is_pending = matches!(case.delay, Delay::Accepted { .. })
            && item
                .and_then(|item| item.stored.first())
                .is_some_and(|(since, _)| now < *since);

        match (route, case.read) {
            ("job" | "item", _) if is_pending => (202, json!({ "state": "pending" })),
            ("job", _) => (200, json!({})),
            ("search", _) => {
                let hits = Vec::from_iter(item.and_then(|item| shown(item, false)));
                (200, json!({ "total": hits.len(), "hits": hits }))
            }
            (
                "list",
                Read::Listing {
                    page,
                    is_newest_first,
                },
            ) => {
                let mut all: Vec<_> = items.iter().filter_map(|item| shown(item, false)).collect();
                if is_newest_first {
                    all.reverse();
                }
                all.truncate(page);
                (200, json!({ "items": all }))
            }
            _ => match item.and_then(|item| shown(item, true)) {
                Some(item) => (200, item),
                None => (if case.denies_missing { 403 } else { 404 }, json!({})),
            },
        }
    }
}

impl Transport for Shop<'_> {
    fn now(&self) -> u64 {
        self.state.borrow().now
    }

    fn sleep(&self, duration: Duration, _stop: &dyn Fn() -> bool) {
        self.state.borrow_mut().now += duration.as_nanos() as u64;
    }

    fn send(
        &self,
        count: usize,
        write: &WriteRequest<'_>,
        pace: Pace,
        on_response: &mut dyn FnMut(&Exchange),
        stop: &dyn Fn() -> bool,
    ) -> Result<(), TrialError> {
        self.state.borrow_mut().is_burst = count.min(pace.readers as usize) > 1;
        super::super::serve_in_turn((count, write), on_response, stop, |n, bytes| self.serve(n, bytes));
        Ok(())
    }
}
