//! Reads EDN (<https://github.com/edn-format/edn>) as JSON values, and the further forms that Clojure prints.
//!
//! Keywords, symbols and characters become strings, lists and sets become arrays, and tags are dropped.

use serde_json::{Number, Value};

use super::limits::Allowance;

type Parsed<T> = Result<T, String>;

/// Reads the elements of one event, within its limits.
pub(super) struct Reader<'a> {
    /// What has not been read yet.
    pub(super) rest: &'a str,
    allowance: Allowance,
}

fn invalid(why: &str) -> String {
    format!("invalid EDN: {why}")
}

fn cut_off() -> String {
    invalid("this event is cut off")
}

fn is_blank(c: char) -> bool {
    c.is_whitespace() || c == ','
}

/// Skips white space, commas and comments.
pub(super) fn skip_blank(mut text: &str) -> &str {
    loop {
        text = text.trim_start_matches(is_blank);
        if !text.starts_with(';') {
            return text;
        }
        text = text.trim_start_matches(|c| !matches!(c, '\n' | '\r'));
    }
}

impl<'a> Reader<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        Self {
            rest: text,
            allowance: Allowance::default(),
        }
    }

    /// Consumes `prefix` if it comes next, and returns whether it did.
    fn eat(&mut self, prefix: &str) -> bool {
        let rest = self.rest.strip_prefix(prefix);
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }

    fn take(&mut self, length: usize) -> &'a str {
        let (taken, rest) = self.rest.split_at(length);
        self.rest = rest;
        taken
    }

    fn character(&mut self) -> Parsed<char> {
        let first = self.rest.chars().next().ok_or_else(cut_off)?;
        self.take(first.len_utf8());
        Ok(first)
    }

    fn token(&mut self) -> &'a str {
        let ends = |c| is_blank(c) || matches!(c, '(' | ')' | '[' | ']' | '{' | '}' | '"' | ';' | '\\');
        self.take(self.rest.find(ends).unwrap_or(self.rest.len()))
    }

    fn nested<T>(&mut self, inner: impl FnOnce(&mut Self) -> Parsed<T>) -> Parsed<T> {
        self.allowance.enter()?;
        let result = inner(self);
        self.allowance.leave();
        result
    }

    /// Skips blanks, discarded elements (`#_x`) and Clojure's metadata (`^x`).
    pub(super) fn skip(&mut self) -> Parsed<()> {
        loop {
            self.rest = skip_blank(self.rest);
            if !self.eat("#_") && !self.eat("^") {
                return Ok(());
            }
            self.nested(Self::value)?;
        }
    }

    /// Consumes `delimiter` if it comes next.
    fn eat_closing(&mut self, delimiter: &str) -> Parsed<bool> {
        self.skip()?;
        Ok(self.eat(delimiter))
    }

    /// The entries of a map whose keys are keywords. Recent versions of Jepsen print a record: `#jepsen.history.Op{...}`.
    pub(super) fn record(&mut self) -> Parsed<Vec<(&'a str, Value)>> {
        while self.rest.starts_with('#') && !self.rest.starts_with("#{") {
            self.token();
            self.skip()?;
        }
        if !self.eat("{") {
            return Err("an event must be a map".to_owned());
        }
        self.nested(|reader| {
            let mut entries = Vec::new();
            while !reader.eat_closing("}")? {
                if reader.eat(":") {
                    let name = reader.keyword()?;
                    entries.push((name, reader.value()?));
                } else {
                    // Skip a key that is not a keyword, and its value.
                    reader.value()?;
                    reader.value()?;
                }
            }
            Ok(entries)
        })
    }

    /// The next element.
    pub(super) fn value(&mut self) -> Parsed<Value> {
        self.skip()?;
        self.allowance.count_value()?;
        let start = self.rest;
        match self.character()? {
            '[' => self.items("]").map(Value::Array),
            '(' => self.items(")").map(Value::Array),
            '{' => self.map(),
            '"' => self.string().map(Value::String),
            ':' => self.keyword().map(Value::from),
            '\\' => self.named_character(),
            '#' => self.after_hash(),
            delimiter @ (']' | ')' | '}') => Err(invalid(&format!("unexpected `{delimiter}`"))),
            _ => {
                self.rest = start;
                atom(self.token())
            }
        }
    }

    fn keyword(&mut self) -> Parsed<&'a str> {
        match self.token() {
            "" => Err(invalid("a keyword has no name")),
            name => Ok(name),
        }
    }

    fn items(&mut self, delimiter: &str) -> Parsed<Vec<Value>> {
        self.nested(|reader| {
            let mut items = Vec::new();
            while !reader.eat_closing(delimiter)? {
                items.push(reader.value()?);
            }
            Ok(items)
        })
    }

    /// Maps and sets are sorted, so that equal ones are written alike.
    fn map(&mut self) -> Parsed<Value> {
        let mut items = self.items("}")?.into_iter();
        let mut entries = Vec::new();
        while let Some(key) = items.next() {
            let value = items
                .next()
                .ok_or_else(|| invalid("a map has a key without a value"))?;
            entries.push((key_text(key), value));
        }
        entries.sort_by(|a, b| a.0.cmp(&b.0));
        Ok(Value::Object(entries.into_iter().collect()))
    }

    /// What follows a `#`.
    fn after_hash(&mut self) -> Parsed<Value> {
        if self.eat("{") {
            let mut items = self.items("}")?;
            // `Ok` sorts before `Err`: first the integers by value, then the rest by their text.
            items.sort_by_cached_key(|item| item.as_i64().ok_or_else(|| item.to_string()));
            return Ok(Value::Array(items));
        }
        if self.eat("\"") {
            return self.regex();
        }
        match self.token() {
            "" => Err(invalid("`#` has no tag")),
            // `##Inf`, `##NaN`, and a var: `#'name`.
            name if name.starts_with(['#', '\'']) => Ok(name[1..].into()),
            _ => self.nested(Self::value),
        }
    }

    /// A regular expression, in which backslashes are kept as written.
    fn regex(&mut self) -> Parsed<Value> {
        let mut text = String::new();
        loop {
            match self.character()? {
                '"' => return Ok(text.into()),
                '\\' => text.extend(['\\', self.character()?]),
                other => text.push(other),
            }
        }
    }

    fn string(&mut self) -> Parsed<String> {
        let mut text = String::new();
        loop {
            text.push_str(self.take(self.rest.find(['"', '\\']).ok_or_else(cut_off)?));
            if self.character()? == '"' {
                return Ok(text);
            }
            match self.character()? {
                't' => text.push('\t'),
                'r' => text.push('\r'),
                'n' => text.push('\n'),
                'b' => text.push('\u{8}'),
                'f' => text.push('\u{c}'),
                same @ ('"' | '\\') => text.push(same),
                'u' => self.code_units(&mut text)?,
                other => return Err(invalid(&format!("unknown escape `\\{}`", other.escape_debug()))),
            }
        }
    }

    /// A run of `\uXXXX`, after its first `\u`. As in Java, these are UTF-16.
    fn code_units(&mut self, text: &mut String) -> Parsed<()> {
        let mut units = Vec::new();
        while units.is_empty() || self.eat("\\u") {
            let unit = self.rest.get(..4).and_then(code_unit);
            units.push(unit.ok_or_else(|| invalid("`\\u` needs four hexadecimal digits"))?);
            self.take(4);
        }
        text.push_str(&String::from_utf16_lossy(&units));
        Ok(())
    }

    /// What follows a backslash: `a`, `(`, `newline`, `u00e9`.
    fn named_character(&mut self) -> Parsed<Value> {
        let first = self.character()?;
        let more = if first.is_alphanumeric() { self.token() } else { "" };
        let name = format!("{first}{more}");
        Ok(match (name.as_str(), code_unit(more)) {
            _ if more.is_empty() => name.into(),
            ("newline", _) => "\n".into(),
            ("return", _) => "\r".into(),
            ("space", _) => " ".into(),
            ("tab", _) => "\t".into(),
            ("backspace", _) => "\u{8}".into(),
            ("formfeed", _) => "\u{c}".into(),
            (_, Some(unit)) if first == 'u' => String::from_utf16_lossy(&[unit]).into(),
            _ => return Err(invalid(&format!("unknown character `\\{name:.40}`"))),
        })
    }
}

/// A key of a map as text. Its strings are not escaped: for maps within keys, each level would double the backslashes.
fn key_text(key: Value) -> String {
    let list = |items: Vec<String>| items.join(" ");
    match key {
        Value::String(text) => text,
        Value::Array(items) => format!("[{}]", list(items.into_iter().map(key_text).collect())),
        Value::Object(entries) => {
            let items = entries
                .into_iter()
                .flat_map(|(key, value)| [key, key_text(value)]);
            format!("{{{}}}", list(items.collect()))
        }
        other => other.to_string(),
    }
}

fn code_unit(digits: &str) -> Option<u16> {
    let is_hex = digits.len() == 4 && digits.bytes().all(|digit| digit.is_ascii_hexdigit());
    if !is_hex {
        return None;
    }
    u16::from_str_radix(digits, 16).ok()
}

/// A constant, a number or a symbol.
fn atom(token: &str) -> Parsed<Value> {
    let unsigned = token.strip_prefix(['+', '-']).unwrap_or(token);
    match token {
        "nil" => Ok(Value::Null),
        "true" => Ok(true.into()),
        "false" => Ok(false.into()),
        _ if unsigned.starts_with(|c: char| c.is_ascii_digit()) => {
            let sign = if token.starts_with('-') { "-" } else { "" };
            number(sign, unsigned).ok_or_else(|| invalid(&format!("`{token:.40}` is not a number")))
        }
        _ => Ok(token.into()),
    }
}

/// Reads `12`, a big integer `12N`, `0xC`, `2r1100` (radix 2), a ratio `1/2`, `1.5` or an exact decimal `1.50M`.
/// A number that 64 bits would round stays text, so that it equals only itself.
fn number(sign: &str, text: &str) -> Option<Value> {
    let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|digit| digit.is_ascii_digit());
    let integer_or_text = |digits: &str, radix: u32| {
        let magnitude = i128::from_str_radix(digits, radix).ok();
        let number =
            magnitude.and_then(|n| Number::from_i128(if sign.is_empty() { n } else { n.checked_neg()? }));
        number.map_or_else(|| format!("{sign}{digits}").into(), Value::Number)
    };
    let in_radix = |digits: &str, radix: u32| {
        let is_valid = (2..=36).contains(&radix) && digits.chars().all(|digit| digit.is_digit(radix));
        (is_valid && !digits.is_empty()).then(|| integer_or_text(digits, radix))
    };
    if let Some(integer) = in_radix(text.strip_suffix('N').unwrap_or(text), 10) {
        return Some(integer);
    }
    if let Some(digits) = text.strip_prefix("0x").or_else(|| text.strip_prefix("0X")) {
        return in_radix(digits, 16);
    }
    if let Some((radix, digits)) = text.split_once(['r', 'R']) {
        return in_radix(digits, radix.parse().ok()?);
    }
    if let Some((numerator, denominator)) = text.split_once('/') {
        return (is_digits(numerator) && is_digits(denominator)).then(|| format!("{sign}{text}").into());
    }
    let Some(decimal) = text.strip_suffix('M') else {
        let float = Number::from_f64(format!("{sign}{text}").parse().ok()?);
        return Some(float.map_or_else(|| format!("{sign}Inf").into(), Value::Number));
    };
    // Parsed only to check the syntax. Trailing zeros are dropped, so that `1.50M` equals `1.5M`.
    decimal.parse::<f64>().ok()?;
    let has_plain_fraction = decimal.contains('.') && !decimal.contains(['e', 'E']);
    let shortest = if has_plain_fraction {
        decimal.trim_end_matches('0').trim_end_matches('.')
    } else {
        decimal
    };
    Some(integer_or_text(shortest, 10))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn every_form_of_the_specification_is_read() {
        for (text, value) in [
            ("(nil true false)", json!([null, true, false])),
            ("[0 -0 +7 12N -3N 0x1f 2r101]", json!([0, 0, 7, 12, -3, 31, 5])),
            ("18446744073709551615", json!(u64::MAX)),
            ("-36893488147419103233N", json!("-36893488147419103233")),
            (
                "[1.5 -2e3 1.E-1 ##Inf ##NaN]",
                json!([1.5, -2000.0, 0.1, "Inf", "NaN"]),
            ),
            (
                "[1.50M 10M 10.0M 1E+3M -1/3]",
                json!(["1.5", 10, 10, "1E+3", "-1/3"]),
            ),
            (
                r#""a\t\"\\\u00e9\ud83d\ude00;,""#,
                json!("a\t\"\\\u{e9}\u{1f600};,"),
            ),
            (
                r#"[\a\b \newline \u00e9 \u \] \" \,]"#,
                json!(["a", "b", "\n", "\u{e9}", "u", "]", "\"", ","]),
            ),
            (
                "[a/b / - +x <=> a#b' :k :n/k :1]",
                json!(["a/b", "/", "-", "+x", "<=>", "a#b'", "k", "n/k", "1"]),
            ),
            ("#{10 9 :a}", json!([9, 10, "a"])),
            (
                "{:b 1, \"a\" 2, [1 {2 3}] nil}",
                json!({ "[1 {2 3}]": null, "a": 2, "b": 1 }),
            ),
            ("[1 #_2 #_ #_ 3 [4] ; five\n 6 #_7]", json!([1, 6])),
            ("#inst \"2020-01-01T00:00:00Z\"", json!("2020-01-01T00:00:00Z")),
            ("#my/a #my/b[1]", json!([1])),
            (
                r#"[#:n{:a 1} #"\d\"" #'n/v ^:m x]"#,
                json!([{ "a": 1 }, r#"\d\""#, "n/v", "x"]),
            ),
        ] {
            let mut reader = Reader::new(text);
            assert_eq!((reader.value(), reader.rest), (Ok(value), ""), "{text}");
        }
    }

    #[test]
    fn what_is_not_edn_is_refused() {
        for text in [
            "",
            "[1",
            "[1)",
            "{1}",
            "\"a",
            r#""\q""#,
            r#""\u12""#,
            "1O",
            "1.2.3M",
            "0x",
            "99r1",
            ": a",
            "# a",
            "#_",
            "[#a]",
            r"\ab",
        ] {
            let error = Reader::new(text).value().unwrap_err();
            assert!(error.starts_with("invalid EDN: "), "{text}: {error}");
        }
    }
}
