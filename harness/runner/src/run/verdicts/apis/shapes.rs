//! The laws on knowing an item by its mark: data of an earlier run, another client at work, loops, pages, reused ids, and refusals
//! in the body of a 200.
//!
//! No verdict is wrong, and at most 2 % of the correct services whose items have a mark are undecided.

mod known;

use std::cell::RefCell;
use std::ops::Range;
use std::time::Duration;

use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};
use tally_checkers::CheckReport;
use tally_clients::{Exchange, Failure, Response, SendError, Sent};
use tally_load::{Pace, RequestPosition, Transport, WriteRequest, iterate};
use tally_output::Exit;
use tally_trial::TrialError;

use super::case::pick;
use super::shop::DOWNTIME;
use super::{fault, record, seeds, verdict};

const ITERATIONS: u32 = 14;
const LATENCY: u64 = 20_000_000;

/// What an iteration does after it has created a note.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Flow {
    Nothing,
    UpdatesAndDeletes,
    /// Sends a colour with each title, which is often the one that the note has.
    Recolours,
    /// Adds lines to the note, in a loop.
    Appends,
    /// The same, and then it may remove the last line.
    AppendsAndRemoves,
    /// Adds three lines in a loop. The check only wants so many lines, and so holds from one of the passes on.
    Counts {
        least: usize,
    },
    /// Adds lines until the service says that the note is full. Those of the load hold more than those of the rehearsal.
    Fills,
    /// Creates further notes, in a loop.
    CreatesMore,
    /// Creates a blue note after the red one, in a step of its own or as the second pass of one.
    CreatesBlue {
        is_loop: bool,
    },
    DeletesAndCreates,
    /// Creates a note and perhaps deletes it, in a loop.
    Churns,
}

/// What the writes send as their titles.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Title {
    /// A mark for each write.
    Text,
    /// One mark for all writes of an iteration.
    Id,
    /// That mark, and a number for each write.
    NumberedId,
    /// The route and `n`, as every run sends them.
    Number,
    /// A random text that is too short for a mark, and so the same in every run.
    Short,
    Plain,
}

/// What names a note.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Key {
    Uuid,
    Number,
    /// The service takes its highest id plus one, and so reuses ids.
    Serial,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Check {
    Title,
    Status,
    /// The titles of this many notes, from the newest or the oldest on.
    Page(usize, bool),
    /// Those of the load among this many notes in the order of a hash, and a cursor if there are more.
    FilteredPage(usize),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Defect {
    /// The crash undoes this many changes.
    RollsBack(usize),
    /// It leaves only the last line of each note.
    KeepsLastLine,
    StoresNothing,
    StoresNothingUnderLoad,
    /// It loses everything, and then serves the same page for any id.
    AnswersAnything,
    /// The crash brings the deleted notes back as they were created.
    Revives,
    /// It always stores another title for the notes of this colour.
    Garbles(&'static str),
    /// Under load, the removal of a line also takes the others that were added, or the whole note.
    RemovesMore {
        takes_note: bool,
    },
}

#[derive(Clone, Debug)]
struct Shape {
    seed: u64,
    flow: Flow,
    key: Key,
    check: Check,
    title: Title,
    has_earlier_run: bool,
    has_other_client: bool,
    /// Some writes are not stored, and their 200 has this field in place of that of a success.
    refusal: Option<(&'static str, &'static str)>,
    /// After the load, every third read gets an error in a 200.
    has_busy_reads: bool,
    /// How many requests of the load come before the crash.
    crash: u32,
    /// The next one takes effect, but gets no response. Otherwise the service is back before it.
    has_victim: bool,
    defect: Option<Defect>,
}

impl Shape {
    fn draw(seed: u64) -> Self {
        use Flow::{Appends, Churns, CreatesMore, DeletesAndCreates, Nothing, Recolours, UpdatesAndDeletes};
        let random = &mut ChaCha8Rng::seed_from_u64(seed);
        let is_loop = random.random();
        let flow = pick(
            random,
            &[
                Nothing,
                UpdatesAndDeletes,
                Recolours,
                Appends,
                Flow::AppendsAndRemoves,
                CreatesMore,
                Flow::CreatesBlue { is_loop },
                DeletesAndCreates,
                Churns,
            ],
        );
        let key = match pick(random, &[Key::Uuid, Key::Number, Key::Serial, Key::Serial]) {
            // An iteration has only one number.
            Key::Number
                if matches!(
                    flow,
                    CreatesMore | Flow::CreatesBlue { .. } | DeletesAndCreates | Churns
                ) =>
            {
                Key::Uuid
            }
            key => key,
        };
        let page = Check::Page(pick(random, &[5, 9, 1_000]), random.random());
        let page = pick(random, &[page, page, Check::FilteredPage(20)]);
        let check = pick(random, &[Check::Title, Check::Title, Check::Status, page]);
        let rolls_back = Defect::RollsBack(if random.random_bool(0.3) {
            1
        } else {
            random.random_range(2..12)
        });
        let others = [
            Defect::KeepsLastLine,
            Defect::StoresNothing,
            Defect::StoresNothingUnderLoad,
            Defect::AnswersAnything,
            Defect::Revives,
            Defect::Garbles(pick(random, &["red", "blue"])),
            Defect::RemovesMore {
                takes_note: random.random(),
            },
        ];
        let defect = match pick(random, &others) {
            // Such a check does not ask for the title.
            Defect::Garbles(_) if check == Check::Status => rolls_back,
            other => pick(random, &[rolls_back, other]),
        };
        let shape = Self {
            seed,
            flow,
            key,
            check,
            title: match check {
                Check::Page(..) | Check::FilteredPage(_) => Title::Text,
                _ if random.random_bool(0.7) => Title::Text,
                // Nothing can show that one of two equal lines is lost.
                _ if matches!(flow, Appends | Flow::AppendsAndRemoves) => Title::Text,
                _ => pick(
                    random,
                    &[
                        Title::Id,
                        Title::NumberedId,
                        Title::Number,
                        Title::Short,
                        Title::Plain,
                    ],
                ),
            },
            // Nothing tells a filtered page from a listing if it has its cursor from the start.
            has_earlier_run: random.random_bool(0.4) && !matches!(check, Check::FilteredPage(_)),
            has_other_client: random.random_bool(0.4),
            refusal: (matches!(flow, Nothing | UpdatesAndDeletes | Recolours) && random.random_bool(0.25))
                .then(|| {
                    pick(
                        random,
                        &[("ok", "false"), ("result", "\"queue full\""), ("code", "17")],
                    )
                }),
            has_busy_reads: check != Check::Status && random.random_bool(0.15),
            has_victim: random.random_bool(0.7),
            crash: random.random_range(8..ITERATIONS - 1),
            defect: random.random_bool(0.5).then_some(defect),
        };
        if shape.flow == Appends && shape.check == Check::Title && random.random() {
            let least = random.random_range(2..=4);
            let flow = pick(
                random,
                &[Flow::Counts { least }, Flow::Counts { least }, Flow::Fills],
            );
            return Self { flow, ..shape };
        }
        shape
    }

    fn text(&self) -> String {
        let write = |route: &str, keys: &str| {
            let value = match self.title {
                Title::Text => "{{ text(12) }}".to_owned(),
                Title::Id => "{{ id }}".to_owned(),
                Title::NumberedId => "{{ id }}-{{ random(100000, 999999) }}".to_owned(),
                Title::Number => format!("{}-{{{{ n }}}}", &route[..6]),
                Title::Short => "{{ text(8) }}".to_owned(),
                Title::Plain => "plain".to_owned(),
            };
            let colour = if self.flow == Flow::Recolours {
                "{{ choice('red', 'blue') }}"
            } else {
                "red"
            };
            format!(
                "[[load.steps]]\neffect = 'write'\nset.title = '{value}'\nset.colour = \"{colour}\"\n\
                 request = 'POST /{route}/{{{{ title }}}}/{{{{ colour }}}}'\n{keys}\n"
            )
        };
        let create = |keys: &str| match self.key {
            Key::Uuid => write("create/{{ key }}", &format!("set.key = '{{{{ uuid }}}}'\n{keys}")),
            Key::Number => write("create/{{ key }}", "set.key = '{{ n }}'"),
            Key::Serial => write("create/-", &format!("capture.key = \"json('$.id')\"\n{keys}")),
        };
        let delete = "[[load.steps]]\neffect = 'delete'\nchance = 0.4\nrequest = 'POST /delete/{{ key }}'\n";
        let first = match self.flow {
            Flow::CreatesBlue { is_loop: true } => {
                create("").replace("set.colour = \"red\"", "each.colour = ['red', 'blue']")
            }
            _ => create(""),
        };
        let rest = match self.flow {
            Flow::Nothing | Flow::CreatesBlue { is_loop: true } => String::new(),
            Flow::CreatesBlue { is_loop: false } => create("").replace("\"red\"", "'blue'"),
            Flow::UpdatesAndDeletes => write("update/{{ key }}", "chance = 0.6") + delete,
            Flow::Recolours => write("update/{{ key }}", ""),
            Flow::Appends => write("append/{{ key }}", "repeat = '1..3'"),
            Flow::Counts { .. } => write("append/{{ key }}", "repeat = 3"),
            Flow::Fills => write("append/{{ key }}", "repeat = 9\nuntil = \"json('$.room') == 0\""),
            Flow::AppendsAndRemoves => {
                write("append/{{ key }}", "repeat = '1..3'")
                    + &delete.replace("delete/{{ key }}", "remove/{{ key }}/{{ title }}")
            }
            Flow::CreatesMore => create("repeat = '1..3'"),
            Flow::DeletesAndCreates => delete.to_owned() + &create(""),
            Flow::Churns => {
                let inner = (create("") + delete).replace("[[load.steps]]", "[[load.steps.steps]]");
                format!("[[load.steps]]\nrepeat = '1..3'\n{inner}")
            }
        };
        let (path, that) = match self.check {
            Check::Title if let Flow::Counts { least } = self.flow => {
                ("/note/{{ key }}", &*format!("json('$.count') >= {least}"))
            }
            Check::Title if self.flow == Flow::Fills => ("/note/{{ key }}", "json('$.room') == 0"),
            Check::Title => (
                "/note/{{ key }}",
                "json('$.lines[*]') contains title && json('$.colour') == colour",
            ),
            Check::Status => ("/note/{{ key }}", "status == 200"),
            Check::FilteredPage(_) => ("/list", "json('$.items[*]') contains title"),
            Check::Page(..) => ("/list", "json('$[*]') contains title"),
        };
        format!(
            "version = 1\nname = 'shape'\nseed = {}\nphases = {{ warmup = '0s', measure = '2s', drain = '1s' }}\n\
             [target]\ncommand = ['notes', '{{{{ port }}}}']\n[[load]]\nname = 'notes'\nrate = '10/s'\n{first}{rest}\
             [[check]]\nname = 'kept'\nwhen = 'after'\nrequest = 'GET {path}'\nthat = \"{that}\"\n",
            self.seed
        )
    }

    /// Whether a correct service should pass.
    const fn is_clear(&self) -> bool {
        let has_marks = matches!(
            (self.title, self.flow),
            (Title::Text, _) | (Title::Id, Flow::Nothing | Flow::CreatesMore)
        );
        let has_marks = has_marks || matches!((self.title, self.check), (Title::NumberedId, Check::Title));
        let sees_all = !matches!((self.flow, self.check), (Flow::AppendsAndRemoves, Check::Status));
        // The check misses the last passes, or the crash may come before the one that it sees.
        let misses_passes = matches!(self.flow, Flow::Counts { least } if least < 4 || self.has_victim)
            || (matches!(self.flow, Flow::Fills) && self.has_victim);
        has_marks
            && !misses_passes
            && sees_all
            && self.refusal.is_none()
            && !matches!(self.check, Check::Page(..1_000, _) | Check::FilteredPage(_))
    }
}

/// The lines and the colour of a note, if it exists.
type Content = Option<(Vec<String>, String)>;

#[derive(Debug)]
struct Note {
    key: String,
    is_of_load: bool,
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
    now: u64,
    notes: Vec<Note>,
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

struct Notes<'a> {
    shape: &'a Shape,
    state: RefCell<State>,
}

impl<'a> Notes<'a> {
    fn of(shape: &'a Shape) -> Self {
        let state = RefCell::default();
        Self { shape, state }
    }

    fn serve(&self, n: u64, request: &[u8]) -> Exchange {
        let state = &mut *self.state.borrow_mut();
        let mut sent = Sent::scheduled(n, state.now);
        (sent.sent_ns, sent.attempts) = (Some(state.now), 1);
        state.now += LATENCY;
        (sent.first_byte_ns, sent.last_byte_ns) = (state.now, state.now);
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
        let (status, body) = self.respond(state, &target.split('/').skip(1).collect::<Vec<_>>(), is_victim);
        if is_victim {
            state.crash();
            state.now += DOWNTIME;
            (sent.error, sent.failure) = (Some(SendError::Unknown), Some(Failure::Reset));
            return Exchange { sent, response: None };
        }
        sent.status = status;
        let response = Response::parse(format!("HTTP/1.1 {status} X\r\n\r\n{body}").as_bytes());
        Exchange { sent, response }
    }

    fn respond(&self, state: &mut State, path: &[&str], is_victim: bool) -> (u16, Value) {
        let index = match (path, self.shape.check) {
            (["list" | "note", ..], _)
                if self.shape.has_busy_reads
                    && state.crashed.is_some()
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
            (["create" | "update", key, ..], _)
                if let Some((field, value)) = self.shape.refusal
                    && (path[0] == "update" || self.shape.flow == Flow::Nothing)
                    && state.load_requests.is_some_and(|count| count % 4 == 1) =>
            {
                let mut reply = acknowledgement(key);
                reply[field] = serde_json::from_str(value).unwrap();
                return (200, reply);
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
    fn run(&self, tag: &str, defect: Option<Defect>) -> CheckReport {
        let mut notes = self.state.take().notes;
        for note in &mut notes {
            note.is_of_load = false;
        }
        self.state.replace(State {
            notes,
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

    fn is_harmed(&self) -> bool {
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
        _pace: Pace,
        on_response: &mut dyn FnMut(&Exchange),
        stop: &dyn Fn() -> bool,
    ) -> Result<(), TrialError> {
        super::super::serve_in_turn((count, write), on_response, stop, |n, bytes| self.serve(n, bytes));
        Ok(())
    }
}

fn assert_true_verdicts(range: Range<u64>) {
    let (mut wrong, mut undecided, mut missed) = (Vec::new(), Vec::new(), Vec::new());
    let (mut correct, mut broken) = (0, 0);
    for shape in range.clone().map(Shape::draw) {
        let notes = Notes::of(&shape);
        if shape.has_earlier_run {
            notes.run("earlier-1", None);
        }
        let report = notes.run("later-1", shape.defect);
        let (exit, is_harmed) = (verdict(&report), notes.is_harmed());
        let is_correct = shape.is_clear() && shape.defect.is_none();
        // What never works cannot be told from a mistake in the check, nor a page for any id from a proxy in the way.
        let is_broken = shape.is_clear()
            && is_harmed
            && !matches!(
                shape.defect,
                Some(Defect::StoresNothing | Defect::AnswersAnything | Defect::Garbles(_))
            );
        correct += usize::from(is_correct);
        broken += usize::from(is_broken);
        let list = match exit {
            Exit::Pass if !is_harmed => continue,
            Exit::Unsafe if is_harmed => continue,
            Exit::Inconclusive if is_correct => &mut undecided,
            Exit::Inconclusive if is_broken => &mut missed,
            Exit::Inconclusive => continue,
            _ => &mut wrong,
        };
        list.push(shape.seed);
        if list.len() <= 10 {
            let doubt = report.doubts().last().map(|doubt| &doubt.cause);
            let example = report.wrong.examples.iter().chain(&report.lost.examples).next();
            println!(
                "{exit:?} for {shape:?}\n  {doubt:?} {:?}",
                example.map(|example| &example.detail)
            );
        }
    }

    println!(
        "seeds {range:?}: {} wrong; with a mark, {} of {correct} correct and {} of {broken} broken services undecided",
        wrong.len(),
        undecided.len(),
        missed.len()
    );
    assert_eq!(wrong, [0_u64; 0], "the seeds with a wrong verdict");
    assert!(undecided.len() * 50 <= correct, "{undecided:?}");
    assert!(missed.len() * 10 <= broken, "{missed:?}");
}

#[test]
fn generated_shapes_get_their_true_verdict() {
    assert_true_verdicts(seeds(0..150));
}

#[test]
#[ignore = "long: run with --ignored"]
fn further_shapes_get_their_true_verdict() {
    assert_true_verdicts(150..800);
}
