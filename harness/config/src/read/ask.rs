//! Reads the requests of a load to a service: one, several in turns, or a file.

use std::path::PathBuf;

use tally_request::{Request, Template};

use super::target::{condition, parsed, whole_request, without};
use crate::diagnose::Diagnostics;
use crate::read::Reader;
use crate::{Data, Register, RequestSpec, RowOrder};

/// Reads the requests of a load to a service.
pub(crate) fn ask(load: &Reader<'_>, diagnostics: &mut Diagnostics) -> Option<RequestSpec> {
    let data = load.text("data", diagnostics).map(|file| Data {
        file: PathBuf::from(file),
        order: match load.choice("rows", diagnostics) {
            Some("queue") => RowOrder::Queue,
            Some("random") => RowOrder::Random,
            _ => RowOrder::Circular,
        },
    });
    if load.has("rows") && data.is_none() {
        without(load, "rows", "data", diagnostics);
    }
    let targets = load.text("targets", diagnostics).map(PathBuf::from);
    let mut requests: Vec<Request> = request(load, diagnostics).into_iter().collect();
    for table in &load.tables("requests", diagnostics) {
        requests.extend(request(table, diagnostics));
    }
    let ways = ["request", "requests", "targets"];
    let mut given = ways.into_iter().filter(|key| load.has(key));
    match (given.next(), given.next()) {
        (Some(first), Some(second)) => {
            diagnostics
                .at(
                    &load.key_place(second),
                    "F0210",
                    format!("a load has `{first}` or `{second}`, not both"),
                )
                .label("second one")
                .help("leave one of them out, or write two loads");
            return None;
        }
        (None, _) => {
            diagnostics
                .at(&load.place, "F0202", "`request` is missing in [[load]]")
                .label("in this table")
                .help("add `request = \"GET /\"`: what is asked");
            return None;
        }
        _ => {}
    }
    if load.has("requests") && requests.is_empty() {
        let place = load.place_of("requests");
        diagnostics
            .at(&place, "F0205", "this list has no request")
            .label("empty")
            .help("write `[[load.requests]]` with `request = \"GET /\"` below it");
    }
    Some(RequestSpec {
        requests,
        register: register(load, diagnostics),
        capture: condition(load, "capture", diagnostics),
        targets,
        data,
        contents: None,
    })
}

/// A request of a load, whose body may be in a file.
fn request(table: &Reader<'_>, diagnostics: &mut Diagnostics) -> Option<Request> {
    let request = whole_request(table, diagnostics);
    let body_file = table.text("body_file", diagnostics).map(PathBuf::from);
    if body_file.is_some() && !table.has("request") {
        without(table, "body_file", "request", diagnostics);
    } else if body_file.is_some() && table.has("body") {
        diagnostics
            .at(
                &table.key_place("body_file"),
                "F0210",
                "a request has `body` or `body_file`, not both",
            )
            .label("second one")
            .help("leave one of them out");
    }
    Some(Request {
        body_file,
        ..request?
    })
}

/// Reads whether a load's requests read or write keys.
fn register(load: &Reader<'_>, diagnostics: &mut Diagnostics) -> Option<Register> {
    let text = |table: &Reader<'_>, key: &str, diagnostics: &mut Diagnostics| {
        parsed(table, key, diagnostics, Template::parse)
    };
    let written = load.table("writes", diagnostics).and_then(|table| {
        let (key, value) = (
            text(&table, "key", diagnostics),
            text(&table, "value", diagnostics),
        );
        Some(Register::Writes {
            key: key?,
            value: value?,
        })
    });
    let read = load.table("reads", diagnostics).and_then(|table| {
        let (key, value) = (
            text(&table, "key", diagnostics),
            condition(&table, "value", diagnostics),
        );
        Some(Register::Reads {
            key: key?,
            value: value?,
        })
    });
    if load.has("writes") && load.has("reads") {
        diagnostics
            .at(
                &load.key_place("reads"),
                "F0210",
                "a request reads a key or writes it, not both",
            )
            .label("second one")
            .help("write two loads");
    }
    written.or(read)
}
