//! Reads `[[expect]]`: a condition, and the part of a trial to which it applies.

use tally_base::Span;

use crate::diagnose::{Diagnostics, did_you_mean};
use crate::read::Reader;
use crate::validate::Places;
use crate::{Expectation, When, parse_condition};

/// Reads all of them, in the order of the file.
pub(crate) fn read(top: &Reader<'_>, places: &mut Places, diagnostics: &mut Diagnostics) -> Vec<Expectation> {
    // Faults with other problems still count as known names, so that one mistake is reported once.
    let mut reported = Diagnostics::default();
    let fault_tables = top.tables("fault", &mut reported);
    let faults: Vec<&str> = fault_tables
        .iter()
        .filter_map(|table| table.text("name", &mut reported))
        .collect();
    let mut expectations = Vec::new();
    for table in &top.tables("expect", diagnostics) {
        if let Some(expectation) = expectation(table, &faults, diagnostics) {
            places.expectations.push(table.place_of("that"));
            expectations.push(expectation);
        }
    }
    expectations
}

fn expectation(table: &Reader<'_>, faults: &[&str], diagnostics: &mut Diagnostics) -> Option<Expectation> {
    let that = table.text("that", diagnostics);
    let when = match table.text("when", diagnostics) {
        Some(text) => when(text, table, faults, diagnostics),
        None => Some(When::default()),
    };
    let name = table.name("name", diagnostics);
    let abort = table.flag("abort", diagnostics).unwrap_or(false);
    let grace = table.duration("grace", diagnostics).unwrap_or_default();
    if table.has("grace") && !abort {
        diagnostics
            .at(
                &table.key_place("grace"),
                "F0210",
                "`grace` means nothing without `abort = true`",
            )
            .label("without effect")
            .help("leave it out, or add `abort = true`");
    }
    let that = that?;
    let condition = match parse_condition(that) {
        Ok(condition) => condition,
        Err(found) => {
            let node = table.node("that")?;
            for diagnostic in found {
                let Span { start, end } = diagnostic.span.unwrap_or(Span::new(0, that.len()));
                let mut draft =
                    diagnostics.at(&node.inside(start, end), &diagnostic.code, diagnostic.message);
                if let Some(label) = diagnostic.label {
                    draft = draft.label(label);
                }
                if let Some(help) = diagnostic.help {
                    draft.help(help);
                }
            }
            return None;
        }
    };
    let name = name.map_or_else(|| that.to_owned(), str::to_owned);
    let when = when?;
    let of_faults = condition
        .metrics()
        .into_iter()
        .find(|metric| metric.is_per_fault());
    if let (When::Before | When::Steady, Some(metric)) = (&when, of_faults) {
        diagnostics
            .at(
                &table.place_of("when"),
                "F0507",
                format!("`{metric}` is a time of faults, and `{when}` has none"),
            )
            .label("no fault is here")
            .help("leave `when` out, or write `during` or `after`");
    }
    Some(Expectation {
        name,
        that: that.to_owned(),
        condition,
        when,
        abort,
        grace,
    })
}

fn when(text: &str, table: &Reader<'_>, faults: &[&str], diagnostics: &mut Diagnostics) -> Option<When> {
    let place = table.place_of("when");
    let (word, fault) = text
        .split_once(':')
        .map_or((text, None), |(word, fault)| (word, Some(fault)));
    let words = ["before", "during", "after", "steady", "measure", "always"];
    let when = match (word, fault) {
        ("measure", None) => When::Measure,
        ("before", None) => When::Before,
        ("steady", None) => When::Steady,
        ("always", None) => When::Always,
        ("during", fault) => When::During(fault.map(str::to_owned)),
        ("after", fault) => When::After(fault.map(str::to_owned)),
        _ => {
            let help = match did_you_mean(word, words) {
                Some(near) if near != word => format!("did you mean `{near}`?"),
                _ => format!("one of {}, during:FAULT, after:FAULT", words.join(", ")),
            };
            diagnostics
                .at(
                    &place,
                    "F0206",
                    format!("`{}` is not a time of a trial", text.escape_debug()),
                )
                .label("unknown")
                .help(help);
            return None;
        }
    };
    let (When::During(name) | When::After(name)) = &when else {
        return Some(when);
    };
    let help = match name {
        None if faults.is_empty() => "add a `[[fault]]`, or leave `when` out".to_owned(),
        Some(name) if !faults.contains(&name.as_str()) => match did_you_mean(name, faults.iter().copied()) {
            Some(near) => format!("did you mean `{word}:{near}`?"),
            None if faults.is_empty() => "this file has no faults".to_owned(),
            None => format!("the faults are {}", faults.join(", ")),
        },
        _ => return Some(when),
    };
    let message = name.as_ref().map_or_else(
        || "there is no fault".to_owned(),
        |name| format!("there is no fault `{}`", name.escape_debug()),
    );
    diagnostics
        .at(&place, "F0507", message)
        .label("refers to nothing")
        .help(help);
    None
}
