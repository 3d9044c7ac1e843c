//! Keys of clusters: for each, two files that differ in it.

fn file(table: &str, line: &str) -> String {
    let text = "version = 1\nname = 'x'\nphases = { measure = '9s' }\nload = [{ name = 'a', rate = '9/s', request = 'GET /' }]\n\
        [target]\n#target\n[[program]]\nname = 'a'\ncommand = ['a', '{{ port }}']\n#first\n\
        [[program]]\nname = 'b'\ncount = 3\nports = ['x', 'y']\ncommand = ['b']\nroles.leader = 'GET /'\n#program\n\
        [[fault]]\nname = 'f'\nkind = 'partition'\nat = '1s'\nfor = '1s'\n#fault\n\
        [[expect]]\nthat = 'failed == 0'\n#expect\n";
    text.replace(&format!("#{table}"), line)
}

/// A table, a key and a value that is not its default.
const KEYS: &[(&str, &str, &str)] = &[
    ("target", "program", "'a'"),
    ("target", "port", "'y'"),
    ("target", "dependencies", "{ db = 5432 }"),
    ("target", "links", "'namespaces'"),
    ("first", "count", "2"),
    ("first", "ports", "['p']"),
    ("first", "roles", "{ r = 'GET /' }"),
    ("program", "ready", "'GET /'"),
    ("program", "setup", "['GET /']"),
    ("program", "wait", "true"),
    ("expect", "node", "'b-1'"),
    ("fault", "role", "'leader'"),
    ("fault", "ports", "['y']"),
    ("fault", "topology", "'bridge'"),
    ("fault", "sets", "[['b-0'], ['b-1']]"),
];

/// A key of a probe or setup step, and a table that differs in it from `{ request = 'GET /' }`.
const ACTION_KEYS: &[(&str, &str)] = &[
    ("request", "request = 'GET /a'"),
    ("http", "http = 'GET /'"),
    ("command", "command = ['true']"),
    ("headers", "request = 'GET /', headers.a = 'b'"),
    ("body", "request = 'GET /', body = 'b'"),
    ("port", "request = 'GET /', port = 'y'"),
    ("that", "request = 'GET /', that = 'status == 204'"),
];

pub(crate) fn rows() -> Vec<(String, String, String)> {
    let kill = |line| file("fault", line).replace("'partition'", "'kill'");
    let listed = |line: &str| {
        let head = file("target", &format!("url = ['127.0.0.1:1', '127.0.0.1:2']\n{line}"));
        head[..head.find("[[program]]").unwrap()].to_owned()
    };
    let mut rows = vec![
        ("fault.restart".to_owned(), kill(""), kill("restart = false")),
        (
            "target.roles".to_owned(),
            listed("roles.a = '/'"),
            listed("roles.b = '/'"),
        ),
        (
            "target.setup".to_owned(),
            listed("setup = ['/a']"),
            listed("setup = ['/b']"),
        ),
    ];
    let http = |line: &str| file("fault", line).replace("'partition'", "'http'\ndelay = '1s'");
    for (key, value) in [
        ("status", "503"),
        ("share", "'30%'"),
        ("method", "'GET'"),
        ("path", "'/a'"),
    ] {
        rows.push((
            format!("fault.{key}"),
            http(""),
            http(&format!("{key} = {value}")),
        ));
    }
    let mut add = |table: &str, key: &str, one: &str, other: &str| {
        rows.push((
            format!("{}.{key}", table.replace("first", "program")),
            file(table, one),
            file(table, other),
        ));
    };
    for (table, key, value) in KEYS {
        add(table, key, "", &format!("{key} = {value}"));
    }
    for (table, role, key, value) in [
        ("fault", "role = 'leader'", "successor_within", "'2s'"),
        ("target", "follow = 'leader'", "follow_deposed", "true"),
    ] {
        add(table, key, role, &format!("{role}\n{key} = {value}"));
    }
    for (key, value) in [
        ("user", "'u'"),
        ("restart", "'always'"),
        ("files", "{ a = 'b' }"),
        ("init", "[['i']]"),
    ] {
        add("program", key, "", &format!("{key} = {value}"));
        add(
            "target",
            key,
            "command = ['c']",
            &format!("command = ['c']\n{key} = {value}"),
        );
    }
    for (parent, line) in [
        ("ready", "ready = {@}"),
        ("setup", "setup = [{@}]"),
        ("roles", "roles.r = {@}"),
    ] {
        for (key, other) in ACTION_KEYS {
            add(
                "program",
                &format!("{parent}.{key}"),
                &line.replace('@', "request = 'GET /'"),
                &line.replace('@', other),
            );
        }
    }
    add(
        "program",
        "setup.on",
        "setup = ['GET /']",
        "setup = [{ request = 'GET /', on = 'all' }]",
    );
    add(
        "program",
        "setup.wait",
        "setup = ['GET /']",
        "setup = [{ request = 'GET /', wait = true }]",
    );
    let variable = |value: &str| format!("environment.V = '{{{{ v }}}}'\nvars.v = {value}");
    for (key, other) in [
        ("vars", "['1', '2']"),
        ("vars.each", "{ each = 'f' }"),
        ("vars.join", "{ each = 'e', join = ' ' }"),
        ("vars.of", "{ each = 'e', of = 'a' }"),
        ("vars.others", "{ each = 'e', others = true }"),
    ] {
        add("program", key, &variable("{ each = 'e' }"), &variable(other));
    }
    rows
}
