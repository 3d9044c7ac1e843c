//! Replaces all forms of a set of secrets in one pass over text, JSON or a stream.
//!
//! A secret that is a plain word, such as `postgres`, is masked only where it stands alone, and not where it may be a
//! name that Tally itself wrote.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::ops::Range;
use std::sync::OnceLock;

use aho_corasick::AhoCorasick;

use crate::Secret;
use crate::automaton::automaton;
use crate::forms::{forms, is_word, json_escaped};
use crate::fragments::Fragments;
use crate::spellings::{self, Spellings};

/// Whether secrets that are plain words are masked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Words {
    Masked,
    Kept,
}

struct Pattern {
    text: String,
    placeholder: String,
    is_word: bool,
}

pub(crate) struct Masker {
    pub(crate) secrets: Vec<Secret>,
    patterns: Vec<Pattern>,
    finder: AhoCorasick,
    /// Finds the patterns in serialised JSON, so that most lines need not be parsed.
    json_finder: AhoCorasick,
    spellings: Spellings,
    /// Built when text is first quoted.
    fragments: OnceLock<Fragments>,
}

/// The index and the text of each pattern that is no placeholder.
fn secret_texts(patterns: &[Pattern]) -> impl Iterator<Item = (usize, &str)> {
    let secret = patterns
        .iter()
        .enumerate()
        .filter(|(_, pattern)| pattern.text != pattern.placeholder);
    secret.map(|(index, pattern)| (index, pattern.text.as_str()))
}

impl Masker {
    pub(crate) fn new(secrets: Vec<Secret>) -> Self {
        let mut patterns = Vec::new();
        for (text, placeholder) in secrets.iter().flat_map(forms) {
            // A placeholder stands for itself, so that a secret within it, such as `TOKEN`, is not masked again.
            for text in [text, placeholder.clone()] {
                patterns.push(Pattern {
                    is_word: is_word(&text),
                    text,
                    placeholder: placeholder.clone(),
                });
            }
        }
        let secret_patterns = secret_texts(&patterns);
        Self {
            finder: automaton(patterns.iter().map(|pattern| &pattern.text)),
            json_finder: automaton(secret_patterns.map(|(_, text)| json_escaped(text))),
            spellings: Spellings::new(secret_texts(&patterns)),
            fragments: OnceLock::new(),
            patterns,
            secrets,
        }
    }

    pub(crate) fn fragments(&self) -> &Fragments {
        self.fragments
            .get_or_init(|| Fragments::new(secret_texts(&self.patterns).map(|(_, text)| text)))
    }

    /// The place and the pattern of each match, from left to right. Of those that begin together the longest wins, and
    /// then the exact one.
    fn find(&self, bytes: &[u8]) -> Vec<(Range<usize>, usize)> {
        let exact = self
            .finder
            .find_iter(bytes)
            .map(|found| (found.range(), found.pattern().as_usize()));
        let mut found: Vec<_> = exact.chain(self.spellings.find(bytes)).collect();
        found.sort_by_key(|(place, _)| (place.start, Reverse(place.end)));
        found.dedup_by(|(next, _), (kept, _)| next.start < kept.end);
        found
    }

    fn is_in_json(&self, json: &[u8]) -> bool {
        self.json_finder.is_match(json) || !self.spellings.find(json).is_empty()
    }

    pub(crate) fn mask_bytes<'a>(&self, bytes: &'a [u8], words: Words) -> Cow<'a, [u8]> {
        let mut masked = Replaced::of(bytes);
        for (place, index) in self.find(bytes) {
            let pattern = &self.patterns[index];
            let is_kept_word =
                pattern.is_word && (words == Words::Kept || !stands_alone(bytes, place.clone()));
            if is_kept_word || pattern.text == pattern.placeholder {
                continue;
            }
            let written = &bytes[place.clone()];
            if is_operand(bytes, place.clone()) {
                // Placeholders do not nest, and the stored experiment has to run.
                let name = pattern.placeholder.trim_matches(['{', '}', ' ']);
                masked.replace(place.start - 1..place.end + 1, name.as_bytes());
            } else if written == pattern.text.as_bytes() {
                masked.replace(place, pattern.placeholder.as_bytes());
            } else {
                masked.replace(
                    place,
                    spellings::placeholder(&pattern.placeholder, written).as_bytes(),
                );
            }
        }
        masked.finish()
    }

    pub(crate) fn mask_text<'a>(&self, text: &'a str, words: Words) -> Cow<'a, str> {
        match self.mask_bytes(text.as_bytes(), words) {
            Cow::Borrowed(_) => Cow::Borrowed(text),
            Cow::Owned(bytes) => Cow::Owned(String::from_utf8_lossy(&bytes).into_owned()),
        }
    }

    /// Masks the string values of serialised JSON, and leaves its keys and structure alone.
    pub(crate) fn mask_json<'a>(&self, json: &'a [u8]) -> Cow<'a, [u8]> {
        if !self.is_in_json(json) {
            return Cow::Borrowed(json);
        }
        let mut masked = Replaced::of(json);
        let mut at = 0;
        let mut last_key: &[u8] = &[];
        while let Some(string) = next_string(json, at) {
            at = string.end;
            let quoted = &json[string.clone()];
            let is_key = json.get(at) == Some(&b':');
            if is_key {
                last_key = quoted;
            } else if self.is_in_json(quoted)
                && let Ok(text) = serde_json::from_slice::<String>(quoted)
            {
                let is_array_item = !json[..string.start].trim_ascii_end().ends_with(b":");
                // The arguments, variables and login of an experiment are items of arrays.
                let is_credential = is_array_item && self.is_typed_secret(&text);
                let words = if !is_credential && may_be_tally_name(last_key, &text) {
                    Words::Kept
                } else {
                    Words::Masked
                };
                if let Cow::Owned(text) = self.mask_text(&text, words) {
                    masked.replace(string, serde_json::Value::from(text).to_string().as_bytes());
                }
            }
        }
        masked.finish()
    }

    /// Whether `text` is a secret that the user wrote into the experiment or on the command line.
    fn is_typed_secret(&self, text: &str) -> bool {
        self.secrets
            .iter()
            .any(|secret| secret.typed && secret.value == text)
    }

    /// Appends `chunk` to `held`, and returns the masked bytes that can be written now. A tail that may be the
    /// beginning of a secret stays in `held` until the next chunk.
    pub(crate) fn mask_stream(&self, held: &mut Vec<u8>, chunk: &[u8]) -> Vec<u8> {
        held.extend_from_slice(chunk);
        let partial_matches = self.patterns.iter().filter_map(|pattern| {
            let text = pattern.text.as_bytes();
            // An incomplete match lacks at least one byte.
            let earliest_start = held.len().saturating_sub(text.len() - 1);
            (earliest_start..held.len()).find(|start| text.starts_with(&held[*start..]))
        });
        let tail_start = partial_matches
            .chain(self.spellings.incomplete_start(held))
            .min()
            .unwrap_or(held.len());
        // The cut must not split a complete secret either.
        let spanning = self
            .find(held)
            .into_iter()
            .find(|(place, _)| place.contains(&tail_start));
        let cut = spanning.map_or(tail_start, |(place, _)| place.start);
        let tail = held.split_off(cut);
        let ready = std::mem::replace(held, tail);
        self.mask_bytes(&ready, Words::Masked).into_owned()
    }
}

/// Whether a JSON string may be one of Tally's own names, such as `steady` or `generator-late`. Tally reads those back, so they
/// must stay even if a password is the same word. `quoted_key` is the last key before the string.
fn may_be_tally_name(quoted_key: &[u8], text: &str) -> bool {
    let is_service_data = matches!(
        quoted_key,
        b"\"key\"" | b"\"value\"" | b"\"body\"" | b"\"response\""
    );
    !is_service_data
        && text
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "-_:#".contains(c))
}

/// Whether `range` is all of a quoted text that begins a placeholder.
fn is_operand(bytes: &[u8], range: Range<usize>) -> bool {
    let ([before @ .., open @ (b'\'' | b'"')], [close, ..]) = (&bytes[..range.start], &bytes[range.end..])
    else {
        return false;
    };
    open == close && before.trim_ascii_end().ends_with(b"{{")
}

/// Whether no letter or digit touches `range`, other than that of an escape such as `%20` or `\n` before it.
fn stands_alone(bytes: &[u8], range: Range<usize>) -> bool {
    let has_boundary_before = match bytes[..range.start] {
        [.., b'%', _, _] | [.., b'\\', _] | [] => true,
        [.., last] => !last.is_ascii_alphanumeric(),
    };
    has_boundary_before && !bytes.get(range.end).is_some_and(u8::is_ascii_alphanumeric)
}

/// The next string of `json` from `from` on, with its quotes.
fn next_string(json: &[u8], from: usize) -> Option<Range<usize>> {
    let start = from + json[from..].iter().position(|byte| *byte == b'"')?;
    let mut at = start + 1;
    loop {
        match json.get(at)? {
            b'"' => return Some(start..at + 1),
            b'\\' => at += 2,
            _ => at += 1,
        }
    }
}

/// Bytes in which ranges are replaced from left to right; they are copied only if there is one.
struct Replaced<'a> {
    original: &'a [u8],
    result: Vec<u8>,
    copied_until: usize,
}

impl<'a> Replaced<'a> {
    const fn of(original: &'a [u8]) -> Self {
        Self {
            original,
            result: Vec::new(),
            copied_until: 0,
        }
    }

    fn replace(&mut self, range: Range<usize>, with: &[u8]) {
        self.result
            .extend_from_slice(&self.original[self.copied_until..range.start]);
        self.result.extend_from_slice(with);
        self.copied_until = range.end;
    }

    fn finish(mut self) -> Cow<'a, [u8]> {
        if self.copied_until == 0 {
            return Cow::Borrowed(self.original);
        }
        self.result.extend_from_slice(&self.original[self.copied_until..]);
        Cow::Owned(self.result)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use base64::Engine as _;
    use base64::engine::general_purpose::STANDARD;
    use serde_json::{Value, json};

    use super::*;

    const TOKEN: &str = "s3/cr t+\"\u{e4}<42>";

    fn masker(secrets: &[(&str, &str)]) -> Masker {
        let secret = |(variable, value): &(&str, &str)| Secret {
            variable: (*variable).to_owned(),
            value: (*value).to_owned(),
            typed: false,
        };
        Masker::new(secrets.iter().map(secret).collect())
    }

    /// The encodings are written as Python, PHP and Go produce them.
    #[test]
    fn every_encoding_is_masked_and_stays_distinct() {
        let masker = masker(&[("TOKEN", TOKEN)]);
        let mut seen = BTreeSet::new();
        for form in [
            TOKEN,
            "s3%2Fcr%20t%2B%22%C3%A4%3C42%3E",
            "s3%2Fcr+t%2B%22%C3%A4%3C42%3E",
            "s3/cr%20t%2B%22%C3%A4%3C42%3E",
            "s3/cr t+\\\"\u{e4}<42>",
            "s3/cr t+\\\"\\u00e4<42>",
            "s3\\/cr t+\\\"\u{e4}<42>",
            "s3/cr t+\\\"\u{e4}\\u003c42\\u003e",
            "s3/cr t+&quot;\u{e4}&lt;42&gt;",
            &STANDARD.encode(TOKEN),
        ] {
            let masked = masker.mask_text(form, Words::Masked).into_owned();
            assert!(
                masked.starts_with("{{ env.TOKEN") && masked.ends_with(" }}"),
                "{form}: {masked}"
            );
            assert_eq!(masker.mask_text(&masked, Words::Masked), masked);
            assert!(seen.insert(masked), "{form}");
        }
    }

    #[test]
    fn a_password_is_masked_in_basic_authentication_whatever_the_user() {
        let masker = masker(&[("PASSWORD", TOKEN)]);
        for user in ["al", "ann", "anna"] {
            let header = STANDARD.encode(format!("{user}:{TOKEN}"));
            let masked = masker.mask_text(&header, Words::Masked);
            let (before, after) = (masked.find("{{").unwrap(), masked.rsplit("}}").next().unwrap());
            assert!(before <= 7 && after.len() <= 3, "{masked}");
        }
    }

    #[test]
    fn parts_that_a_service_may_repeat_are_masked() {
        let masker = masker(&[
            ("AUTH", "Bearer abc12345"),
            ("URL", "pg://ann:hunter2000@db/x"),
            ("C", "a=b; id=77aa88bb"),
        ]);
        let masked = masker.mask_text("abc12345 hunter2000 77aa88bb", Words::Masked);
        assert_eq!(
            masked,
            "{{ env.AUTH | part }} {{ env.URL | part }} {{ env.C | part }}"
        );
    }

    #[test]
    fn json_keeps_its_keys_numbers_and_names() {
        let masker = masker(&[
            ("A", "steady"),
            ("PIN", "1234"),
            ("N", "n0t-a-w0rd"),
            ("TOKEN", TOKEN),
        ]);
        let document = json!({
            "steady": 1234, "name": "steady", "value": "steady", "line": "\n0t-a-w0rd", "id": "n0t-a-w0rd",
            "reason": format!("unsteady 12345 steady {}", json!(TOKEN)),
        });
        let expected = json!({
            "steady": 1234, "name": "steady", "value": "{{ env.A }}", "line": "\n0t-a-w0rd", "id": "{{ env.N }}",
            "reason": "unsteady 12345 {{ env.A }} \"{{ env.TOKEN | escaped }}\"",
        });
        for text in [format!("{document}"), format!("{document:#}")] {
            assert_eq!(
                serde_json::from_slice::<Value>(&masker.mask_json(text.as_bytes())).unwrap(),
                expected
            );
        }
    }

    #[test]
    fn a_stream_is_masked_wherever_it_is_cut() {
        let masker = masker(&[
            ("TOKEN", TOKEN),
            ("LONGER", "ab1ab1ab1c"),
            ("SHORTER", "ab1ab1ab"),
        ]);
        let text = format!("a {TOKEN}{TOKEN} ab1ab1ab1c ab1ab1ab1 s3\n");
        for size in 1..text.len() {
            let mut held = Vec::new();
            let chunks = text.as_bytes().chunks(size);
            let masked: Vec<u8> = chunks
                .flat_map(|chunk| masker.mask_stream(&mut held, chunk))
                .collect();
            let expected = "a {{ env.TOKEN }}{{ env.TOKEN }} {{ env.LONGER }} {{ env.SHORTER }}1 s3\n";
            assert_eq!(String::from_utf8(masked).unwrap(), expected, "{size}");
        }
    }

    /// `c` in one of seven ways.
    fn spell(c: char, way: usize) -> String {
        let each_byte = |spell: fn(u8) -> String| c.to_string().bytes().map(spell).collect();
        match way % 7 {
            0 => c.to_string(),
            1 => each_byte(|byte| format!("%{byte:02X}")),
            2 => each_byte(|byte| format!("%25{byte:02x}")),
            3 => each_byte(|byte| format!("\\x{byte:02x}")),
            4 => each_byte(|byte| char::from(byte).to_string()),
            5 => format!("&#{};", u32::from(c)),
            _ => c
                .encode_utf16(&mut [0; 2])
                .iter()
                .map(|unit| format!("\\u{unit:04X}"))
                .collect::<Vec<_>>()
                .concat(),
        }
    }

    #[test]
    fn any_mix_of_escapes_is_masked_alike_in_text_json_and_streams() {
        for secret in [TOKEN, "Summer@2024+x", "\u{df}5%z&\u{436}\u{1f511}-x\u{e4}"] {
            let masker = masker(&[("X", secret)]);
            let (mut texts, mut results) = (BTreeSet::new(), BTreeSet::new());
            for seed in 0..49 {
                let spelled: String = secret
                    .chars()
                    .enumerate()
                    .map(|(at, c)| spell(c, seed + seed / 7 * at))
                    .collect();
                let text = format!("%20\u{e4}={spelled}&b\n");
                let masked = masker.mask_text(&text, Words::Masked).into_owned();
                assert!(
                    masked.starts_with("%20\u{e4}={{ env.X ") && masked.ends_with(" }}&b\n"),
                    "{text}: {masked}"
                );
                assert_eq!(masker.mask_text(&masked, Words::Masked), masked);
                assert_eq!(
                    masker.mask_json(json!([text]).to_string().as_bytes()),
                    json!([masked]).to_string().as_bytes()
                );
                let mut held = Vec::new();
                let streamed = text
                    .bytes()
                    .flat_map(|byte| masker.mask_stream(&mut held, &[byte]));
                assert_eq!(
                    String::from_utf8_lossy(&streamed.collect::<Vec<_>>()),
                    masked,
                    "{text}"
                );
                assert_eq!(texts.insert(text), results.insert(masked));
            }
        }
    }

    #[test]
    fn a_secret_in_latin_1_is_masked() {
        let masker = masker(&[("X", "p\u{e4}ss-geheim")]);
        for text in [
            b"p\xe4ss-geheim",
            "p\u{fffd}ss-geheim".as_bytes(),
            br"p\u00c3\u00a4ss-geheim",
        ] {
            assert!(
                masker
                    .mask_bytes(text, Words::Masked)
                    .starts_with(b"{{ env.X | spelling")
            );
        }
    }
}
