//! Reads keys of `[platform]` about scaling: the active policy, the policies that are only recorded, and their parameters.

use tally_model::{Drift, HpaMetric, HpaRules, HpaVersion, Scaler, Scaling};

use super::platform::update;
use crate::diagnose::{Diagnostics, Place};
use crate::read::{Node, Reader};

/// `scaler`: `threshold`, `hpa`, `fixed-3`, or a program of the user's such as `./mine.py`.
pub(super) fn driving(
    reader: &Reader<'_>,
    diagnostics: &mut Diagnostics,
) -> Option<(Scaler, Option<String>)> {
    let text = reader.text("scaler", diagnostics)?;
    // Policy names never contain a slash, so a slash marks a program.
    if text.contains('/') {
        return Some((Scaler::Program, Some(text.to_owned())));
    }
    let scaler = if text.starts_with("fixed-") {
        fixed(text, &reader.place_of("scaler"), diagnostics)
    } else {
        Scaler::from_name(reader.choice("scaler", diagnostics)?)
    };
    scaler.map(|scaler| (scaler, None))
}

fn fixed(text: &str, place: &Place, diagnostics: &mut Diagnostics) -> Option<Scaler> {
    let scaler = Scaler::from_name(text);
    if scaler.is_none() {
        diagnostics
            .at(
                place,
                "F0205",
                format!("`{}` is not a number of sets", text.escape_debug()),
            )
            .label("out of bounds")
            .help(format!("write `fixed-1` to `fixed-{}`", Scaler::MOST_FIXED));
    }
    scaler
}

/// Reads the remaining scaling keys.
pub(super) fn read(scaling: &mut Scaling, reader: &Reader<'_>, diagnostics: &mut Diagnostics) {
    scaling.shadows = reader
        .texts("shadows", diagnostics)
        .into_iter()
        .fold(Vec::new(), |known, named| with(known, reader, named, diagnostics));
    update(&mut scaling.objective, reader.duration("objective", diagnostics));
    update(
        &mut scaling.interval,
        reader.duration("scale-interval", diagnostics),
    );
    scaling.start_delay = reader.duration("start-delay", diagnostics);
    scaling.processors = reader
        .integer("processors", diagnostics)
        .map(|count| count as u32);
    scaling.drift = reader.table("drift", diagnostics).and_then(|drift| {
        Some(Drift {
            at: drift.duration("at", diagnostics)?,
            factor: drift.number("factor", diagnostics)?,
        })
    });
    if let Some(hpa) = reader.table("hpa", diagnostics) {
        scaling.hpa = read_hpa(&hpa, diagnostics);
    }
}

/// `policies = ["all", "fixed-3"]`: each once.
pub(crate) fn policies(reader: &Reader<'_>, diagnostics: &mut Diagnostics) -> Vec<Scaler> {
    let named = reader.texts("policies", diagnostics).into_iter();
    named.fold(Vec::new(), |known, (text, node)| {
        if text == "all" && known.is_empty() {
            return Scaler::ALL.to_vec();
        }
        with(known, reader, (text, node), diagnostics)
    })
}

/// Adds `hpa` or `fixed-3` to the policies read so far.
fn with(
    mut known: Vec<Scaler>,
    reader: &Reader<'_>,
    (text, node): (&str, &Node),
    diagnostics: &mut Diagnostics,
) -> Vec<Scaler> {
    let scaler = if text.starts_with("fixed-") {
        fixed(text, &node.place, diagnostics)
    } else {
        reader.choice_of("scaler", text, &node.place, diagnostics);
        Scaler::from_name(text)
    };
    match scaler {
        Some(scaler) if known.contains(&scaler) => {
            diagnostics
                .at(&node.place, "F0302", format!("`{scaler}` stands there twice"))
                .label("second one")
                .help("name every policy once");
        }
        Some(scaler) => known.push(scaler),
        None => {}
    }
    known
}

fn read_hpa(reader: &Reader<'_>, diagnostics: &mut Diagnostics) -> HpaRules {
    let mut hpa = HpaRules::default();
    update(
        &mut hpa.metric,
        reader
            .choice("metric", diagnostics)
            .and_then(HpaMetric::from_name),
    );
    hpa.target = reader.number("target", diagnostics);
    update(&mut hpa.period, reader.duration("period", diagnostics));
    hpa.up_window = reader.duration("up-window", diagnostics);
    hpa.down_window = reader.duration("down-window", diagnostics);
    update(&mut hpa.up_tolerance, reader.number("up-tolerance", diagnostics));
    update(
        &mut hpa.down_tolerance,
        reader.number("down-tolerance", diagnostics),
    );
    update(
        &mut hpa.version,
        reader
            .choice("version", diagnostics)
            .and_then(HpaVersion::from_name),
    );
    hpa
}
