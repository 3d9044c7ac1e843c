//! The read-back after the load. A sound store takes the load, and each test then changes some of its replies.

mod controls;
mod failures;
mod misses;
mod names;
mod proofs;
mod replies;
mod sessions;
mod visibility;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use tally_history::{Doubt, Effect, FaultRecord, Found, ReadBack, TrialTime};

use super::support::{MILLISECOND, Reply, Request, SECOND, Service, Trial};
use crate::Pace;
use crate::requests::ReadBackCheck;

/// When the read-back begins. The times in tests are milliseconds since then, unless they say otherwise.
const START: u64 = 10 * SECOND;
const WRITE: &str = "request = 'PUT /items/{{ id }}'\nbody.key = '{{ id }}'";
const READ: &str = "request = 'GET /items/{{ id }}'\nthat = \"json('$.key') == id\"";
const READ_STATUS: &str = "request = 'GET /items/{{ id }}'\nthat = 'status == 200'";

/// A load and a read-back check with these keys.
fn tables(load: &str, check: &str) -> String {
    format!(
        "[[load]]\nname = 'write'\nrate = '10/s'\n{load}\n[[check]]\nname = 'kept'\nwhen = 'after'\n{check}\n"
    )
}

/// [`WRITE`] and [`READ`], with a stated `within`.
fn within(time: &str) -> String {
    tables(WRITE, &format!("{READ}\nwithin = '{time}'"))
}

/// A kill that lasted between these milliseconds of the trial.
fn kill(name: &str, from: u64, to: u64) -> FaultRecord {
    let [from, to] = [from, to].map(|at| TrialTime(at * MILLISECOND));
    let effect = |at| {
        let evidence = String::new();
        Some(Effect { at, evidence })
    };
    FaultRecord {
        effective: effect(from),
        healed: effect(to),
        ..FaultRecord::planned(name, "kill", "service", from, to.since(from))
    }
}

fn not_found() -> Reply {
    Reply::new(404, "")
}

/// A service that is sound.
fn sound(_: &Call, reply: Reply) -> Reply {
    reply
}

/// A service that has lost one item.
fn loses(item: usize) -> impl Fn(&Call, Reply) -> Reply {
    move |call, reply| if call.reads(item) { not_found() } else { reply }
}

/// Keeps the body of each `PUT` under its path, and that of each `POST /items` under the next number.
/// A `PATCH` gives an item the name in its body.
#[derive(Default)]
struct Store {
    /// Path and body, the oldest first. A deleted item has no body.
    items: Vec<(String, Option<String>)>,
    logins: usize,
}

impl Store {
    fn answer(&mut self, request: &Request) -> Reply {
        let (path, body) = (request.path(), request.body().to_owned());
        let index = self.items.iter().position(|item| item.0 == path);
        match (request.method(), index) {
            ("POST", _) if path.starts_with("/login") => {
                self.logins += 1;
                let token = format!("session-{}-of-the-store", self.logins);
                let cookie = format!("Set-Cookie: session={token}\r\n");
                let headers = if path.ends_with("cookie") { &cookie } else { "" };
                return Reply::with_headers(200, headers, &format!(r#"{{"token": "{token}"}}"#));
            }
            ("POST", _) => {
                let number = self.items.len();
                self.items.push((format!("{path}/{number}"), Some(body)));
                return Reply::new(200, &format!(r#"{{"id": {number}}}"#));
            }
            ("PUT", None) => self.items.push((path.to_owned(), Some(body))),
            ("PUT", Some(index)) => self.items[index].1 = Some(body),
            ("DELETE", Some(index)) => self.items[index].1 = None,
            ("DELETE", None) => {}
            ("PATCH", Some(index)) => {
                let moved = self.items[index].1.take();
                self.items.push((format!("/items/{body}"), moved));
            }
            _ => {
                let body = index.and_then(|index| self.items[index].1.as_ref());
                return body.map_or_else(not_found, |body| Reply::new(200, body));
            }
        }
        Reply::new(200, r#"{"ok": true}"#)
    }
}

/// A request, and what a test needs to know of it.
#[derive(Clone, Debug)]
struct Call {
    request: Request,
    /// Which item of the load it names, in the order of their creation.
    item: Option<usize>,
    /// How many requests of this phase had the same method and path.
    repeats: usize,
    /// Milliseconds since the start of this phase.
    at: u64,
}

impl Call {
    fn is_read(&self) -> bool {
        self.request.method() == "GET"
    }

    fn reads(&self, item: usize) -> bool {
        self.is_read() && self.item == Some(item)
    }

    fn is_control(&self) -> bool {
        self.is_read() && self.request.path().contains(&i32::MAX.to_string())
    }
}

/// A trial and its store.
struct Case {
    trial: Trial,
    store: RefCell<Store>,
    /// How many items of the store are those of the rehearsal.
    rehearsed_items: usize,
}

impl Case {
    /// Rehearses, and sends `iterations`.
    fn new(tables: &str, iterations: u64) -> Self {
        Self::with(tables, iterations, sound)
    }

    /// [`Self::new`] with a service that `changes` the replies of the store.
    fn with(tables: &str, iterations: u64, changes: impl Fn(&Call, Reply) -> Reply) -> Self {
        let mut case = Self::unrehearsed(tables, 0);
        case.rehearse(&changes);
        case.load(iterations, changes);
        case
    }

    fn unrehearsed(tables: &str, iterations: u64) -> Self {
        let case = Self {
            trial: Trial::new(tables),
            store: RefCell::default(),
            rehearsed_items: 0,
        };
        case.load(iterations, sound);
        case
    }

    fn rehearse(&mut self, changes: impl FnMut(&Call, Reply) -> Reply) {
        self.rehearsed_items = usize::MAX;
        self.phase(0, changes, |service| {
            assert_eq!(self.trial.rehearse(service), None);
        });
        self.rehearsed_items = self.store.borrow().items.len();
    }

    /// Begins an iteration of the first load every 100 ms from the start of the trial.
    fn load(&self, iterations: u64, changes: impl FnMut(&Call, Reply) -> Reply) {
        self.phase(0, changes, |service| {
            for iteration in 0..iterations {
                service.now.set(iteration * 100 * MILLISECOND);
                self.trial.send(service, 0, 1);
            }
        });
    }

    /// Runs `act` from the time `start`, with a service that `changes` the replies of the store. Returns its requests.
    fn phase(
        &self,
        start: u64,
        mut changes: impl FnMut(&Call, Reply) -> Reply,
        act: impl FnOnce(&Service<'_>),
    ) -> Vec<Call> {
        let (mut calls, mut counts) = (Vec::new(), BTreeMap::new());
        let service = Service::new(|request| {
            let reply = self.store.borrow_mut().answer(request);
            let index = (self.store.borrow().items.iter()).position(|item| item.0 == request.path());
            let count = counts
                .entry([request.method(), request.path()].concat())
                .or_insert(0);
            let call = Call {
                request: request.clone(),
                item: index.and_then(|index| index.checked_sub(self.rehearsed_items)),
                repeats: *count,
                at: (request.at - start) / MILLISECOND,
            };
            *count += 1;
            let reply = changes(&call, reply);
            calls.push(call);
            reply
        });
        service.now.set(start);
        act(&service);
        drop(service);
        calls
    }

    fn check(&mut self) -> &mut ReadBackCheck {
        &mut self.trial.loads.loads[0].read_backs[0]
    }

    fn read_all(&self, changes: impl FnMut(&Call, Reply) -> Reply) -> Outcome {
        let calls = self.phase(START, changes, |service| self.trial.read_all(service));
        self.outcome(calls)
    }

    /// Reads after a fault, from this millisecond of the trial.
    fn read_recent(&self, start: u64, changes: impl FnMut(&Call, Reply) -> Reply) -> Outcome {
        let pace = Pace {
            readers: 2,
            node: None,
            think: Duration::ZERO,
        };
        let read = |service: &Service<'_>| self.trial.reader(service).read_recent(pace).unwrap();
        self.outcome(self.phase(start * MILLISECOND, changes, read))
    }

    fn outcome(&self, calls: Vec<Call>) -> Outcome {
        let recorder = &self.trial.recorder;
        let mut lines = self.trial.lines();
        lines.sort_by_key(|line| line.at);
        Outcome {
            calls,
            lines,
            doubts: self.trial.loads.doubts.lock().unwrap().clone(),
            writes: Vec::from_iter((0..recorder.acked_count()).map(|index| recorder.acked(index).position.n)),
        }
    }
}

/// What a read-back has sent, and what the trial has recorded so far.
struct Outcome {
    calls: Vec<Call>,
    /// In the order of time.
    lines: Vec<ReadBack>,
    doubts: Vec<Doubt>,
    /// The request number of each acknowledged write.
    writes: Vec<u32>,
}

impl Outcome {
    /// The lines about the acknowledged write with this index.
    fn of(&self, write: usize) -> Vec<&ReadBack> {
        let lines = self.lines.iter().filter(|line| !line.control && line.streak == 0);
        Vec::from_iter(lines.filter(|line| line.n == u64::from(self.writes[write])))
    }

    /// What the lines of each write found, as in `gone? kept`. The question mark means provisional.
    fn stories(&self) -> Vec<String> {
        let word = |line: &&ReadBack| {
            let mark = if line.provisional { "?" } else { "" };
            format!("{:?}{mark}", line.found).to_lowercase()
        };
        let story = |write| Vec::from_iter(self.of(write).iter().map(word)).join(" ");
        (0..self.writes.len()).map(story).collect()
    }

    /// Whether a line counts the write as lost.
    fn is_lost(&self, write: usize) -> bool {
        (self.of(write).iter()).any(|line| line.found.is_miss() && !line.provisional)
    }

    fn read_times(&self, item: usize) -> Vec<u64> {
        Vec::from_iter(
            self.calls
                .iter()
                .filter(|call| call.reads(item))
                .map(|call| call.at),
        )
    }

    /// How many requests began with `text`.
    fn count(&self, text: &str) -> usize {
        let calls = self.calls.iter();
        calls.filter(|call| call.request.text.starts_with(text)).count()
    }

    fn control(&self) -> (Found, &str) {
        let line = self.lines.iter().find(|line| line.control).unwrap();
        (line.found, &line.detail)
    }

    /// Asserts that there is one doubt for each of `words`, which has them in its cause or remedy.
    #[track_caller]
    fn assert_doubts(&self, words: &[&str]) {
        assert_doubts(&self.doubts, words);
    }
}

#[track_caller]
fn assert_doubts(doubts: &[Doubt], words: &[&str]) {
    let says = |(doubt, words): (&Doubt, &&str)| doubt.cause.contains(words) || doubt.remedy.contains(words);
    let is_match = doubts.len() == words.len() && doubts.iter().zip(words).all(says);
    assert!(is_match, "expected {words:?}, got {doubts:#?}");
}
