//! What the rehearsal learns from a small store, and how replies are then judged. This file has the store and the flows.

mod evidence;
mod iterations;
mod planned_keys;
mod steps;
mod subject;
mod waits;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use serde_json::{Value, json};
use tally_history::Doubt;

use super::support::{MILLISECOND, Reply, Request, Service, Trial};
use crate::read_back::subject::Subject;
use crate::requests::ReadBackCheck;
use crate::requests::table::{Entry, Table};

const CREATE: &str =
    "name = 'create', effect = 'write', request = 'PUT /{{ key }}?name={{ id }}&price={{ price }}&state=new'";
/// A creation whose key the store assigns.
const INSERT: &str = "name = 'insert', effect = 'write', request = 'POST /?name={{ id }}&price={{ price }}', capture.key = \"json('$.id')\"";
const PRICE: &str =
    "name = 'price', effect = 'write', set.price = 2, request = 'PATCH /{{ key }}?price={{ price }}'";
const PAY: &str = "name = 'pay', effect = 'write', request = 'PATCH /{{ key }}?state=paid'";
const LOOK: &str = "name = 'look', request = 'GET /{{ key }}'";
const COUNT: &str = "name = 'count', effect = 'write', repeat = 3, request = 'PATCH /{{ key }}?count=up'";
const RENAME: &str =
    "name = 'rename', effect = 'write', set.key = '{{ id }}-new', request = 'PATCH /{{ id }}?to={{ key }}'";
const SECOND_ITEM: &str = "name = 'second', effect = 'write', set.key = '{{ id }}-b', request = 'PUT /{{ key }}?name={{ id }}&price={{ price }}'";
const DELETE: &str = "name = 'delete', effect = 'delete', request = 'DELETE /{{ key }}'";
const CANCEL: &str = "name = 'cancel', effect = 'delete', request = 'PATCH /{{ key }}?state=void'";
/// Writes whose values one reply lists side by side.
const APPLE: &str =
    "name = 'apple', effect = 'write', set.tag = 'apple', request = 'PUT /{{ key }}?tags={{ tag }}'";
const PEAR: &str =
    "name = 'pear', effect = 'write', set.tag = 'pear', request = 'PATCH /{{ key }}?add={{ tag }}'";

const EXISTS: &str = "status == 200";
const NAMED: &str = "json('$.name') == id";
const PRICED: &str = "json('$.name') == id && json('$.price') == price";
const PAID: &str = "json('$.name') == id && json('$.state') == 'paid'";
const COUNTED: &str = "json('$.name') == id && json('$.count') == 3";
const TAGGED: &str = "json('$.tags') contains tag";

/// `step` without its `effect`.
fn undeclared(step: &str) -> String {
    step.replace("effect = 'write', ", "")
        .replace("effect = 'delete', ", "")
}

/// A load of ten iterations with these further `keys`.
fn load(name: &str, keys: &str) -> String {
    format!("[[load]]\nname = '{name}'\nrate = '5/s'\n{keys}\n")
}

fn check(name: &str, path: &str, that: &str) -> String {
    format!("[[check]]\nname = '{name}'\nwhen = 'after'\nrequest = 'GET {path}'\nthat = \"{that}\"\n")
}

/// A load of one `request`, whose check reads `path`.
fn single(request: &str, path: &str, that: &str) -> String {
    load("shop", &format!("request = '{request}'")) + &check("kept", path, that)
}

/// A scenario with further `keys`, whose check reads the item `key`. That is `id` unless the store assigns it.
fn flow_with(keys: &str, steps: &[&str], that: &str) -> String {
    let steps = format!("steps = [{{ {} }}]", steps.join(" }, { "));
    let key = if steps.contains("capture.key") {
        ""
    } else {
        "set.key = '{{ id }}'"
    };
    let price = if steps.contains("price") {
        "set.price = 1"
    } else {
        ""
    };
    load("shop", &[keys, key, price, &steps].join("\n")) + &check("kept", "/{{ key }}", that)
}

fn flow(steps: &[&str], that: &str) -> String {
    flow_with("", steps, that)
}

/// A scenario that writes two entries of a listing and deletes the second.
fn listing() -> String {
    let steps = [CREATE, SECOND_ITEM, DELETE].map(|step| step.replace("name={{ id }}", "name={{ key }}"));
    let tables = flow(
        &steps.each_ref().map(String::as_str),
        "json('$.items[*].name') contains key",
    );
    tables.replace("GET /{{ key }}", "GET /")
}

/// JSON objects by key. A write's query has the fields to set, apart from `to` (a new key), `add` (a further tag) and
/// `count=up`. With `slow`, it takes effect after half a second.
#[derive(Default)]
struct Store {
    items: BTreeMap<String, Value>,
    delayed: Option<Request>,
    logins: u32,
}

impl Store {
    fn answer(&mut self, request: &Request) -> Reply {
        if let Some(due) = self
            .delayed
            .take_if(|slow| request.at >= slow.at + 500 * MILLISECOND)
        {
            self.apply(&due);
        }
        if request.path().contains("slow") {
            self.delayed = Some(request.clone());
            return Reply::new(200, "{}");
        }
        self.apply(request)
            .map_or_else(|| Reply::new(404, ""), |body| Reply::new(200, &body.to_string()))
    }

    fn apply(&mut self, request: &Request) -> Option<Value> {
        let path = &request.path()[1..];
        let (key, query) = path.split_once('?').unwrap_or((path, ""));
        let mut key = key.to_owned();
        let mut item = match (request.method(), key.as_str()) {
            ("GET", "") => return Some(json!({ "items": self.items.values().collect::<Vec<_>>() })),
            ("GET", _) => return self.items.get(&key).cloned(),
            ("DELETE", _) => return self.items.remove(&key),
            ("POST", "login") => {
                self.logins += 1;
                return Some(json!({ "token": format!("session-number-{}", self.logins) }));
            }
            ("POST", _) => {
                key = (101..999)
                    .map(|id| id.to_string())
                    .find(|id| !self.items.contains_key(id))?;
                json!({ "id": key })
            }
            ("PUT", _) => json!({ "count": 0 }),
            _ => self.items.remove(&key)?,
        };
        for (name, value) in query.split('&').filter_map(|pair| pair.split_once('=')) {
            match name {
                "to" => value.clone_into(&mut key),
                "add" => item["tags"] = json!(format!("{} {value}", item["tags"].as_str()?)),
                "count" => item["count"] = json!(item["count"].as_u64()? + 1),
                _ => item[name] = value.parse().unwrap_or_else(|_| json!(value)),
            }
        }
        self.items.insert(key, item.clone());
        Some(item)
    }
}

/// A trial with its store.
struct Case {
    trial: Trial,
    service: Service<'static>,
    store: Rc<RefCell<Store>>,
    /// Why the rehearsal would not let the trial begin.
    refusal: Option<Doubt>,
}

impl Case {
    /// `quirk` sees each request first, and may answer in place of the store.
    fn with(tables: &str, mut quirk: impl FnMut(&mut Store, &Request) -> Option<Reply> + 'static) -> Self {
        let store = Rc::new(RefCell::new(Store::default()));
        let shared = Rc::clone(&store);
        let service = Service::new(move |request| {
            let store = &mut *shared.borrow_mut();
            quirk(store, request).unwrap_or_else(|| store.answer(request))
        });
        Self {
            trial: Trial::new(tables),
            service,
            store,
            refusal: None,
        }
    }

    fn new(tables: &str) -> Self {
        Self::with(tables, |_, _| None)
    }

    /// The requests with this `method` whose numbers, from 0, are in `which` get `reply` and have no effect.
    fn failing(tables: &str, method: &'static str, which: std::ops::Range<usize>, reply: Reply) -> Self {
        let mut numbers = 0..;
        Self::with(tables, move |_, request| {
            (request.method() == method && which.contains(&numbers.next()?)).then(|| reply.clone())
        })
    }

    fn holding(self, key: &str, item: Value) -> Self {
        self.store.borrow_mut().items.insert(key.to_owned(), item);
        self
    }

    fn rehearsed(mut self) -> Self {
        self.refusal = self.trial.rehearse(&self.service);
        self
    }

    /// Sends further iterations of the first load.
    fn loaded(self, iterations: u32) -> Self {
        self.trial.send(&self.service, 0, iterations);
        self
    }

    fn check(&self) -> &ReadBackCheck {
        &self.trial.loads.load(0).read_backs[0]
    }

    fn table(&self) -> Table {
        self.check().observed().clone()
    }

    fn entry(&self, step: usize) -> Entry {
        self.table().steps[&step].clone()
    }

    /// The acknowledged write with this index.
    fn subject(&self, write: u32) -> Subject<'_> {
        Subject::new(&self.trial.loads, &self.trial.recorder, self.check(), write)
    }

    /// What each step was seen to do, as in `create=Write pay=Update`.
    fn changes(&self) -> String {
        let changes = self.trial.stored().changes.into_iter();
        let changes =
            changes.map(|seen| format!("{}={:?}", seen.step.as_deref().unwrap_or("request"), seen.change));
        changes.collect::<Vec<_>>().join(" ")
    }

    /// The methods of all requests so far.
    fn methods(&self) -> String {
        let requests = self.service.requests.borrow();
        requests.iter().map(Request::method).collect::<Vec<_>>().join(" ")
    }

    fn count(&self, method: &str) -> usize {
        self.methods().matches(method).count()
    }

    fn elapsed_ms(&self) -> u64 {
        self.service.now.get() / MILLISECOND
    }

    /// Asserts that the stored doubts are as many as `expected`, and have those words in their cause or remedy.
    #[track_caller]
    fn assert_doubts(&self, expected: &[&str]) {
        let doubts = self.trial.stored().doubts;
        let has =
            |(doubt, words): (&Doubt, &&str)| doubt.cause.contains(words) || doubt.remedy.contains(words);
        assert!(
            doubts.len() == expected.len() && doubts.iter().zip(expected).all(has),
            "{doubts:?}, not {expected:?}"
        );
    }
}

/// The reply of a store that acknowledges a write, whatever it does with it.
fn acknowledged() -> Reply {
    Reply::new(200, "{}")
}
