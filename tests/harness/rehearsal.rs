//! What a check is seen to do before the load, over real sockets. Generated APIs test the rules themselves.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use serde_json::{Value, json};

use super::flow::{UNHURRIED, says};
use super::mock_server::{MockServer, response};
use super::program::{Sandbox, in_turns};
use super::scenarios::{parts, reply, run, targets};

/// Whether `text` has the number of a rehearsal's request. The two numbers above those belong to the negative controls.
pub(super) fn is_rehearsed(text: &str) -> bool {
    (2_147_483_600..2_147_483_646_u32).any(|n| text.contains(&n.to_string()))
}

/// A correct store with a search. `POST /archive/KEY` removes an item.
fn store() -> MockServer {
    let items = Mutex::new(BTreeMap::new());
    MockServer::on("127.0.0.1:0", move |request| {
        let ((method, path, body), mut items) = (parts(request), items.lock().unwrap());
        match (method, path.strip_prefix("/archive")) {
            ("PUT", _) => drop(items.insert(path.to_owned(), body.to_owned())),
            (_, Some(item)) => drop(items.remove(item)),
            ("GET", None) => {
                return items
                    .get(path)
                    .map_or_else(|| reply(404, ""), |body| reply(200, body));
            }
            _ => {}
        }
        reply(200, "{}")
    })
}

fn check(key: &str, that: &str) -> String {
    format!(
        "\n[[check]]\nname = 'kept'\nwhen = 'after'\nwithin = '0s'\nrequest = '/{{{{ {key} }}}}'\nthat = \"{that}\"\n"
    )
}

fn stored(sandbox: &Sandbox, file: &str) -> Vec<u8> {
    std::fs::read(sandbox.path(&format!("runs/latest/{file}"))).unwrap()
}

const WRITES: &str = "iterations = 3\nrequest = 'PUT /{{ id }}'\nbody = { items = [{ amount = 7 }] }";
const AMOUNT: &str = "json('$.items[0].amount') == 7";

#[test]
fn a_check_that_never_holds_stops_the_run_before_its_load() {
    for (that, pointer) in [
        (
            "json('$.items[0].amuont') == 7",
            "no `$.items[0].amuont` (did you mean `amount`?)",
        ),
        ("json('$.items[0].amount') == 8", "never held"),
    ] {
        let (sandbox, server) = (Sandbox::new(), store());
        let rest = format!("{WRITES}\nteardown.request = 'POST /end'{}", check("id", that));
        let done = run(&sandbox, &server, &rest, UNHURRIED).expect(3);
        for words in [pointer, "after PUT /", "the read was GET /", r#""amount""#] {
            assert!(done.err.contains(words), "{words}: {}", done.err);
        }

        let requests = server.requests();
        let mut writes = requests.iter().filter(|request| request.starts_with("PUT"));
        assert!(writes.all(|request| is_rehearsed(request)));
        assert_eq!(targets(&server, "/end").len(), 1);
        says(&sandbox.tally(&["check", "latest"]).expect(3), "never held");
    }
}

#[test]
fn a_load_that_only_reads_is_named_whatever_its_method() {
    for search in ["HEAD /", "POST /search/{{ id }}"] {
        let rest = format!(
            "{WRITES}\n[[load]]\nname = 'browse'\niterations = 3\nrequest = '{search}'{}",
            check("id", AMOUNT)
        );
        let done = run(&Sandbox::new(), &store(), &rest, UNHURRIED).expect(3);
        assert!(done.err.contains("the load `browse`"), "{}", done.err);
        run(
            &Sandbox::new(),
            &store(),
            &format!("{rest}load = 'shop'"),
            UNHURRIED,
        )
        .expect_of_run(0);
    }
}

#[test]
fn a_check_for_absence_may_cover_any_request() {
    for load in [
        "request = 'POST /search'",
        "steps = [{ effect = 'write', request = 'POST /search' }]",
    ] {
        let rest = format!("iterations = 3\n{load}{}", check("id", "status == 404"));
        run(&Sandbox::new(), &store(), &rest, UNHURRIED).expect_of_run(0);
    }
}

#[test]
fn a_delete_that_brings_an_older_value_back_is_no_delete() {
    let load = r#"iterations = 12
steps = [
  { request = "PUT /{{ id }}", set.v = "{{ text(12) }}", body = "{{ v }}", effect = "write" },
  { request = "PUT /{{ id }}", set.v = "{{ text(12) }}", body = "{{ v }}", effect = "write" },
  { request = "DELETE /{{ id }}", chance = 0.5, effect = "delete" },
]"#;
    for (kept_versions, code) in [(0, 0), (1, 4)] {
        let items = Mutex::new(BTreeMap::<String, Vec<String>>::new());
        let server = MockServer::on("127.0.0.1:0", move |request| {
            let (method, path, body) = parts(request);
            let items = &mut *items.lock().unwrap();
            let versions = items.entry(path.to_owned()).or_default();
            match method {
                "PUT" => versions.push(body.to_owned()),
                "DELETE" => versions.truncate(kept_versions),
                _ => return versions.last().map_or(reply(404, ""), |value| reply(200, value)),
            }
            reply(200, "{}")
        });
        let rest = format!("{load}{}", check("id", "body == v"));
        run(&Sandbox::new(), &server, &rest, UNHURRIED).expect_of_run(code);
    }
}

#[test]
fn a_store_that_drops_every_write_cannot_be_told_from_a_wrong_check() {
    let json_lines = |body: &[u8]| response("200 X", "Content-Type: application/x-ndjson\r\n", body);
    for missing in [reply(404, ""), json_lines(b""), json_lines(b"\n")] {
        let sink = MockServer::on("127.0.0.1:0", move |request| match parts(request).0 {
            "PUT" => reply(200, ""),
            _ => missing.clone(),
        });
        let rest = format!("{WRITES}{}", check("id", AMOUNT));
        says(
            &run(&Sandbox::new(), &sink, &rest, UNHURRIED).expect(3),
            "the service does not store this write",
        );
    }
}

#[test]
fn extra_requests_are_announced_and_marked_and_count_in_no_figure() {
    let (sandbox, server) = (Sandbox::new(), store());
    let rest = format!("{WRITES}{}", check("id", AMOUNT));
    says(
        &run(&sandbox, &server, &rest, &["--dry-run"]).expect(0),
        "8 extra iterations",
    );
    assert!(server.requests().is_empty());

    says(
        &run(&sandbox, &server, &rest, UNHURRIED).expect_of_run(0),
        "3 of 3 requests",
    );
    let history = zstd::decode_all(&stored(&sandbox, "trials/0001/history.jsonl.zst")[..]).unwrap();
    let lines = String::from_utf8(history).unwrap();
    let lines = lines
        .lines()
        .map(|line| serde_json::from_str::<Value>(line).unwrap());
    let extra: Vec<_> = lines
        .filter(|line| line["extra"]["purpose"] == "rehearsal")
        .map(|line| line["extra"]["request"]["request"].clone())
        .collect();
    assert_eq!(extra, ["GET /{{ id }}", "PUT /{{ id }}", "GET /{{ id }}"]);
    assert_eq!(
        server
            .requests()
            .iter()
            .filter(|request| is_rehearsed(request))
            .count(),
        3
    );
}

#[test]
fn the_rehearsal_takes_no_row_of_the_load() {
    for (rows, expected) in [
        ("a\nb\nc\nd", &["/d", "/a", "/b", "/c"][..]),
        ("a\nb\nc", &["/a", "/b", "/c"]),
    ] {
        let (sandbox, server) = (Sandbox::new(), store());
        sandbox.write("keys.csv", &format!("key\n{rows}\n"));
        let load = WRITES.replace("id", "row.key");
        let rest = format!("{load}\nusers = 1\ndata = 'keys.csv'{}", check("row.key", AMOUNT));
        run(&sandbox, &server, &rest, UNHURRIED).expect_of_run(0);

        let requests = server.requests();
        let writes = requests
            .iter()
            .map(|request| parts(request))
            .filter(|(method, ..)| *method == "PUT");
        assert_eq!(writes.map(|(_, path, _)| path).collect::<Vec<_>>(), expected);
    }
}

#[test]
fn the_rows_of_one_listing_neither_overwrite_nor_stand_in_for_each_other() {
    for (dropped, exit) in [("", 0), ("/pear", 3)] {
        let names = Mutex::new(Vec::new());
        let server = MockServer::on("127.0.0.1:0", move |request| {
            let ((method, path, _), mut names) = (parts(request), names.lock().unwrap());
            names.extend((method == "PUT" && path != dropped).then(|| path.to_owned()));
            reply(200, &names.join("\n"))
        });
        let sandbox = Sandbox::new();
        sandbox.write("names.csv", "Name\npear\npear-tree\nplum\nfig\n");
        let rest = "users = 1\niterations = 3\ndata = 'names.csv'\nrequest = 'PUT /{{ row.name }}'\n\
                    [[check]]\nname = 'kept'\nwhen = 'after'\nrequest = '/'\nthat = 'body contains row.name'";
        let flags = [UNHURRIED, &["--set", "phases.drain=2s"]].concat();
        let done = run(&sandbox, &server, rest, &flags);
        if exit == 0 {
            done.expect_of_run(0);
        } else {
            says(&done.expect(exit), "a part of another value");
        }

        let history = zstd::decode_all(&stored(&sandbox, "trials/0001/history.jsonl.zst")[..]).unwrap();
        assert!(!String::from_utf8(history).unwrap().contains("overwritten"));
    }
}

#[test]
fn a_step_without_an_effect_is_judged_by_what_it_did_also_with_agents() {
    let steps = "rate = '10/s'\nsteps = [{ name = 'save', effect = 'write', request = 'PUT /{{ id }}', body = '{{ id }}' },\n\
                 { name = 'find', request = 'POST /search' }, { name = 'archive', chance = 0.5, request = 'POST /archive/{{ id }}' }]";
    for flags in [&[][..], &["--agents", "2"]] {
        let (sandbox, server) = (Sandbox::new(), store());
        run(
            &sandbox,
            &server,
            &format!("{steps}{}", check("id", "body == id")),
            flags,
        )
        .expect_of_run(0);
        assert!(
            targets(&server, "/archive")
                .iter()
                .any(|path| !is_rehearsed(path))
        );

        let table: Value = serde_json::from_slice(&stored(&sandbox, "trials/0001/rehearsal.json")).unwrap();
        let changes = table["changes"].as_array().unwrap().iter();
        let changes: Value = changes.map(|row| json!([row["step"], row["change"]])).collect();
        assert_eq!(
            changes,
            json!([["save", "write"], ["find", "unchanged"], ["archive", "delete"]])
        );
    }
}

#[test]
fn a_step_that_no_check_sees_is_named_and_not_counted() {
    let steps = "iterations = 3\nsteps = [{ effect = 'write', request = 'PUT /{{ id }}', body = '{{ id }}' },\n\
                 { name = 'price', effect = 'write', request = 'PATCH /{{ id }}' }]";
    let sandbox = Sandbox::new();
    let done = run(
        &sandbox,
        &store(),
        &format!("{steps}{}", check("id", "body == id")),
        UNHURRIED,
    );
    says(&done.expect(3), "`shop.price`");

    let checked = sandbox.tally(&["check", "latest", "--json"]).expect(3).json();
    let mut checkers = checked["runs"][0]["trials"][0]["checkers"]
        .as_array()
        .unwrap()
        .iter();
    assert_eq!(
        checkers.find(|one| one["checker"] == "durability").unwrap()["examined"],
        3
    );
}

#[test]
fn the_loss_of_everything_is_caught_however_a_missing_item_looks() {
    for missing in [r#"{"items": []}"#, r#"{"found": false}"#, "null"] {
        let written = Mutex::new(Vec::new());
        let server = MockServer::on("127.0.0.1:0", move |request| {
            let ((method, path, _), mut written) = (parts(request), written.lock().unwrap());
            written.extend((method == "PUT" && is_rehearsed(path)).then(|| path.to_owned()));
            let is_there = method == "PUT" || written.iter().any(|own| own == path);
            reply(
                200,
                if is_there {
                    r#"{"items": [{"amount": 7}]}"#
                } else {
                    missing
                },
            )
        });
        let rest = format!("{WRITES}{}", check("id", AMOUNT));
        says(
            &run(&Sandbox::new(), &server, &rest, UNHURRIED).expect(4),
            "3 lost",
        );
    }
}

#[test]
fn a_page_that_answers_every_read_shows_no_corruption() {
    let state = Mutex::new((false, false));
    let server = MockServer::on("127.0.0.1:0", move |request| {
        let ((method, path, _), mut state) = (parts(request), state.lock().unwrap());
        let (is_written, has_load_begun) = &mut *state;
        *is_written |= method == "PUT";
        *has_load_begun |= *is_written && !is_rehearsed(path);
        match (*has_load_begun, *is_written) {
            _ if method == "PUT" => reply(200, ""),
            (false, true) => reply(200, &path[1..]),
            (false, false) => reply(404, ""),
            (true, _) => reply(200, "back soon"),
        }
    });
    let rest = format!("{WRITES}{}", check("id", "body == id"));
    says(
        &run(&Sandbox::new(), &server, &rest, UNHURRIED).expect(3),
        "was not seen to work for a new item",
    );
}

#[test]
#[ignore = "long: run with --ignored"]
fn the_first_page_of_a_category_or_of_a_new_account_shows_no_loss() {
    for (source, page, is_lossy, exit) in [
        ("set.list = \"{{ choice('a', 'a') }}\"", 3, false, 3),
        ("set.list = \"{{ choice('a', 'a') }}\"", 100, true, 4),
        (
            "login = { request = 'POST /users', capture.list = 'body' }",
            3,
            false,
            3,
        ),
    ] {
        let state = Mutex::new((0, BTreeMap::<String, Vec<String>>::new()));
        let server = MockServer::on("127.0.0.1:0", move |request| {
            let ((method, path, body), mut state) = (parts(request), state.lock().unwrap());
            if method == "POST" {
                state.0 += 1;
                return reply(200, &state.0.to_string());
            }
            let list = state.1.entry(path.to_owned()).or_default();
            if method == "PUT" && list.len() < page && (!is_lossy || is_rehearsed(body)) {
                list.push(body.to_owned());
            }
            reply(200, &json!(list).to_string())
        });
        let steps = "steps = [{ effect = 'write', request = 'PUT /{{ list }}', body = '{{ id }}' }]";
        let check = check("list", "json('$[*]') contains id");
        let rest = format!("users = 1\niterations = 6\n{source}\n{steps}{check}");
        run(&Sandbox::new(), &server, &rest, UNHURRIED).expect(exit);
    }
}

#[test]
fn what_a_delete_leaves_behind_is_no_absence() {
    for (leaves_stub, exit) in [(false, 0), (true, 3)] {
        let items = Mutex::new(BTreeMap::new());
        let server = MockServer::on("127.0.0.1:0", move |request| {
            let ((method, path, body), mut items) = (parts(request), items.lock().unwrap());
            match method {
                "PUT" => items.insert(path.to_owned(), json!({ "key": path, "title": body })),
                "DELETE" if leaves_stub && !is_rehearsed(path) => {
                    items.insert(path.to_owned(), json!({ "key": path }))
                }
                "DELETE" => items.remove(path),
                _ => {
                    return items
                        .get(path)
                        .map_or_else(|| reply(404, ""), |item| reply(200, &item.to_string()));
                }
            };
            reply(200, "")
        });
        let steps = "users = 1\niterations = 12\nsteps = [{ effect = 'write', request = 'PUT /{{ id }}', body = '{{ id }}' },\n\
                     { effect = 'delete', chance = 0.5, request = 'DELETE /{{ id }}' }]";
        let rest = format!("{steps}{}", check("id", "json('$.title') == id"));
        let flags = [UNHURRIED, &["--set", "phases.drain=2s"]].concat();
        let done = run(&Sandbox::new(), &server, &rest, &flags).expect_of_run(exit);
        if leaves_stub {
            says(&done, "the item should be gone");
        }
    }
}

/// The page has a line for each item in the store, so it grows although it shows no more of them.
#[test]
fn links_to_further_pages_are_no_entries() {
    for (page, is_newest_first, is_lossy, exit) in
        [(4, true, false, 3), (4, false, false, 3), (100, true, true, 4)]
    {
        let state = Mutex::new((0, Vec::new()));
        let server = MockServer::on("127.0.0.1:0", move |request| {
            let ((method, _, body), mut state) = (parts(request), state.lock().unwrap());
            let (writes, titles) = &mut *state;
            *writes += usize::from(method == "PUT");
            if method == "PUT" && !(is_lossy && *writes == 6) {
                titles.insert(
                    if is_newest_first { 0 } else { titles.len() },
                    format!("<li>{body}\n"),
                );
            }
            let shown = titles[..page.min(titles.len())].concat();
            reply(
                200,
                &format!("<ul>\n{shown}{}", "<a>more</a>\n".repeat(titles.len())),
            )
        });
        let rest = "users = 1\niterations = 8\n\
                    steps = [{ effect = 'write', set.title = '{{ text(16) }}', request = 'PUT /', body = '{{ title }}' }]\n\
                    [[check]]\nname = 'kept'\nwhen = 'after'\nwithin = '0s'\nrequest = '/'\nthat = 'body contains title'";
        run(&Sandbox::new(), &server, rest, UNHURRIED).expect(exit);
    }
}

/// The store clamps its numbers to 16 bits, which is enough for the load. Its broken twin forgets the load's second item.
#[test]
fn a_store_that_cannot_hold_a_rehearsed_number_is_judged_by_its_load() {
    let put = "request = 'PUT /{{ id }}', body = '{{ value }}'";
    let create = |value| format!("{{ set.value = '{value}', {put}, effect = 'write' }}");
    let update = |effect| {
        format!(
            "steps = [{}, {{ set.value = '{{{{ n }}}}', {put}{effect} }}]",
            create("999")
        )
    };
    let loads = [
        (
            "request = 'PUT /{{ id }}'\nbody = '{{ n }}'".to_owned(),
            "body == n",
            4,
        ),
        (
            format!("steps = [{}]", create("{{ iteration }}")),
            "body == value",
            4,
        ),
        (update(", effect = 'write'"), "body == value", 4),
        (update(""), "body == value", 4),
    ];
    let cases = loads.iter().flat_map(|load| [(load, false), (load, true)]);
    in_turns(cases, |((load, that, exit_if_lossy), is_lossy)| {
        let items = Mutex::new(BTreeMap::new());
        let server = MockServer::on("127.0.0.1:0", move |request| {
            let ((method, path, body), mut items) = (parts(request), items.lock().unwrap());
            if method == "PUT" {
                items.insert(path.to_owned(), body.parse().unwrap_or(u16::MAX));
                return reply(200, "");
            }
            let second = items.keys().filter(|key| !is_rehearsed(key)).nth(1);
            let is_lost = is_lossy && second.is_some_and(|key| key == path);
            match items.get(path) {
                Some(number) if !is_lost => reply(200, &number.to_string()),
                _ => reply(404, ""),
            }
        });
        let rest = format!("iterations = 4\n{load}{}", check("id", that));
        let done = run(&Sandbox::new(), &server, &rest, UNHURRIED);
        if is_lossy {
            done.expect(*exit_if_lossy);
        } else {
            done.expect_of_run(0);
        }
    });
}

#[test]
fn a_set_that_is_read_in_pages_shows_no_loss() {
    for (page, drops_every, exit, words) in [(4, usize::MAX, 3, "the whole set"), (usize::MAX, 5, 4, "lost")]
    {
        let state = Mutex::new((0, Vec::<u64>::new()));
        let server = MockServer::on("127.0.0.1:0", move |request| {
            let ((method, _, body), mut state) = (parts(request), state.lock().unwrap());
            let (adds, set) = &mut *state;
            if method == "POST" {
                *adds += 1;
                set.extend(body.parse::<u64>().ok().filter(|_| *adds % drops_every > 0));
            }
            reply(200, &json!(set[..page.min(set.len())]).to_string())
        });
        let rest = "model = 'set'\nkeys = 1\nrate = '30/s'\n\
                    add = { request = 'POST /{{ key }}', body = '{{ value }}' }\n\
                    read = { request = 'GET /{{ key }}', value = \"json('$')\" }";
        let flags = ["--set", "phases.drain=1s"];
        says(&run(&Sandbox::new(), &server, rest, &flags).expect(exit), words);
    }
}

/// The store numbers its items. It shows a new item's title on every read, only on the first, or never.
#[test]
fn an_id_from_the_service_needs_a_mark_that_keeps_coming_back() {
    for (reads_with_title, exit) in [(u32::MAX, 0), (1, 3), (0, 3)] {
        let items = Mutex::new(Vec::new());
        let server = MockServer::on("127.0.0.1:0", move |request| {
            let ((method, path, body), mut items) = (parts(request), items.lock().unwrap());
            if method == "POST" {
                items.push((body.to_owned(), 0));
                return reply(200, &(items.len() - 1).to_string());
            }
            let Some((title, reads)) = path[1..].parse().ok().and_then(|id: usize| items.get_mut(id)) else {
                return reply(404, "");
            };
            *reads += 1;
            reply(
                200,
                if *reads <= reads_with_title {
                    title.as_str()
                } else {
                    "a note"
                },
            )
        });
        let steps = "iterations = 3\nsteps = [{ effect = 'write', request = 'POST /', body = '{{ uuid }}', capture.note = 'body' }]";
        let done = run(
            &Sandbox::new(),
            &server,
            &format!("{steps}{}", check("note", "status == 200")),
            UNHURRIED,
        );
        if exit == 0 {
            done.expect_of_run(0);
        } else {
            says(&done.expect(exit), "knows an item only by its id");
            assert_eq!(
                server
                    .requests()
                    .iter()
                    .filter(|request| request.starts_with("POST"))
                    .count(),
                1
            );
        }
    }
}

#[test]
fn what_an_earlier_run_left_after_its_last_step_proves_no_write() {
    let put = |value: &str| {
        format!(
            "{{ effect = 'write', set.v = '{value}', request = 'PUT /{{{{ n }}}}', body = '{{{{ v }}}}' }}"
        )
    };
    let (first, last) = (put("{{ text(12) }}"), put("done"));
    let rest = format!(
        "iterations = 3\nsteps = [{first}, {last}]{}",
        check("n", "body == v")
    );
    let server = store();
    run(&Sandbox::new(), &server, &rest, UNHURRIED).expect_of_run(0);
    let again = run(&Sandbox::new(), &server, &rest, UNHURRIED).expect(3);
    says(&again, "before anything was written");
}

/// Assigns ids from 1. Unless it `stores`, it only acknowledges, and keeps serving what `items` has.
fn serial_store(items: &Arc<Mutex<Vec<String>>>, stores: bool) -> MockServer {
    let (items, last_id) = (Arc::clone(items), AtomicUsize::new(0));
    MockServer::on("127.0.0.1:0", move |request| {
        let ((method, path, body), mut items) = (parts(request), items.lock().unwrap());
        if method == "POST" {
            items.extend(stores.then(|| body.to_owned()));
            let id = last_id.fetch_add(1, Ordering::Relaxed) + 1;
            return reply(200, &json!({ "id": id }).to_string());
        }
        let item = path[1..]
            .parse()
            .ok()
            .and_then(|id: usize| items.get(id.checked_sub(1)?));
        item.map_or_else(|| reply(404, ""), |body| reply(200, body))
    })
}

#[test]
fn a_number_under_an_assigned_id_may_be_that_of_an_earlier_run() {
    for (tag, correct) in [("plain", 3), ("{{ id }}", 0)] {
        let rest = format!(
            "iterations = 3\nsteps = [{{ effect = 'write', request = 'POST /', \
             body = {{ qty = '{{{{ n }}}}', tag = '{tag}' }}, capture.note = \"json('$.id')\" }}]{}",
            check("note", "json('$.qty') == n")
        );
        let items = Arc::default();
        run(&Sandbox::new(), &serial_store(&items, true), &rest, UNHURRIED).expect_of_run(correct);
        run(&Sandbox::new(), &serial_store(&items, false), &rest, UNHURRIED).expect(3);
    }
}

/// The store drops every third write of the load, and replies to it with `dropped`.
#[test]
fn a_write_whose_reply_differs_from_those_that_were_found_may_have_been_refused() {
    const STEP: &str = "iterations = 12\nsteps = [{ effect = 'write', request = 'PUT /{{ id }}' }]";
    const REQUEST: &str = "iterations = 12\nrequest = 'PUT /{{ id }}'";
    let agents = &["--agents", "2"][..];
    for (load, flags, dropped, exit) in [
        (REQUEST, &[][..], "queue is full", 3),
        (REQUEST, agents, "queue is full", 3),
        (STEP, agents, "queue is full", 3),
        (STEP, agents, "stored as PATH", 4),
    ] {
        let state = Mutex::new((Vec::new(), 0));
        let server = MockServer::on("127.0.0.1:0", move |request| {
            let ((method, path, _), (items, writes)) = (parts(request), &mut *state.lock().unwrap());
            if method == "GET" {
                return reply(
                    if items.iter().any(|item| item == path) {
                        200
                    } else {
                        404
                    },
                    "",
                );
            }
            *writes += 1;
            let is_dropped = *writes % 3 == 0;
            items.extend((!is_dropped).then(|| path.to_owned()));
            let text = if is_dropped { dropped } else { "stored as PATH" };
            reply(200, &text.replace("PATH", path))
        });
        let text = format!("rate = '20/s'\n{load}{}", check("id", "status == 200"));
        let done = run(&Sandbox::new(), &server, &text, &[UNHURRIED, flags].concat()).expect(exit);
        if exit == 3 {
            says(
                &done,
                "whose reply has `body` = queue is full, which may be a refusal",
            );
        }
    }
}

#[test]
fn a_pass_counts_what_it_could_not_find() {
    let steps = "iterations = 3\nsteps = [{ effect = 'write', request = 'PUT /{{ id }}', set.text = 'a', body = '{{ text }}' },\n\
                 { request = 'POST /search' }, { effect = 'write', request = 'PUT /{{ id }}', set.text = 'b', body = '{{ text }}' }]";
    let sandbox = Sandbox::new();
    run(
        &sandbox,
        &store(),
        &format!("{steps}{}", check("id", "body == text")),
        UNHURRIED,
    )
    .expect_of_run(0);
    let report = String::from_utf8(stored(&sandbox, "check.json")).unwrap();
    let report: Value = serde_json::from_str(&report).unwrap();
    let checkers = report[0]["checkers"].as_array().unwrap();
    let durability = checkers
        .iter()
        .find(|result| result["checker"] == "durability")
        .unwrap();
    assert_eq!(durability["examined"], 6);
    assert_eq!(
        durability["coverage"].as_array().unwrap()[1..],
        [
            json!({ "situation": "writes that were replaced or deleted before a read could find them", "count": 3 }),
            json!({ "situation": "steps in which no check saw a change", "count": 1 }),
        ]
    );
}

/// Appends the body of a PUT to the list at its path, and keeps only the last value with each first letter. A GET returns the list.
fn series_store() -> MockServer {
    let series = Mutex::new(BTreeMap::<String, Vec<String>>::new());
    MockServer::on("127.0.0.1:0", move |request| {
        let ((method, path, body), mut series) = (parts(request), series.lock().unwrap());
        let values = series.entry(path.to_owned()).or_default();
        if method == "PUT" {
            values.retain(|value| body.starts_with('+') || value[..1] != body[..1]);
            values.push(body.to_owned());
        }
        reply(
            200,
            &if method == "PUT" {
                json!({})
            } else {
                json!({ "values": values })
            }
            .to_string(),
        )
    })
}

#[test]
fn a_load_that_deletes_every_item_shows_nothing_of_its_writes() {
    for (chance, exit) in [("", 3), (", chance = 0.5", 0)] {
        let text = format!(
            "iterations = 12\nsteps = [{{ effect = 'write', request = 'PUT /{{{{ id }}}}' }}, \
             {{ effect = 'delete', request = 'POST /archive/{{{{ id }}}}'{chance} }}]{}",
            check("id", "status == 200")
        );
        run(&Sandbox::new(), &store(), &text, UNHURRIED).expect_of_run(exit);
    }
}

#[test]
fn an_item_of_an_earlier_run_is_no_duplicate() {
    for that in ["status == 200", "json('$.values[*]') contains mark"] {
        let server = series_store();
        let steps = "iterations = 3\nsteps = [{ effect = 'write', set.mark = '+{{ uuid }}', request = 'PUT /{{ n }}', body = '{{ mark }}' }]";
        let text = format!("{steps}{}count = \"count('$.values[*]')\"", check("n", that));
        run(&Sandbox::new(), &server, &text, UNHURRIED).expect_of_run(0);
        says(
            &run(&Sandbox::new(), &server, &text, UNHURRIED).expect(3),
            "the data of an earlier run",
        );
    }
}

#[test]
fn a_step_that_only_sometimes_replaces_a_write_cannot_show_a_loss() {
    let steps = "iterations = 10\nsteps = [{ effect = 'write', repeat = 3, set.value = '{{ random(1, 2) }}{{ text(12) }}', \
                 request = 'PUT /{{ id }}', body = '{{ value }}' }]";
    let text = format!("{steps}{}", check("id", "json('$.values[*]') contains value"));
    says(
        &run(&Sandbox::new(), &series_store(), &text, UNHURRIED).expect(3),
        "only sometimes replaces",
    );
}
