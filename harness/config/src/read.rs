//! Reads an [`Experiment`] from text: parses the TOML, applies overrides, reads every table and collects all diagnostics.

mod custom_metrics;
mod faults;
mod scheme;
mod top;

pub(crate) use top::FileKeys;

use tally_base::{Diagnostic, Span};

use crate::diagnose::Diagnostics;
use crate::document::Document;
use crate::overrides;
use crate::{Experiment, Format};

/// The size limit of an experiment file, in bytes.
pub const MAX_FILE_BYTES: usize = 1 << 20;

/// Parses an experiment file.
///
/// # Errors
///
/// All diagnostics at once, in the order of the file, each with code, span and help; at most 100.
pub fn parse(source: &str, format: &Format) -> Result<Experiment, Vec<Diagnostic>> {
    parse_with(source, &[], format)
}

/// Like [`parse`], with values replaced before anything is validated: `("phases.measure", "1m")`.
///
/// A key is the path in the file; a table of a list is selected by name or by index from 0: `load.spike.rate`. A value is
/// written as in the file; quotes may be left out.
///
/// # Errors
///
/// As [`parse`]. A diagnostic about an override has no span; its message names the override.
pub fn parse_with(
    source: &str,
    overrides: &[(String, String)],
    format: &Format,
) -> Result<Experiment, Vec<Diagnostic>> {
    parse_variant(source, overrides, None, format)
}

/// Like [`parse_with`], with the changes in the table `variant` if the file has it. A plug-in declares such a table as a
/// top-level key of [`Kind::Changes`](crate::Kind::Changes). `overrides` take precedence over it.
///
/// # Errors
///
/// As [`parse_with`]. Every variant is validated, whichever one is returned.
pub fn parse_variant(
    source: &str,
    overrides: &[(String, String)],
    variant: Option<&str>,
    format: &Format,
) -> Result<Experiment, Vec<Diagnostic>> {
    if source.len() > MAX_FILE_BYTES {
        let message = format!(
            "the file has {} bytes; an experiment has at most {MAX_FILE_BYTES}",
            source.len()
        );
        let help = "describe requests with templates, data files or generators instead of listing them";
        return Err(vec![
            Diagnostic::new("F0102", message).at(Span::new(0, 0)).help(help),
        ]);
    }

    let mut diagnostics = Diagnostics::default();
    let mut document = Document::parse(source, &mut diagnostics);
    let apply_overrides = |document: &mut Document, diagnostics: &mut Diagnostics| {
        for (key, value) in overrides {
            overrides::apply(document, key, value, diagnostics);
        }
    };

    let mut variants = Vec::new();
    if diagnostics.count() == 0 {
        overrides::imply_target(&mut document);
        apply_overrides(&mut document, &mut diagnostics);
        // A variant is a top-level table that holds changes to the rest of the file.
        let keys = FileKeys::SECTION.all_keys(&format.additions);
        let is_variant = |name: &str| {
            keys.iter()
                .any(|key| key.name == name && matches!(key.kind, crate::Kind::Changes))
        };
        let variant_tables = document.entries.extract_if(.., |entry| is_variant(&entry.key));
        for changes in variant_tables.collect::<Vec<_>>() {
            let mut changed = document.clone();
            overrides::merge(&mut changed, &changes, &mut diagnostics);
            // Applied again, so that the overrides take precedence over the variant.
            apply_overrides(&mut changed, &mut diagnostics);
            variants.push((changes.key, changed));
        }
    }
    // Stop here, or each syntax error would be reported again as a missing key.
    if diagnostics.count() > 0 {
        return Err(diagnostics.into_sorted());
    }

    let mut experiment = top::read(&document, format, &mut diagnostics);
    for (name, document) in variants {
        // A variant would repeat the file's own diagnostics.
        if diagnostics.count() == 0 {
            let changed = top::read(&document, format, &mut diagnostics);
            // Every variant is read for its mistakes, but only the chosen one is kept.
            if variant == Some(&name) {
                experiment = changed.or(experiment);
            }
        }
    }
    match experiment {
        Some(experiment) if diagnostics.count() == 0 => Ok(experiment),
        _ => Err(diagnostics.into_sorted()),
    }
}
