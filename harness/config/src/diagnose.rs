//! Collects all diagnostics of a file instead of stopping at the first.

use tally_base::{Diagnostic, Span};

/// The maximum number of diagnostics for one file.
const MAX_DIAGNOSTICS: usize = 100;

/// The diagnostics found so far.
#[derive(Debug, Default)]
pub struct Diagnostics {
    list: Vec<Diagnostic>,
}

impl Diagnostics {
    pub(crate) fn push(&mut self, diagnostic: Diagnostic) {
        if self.list.len() < MAX_DIAGNOSTICS {
            self.list.push(diagnostic);
        }
    }

    /// Adds a diagnostic at a place that may be outside the file, in an override.
    pub fn at(&mut self, place: &Place, code: &str, message: impl Into<String>) -> Draft<'_> {
        let mut diagnostic = Diagnostic::new(code, message);
        match (place.span, &place.set) {
            (Some(span), _) => diagnostic.span = Some(span),
            (None, Some(set)) => diagnostic.message = format!("{} (from `--set {set}`)", diagnostic.message),
            (None, None) => {}
        }
        Draft {
            diagnostics: self,
            diagnostic: Some(diagnostic),
        }
    }

    /// Reports that a name is used twice. `what` is the kind of thing it names, such as "check".
    pub(crate) fn report_duplicate_name(&mut self, place: &Place, what: &str, name: &str) {
        self.at(place, "F0302", format!("the name `{name}` is used twice"))
            .label("second use")
            .help(format!("give each {what} a unique name"));
    }

    /// The number of diagnostics so far.
    pub fn count(&self) -> usize {
        self.list.len()
    }

    /// In the order of the file; those without a place first.
    pub(crate) fn into_sorted(mut self) -> Vec<Diagnostic> {
        self.list
            .sort_by_key(|diagnostic| diagnostic.span.map(|span| (span.start, span.end)));
        self.list.dedup();
        self.list
    }
}

/// A diagnostic under construction; it is added when this value is dropped.
#[derive(Debug)]
pub struct Draft<'a> {
    diagnostics: &'a mut Diagnostics,
    /// Always present; the `Option` lets the builder methods and `drop` move it out.
    diagnostic: Option<Diagnostic>,
}

impl Draft<'_> {
    /// Sets the text beside the marked place.
    pub fn label(mut self, label: impl Into<String>) -> Self {
        self.diagnostic = self.diagnostic.take().map(|diagnostic| diagnostic.label(label));
        self
    }

    /// Says how to fix it.
    pub fn help(mut self, help: impl Into<String>) -> Self {
        self.diagnostic = self.diagnostic.take().map(|diagnostic| diagnostic.help(help));
        self
    }
}

impl Drop for Draft<'_> {
    fn drop(&mut self) {
        if let Some(diagnostic) = self.diagnostic.take() {
            self.diagnostics.push(diagnostic);
        }
    }
}

/// Where a value was written: a span of the file, or an override.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Place {
    /// Its bytes in the file.
    pub span: Option<Span>,
    /// `key=value` of the override that wrote it.
    pub set: Option<String>,
}

impl Place {
    pub(crate) const fn in_file(span: Span) -> Self {
        Self {
            span: Some(span),
            set: None,
        }
    }

    /// The first byte, for diagnostics about a whole file.
    pub(crate) const fn top() -> Self {
        Self::in_file(Span::new(0, 0))
    }
}

/// The name that `written` is most likely a misspelling of. A very long word gets no suggestion, because comparing it
/// is slow.
pub fn did_you_mean<'a>(written: &str, names: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    if written.len() > 100 {
        return None;
    }
    tally_base::did_you_mean(written, names)
}

/// The help for a name that is not in `names`: the most similar one, or the whole list.
pub fn one_of<'a>(written: &str, names: impl IntoIterator<Item = &'a str> + Clone) -> String {
    match did_you_mean(written, names.clone()) {
        Some(name) => format!("did you mean `{name}`?"),
        None => format!("one of {}", quoted(names, ", ")),
    }
}

/// Joins names, each in backticks.
pub fn quoted(names: impl IntoIterator<Item = impl std::fmt::Display>, separator: &str) -> String {
    let names: Vec<String> = names.into_iter().map(|name| format!("`{name}`")).collect();
    names.join(separator)
}
