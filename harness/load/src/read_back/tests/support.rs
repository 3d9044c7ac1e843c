//! A trial without a network: bound loads, a recorder, and a service that answers with a closure in virtual time.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use tally_base::nanos;
use tally_clients::{Exchange, Failure, Response, SendError, Sent};
use tally_config::{Format, Plan, Url};
use tally_history::{
    Doubt, FaultRecord, Line, REHEARSAL, ReadBack, Rehearsal, TrialReader, TrialWriter, read_history,
};
use tally_trial::{SharedWriter, TrialError};
use tempfile::TempDir;

use crate::{
    BoundLoads, Pace, Reader, Recorder, RequestPosition, Transport, WriteRequest, complete, iterate, schemes,
};

pub(super) const MILLISECOND: u64 = 1_000_000;
pub(super) const SECOND: u64 = 1_000 * MILLISECOND;

/// A request as the service gets it.
#[derive(Clone, Debug)]
pub(super) struct Request {
    /// All of it, with its headers.
    pub(super) text: String,
    /// When it was sent.
    pub(super) at: u64,
    pub(super) pace: Pace,
}

impl Request {
    pub(super) fn method(&self) -> &str {
        self.text.split(' ').next().unwrap()
    }

    /// The path with its query.
    pub(super) fn path(&self) -> &str {
        self.text.split(' ').nth(1).unwrap()
    }

    pub(super) fn body(&self) -> &str {
        self.text.split_once("\r\n\r\n").unwrap().1
    }
}

/// What the service does with a request.
#[derive(Clone, Debug)]
pub(super) struct Reply {
    /// None for a timeout.
    pub(super) response: Option<Response>,
    /// The node that answers, unless the request names one.
    pub(super) node: Option<u16>,
}

impl Reply {
    pub(super) const TIMEOUT: Self = Self {
        response: None,
        node: None,
    };

    pub(super) fn new(status: u16, body: &str) -> Self {
        Self::with_headers(status, "", body)
    }

    /// Each of the `headers` ends with `\r\n`.
    pub(super) fn with_headers(status: u16, headers: &str, body: &str) -> Self {
        let bytes = format!("HTTP/1.1 {status} X\r\n{headers}\r\n{body}");
        Self {
            response: Some(Response::parse(bytes.as_bytes()).unwrap()),
            node: None,
        }
    }

    /// The same reply, at the end of a redirect to `destination`.
    pub(super) fn redirected_to(self, destination: &str) -> Self {
        let trail = Some(vec![destination.to_owned()]);
        Self {
            response: self.response.map(|response| response.with_trail(trail)),
            ..self
        }
    }
}

type Answer<'a> = Box<dyn FnMut(&Request) -> Reply + 'a>;

/// Answers one request after another. Each takes a millisecond.
pub(super) struct Service<'a> {
    pub(super) now: Cell<u64>,
    /// All requests so far.
    pub(super) requests: RefCell<Vec<Request>>,
    answer: RefCell<Answer<'a>>,
}

impl<'a> Service<'a> {
    pub(super) fn new(answer: impl FnMut(&Request) -> Reply + 'a) -> Self {
        Self {
            now: Cell::new(0),
            requests: RefCell::default(),
            answer: RefCell::new(Box::new(answer)),
        }
    }

    pub(super) fn serve(&self, n: u64, bytes: &[u8], pace: Pace) -> Exchange {
        let at = self.now.get();
        assert!(at < 3_600 * SECOND, "the requests do not end");
        assert!(self.requests.borrow().len() < 50_000, "the requests do not end");
        let text = String::from_utf8_lossy(bytes).into_owned();
        let request = Request { text, at, pace };
        let Reply { response, node } = self.answer.borrow_mut()(&request);
        self.requests.borrow_mut().push(request);
        self.now.set(at + MILLISECOND);

        let mut sent = Sent::scheduled(n, at);
        (sent.sent_ns, sent.attempts, sent.node) = (Some(at), 1, pace.node.or(node));
        (sent.first_byte_ns, sent.last_byte_ns) = (self.now.get(), self.now.get());
        match &response {
            Some(response) => sent.status = response.status(),
            None => (sent.error, sent.failure) = (Some(SendError::Unknown), Some(Failure::Timeout)),
        }
        Exchange { sent, response }
    }
}

impl Transport for Service<'_> {
    fn now(&self) -> u64 {
        self.now.get()
    }

    fn sleep(&self, duration: Duration, _stop: &dyn Fn() -> bool) {
        self.now.update(|now| now + nanos(duration));
        assert!(self.now.get() < 3_600 * SECOND, "the waiting does not end");
    }

    fn send(
        &self,
        count: usize,
        write: &WriteRequest<'_>,
        pace: Pace,
        on_response: &mut dyn FnMut(&Exchange),
        stop: &dyn Fn() -> bool,
    ) -> Result<(), TrialError> {
        for index in (0..count).take_while(|_| !stop()) {
            let mut bytes = Vec::new();
            write(index, &mut bytes);
            on_response(&self.serve(index as u64, &bytes, pace));
            self.sleep(pace.think, stop);
        }
        Ok(())
    }
}

/// One trial. The `{{ id }}` of its request `N` is `case-N-1`.
pub(super) struct Trial {
    pub(super) loads: BoundLoads,
    pub(super) recorder: Recorder,
    /// The faults that have ended.
    pub(super) faults: Vec<FaultRecord>,
    /// The number of the next request, and how many iterations each load has had.
    sent: RefCell<(u32, Vec<u32>)>,
    directory: TempDir,
}

impl Trial {
    /// `tables` is an experiment without its first lines, which give it a target URL and a drain phase of 3 s.
    pub(super) fn new(tables: &str) -> Self {
        Self::of_experiment(&format!(
            "version = 1\nname = 'case'\nphases = {{ warmup = '0s', measure = '2s', drain = '3s' }}\n\
             target.url = 'http://localhost:1'\n{tables}"
        ))
    }

    pub(super) fn of_experiment(text: &str) -> Self {
        let format = Format::default().with_schemes(schemes());
        let experiment = tally_config::parse(text, &format).unwrap();
        let plan = Plan::expand(&experiment, &format);
        let url = Url::parse("localhost").unwrap();
        let loads =
            BoundLoads::at(&experiment, experiment.service().unwrap(), &plan, &url, "case-1").unwrap();
        // Documents are synced, which is slow on a disk.
        let directory = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir());
        let directory = directory.unwrap();
        let writer = SharedWriter::from(TrialWriter::create(directory.path()).unwrap());
        Self {
            sent: RefCell::new((0, vec![0; loads.loads.len()])),
            loads,
            recorder: Recorder::new(writer),
            faults: Vec::new(),
            directory,
        }
    }

    /// A reader that is never cancelled.
    pub(super) fn reader<'a>(&'a self, transport: &'a dyn Transport) -> Reader<'a> {
        static CONTEXT: tally_core::Silent<fn() -> u64, fn() -> bool> = tally_core::Silent(|| 0, || false);
        Reader {
            loads: &self.loads,
            recorder: &self.recorder,
            faults: &self.faults,
            transport,
            cx: &CONTEXT,
        }
    }

    /// Rehearses with a timeout of 3 s, and returns why the trial should not begin.
    pub(super) fn rehearse(&self, service: &Service<'_>) -> Option<Doubt> {
        self.reader(service).rehearse(Duration::from_secs(3)).unwrap()
    }

    /// Sends and records further `iterations` of the load with this index.
    pub(super) fn send(&self, service: &Service<'_>, load: u16, iterations: u32) {
        let (next, ordinals) = &mut *self.sent.borrow_mut();
        let ordinal = &mut ordinals[usize::from(load)];
        for _ in 0..iterations {
            let position = RequestPosition {
                load,
                ordinal: *ordinal,
                n: *next,
            };
            *ordinal += 1;
            let mut send = |n: u32, bytes: &[u8]| service.serve(n.into(), bytes, Pace::ALONE);
            if self.loads.load(load).scenario.is_some() {
                *next = iterate(&self.loads, position, &self.recorder, &mut send);
            } else {
                let mut bytes = Vec::new();
                self.loads.write(position, &mut bytes);
                let record = complete(&self.loads, position, &send(position.n, &bytes));
                self.recorder.request(position, record);
                *next += 1;
            }
        }
    }

    /// Runs the final read-back with a timeout of 3 s.
    pub(super) fn read_all(&self, service: &Service<'_>) {
        let reader = self.reader(service);
        reader.read_all(Duration::from_secs(3), &|_, _| {}).unwrap();
    }

    /// The files of the trial, with all that has been recorded so far.
    pub(super) fn files(&self) -> TrialReader {
        self.recorder.writer.write(TrialWriter::flush);
        TrialReader::at(self.directory.path())
    }

    /// The read-back lines of the history, in their order.
    pub(super) fn lines(&self) -> Vec<ReadBack> {
        let mut lines = Vec::new();
        read_history(&self.files().history_path(), &[], |line| {
            if let Line::ReadBack(read) = line {
                lines.push(read.clone());
            }
        })
        .unwrap();
        lines
    }

    /// What the rehearsal or the final read-back has stored last: changes, unseen steps and doubts.
    pub(super) fn stored(&self) -> Rehearsal {
        self.files().document(REHEARSAL).unwrap().unwrap()
    }
}
