//! What a server receives is what the file describes, with and without errors.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use tally_history::TrialTime;

use super::flow::{UNHURRIED, says};
use super::mock_server::{HANG_UP, MockServer, response};
use super::program::{Sandbox, in_turns};
use super::scenarios::{line, parts, reply, run, targets};

const FORMS: [&str; 2] = ["request = 'GET /a'", "steps = [{ request = 'GET /a' }]"];

#[test]
fn users_keep_their_pace_and_headers_whatever_the_response() {
    let replies = [reply(200, ""), reply(500, ""), HANG_UP.to_vec()];
    for (form, answer) in FORMS
        .iter()
        .flat_map(|form| replies.clone().map(|answer| (form, answer)))
    {
        let times = Arc::new(Mutex::new(Vec::new()));
        let seen = Arc::clone(&times);
        let server = MockServer::on("127.0.0.1:0", move |request| {
            if parts(request).1 != "/a" || line(request, "x-shop: ") != "7" {
                return reply(200, "");
            }
            seen.lock().unwrap().push(Instant::now());
            answer.clone()
        });

        let load = format!("iterations = 4\nthink = '100ms'\nheaders.x-shop = '7'\n{form}");
        run(&Sandbox::new(), &server, &load, UNHURRIED);
        let times = times.lock().unwrap();
        assert_eq!(times.len(), 4, "{form}");
        assert!(
            times
                .windows(2)
                .all(|pair| pair[1] - pair[0] >= Duration::from_millis(100)),
            "{form}"
        );
    }
}

#[test]
#[ignore = "long: run with --ignored"]
fn each_user_starts_at_its_own_time_and_returns_its_own_cookie() {
    for (form, status) in FORMS.iter().flat_map(|form| [(form, "200 OK"), (form, "500 Oh")]) {
        let visitors = AtomicU32::new(0);
        let server = MockServer::on("127.0.0.1:0", move |request| match line(request, "Cookie: ") {
            "" => response(
                status,
                &format!(
                    "Set-Cookie: v=session-8f3a91c{}\r\n",
                    visitors.fetch_add(1, Ordering::Relaxed)
                ),
                b"",
            ),
            cookie => response(status, "", cookie.as_bytes()),
        });
        let sandbox = Sandbox::new();
        run(
            &sandbox,
            &server,
            &format!("users = 3\nthink = '50ms'\n{form}"),
            &["--set", "phases.measure=2s"],
        );

        let requests = server.requests();
        let own = requests.iter().filter(|request| parts(request).1 == "/a");
        let cookies: Vec<&str> = own.map(|request| line(request, "Cookie: ")).collect();
        assert_eq!(
            cookies.iter().filter(|cookie| cookie.is_empty()).count(),
            3,
            "{form}"
        );
        assert_eq!(BTreeSet::from_iter(cookies).len(), 4, "{form}");

        let mut early = BTreeSet::new();
        tally_history::read_history(
            &sandbox.path("runs/latest/trials/0001/history.jsonl.zst"),
            &[],
            |line| {
                assert!(!format!("{line:?}").contains("session-8f3"), "{line:?}");
                if let tally_history::Line::Request(record) = line
                    && record.op.intended < TrialTime(50_000_000)
                {
                    early.insert(record.op.intended);
                }
            },
        )
        .unwrap();
        assert_eq!(early.len(), 3, "{form}");
    }
}

#[test]
fn the_path_of_a_url_from_the_environment_precedes_requests_unless_they_repeat_it() {
    let cases = [
        (["/items", "/v20?a=1"], ["/v2/items", "/v2/v20?a=1"]),
        (["/v2/items", "/login"], ["/v2/items", "/login"]),
        (["ORIGIN/login", "/items"], ["/login", "/v2/items"]),
    ];
    in_turns(cases, |([first, second], sent)| {
        let server = MockServer::on("127.0.0.1:0", |_| reply(200, ""));
        let origin = format!("http://{}", server.address);
        let text = format!(
            "version = 1\nname = 'x'\nphases.measure = '1m'\ntarget.url = '{{{{ env.BASE_URL | default(\"http://127.0.0.1:1\") }}}}'\n\
            [[load]]\nname = 'l'\niterations = 1\nsteps = [{{ request = 'GET {first}' }}, {{ request = 'GET {second}' }}]"
        );

        let sandbox = Sandbox::new();
        let file = sandbox.write("x.toml", &text.replace("ORIGIN", &origin));
        let base = format!("{origin}/v2/");
        sandbox
            .start_with(&["run", &file], &[("BASE_URL", Path::new(&base))])
            .wait()
            .expect_of_run(0);
        assert_eq!(targets(&server, "/")[1..], sent);
    });
}

#[test]
fn captured_objects_and_tables_are_sent_as_json() {
    let server = MockServer::on("127.0.0.1:0", |_| {
        reply(200, r#"{"item": {"size": 3}, "word": "[x"}"#)
    });
    let load = r#"iterations = 1
steps = [{ request = "/a", capture = { item = "json('$.item')", word = "json('$.word')" } },
  { request = "PUT /item", body = "{{ item }}", effect = "write" }, { request = "PUT /word", body = "{{ word }}" }]
[[check]]
name = "kept"
when = "after"
request = "POST /search"
body = { key = "{{ id }}" }
that = "json('$.item')""#;
    run(&Sandbox::new(), &server, load, UNHURRIED);

    let requests = server.requests();
    let kind = |path| {
        line(
            requests.iter().find(|request| parts(request).1 == path).unwrap(),
            "Content-Type: ",
        )
    };
    assert_eq!(
        ["/item", "/word", "/search"].map(kind),
        ["application/json", "", "application/json"]
    );
}

#[test]
fn a_large_body_matters_only_to_a_check_that_reads_it() {
    let server = MockServer::on("127.0.0.1:0", |_| response("200 OK", "", &vec![b'a'; 1_500_000]));
    let checked = |check| {
        run(
            &Sandbox::new(),
            &server,
            &format!("iterations = 2\nrequest = '/'\ncheck = \"{check}\""),
            UNHURRIED,
        )
    };
    checked("status == 200 && size == 1500000").expect_of_run(0);
    says(&checked("!(body contains 'a')").expect(3), "max_response");
}

#[test]
fn the_status_of_a_websocket_handshake_can_be_checked() {
    let server = MockServer::on("127.0.0.1:0", |_| response("101 Switching Protocols", "", b""));
    run(
        &Sandbox::new(),
        &server,
        "iterations = 2\nrequest = '/'\ncheck = 'status == 101'",
        UNHURRIED,
    )
    .expect_of_run(0);
}

#[test]
fn too_many_variables_are_refused() {
    let server = MockServer::on("127.0.0.1:0", |_| reply(200, ""));
    let set: Vec<String> = (0..5_001).map(|index| format!("set.v{index} = 1")).collect();
    let done = run(
        &Sandbox::new(),
        &server,
        &format!("iterations = 1\nrequest = '/'\n{}", set.join("\n")),
        &[],
    );
    says(&done.expect(2), "at most 5000 variables");
}

#[test]
fn filters_cut_text_format_dates_and_take_fields() {
    let server = MockServer::on("127.0.0.1:0", |_| reply(200, ""));
    let load = r#"iterations = 1
set = { word = "gr\u00fc\u00dfe", day = 86400, ids = [4, 5] }
request = "PUT /a"
body = "x {{ word | slice(1, 3) }} {{ word | slice(-2) }} {{ day | times(31) | date('%F') }} {{ ids | without(ids.0) }} {{ env.TALLY_UNSET | default(9) | div(2) }}""#;
    run(&Sandbox::new(), &server, load, UNHURRIED).expect_of_run(0);
    assert_eq!(
        parts(server.requests().last().unwrap()).2,
        "x r\u{fc} \u{df}e 1970-02-01 [5] 4"
    );
}

#[test]
fn without_relogin_a_401_is_an_error_like_any_other() {
    let server = MockServer::on("127.0.0.1:0", |request| {
        reply(if parts(request).1 == "/a" { 401 } else { 200 }, "")
    });
    run(
        &Sandbox::new(),
        &server,
        "iterations = 2\nlogin.request = '/in'\nrelogin = false\nrequest = '/a'",
        UNHURRIED,
    );
    assert_eq!(targets(&server, "/")[1..], ["/in", "/a", "/a"]);
}

#[test]
fn a_timeout_has_a_duration_and_the_status_0() {
    let server = MockServer::on("127.0.0.1:0", |request| {
        if parts(request).1 == "/1" {
            Vec::new()
        } else {
            reply(200, "")
        }
    });
    let load = "iterations = 2\nrequest = '/{{ iteration }}'\nmetric = { took = 'duration', dead = 'status == 0' }\n\
        [[expect]]\nthat = 'count(metric.took) == 2 && sum(metric.dead) / iterations == 0.5 && error_rate <= 50%'";
    run(
        &Sandbox::new(),
        &server,
        load,
        &[UNHURRIED, &["--set", "target.timeout=2s"]].concat(),
    )
    .expect_of_run(0);
}

#[test]
fn a_sample_that_is_no_number_changes_neither_the_load_nor_other_metrics() {
    let server = MockServer::on("127.0.0.1:0", |_| reply(200, r#"{"word": "a"}"#));
    let load = r#"iterations = 2
metric = { bad = "json('$.word')", checks = ["status == 200", "json('$.missing')"] }
steps = [{ request = "/a" }, { request = "/b" }]"#;
    says(
        &run(&Sandbox::new(), &server, load, UNHURRIED).expect(3),
        "metric.checks: count 8, avg 0.5",
    );
    assert_eq!(targets(&server, "/b").len(), 2);
}

#[test]
fn errors_outside_the_measure_phase_are_mentioned() {
    let server = MockServer::on("127.0.0.1:0", |request| {
        reply(if parts(request).1 == "/1" { 503 } else { 200 }, "")
    });
    let load = "rate = '20/s'\nrequest = 'GET /{{ n }}'";
    says(
        &run(&Sandbox::new(), &server, load, &["--set", "phases.warmup=1s"]),
        "1 more did not, in the warm-up or the drain",
    );
}
