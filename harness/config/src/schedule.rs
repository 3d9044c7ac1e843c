//! The open-loop requests of a plan in a compact form: a million take 60 MiB with their payloads.
//!
//! All payloads share one string. In `plan.json` the schedule is a list of [`PlannedRequest`]s.

use std::collections::BTreeMap;

use serde::de::{Deserialize, Deserializer, Error, SeqAccess, Visitor};
use serde::{Serialize, Serializer};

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

/// The numbers of a request, and where its payload is.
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
    rows: Vec<Row>,
    text: String,
    /// Expected responses, by the start of their request's payload, which sorting does not move.
    expected: BTreeMap<u64, String>,
}

impl Schedule {
    /// The number of requests.
    pub const fn len(&self) -> usize {
        self.rows.len()
    }

    /// Whether there are none.
    pub const fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// The request with number `n`.
    #[inline]
    pub fn get(&self, n: u64) -> Option<PlannedRequest<'_>> {
        let row = self.rows.get(usize::try_from(n).ok()?)?;
        let start = row.start as usize;
        Some(PlannedRequest {
            n,
            load: row.load,
            due: row.due,
            payload: self.text.get(start..start + row.length as usize)?,
            expected: self.expected.get(&row.start).map(String::as_str),
            seed: row.seed,
        })
    }

    /// All, in order.
    pub fn iter(&self) -> impl Iterator<Item = PlannedRequest<'_>> {
        (0..self.rows.len() as u64).filter_map(|n| self.get(n))
    }

    /// Makes room for `more` requests.
    pub(crate) fn reserve(&mut self, more: usize) {
        self.rows.reserve(more);
    }

    /// Appends a request.
    pub(crate) fn push(&mut self, load: u32, due: u64, payload: Payload) {
        let Payload { text, expected, seed } = payload;
        let start = self.text.len() as u64;
        self.text.push_str(&text);
        // So that no two texts start at the same position, even if they are empty.
        self.text.push('\n');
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
        self.text.shrink_to_fit();
    }
}

impl PartialEq for Schedule {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other.iter())
    }
}

impl Serialize for Schedule {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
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
                    let place = schedule.len() as u64;
                    if request.n != place {
                        let text = format!("request {} stands where request {place} belongs", request.n);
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
