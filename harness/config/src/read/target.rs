//! `[target]`, `[[program]]` and `[[check]]`.

use std::path::PathBuf;
use std::time::Duration;

use tally_request::{Check, Flaw, Request, Template};

use crate::diagnose::Diagnostics;
use crate::grpc;
use crate::read::{Node, Reader, Value, workload};
use crate::service::{Connection, Program, ReadBack, Service, ServiceCheck, Url};

/// Reads a target; the loads' requests are added later, when the loads are read.
pub(crate) fn read(top: &Reader<'_>, diagnostics: &mut Diagnostics) -> Option<Service> {
    let target = top.table("target", diagnostics)?;
    let tables = top.tables("program", diagnostics);
    let (mut sources, mut programs): (Vec<&Reader<'_>>, Vec<Program>) = (Vec::new(), Vec::new());
    for (index, table) in tables.iter().chain([&target]).enumerate() {
        let name = if index < tables.len() {
            table.name("name", diagnostics)
        } else {
            table.has("command").then_some("service")
        };
        if let Some(program) = name.and_then(|name| program(table, name.to_owned(), diagnostics)) {
            sources.push(table);
            programs.push(program);
        }
    }
    for (table, program) in sources.into_iter().zip(&programs) {
        super::ports::check(table, program, &programs, diagnostics);
    }
    let url = url(&target, "url", diagnostics);
    if target.has("connect_to") && !target.has("url") {
        without(&target, "connect_to", "url", diagnostics);
    }
    let workload = workload::read(&target, diagnostics);
    let managed = crate::runtime::read(top, &target, diagnostics);
    let is_somewhere =
        managed.is_some() || target.has("url") || target.has("command") || target.has("workload");
    if !is_somewhere && programs.is_empty() {
        diagnostics
            .at(&target.place, "F0202", "nobody knows where the service is")
            .label("in this table")
            .help("add `url = \"http://127.0.0.1:8080\"`, or `command` to have it started");
    }
    // A service that Tally neither starts nor scales is up already or will not come up, so the wait is short.
    let is_up_or_not = programs.is_empty() && workload.is_none();
    let patience = Duration::from_secs(if is_up_or_not { 2 } else { 30 });
    let ready = request(&target, "ready", diagnostics);
    let is_called = grpc::is_called(top, diagnostics);
    let proto = grpc::read(&target, is_called, diagnostics);
    let mut connection = connection(&target, diagnostics);
    connection.http2 |= is_called;
    Some(Service {
        url,
        workload,
        managed,
        programs,
        ready,
        patience: target.duration("patience", diagnostics).unwrap_or(patience),
        headers: pairs(&target, "headers", diagnostics),
        connection,
        proto,
        asks: Vec::new(),
        checks: checks(top, is_called, diagnostics),
        folder: PathBuf::new(),
        hosts: Vec::new(),
    })
}

fn url(target: &Reader<'_>, key: &str, diagnostics: &mut Diagnostics) -> Option<Url> {
    let text = target.text(key, diagnostics)?;
    match Url::parse(text) {
        Ok(url) => Some(url),
        Err((problem, help)) => {
            let place = target.place_of(key);
            diagnostics.at(&place, "F0204", problem).label("here").help(help);
            None
        }
    }
}

fn program(table: &Reader<'_>, name: String, diagnostics: &mut Diagnostics) -> Option<Program> {
    let (command, environment) = (
        command(table, "command", diagnostics),
        pairs(table, "environment", diagnostics),
    );
    Some(Program {
        name,
        command: command?,
        environment,
        folder: table.text("folder", diagnostics).map(PathBuf::from),
    })
}

/// A program and its arguments; none if the key is missing or invalid. An invalid one is reported.
pub(crate) fn command(table: &Reader<'_>, key: &str, diagnostics: &mut Diagnostics) -> Option<Vec<Template>> {
    let words = table.texts(key, diagnostics);
    let templates = words.iter().filter_map(|(_, node)| template(node, diagnostics));
    let command: Vec<Template> = templates.collect();
    if words.is_empty() && table.has(key) {
        diagnostics
            .at(&table.place_of(key), "F0205", "an empty command starts nothing")
            .label("empty")
            .help("write the program first: `[\"./orders\", \"--port\", \"{{ port }}\"]`");
    }
    (!words.is_empty() && command.len() == words.len()).then_some(command)
}

fn connection(target: &Reader<'_>, diagnostics: &mut Diagnostics) -> Connection {
    let base = Connection::default();
    let mut file = |name| target.text(name, diagnostics).map(PathBuf::from);
    let (authorities, certificate, key) = (file("ca"), file("cert"), file("key"));
    if certificate.is_some() != key.is_some() {
        let (one, other) = if key.is_some() {
            ("key", "cert")
        } else {
            ("cert", "key")
        };
        diagnostics
            .at(
                &target.key_place(one),
                "F0202",
                format!("`{one}` needs `{other}`"),
            )
            .label("alone")
            .help(format!("add `{other} = \"client.pem\"`"));
    }
    Connection {
        http2: target.choice("http", diagnostics) == Some("2"),
        authorities,
        identity: certificate.zip(key),
        insecure: target.flag("insecure", diagnostics).unwrap_or(base.insecure),
        timeout: target.duration("timeout", diagnostics).unwrap_or(base.timeout),
        attempts: target
            .integer("attempts", diagnostics)
            .map_or(base.attempts, |number| number as u16),
        most: target
            .integer("connections", diagnostics)
            .map_or(base.most, |number| number as u32),
        preconnect: target
            .integer("preconnect", diagnostics)
            .map_or(base.preconnect, |number| number as u32),
        redirects: target
            .integer("redirects", diagnostics)
            .map_or(base.redirects, |number| number as u8),
        connect_to: url(target, "connect_to", diagnostics),
        max_answer: target
            .size("max_answer", diagnostics)
            .map_or(base.max_answer, |bytes| bytes as u64),
    }
}

/// The remedy for a service's key in a file without `[target]`.
pub(crate) const NEEDS: &str = "it belongs to a service of your own: add `[target]`, or leave it out";

/// Reports every key of `keys` that is present as having no effect.
pub(crate) fn refuse(table: &Reader<'_>, keys: &[&str], help: &str, diagnostics: &mut Diagnostics) {
    for key in keys.iter().filter(|key| table.has(key)) {
        diagnostics
            .at(
                &table.key_place(key),
                "F0210",
                format!("`{key}` means nothing here"),
            )
            .label("without effect")
            .help(help);
    }
}

/// `request` with its `headers` and `body`.
pub(super) fn whole_request(table: &Reader<'_>, diagnostics: &mut Diagnostics) -> Option<Request> {
    let mut request = request(table, "request", diagnostics);
    let headers = pairs(table, "headers", diagnostics);
    let body = table.node("body").and_then(|node| {
        table.text("body", diagnostics)?;
        template(node, diagnostics)
    });
    for key in ["headers", "body"] {
        if table.has(key) && !table.has("request") {
            without(table, key, "request", diagnostics);
        }
    }
    if let Some(request) = &mut request {
        request.headers = headers;
        request.body = body;
    }
    request
}

fn checks(top: &Reader<'_>, is_called: bool, diagnostics: &mut Diagnostics) -> Vec<ServiceCheck> {
    let mut checks: Vec<ServiceCheck> = Vec::new();
    for table in &top.tables("check", diagnostics) {
        let name = table.name("name", diagnostics);
        let read = if is_called { Check::of_grpc } else { Check::parse };
        let that = parsed(table, "that", diagnostics, read);
        let load = table.name("load", diagnostics).map(str::to_owned);
        let is_after = table.choice("when", diagnostics) == Some("after");
        let (asked, count) = (
            whole_request(table, diagnostics),
            condition(table, "count", diagnostics),
        );
        if is_after && !table.has("request") {
            diagnostics
                .at(
                    &table.place,
                    "F0202",
                    "`request` is missing for `when = \"after\"`",
                )
                .label("in this table")
                .help("add what is asked again: `request = \"GET /orders/{{ id }}\"`");
        }
        let within = table.duration("within", diagnostics);
        let read_your_writes = table.flag("read_your_writes", diagnostics).unwrap_or(false);
        for key in ["request", "count", "within", "read_your_writes"]
            .into_iter()
            .filter(|key| !is_after && table.has(key))
        {
            diagnostics
                .at(
                    &table.key_place(key),
                    "F0210",
                    format!("`{key}` means nothing for answers to the load"),
                )
                .label("without effect")
                .help("add `when = \"after\"`, or leave it out");
        }
        let (Some(name), Some(that)) = (name, that) else {
            continue;
        };
        if checks.iter().any(|check| check.name == name) {
            diagnostics
                .at(
                    &table.place_of("name"),
                    "F0302",
                    format!("there are two of the name `{name}`"),
                )
                .label("second one")
                .help("every check has a name of its own");
        }
        checks.push(ServiceCheck {
            name: name.to_owned(),
            that,
            load,
            after: asked.filter(|_| is_after).map(|request| ReadBack {
                request,
                count,
                within,
                read_your_writes,
            }),
        });
    }
    checks
}

pub(crate) fn without(table: &Reader<'_>, key: &str, needed: &str, diagnostics: &mut Diagnostics) {
    diagnostics
        .at(
            &table.key_place(key),
            "F0210",
            format!("`{key}` means nothing without `{needed}`"),
        )
        .label("without effect")
        .help(format!("add `{needed}`, or leave it out"));
}

/// A mistake in a text of the file, at its place there.
fn flaw(node: &Node, flaw: Flaw, diagnostics: &mut Diagnostics) {
    diagnostics
        .at(&node.inside(flaw.start, flaw.end), "F0460", flaw.message)
        .label("here")
        .help(flaw.help);
}

pub(super) fn parsed<T>(
    table: &Reader<'_>,
    key: &str,
    diagnostics: &mut Diagnostics,
    parse: impl FnOnce(&str) -> Result<T, Flaw>,
) -> Option<T> {
    let text = table.text(key, diagnostics)?;
    match parse(text) {
        Ok(value) => Some(value),
        Err(error) => {
            flaw(table.node(key)?, error, diagnostics);
            None
        }
    }
}

fn request(table: &Reader<'_>, key: &str, diagnostics: &mut Diagnostics) -> Option<Request> {
    parsed(table, key, diagnostics, Request::parse)
}

pub(super) fn condition(table: &Reader<'_>, key: &str, diagnostics: &mut Diagnostics) -> Option<Check> {
    parsed(table, key, diagnostics, Check::parse)
}

fn template(node: &Node, diagnostics: &mut Diagnostics) -> Option<Template> {
    let Value::Text { text, .. } = &node.value else {
        return None;
    };
    Template::parse(text)
        .map_err(|error| flaw(node, error, diagnostics))
        .ok()
}

/// A table of texts: names and templates, in the order of the file.
fn pairs(table: &Reader<'_>, key: &str, diagnostics: &mut Diagnostics) -> Vec<(String, Template)> {
    let mut pairs = Vec::new();
    for (name, node) in table.pairs(key, diagnostics) {
        let fits = |b: u8| b.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&b);
        if name.is_empty() || !name.bytes().all(fits) {
            diagnostics
                .at(
                    &node.place,
                    "F0301",
                    format!("`{}` is no name for one of `{key}`", name.escape_debug()),
                )
                .label("its name")
                .help("letters, digits, `-` and `_`");
            continue;
        }
        pairs.extend(template(node, diagnostics).map(|value| (name.to_owned(), value)));
    }
    pairs
}
