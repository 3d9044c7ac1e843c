//! Masks text that others wrote: requests, responses and logs. Evidence and stored logs get the same treatment.

use std::borrow::Cow;

use crate::conceal::hide;
use crate::fragments::is_cut_from;
use crate::learned::{self, BLOCK_BYTES};
use crate::masker::Masker;
use crate::recognised;

/// `text` without secrets of any kind, for quoting its first `shown_chars` characters. It may be cut somewhere after those.
pub fn quote(text: &str, shown_chars: usize) -> Cow<'_, str> {
    /// A block that begins in the part that is shown ends within this many characters, however it is encoded.
    const MARGIN: usize = 8 * BLOCK_BYTES;
    let text = crate::mask(text);
    let masker = crate::masker();
    let mut registered = masker.iter().flat_map(|masker| &masker.secrets);
    if crate::issued::is_fragment(&text) || registered.any(|secret| is_cut_from(&secret.value, &text)) {
        return "***".into();
    }
    // Masking shortens the text, so the search widens until enough is left.
    let needed = shown_chars.saturating_add(MARGIN);
    let mut searched = needed;
    loop {
        searched = searched.saturating_mul(2);
        let start = &text[..text.floor_char_boundary(searched)];
        let masked = mask_foreign(start.as_bytes(), masker.as_deref());
        let masked = String::from_utf8_lossy(&masked);
        if start.len() == text.len() || masked.chars().count() >= needed {
            return masked.into_owned().into();
        }
    }
}

/// `bytes` with `***` for learned tokens, for fragments of the secrets of `masker`, and for credentials that their name or
/// form gives away. Whole secrets must be masked already. Bytes that are not UTF-8 stay as they are.
pub(crate) fn mask_foreign(bytes: &[u8], masker: Option<&Masker>) -> Vec<u8> {
    let mut masked = Vec::with_capacity(bytes.len());
    for chunk in learned::mask(bytes).utf8_chunks() {
        let text = chunk.valid();
        let mut places: Vec<_> = recognised::credentials(text).collect();
        places.extend(masker.iter().flat_map(|masker| masker.fragments().find(text)));
        masked.extend(hide(text, places).as_bytes());
        masked.extend(chunk.invalid());
    }
    masked
}
