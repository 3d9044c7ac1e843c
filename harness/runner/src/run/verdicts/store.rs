//! A simulated store in virtual time, which knows what it really did.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::io::Write as _;
use std::ops::Range;
use std::time::Duration;

use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tally_clients::{Exchange, Failure, Response, SendError, Sent};
use tally_load::{Pace, Transport, WriteRequest};
use tally_trial::TrialError;

const MILLISECOND: u64 = 1_000_000;
/// How long an eventually consistent store hides a write; less than the drain phase.
const DELAY: u64 = 1_500 * MILLISECOND;

/// What a broken store does to some acknowledged writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Defect {
    Loses,
    Duplicates,
    Corrupts,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Encoding {
    Plain,
    Gzip,
    /// One that Tally does not know.
    Unknown,
}

/// What a read-back meets instead of the item.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Obstacle {
    /// 503 for the first second.
    Busy,
    Redirect,
    /// An HTML page with status 200 in place of an item that exists.
    Page,
    Silence,
}

#[derive(Clone, Debug)]
pub(super) struct Behaviour {
    pub(super) seed: u64,
    pub(super) defect: Option<Defect>,
    /// Items appear [`DELAY`] after they were written.
    pub(super) is_eventual: bool,
    /// The share of requests that get `status`. A write that gets a 5xx may take effect all the same.
    pub(super) errors: f64,
    pub(super) status: u16,
    /// The share of attempts whose connection breaks. Such a write may take effect, even much later.
    pub(super) drops: f64,
    pub(super) encoding: Encoding,
    pub(super) obstacle: Option<Obstacle>,
}

/// What really happened.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Truth {
    pub(super) requests: u32,
    /// Responses with a 2xx status.
    pub(super) successes: u32,
    /// Responses with [`Behaviour::status`].
    pub(super) errors: u32,
    pub(super) acknowledged: u32,
    pub(super) lost: u32,
    pub(super) duplicated: u32,
    pub(super) corrupted: u32,
}

#[derive(Clone, Copy, Debug)]
struct Item {
    value: u64,
    copies: u32,
    visible_from: u64,
}

/// A request of the load, before its response has a body.
#[derive(Debug)]
struct SimulatedRequest {
    sent: Sent,
    /// The value that it writes.
    value: u64,
    /// The moments at which it takes effect.
    effects: Vec<u64>,
}

impl SimulatedRequest {
    fn is_acknowledged(&self) -> bool {
        self.sent.status == 201
    }
}

pub(super) struct Store {
    behaviour: Behaviour,
    attempts: u16,
    down: Option<Range<u64>>,
    random: RefCell<ChaCha8Rng>,
    items: RefCell<BTreeMap<u64, Item>>,
    truth: Cell<Truth>,
    now: Cell<u64>,
    /// When the load ended.
    load_end: Cell<u64>,
}

impl Store {
    pub(super) fn new(behaviour: &Behaviour, attempts: u16, down: Option<Range<u64>>) -> Self {
        Self {
            behaviour: behaviour.clone(),
            attempts,
            down,
            random: RefCell::new(ChaCha8Rng::seed_from_u64(behaviour.seed)),
            items: RefCell::default(),
            truth: Cell::default(),
            now: Cell::new(0),
            load_end: Cell::new(0),
        }
    }

    pub(super) fn truth(&self) -> Truth {
        self.truth.get()
    }

    fn count(&self, change: impl FnOnce(&mut Truth)) {
        let mut truth = self.truth.get();
        change(&mut truth);
        self.truth.set(truth);
    }

    fn chance(&self, share: f64) -> bool {
        self.random.borrow_mut().random_bool(share)
    }

    fn random_delay(&self, millis: u64) -> u64 {
        self.random.borrow_mut().random_range(1..millis * MILLISECOND)
    }

    /// Decides the attempts, times and status of one request.
    fn simulate(&self, n: u64, due: u64, bytes: &[u8]) -> SimulatedRequest {
        let text = String::from_utf8_lossy(bytes);
        let value = text.rsplit('\n').next().unwrap().parse().unwrap();
        let (mut sent, mut effects, mut now) = (Sent::scheduled(n, due), Vec::new(), due);
        sent.sent_ns = Some(due);
        while sent.attempts < self.attempts && sent.status == 0 {
            sent.indeterminate = sent.error == Some(SendError::Unknown);
            sent.attempts += 1;
            if self.down.as_ref().is_some_and(|down| down.contains(&now)) {
                (sent.error, sent.failure) =
                    (sent.error.or(Some(SendError::Refused)), Some(Failure::Refused));
            } else if self.chance(self.behaviour.drops) {
                (sent.error, sent.failure) = (Some(SendError::Unknown), Some(Failure::Reset));
                effects.extend(self.chance(0.5).then(|| now + self.random_delay(400)));
            } else {
                let is_error = self.chance(self.behaviour.errors);
                (sent.error, sent.failure) = (None, None);
                sent.status = if is_error { self.behaviour.status } else { 201 };
                now += self.random_delay(40);
                effects.extend((!is_error || (sent.status >= 500 && self.chance(0.5))).then_some(now));
            }
            now += self.random_delay(40);
        }
        (sent.first_byte_ns, sent.last_byte_ns) = (now, now);
        SimulatedRequest { sent, value, effects }
    }

    /// Serves the load: each request with its due time.
    pub(super) fn serve(&self, requests: Vec<(u64, Vec<u8>)>) -> Vec<Exchange> {
        let all_simulated = (0..)
            .zip(&requests)
            .map(|(n, (due, bytes))| self.simulate(n, *due, bytes));
        let all_simulated: Vec<SimulatedRequest> = all_simulated.collect();
        let exchange = |simulated: &SimulatedRequest| {
            let status = simulated.sent.status;
            self.store_item(simulated);
            self.count(|truth| {
                truth.requests += 1;
                truth.successes += u32::from(status == 201);
                truth.errors += u32::from(status == self.behaviour.status);
                truth.acknowledged += u32::from(simulated.is_acknowledged());
            });
            self.now.set(self.now.get().max(simulated.sent.last_byte_ns));
            Exchange {
                sent: Sent {
                    status,
                    ..simulated.sent
                },
                response: (status > 0).then(|| self.response(status, "{}")),
            }
        };
        let exchanges = all_simulated.iter().map(exchange).collect();
        self.load_end.set(self.now.get());
        exchanges
    }

    fn store_item(&self, simulated: &SimulatedRequest) {
        let Some(at) = simulated.effects.iter().min() else {
            return;
        };
        let mut item = Item {
            value: simulated.value,
            copies: 1,
            visible_from: at + if self.behaviour.is_eventual { DELAY } else { 0 },
        };
        match self
            .behaviour
            .defect
            .filter(|_| simulated.is_acknowledged() && self.chance(0.1))
        {
            Some(Defect::Loses) => return self.count(|truth| truth.lost += 1),
            Some(Defect::Duplicates) => {
                item.copies = 2;
                self.count(|truth| truth.duplicated += 1);
            }
            Some(Defect::Corrupts) => {
                item.value += 1_000;
                self.count(|truth| truth.corrupted += 1);
            }
            None => {}
        }
        self.items.borrow_mut().insert(simulated.value, item);
    }

    fn response(&self, status: u16, body: &str) -> Response {
        let (coding, body) = match self.behaviour.encoding {
            Encoding::Plain => ("identity", body.as_bytes().to_vec()),
            Encoding::Gzip => {
                let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::none());
                encoder.write_all(body.as_bytes()).unwrap();
                ("gzip", encoder.finish().unwrap())
            }
            Encoding::Unknown => ("compress", body.bytes().rev().collect()),
        };
        let head = format!(
            "HTTP/1.1 {status} X\r\nContent-Encoding: {coding}\r\nContent-Length: {}\r\n\r\n",
            body.len()
        );
        Response::parse(&[head.as_bytes(), &body].concat()).unwrap()
    }

    fn read_item(&self, bytes: &[u8]) -> Option<Response> {
        let text = String::from_utf8_lossy(bytes);
        let key: u64 = text.split([' ', '/']).nth(3).unwrap().parse().unwrap();
        let item = self.items.borrow().get(&key).copied();
        let item = item.filter(|item| item.visible_from <= self.now());
        Some(match (self.behaviour.obstacle, item) {
            (Some(Obstacle::Silence), _) => return None,
            (Some(Obstacle::Redirect), _) => self.response(302, ""),
            (Some(Obstacle::Busy), _) if self.now() < self.load_end.get() + 1_000 * MILLISECOND => {
                self.response(503, "")
            }
            (_, None) => self.response(404, "<html>not found</html>"),
            (Some(Obstacle::Page), _) => self.response(200, "<html>hello</html>"),
            (_, Some(Item { value, copies, .. })) => {
                self.response(200, &format!("{{\"value\": {value}, \"copies\": {copies}}}"))
            }
        })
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
        _pace: Pace,
        on_response: &mut dyn FnMut(&Exchange),
        stop: &dyn Fn() -> bool,
    ) -> Result<(), TrialError> {
        for index in (0..count).take_while(|_| !stop()) {
            let (mut bytes, mut sent) = (Vec::new(), Sent::scheduled(index as u64, self.now()));
            write(index, &mut bytes);
            sent.sent_ns = Some(self.now());
            let response = self.read_item(&bytes);
            self.now.set(
                self.now()
                    + if response.is_some() {
                        MILLISECOND
                    } else {
                        5_000 * MILLISECOND
                    },
            );
            sent.last_byte_ns = self.now();
            sent.failure = response.is_none().then_some(Failure::Timeout);
            on_response(&Exchange { sent, response });
        }
        Ok(())
    }
}
