//! Reads the names that descriptions use, in any of their spellings, and makes names for the experiment.

/// The most characters of the description that a message or a comment quotes.
const MAX_QUOTED: usize = 160;
/// Leaves room for a verb and a number within the 40 characters of a step's name.
const MAX_NAME: usize = 26;

/// The words of a name, in lower case: `X-ApiKey` has `x`, `api` and `key`.
pub(crate) fn words(name: &str) -> Vec<String> {
    let mut spaced = String::new();
    let mut previous = ' ';
    for c in name.chars().take(MAX_QUOTED) {
        if c.is_ascii_uppercase() && (previous.is_ascii_lowercase() || previous.is_ascii_digit()) {
            spaced.push(' ');
        }
        let is_kept = c.is_ascii_alphanumeric();
        spaced.push(if is_kept { c.to_ascii_lowercase() } else { ' ' });
        previous = c;
    }
    spaced.split_whitespace().map(str::to_owned).collect()
}

/// A name without case and separators, so that `FriendlyName` equals `friendly_name`.
pub(crate) fn plain(name: &str) -> String {
    words(name).concat()
}

/// Whether `word` is one of the words of `list`.
pub(crate) fn is_among(word: &str, list: &str) -> bool {
    list.split_whitespace().any(|known| known == word)
}

/// Whether the last word of `name` is one of `list`.
pub(crate) fn ends_in(name: &str, list: &str) -> bool {
    words(name).last().is_some_and(|word| is_among(word, list))
}

/// Whether a field or a parameter is named like the id of something.
pub(crate) fn is_id(name: &str) -> bool {
    ends_in(name, "id ids uuid guid sid pk")
}

/// The singular of an English noun, as far as its ending tells.
pub(crate) fn singular(noun: &str) -> String {
    let ends_in_any = |endings: &[&str]| endings.iter().any(|ending| noun.ends_with(ending));
    if let Some(stem) = noun.strip_suffix("ies") {
        format!("{stem}y")
    } else if ends_in_any(&["sses", "xes", "ches", "shes", "oes", "tuses", "iases"]) {
        noun[..noun.len() - 2].to_owned()
    } else if ends_in_any(&["ss", "us"]) {
        noun.to_owned()
    } else {
        noun.strip_suffix('s').unwrap_or(noun).to_owned()
    }
}

/// A name for a load or a step: `pull-request`. It begins with a letter, because variables are named after it.
pub(crate) fn label(text: &str) -> String {
    let mut name = words(text).join("-");
    if !name.starts_with(|c: char| c.is_ascii_alphabetic()) {
        name.insert_str(0, "item-");
    }
    name.truncate(MAX_NAME);
    name.trim_end_matches('-').to_owned()
}

/// The environment variable for a value. The prefix keeps a description from asking for the user's other secrets.
pub(crate) fn variable(name: &str) -> String {
    let words = words(name).into_iter();
    let words: Vec<String> = words.skip_while(|word| is_among(word, "x api")).collect();
    let name = if words.is_empty() {
        "value".to_owned()
    } else {
        words.join("_")
    };
    format!("API_{}", name.to_uppercase())
}

/// Text of the description for a message or a comment: short, and without line breaks or control characters.
pub(crate) fn quoted(text: &str) -> String {
    let mut line = String::new();
    for c in text.chars().take(MAX_QUOTED) {
        match c {
            '"' | '\'' | '\\' => line.push(c),
            _ => line.extend(c.escape_debug()),
        }
    }
    if text.chars().nth(MAX_QUOTED).is_some() {
        line.push_str("...");
    }
    line
}
