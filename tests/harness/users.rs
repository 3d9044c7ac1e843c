//! One model of a user, whatever the form of its load: what the server sees of its start, row, cookies, login and connections.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::thread::ThreadId;

use serde_json::Value;

use super::flow::{UNHURRIED, says};
use super::mock_server::{MockServer, response};
use super::program::{Sandbox, service_turn};
use super::scenarios::{line, parts, reply, run, targets};

const USERS: usize = 12;
const ROWS: usize = 16;
const ARRIVALS: usize = 20;
const MILLISECOND: u64 = 1_000_000;

/// How much a load sends.
const AMOUNTS: [&str; 6] = [
    "users = 12",
    "users = 12\niterations_per_user = 2",
    "stages = [{ for = '500ms', users = 0 }, { for = '0s', users = 12 }]",
    "rate = '10/s'\niterations = 20",
    "pattern = 'trace'\ncounts = [5, 15]\nbucket = '1s'",
    "stages = [{ for = '0s', rate = '10/s' }]\niterations = 20",
];
/// What it sends to the path `@`, and where its users pause. Those before the first `steps` pause only in a closed loop.
const SHAPES: [&str; 6] = [
    "think = '600ms'\nrequest = '@'",
    "pace = '600ms'\nrequest = '@'",
    "think = '600ms'\nsteps = [{ request = '@' }]",
    "steps = [{ request = '@', think = '600ms' }]",
    "steps = [{ request = '@' }, { think = '600ms' }]",
    "steps = [{ think = '600ms', one_of = [{ request = '@' }, { request = '@' }] }]",
];

/// One form of load.
struct Form {
    name: String,
    keys: String,
    is_open: bool,
    has_login: bool,
}

impl Form {
    /// Whether each arrival is a new visitor.
    fn forgets_cookies(&self) -> bool {
        self.is_open && !self.has_login && !self.keys.contains("steps")
    }
}

fn forms() -> Vec<Form> {
    let mut forms = Vec::new();
    for amount in AMOUNTS {
        let is_open = !amount.contains("users");
        for (shape, has_login) in SHAPES.iter().flat_map(|shape| [(*shape, false), (*shape, true)]) {
            let name = format!("l{}", forms.len());
            let shape = match shape.split_once('\n') {
                Some((_, single)) if is_open && !shape.contains("steps") => single,
                _ => shape,
            };
            let mut keys = shape.replace('@', &format!("GET /{name}/page/{{{{ row.name }}}}"));
            if has_login {
                keys += &format!("\nlogin.request = 'POST /{name}/enter/{{{{ row.name }}}}'");
            }
            forms.push(Form {
                keys: format!("name = '{name}'\n{amount}\ndata = 'rows.csv'\nconnect = 'per-user'\n{keys}"),
                name,
                is_open,
                has_login,
            });
        }
    }
    forms
}

/// A request as the server saw it.
#[derive(Debug)]
struct Visit {
    load: String,
    is_login: bool,
    row: String,
    /// The cookie that it had, or that it was given because it had none.
    visitor: String,
    /// The mock has a thread for each.
    connection: ThreadId,
}

fn watching_server() -> (MockServer, Arc<Mutex<Vec<Visit>>>) {
    let visits = Arc::<Mutex<Vec<Visit>>>::default();
    let log = Arc::clone(&visits);
    let server = MockServer::on("127.0.0.1:0", move |request| {
        let [_, load, action, row] = parts(request).1.split('/').collect::<Vec<_>>()[..] else {
            return reply(200, "");
        };
        let mut log = log.lock().unwrap();
        let visitor = match line(request, "Cookie: ") {
            "" => format!("v={}", log.len()),
            cookie => cookie.to_owned(),
        };
        let header = format!("Set-Cookie: {visitor}; Path=/\r\n");
        log.push(Visit {
            load: load.to_owned(),
            is_login: action == "enter",
            row: row.to_owned(),
            visitor,
            connection: std::thread::current().id(),
        });
        response("200 OK", &header, b"")
    });
    (server, visits)
}

fn distinct<T: Eq + std::hash::Hash>(visits: &[&Visit], of: impl Fn(&Visit) -> T) -> usize {
    let values = visits.iter().map(|visit| of(visit));
    values.collect::<std::collections::HashSet<_>>().len()
}

/// By load: when the first iteration of each user was due.
fn starts(sandbox: &Sandbox) -> BTreeMap<usize, BTreeMap<u32, u64>> {
    let mut starts = BTreeMap::<usize, BTreeMap<u32, u64>>::new();
    let history = sandbox.path("runs/latest/trials/0001/history.jsonl.zst");
    tally_history::read_history(&history, &[], |line| {
        if let tally_history::Line::Request(record) = line
            && let Some(iteration) = record.done.iteration
        {
            let users = starts.entry(record.op.load.into()).or_default();
            let start = users.entry(iteration.user).or_insert(u64::MAX);
            *start = iteration.began.0.min(*start);
        }
    })
    .unwrap();
    starts
}

fn of_load<'a>(list: &'a Value, name: &str) -> Option<&'a Value> {
    list.as_array()?.iter().find(|entry| entry["load"] == name)
}

/// Holds the `own` visits of one load against its form, and against the `breakdown` of the summary.
fn assert_one_model(form: &Form, own: &[&Visit], breakdown: &Value) {
    let keys = &form.keys;
    let visitors = distinct(own, |visit| visit.visitor.clone());
    let rows = distinct(own, |visit| visit.row.clone());
    let connections = distinct(own, |visit| visit.connection);

    assert_eq!(
        distinct(own, |visit| (visit.connection, visit.visitor.clone())),
        connections,
        "a connection carries one user: {keys}"
    );
    if form.is_open {
        assert_eq!((connections, rows), (ARRIVALS, ROWS), "{keys}");
    } else {
        assert_eq!((connections, visitors), (USERS, USERS), "{keys}");
    }
    if form.has_login {
        let logins = own.iter().filter(|visit| visit.is_login).count();
        let accounts = distinct(own, |visit| (visit.visitor.clone(), visit.row.clone()));
        assert_eq!(
            (logins, accounts),
            (visitors, visitors),
            "each logs in once, to one account: {keys}"
        );
        assert_eq!(rows, visitors.min(ROWS), "{keys}");
    }

    if form.forgets_cookies() {
        assert_eq!(visitors, ARRIVALS, "{keys}");
    } else {
        assert_eq!(
            of_load(&breakdown["users"], &form.name).unwrap()["users"],
            visitors,
            "{keys}"
        );
    }
    let carriers = of_load(&breakdown["carriers"], &form.name).unwrap();
    let told = ["connections", "rows_used", "rows"].map(|key| carriers[key].as_u64().unwrap() as usize);
    assert_eq!(told, [connections, rows, ROWS], "{keys}");
}

#[test]
#[ignore = "long: run with --ignored"]
fn every_form_of_load_has_users_of_their_own_and_says_how_many() {
    let forms = forms();
    let names: Vec<String> = (0..ROWS).map(|row| format!("account{row}")).collect();
    for (forms, flags) in forms.chunks(24).zip([&[][..], &["--agents", "2"], &[]]) {
        let (sandbox, (server, visits)) = (Sandbox::new(), watching_server());
        sandbox.write("rows.csv", &format!("name\n{}\n", names.join("\n")));
        let loads: Vec<&str> = forms.iter().map(|form| form.keys.as_str()).collect();
        let text = format!(
            "version = 1\nname = 'users'\nphases = {{ measure = '3s', drain = '30s' }}\ntarget.url = 'http://{}'\n[[load]]\n{}",
            server.address,
            loads.join("\n[[load]]\n")
        );
        let _turn = service_turn();
        let done = sandbox.tally(&[&["run", &sandbox.write("users.toml", &text)], flags].concat());
        let results = std::fs::read(sandbox.path("runs/latest/results.json"));
        let results: Value = serde_json::from_slice(&results.expect(&done.err)).unwrap();

        let (visits, starts) = (visits.lock().unwrap(), starts(&sandbox));
        for (index, form) in forms.iter().enumerate() {
            let own: Vec<&Visit> = visits.iter().filter(|visit| visit.load == form.name).collect();
            assert_one_model(form, &own, &results["trials"][0]["summary"]["breakdown"]);
            if !form.is_open {
                let times: BTreeSet<u64> = starts[&index].values().copied().collect();
                let spread = times.last().unwrap() - times.first().unwrap();
                assert!(
                    times.len() == USERS && (300 * MILLISECOND..=600 * MILLISECOND).contains(&spread),
                    "{times:?}: {}",
                    form.keys
                );
            }
        }
    }
}

#[test]
fn connections_are_shared_unless_the_load_says_otherwise() {
    for (connect, count, summary) in [
        ("iterations = 6", 1, "1 user, 6 iterations"),
        ("iterations = 6\nconnect = 'per-iteration'", 6, "; 6 connections"),
        (
            "users = 3\niterations_per_user = 2\nconnect = 'per-user'",
            3,
            "; 3 connections",
        ),
    ] {
        let (server, visits) = watching_server();
        let load = format!("{connect}\nrequest = '/shop/page/a'");
        says(
            &run(&Sandbox::new(), &server, &load, UNHURRIED).expect_of_run(0),
            summary,
        );
        let visits = visits.lock().unwrap();
        let all: Vec<&Visit> = visits.iter().collect();
        assert_eq!(
            (all.len(), distinct(&all, |visit| visit.connection)),
            (6, count),
            "{connect}"
        );
    }

    let (server, _) = watching_server();
    let flags = ["--set", "target.connections=2"];
    let load = "users = 3\niterations_per_user = 1\nrequest = '/'";
    says(
        &run(&Sandbox::new(), &server, load, &flags).expect_of_run(0),
        "shared connection",
    );
    let refused = run(
        &Sandbox::new(),
        &server,
        &format!("{load}\nconnect = 'per-user'"),
        &flags,
    );
    says(&refused.expect(2), "3 users would each hold a connection");
}

#[test]
fn at_the_limit_of_connections_an_idle_user_gives_up_its_own() {
    let (server, visits) = watching_server();
    let load = "rate = '20/s'\niterations = 6\nconnect = 'per-user'\n\
        steps = [{ request = '/shop/page/a', think = '500ms' }, { request = '/shop/page/b' }]";
    let flags = [UNHURRIED, &["--set", "target.connections=2"]].concat();
    run(&Sandbox::new(), &server, load, &flags).expect_of_run(0);

    let visits = visits.lock().unwrap();
    let all: Vec<&Visit> = visits.iter().collect();
    assert_eq!(all.len(), 12);
    assert_eq!(
        distinct(&all, |visit| (visit.connection, visit.visitor.clone())),
        distinct(&all, |visit| visit.connection)
    );
}

#[test]
fn an_arrival_keeps_the_cookies_of_its_redirects_and_of_no_other() {
    for keys in ["", "iterations = 5"] {
        let server = MockServer::on("127.0.0.1:0", |request| {
            match (parts(request).1.split_once('='), line(request, "Cookie: n=")) {
                (None, _) => reply(200, ""),
                (Some(("/first?n", n)), "") => response(
                    "302 Found",
                    &format!("Set-Cookie: n={n}\r\nLocation: /then?n={n}\r\n"),
                    b"",
                ),
                (Some((path, n)), cookie) => reply(
                    if (path, n) == ("/then?n", cookie) {
                        200
                    } else {
                        500
                    },
                    "",
                ),
            }
        });
        let load = format!(
            "rate = '5/s'\nrequest = '/first?n={{{{ n }}}}'\ncheck = \"response.url contains '/then'\"\n{keys}"
        );
        run(&Sandbox::new(), &server, &load, &[]).expect_of_run(0);
        assert_eq!(targets(&server, "/then").len(), 5);
    }
}

#[test]
fn an_empty_header_removes_an_inherited_one() {
    let server = MockServer::on("127.0.0.1:0", |_| reply(200, ""));
    let load = "iterations = 1\nheaders.authorization = 'Bearer a'\n\
        steps = [{ request = '/with' }, { request = '/without', headers = { Authorization = '', x-key = '', x-own = '' } }]";
    run(
        &Sandbox::new(),
        &server,
        load,
        &["--set", "target.headers.x-key=k"],
    )
    .expect_of_run(0);

    let requests = server.requests();
    let names = |request: &str| {
        ["authorization:", "x-key:", "x-own:"].map(|name| request.to_lowercase().contains(name))
    };
    assert_eq!(
        [names(&requests[1]), names(&requests[2])],
        [[true, true, false], [false, false, true]]
    );
}

#[test]
fn a_cookie_with_a_control_byte_spoils_neither_its_response_nor_the_next_request() {
    let server = MockServer::on("127.0.0.1:0", |_| {
        response(
            "200 OK",
            "Set-Cookie: probe=a\u{1}b\r\nSet-Cookie: session=7\r\n",
            b"here",
        )
    });
    let load = "iterations = 2\nsteps = [{ request = '/shop', check = \"body == 'here'\" }]";
    run(&Sandbox::new(), &server, load, UNHURRIED).expect_of_run(0);
    assert_eq!(line(server.requests().last().unwrap(), "Cookie: "), "session=7");
}
