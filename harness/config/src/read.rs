//! Reads an `Experiment` from text: parses the TOML, reads every table, checks the values against each other, and collects
//! every problem.

mod ask;
mod compare;
mod document;
mod expectations;
mod expressions;
mod faults;
mod loads;
mod overrides;
mod platform;
mod ports;
mod quantities;
mod reader;
mod scaling;
pub(crate) mod target;
mod top;
mod workload;

pub(crate) use document::{Document, Node, Value};
pub(crate) use reader::Reader;

use tally_base::{Diagnostic, Span};

use crate::Experiment;
use crate::diagnose::Diagnostics;
use crate::key::LIVE;

/// The longest experiment file, in bytes.
pub const MAX_FILE_BYTES: usize = 1 << 20;

/// Reads an experiment file.
///
/// # Errors
///
/// Every problem of the file at once, in the order of the file, each with code, place and remedy; at most 100.
pub fn parse(source: &str) -> Result<Experiment, Vec<Diagnostic>> {
    parse_with(source, &[])
}

/// Like [`parse`], with values of the file replaced before anything is checked: `("platform.scaler", "fixed-2")`.
///
/// A key is the path in the file; entries of a list are found by name or by number from 0: `load.spike.rate`. A value is
/// written as in the file; quotes may be left out.
///
/// # Errors
///
/// As [`parse`]. Problems of an override have no span; their message names it.
pub fn parse_with(source: &str, overrides: &[(String, String)]) -> Result<Experiment, Vec<Diagnostic>> {
    parse_for(source, overrides, LiveComparison::Nothing)
}

/// Like [`parse_with`], with the changes of `[live]`, for comparisons with a live HorizontalPodAutoscaler.
///
/// # Errors
///
/// As [`parse_with`].
pub fn parse_live(source: &str, overrides: &[(String, String)]) -> Result<Experiment, Vec<Diagnostic>> {
    parse_for(source, overrides, LiveComparison::Live)
}

/// Whether an experiment is compared with a live autoscaler.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LiveComparison {
    Nothing,
    Live,
}

fn parse_for(
    source: &str,
    overrides: &[(String, String)],
    beside: LiveComparison,
) -> Result<Experiment, Vec<Diagnostic>> {
    if source.len() > MAX_FILE_BYTES {
        let message = format!(
            "the file has {} bytes; an experiment has at most {MAX_FILE_BYTES}",
            source.len()
        );
        let help = "describe expressions by `expr = { kind = ... }` instead of listing them";
        return Err(vec![
            Diagnostic::new("F0102", message).at(Span::new(0, 0)).help(help),
        ]);
    }
    let mut diagnostics = Diagnostics::default();
    let mut document = Document::parse(source, &mut diagnostics);
    let mut live = None;
    if diagnostics.count() == 0 {
        set_all(&mut document, overrides, &mut diagnostics);
        live = changed_live(&mut document, overrides, &mut diagnostics);
    }
    // Syntax errors would also be reported as missing keys.
    if diagnostics.count() > 0 {
        return Err(diagnostics.into_sorted());
    }
    let own = top::read(&document, &mut diagnostics);
    // The changes of `[live]` are checked together with the file, unless the file itself has problems.
    let live = live.filter(|_| diagnostics.count() == 0);
    let live = live.and_then(|live| top::read(&live, &mut diagnostics));
    let experiment = match beside {
        LiveComparison::Live => live.or(own),
        LiveComparison::Nothing => own,
    };
    match experiment {
        Some(experiment) if diagnostics.count() == 0 => Ok(experiment),
        _ => Err(diagnostics.into_sorted()),
    }
}

fn set_all(document: &mut Document, overrides: &[(String, String)], diagnostics: &mut Diagnostics) {
    for (key, value) in overrides {
        overrides::apply(document, key, value, diagnostics);
    }
}

/// Applies the `[live]` table and removes it from the document; `--set` takes precedence over both.
fn changed_live(
    document: &mut Document,
    overrides: &[(String, String)],
    diagnostics: &mut Diagnostics,
) -> Option<Document> {
    let index = document.entries.iter().position(|entry| entry.key == LIVE)?;
    let changes = document.entries.remove(index).node;
    let mut live = document.clone();
    overrides::merge(&mut live, &changes, diagnostics);
    set_all(&mut live, overrides, diagnostics);
    Some(live)
}
