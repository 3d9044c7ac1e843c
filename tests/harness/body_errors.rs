//! An error in the body of a 200 response counts like a 5xx, and is never taken as data.

use std::collections::BTreeMap;
use std::sync::Mutex;

use super::flow::{UNHURRIED, says};
use super::mock_server::{MockServer, response};
use super::program::{Done, Sandbox};
use super::rehearsal::is_rehearsed;
use super::scenarios::{parts, reply, run};

const GRAPHQL: &str = r#"{"errors": [{"message": "away"}], "data": null}"#;
const JSON_RPC: &str = r#"{"jsonrpc": "2.0", "id": 1, "error": {"code": -32603, "message": "away"}}"#;
const DECLARED: &[&str] = &["--set", "target.error=json('$.errors[0].message') == 'away'"];

const WRITES: &str = "iterations = 6\nrequest = 'PUT /{{ id }}'\nbody = '7'";
const STEPS: &str = "iterations = 6\nsteps = [{ request = 'PUT /{{ id }}', body = '7', effect = 'write' }]";

/// A store that responds with `error` to the requests after the rehearsal that `fails` picks by their method and number.
fn store(error: &'static str, fails: fn(&str, u32) -> bool) -> MockServer {
    let state = Mutex::new((0, BTreeMap::new()));
    MockServer::on("127.0.0.1:0", move |request| {
        let (method, path, body) = parts(request);
        let (count, items) = &mut *state.lock().unwrap();
        *count += u32::from(!is_rehearsed(path));
        if !is_rehearsed(path) && fails(method, *count) {
            return reply(200, error);
        }

        if method == "PUT" {
            items.insert(path.to_owned(), body.to_owned());
        }
        let value = items.get(path).map_or("null", String::as_str);
        reply(200, &format!(r#"{{"data": {value}}}"#))
    })
}

fn read_back(server: &MockServer, load: &str, flags: &[&str]) -> Done {
    let check = r#"
[[check]]
name = "kept"
when = "after"
within = "0s"
request = "/{{ id }}"
that = "json('$.data') == 7"
[[expect]]
that = "lost == 0 && success_rate > 50%""#;
    run(
        &Sandbox::new(),
        server,
        &format!("{load}{check}"),
        &[UNHURRIED, flags].concat(),
    )
}

#[test]
fn a_declared_error_neither_acknowledges_nor_loses_a_write() {
    for load in [WRITES, STEPS] {
        let server = store(GRAPHQL, |_, count| count % 3 == 0);
        let done = read_back(&server, load, DECLARED).expect_of_run(0);
        says(&done, "4 of 6 requests succeeded");
        says(&done, "BODY_ERROR");
    }
}

#[test]
fn a_page_that_replaces_the_service_during_the_read_back_proves_no_loss() {
    let maintenance = r#"{"data": "Maintenance"}"#;
    // The last page ends with the first write after it has begun.
    for (status, page, ends) in [
        (200, maintenance, false),
        (404, "no route", false),
        (200, maintenance, true),
    ] {
        let state = Mutex::new((0, BTreeMap::new()));
        let server = MockServer::on("127.0.0.1:0", move |request| {
            let (method, path, body) = parts(request);
            let (reads, items) = &mut *state.lock().unwrap();
            *reads += i32::from(method == "GET" && !is_rehearsed(path));
            if ends && method == "PUT" && *reads > 3 {
                *reads = i32::MIN;
            }
            if *reads > 3 {
                return reply(status, page);
            } else if method == "PUT" {
                items.insert(path.to_owned(), body.to_owned());
            }
            items.get(path).map_or(reply(404, "{}"), |value| {
                reply(200, &format!(r#"{{"data": {value}}}"#))
            })
        });
        let done = read_back(&server, WRITES, &[]);
        if ends {
            done.expect_of_run(0);
        } else {
            says(&done.expect(3), "what responds in place of the service");
        }
    }
}

#[test]
fn a_write_of_a_model_may_name_its_refusal() {
    let writes = Mutex::new((0, "null".to_owned()));
    let server = MockServer::on("127.0.0.1:0", move |request| {
        let (method, _, body) = parts(request);
        let (count, value) = &mut *writes.lock().unwrap();
        *count += u32::from(method == "PUT");
        match method {
            "PUT" if *count % 3 == 0 => return reply(409, "{}"),
            "PUT" => body.clone_into(value),
            _ => {}
        }
        reply(200, &format!(r#"{{"data": {value}}}"#))
    });
    let load = r#"users = 2
think = "2ms"
model = "register"
keys = 1
read = { request = "/{{ key }}", value = "json('$.data')" }
write = { request = "PUT /{{ key }}", body = "{{ value }}", applied = "status != 409" }"#;
    run(&Sandbox::new(), &server, load, &[]).expect_of_run(0);
}

#[test]
fn an_error_that_the_condition_leaves_out_proves_a_loss() {
    let server = store(
        r#"{"errors": [{"message": "not found"}], "data": null}"#,
        |method, _| method == "GET",
    );
    says(&read_back(&server, WRITES, DECLARED).expect(4), "6 lost");
}

#[test]
fn an_undeclared_error_of_a_read_back_is_inconclusive_and_names_the_key() {
    let server = store(GRAPHQL, |method, _| method == "GET");
    let done = read_back(&server, WRITES, &["--set", "phases.drain=1s"]).expect(3);
    says(&done, "the body reports an error");
}

#[test]
fn a_standard_error_is_no_success_unless_a_check_expects_it() {
    let call = "iterations = 6\nrequest = 'POST /graphql'\nbody = '{}'";
    let expected = format!("{call}\ncheck = \"json('$.errors[0].message') == 'away'\"");
    for (body, load, code) in [
        (GRAPHQL, call, 1),
        (JSON_RPC, call, 1),
        (GRAPHQL, expected.as_str(), 0),
        (r#"{"data": {"errors": []}}"#, call, 0),
        (r#"{"data": null, "\u0065rrors": [{"message": "away"}]}"#, call, 1),
    ] {
        let done = run(&Sandbox::new(), &store(body, |_, _| true), load, UNHURRIED).expect_of_run(code);
        if code == 1 {
            says(&done, "BODY_ERROR");
        }
    }
}

#[test]
fn a_standard_error_in_a_stream_is_no_success_either() {
    let call = "iterations = 6\n[[load.steps]]\nrequest = 'POST /mcp'\nbody = '{}'\nstream.events = 1";
    let expected = format!("{call}\ncheck = \"json('$[-1].data.error.code') == -32603\"");
    let result = r#"{"jsonrpc": "2.0", "id": 1, "result": {"isError": false}}"#;
    for (data, load, own_error, code) in [
        (JSON_RPC, call, None, 1),
        (JSON_RPC, call, Some("json('$.error')"), 1),
        (JSON_RPC, call, Some("json('$[-1].data.error.code') == 7"), 0),
        (JSON_RPC, expected.as_str(), None, 0),
        (result, call, None, 0),
    ] {
        let server = MockServer::on("127.0.0.1:0", move |_| {
            let event = format!("event: message\ndata: {data}\n\n");
            response("200 OK", "Content-Type: text/event-stream\r\n", event.as_bytes())
        });
        let setting = own_error.map(|condition| format!("--set=target.error={condition}"));
        let flags = [UNHURRIED, setting.as_deref().as_slice()].concat();
        let done = run(&Sandbox::new(), &server, load, &flags).expect_of_run(code);
        if code == 1 {
            says(&done, "BODY_ERROR");
        }
    }
}

#[test]
fn a_call_whose_reply_cannot_be_searched_for_errors_is_undecided() {
    let large = format!(
        r#"{{"errors": [{{"message": "away"}}], "data": "{}"}}"#,
        "x".repeat(2 << 20)
    );
    let server = MockServer::on("127.0.0.1:0", move |_| reply(200, &large));
    for (body, code) in [
        ("query = '{ orders }'", 3),
        ("jsonrpc = '2.0', method = 'list'", 3),
        ("query = { match = 'pear' }", 0),
        ("query = 'pear {{ n }}'", 0),
    ] {
        let load = format!("iterations = 2\nrequest = 'POST /'\nbody = {{ {body} }}");
        let done = run(&Sandbox::new(), &server, &load, UNHURRIED);
        if code == 0 {
            done.expect_of_run(0);
        } else {
            says(&done.expect(code), "the call may have failed");
        }
    }
}

#[test]
fn an_undeclared_error_for_an_item_that_was_never_written_passes() {
    let written = Mutex::new(Vec::new());
    let server = MockServer::on("127.0.0.1:0", move |request| {
        let (method, path, _) = parts(request);
        let mut written = written.lock().unwrap();
        if method == "PUT" {
            written.push(path.to_owned());
        }
        reply(
            200,
            if written.iter().any(|own| own == path) {
                r#"{"data": 7}"#
            } else {
                GRAPHQL
            },
        )
    });
    read_back(&server, WRITES, &[]).expect_of_run(0);
}

#[test]
fn a_model_takes_no_error_as_a_result() {
    let load = r#"users = 2
think = "2ms"
model = "register"
keys = 1
read = { request = "/{{ key }}", value = "json('$.data')" }
write = { request = "PUT /{{ key }}", body = "{{ value }}" }
[[expect]]
that = "success_rate > 50% && success_rate < 100%""#;
    for (flags, code) in [(DECLARED, 0), (&[], 3)] {
        let server = store(GRAPHQL, |_, count| count % 5 == 0);
        run(&Sandbox::new(), &server, load, flags).expect_of_run(code);
    }
}

#[test]
fn a_page_of_text_is_no_empty_register() {
    let load = r#"users = 2
think = "2ms"
model = "register"
keys = 1
read = { request = "/{{ key }}", value = "regex('data.: ([0-9]+)')" }
write = { request = "PUT /{{ key }}", body = "{{ value }}" }"#;
    // The second reply is that of an empty key, and so shows a loss.
    for (page, code) in [("<h1>Down for maintenance</h1>", 3), (r#"{"data": null}"#, 4)] {
        let server = store(page, |method, count| {
            method == "GET" && count > 20 && count % 5 == 0
        });
        run(&Sandbox::new(), &server, load, &[]).expect_of_run(code);
    }
}

#[test]
fn the_condition_cannot_depend_on_a_request() {
    let server = store(GRAPHQL, |_, _| false);
    let done = read_back(&server, WRITES, &["--set", "target.error=body != id"]).expect(2);
    says(&done, "`error` sees only");
}

#[test]
fn a_page_in_place_of_json_is_no_success() {
    for (body, code) in [("<html>Fatal error</html>", 3), ("", 0)] {
        run(
            &Sandbox::new(),
            &store(body, |_, _| true),
            WRITES,
            &[UNHURRIED, DECLARED].concat(),
        )
        .expect_of_run(code);
    }
}
