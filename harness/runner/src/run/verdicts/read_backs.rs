//! Each form of read-back against each defect of a simulated store.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tally_checkers::Registry;
use tally_clients::{Exchange, Failure, Response, SendError, Sent};
use tally_config::Format;
use tally_load::{Pace, Reader, RequestPosition, Transport, WriteRequest, complete, iterate};
use tally_output::Exit;
use tally_trial::TrialError;

use super::trial;

const MILLISECOND: u64 = 1_000_000;
const CAPTURING_WRITE: &str =
    "steps = [{ effect = 'write', request = 'PUT /{{ id }}', capture.v = \"json('$.id')\" }]";

/// How the experiment checks its writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Form {
    Status,
    Value,
    Count,
    Captured,
    /// Any node of a cluster.
    AnyNode,
    AllNodes,
    RedisStatus,
    Sql,
    Scenario,
}

/// How the simulated store behaves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Subject {
    Correct,
    /// Correct, with a crash.
    Durable,
    /// Correct; its second node is half a second behind.
    Eventual,
    /// The same, and all writes store one value.
    EventualAndAlike,
    Forgets,
    /// Forgets, and gives the ids of the lost items to new ones.
    ReusesIds,
    /// Correct; the id of an item is the key in the request.
    Upserts,
    /// The tenth write takes the id and the place of the ninth.
    Replaces,
    Duplicates,
    Reorders,
    GrantsEverything,
    RefusesEverything,
    Diverges,
    Stalls,
    /// One read in so many reaches a replica that gets no write.
    HasEmptyReplica(u32),
    /// One read in so many returns the value of another item.
    MixesUp(u32),
    /// A single read returns a value that nobody wrote.
    GarblesOnce,
    /// It keeps every write, but reads that overlap get the reply to a later one.
    CrossesReplies {
        answers_lone_reads: bool,
    },
    /// Correct; writes become visible at the next refresh of an index, which comes after 1 s and then every 12 s.
    Refreshes,
}

impl Form {
    fn text(self, subject: Subject, rate: u64, millis: u64, seed: u64) -> String {
        let put = "request = 'PUT /{{ id }}'";
        let get = "GET /{{ id }}";
        let value = "that = \"json('$.value') == n\"";
        let (protocol, write, read, that) = match self {
            Self::Status => ("", put, get, "that = 'status == 200'"),
            Self::Value | Self::AnyNode => ("", put, get, value),
            Self::AllNodes => ("", put, get, "that = \"json('$.value') == n\"\nnodes = 'all'"),
            Self::Count => (
                "",
                put,
                get,
                "that = 'status == 200'\ncount = \"json('$.copies')\"",
            ),
            Self::Captured => ("", CAPTURING_WRITE, "GET /case-{{ v }}", value),
            Self::RedisStatus => (
                "protocol = 'redis'",
                "request = 'SET {{ id }} x'",
                "GET {{ id }}",
                "that = \"status == 'OK'\"",
            ),
            Self::Sql => (
                "protocol = 'postgres'",
                "request = 'INSERT INTO t VALUES ({{ id }})'",
                "SELECT v FROM t WHERE k = {{ id }}",
                value,
            ),
            Self::Scenario => (
                "",
                "steps = [{ effect = 'write', request = 'PUT /{{ id }}', capture.v = \"json('$.id')\" },\n\
                 { effect = 'write', request = 'PUT /{{ id }}', capture.v = \"json('$.id')\" }]",
                get,
                "that = \"json('$.value') == v\"",
            ),
        };

        let count = if matches!(self, Self::AnyNode | Self::AllNodes) {
            "count = 2"
        } else {
            ""
        };
        let mut text = format!(
            "version = 1\nname = 'case'\nseed = {seed}\nphases.measure = '{millis}ms'\n\
             [[program]]\nname = 'store'\n{count}\ncommand = ['store', '{{{{ port }}}}', '{{{{ folder }}}}']\n[target]\nprogram = 'store'\n{protocol}\n\
             [[load]]\nname = 'write'\nrate = '{rate}/s'\n{write}\n"
        );

        text += &format!("[[check]]\nname = 'kept'\nwhen = 'after'\nrequest = '{read}'\n{that}\n");

        text + &if matches!(subject, Subject::Durable | Subject::Forgets | Subject::ReusesIds) {
            format!(
                "[[fault]]\nname = 'crash'\nkind = 'kill'\nat = '{}ms'\nfor = '100ms'\n[[expect]]\nthat = 'wrong == 0'\n",
                millis / 2
            )
        } else {
            "[[expect]]\nthat = 'success_rate >= 99%'\n".to_owned()
        }
    }

    /// Whether this form of check applies to a store that behaves like `subject`.
    fn shows(self, subject: Subject) -> bool {
        match subject {
            Subject::Duplicates => self == Self::Count,
            Subject::Reorders => self == Self::Scenario,
            _ => true,
        }
    }
}

/// Two nodes, which a request reaches at random.
struct Store {
    form: Form,
    subject: Subject,
    /// When it crashes or stalls.
    middle: u64,
    now: Cell<u64>,
    random: RefCell<ChaCha8Rng>,
    has_garbled: Cell<bool>,
    /// By key: the time, node and number of each write. The number is its value.
    writes: RefCell<BTreeMap<u64, Vec<(u64, u16, u64)>>>,
}

impl Store {
    fn new(form: Form, subject: Subject, millis: u64, seed: u64) -> Self {
        Self {
            form,
            subject,
            middle: millis / 2 * MILLISECOND,
            now: Cell::new(0),
            random: RefCell::new(ChaCha8Rng::seed_from_u64(seed)),
            has_garbled: Cell::new(false),
            writes: RefCell::default(),
        }
    }

    fn value(&self, key: u64, node: u16) -> Option<u64> {
        let (writes, now) = (self.writes.borrow(), self.now.get());
        let is_visible = |(at, writer, _): &&(u64, u16, u64)| match self.subject {
            Subject::Forgets => now < self.middle || *at > self.middle,
            Subject::Diverges => *writer == node,
            Subject::Eventual | Subject::EventualAndAlike => node == 0 || at + 500 * MILLISECOND <= now,
            Subject::Refreshes => {
                let interval = 12_000 * MILLISECOND;
                (at + 11_000 * MILLISECOND) / interval < (now + 11_000 * MILLISECOND) / interval
            }
            _ => true,
        };
        let values: Vec<u64> = writes
            .get(&key)
            .into_iter()
            .flatten()
            .filter(is_visible)
            .map(|write| write.2)
            .collect();
        match (self.subject, &values[..]) {
            // The first item is sound, so that the check is seen to work.
            _ if key == 0 => values.last().copied(),
            // It takes a load to reorder writes, and only a rehearsal has such numbers.
            (Subject::Reorders, _) if key > 1 << 30 => values.last().copied(),
            (Subject::GrantsEverything, _) => Some(1 << 40),
            (Subject::HasEmptyReplica(reads), _) if self.random.borrow_mut().random_ratio(1, reads) => None,
            (Subject::MixesUp(reads), [_, ..]) if self.random.borrow_mut().random_ratio(1, reads) => {
                Some(1 << 40)
            }
            (Subject::GarblesOnce, [_, ..]) if key < 1 << 30 && !self.has_garbled.replace(true) => {
                Some(1 << 40)
            }
            // Every second write is overtaken by the one before it, or by a second copy of that.
            (Subject::Reorders | Subject::Duplicates, [.., older, _]) if values.len().is_multiple_of(2) => {
                Some(*older)
            }
            _ => values.last().copied(),
        }
    }

    fn serve(&self, n: u64, bytes: &[u8], node: Option<u16>) -> Exchange {
        let text = String::from_utf8_lossy(bytes);
        let digits = text
            .split_once("case-")
            .unwrap()
            .1
            .split(|c: char| !c.is_ascii_digit())
            .next();
        let key: u64 = digits.unwrap().parse().unwrap();

        let now = self.now.get();
        let node = node.unwrap_or_else(|| self.random.borrow_mut().random_range(0..2));
        let mut sent = Sent::scheduled(n, now);
        self.now.set(now + MILLISECOND / 10);
        (sent.sent_ns, sent.attempts) = (Some(now), 1);
        (sent.first_byte_ns, sent.last_byte_ns) = (self.now.get(), self.now.get());
        sent.node = matches!(self.form, Form::AnyNode | Form::AllNodes).then_some(node);

        let is_down = match self.subject {
            Subject::Durable | Subject::Forgets | Subject::ReusesIds => {
                (self.middle..self.middle + 100 * MILLISECOND).contains(&now)
            }
            subject => subject == Subject::Stalls && now >= self.middle,
        };
        if is_down {
            (sent.error, sent.failure) = (Some(SendError::Unknown), Some(Failure::Timeout));
            return Exchange { sent, response: None };
        }

        let copies = 1 + u8::from(self.subject == Subject::Duplicates && key > 0);
        let (status, body) = if self.subject == Subject::RefusesEverything {
            (503, "\"busy\"".to_owned())
        } else if ["PUT", "SET", "INSERT"].iter().any(|verb| text.contains(verb)) {
            let n = match (self.subject, self.form) {
                (Subject::EventualAndAlike, _) => 0,
                // The requests of a rehearsal all have the index 0.
                (_, Form::Scenario) => self.writes.borrow().values().flatten().count() as u64,
                _ => n,
            };
            let key = match self.subject {
                Subject::Replaces => n - u64::from(n == 9),
                _ => key,
            };
            self.writes
                .borrow_mut()
                .entry(key)
                .or_default()
                .push((now, node, n));
            let writes = self.writes.borrow();
            let since_crash = || {
                writes
                    .values()
                    .flatten()
                    .filter(|write| write.0 > self.middle)
                    .count() as u64
            };
            let id = match self.subject {
                Subject::ReusesIds if now > self.middle => since_crash(),
                Subject::Upserts | Subject::Replaces => key,
                _ => n,
            };
            (200, format!(r#"{{"id": {id}}}"#))
        } else {
            match (self.value(key, node), self.form) {
                (Some(value), _) if matches!(self.subject, Subject::CrossesReplies { .. }) => {
                    let path = text.split(' ').nth(1).unwrap();
                    (200, format!(r#"{{"value": {value}, "path": "{path}"}}"#))
                }
                (Some(value), _) => (200, format!(r#"{{"value": {value}, "copies": {copies}}}"#)),
                (None, Form::RedisStatus) => (200, "null".to_owned()),
                (None, Form::Sql) => (200, r#"{"rows":[],"value":null,"count":0}"#.to_owned()),
                (None, _) => (404, String::new()),
            }
        };

        sent.status = status;
        let response = Response::parse(format!("HTTP/1.1 {status} X\r\n\r\n{body}").as_bytes());
        Exchange { sent, response }
    }
}

impl Transport for Store {
    fn now(&self) -> u64 {
        self.now.get()
    }

    fn sleep(&self, duration: Duration, _stop: &dyn Fn() -> bool) {
        self.now.set(self.now() + duration.as_nanos() as u64);
    }

    fn send(
        &self,
        count: usize,
        write: &WriteRequest<'_>,
        pace: Pace,
        on_response: &mut dyn FnMut(&Exchange),
        stop: &dyn Fn() -> bool,
    ) -> Result<(), TrialError> {
        let offset = match self.subject {
            // As when the run is interrupted.
            Subject::CrossesReplies { answers_lone_reads } if count == 1 && !answers_lone_reads => {
                return Ok(());
            }
            Subject::CrossesReplies { .. } => 2,
            _ => 0,
        };
        let write = |index: usize, bytes: &mut Vec<u8>| write((index + offset).min(count - 1), bytes);
        super::serve_in_turn((count, &write), on_response, stop, |n, bytes| {
            self.serve(n, bytes, pace.node)
        });
        Ok(())
    }
}

fn verdict(format: &Format, text: &str, store: &Store) -> Exit {
    let judgement = trial(&Registry::default(), format, text, store, |_, plan, reader| {
        let Reader { loads, recorder, .. } = reader;
        if store.subject == Subject::Refreshes {
            assert_eq!(reader.rehearse(plan.phases.drain).unwrap(), None);
            store.now.set(0);
        }
        let (mut ordinals, mut next) = ([0; 2], 0);
        for request in plan.schedule.iter() {
            let ordinal = &mut ordinals[request.load as usize];
            let position = RequestPosition {
                load: request.load as u16,
                ordinal: *ordinal,
                n: next,
            };
            *ordinal += 1;
            store.now.set(store.now().max(request.due));
            if matches!(store.form, Form::Scenario | Form::Captured) {
                next = iterate(loads, position, recorder, &mut |n, bytes| {
                    store.serve(n.into(), bytes, None)
                });
                continue;
            }
            let mut bytes = Vec::new();
            loads.write(position, &mut bytes);
            let record = complete(loads, position, &store.serve(next.into(), &bytes, None));
            recorder.request(position, record);
            next += 1;
        }
        Vec::new()
    });
    judgement.exit()
}

/// The verdict on each of `subjects` in every form, at every rate, with several seeds.
fn matrix(subjects: &[Subject]) -> Vec<(Exit, Form, Subject, u64)> {
    use Form::{AllNodes, AnyNode, Captured, Count, RedisStatus, Scenario, Sql, Status, Value};
    let format = tally_faults::format().clone().with_schemes(tally_load::schemes());
    let mut verdicts = Vec::new();
    for form in [
        Status,
        Value,
        Count,
        Captured,
        AnyNode,
        AllNodes,
        RedisStatus,
        Sql,
        Scenario,
    ] {
        for &subject in subjects.iter().filter(|subject| form.shows(**subject)) {
            for (seed, (rate, millis)) in (1..).zip([(2, 10_000), (2, 10_000), (20, 1_000), (200, 400)]) {
                let store = Store::new(form, subject, millis, seed);
                let text = form.text(subject, rate, millis, seed);
                verdicts.push((verdict(&format, &text, &store), form, subject, rate));
            }
        }
    }
    verdicts
}

#[test]
fn no_broken_store_passes() {
    use Subject::{Diverges, Duplicates, Forgets, GrantsEverything, RefusesEverything, Reorders, Stalls};
    let all = matrix(&[
        Forgets,
        Duplicates,
        Reorders,
        GrantsEverything,
        RefusesEverything,
        Diverges,
        Stalls,
    ]);
    let others: Vec<_> = all
        .iter()
        .filter(|case| !matches!(case.0, Exit::Unsafe | Exit::Fail))
        .collect();
    println!("{} of {} are not violated: {others:?}", others.len(), all.len());
    assert!(
        others.iter().all(|case| case.0 == Exit::Inconclusive),
        "{others:?}"
    );
    // A check that compares no value cannot tell a store that claims every id from its own blindness.
    let is_blind = |form, subject| {
        subject == GrantsEverything && matches!(form, Form::Status | Form::Count | Form::RedisStatus)
    };
    let undecided = others.iter().filter(|case| !is_blind(case.1, case.2)).count();
    assert!(undecided * 20 <= all.len(), "{others:?}");
}

#[test]
fn no_correct_store_is_accused() {
    let all = matrix(&[Subject::Correct, Subject::Durable, Subject::Eventual]);
    let others: Vec<_> = all.iter().filter(|case| case.0 != Exit::Pass).collect();
    println!("{} of {} do not pass: {others:?}", others.len(), all.len());
    assert!(
        others.iter().all(|case| case.0 == Exit::Inconclusive),
        "{others:?}"
    );
    assert!(others.len() * 20 <= all.len(), "{others:?}");
}

#[test]
fn reads_that_sometimes_miss_are_not_taken_for_lateness() {
    for subject in [
        Subject::HasEmptyReplica(5),
        Subject::HasEmptyReplica(12),
        Subject::MixesUp(10),
    ] {
        for form in [
            Form::Value,
            Form::Captured,
            Form::AnyNode,
            Form::AllNodes,
            Form::Scenario,
        ] {
            for seed in 1..4 {
                let store = Store::new(form, subject, 1_000, seed);
                let exit = verdict(
                    tally_faults::format(),
                    &form.text(subject, 100, 1_000, seed),
                    &store,
                );
                assert_ne!(exit, Exit::Pass, "{subject:?} {form:?} {seed}");
            }
        }
    }
}

#[test]
fn a_value_that_nobody_wrote_is_taken_for_lateness_only_if_the_file_allows_a_delay() {
    let subject = Subject::GarblesOnce;
    for form in [Form::Value, Form::Captured, Form::AnyNode, Form::AllNodes] {
        for (within, expected) in [("", Exit::Inconclusive), ("within = '2s'\n", Exit::Pass)] {
            let text = (form.text(subject, 20, 1_000, 1))
                .replace("when = 'after'\n", &format!("when = 'after'\n{within}"));
            let exit = verdict(
                tally_faults::format(),
                &text,
                &Store::new(form, subject, 1_000, 1),
            );
            assert_eq!(exit, expected, "{form:?} {within}");
        }
    }
}

#[test]
fn a_write_that_got_anothers_item_is_lost_only_if_it_is_missed_alone() {
    for form in [Form::Value, Form::AnyNode, Form::AllNodes, Form::Scenario] {
        for (seed, within) in [(1, ""), (2, "within = '0s'\n"), (3, "within = '1s'\n")] {
            let subject = Subject::CrossesReplies {
                answers_lone_reads: seed != 3 || form != Form::Value,
            };
            let text = (form.text(subject, 100, 1_000, seed))
                .replace("when = 'after'\n", &format!("when = 'after'\n{within}"));
            let exit = verdict(
                tally_faults::format(),
                &text,
                &Store::new(form, subject, 1_000, seed),
            );
            assert_eq!(exit, Exit::Inconclusive, "{form:?} {within}");
        }
    }
}

#[test]
fn a_service_that_was_late_in_the_rehearsal_gets_more_than_the_drain_phase() {
    // The rehearsal sees its item appear, or waits in vain for a value.
    for (form, subject) in [
        (Form::Status, Subject::Refreshes),
        (Form::Value, Subject::Refreshes),
    ] {
        let text = form
            .text(subject, 20, 2_000, 1)
            .replace("phases.measure", "phases.drain = '5s'\nphases.measure");
        let exit = |text: &str| verdict(tally_faults::format(), text, &Store::new(form, subject, 2_000, 1));
        assert_eq!(exit(&text), Exit::Pass, "{form:?}");
        let with_limit = text.replace("when = 'after'", "when = 'after'\nwithin = '5s'");
        assert_eq!(exit(&with_limit), Exit::Unsafe, "{form:?}");
    }
}

#[test]
fn a_lagging_node_does_not_make_a_write_look_like_a_delete() {
    let (form, subject) = (Form::Scenario, Subject::EventualAndAlike);
    for seed in 1..9 {
        let store = Store::new(form, subject, 1_000, seed);
        let exit = verdict(
            tally_faults::format(),
            &form.text(subject, 20, 1_000, seed),
            &store,
        );
        assert!(
            matches!(exit, Exit::Pass | Exit::Inconclusive),
            "{seed}: {exit:?}"
        );
    }
}

#[test]
fn a_read_back_that_is_the_same_for_every_write_proves_nothing() {
    let (form, subject) = (Form::Status, Subject::Correct);
    let text = form
        .text(subject, 20, 1_000, 1)
        .replace("GET /{{ id }}", "GET /case-0");
    let store = Store::new(form, subject, 1_000, 1);
    assert_eq!(verdict(tally_faults::format(), &text, &store), Exit::Inconclusive);
}

#[test]
fn a_misspelt_field_accuses_nobody_and_passes_nobody() {
    let format = tally_faults::format().clone().with_schemes(tally_load::schemes());
    for form in [
        Form::Value,
        Form::Captured,
        Form::AllNodes,
        Form::Sql,
        Form::Scenario,
    ] {
        for field in ["$.valeu", "$.order.amount"] {
            for subject in [Subject::Correct, Subject::Durable, Subject::Forgets] {
                let text = form.text(subject, 20, 1_000, 1).replace("$.value", field);
                assert_eq!(
                    verdict(&format, &text, &Store::new(form, subject, 1_000, 1)),
                    Exit::Inconclusive,
                    "{form:?} {field} {subject:?}"
                );
            }
        }
    }
}

#[test]
fn an_id_from_the_service_proves_nothing_without_a_mark() {
    let steps = "steps = [{ effect = 'write', request = 'PUT /{{ id }}', capture.v = \"json('$.id')\" }]";
    for subject in [
        Subject::Durable,
        Subject::ReusesIds,
        Subject::Upserts,
        Subject::Replaces,
    ] {
        let text = Form::Status
            .text(subject, 20, 1_000, 1)
            .replace("request = 'PUT /{{ id }}'", steps)
            .replace("GET /{{ id }}", "GET /case-{{ v }}");
        let store = Store::new(Form::Captured, subject, 1_000, 1);
        assert_eq!(
            verdict(tally_faults::format(), &text, &store),
            Exit::Inconclusive,
            "{subject:?}"
        );
    }
}
