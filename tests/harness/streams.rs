//! Server-sent events. `tests/zoo/streams.py` has real servers, HTTP/2 and faults.

use super::flow::{UNHURRIED, says};
use super::mock_server::{MockServer, response};
use super::program::{Done, Sandbox};
use super::scenarios::{parts, reply, run};

const EVENTS: &str = "data: {\"job\": 7}\n\n: ping\n\nevent: end\ndata: [DONE]\n\n";

/// `/open` falls silent after its events, `/whole` ends, and `/empty` has none.
fn load(keys: &str, flags: &[&str]) -> Done {
    let server = MockServer::on("127.0.0.1:0", |request| {
        let head = "HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nTransfer-Encoding: chunked\r\n\r\n";
        let open = format!("{head}{:x}\r\n{EVENTS}\r\n", EVENTS.len());
        match parts(request).1 {
            "/empty" => head.into(),
            "/open" => open.into(),
            "/whole" => (open + "0\r\n\r\n").into(),
            path => reply(200, path),
        }
    });
    run(
        &Sandbox::new(),
        &server,
        &format!("iterations = 2\n{keys}"),
        &[UNHURRIED, flags].concat(),
    )
}

#[test]
fn a_stream_ends_where_the_file_says_and_its_events_are_json() {
    for (end, count) in [("last = '[DONE]'", 2), ("events = 1", 1), ("for = '1s'", 2)] {
        let keys = format!(
            r#"steps = [
  {{ request = "/open", stream.{end}, check = "count('$') == {count}", capture.job = "json('$[0].data.job')" }},
  {{ request = "/{{{{ job }}}}", check = "body == '/7'" }}]
[[expect]]
that = "success_rate == 100% && max(first_event) < 1m && max(event_gap) < 1m""#
        );
        says(
            &load(&keys, &[]).expect_of_run(0),
            &format!("2 streams with {} events", 2 * count),
        );
    }
}

#[test]
fn a_stream_that_does_not_reach_its_end_is_no_success() {
    for (path, end, why) in [
        ("/whole", "last = 'bye'", "before one with `bye`"),
        ("/whole", "events = 3", "before all 3"),
        ("/whole", "for = '1m'", "before its time was up"),
        ("/open", "for = '1m'", "timeout"),
        ("/empty", "for = '100ms'", "timeout"),
    ] {
        let done = load(
            &format!("request = '{path}'\nstream.{end}"),
            &["--once", "--set", "target.timeout=2s"],
        );
        says(&done.expect_of_run(1), why);
    }
}

#[test]
fn a_stream_without_a_stated_end_needs_a_check_of_its_body() {
    says(
        &load("request = '/whole'", &[]).expect(3),
        "may have been cut short",
    );
    load("request = '/whole'\ncheck = \"body contains '[DONE]'\"", &[]).expect_of_run(0);
}

#[test]
fn another_type_of_response_is_not_judged_as_a_stream() {
    says(
        &load("request = '/plain'\nstream.events = 1", &[]).expect(3),
        "text/event-stream",
    );
}

#[test]
fn once_shows_what_had_arrived_by_the_timeout() {
    let done = load("request = '/open'", &["--once", "--set", "target.timeout=2s"]).expect(1);
    says(&done, "< data: [DONE]");
    says(&done, "after 2 event(s)");
}

#[test]
fn a_stream_without_events_has_waited_for_one() {
    let keys = "request = '/empty'\nstream.for = '200ms'\n[[expect]]\nthat = 'min(event_gap) >= 100ms'";
    says(
        &load(keys, &[]).expect_of_run(1),
        "2 streams with 0 events; first event p95",
    );
}

#[test]
fn json_lines_are_a_stream_of_their_documents_also_if_compressed() {
    let server = MockServer::on("127.0.0.1:0", |request| {
        let kind = "Content-Type: application/x-ndjson\r\n";
        let (first, last) = ("{\"done\":false}\n", "{\"done\":true}");
        match parts(request).1 {
            "/one" => response("200 OK", kind, last.as_bytes()),
            "/cut" => response("200 OK", kind, first.as_bytes()),
            "/zstd" => response(
                "200 OK",
                &format!("{kind}Content-Encoding: zstd\r\n"),
                &zstd::encode_all([first, last].concat().as_bytes(), 1).unwrap(),
            ),
            "/gzip" => {
                let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
                std::io::Write::write_all(&mut encoder, [first, last].concat().as_bytes()).unwrap();
                response(
                    "200 OK",
                    &format!("{kind}Content-Encoding: gzip\r\n"),
                    &encoder.finish().unwrap(),
                )
            }
            _ => response("200 OK", kind, [first, last].concat().as_bytes()),
        }
    });
    let end = "stream.last = '\"done\":true'";
    for (path, end, code, expected) in [
        ("/two", end, 0, "2 streams with 4 events"),
        ("/zstd", end, 0, "2 streams with 4 events"),
        ("/gzip", end, 0, "2 streams with 4 events"),
        ("/one", end, 0, "2 streams with 2 events"),
        ("/cut", end, 1, "ended after 1 event(s)"),
        ("/two", "", 3, "only with `stream`"),
    ] {
        let keys =
            format!("iterations = 2\nrequest = '{path}'\n{end}\ncheck = \"json('$[-1].done') == true\"");
        let flags: &[&str] = if code == 0 { UNHURRIED } else { &["--once"] };
        let done = run(&Sandbox::new(), &server, &keys, flags);
        says(
            &if code == 0 {
                done.expect_of_run(0)
            } else {
                done.expect(code)
            },
            expected,
        );
    }
}
