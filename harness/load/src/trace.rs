//! Every request, response, capture and check of a trial, for `tally run --once`.
//!
//! It is masked when the trial is over, because a later step may show that an earlier value was a credential.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tally_clients::{Exchange, Response};
use tally_history::{Cause, Completion};
use tally_request::Undecodable;
use tally_request::{BoundCheck, CheckOutcome, Values};
use tally_secrets::{is_credential_header, is_key_name, is_recordable_header, quote, redact, with_issued};

use crate::protocol::PreparedRequest;

/// The file in a trial's directory: a list of [`Entry`].
pub const FILE: &str = "trace.json";
/// The most entries. After them, only the first failure is kept.
const MAX_ENTRIES: usize = 2_000;
/// The characters that are shown of a body or a value.
const MAX_SHOWN_CHARS: usize = 2_000;
/// The bytes of a body that are kept until it is masked.
const MAX_KEPT_BYTES: usize = 32 << 10;

/// A request with its results, or a remark about what happened between requests.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Entry {
    /// The name of its load.
    pub load: String,
    /// The name of its step.
    pub step: Option<String>,
    /// Each request with its response; several if redirects were followed, and none for a remark.
    pub exchanges: Vec<(Message, Option<Message>)>,
    /// From when it was due to the end of the response, in nanoseconds.
    pub duration: u64,
    /// Each condition, and why it does not hold.
    pub checks: Vec<(String, Option<String>)>,
    /// Each variable and its value.
    pub captures: Vec<(String, String)>,
    /// Each custom metric and its sample.
    pub samples: Vec<(String, serde_json::Number)>,
    /// Whether it succeeded; none if Tally cannot tell.
    pub succeeded: Option<bool>,
    /// Why not, or the remark.
    pub remark: Option<String>,
    /// The request's `{{ id }}`, which is no secret in any header.
    #[serde(skip)]
    id: String,
}

/// A request or a response.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Message {
    /// The method and target, or the status.
    pub line: String,
    /// Names and values.
    pub headers: Vec<(String, String)>,
    /// The start of the decoded body.
    pub body: String,
}

impl Message {
    fn new<'a>(line: String, headers: impl IntoIterator<Item = (&'a str, &'a str)>, body: &[u8]) -> Self {
        let kept = &body[..body.len().min(MAX_KEPT_BYTES)];
        Self {
            line,
            headers: headers
                .into_iter()
                .map(|(name, value)| (name.to_owned(), value.trim().to_owned()))
                .collect(),
            body: if kept.contains(&0) {
                format!("({} bytes of binary data)", body.len())
            } else {
                String::from_utf8_lossy(kept).into_owned()
            },
        }
    }

    fn of_request(bytes: &[u8]) -> Self {
        let body_start = bytes
            .windows(4)
            .position(|four| four == b"\r\n\r\n")
            .map_or(0, |at| at + 4);
        let head = String::from_utf8_lossy(&bytes[..body_start]);
        let mut lines = head.lines();
        let line = lines
            .next()
            .unwrap_or_default()
            .trim_end_matches(" HTTP/1.1")
            .to_owned();
        Self::new(
            line,
            lines.filter_map(|line| line.split_once(':')),
            &bytes[body_start..],
        )
    }

    fn of_response(response: &Response) -> Self {
        let body = response.body().map_err(|error| format!("({error})"));
        let body = body.as_deref().unwrap_or_else(String::as_bytes);
        Self::new(response.status().to_string(), response.headers(), body)
    }

    /// Masks the headers that hold credentials, and adds their values to `secrets`.
    fn mask_credential_headers(&mut self, secrets: &mut BTreeSet<String>) {
        for (name, value) in &mut self.headers {
            let name = name.to_ascii_lowercase();
            // CORS headers such as `Access-Control-Allow-Credentials` only sound like credentials.
            if !(is_credential_header(&name) || is_key_name(&name)) || name.starts_with("access-control-") {
                continue;
            }
            if name == "cookie" || name == "set-cookie" {
                *value = mask_cookies(value, name == "set-cookie", secrets);
            } else if name == "authorization" {
                *value = mask_after(' ', value, secrets);
            } else {
                secrets.insert(std::mem::replace(value, "***".to_owned()));
            }
        }
    }

    /// Masks the headers of a request that are not known to be harmless. Its cookies and its scheme of authorization keep
    /// their names.
    fn mask_unknown_headers(&mut self, id: &str) {
        for (name, value) in &mut self.headers {
            if !is_credential_header(name) && !is_recordable_header(name, value, id) {
                "***".clone_into(value);
            }
        }
    }

    fn texts(&mut self) -> impl Iterator<Item = &mut String> {
        [&mut self.line, &mut self.body]
            .into_iter()
            .chain(self.headers.iter_mut().map(|(_, value)| value))
    }
}

/// Masks the value of each cookie in a header, and adds it to `secrets`.
fn mask_cookies(header: &str, is_set_cookie: bool, secrets: &mut BTreeSet<String>) -> String {
    let parts = header.split(';').enumerate().map(|(index, part)| {
        // The later parts of `Set-Cookie` are attributes, such as `Path`.
        if is_set_cookie && index > 0 {
            part.to_owned()
        } else {
            mask_after('=', part, secrets)
        }
    });
    parts.collect::<Vec<_>>().join(";")
}

/// Masks what follows `separator`, or all of `text` if it has none, and adds that to `secrets`: `id=7` becomes `id=***`.
fn mask_after(separator: char, text: &str, secrets: &mut BTreeSet<String>) -> String {
    let secret_start = text.find(separator).map_or(0, |at| at + separator.len_utf8());
    let (label, secret) = text.split_at(secret_start);
    secrets.insert(secret.to_owned());
    format!("{label}***")
}

impl Entry {
    pub(crate) fn note(text: String, is_failure: bool) -> Self {
        Self {
            remark: Some(text),
            succeeded: Some(!is_failure),
            ..Self::default()
        }
    }

    /// A request with the result of each of its `checks`.
    pub(crate) fn of(
        request: &PreparedRequest,
        checks: &[(String, BoundCheck)],
        values: &Values<'_>,
        exchange: &Exchange,
    ) -> Self {
        crate::secrets::learn_headers(request, values);
        let duration = exchange
            .sent
            .last_byte_ns
            .saturating_sub(exchange.sent.intended_ns);
        let took = Duration::from_nanos(duration);
        let response = exchange.response.as_ref();
        let judge = |(_, check): &(String, BoundCheck)| {
            use CheckOutcome::{Failed, Gone, NotJson, Passed, Undecided};
            let why = match request.decode(response?, took, |view| check.judge(view, values)) {
                Ok(Passed) => None,
                Ok(Gone(why) | Failed(why) | NotJson(why) | Undecided(why)) | Err(Undecodable(why)) => {
                    Some(why)
                }
            };
            Some((check.text().to_owned(), why))
        };

        // Only HTTP is readable as it was sent; other protocols are shown decoded.
        let is_http = request.bound.call().is_none() && request.bound.commands().is_empty();
        let decoded = (!is_http).then(|| {
            let response = response.map(|response| {
                let body = request.decode(response, took, |view| view.text().into_owned());
                Message::new(
                    request.protocol.status(response).to_string(),
                    [],
                    body.unwrap_or_else(|why| why.0).as_bytes(),
                )
            });
            (Message::new(request.transcript(values), [], &[]), response)
        });

        Self {
            exchanges: Vec::from_iter(decoded),
            duration,
            id: values.id.to_owned(),
            checks: checks.iter().filter_map(judge).collect(),
            ..Self::default()
        }
    }

    /// Adds the outcome of the request.
    pub(crate) fn with_outcome(self, done: &Completion) -> Self {
        let is_decided = !matches!(
            done.cause,
            Some(Cause::Undecided | Cause::Stopped | Cause::NoConnection)
        );
        Self {
            succeeded: is_decided.then_some(done.cause.is_none()),
            remark: done.reason.clone(),
            samples: done.samples.clone(),
            ..self
        }
    }

    fn messages(&mut self) -> impl Iterator<Item = &mut Message> {
        self.exchanges
            .iter_mut()
            .flat_map(|(request, response)| [request].into_iter().chain(response))
    }

    fn mask(&mut self) {
        let mask_and_shorten = |text: &mut String| {
            *text = redact(&quote(text, usize::MAX));
            if let Some((end, _)) = text.char_indices().nth(MAX_SHOWN_CHARS) {
                text.replace_range(end.., " ...");
            }
        };
        self.messages()
            .flat_map(Message::texts)
            .for_each(mask_and_shorten);
        let reasons = self
            .checks
            .iter_mut()
            .flat_map(|(_, why)| why)
            .chain(&mut self.remark);
        reasons
            .chain(self.captures.iter_mut().map(|(_, value)| value))
            .for_each(mask_and_shorten);
    }
}

#[derive(Debug, Default)]
pub(crate) struct Trace(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    entries: Vec<Entry>,
    omitted: u64,
    /// The exchanges of the requests that are not complete yet, by load and step.
    pending: BTreeMap<(String, usize), Vec<(Message, Option<Message>)>>,
    secrets: BTreeSet<String>,
}

impl Trace {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Keeps an exchange of a load and step, as it was sent.
    pub(crate) fn observe(&self, (load, step): (&str, usize), request: &[u8], response: Option<&Response>) {
        let exchange = (Message::of_request(request), response.map(Message::of_response));
        self.lock()
            .pending
            .entry((load.to_owned(), step))
            .or_default()
            .push(exchange);
    }

    /// Adds the entry of a load and step, whose user has these `secrets`.
    pub(crate) fn add(&self, (load, step): (&str, usize), mut entry: Entry, secrets: Vec<String>) {
        let state = &mut *self.lock();
        let observed = state.pending.remove(&(load.to_owned(), step));
        let is_failure = entry.succeeded == Some(false);
        let limit = if is_failure { MAX_ENTRIES + 1 } else { MAX_ENTRIES };
        if state.entries.len() >= limit {
            state.omitted += 1;
            return;
        }
        if entry.exchanges.is_empty() {
            entry.exchanges = observed.unwrap_or_default();
        }
        load.clone_into(&mut entry.load);
        state.secrets.extend(secrets);
        for message in entry.messages() {
            message.mask_credential_headers(&mut state.secrets);
        }
        for (request, _) in &mut entry.exchanges {
            request.mask_unknown_headers(&entry.id);
        }
        state.entries.push(entry);
    }

    /// The entries, masked.
    pub(crate) fn finish(&self) -> Vec<Entry> {
        let State {
            mut entries,
            secrets,
            omitted,
            ..
        } = std::mem::take(&mut *self.lock());
        with_issued(secrets.into_iter().collect(), || {
            entries.iter_mut().for_each(Entry::mask);
        });
        if omitted > 0 {
            let text = format!("{omitted} more requests and conditions are not shown");
            entries.push(Entry::note(text, false));
        }
        entries
    }
}
