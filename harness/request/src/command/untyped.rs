//! Finds values that PostgreSQL would compare as text, in which `10 < 9`.
//!
//! A parameter gets its type from what it meets: a column, a function or a cast. If it meets only other parameters, it is text, and
//! so is a `CASE`, an array or a subquery that is made of such ("Type Conversion" in PostgreSQL's manual). Declaring a type instead
//! would break `text_column = {{ n }}`.
//!
//! Each bracket is reduced to one token when it closes, so the rules look only at flat lists.

use std::ops::Range;

use super::parameter::is_word_character;
use crate::generated::Generator;
use crate::piece::inside;

/// The words after which a parenthesis holds no arguments.
const KEYWORDS: &str = "select distinct where having on and or not case when then else by between symmetric returning values union";
/// The words after which a subquery is a table, whose columns the outer query may order.
const BEFORE_TABLE: &str = "as materialized from join lateral";
/// The words that end the columns of a `SELECT`.
const AFTER_COLUMNS: &str = "from where order limit union except intersect";
/// The functions and constructs that have the type of their arguments.
const TRANSPARENT: &str = "coalesce nullif any all some array array_agg row";
const ORDERING_FUNCTIONS: &str = "greatest least min max";

/// An expression in which nothing has a type.
#[derive(Clone, Default)]
struct Operand {
    /// The place of its first placeholder that is always a number, and of its first other one outside quotes.
    number: Option<Range<usize>>,
    value: Option<Range<usize>>,
    has_string: bool,
    /// Whether it may differ from row to row.
    is_composite: bool,
}

impl Operand {
    fn join(self, other: &Self) -> Self {
        Self {
            number: self.number.or_else(|| other.number.clone()),
            value: self.value.or_else(|| other.value.clone()),
            has_string: self.has_string || other.has_string,
            is_composite: true,
        }
    }

    /// The placeholder to blame if it is ordered. Beside a string, a value that need not be a number is meant as text.
    fn culprit(self) -> Option<Range<usize>> {
        self.number.or(self.value.filter(|_| !self.has_string))
    }
}

#[derive(Clone)]
enum Token {
    /// In lower case.
    Word(String),
    Operator(String),
    Comma,
    /// One of `()[]`.
    Bracket(char),
    Untyped(Operand),
    /// A list in parentheses, with the items that have no type.
    Row(Vec<Option<Operand>>),
    Typed,
}

impl Token {
    fn is(&self, words: &str) -> bool {
        matches!(self, Self::Word(word) if words.split(' ').any(|known| known == word))
    }

    /// Whether it ends the expression beside it. `=` may be that of `SET`.
    fn is_boundary(&self) -> bool {
        match self {
            Self::Operator(operator) => operator == "=",
            _ => !self.is("at collate"),
        }
    }

    fn items(&self) -> Vec<Option<&Operand>> {
        match self {
            Self::Untyped(operand) => vec![Some(operand)],
            Self::Row(items) => items.iter().map(Option::as_ref).collect(),
            _ => Vec::new(),
        }
    }
}

/// The tokens of a statement.
#[derive(Default)]
pub(super) struct Outline {
    tokens: Vec<Token>,
    /// Whether the next character may continue the last token.
    is_open: bool,
}

impl Outline {
    /// Appends the `token` at offset `at` of the request: a placeholder, something in quotes, or one character.
    pub(super) fn push(&mut self, token: &str, at: usize, has_parameter: bool) {
        let was_open = std::mem::take(&mut self.is_open);
        let mut operand = Operand::default();
        let next = if has_parameter && let Some(name) = inside(token).map(str::trim) {
            let generator = Generator::parse(name);
            if name == "n"
                || matches!(
                    generator,
                    Some(Ok(Generator::Integer(..) | Generator::Decimal(..)))
                )
            {
                operand.number = Some(at..at + token.len());
            } else {
                operand.value = Some(at..at + token.len());
            }
            Token::Untyped(operand)
        } else if token.starts_with('\'') {
            operand.has_string = true;
            Token::Untyped(operand)
        } else if let Ok(character) = token.parse() {
            return self.push_character(character, was_open);
        } else {
            // A quoted name, a raw placeholder or a function's body.
            Token::Word("_".to_owned())
        };
        self.tokens.push(next);
    }

    fn push_character(&mut self, character: char, was_open: bool) {
        let lower = character.to_ascii_lowercase();
        self.is_open = !character.is_whitespace();
        match (character, self.tokens.last_mut().filter(|_| was_open)) {
            _ if character.is_whitespace() => {}
            (',', _) => self.tokens.push(Token::Comma),
            ('(' | ')' | '[' | ']', _) => self.tokens.push(Token::Bracket(character)),
            (_, Some(Token::Word(word))) if is_word_character(character) => word.push(lower),
            _ if is_word_character(character) => self.tokens.push(Token::Word(lower.into())),
            (_, Some(Token::Operator(operator))) => operator.push(character),
            _ => self.tokens.push(Token::Operator(character.into())),
        }
    }

    /// Checks that no placeholder needs a cast.
    ///
    /// # Errors
    /// The place of one that does.
    pub(super) fn check(self) -> Result<(), Range<usize>> {
        // The tokens so far, and where each open bracket or `CASE` is among them.
        let (mut flat, mut open): (Vec<Token>, Vec<usize>) = (Vec::new(), Vec::new());
        for token in self.tokens {
            let is_in_case = open.last().is_some_and(|start| flat[*start].is("case"));
            let closes = matches!(token, Token::Bracket(')' | ']')) || is_in_case && token.is("end");
            if closes && let Some(start) = open.pop() {
                let group = flat.split_off(start);
                check_orderings(&group[1..])?;
                reduce(&mut flat, &group[0], &group[1..])?;
                continue;
            }
            if matches!(token, Token::Bracket('(' | '[')) || token.is("case") {
                open.push(flat.len());
            }
            flat.push(if token.is("null") {
                Token::Untyped(Operand::default())
            } else {
                token
            });
        }
        check_orderings(&flat)
    }
}

fn refuse(place: Option<Range<usize>>) -> Result<(), Range<usize>> {
    place.map_or(Ok(()), Err)
}

fn alone(tokens: &[Token]) -> Option<&Operand> {
    match tokens {
        [Token::Untyped(operand)] => Some(operand),
        _ => None,
    }
}

/// What has the common type of `parts`: nothing, unless none of them has a type.
fn common<'a>(mut parts: impl Iterator<Item = Option<&'a Operand>>) -> Option<Operand> {
    parts.try_fold(Operand::default(), |all, part| Some(all.join(part?)))
}

fn list(tokens: &[Token]) -> impl Iterator<Item = &[Token]> {
    tokens.split(|token| matches!(token, Token::Comma))
}

/// The columns of each `SELECT` and `VALUES` in `query` that have no type.
fn untyped_columns(query: &[Token]) -> Vec<&Operand> {
    let mut found = Vec::new();
    for part in query.chunk_by(|_, next| !next.is("select values")) {
        let columns = part[1..]
            .split(|token| token.is(AFTER_COLUMNS))
            .next()
            .unwrap_or_default();
        if part[0].is("values") {
            found.extend(columns.iter().flat_map(Token::items).flatten());
        } else if part[0].is("select") {
            let columns = &columns[usize::from(columns.first().is_some_and(|first| first.is("distinct")))..];
            found.extend(list(columns).filter_map(|column| match column {
                [Token::Untyped(operand)] | [Token::Untyped(operand), Token::Word(_)] => Some(operand),
                [Token::Untyped(operand), word, _] if word.is("as") => Some(operand),
                _ => None,
            }));
        }
    }
    found
}

fn first_number<'a>(operands: impl IntoIterator<Item = &'a Operand>) -> Option<Range<usize>> {
    operands.into_iter().find_map(|operand| operand.number.clone())
}

/// Appends to `flat` the token for what is `inside` the bracket or `CASE` that `opener` began.
fn reduce(flat: &mut Vec<Token>, opener: &Token, inside: &[Token]) -> Result<(), Range<usize>> {
    let items = || list(inside).map(alone);
    let is_query = inside.first().is_some_and(|first| first.is("select values with"));
    let is_table = flat.last().is_some_and(|before| before.is(BEFORE_TABLE));
    let operand = if opener.is("case") {
        let branches = inside.chunk_by(|_, next| !next.is("when then else"));
        common(
            branches
                .filter(|branch| branch[0].is("then else"))
                .map(|branch| alone(&branch[1..])),
        )
    } else if matches!(opener, Token::Bracket('[')) {
        match flat.pop_if(|before| !matches!(before, Token::Comma | Token::Bracket(_))) {
            // An element has the type of its array.
            Some(Token::Untyped(array)) => Some(array),
            Some(before) if !before.is("array") => None,
            _ => common(items()),
        }
    } else if is_query && is_table {
        refuse(first_number(untyped_columns(inside)))?;
        None
    } else {
        let is_name =
            |before: &mut Token| matches!(before, Token::Word(_)) && !before.is(KEYWORDS) && !is_table;
        let function = flat.pop_if(is_name);
        let is = |names: &str| function.as_ref().is_some_and(|function| function.is(names));
        if inside.iter().any(|token| matches!(token, Token::Comma))
            && !is_query
            && (function.is_none() || is("row"))
        {
            flat.push(Token::Row(items().map(|item| item.cloned()).collect()));
            return Ok(());
        }
        let operand = if is_query {
            let columns = untyped_columns(inside);
            common(columns.iter().copied().map(Some)).filter(|_| !columns.is_empty())
        } else {
            common(items())
        };
        if is("unnest") {
            refuse(first_number(items().flatten()))?;
        } else if is(ORDERING_FUNCTIONS) {
            refuse(operand.clone().and_then(Operand::culprit))?;
        }
        operand.filter(|_| function.is_none() || is(TRANSPARENT) || is(ORDERING_FUNCTIONS))
    };
    flat.push(operand.map_or(Token::Typed, Token::Untyped));
    Ok(())
}

/// Checks the comparisons and the `ORDER BY` among `tokens`, in which no bracket is left.
fn check_orderings(tokens: &[Token]) -> Result<(), Range<usize>> {
    let is_boundary = |at: usize| tokens.get(at).is_none_or(Token::is_boundary);
    for start in (0..tokens.len()).filter(|start| start.checked_sub(1).is_none_or(is_boundary)) {
        // `NOT` and `SYMMETRIC` change no type. No comparison has more tokens than these.
        let mut next = (start..tokens.len())
            .take(7)
            .filter(|at| *at == start || !tokens[*at].is("not symmetric"));
        let compared = match std::array::from_fn(|_| next.next()) {
            [Some(left), Some(middle), Some(right), and, last] => match &tokens[middle] {
                Token::Operator(operator) if ["<", "<=", ">", ">="].contains(&operator.as_str()) => {
                    vec![[left, right]]
                }
                // `a BETWEEN b AND c` is `a >= b AND a <= c`.
                word if word.is("between") => {
                    let upper = last.filter(|_| and.is_some_and(|and| tokens[and].is("and")));
                    [right]
                        .into_iter()
                        .chain(upper)
                        .map(|bound| [left, bound])
                        .collect()
                }
                _ => continue,
            },
            _ => continue,
        };
        for [left, right] in compared.into_iter().filter(|[_, right]| is_boundary(right + 1)) {
            let mut pairs = tokens[left].items().into_iter().zip(tokens[right].items());
            refuse(pairs.find_map(|(left, right)| common([left, right].into_iter())?.culprit()))?;
        }
    }

    let Some(order) = tokens
        .windows(2)
        .position(|pair| pair[0].is("order") && pair[1].is("by"))
    else {
        return Ok(());
    };
    let keys = list(&tokens[order + 2..]).filter_map(|key| match key {
        [Token::Untyped(operand), rest @ ..]
            if rest.first().is_none_or(|next| next.is("asc desc nulls limit")) =>
        {
            Some(operand)
        }
        _ => None,
    });
    // A key may also be the name or the number of a column.
    let has_several_rows = tokens[..order].iter().any(|token| token.is("union values"));
    let is_insert = tokens[0].is("insert");
    let columns = untyped_columns(&tokens[..order]).into_iter();
    let columns = columns.filter(|column| !is_insert && (has_several_rows || column.is_composite));
    refuse(first_number(keys.chain(columns)))
}
