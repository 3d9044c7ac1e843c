//! The simulated service of a [`Shape`]: it keeps notes, has the shape's defect, and knows what it has really lost.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};
use tally_checkers::CheckReport;
use tally_clients::{Exchange, Failure, Response, SendError, Sent};
use tally_load::{Pace, RequestPosition, Transport, WriteRequest, iterate};
use tally_trial::TrialError;

use super::{Check, Defect, Flow, ITERATIONS, Key, REFUSING_REDIRECT, Shape};
use crate::run::verdicts::apis::shop::DOWNTIME;
use crate::run::verdicts::apis::{fault, record};
use crate::run::verdicts::serve_in_turn;

const LATENCY: u64 = 20_000_000;

/// The lines and the colour of a note, if it exists.
type Content = Option<(Vec<String>, String)>;

#[derive(Debug)]
struct Note {
    key: String,
    is_of_load: bool,
    /// The session that created it.
    session: u64,
    real: Content,
    promised: Content,
    /// What it may also be, after a request without a response.
    possible: Option<Content>,
}

impl Note {
    /// How many more lines fit.
    const fn room(&self, lines: &[String]) -> usize {
        (if self.is_of_load { 5_usize } else { 3 }).saturating_sub(lines.len())
    }
}

#[derive(Debug, Default)]
struct State {
    /// Whether the client may have several requests under way.
    is_burst: bool,
    now: u64,
    /// That of the current request.
    session: u64,
    notes: Vec<Note>,
    /// The key of the note that each idempotency key has created.
    created: BTreeMap<String, String>,
    /// The index of the note of each change, and what it was before.
    journal: Vec<(usize, Content)>,
    /// How many requests the load has sent; none outside the load.
    load_requests: Option<u32>,
    reads: u32,
    crashed: Option<u64>,
    defect: Option<Defect>,
}

impl State {
    fn find(&self, key: &str) -> Option<usize> {
        (self.notes.iter()).rposition(|note| note.key == key && note.real.is_some())
    }

    fn filtered_page(&self, length: usize) -> Value {
        let notes = (0_u32..).zip(&self.notes);
        let mut live: Vec<_> = notes
            .filter_map(|(index, note)| Some((index, &note.real.as_ref()?.0)))
            .collect();
        live.sort_by_key(|(index, _)| index.wrapping_mul(0x9e37_79b9));
        let titles = live.iter().take(length).flat_map(|(_, lines)| *lines);
        let mut page = json!({ "items": titles.filter(|title| *title != "theirs").collect::<Vec<_>>() });
        if let Some((next, _)) = live.get(length) {
            page["cursor"] = json!(next);
        }
        page
    }

    fn is_dropping(&self) -> bool {
        self.defect == Some(Defect::StoresNothing)
            || (self.defect == Some(Defect::StoresNothingUnderLoad) && self.load_requests.is_some())
    }

    /// Adds a note without content, and returns its index.
    fn add(&mut self, key: &str, is_of_load: bool) -> usize {
        let live = self.notes.iter().filter(|note| note.real.is_some());
        let highest = live.filter_map(|note| note.key.parse::<u64>().ok()).max();
        self.notes.push(Note {
            key: if key == "-" {
                (highest.unwrap_or(0) + 1).to_string()
            } else {
                key.to_owned()
            },
            is_of_load,
            session: self.session,
            real: None,
            promised: None,
            possible: None,
        });
        self.notes.len() - 1
    }

    fn store(&mut self, index: usize, content: Content) {
        let before = std::mem::replace(&mut self.notes[index].real, content);
        self.journal.push((index, before));
    }

    fn crash(&mut self) {
        self.crashed = Some(self.now);
        match self.defect {
            Some(Defect::RollsBack(count)) => {
                for (index, before) in self
                    .journal
                    .split_off(self.journal.len().saturating_sub(count))
                    .into_iter()
                    .rev()
                {
                    self.notes[index].real = before;
                }
            }
            Some(Defect::AnswersAnything) => self.notes.iter_mut().for_each(|note| note.real = None),
            Some(Defect::Revives) => {
                for index in 0..self.notes.len() {
                    let mut states = self.journal.iter().filter(|(note, _)| *note == index);
                    let first = states.find_map(|(_, before)| before.clone());
                    let note = &self.notes[index];
                    if note.is_of_load && self.find(&note.key).is_none() {
                        self.notes[index].real = first;
                    }
                }
            }
            Some(Defect::KeepsLastLine) => {
                for (lines, _) in self.notes.iter_mut().filter_map(|note| note.real.as_mut()) {
                    lines.drain(..lines.len() - 1);
                }
            }
            _ => {}
        }
    }
}

fn acknowledgement(key: &str) -> Value {
    json!({ "ok": true, "result": "stored", "code": 0, "id": key })
}

pub(super) struct Notes<'a> {
    shape: &'a Shape,
    state: RefCell<State>,
}

impl<'a> Notes<'a> {
    pub(super) fn of(shape: &'a Shape) -> Self {
        let state = RefCell::default();
        Self { shape, state }
    }

    fn serve(&self, n: u64, request: &[u8]) -> Exchange {
        let state = &mut *self.state.borrow_mut();
        let mut sent = Sent::scheduled(n, state.now);
        (sent.sent_ns, sent.attempts) = (Some(state.now), 1);
        state.now += LATENCY;
        (sent.first_byte_ns, sent.last_byte_ns) = (state.now, state.now);
        if let Some((status, rest)) = self.check_session(state, str::from_utf8(request).unwrap()) {
            sent.status = status;
            let response = Response::parse(format!("HTTP/1.1 {status} X\r\n{rest}").as_bytes());
            return Exchange { sent, response };
        }
        let meets_crash = state.load_requests == Some(self.shape.crash);
        let is_victim = meets_crash && self.shape.has_victim;
        if meets_crash && !is_victim {
            state.crash();
            state.now += DOWNTIME;
            (sent.sent_ns, sent.first_byte_ns, sent.last_byte_ns) =
                (Some(state.now - LATENCY), state.now, state.now);
        }
        state.load_requests = state.load_requests.map(|count| count + 1);
        if self.shape.has_other_client && state.now.is_multiple_of(3 * LATENCY) {
            let index = state.add(
                if self.shape.key == Key::Serial {
                    "-"
                } else {
                    "theirs"
                },
                false,
            );
            state.store(index, Some((vec!["theirs".to_owned()], "red".to_owned())));
        }

        state.reads += u32::from(request.starts_with(b"GET"));
        let target = std::str::from_utf8(request).unwrap().split(' ').nth(1).unwrap();
        let is_refused = is_victim && self.shape.refuses_victim;
        let (status, mut body) = if is_refused {
            (429, json!({}))
        } else {
            self.respond(state, &target.split('/').skip(1).collect::<Vec<_>>(), is_victim)
        };
        if is_victim {
            state.crash();
            state.now += DOWNTIME;
        }
        if is_victim && !is_refused {
            (sent.error, sent.failure) = (Some(SendError::Unknown), Some(Failure::Reset));
            return Exchange { sent, response: None };
        }
        sent.status = status;
        let is_redirected =
            self.shape.refusal == Some(REFUSING_REDIRECT) && request.starts_with(b"POST") && status == 200;
        let trail = is_redirected.then(
            || match body.as_object_mut().unwrap().remove(REFUSING_REDIRECT.0) {
                Some(page) => vec![page.as_str().unwrap().to_owned()],
                None => vec![format!("/notes/view/{}", body["id"].as_str().unwrap())],
            },
        );
        let response = Response::parse(format!("HTTP/1.1 {status} X\r\n\r\n{body}").as_bytes());
        let response = response.map(|response| response.with_trail(trail));
        Exchange { sent, response }
    }

    /// The status and the rest of the response to a request for a token, or to a read that its session may not make. A token is the
    /// time at which it was issued.
    fn check_session(&self, state: &mut State, request: &str) -> Option<(u16, String)> {
        let (sessions, now) = (self.shape.sessions?, state.now);
        if request.starts_with("POST /token") {
            return Some(if sessions.is_cookie {
                (200, format!("Set-Cookie: sid=issued-{now}; Path=/\r\n\r\n"))
            } else {
                (200, format!("\r\nissued-{now}"))
            });
        }
        let issued: u64 = request.split_once("issued-")?.1.lines().next()?.parse().unwrap();
        state.session = issued;
        let note = request
            .split_once("/note/")
            .and_then(|(_, rest)| state.find(rest.split(' ').next()?));
        let is_foreign = note.is_some_and(|note| state.notes[note].session != issued);
        let is_hidden = now - issued > sessions.lifetime
            || (sessions.end_with_crash && state.crashed.is_some_and(|at| issued < at))
            || (sessions.are_private && is_foreign);
        (request.starts_with("GET") && is_hidden).then(|| (404, "\r\n{}".to_owned()))
    }

    fn respond(&self, state: &mut State, path: &[&str], is_victim: bool) -> (u16, Value) {
        let index = match (path, self.shape.check) {
            (["list" | "note", ..], _)
                if self.shape.has_busy_reads
                    && state.crashed.is_some()
                    && state.is_burst
                    && state.load_requests.is_none()
                    && state.reads.is_multiple_of(3) =>
            {
                return (200, json!({ "error": "too many queries" }));
            }
            (["list"], Check::Page(length, is_newest_first)) => {
                let notes = state.notes.iter().filter_map(|note| note.real.as_ref());
                let mut titles: Vec<_> = notes.flat_map(|(lines, _)| lines).collect();
                if is_newest_first {
                    titles.reverse();
                }
                titles.truncate(length);
                return (200, json!(titles));
            }
            (["list"], Check::FilteredPage(length)) => return (200, state.filtered_page(length)),
            (["note", key], Check::Echo(_)) => {
                return (200, json!({ "key": key, "exists": state.find(key).is_some() }));
            }
            (["note", key], _) => {
                return match state.find(key).and_then(|index| state.notes[index].real.as_ref()) {
                    Some((lines, _)) if matches!(self.shape.flow, Flow::Counts { .. }) => {
                        (200, json!({ "first": lines[0], "count": lines.len() }))
                    }
                    Some((lines, _)) if self.shape.flow == Flow::Fills => {
                        let room = state.find(key).map(|index| state.notes[index].room(lines));
                        (200, json!({ "first": lines[0], "room": room }))
                    }
                    Some((lines, colour)) => (200, json!({ "lines": lines, "colour": colour })),
                    None if state.defect == Some(Defect::AnswersAnything) && state.crashed.is_some() => {
                        (200, json!({ "page": "home" }))
                    }
                    None => (404, json!({})),
                };
            }
            (["create" | "update" | "delete", key, ..], _)
                if let Some((field, value)) = self.shape.refusal
                    && (path[0] != "create" || self.shape.flow == Flow::Nothing)
                    && state.load_requests.is_some_and(|count| self.shape.refuses(count)) =>
            {
                let mut reply = acknowledgement(key);
                reply[field] = serde_json::from_str(value).unwrap();
                return (200, reply);
            }
            (["create", once, ..], _) if self.shape.has_idempotency_keys => {
                if let Some(key) = state.created.get(*once) {
                    return (200, acknowledgement(key));
                }
                let index = state.add("-", state.load_requests.is_some());
                (state.created).insert((*once).to_owned(), state.notes[index].key.clone());
                index
            }
            (["create", key, ..], _) => state.add(key, state.load_requests.is_some()),
            // A note that a crash between two steps has lost is not there to be changed.
            _ if state.find(path[1]).is_none() && state.crashed.is_some() && !state.is_dropping() => {
                return (404, json!({}));
            }
            _ => match state
                .notes
                .iter()
                .rposition(|note| note.key == path[1] && note.promised.is_some())
            {
                Some(index) => index,
                None => return (404, json!({})),
            },
        };
        self.change(state, index, path, is_victim)
    }

    /// Applies a write to the note with this `index`.
    fn change(&self, state: &mut State, index: usize, path: &[&str], is_victim: bool) -> (u16, Value) {
        let note = &mut state.notes[index];
        let mut content = match path {
            [route, _, title, colour] => {
                let old = note
                    .promised
                    .iter()
                    .filter(|_| *route == "append")
                    .flat_map(|(lines, _)| lines.clone());
                Some((old.chain([(*title).to_owned()]).collect(), (*colour).to_owned()))
            }
            ["remove", _, title] => note.promised.clone().map(|(mut lines, colour)| {
                lines.retain(|line| line != title);
                (lines, colour)
            }),
            _ => None,
        };
        if is_victim {
            note.possible = Some(content.clone());
        } else {
            note.promised.clone_from(&content);
        }
        let key = note.key.clone();
        let mut reply = acknowledgement(&key);
        if self.shape.flow == Flow::Fills {
            reply["room"] = json!(content.as_ref().map(|(lines, _)| note.room(lines)));
        }
        if let (Some(Defect::RemovesMore { takes_note }), "remove", Some(_)) =
            (state.defect, path[0], state.load_requests)
        {
            content = content
                .filter(|_| !takes_note)
                .map(|(lines, colour)| (lines[..1].to_vec(), colour));
        }
        if let (Some(Defect::Garbles(garbled)), Some((lines, colour))) = (state.defect, &mut content)
            && colour == garbled
        {
            *lines = vec!["garbage".to_owned()];
        }
        if !state.is_dropping() {
            // A note replaces that of an earlier run with the same key.
            if let Some(older) = state.find(&key).filter(|older| *older != index) {
                state.store(older, None);
            }
            state.store(index, content);
        }
        (200, reply)
    }

    /// Runs the experiment as the trial with this `tag`.
    pub(super) fn run(&self, tag: &str, defect: Option<Defect>) -> CheckReport {
        let State {
            mut notes, created, ..
        } = self.state.take();
        for note in &mut notes {
            note.is_of_load = false;
        }
        self.state.replace(State {
            notes,
            created,
            defect,
            ..State::default()
        });
        record((&self.shape.text(), tag), self, |reader, plan, writer| {
            if reader.rehearse(plan.phases.drain).unwrap().is_some() {
                return;
            }
            self.state.borrow_mut().load_requests = Some(0);
            let mut n = 0;
            for ordinal in 0..ITERATIONS {
                let position = RequestPosition { load: 0, ordinal, n };
                n = iterate(reader.loads, position, reader.recorder, &mut |n, bytes| {
                    self.serve(n.into(), bytes)
                });
            }
            self.state.borrow_mut().load_requests = None;
            let faults = &[fault("kill", self.state.borrow().crashed.unwrap())];
            writer.write(|writer| writer.fault(&faults[0]));
            let reader = tally_load::Reader { faults, ..reader };
            reader.read_all(plan.default_deadline(), &|_, _| {}).unwrap();
        })
    }

    pub(super) fn is_harmed(&self) -> bool {
        let state = self.state.borrow();
        let mut of_load = state.notes.iter().filter(|note| note.is_of_load);
        of_load.any(|note| note.real != note.promised && note.possible.as_ref() != Some(&note.real))
    }
}

impl Transport for Notes<'_> {
    fn now(&self) -> u64 {
        self.state.borrow().now
    }

    fn sleep(&self, duration: Duration, _stop: &dyn Fn() -> bool) {
        // Whole requests, so that the other client keeps its pace.
        self.state.borrow_mut().now += (duration.as_nanos() as u64).next_multiple_of(LATENCY);
    }

    fn send(
        &self,
        count: usize,
        write: &WriteRequest<'_>,
        pace: Pace,
        on_response: &mut dyn FnMut(&Exchange),
        stop: &dyn Fn() -> bool,
    ) -> Result<(), TrialError> {
        self.state.borrow_mut().is_burst = pace.readers > 1;
        serve_in_turn((count, write), on_response, stop, |n, bytes| self.serve(n, bytes));
        Ok(())
    }
}
