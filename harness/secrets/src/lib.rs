//! Masks secrets in text that is recorded or shown.
//!
//! Before a run, [`discover`] finds the secrets of its experiment and [`register`] makes them known to the whole
//! process; [`discover_inherited`] and [`ContainerSecrets`] find those of programs and containers. All that is stored
//! or printed passes the [`gate`], so a new field or message needs no care. Only code that truncates or wraps text must
//! call [`mask`] first, because a part of a secret is not recognised.
//!
//! # Terms
//!
//! - A *registered* secret is known in advance, and becomes `{{ env.NAME }}`. Different texts stay different, so
//!   checkers may compare masked values; masking twice changes nothing.
//! - A secret is *typed* if the user wrote its value into the experiment or on the command line, instead of naming a
//!   variable.
//! - A *form* is a secret, or a part of it, in some encoding. An encoded secret becomes `{{ env.NAME | base64 }}` or
//!   the like.
//! - A *learned* token is one that Tally meets during a run, above all in the response to a login.
//! - *Quoted* text is what others wrote: a request, a response or a log. It may also have tokens that the service
//!   issued, parts of secrets, and credentials that Tally never met. They become `***` in what passes [`quote`], as all
//!   such text must, and in [stored logs](gate::mask_logs).
//!
//! # Example
//!
//! An experiment sends the header `Authorization: Bearer {{ env.TOKEN }}`. `discover` looks the variable up and returns
//! a `Secret`, which is passed to `register`. If the service repeats the token in an error, `gate::write_file` and
//! `gate::print_line` put `{{ env.TOKEN }}` in its place. If a login returns a session token, `learn_body` remembers
//! it, and `quote` shows it as `***` in the evidence of a failed request.

mod automaton;
mod conceal;
mod container;
mod discover;
mod environment;
mod feed;
mod forms;
mod fragments;
pub mod gate;
mod headers;
mod inherited;
mod inserts;
mod issued;
mod learned;
mod masker;
mod names;
mod quoted;
mod recognised;
mod scan;
mod settings;
mod shape;
mod sources;
mod spellings;
mod tokens;
mod unescape;

use std::borrow::Cow;
use std::sync::{Arc, PoisonError, RwLock};

use serde::{Deserialize, Serialize};

pub use conceal::{conceal, conceal_source, redact};
pub use container::ContainerSecrets;
pub use discover::{credential_sources, discover, discover_unused};
pub use feed::TokenFeed;
pub use forms::is_distinctive;
use gate::Content;
pub use headers::{is_harmless_header, is_recordable_header};
pub use inherited::discover_inherited;
pub use issued::with_issued;
pub use learned::{is_secret, learn_body, learn_captured, learn_token, learn_value, learn_words};
use masker::{Masker, Words};
pub use names::{
    is_credential_field, is_credential_header, is_credential_variable, is_csrf_token_name, is_key_name,
};
pub use quoted::quote;
pub use recognised::{has_credential, learn_named};
pub use shape::looks_generated;

/// A value that must not be recorded or shown.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Secret {
    /// The environment variable that holds it, followed by `| piece N` if it holds more.
    /// For a `typed` secret, the name that replaces it in the stored experiment.
    pub variable: String,
    pub value: String,
    /// Whether it is written in the experiment or on the command line.
    pub typed: bool,
}

impl std::fmt::Debug for Secret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Secret")
            .field("variable", &self.variable)
            .finish_non_exhaustive()
    }
}

static MASKER: RwLock<Option<Arc<Masker>>> = RwLock::new(None);

fn masker() -> Option<Arc<Masker>> {
    MASKER.read().unwrap_or_else(PoisonError::into_inner).clone()
}

/// Masks `secrets` in this process from now on. A variable that already stands for another value gets a number.
pub fn register(secrets: impl IntoIterator<Item = Secret>) {
    let mut masker = MASKER.write().unwrap_or_else(PoisonError::into_inner);
    let mut all = masker
        .as_ref()
        .map_or_else(Vec::new, |masker| masker.secrets.clone());
    let known_count = all.len();
    for mut secret in secrets {
        if all.iter().any(|known| known.value == secret.value) {
            continue;
        }
        let (name, mut number) = (secret.variable.clone(), 1);
        while all.iter().any(|known| known.variable == secret.variable) {
            number += 1;
            secret.variable = format!("{name}_{number}");
        }
        all.push(secret);
    }
    if all.len() > known_count {
        *masker = Some(Arc::new(Masker::new(all)));
    }
}

/// The registered secrets, for another process of Tally to [`register`].
pub fn registered() -> Vec<Secret> {
    masker().map_or_else(Vec::new, |masker| masker.secrets.clone())
}

/// Whether any secret is registered.
pub fn any_registered() -> bool {
    masker().is_some()
}

/// `text` without secrets.
pub fn mask(text: &str) -> Cow<'_, str> {
    let without_registered = match masker() {
        Some(masker) => masker.mask_text(text, Words::Masked),
        None => Cow::Borrowed(text),
    };
    issued::mask(without_registered)
}

/// Masks a stream in which a secret may span two chunks.
#[derive(Debug, Default)]
pub struct StreamMask {
    /// The end of the stream so far, which may be the start of a secret.
    held: Vec<u8>,
}

impl StreamMask {
    /// Takes the next chunk, and returns what can be written now.
    pub fn push<'a>(&mut self, chunk: &'a [u8]) -> Cow<'a, [u8]> {
        match masker() {
            Some(masker) => Cow::Owned(masker.mask_stream(&mut self.held, chunk)),
            None => Cow::Borrowed(chunk),
        }
    }

    /// Returns what was held back; call it when the writer has ended.
    pub fn finish(&mut self) -> Vec<u8> {
        Content::Text.mask(&std::mem::take(&mut self.held)).into_owned()
    }
}
