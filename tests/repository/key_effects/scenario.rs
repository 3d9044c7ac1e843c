//! The keys of scenarios, stages, forms and uploads.

/// A key of a request, and two ways to write it.
#[rustfmt::skip]
const CONTENT: &[(&str, &str, &str)] = &[
    ("headers", "headers.a = '1'", "headers.a = '2'"),
    ("body", "body = '1'", "body = '2'"),
    ("body_file", "body_file = '1'", "body_file = '2'"),
    ("form", "form.a = '1'", "form.a = '2'"),
    ("multipart", "multipart = []", "multipart = [{ name = 'a', value = '1' }]"),
    ("multipart.name", "multipart = [{ name = 'a', file = '1' }]", "multipart = [{ name = 'b', file = '1' }]"),
    ("multipart.value", "multipart = [{ name = 'a', value = '1' }]", "multipart = [{ name = 'a', value = '2' }]"),
    ("multipart.file", "multipart = [{ name = 'a', file = '1/f' }]", "multipart = [{ name = 'a', file = '2/f' }]"),
    ("multipart.filename", "multipart = [{ name = 'a', file = '1' }]", "multipart = [{ name = 'a', file = '1', filename = 'f' }]"),
    ("multipart.content_type", "multipart = [{ name = 'a', file = '1' }]", "multipart = [{ name = 'a', file = '1', content_type = 'a/b' }]"),
];

/// The same for a step.
const STEP: &[(&str, &str, &str)] = &[
    ("name", "name = 'a'", "name = 'b'"),
    ("set", "set.a = '1'", "set.a = '2'"),
    ("check", "check = 'size > 1'", "check = 'size > 2'"),
    ("capture", "capture.a = 'body'", "capture.a = 'size'"),
    ("think", "think = '1s'", "think = '1s..2s'"),
    ("tolerate", "check = 'body'", "check = 'body', tolerate = 0.1"),
    ("metric", "metric.a = 'size'", "metric.a = 'duration'"),
    ("stream", "stream.events = 1", "stream.events = 2"),
    ("stream.events", "stream.events = 1", "stream.events = 2"),
    ("stream.last", "stream.last = '1'", "stream.last = '2'"),
    ("stream.for", "stream.for = '1s'", "stream.for = '2s'"),
    ("redirects", "redirects = 0", "redirects = 1"),
    ("repeat", "repeat = 2", "repeat = '2s'"),
    ("each", "each.a = '1..2'", "each.a = [1]"),
    ("if", "if = 'vu == 1'", "if = 'vu == 2'"),
    ("else", "if = 'vu == 1'", "if = 'vu == 1', else.think = '1s'"),
    ("while", "while = 'vu == 1'", "while = 'vu == 2'"),
    ("until", "until = 'size > 1'", "until = 'size > 2'"),
    ("on_failure", "on_failure = 'stop'", "on_failure = 'continue'"),
    ("optional", "optional = true", "optional = false"),
    ("effect", "effect = 'write'", "effect = 'delete'"),
];

/// A key of a load, and a load in which it has the value `#`.
#[rustfmt::skip]
const LOAD: &[(&str, &str)] = &[
    ("login", "users = 1, request = '/', login.request = '/#'"),
    ("setup", "users = 1, request = '/', setup.request = '/#'"),
    ("teardown", "users = 1, request = '/', teardown = [{ request = '/#' }]"),
    ("set", "users = 1, request = '/', set.a = '#'"),
    ("steps.chance", "users = 1, steps = [{ request = '/' }, { request = '/', chance = 0.# }]"),
    ("check", "users = 1, request = '/', check = 'size > #'"),
    ("tolerate", "users = 1, request = '/', check = 'body', tolerate = '#%'"),
    ("metric", "users = 1, request = '/', metric.a = #"),
    ("stream", "users = 1, request = '/', stream.events = #"),
    ("stream.events", "users = 1, request = '/', stream.events = #"),
    ("stream.last", "users = 1, request = '/', stream.last = '#'"),
    ("stream.for", "users = 1, request = '/', stream.for = '#s'"),
    ("iterations", "request = '/', iterations = #"),
    ("iterations_per_user", "users = 1, request = '/', iterations_per_user = #"),
    ("pace", "users = 1, request = '/', pace = '#s'"),
    ("columns", "users = 1, request = '/', data = 'a.csv', columns = ['c#']"),
    ("steps.steps", "users = 1, steps = [{ steps = [{ request = '/#' }] }]"),
    ("steps.weight", "users = 1, steps = [{ one_of = [{ request = '/', weight = # }, { request = '/b' }] }]"),
    ("stages", "request = '/', stages = [{ for = '1s', users = 1 }, { for = '1s', users = # }]"),
    ("stages.for", "request = '/', stages = [{ for = '#s', users = 1 }]"),
    ("stages.users", "request = '/', stages = [{ for = '1s', users = # }]"),
    ("stages.rate", "request = '/', stages = [{ for = '1s', rate = '#/s' }]"),
];

/// A key of a step on a WebSocket or of `listen`, and two ways to write what follows the handshake.
#[rustfmt::skip]
const WEBSOCKET: &[(&str, &str, &str)] = &[
    ("steps.send", "{ send = '1' }]", "{ send = '2' }]"),
    ("steps.send_file", "{ send_file = '1' }]", "{ send_file = '2' }]"),
    ("steps.binary", "{ send = '1' }]", "{ send = '1', binary = true }]"),
    ("steps.wait", "{ wait = 'size > 1' }]", "{ wait = 'size > 2' }]"),
    ("steps.ping", "]", "{ ping = true }]"),
    ("steps.close", "{ ping = true }]", "{ close = true }]"),
    ("steps.answer", "{ request = 'WS /' }]", "{ request = 'WS /', answer = ['2', '3'] }]"),
    ("listen", "{ send = '{{ id }}' }]", "{ send = '{{ id }}' }], listen.to = 'l'"),
    ("listen.to", "{ send = '{{ id }}' }], listen.to = 'l'", "{ send = '{{ id }}' }], listen.to = 'l.step-2'"),
    ("listen.delivery", "{ send = '{{ id }}' }], listen.to = 'l'", "{ send = '{{ id }}' }], listen = { to = 'l', delivery = 'at-most-once' }"),
    ("listen.fifo", "{ send = '{{ id }}' }], listen.to = 'l'", "{ send = '{{ id }}' }], listen = { to = 'l', fifo = true }"),
    ("listen.within", "{ send = '{{ id }}' }], listen.to = 'l'", "{ send = '{{ id }}' }], listen = { to = 'l', within = '1s' }"),
    ("listen.containing", "{ send = '{{ id }}' }], listen.to = 'l'", "{ send = '{{ id }}' }], listen = { to = 'l', containing = 'a' }"),
];

fn file(load: &str) -> String {
    let check = "check = [{ name = 'c', when = 'after', request = '/{{ id }}', that = 'body' }]";
    let check = if load.contains("effect") { check } else { "" };
    format!(
        "version = 1\nname = 'x'\nphases.measure = '9s'\ntarget.url = 'http://127.0.0.1:1'\nload = [{{ name = 'l', {load} }}]\n{check}"
    )
}

/// Each key with two files that differ in it alone.
pub(super) fn rows() -> Vec<(String, String, String)> {
    let mut rows = Vec::new();
    for (key, load, values) in [
        (
            "relogin",
            "request = '/', login.request = '/', relogin = #",
            ["true", "false"],
        ),
        (
            "denied",
            "request = '/', login.request = '/', denied = 'status == #'",
            ["419", "440"],
        ),
        (
            "session",
            "request = '/', login.request = '/', session = '#'",
            ["1m", "1h"],
        ),
        ("connect", "request = '/', connect = '#'", ["shared", "per-user"]),
        (
            "clear_cookies",
            "steps = [{ request = '/' }], clear_cookies = #",
            ["true", "false"],
        ),
        (
            "inferred",
            "steps = [{ request = '/' }], inferred = #",
            ["true", "false"],
        ),
        (
            "on_failure",
            "steps = [{ request = '/' }], on_failure = '#'",
            ["stop", "continue"],
        ),
        (
            "steps.parallel",
            "steps = [{ parallel = #, steps = [{ request = '/' }] }]",
            ["true", "false"],
        ),
    ] {
        let [one, other] = values.map(|value| file(&format!("users = 1, {}", load.replace('#', value))));
        rows.push((format!("load.{key}"), one, other));
    }
    for (key, one, other) in WEBSOCKET {
        let [one, other] =
            [one, other].map(|rest| file(&format!("users = 1, steps = [{{ request = 'WS /' }}, {rest}")));
        rows.push((format!("load.{key}"), one, other));
    }
    for (key, load) in LOAD {
        rows.push((
            format!("load.{key}"),
            file(&load.replace('#', "1")),
            file(&load.replace('#', "2")),
        ));
    }
    for (path, around) in [
        ("load", "#"),
        ("load.requests", "requests = [{ # }]"),
        ("load.steps", "steps = [{ # }]"),
        ("load.steps.one_of", "steps = [{ one_of = [{ # }] }]"),
        (
            "load.steps.one_of.steps",
            "steps = [{ one_of = [{ steps = [{ # }] }] }]",
        ),
    ] {
        let with = |keys: &str| file(&format!("users = 1, {}", around.replace('#', keys)));
        for key in [path.to_owned(), format!("{path}.request")] {
            rows.push((key, with("request = '/1'"), with("request = '/2'")));
        }
        for (key, one, other) in CONTENT
            .iter()
            .chain(STEP.iter().filter(|_| path.contains("steps")))
        {
            let [one, other] = [one, other].map(|keys| with(&format!("request = '/', {keys}")));
            rows.push((format!("{path}.{key}"), one, other));
        }
    }
    rows
}
