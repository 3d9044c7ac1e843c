//! Loads with a `model`, `tally check --model` and `tally export`.

use std::collections::BTreeMap;
use std::sync::Mutex;

use serde_json::{Value, json};

use super::mock_server::{MockServer, response};
use super::program::{Sandbox, in_turns, installed, service_turn};

/// The operations of each model on [`Store`].
const MODELS: [(&str, &str); 5] = [
    (
        "register",
        r#"read = "GET /read/{{ key }}"
        write = { request = "PUT /write/{{ key }}", body = "{{ value }}" }
        delete = "DELETE /delete/{{ key }}"
        cas = { request = "PUT /cas/{{ key }}", body = "[{{ expected }}, {{ value }}]", applied = "status == 200" }"#,
    ),
    (
        "set",
        r#"read = { request = "GET /read/{{ key }}", value = "json('$[*]')" }
        add = { request = "POST /push/{{ key }}", body = "{{ value }}" }
        writes_per_key = 8"#,
    ),
    (
        "queue",
        r#"enqueue = { request = "POST /push/{{ key }}", body = "{{ value }}" }
        dequeue = { request = "POST /pop/{{ key }}", value = "json('$.job')", capture = "json('$.receipt')" }
        ack = { request = "POST /ack/{{ key }}", body = "{{ captured }}" }
        fifo = true"#,
    ),
    (
        "lock",
        r#"acquire = { request = "PUT /cas/{{ key }}", body = "[null, {{ value }}]", applied = "status == 200" }
        release = "DELETE /delete/{{ key }}"
        hold = "50ms""#,
    ),
    (
        "append",
        r#"transaction = { request = "POST /txn/all", body = "{{ value }}" }
        isolation = "strict-serializable""#,
    ),
];

/// Lists by key. A broken store undoes every fifth change.
#[derive(Default)]
struct Store {
    lists: BTreeMap<String, Vec<Value>>,
    changes: u32,
}

impl Store {
    fn apply(&mut self, function: &str, key: &str, mut body: Value) -> Result<Value, &'static str> {
        let list = self.lists.entry(key.to_owned()).or_default();
        match function {
            "read" | "pop" | "delete" if list.is_empty() => return Err("404 Not Found"),
            "cas" if json!(list.first()) != body[0] => return Err("412 Precondition Failed"),
            "ack" if body != 7 => return Err("400 Bad Request"),
            "read" => body = json!(list),
            "pop" => body = json!({ "job": list.remove(0), "receipt": 7 }),
            "write" => *list = vec![body.take()],
            "cas" => *list = vec![body[1].take()],
            "delete" => list.clear(),
            "push" => list.push(body.take()),
            "txn" => {
                for step in body.as_array_mut().unwrap() {
                    let function = if step[0] == "r" { "read" } else { "push" };
                    step[2] = self
                        .apply(function, step[1].as_str().unwrap(), step[2].clone())
                        .unwrap_or_default();
                }
            }
            _ => {}
        }
        Ok(body)
    }

    fn serve(is_broken: bool) -> MockServer {
        let store = Mutex::new(Self::default());
        MockServer::on("127.0.0.1:0", move |request| {
            let (words, mut store): (Vec<_>, _) =
                (request.split([' ', '/']).collect(), store.lock().unwrap());
            let body = serde_json::from_str(request.split_once("\r\n\r\n").unwrap().1).unwrap_or_default();
            let before = store.lists.clone();
            let result = store.apply(words[2], words[3], body);
            if is_broken && result.is_ok() && ["write", "cas", "push", "txn"].contains(&words[2]) {
                store.changes += 1;
                if store.changes % 5 == 0 {
                    store.lists = before;
                }
            }
            result.map_or_else(
                |status| response(status, "", b""),
                |body| response("200 OK", "", body.to_string().as_bytes()),
            )
        })
    }
}

fn experiment(sandbox: &Sandbox, store: &MockServer, model: &str, operations: &str) {
    let phases = "{ warmup = '0s', measure = '2s', drain = '1s' }";
    let target = format!("{{ url = 'http://{}' }}", store.address);
    let load = format!("[[load]]\nname = 'ops'\nrate = '100/s'\nmodel = '{model}'\n{operations}\n");
    sandbox.write(
        "model.toml",
        &format!("version = 1\nname = 'model'\nphases = {phases}\ntarget = {target}\n{load}"),
    );
}

#[test]
fn each_model_catches_a_broken_store_and_so_does_its_export() {
    let cases = MODELS.into_iter().flat_map(|model| [(model, 0), (model, 4)]);
    in_turns(cases, |((model, operations), code)| {
        let (sandbox, store) = (Sandbox::new(), Store::serve(code == 4));
        experiment(&sandbox, &store, model, operations);
        let run = sandbox.tally(&["run", "model.toml"]);
        let checked = sandbox.tally(&["check", "--json"]).expect(code).json();
        if code == 0 {
            assert_eq!(checked["runs"][0]["trials"][0]["refused"], 0, "{checked}");
        } else {
            run.expect(4);
            let page = sandbox.tally(&["report", "--format", "html"]).out;
            assert!(page.contains("<h3>Timeline</h3>"), "{model}");
        }
        for flags in [
            &["export"][..],
            &["export", "--json", "--load", "ops", "--trial", "1"],
        ] {
            sandbox.write("history", &sandbox.tally(flags).expect(0).out);
            let again = sandbox
                .tally(&["check", "--model", model, "history"])
                .expect(code)
                .out;
            let promise = operations.lines().last().unwrap_or_default();
            assert_eq!(again.contains("FIFO"), promise.contains("fifo"), "{again}");
            assert_eq!(again.contains("strict"), promise.contains("strict"), "{again}");
        }
        assert!(
            sandbox
                .tally(&["export", "--load", "other"])
                .expect(2)
                .err
                .contains("needs `--load ops`")
        );
        assert!(
            sandbox
                .tally(&["export", "--trial", "2"])
                .expect(2)
                .err
                .contains("no such trial")
        );
    });
}

#[test]
fn a_mistaken_expression_is_never_the_fault_of_the_service() {
    let cases = [
        (
            0,
            "status == 200",
            "status == 201",
            "no `cas` of the load `ops` was applied",
        ),
        (1, "$[*]", "$.items", "no read of the load `ops` returned a value"),
        (2, "$.job", "$", "is not a number or a list of numbers"),
    ];
    in_turns(cases, |(index, right, wrong, cause)| {
        let (sandbox, (model, operations)) = (Sandbox::new(), MODELS[index]);
        experiment(
            &sandbox,
            &Store::serve(false),
            model,
            &operations.replace(right, wrong),
        );
        sandbox.tally(&["run", "model.toml"]).expect(3);
        let out = sandbox.tally(&["check"]).expect(3).out;
        assert!(out.contains(cause), "{out}");
        let export = sandbox.tally(&["export"]).expect(0);
        assert!(export.out.contains(":type :invoke") && export.err.contains("cannot tell"));
        sandbox.write("history", &export.out);
        sandbox.tally(&["check", "--model", model, "history"]).expect(3);
    });
}

#[test]
fn the_end_of_an_unfinished_history_proves_nothing() {
    let (_turn, sandbox) = (service_turn(), Sandbox::new());
    experiment(&sandbox, &Store::serve(true), MODELS[0].0, MODELS[0].1);
    sandbox.tally(&["run", "model.toml"]).expect(4);
    std::fs::remove_file(sandbox.path("runs/model/latest/trials/0001/final-reads.json")).unwrap();
    assert!(sandbox.tally(&["check"]).expect(3).out.contains("is unfinished"));
    let export = sandbox.tally(&["export"]).expect(3);
    assert!(export.err.contains("no operations to export"), "{}", export.err);
}

#[test]
fn mistakes_in_a_model_are_refused_before_anything_is_sent() {
    let (sandbox, store) = (Sandbox::new(), Store::serve(false));
    for (index, right, wrong, error) in [
        (
            0,
            "read =",
            "# read =",
            "`read` is missing for `model = \"register\"`",
        ),
        (0, "read =", "fifo = true\nread =", "`fifo` has no effect for"),
        (
            0,
            "read =",
            "request = 'GET /'\nread =",
            "`request` has no effect with `model`",
        ),
        (
            0,
            "/read/{{ key }}",
            "/read/a",
            "`read` does not send `{{ key }}`",
        ),
        (0, "/read/", "/{{ value }}/", "`read` has no `value`"),
        (
            0,
            ", applied = \"status == 200\"",
            "",
            "`applied` is missing in `cas`",
        ),
        (
            0,
            "GET /read/{{ key }}",
            "GRPC a.B/Get",
            "cannot mix HTTP requests with gRPC calls",
        ),
        (
            0,
            "PUT /write/{{ key }}",
            "GRPC a.B/Put",
            "cannot mix HTTP requests with gRPC calls",
        ),
        (2, "capture =", "applied =", "nothing is captured before `ack`"),
        (
            2,
            "fifo = true",
            "delivery = 'exactly-once'",
            "delivers an element again",
        ),
        (
            2,
            "/pop/{{ key }}",
            "/pop/jobs",
            "`dequeue` of the load `ops` does not send",
        ),
    ] {
        experiment(
            &sandbox,
            &store,
            MODELS[index].0,
            &MODELS[index].1.replace(right, wrong),
        );
        let err = sandbox.tally(&["validate", "model.toml"]).expect(2).err;
        assert!(err.contains(error), "{err}");
    }
    experiment(&sandbox, &store, MODELS[0].0, MODELS[0].1);
    assert!(
        sandbox
            .tally(&["run", "model.toml", "--agents", "2"])
            .expect(2)
            .err
            .contains("agents cannot send")
    );
    assert!(
        store
            .requests()
            .iter()
            .all(|request| request.starts_with("GET / "))
    );
}

#[test]
fn locks_that_tally_itself_would_break_are_refused() {
    let sandbox = Sandbox::new();
    for (attempts, function, error) in [
        (1, "pg_try_advisory_lock", "belongs to a connection"),
        (2, "take", "a retry of `release`"),
    ] {
        let file = format!(
            "version = 1\nname = 'lock'\nphases.measure = '1s'\n\
             target = {{ url = 'postgres://127.0.0.1:5432', attempts = {attempts} }}\n\
             [[load]]\nname = 'a'\nusers = 2\nmodel = 'lock'\nrelease = 'SELECT free(1)'\n\
             acquire = {{ request = 'SELECT {function}(1)', applied = \"json('$.value')\" }}"
        );
        sandbox.write("lock.toml", &file);
        let err = sandbox.tally(&["validate", "lock.toml"]).expect(2).err;
        assert!(err.contains(error), "{err}");
    }
}

#[test]
fn a_driver_runs_transactions() {
    const DRIVER: &str = "
import json, sys
lists = {}
for line in sys.stdin:
    call = json.loads(line)
    steps = json.loads(call['args'][0]) if call['op'] == 'txn' else []
    for step in steps:
        if step[0] == 'r':
            step[2] = list(lists.get(step[1], []))
        else:
            lists.setdefault(step[1], []).append(step[2])
    print(json.dumps({'id': call['id'], 'outcome': 'ok', 'value': steps}), flush=True)
";
    const FILE: &str = "
version = 1
name = 'driver'
phases = { warmup = '0s', measure = '1s' }
target.driver = ['python3', 'driver.py']
load = [{ name = 'ops', rate = '100/s', model = 'append', transaction = 'txn {{ value }}' }]
";
    if !installed(&["python3"]) {
        return;
    }
    let (_turn, sandbox) = (service_turn(), Sandbox::new());
    sandbox.write("driver.toml", FILE);
    // Without the copy, a read shows what its transaction appends later.
    for (driver, code) in [(DRIVER.to_owned(), 0), (DRIVER.replace("list(", "("), 4)] {
        sandbox.write("driver.py", &driver);
        sandbox.tally(&["run", "driver.toml"]);
        sandbox.tally(&["check"]).expect(code);
    }
}

/// Log lines of operations that run one after the other, such as `ok read 1`.
fn log(operations: &str) -> String {
    let operations = operations
        .split(", ")
        .map(|operation| operation.split_once(' ').unwrap());
    operations
        .map(|(kind, rest)| format!("0 :invoke :{rest}\r\n0 :{kind} :{rest}\r\n"))
        .collect::<Vec<_>>()
        .concat()
}

#[test]
fn each_flag_for_histories_changes_a_verdict() {
    let sandbox = Sandbox::new();
    let skew = "ok txn [[:r 1 nil] [:append \"<b>\" 1]], ok txn [[:r \"<b>\" nil] [:append 1 1]], ok txn [[:r 1 [1]]]";
    let queue = "ok enqueue 1, ok enqueue 2, ok dequeue 2, ok dequeue 1, ok dequeue 1";
    for (model, operations, flag, codes) in [
        (
            "register",
            "ok read 0, ok write 1, ok read 1",
            "--initial=0",
            [4, 0],
        ),
        (
            "register",
            "ok write 1, ok read nil, ok read 1",
            "--nil-is-unknown",
            [4, 0],
        ),
        (
            "register",
            "ok write 1, fail cas [1 2], ok read 1",
            "--failed-cas-is-mismatch",
            [0, 4],
        ),
        (
            "set",
            "ok add 1, ok read [], ok read [1]",
            "--read-your-writes",
            [0, 4],
        ),
        ("queue", queue, "--fifo", [0, 4]),
        ("queue", queue, "--delivery=exactly-once", [0, 4]),
        ("append", skew, "--isolation=snapshot-isolation", [4, 0]),
        ("append", skew, "--time-limit=0s", [4, 3]),
        ("append", skew, "--memory-limit=1B", [4, 3]),
        ("append", skew, "--fifo", [4, 2]),
        ("append", skew, "--out=history", [4, 2]),
        ("append", skew, "--out=page.html", [4, 4]),
    ] {
        sandbox.write("history", &format!("\u{feff}{}", log(operations)));
        sandbox
            .tally(&["check", "history", "--model", model])
            .expect(codes[0]);
        sandbox
            .tally(&["check", "history", "--model", model, flag])
            .expect(codes[1]);
    }
    let page = std::fs::read_to_string(sandbox.path("page.html")).unwrap();
    assert!(
        page.contains("Dependency cycle")
            && page.contains("append 1 to key `&lt;b&gt;`")
            && !page.contains("<b>")
    );
    let err = sandbox
        .tally(&["check", "history", "--model", "set"])
        .expect(2)
        .err;
    assert!(
        err.contains("history:2:1: the model `set` has no function `txn`"),
        "{err}"
    );
}

#[test]
fn a_late_dequeue_of_a_driver_is_part_of_the_history() {
    // The first element is delivered after the timeout, and never again.
    const DRIVER: &str = "
import json, sys, time
queue, delay = [], 0.6
for line in sys.stdin:
    call, value = json.loads(line), None
    if call['op'] == 'put':
        queue.append(call['args'][1])
    if call['op'] == 'get' and queue:
        time.sleep(delay)
        value, delay = queue.pop(0), 0
    print(json.dumps({'id': call['id'], 'outcome': 'ok', 'value': value}), flush=True)
";
    const FILE: &str = "
version = 1
name = 'late'
phases.measure = '2s'
target = { driver = ['python3', 'driver.py'], timeout = '400ms' }
[[load]]
name = 'ops'
rate = '20/s'
model = 'queue'
enqueue = 'put {{ key }} {{ value }}'
dequeue = 'get {{ key }}'
ack = 'ack {{ value }}'
";
    if !installed(&["python3"]) {
        return;
    }
    let (_turn, sandbox) = (service_turn(), Sandbox::new());
    sandbox.write("late.toml", FILE);
    sandbox.write("driver.py", DRIVER);
    sandbox.tally(&["run", "late.toml"]);
    let checked = sandbox.tally(&["check", "--json"]).expect(0).json();
    assert_ne!(checked["runs"][0]["trials"][0]["unknown"], 0, "{checked}");
}

/// A driver for a bank and a counter. With the argument 4, it ignores every fifth change.
const LEDGER: &str = r#"
import collections, json, sys
keys, changes = collections.defaultdict(collections.Counter), 0
for line in sys.stdin:
    operation = json.loads(line)
    name, (key, *args) = operation["op"], operation["args"] or [""]
    changes += name in ("move", "add")
    if name == "open":
        keys[key][args[0]] = int(args[1])
    elif sys.argv[1] == "4" and changes % 5 == 0:
        pass
    elif name == "move":
        keys[key].update({args[0]: -int(args[2]), args[1]: int(args[2])})
    elif name == "add":
        keys[key][0] += 1
    print(json.dumps({"id": operation["id"], "outcome": "ok", "value": list(keys[key].values())}), flush=True)
"#;

#[test]
#[ignore = "long: run with --ignored"]
fn a_bank_and_a_counter_work_through_a_driver_and_in_an_export() {
    if !installed(&["python3"]) {
        return;
    }
    let bank = "write = 'open {{ key }} {{ account }} {{ value }}'\ntransfer = 'move {{ key }} {{ from }} {{ to }} {{ value }}'";
    let models = [("bank", bank), ("counter", "add = 'add {{ key }}'")];
    in_turns(
        models.into_iter().flat_map(|model| [(model, 0), (model, 4)]),
        |((model, operations), code)| {
            let sandbox = Sandbox::new();
            sandbox.write("ledger.py", LEDGER);
            sandbox.write("model.toml", &format!("version = 1\nname = 'model'\nphases = {{ warmup = '0s', measure = '2s', drain = '1s' }}\n\
                     target.driver = ['python3', 'ledger.py', '{code}']\n\
                     [[load]]\nname = 'ops'\nrate = '50/s'\nmodel = '{model}'\nread = 'read {{{{ key }}}}'\n{operations}"));
            sandbox.tally(&["run", "model.toml"]).expect_of_run(code);
            for flags in [&["export"][..], &["export", "--json"]] {
                sandbox.write("history", &sandbox.tally(flags).expect(0).out);
                sandbox
                    .tally(&["check", "--model", model, "history"])
                    .expect(code);
            }
        },
    );
}

#[test]
fn a_cas_by_version_catches_a_store_that_ignores_the_version() {
    let operations = r#"read = { request = "GET /{{ key }}", value = "json('$[0]')", capture = "json('$[1]')" }
        write = "PUT /{{ key }}/{{ value }}"
        cas = { request = "POST /{{ key }}/{{ value }}/{{ captured }}", applied = "status != 400" }"#;
    in_turns([0, 4], |code| {
        let keys = Mutex::new(BTreeMap::<String, (Option<String>, u32)>::new());
        let store = MockServer::on("127.0.0.1:0", move |request| {
            let (words, mut keys): (Vec<_>, _) = (request.split([' ', '/']).collect(), keys.lock().unwrap());
            let entry = keys.entry(words[2].to_owned()).or_default();
            match words[0] {
                "POST" if code == 0 && words[4] != entry.1.to_string() => {
                    return response("400 Bad Request", "", b"");
                }
                "POST" | "PUT" => *entry = (Some(words[3].to_owned()), entry.1 + 1),
                _ => {}
            }
            response("200 OK", "", json!(entry).to_string().as_bytes())
        });
        let sandbox = Sandbox::new();
        experiment(&sandbox, &store, "register", operations);
        sandbox.tally(&["run", "model.toml"]);
        sandbox.tally(&["check"]).expect(code);
    });
}

#[test]
fn an_error_status_for_which_applied_holds_is_no_refusal() {
    let operations = r#"read = { request = "GET /{{ key }}", value = "json('$[0]')", capture = "json('$[1]')" }
        write = "PUT /{{ key }}/{{ value }}"
        cas = { request = "POST /{{ key }}/{{ value }}/{{ captured }}", applied = "status != 400 || body == 'done'" }"#;
    let _turn = service_turn();
    let keys = Mutex::new(BTreeMap::<String, (Option<String>, u32)>::new());
    let store = MockServer::on("127.0.0.1:0", move |request| {
        let words: Vec<_> = request.split([' ', '/']).collect();
        let mut keys = keys.lock().unwrap();
        let entry = keys.entry(words[2].to_owned()).or_default();
        match words[0] {
            "POST" if words[4] != entry.1.to_string() => return response("400 Bad Request", "", b"stale"),
            "POST" | "PUT" => *entry = (Some(words[3].to_owned()), entry.1 + 1),
            _ => {}
        }
        if words[0] == "POST" {
            return response("400 Bad Request", "", b"done");
        }
        response("200 OK", "", json!(entry).to_string().as_bytes())
    });
    let sandbox = Sandbox::new();
    experiment(&sandbox, &store, "register", operations);
    sandbox.tally(&["run", "model.toml"]);
    let checked = sandbox.tally(&["check", "--json"]);
    assert!(checked.out.contains("`applied` holds, but"), "{}", checked.out);
    checked.expect(3);
}

#[test]
#[ignore = "long: run with --ignored"]
fn unknown_outcomes_do_not_hide_what_a_bank_or_a_counter_has_lost() {
    if !installed(&["python3"]) {
        return;
    }
    // With the argument 4, the changes before the outage are lost. Those during it take effect.
    let driver = LEDGER.replace("changes % 5 == 0", "10 < changes < 40").replace(
        r#""outcome": "ok""#,
        r#""outcome": "unknown" if name in ("move", "add") and 40 <= changes < 80 else "ok""#,
    );
    let bank = "write = 'open {{ key }} {{ account }} {{ value }}'\ntransfer = 'move {{ key }} {{ from }} {{ to }} {{ value }}'";
    let models = [("bank", bank), ("counter", "add = 'add {{ key }}'")];
    in_turns(
        models
            .into_iter()
            .flat_map(|model| [(model, false), (model, true)]),
        |((model, operations), loses)| {
            let (sandbox, code) = (Sandbox::new(), 4 * u8::from(loses));
            sandbox.write("ledger.py", &driver);
            let head =
                "version = 1\nname = 'model'\nphases = { warmup = '0s', measure = '3s', drain = '1s' }";
            let load = "[[load]]\nname = 'ops'\nusers = 2\nthink = '5ms'\nread = 'read {{ key }}'";
            let target = format!("target.driver = ['python3', 'ledger.py', '{code}']");
            sandbox.write(
                "model.toml",
                &format!("{head}\n{target}\n{load}\nmodel = '{model}'\n{operations}"),
            );
            let run = sandbox.tally(&["run", "model.toml"]);
            assert_eq!(
                run.out.contains("UNSAFE"),
                loses,
                "{model}: {}{}",
                run.out,
                run.err
            );
        },
    );
}
