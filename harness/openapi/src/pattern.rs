//! Tests texts against the limits of a schema, and makes a text that matches a `pattern`.

use regex::bytes::RegexBuilder;
use regex_syntax::ParserBuilder;
use regex_syntax::hir::{Class, Hir, HirKind};
use tally_request::import::Text;

use crate::schema::Schema;

/// The length of a mark: with fewer letters, Tally does not take a text for unique.
const MARK_LETTERS: usize = 12;
/// The longest text that is generated, and the longest pattern that is read.
const MAX_LENGTH: usize = 4_096;
/// The memory of a compiled pattern, in bytes.
const MAX_COMPILED: usize = 1 << 20;
/// What compiling a pattern counts as, in nodes of the description.
const COMPILE_WORK: usize = 2_000;

/// Whether `text` has an allowed length and matches the pattern. `None` if the pattern cannot be compiled, as with a
/// look-ahead.
pub(crate) fn allows(schema: &Schema<'_>, text: &str) -> Option<bool> {
    let lengths = schema.count("minLength").unwrap_or(0)..=schema.count("maxLength").unwrap_or(usize::MAX);
    if !lengths.contains(&text.chars().count()) {
        return Some(false);
    }
    let Some(pattern) = schema.get("pattern").as_str() else {
        return Some(true);
    };
    if pattern.len() > MAX_LENGTH {
        return None;
    }
    let mut patterns = schema.document.patterns.borrow_mut();
    if !patterns.contains_key(pattern) {
        schema.document.spend(COMPILE_WORK).ok()?;
        // As in JavaScript, `\w` and `\d` are ASCII. Only `\p{L}` and its like need the Unicode tables.
        let compile = |unicode| {
            RegexBuilder::new(pattern)
                .unicode(unicode)
                .size_limit(MAX_COMPILED)
                .build()
        };
        patterns.insert(pattern.to_owned(), compile(false).or_else(|_| compile(true)).ok());
    }
    Some(patterns.get(pattern)?.as_ref()?.is_match(text.as_bytes()))
}

/// The placeholder for a value that no other request sends, if the schema allows one.
pub(crate) fn unique(schema: &Schema<'_>) -> Option<String> {
    if schema.is_fixed() {
        return None;
    }
    let length = schema
        .count("minLength")
        .unwrap_or(0)
        .clamp(MARK_LETTERS, MAX_LENGTH);
    let allows_letters = || {
        let alphabet = || ('a'..='z').cycle();
        let mut probes = (0..26)
            .step_by(5)
            .map(|start| alphabet().skip(start).take(length).collect::<String>());
        probes.all(|probe| allows(schema, &probe) == Some(true))
    };
    match schema.format() {
        "uuid" => Some("uuid".to_owned()),
        "" | "string" | "text" | "slug" | "password" if allows_letters() => Some(format!("text({length})")),
        _ => None,
    }
}

/// A text that the schema allows. It is random where the pattern repeats a class, because the field may have to be unique.
pub(crate) fn matching(schema: &Schema<'_>) -> Option<Text> {
    let pattern = schema.get("pattern").as_str().unwrap_or("[a-z]*");
    schema.document.spend(COMPILE_WORK / 10 + pattern.len()).ok()?;
    let tree = ParserBuilder::new().build().parse(pattern).ok()?;
    let lengths = [
        Some(MARK_LETTERS),
        schema.count("maxLength"),
        schema.count("minLength"),
        Some(1),
    ];
    lengths.into_iter().flatten().find_map(|length| {
        let mut draft = Draft::default();
        draft.push(&tree, length.min(MAX_LENGTH))?;
        allows(schema, &draft.instance)?.then_some(draft.template)
    })
}

/// A template, and one of the texts that it yields.
#[derive(Default)]
struct Draft {
    template: Text,
    instance: String,
    visited: usize,
}

impl Draft {
    /// Appends a match of `tree`, with as close to `length` characters for each repeated class as it allows.
    fn push(&mut self, tree: &Hir, length: usize) -> Option<()> {
        self.visited += 1;
        if self.instance.len() + self.visited > 2 * MAX_LENGTH {
            return None;
        }
        match tree.kind() {
            HirKind::Empty | HirKind::Look(_) => {}
            HirKind::Literal(literal) => self.push_literal(str::from_utf8(&literal.0).ok()?),
            HirKind::Class(class) => self.push_class(class, 1)?,
            HirKind::Capture(group) => self.push(&group.sub, length)?,
            HirKind::Concat(parts) => parts.iter().try_for_each(|part| self.push(part, length))?,
            HirKind::Alternation(choices) => self.push(choices.first()?, length)?,
            HirKind::Repetition(repetition) => match repetition.sub.kind() {
                HirKind::Class(class) => {
                    let most = repetition.max.map_or(length, |most| length.min(most as usize));
                    self.push_class(class, most.max(repetition.min as usize))?;
                }
                _ => (0..repetition.min).try_for_each(|_| self.push(&repetition.sub, length))?,
            },
        }
        Some(())
    }

    fn push_literal(&mut self, text: &str) {
        self.template.push_str(text);
        self.instance.push_str(text);
    }

    fn push_class(&mut self, class: &Class, count: usize) -> Option<()> {
        let Class::Unicode(class) = class else {
            return None;
        };
        if count == 0 || count > MAX_LENGTH {
            return (count == 0).then_some(());
        }
        let is_member = |c: &char| {
            class
                .iter()
                .any(|range| (range.start()..=range.end()).contains(c))
        };
        let mut alphabets = ['a'..='z', 'A'..='Z', '0'..='9']
            .map(|all| all.filter(is_member).collect::<String>())
            .into_iter();
        match alphabets.find(|alphabet| !alphabet.is_empty()) {
            Some(alphabet) => {
                self.template
                    .push_placeholder(&format!("text({count}, '{alphabet}')"));
                self.instance.push_str(&alphabet[..1].repeat(count));
            }
            None => self.push_literal(&class.iter().next()?.start().to_string().repeat(count)),
        }
        Some(())
    }
}
