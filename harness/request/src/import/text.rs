//! Text that mixes literal parts with variables, like `"Bearer $TOKEN"` in a shell. The importers build it, and finally
//! convert it to a template: `Bearer {{ env.TOKEN }}`.

/// A sequence of literal parts and environment variables.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Text {
    pieces: Vec<Piece>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Piece {
    Plain(String),
    /// The text between the braces of a placeholder: `env.TOKEN`, `env.LOGIN | base64`.
    Variable(String),
}

impl From<&str> for Text {
    fn from(text: &str) -> Self {
        let mut result = Self::default();
        result.push_str(text);
        result
    }
}

impl Text {
    pub(super) fn push(&mut self, character: char) {
        match self.pieces.last_mut() {
            Some(Piece::Plain(text)) => text.push(character),
            _ => self.pieces.push(Piece::Plain(character.into())),
        }
    }

    /// Appends literal text.
    pub fn push_str(&mut self, text: &str) {
        match self.pieces.last_mut() {
            Some(Piece::Plain(before)) => before.push_str(text),
            _ if text.is_empty() => {}
            _ => self.pieces.push(Piece::Plain(text.to_owned())),
        }
    }

    /// Appends a reference to an environment variable.
    pub(super) fn push_environment_variable(&mut self, name: &str) {
        self.push_placeholder(&format!("env.{name}"));
    }

    /// Appends a placeholder; `name` is the text between its braces.
    pub fn push_placeholder(&mut self, name: &str) {
        self.pieces.push(Piece::Variable(name.to_owned()));
    }

    /// Appends another text, with its placeholders.
    pub fn append(&mut self, other: Self) {
        for piece in other.pieces {
            match piece {
                Piece::Plain(text) => self.push_str(&text),
                Piece::Variable(name) => self.push_placeholder(&name),
            }
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.pieces.is_empty()
    }

    /// Its approximate length in template syntax, in bytes.
    pub(super) fn len(&self) -> usize {
        let size = |piece: &Piece| match piece {
            Piece::Plain(text) => text.len(),
            Piece::Variable(name) => name.len() + "{{  }}".len(),
        };
        self.pieces.iter().map(size).sum()
    }

    /// The text, if no part of it is a variable.
    pub(super) fn as_literal(&self) -> Option<&str> {
        match &self.pieces[..] {
            [] => Some(""),
            [Piece::Plain(text)] => Some(text),
            _ => None,
        }
    }

    /// The literal text before the first variable.
    pub(super) fn literal_prefix(&self) -> &str {
        match self.pieces.first() {
            Some(Piece::Plain(text)) => text,
            _ => "",
        }
    }

    /// The parts before and after the first `separator` that stands in it.
    pub(super) fn split_once(&self, separator: char) -> Option<(Self, Self)> {
        let found = self
            .pieces
            .iter()
            .enumerate()
            .find_map(|(index, piece)| match piece {
                Piece::Plain(text) => text.split_once(separator).map(|parts| (index, parts)),
                Piece::Variable(_) => None,
            });
        let (index, (before, after)) = found?;
        let (mut left, mut right) = (Self::default(), Self::from(after));
        left.pieces.extend_from_slice(&self.pieces[..index]);
        left.push_str(before);
        right.pieces.extend_from_slice(&self.pieces[index + 1..]);
        Some((left, right))
    }

    /// A copy without the first `count` bytes, which must lie within [`Self::literal_prefix`].
    pub(super) fn without_prefix(&self, count: usize) -> Self {
        let mut rest = Self::from(&self.literal_prefix()[count..]);
        let later_pieces = match &self.pieces[..] {
            [Piece::Plain(_), later @ ..] => later,
            all => all,
        };
        rest.pieces.extend_from_slice(later_pieces);
        rest
    }

    /// Applies `change` to the literal parts.
    pub fn map(&self, change: impl Fn(&str) -> String) -> Self {
        let pieces = self.pieces.iter().map(|piece| match piece {
            Piece::Plain(text) => Piece::Plain(change(text)),
            variable @ Piece::Variable(_) => variable.clone(),
        });
        Self {
            pieces: pieces.collect(),
        }
    }

    /// Replaces each literal part with the text that `change` makes of it.
    pub(super) fn flat_map(&self, mut change: impl FnMut(&str) -> Self) -> Self {
        let mut result = Self::default();
        for piece in &self.pieces {
            match piece {
                Piece::Plain(text) => result.append(change(text)),
                Piece::Variable(name) => result.push_placeholder(name),
            }
        }
        result
    }

    /// In base64, if it is a single variable.
    pub(super) fn in_base64(&self) -> Option<Self> {
        match &self.pieces[..] {
            [Piece::Variable(name)] => Some(Self {
                pieces: vec![Piece::Variable(format!("{name} | base64"))],
            }),
            _ => None,
        }
    }

    /// With variables that are sent without escaping.
    pub(super) fn unescaped(mut self) -> Self {
        for piece in &mut self.pieces {
            if let Piece::Variable(name) = piece {
                name.push_str(" | raw");
            }
        }
        self
    }

    /// Without blanks around it.
    pub(super) fn trim(mut self) -> Self {
        if let Some(Piece::Plain(text)) = self.pieces.first_mut() {
            *text = text.trim_start().to_owned();
        }
        if let Some(Piece::Plain(text)) = self.pieces.last_mut() {
            text.truncate(text.trim_end().len());
        }
        self.pieces
            .retain(|piece| !matches!(piece, Piece::Plain(text) if text.is_empty()));
        self
    }

    /// Converts to template syntax: variables become `{{ env.NAME }}`, and literal braces are quoted.
    pub fn to_template(&self) -> String {
        let mut out = String::new();
        for (index, piece) in self.pieces.iter().enumerate() {
            match piece {
                Piece::Plain(text) => {
                    let is_last = index + 1 == self.pieces.len();
                    quote_braces(text, is_last, &mut out);
                }
                Piece::Variable(name) => out.push_str(&format!("{{{{ {name} }}}}")),
            }
        }
        out
    }
}

/// Appends `text`, and quotes the braces that a template would take for a placeholder: two or more in a row, or a final one
/// that a variable follows.
fn quote_braces(text: &str, is_last_piece: bool, out: &mut String) {
    let mut rest = text;
    while let Some(at) = rest.find('{') {
        let brace_count = rest[at..].len() - rest[at..].trim_start_matches('{').len();
        let end = at + brace_count;
        out.push_str(&rest[..at]);
        let precedes_variable = end == rest.len() && !is_last_piece;
        if brace_count > 1 || precedes_variable {
            // `{{` becomes `{{ "{{" }}`.
            out.push_str(&format!("{{{{ \"{}\" }}}}", &rest[at..end]));
        } else {
            out.push('{');
        }
        rest = &rest[end..];
    }
    out.push_str(rest);
}
