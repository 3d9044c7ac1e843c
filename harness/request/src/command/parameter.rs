//! Where PostgreSQL's grammar accepts a bound parameter in place of a string constant.

use std::sync::LazyLock;

use regex::Regex;

/// The keywords that an expression may follow directly. Any other word before a string constant is its type.
const BEFORE_EXPRESSION: &str = "all and as asymmetric between both by case content default distinct document else escape first \
    for from groups having ilike in is key leading like limit next not of offset on or passing path placing range ref return \
    returning rows select similar symmetric then to trailing using value variadic version when where zone";
/// The statements that take no parameters.
const UTILITY_STATEMENTS: &str = "abort alter analyze begin comment commit copy do drop end grant listen lock notify prepare release reset \
    revoke rollback savepoint set show start truncate unlisten vacuum";
const INTERVAL_FIELDS: &str = "year month day hour minute second";
/// Twice the longest identifier, and room for modifiers. Looking no further back keeps the splitter linear.
const MAX_TYPE_BYTES: usize = 256;

/// A type name at the end of a text; the second group is its first word.
static TYPE_NAME: LazyLock<Option<Regex>> = LazyLock::new(|| {
    let pattern = r"(?ix) [^\w$.] (
        (?: \w+ \. )? ( [a-z_] \w* ) (?: \s+ (?: precision | varying ) )?
        (?: \s* \( [\d\s,]+ \) )? (?: \s+ with (?: out )? \s+ time \s+ zone )?
    ) $";
    Regex::new(pattern).ok()
});

/// Whether the space-separated `list` has `word`, ignoring case.
fn is_among(list: &str, word: &str) -> bool {
    list.split(' ').any(|known| known.eq_ignore_ascii_case(word))
}

pub(super) fn is_word_character(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
}

fn first_word(text: &str) -> &str {
    let mut words = text.trim_start().split(|c| !is_word_character(c));
    words.next().unwrap_or_default()
}

/// Whether the statement `sql` can have parameters at all.
pub(super) fn are_allowed(sql: &str) -> bool {
    !is_among(UTILITY_STATEMENTS, first_word(sql))
}

/// Removes the type of a constant such as `interval '1 day'` from the end of `sql`, and returns the type to cast to instead.
pub(super) fn take_type(sql: &mut String) -> Option<String> {
    let text = sql.trim_end();
    let search_start = text.ceil_char_boundary(text.len().saturating_sub(MAX_TYPE_BYTES));
    let found = TYPE_NAME.as_ref()?.captures(&text[search_start..])?;
    let type_name = found.get(1)?;
    let leading_word = found.get(2)?.as_str();
    // `E'...'`, `X'...'` and the like are other kinds of constant.
    if is_among(BEFORE_EXPRESSION, leading_word) || is_among("b e n x", leading_word) {
        return None;
    }
    // In a cast, `char` and `bit` have a length of one and would cut the value, so types of any length replace them.
    let cast_type = match type_name.as_str() {
        type_name if is_among("char character", type_name) => "bpchar",
        type_name if is_among("bit", type_name) => "varbit",
        type_name => type_name,
    };
    let cast_type = cast_type.to_owned();
    let type_start = search_start + type_name.start();
    sql.truncate(type_start);
    Some(cast_type)
}

/// Whether `rest` begins with the unit of a constant such as `interval '5' day`, which a cast would read as seconds.
pub(super) fn has_interval_field(cast_type: &str, rest: &str) -> bool {
    is_among("interval", cast_type) && is_among(INTERVAL_FIELDS, first_word(rest))
}
