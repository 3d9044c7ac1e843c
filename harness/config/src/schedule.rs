//! The open-loop requests of a plan, in the order they are due.
//!
//! Requests to a plug-in's built-in system are stored with their payloads; a million take 60 MiB. Requests to a user's
//! service have no payload here, so they are [`Generated`] on demand.
//!
//! In `plan.json` the schedule is a list of [`PlannedRequest`]s.

mod generated;

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::de::{Deserialize, Deserializer, Error, SeqAccess, Visitor};
use serde::{Serialize, Serializer};
use tally_workloads::Fingerprint;

pub use generated::{Arrival, Generated};

/// The most generated requests that `plan.json` lists. A larger plan lists none; they follow from its loads and its
/// seed.
const MAX_LISTED: u64 = 100_000;

/// One request and its due time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct PlannedRequest<'a> {
    /// Its number in the trial, from 0.
    pub n: u64,
    /// Index into [`crate::Plan::loads`].
    pub load: u32,
    /// When it is due, in nanoseconds since the start of the trial.
    pub due: u64,
    /// See [`Payload::text`].
    #[serde(rename = "expression")]
    pub payload: &'a str,
    /// See [`Payload::expected`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expected: Option<&'a str>,
    /// See [`Payload::seed`].
    #[serde(rename = "work_key")]
    pub seed: u64,
}

impl From<Arrival> for PlannedRequest<'_> {
    fn from(arrival: Arrival) -> Self {
        Self {
            n: arrival.n.into(),
            load: arrival.load.into(),
            due: arrival.due,
            payload: "",
            expected: None,
            seed: 0,
        }
    }
}

/// What a plug-in prepares for one request. It is empty for a service, whose requests are rendered from templates.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Payload {
    /// What is sent.
    pub text: String,
    /// The response that the experiment file states for it.
    pub expected: Option<String>,
    /// The seed of the target's own random choices for this request.
    pub seed: u64,
}

/// A request in `plan.json`.
#[derive(serde::Deserialize)]
struct Stored {
    n: u64,
    load: u32,
    due: u64,
    expression: String,
    #[serde(default)]
    expected: Option<String>,
    work_key: u64,
}

/// A stored request. Its payload is the `length` bytes at `start` in the schedule's `payloads`.
#[derive(Clone, Copy, Debug)]
struct Row {
    due: u64,
    seed: u64,
    start: u64,
    length: u32,
    load: u32,
}

/// Requests in the order they are due, numbered from 0.
#[derive(Clone, Debug, Default)]
pub struct Schedule {
    /// The requests that are generated on demand. If there are `rows` too, they are the same requests.
    generated: Arc<Generated>,
    /// The stored requests.
    rows: Vec<Row>,
    /// The payloads of all `rows`, each followed by a newline.
    payloads: String,
    /// Expected responses, by the start of their request's payload, which sorting does not move.
    expected: BTreeMap<u64, String>,
}

impl From<Generated> for Schedule {
    fn from(generated: Generated) -> Self {
        Self {
            generated: Arc::new(generated),
            ..Self::default()
        }
    }
}

impl Schedule {
    /// The number of requests.
    pub fn len(&self) -> usize {
        self.rows.len().max(self.generated.count() as usize)
    }

    /// The number of requests that are stored as rows.
    pub(crate) const fn stored_count(&self) -> usize {
        self.rows.len()
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The requests of a service, in a plan that was expanded by this process.
    pub fn generated(&self) -> &Generated {
        &self.generated
    }

    /// The request with number `n`.
    #[inline]
    pub fn get(&self, n: u64) -> Option<PlannedRequest<'_>> {
        let Some(row) = self.rows.get(usize::try_from(n).ok()?) else {
            return self.generated.get(n).map(Into::into);
        };
        let start = row.start as usize;
        Some(PlannedRequest {
            n,
            load: row.load,
            due: row.due,
            payload: self.payloads.get(start..start + row.length as usize)?,
            expected: self.expected.get(&row.start).map(String::as_str),
            seed: row.seed,
        })
    }

    /// All requests, in the order they are due.
    pub fn iter(&self) -> impl Iterator<Item = PlannedRequest<'_>> {
        let generated = self.rows.is_empty().then(|| self.generated.all());
        self.stored()
            .chain(generated.into_iter().flatten().map(Into::into))
    }

    /// Adds the first `limit` requests to `fingerprint`.
    pub(crate) fn add_to(&self, fingerprint: &mut Fingerprint, limit: usize) {
        if self.rows.is_empty() {
            self.generated.add_to(fingerprint, limit);
        }
        for request in self.stored().take(limit) {
            fingerprint.add(request.n, request.due, request.payload);
        }
    }

    /// The requests that are stored as rows and not generated. Only these can have a payload.
    pub(crate) fn stored(&self) -> impl Iterator<Item = PlannedRequest<'_>> {
        (0..self.rows.len() as u64).filter_map(|n| self.get(n))
    }

    pub(crate) fn reserve(&mut self, more: usize) {
        self.rows.reserve(more);
    }

    pub(crate) fn push(&mut self, load: u32, due: u64, payload: Payload) {
        let Payload { text, expected, seed } = payload;
        let start = self.payloads.len() as u64;
        self.payloads.push_str(&text);
        // So that no two texts start at the same position, even if they are empty.
        self.payloads.push('\n');
        if let Some(expected) = expected {
            self.expected.insert(start, expected);
        }
        self.rows.push(Row {
            due,
            seed,
            start,
            length: text.len() as u32,
            load,
        });
    }

    /// Sorts them by due time; equal ones keep their order.
    pub(crate) fn sort(&mut self) {
        self.rows.sort_by_key(|row| row.due);
        self.rows.shrink_to_fit();
        self.payloads.shrink_to_fit();
    }
}

impl PartialEq for Schedule {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other.iter())
    }
}

impl Serialize for Schedule {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if self.generated.count() > MAX_LISTED {
            return serializer.collect_seq(self.stored());
        }
        serializer.collect_seq(self.iter())
    }
}

impl<'de> Deserialize<'de> for Schedule {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct List;
        impl<'de> Visitor<'de> for List {
            type Value = Schedule;
            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("a list of requests, numbered from 0")
            }
            fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Schedule, A::Error> {
                let mut schedule = Schedule::default();
                while let Some(request) = list.next_element::<Stored>()? {
                    let position = schedule.len() as u64;
                    if request.n != position {
                        let text = format!("request {} stands where request {position} belongs", request.n);
                        return Err(A::Error::custom(text));
                    }
                    let payload = Payload {
                        text: request.expression,
                        expected: request.expected,
                        seed: request.work_key,
                    };
                    schedule.push(request.load, request.due, payload);
                }
                Ok(schedule)
            }
        }
        deserializer.deserialize_seq(List)
    }
}
