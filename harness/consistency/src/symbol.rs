//! Keys and values as 32-bit numbers.

use std::borrow::Cow;
use std::collections::HashMap;

use serde_json::Value;

/// A key or a value. Small integers stand for themselves, and `7` equals `"7"`, as most protocols return numbers as text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Symbol(pub(crate) u32);

/// Symbols below this number stand for that integer. The others, less this number, are indices into the texts.
const FIRST_TEXT: u32 = 1 << 31;

impl Symbol {
    /// No value, or the empty string: many stores do not distinguish the two.
    pub(crate) const NIL: Self = Self(u32::MAX);
}

/// The texts of a history.
#[derive(Debug, Default)]
pub struct Symbols {
    texts: Vec<Box<str>>,
    by_text: HashMap<Box<str>, Symbol>,
}

impl Symbols {
    pub(crate) fn intern(&mut self, value: &Value) -> Symbol {
        if let Some(number) = value.as_u64()
            && number < u64::from(FIRST_TEXT)
        {
            return Symbol(number as u32);
        }
        match value {
            Value::Null => Symbol::NIL,
            Value::String(text) => self.intern_text(text),
            other => self.intern_text(&other.to_string()),
        }
    }

    fn intern_text(&mut self, text: &str) -> Symbol {
        // `007` and `+7` parse as 7 too, but must stay distinct from it.
        let is_canonical = text == "0" || !text.starts_with(['0', '+']);
        match text.parse() {
            Ok(number) if number < FIRST_TEXT && is_canonical => Symbol(number),
            _ if text.is_empty() => Symbol::NIL,
            _ => self.by_text.get(text).copied().unwrap_or_else(|| {
                let symbol = Symbol(FIRST_TEXT + self.texts.len() as u32);
                self.texts.push(text.into());
                self.by_text.insert(text.into(), symbol);
                symbol
            }),
        }
    }

    pub(crate) fn text(&self, symbol: Symbol) -> Cow<'_, str> {
        match symbol {
            Symbol::NIL => "".into(),
            Symbol(number @ ..FIRST_TEXT) => number.to_string().into(),
            Symbol(number) => Cow::Borrowed(&self.texts[(number - FIRST_TEXT) as usize]),
        }
    }

    pub(crate) fn value(&self, symbol: Symbol) -> Value {
        match symbol {
            Symbol::NIL => Value::Null,
            Symbol(number @ ..FIRST_TEXT) => number.into(),
            _ => self.text(symbol).into(),
        }
    }

    /// Formats `symbol` for a message. A long text keeps its end, which is where appended values differ.
    pub(crate) fn show(&self, symbol: Symbol) -> String {
        const LONGEST: usize = 40;
        let text = self.text(symbol);
        match symbol {
            Symbol::NIL => "nothing".to_owned(),
            Symbol(..FIRST_TEXT) => text.into_owned(),
            _ => match text.char_indices().nth_back(LONGEST) {
                Some((tail_start, _)) if tail_start > 0 => format!("`...{}`", &text[tail_start..]),
                _ => format!("`{text}`"),
            },
        }
    }

    /// Formats the last elements of `list` for a message: `[... 5 6 7 8]`.
    pub(crate) fn show_list(&self, list: &[Symbol]) -> String {
        const LONGEST: usize = 4;
        let skipped = list.len().saturating_sub(LONGEST);
        let shown: Vec<_> = list[skipped..]
            .iter()
            .map(|element| self.show(*element))
            .collect();
        format!("[{}{}]", if skipped > 0 { "... " } else { "" }, shown.join(" "))
    }
}
