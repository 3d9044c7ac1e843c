//! Tracks the cookies, tokens and ids that a server issued during a recorded session, so that a replay uses fresh ones.
//!
//! If response 1 contains `"token": "a1b2c3d4"` and a later request sends `a1b2c3d4`, request 1 gets a capture that
//! stores the value in the variable `token_1`, and the later request sends `{{ token_1 }}`. Values are matched, not
//! names. The recording is read twice: first for the values that its requests send, then for the responses that these
//! came from.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use tally_secrets::{is_credential_field, is_credential_header, is_csrf_token_name};

use super::candidates::Candidate;
use crate::decode::url_decode;

/// A shorter value is too likely to occur in a response by chance, unless it is a credential.
const MIN_TOKEN_LENGTH: usize = 8;
/// The most values that are looked up in one response; each may cost a search of its body.
const MAX_LOOKUPS: usize = 100;

/// The first response that contained a value, and how to capture the value from it.
#[derive(Debug)]
struct Source {
    request_index: usize,
    /// The name of the hidden form field or credential that held the value, if any. Sent under this name, the value is
    /// replaced even if it looks ordinary.
    field: Option<String>,
    variable: String,
    capture: String,
    /// The template filter that decodes the captured text, such as ` | urldecode`; may be empty.
    filter: &'static str,
}

/// What one server was sent, and what it has issued so far.
#[derive(Debug, Default)]
pub(super) struct Issued {
    current_request_index: usize,
    /// The first and the last request that send each value.
    senders_by_value: HashMap<String, (usize, usize)>,
    /// The value of each cookie.
    cookies: BTreeMap<String, String>,
    /// Each value is listed twice: as it was set, and percent-decoded.
    cookie_names_by_value: BTreeMap<String, String>,
    /// Where each value came from.
    sources: BTreeMap<String, Source>,
    /// The names of the current response's variables without their numbers: `token` for `token_1`.
    variable_stems: Vec<String>,
    /// The captures that later requests need: the index of the request, the variable and the expression.
    pub(super) captures: BTreeSet<(usize, String, String)>,
}

impl Issued {
    /// Moves on to the request with this index, and its response.
    pub(super) fn begin_request(&mut self, request: usize) {
        self.current_request_index = request;
        self.variable_stems.clear();
    }

    /// Notes a `Set-Cookie` header. Some browsers join several with line breaks.
    pub(super) fn record_cookies(&mut self, header: &str) {
        let pairs = header
            .lines()
            .filter_map(|line| line.split(';').next()?.split_once('='));
        for (name, value) in pairs.map(|(name, value)| (name.trim(), value.trim())) {
            self.cookies.insert(name.to_owned(), value.to_owned());
            let fits_in_placeholder = !name.is_empty()
                && name
                    .chars()
                    .all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c));
            if fits_in_placeholder {
                for spelling in [value.to_owned(), url_decode(value)] {
                    self.cookie_names_by_value.insert(spelling, name.to_owned());
                }
            }
        }
    }

    /// Notes a value of the current response, if a later request sends it.
    pub(super) fn record_source(&mut self, candidate: &Candidate<'_>) {
        let Some((first_sender, last_sender)) = self.senders_by_value.get(candidate.value).copied() else {
            return;
        };
        let is_credential = is_credential_field(candidate.name) || is_credential_header(candidate.name);
        // A value that the client sent before this response is the client's own, even if the server repeats it. A
        // credential is followed in any case.
        let is_issued = is_credential
            || (first_sender > self.current_request_index && candidate.value.len() >= MIN_TOKEN_LENGTH);
        let is_new = !self.sources.contains_key(candidate.value);
        let is_sent_later = last_sender > self.current_request_index;
        if !is_issued || !is_new || !is_sent_later || self.variable_stems.len() == MAX_LOOKUPS {
            return;
        }
        let stem = stem(candidate.name);
        // In the third response, the first `token` becomes `token_3` and the next one `token_3_2`.
        let variable = match self.variable_stems.iter().filter(|other| **other == stem).count() {
            0 => format!("{stem}_{}", self.current_request_index + 1),
            others => format!("{stem}_{}_{}", self.current_request_index + 1, others + 1),
        };
        self.variable_stems.push(stem);
        if let Some(capture) = (candidate.capture)() {
            let source = Source {
                request_index: self.current_request_index,
                field: (candidate.is_hidden || is_credential).then(|| candidate.name.to_owned()),
                variable,
                capture,
                filter: candidate.filter,
            };
            self.sources.insert(candidate.value.to_owned(), source);
        }
    }

    /// A `Cookie` header without the cookies that the jar of a replay will have.
    pub(super) fn without_issued_cookies(&self, header: &str) -> String {
        let predates_recording = |pair: &&str| {
            !self
                .cookies
                .contains_key(pair.split('=').next().unwrap_or_default())
        };
        let pairs: Vec<&str> = header
            .split(';')
            .map(str::trim)
            .filter(predates_recording)
            .collect();
        pairs.join("; ")
    }

    /// The placeholder for the `value` that the current request sends as `name`, if the server issued it.
    /// Also records that the request sends the value, and which capture the placeholder needs.
    pub(super) fn placeholder(&mut self, name: &str, value: &str, is_credential: bool) -> Option<String> {
        if value.is_empty() {
            return None;
        }
        let request = self.current_request_index;
        let (_, last_sender) = self
            .senders_by_value
            .entry(value.to_owned())
            .or_insert((request, request));
        *last_sender = request.max(*last_sender);
        // Whether the value is unlikely to equal an issued one by chance.
        let is_distinctive = is_credential
            || looks_generated(value)
            || (is_csrf_token_name(name) && value.len() >= MIN_TOKEN_LENGTH);
        if is_distinctive
            && let Some(cookie) = self.cookie_names_by_value.get(value)
            && let Some(current) = self.cookies.get(cookie)
        {
            if current == value {
                return Some(format!("cookie.{cookie}"));
            }
            // `%41` decodes to one byte, so a cookie more than three times as long cannot match and is not decoded.
            if current.len() <= 3 * value.len() && url_decode(current) == value {
                return Some(format!("cookie.{cookie} | urldecode"));
            }
        }
        let source = self.sources.get(value)?;
        if !is_distinctive && source.field.as_deref() != Some(name) {
            return None;
        }
        self.captures.insert((
            source.request_index,
            source.variable.clone(),
            source.capture.clone(),
        ));
        Some(format!("{}{}", source.variable, source.filter))
    }
}

/// Whether a value looks generated, like a token or a UUID, and not like a word, a number or an address.
fn looks_generated(value: &str) -> bool {
    let count = |class: fn(&u8) -> bool| value.bytes().filter(class).count();
    let (lower, upper) = (count(u8::is_ascii_lowercase), count(u8::is_ascii_uppercase));
    let has_digit = count(u8::is_ascii_digit) > 0;
    // Letters with digits, or a long text with many letters of both cases.
    let is_mixed =
        (has_digit && lower + upper > 0) || (value.len() >= 2 * MIN_TOKEN_LENGTH && lower.min(upper) > 4);
    is_mixed && value.len() >= MIN_TOKEN_LENGTH && !value.contains([' ', '@', ';']) && !value.contains("://")
}

/// The letters of a name, as the start of a variable's name.
fn stem(name: &str) -> String {
    let letter = |c: char| if c.is_ascii_alphabetic() { c } else { '_' };
    let letters: String = name.chars().take(40).map(letter).collect();
    match letters.trim_matches('_') {
        "" => "value".to_owned(),
        stem => stem.to_owned(),
    }
}
