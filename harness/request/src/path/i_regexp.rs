//! Translates an I-Regexp (RFC 9485), the kind of pattern that JSONPath has, into the syntax of the `regex` crate.
//!
//! The two differ: here `.` matches neither line break, `&&` and `~~` in a class are plain characters, and there are no flags, no
//! lazy quantifiers and no `\d`, `\s` or `\w`.

use std::str::Chars;

/// The general categories of Unicode that `\p{...}` may name.
const CATEGORIES: &str =
    "L Ll Lm Lo Lt Lu M Mc Me Mn N Nd Nl No P Pc Pd Pe Pf Pi Po Ps Z Zl Zp Zs S Sc Sk Sm So C Cc Cf Cn Co";

/// The same pattern for the `regex` crate; none if it is no I-Regexp.
pub(super) fn translate(pattern: &str) -> Option<String> {
    let mut translator = Translator {
        rest: pattern.chars(),
        output: String::new(),
    };
    translator.expression()?;
    Some(translator.output)
}

/// Each method reads one part of the grammar, and returns none if that is malformed.
struct Translator<'a> {
    rest: Chars<'a>,
    output: String,
}

impl<'a> Translator<'a> {
    fn expression(&mut self) -> Option<()> {
        let mut open_groups = 0_usize;
        let (mut follows_atom, mut starts_branch) = (false, true);
        while let Some(character) = self.rest.next() {
            let next = self.rest.clone().next();
            let is_quantifier = "*+?{".contains(character);
            match character {
                _ if is_quantifier && !follows_atom => return None,
                ']' | '}' => return None,
                '*' | '+' | '?' | '|' => self.output.push(character),
                '{' => self.bounds()?,
                '(' => {
                    open_groups += 1;
                    self.output.push_str("(?:");
                }
                ')' => {
                    open_groups = open_groups.checked_sub(1)?;
                    self.output.push(')');
                }
                '.' => self.output.push_str(r"[^\n\r]"),
                '[' => self.class()?,
                // The grammar has no anchors, but the mappings of section 5 hand these two to engines that do. So they anchor
                // at the ends of a branch, as users expect, and are plain characters elsewhere.
                '^' if starts_branch && !matches!(next, Some('*' | '+' | '?' | '{')) => self.output.push('^'),
                '$' if matches!(next, None | Some('|' | ')')) => self.output.push('$'),
                '\\' if matches!(next, Some('p' | 'P')) => self.category()?,
                _ => _ = self.literal(character)?,
            }
            starts_branch = matches!(character, '(' | '|');
            follows_atom = !is_quantifier && !starts_branch;
        }
        (open_groups == 0).then_some(())
    }

    /// Skips `prefix`, and returns whether it was there.
    fn skip(&mut self, prefix: &str) -> bool {
        let Some(rest) = self.rest.as_str().strip_prefix(prefix) else {
            return false;
        };
        self.rest = rest.chars();
        true
    }

    fn up_to_closing_brace(&mut self) -> Option<&'a str> {
        let (inside, rest) = self.rest.as_str().split_once('}')?;
        self.rest = rest.chars();
        Some(inside)
    }

    /// `{2}`, `{2,}` or `{2,5}`, after the opening brace.
    fn bounds(&mut self) -> Option<()> {
        let bounds = self.up_to_closing_brace()?;
        self.output.extend(["{", bounds, "}"]);
        let (min, max) = bounds.split_once(',').unwrap_or((bounds, ""));
        let min: u64 = min.parse().ok()?;
        (!bounds.contains('+') && (max.is_empty() || min <= max.parse::<u64>().ok()?)).then_some(())
    }

    /// `\p{Lu}` or `\P{Lu}`, after the backslash.
    fn category(&mut self) -> Option<()> {
        let escape = self.up_to_closing_brace()?;
        let name = escape.strip_prefix(['p', 'P'])?.strip_prefix('{')?;
        self.output.extend(["\\", escape, "}"]);
        CATEGORIES.split(' ').any(|known| known == name).then_some(())
    }

    /// The character `first`, or the one that it escapes. Returns that character.
    fn literal(&mut self, first: char) -> Option<char> {
        let character = match first {
            '\\' => match self.rest.next()? {
                'n' => '\n',
                'r' => '\r',
                't' => '\t',
                special if r"()*+-.?[\]^{|}".contains(special) => special,
                _ => return None,
            },
            plain => plain,
        };
        self.output.extend(character.escape_unicode());
        Some(character)
    }

    /// A class, after its opening bracket. A hyphen is itself only at either end.
    fn class(&mut self) -> Option<()> {
        let opening = if self.skip("^") { "[^" } else { "[" };
        self.output.push_str(opening);
        if self.skip("-") {
            self.literal('-')?;
        } else {
            self.class_member()?;
        }
        while !self.skip("]") {
            if self.skip("-]") {
                self.literal('-')?;
                break;
            }
            self.class_member()?;
        }
        self.output.push(']');
        Some(())
    }

    /// A category, a character or a range.
    fn class_member(&mut self) -> Option<()> {
        if matches!(self.rest.as_str().as_bytes(), [b'\\', b'p' | b'P', ..]) {
            self.rest.next();
            return self.category();
        }
        let low = self.class_character()?;
        if self.rest.as_str().starts_with("-]") || !self.skip("-") {
            return Some(());
        }
        self.output.push('-');
        (low <= self.class_character()?).then_some(())
    }

    fn class_character(&mut self) -> Option<char> {
        let first = self.rest.next().filter(|first| !"[]-".contains(*first))?;
        self.literal(first)
    }
}
