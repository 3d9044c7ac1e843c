//! Learns tokens, whether or not a step captures them, and finds them again.
//!
//! A service may repeat one to any user or in its log, so they are known to the whole process. Every arrival may log in, so
//! only hashes of a limited number are kept, and instead of encoding each token, the search decodes the text. They become
//! `***` only in text that is quoted, never in values that a checker compares.

mod decode;
mod windows;

use std::borrow::Cow;
use std::collections::{HashMap, HashSet};
use std::hash::{DefaultHasher, Hasher as _};
use std::ops::Range;
use std::sync::{LazyLock, PoisonError, RwLock};

use serde_json::Value;

use self::windows::{Window, Windows};
use crate::forms::MIN_PART_BYTES;
use crate::names::{is_credential_field, is_credential_header};
use crate::shape::{generated_words, is_host, is_short_and_plain, looks_generated};
use crate::unescape::unescape;

/// A token is stored as blocks of this many letters and digits, so that a long one is also recognised when it is cut.
pub(crate) const BLOCK_BYTES: usize = 24;
/// The blocks in each of the three generations, which then take about 7 MB each.
const GENERATION_BLOCKS: usize = 100_000;
/// The most tokens without a telling name that are taken from one text.
const MAX_TOKENS: usize = 256;
/// The bytes of one token that are kept.
const MAX_TOKEN_BYTES: usize = 64 << 10;

static TOKENS: LazyLock<RwLock<Tokens>> = LazyLock::new(RwLock::default);

#[derive(Default)]
struct Generation {
    /// For the first bytes of a block, a bit for each length that such a block has.
    lengths: HashMap<Window, u32>,
    hashes: HashSet<u64>,
    windows: Windows,
}

/// The first generation stays, because it has the tokens of the setup and of users who log in once. The others rotate.
#[derive(Default)]
struct Tokens(Vec<Generation>);

fn hash(block: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(block);
    hasher.finish()
}

impl Tokens {
    /// Adds the letters and digits of a token, which no escaping changes. Returns whether it is new.
    fn insert(&mut self, token: &str, generation_blocks: usize) -> bool {
        let mut letters = unescape(token.as_bytes()).bytes;
        letters.retain(u8::is_ascii_alphanumeric);
        let last = &letters[letters.len().saturating_sub(BLOCK_BYTES)..];
        let mut is_new = false;
        let blocks = letters
            .as_chunks::<BLOCK_BYTES>()
            .0
            .iter()
            .map(|block| &block[..]);
        for (number, block) in blocks.chain([last]).enumerate() {
            let Some(head) = block.first_chunk() else { continue };
            if self
                .0
                .last()
                .is_none_or(|latest| latest.hashes.len() >= generation_blocks)
            {
                if self.0.len() == 3 {
                    self.0.remove(1);
                }
                self.0.push(Generation::default());
            }
            if let Some(latest) = self.0.last_mut() {
                *latest.lengths.entry(*head).or_default() |= 1 << block.len();
                is_new |= latest.hashes.insert(hash(block));
                // With the windows that reach into the next block.
                let rest = &letters[(number * BLOCK_BYTES).min(letters.len() - last.len())..];
                (latest.windows).insert(&rest[..rest.len().min(BLOCK_BYTES + MIN_PART_BYTES - 1)]);
            }
        }
        is_new
    }

    /// The length of the longest block that `letters` begin with. If they are `cut`, the start of a block is enough.
    fn block_at(&self, letters: &[u8], is_cut: bool) -> Option<usize> {
        let head: &Window = letters.first_chunk()?;
        let found = self.0.iter().filter_map(|generation| {
            let lengths = generation.lengths.get(head)?;
            (MIN_PART_BYTES..=BLOCK_BYTES).rev().find(|length| {
                lengths & (1 << length) != 0
                    && letters
                        .get(..*length)
                        .map_or(is_cut, |block| generation.hashes.contains(&hash(block)))
            })
        });
        Some(found.max()?.min(letters.len()))
    }

    fn may_contain(&self, window: Window) -> bool {
        self.0
            .iter()
            .any(|generation| generation.windows.may_contain(window))
    }

    /// The offset of each window of `bytes` that may be in a token, counted in letters and digits. Most text has none.
    fn known_windows(&self, bytes: &[u8]) -> Vec<usize> {
        let (mut known, mut window) = (Vec::new(), 0_u64);
        for (at, letter) in bytes
            .iter()
            .filter(|byte| byte.is_ascii_alphanumeric())
            .enumerate()
        {
            window = (window << 8) | u64::from(*letter);
            if at + 1 >= MIN_PART_BYTES && self.may_contain(window.to_be_bytes()) {
                known.push(at + 1 - MIN_PART_BYTES);
            }
        }
        known
    }

    /// The places of tokens in `bytes`, whatever stands between their letters and digits, and those of their fragments.
    fn find(&self, bytes: &[u8]) -> Vec<Range<usize>> {
        let known = self.known_windows(bytes);
        if known.is_empty() {
            return Vec::new();
        }
        let places: Vec<usize> = (0..bytes.len())
            .filter(|at| bytes[*at].is_ascii_alphanumeric())
            .collect();
        let letters: Vec<u8> = places.iter().map(|at| bytes[*at]).collect();
        let is_cut = bytes.trim_ascii_end().ends_with(b"...");
        let mut found: Vec<Range<usize>> = Vec::new();
        let mut found_until = 0;
        for &start in &known {
            let Some(length) = self.block_at(&letters[start..], is_cut) else {
                continue;
            };
            let joins_previous = start <= found_until;
            found_until = found_until.max(start + length);
            let mut end = places[found_until - 1] + 1;
            // If a long token was cut within its next block, the rest of the word is a part of it.
            if length == BLOCK_BYTES {
                end += bytes[end..]
                    .iter()
                    .take(BLOCK_BYTES)
                    .take_while(|byte| byte.is_ascii_alphanumeric())
                    .count();
            }
            match found.last_mut() {
                Some(previous) if joins_previous && places[start] <= previous.end + 1 => {
                    previous.end = previous.end.max(end);
                }
                _ => found.push(places[start]..end),
            }
        }
        for row in known.chunk_by(|start, next| start + 1 == *next) {
            let places = &places[row[0]..row[row.len() - 1] + MIN_PART_BYTES];
            found.extend(windows::fragments(bytes, places));
        }
        found
    }

    /// The places of tokens in `bytes`, in any encoding. They may overlap.
    fn places(&self, bytes: &[u8]) -> Vec<Range<usize>> {
        if self.0.is_empty() {
            return Vec::new();
        }
        let text = unescape(bytes);
        let mut found = self.find(&text.bytes);
        for (place, decoded) in decode::encoded_runs(&text.bytes) {
            if !self.find(&unescape(&decoded).bytes).is_empty() {
                found.push(place);
            }
        }
        let in_bytes = |place: Range<usize>| text.offset(place.start)..text.offset(place.end);
        found.into_iter().map(in_bytes).collect()
    }
}

/// Masks `tokens` in quoted text from now on, except those with `own_id`, which Tally has made up. Returns whether one is new.
pub(crate) fn learn<'a>(tokens: impl Iterator<Item = &'a str>, own_id: &str) -> bool {
    let mut is_new = false;
    for token in tokens.filter(|token| is_foreign(token, own_id)) {
        crate::feed::publish(start_of(token));
        let mut known = TOKENS.write().unwrap_or_else(PoisonError::into_inner);
        is_new |= known.insert(start_of(token), GENERATION_BLOCKS);
    }
    is_new
}

fn is_foreign(token: &str, own_id: &str) -> bool {
    own_id.is_empty() || !token.contains(own_id)
}

/// Like [`learn`], for the first of `tokens`, which only look like credentials.
fn learn_first<'a>(tokens: impl Iterator<Item = &'a str>, own_id: &str) -> bool {
    learn(
        tokens.filter(|token| is_foreign(token, own_id)).take(MAX_TOKENS),
        "",
    )
}

fn start_of(text: &str) -> &str {
    &text[..text.floor_char_boundary(MAX_TOKEN_BYTES)]
}

/// Learns the words of `text` that look generated, except those with `own_id`. Returns whether one is new.
pub fn learn_words(text: &str, own_id: &str) -> bool {
    learn_first(generated_words(text), own_id)
}

/// Like [`learn_words`], and also learns `value` as a whole unless it is evidently harmless.
pub fn learn_value(value: &str, own_id: &str) -> bool {
    learn_first(tokens_of_value(value), own_id)
}

/// Learns `token`, whatever it looks like.
pub fn learn_token(token: &str) {
    learn(std::iter::once(token), "");
}

/// Learns a `value` that was captured as a credential, but is too plain to stand out in its response: `48291736`,
/// `sid-4829-17`. Words, dates and hosts stay readable.
pub fn learn_captured(value: &str, own_id: &str) {
    let is_date = matches!(value.as_bytes(), [_, _, _, _, b'-', _, _, b'-', _, _]);
    if is_short_and_plain(value)
        && value.contains(char::is_numeric)
        && !value.contains('/')
        && !is_date
        && !is_host(value)
    {
        learn(std::iter::once(value), own_id);
    }
}

/// Whether `text` has a secret of any kind in it.
pub fn is_secret(text: &str) -> bool {
    let text = start_of(text);
    crate::mask(text) != text || !places(text.as_bytes()).is_empty()
}

/// Whether `text` is a number that is longer than a date, and no Unix time in seconds or milliseconds.
fn is_numeric_token(text: &str) -> bool {
    let is_time = matches!(text.len(), 10 | 13) && text.starts_with('1');
    text.len() > "20270102".len() && text.bytes().all(|byte| byte.is_ascii_digit()) && !is_time
}

/// Learns each value of a `body` in JSON, and the generated words of any other.
pub fn learn_body(body: &str, own_id: &str) {
    let Ok(root) = serde_json::from_str::<Value>(body) else {
        learn_value(body.trim(), own_id);
        return;
    };
    let mut tokens: Vec<Cow<'_, str>> = Vec::new();
    // Breadth first, so that a long list does not crowd out the tokens beside it.
    let mut pending = std::collections::VecDeque::from([("", &root)]);
    while let Some((key, value)) = pending.pop_front() {
        match value {
            Value::Array(items) => pending.extend(items.iter().map(|item| (key, item))),
            Value::Object(fields) => {
                tokens.extend(fields.keys().filter(|key| looks_generated(key)).map(Cow::from));
                pending.extend(fields.iter().map(|(key, field)| (key.as_str(), field)));
            }
            Value::String(text) if text.len() >= MIN_PART_BYTES => {
                tokens.extend(tokens_of_value(text).map(Cow::from));
                if is_credential_field(key) || is_short_and_plain(text) && is_credential_header(key) {
                    tokens.push(text.into());
                }
            }
            Value::Number(number) if looks_generated(&number.to_string()) || is_credential_field(key) => {
                tokens.push(number.to_string().into());
            }
            _ => {}
        }
    }
    learn_first(tokens.iter().map(|token| &**token), own_id);
}

/// The generated words of a value, and the value itself unless it is short and plain, a sentence, a time or an address.
fn tokens_of_value(value: &str) -> impl Iterator<Item = &str> {
    let is_compound =
        value.contains(char::is_whitespace) || value.contains("://") || value.starts_with(['{', '<']);
    let is_readable = !looks_generated(value)
        && !is_numeric_token(value)
        && (is_short_and_plain(value) || value.contains([':', '@', '/']) || is_host(value));
    let whole = (!is_compound && !is_readable).then_some(value);
    whole
        .into_iter()
        .chain(generated_words(value).filter(move |word| Some(*word) != whole))
}

/// The places of learned tokens in `bytes`.
pub(crate) fn places(bytes: &[u8]) -> Vec<Range<usize>> {
    TOKENS
        .read()
        .unwrap_or_else(PoisonError::into_inner)
        .places(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::forms::encodings;
    use crate::quote;

    fn masked(tokens: &Tokens, text: &str) -> String {
        String::from_utf8(crate::conceal::hide(
            text.as_bytes(),
            tokens.places(text.as_bytes()),
        ))
        .unwrap()
    }

    #[test]
    fn a_token_is_found_in_every_encoding() {
        for token in [
            "q7/Zr+4\"L<m>\u{e4}9 X&w'2K",
            "3f2b8c1e-9d4a-4e6b-8a7c-5d1f0e9b2a34",
        ] {
            let mut tokens = Tokens::default();
            tokens.insert(token, GENERATION_BLOCKS);
            let forms = encodings(token)
                .into_iter()
                .filter(|(name, _)| !name.contains("base64"));
            let within = ["a:", "al:", "ann:"].map(|user| {
                base64::Engine::encode(
                    &base64::engine::general_purpose::STANDARD_NO_PAD,
                    format!("{user}{token}"),
                )
            });
            for form in forms.map(|(_, form)| form).chain(within) {
                assert_eq!(
                    masked(&tokens, &format!("\u{e4} t={form}, 7")),
                    "\u{e4} t=***, 7",
                    "{form}"
                );
            }
            assert_eq!(masked(&tokens, &format!("t={} ...", &token[..17])), "t=*** ...");
        }
    }

    #[test]
    fn a_long_token_that_is_cut_leaves_no_rest() {
        let token = "q7Zr4Lm9Xc2Vb8Nk5Hd3Wf6Tg1Ys0PjAe4Ru7Mi2";
        let mut tokens = Tokens::default();
        tokens.insert(token, GENERATION_BLOCKS);
        assert_eq!(
            masked(&tokens, &format!("for {} now", &token[..36])),
            "for *** now"
        );
        assert_eq!(
            masked(&tokens, &format!("for {}...\n", &token[..12])),
            "for ***...\n"
        );
    }

    #[test]
    fn any_fragment_of_a_token_is_masked() {
        for token in [
            "q7Zr4Lm9Xc2Vb8Nk5Hd3Wf6Tg1Ys0PjAe4Ru7Mi2q9Lw3Ec8Rv5Tb1Yn6Um4I",
            "3f2b8c1e-9d4a-4e6b-8a7c-5d1f0e9b2a34",
        ] {
            let mut tokens = Tokens::default();
            tokens.insert(token, GENERATION_BLOCKS);
            for (start, end) in
                (0..token.len()).flat_map(|start| (start..=token.len()).map(move |end| (start, end)))
            {
                let cut = token[start..end].trim_matches('-');
                if cut.replace('-', "").len() >= MIN_PART_BYTES && looks_generated(cut) {
                    assert_eq!(
                        masked(&tokens, &format!("key ...{cut}: unknown")),
                        "key ...***: unknown",
                        "{cut}"
                    );
                }
            }
        }
    }

    #[test]
    fn an_id_that_only_begins_like_a_token_stays() {
        let mut tokens = Tokens::default();
        tokens.insert("65f1c0de9a3b7e0012ab34c1", GENERATION_BLOCKS);
        let text = "no order 65f1c0de9a3b7e0012ab34f7";
        assert_eq!(masked(&tokens, text), text);
    }

    #[test]
    fn a_token_at_the_end_of_a_large_login_is_learned() {
        learn_body(
            &format!(
                r#"{{"text": "{}", "z": "u5Hn8Bq2Vx7Kd"}}"#,
                "a word ".repeat(20_000)
            ),
            "",
        );
        assert_eq!(quote("u5Hn8Bq2Vx7Kd", 99), "***");
    }

    #[test]
    fn endless_logins_keep_the_first_and_the_latest_tokens() {
        let mut tokens = Tokens::default();
        for number in 1000..2000 {
            tokens.insert(&format!("q7Zr{number}x"), 10);
        }
        assert_eq!(
            tokens
                .0
                .iter()
                .map(|generation| generation.hashes.len())
                .sum::<usize>(),
            30
        );
        assert_eq!(
            masked(&tokens, "q7Zr1000x, q7Zr1500x, q7Zr1980x"),
            "***, q7Zr1500x, ***"
        );
    }

    #[test]
    fn a_quoted_login_keeps_what_is_harmless() {
        let long: String = (0..900).map(|number| number.to_string() + "Qx").collect();
        let shown = r#"{"a": "***", "b": ["***"], "next": "https://shop.example/in?c=***", "role": "administrator",
            "mail": "ann.smith@example.com", "until": "2027-01-02T11:06:54Z", "user": "u-run7Qx9f2-1"}"#;
        let tokens = [long.as_str(), "correct-horse-battery", "r3Fr9Sh2"];
        let body = tokens
            .iter()
            .fold(shown.to_owned(), |body, token| body.replacen("***", token, 1));
        learn_body(&body, "run7Qx9f2");
        assert_eq!(quote(&body, 200), shown);
        assert_eq!(crate::mask(&body), body);
    }

    #[test]
    fn a_number_is_a_token_if_it_is_long_or_captured() {
        learn_body(r#"{"a": "482917365521", "b": "1798888014", "c": 73920461}"#, "");
        for value in ["73920461", "2031-05-06", "moderator"] {
            learn_captured(value, "");
        }
        assert_eq!(
            quote("482917365521, 1798888014, 73920461, 2031-05-06, moderator", 99),
            "***, 1798888014, ***, 2031-05-06, moderator"
        );
    }
}
