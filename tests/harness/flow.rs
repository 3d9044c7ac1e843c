//! Conditions, loops, fixed counts, tolerances and custom metrics: what is sent, and what the verdict makes of it.

use std::collections::BTreeSet;
use std::sync::Barrier;
use std::sync::atomic::{AtomicU32, Ordering};

use serde_json::Value;

use super::mock_server::{MockServer, response};
use super::program::{Done, Sandbox};
use super::scenarios::{parts, reply, run, targets};

/// A time limit that no fixed number of iterations here reaches.
pub(super) const UNHURRIED: &[&str] = &["--set", "phases.measure=1m"];

fn shop() -> MockServer {
    let (polls, requests) = (AtomicU32::new(1), AtomicU32::new(1));
    MockServer::on("127.0.0.1:0", move |request| match parts(request).1 {
        "/list" => reply(
            200,
            r#"{"items": [{"id": 7, "tags": ["a b"]}, {"id": "8"}], "none": [], "open": false, "cost": -2.5}"#,
        ),
        "/job" if polls.fetch_add(1, Ordering::Relaxed) % 3 == 0 => reply(200, "done"),
        "/tenth" if requests.fetch_add(1, Ordering::Relaxed) % 10 == 0 => reply(500, "broken"),
        "/old" => response("302 Found", "Location: /page?code=a%2Fb\r\n", b""),
        "/page?code=a%2Fb" => reply(200, r#"<a href="/x/link?a=1&amp;b=2">"#),
        _ => reply(200, "pending"),
    })
}

fn summary(sandbox: &Sandbox) -> Value {
    let results = std::fs::read(sandbox.path("runs/latest/results.json")).unwrap();
    serde_json::from_slice::<Value>(&results).unwrap()["trials"][0]["summary"].take()
}

/// Asserts that the output has `text`, wherever its lines break.
#[track_caller]
pub(super) fn says(done: &Done, text: &str) {
    let words: Vec<&str> = done
        .out
        .split_whitespace()
        .chain(done.err.split_whitespace())
        .collect();
    assert!(
        words.join(" ").contains(text),
        "`{text}` is not in:\n{}{}",
        done.out,
        done.err
    );
}

#[test]
fn conditions_and_loops_send_exactly_their_requests() {
    let (sandbox, server) = (Sandbox::new(), shop());
    let load = r#"iterations = 1
setup = { each.i = "1..2", request = "/x/setup/{{ i }}" }
steps = [
  { think = "5ms" },
  { request = "/list", capture = { items = "json('$.items')", ids = "all(json('$..id'))", none = "json('$.none')", open = "json('$.open')", next = "optional(json('$.next'))" } },
  { if = "status == 200 && count(items) == 2 && ids contains 7", request = "/x/then" },
  { if = "none || open || next", optional = true, request = "/x/never", else.request = "/x/else" },
  { each.item = "{{ items }}", steps = [{ repeat = 2, request = "/x/{{ item.id }}" }, { if = "item.tags", request = "/x/{{ item.tags.0 }}" }] },
  { each.item = "{{ none }}", optional = true, request = "/x/never" },
  { set.page = 0 },
  { while = "page < 4", set.page = "{{ page | plus(2) }}", request = "/x/page/{{ page | times(10) }}" },
  { request = "/job", until = "body == 'done'", repeat = 3 },
  { request = "/old", capture.code = "urldecode(response.url matches 'code=(.*)')", capture.link = "htmldecode(regex('href=\"(.*)\"'))" },
  { request = "GET {{ link }}", check = ["response.url matches '^http://127.*/x/link'", "size > 0 && code == 'a/b'"] },
]"#;
    run(&sandbox, &server, load, UNHURRIED).expect_of_run(0);
    assert_eq!(
        targets(&server, "/x/").concat().replace("/x/", " "),
        " setup/1 setup/2 then else 7 7 a%20b 8 8 page/20 page/40 link?a=1&b=2"
    );
    assert_eq!(targets(&server, "/job").len(), 3);
}

#[test]
fn else_takes_what_chance_skips_also_within_a_choice() {
    let server = shop();
    let load = r#"iterations = 200
steps = [
  { one_of = [{ set.way = "a" }, { chance = 0.2, set.way = "b", else = { request = "/else", set.way = "c" } }] },
  { request = "/x/{{ way }}" },
]"#;
    run(&Sandbox::new(), &server, load, UNHURRIED).expect_of_run(0);
    let [a, b, c, other] = ["/x/a", "/x/b", "/x/c", "/else"].map(|path| targets(&server, path).len());
    assert_eq!((a + b + c, other), (200, c));
    assert!((80..120).contains(&a) && (8..35).contains(&b), "{a} {b} {c}");
}

#[test]
fn an_entry_with_only_metrics_samples_the_latest_response() {
    let load = r#"iterations = 2
steps = [
  { request = "/job", each.try = "1..5", until = "body == 'done'" },
  { metric = { tries = "try", done = "body == 'done'", last = "duration" } },
  { if = "vu_iteration == 1", metric.second = 1 },
]
[[expect]]
that = "sum(metric.tries) == 6 && rate(metric.done) == 100% && count(metric.last) == 2 && sum(metric.second) == 1""#;
    let done = run(&Sandbox::new(), &shop(), load, UNHURRIED).expect_of_run(0);
    says(&done, "held sum(metric.tries) == 6");
}

#[test]
fn each_pass_draws_anew_and_the_seed_repeats_it() {
    let load = r#"iterations = 1
steps = [{ repeat = 40, steps = [
  { request = "/list", capture.item = "pick(json('$.items[*].id'))", set.sizes = ["s", "m"] },
  { request = "POST /x/{{ sizes | pick }}", body = "[{{ item }}]" },
] }]"#;
    let [first, second] = [shop(), shop()].map(|server| {
        run(&Sandbox::new(), &server, load, UNHURRIED).expect_of_run(0);
        let posts = server
            .requests()
            .into_iter()
            .filter(|request| request.starts_with("POST"));
        posts
            .map(|request| [parts(&request).1, parts(&request).2].concat())
            .collect::<Vec<_>>()
    });
    assert_eq!(first, second);
    assert_eq!(
        Vec::from_iter(BTreeSet::from_iter(first)),
        [r#"/x/m["8"]"#, "/x/m[7]", r#"/x/s["8"]"#, "/x/s[7]"]
    );
}

#[test]
fn only_the_variables_of_the_login_outlast_an_iteration() {
    let (sandbox, server) = (Sandbox::new(), shop());
    let load = r#"iterations = 3
login.set.seen = [9]
steps = [
  { if = "vu_iteration == 0", set.first = true },
  { if = "first", request = "/x/{{ first }}" },
  { set.seen = "{{ seen | append(iteration) | without(9) }}", request = "/x/{{ seen | raw }}" },
]"#;
    run(&sandbox, &server, load, UNHURRIED).expect_of_run(0);
    assert_eq!(
        targets(&server, "/x/"),
        ["/x/true", "/x/[0]", "/x/[0,1]", "/x/[0,1,2]"]
    );
}

#[test]
fn what_was_not_done_is_no_pass() {
    for (load, code, reason) in [
        (
            "iterations = 2\nsteps = [{ request = '/' }, { name = 'b', if = 'status == 201', request = '/' }]",
            3,
            "no successes of the step `shop.b`",
        ),
        (
            "users = 2\nsteps = [{ if = 'vu == 3', request = '/' }]",
            3,
            "INCONCLUSIVE",
        ),
        (
            "users = 1\nsteps = [{ request = '/', until = 'size == 1', think = '1m' }]",
            3,
            "the loop on `size == 1` had not ended",
        ),
        (
            "iterations = 1\nsteps = [{ request = '/' }, { while = 'size > 1', set.a = 1 }]",
            3,
            "10000 passes without a request",
        ),
        (
            "iterations = 1\nsteps = [{ each.a = '{{ id }}', think = '1s' }, { request = '/' }]",
            3,
            "`each.a` is not a list",
        ),
        (
            "iterations = 1\nsteps = [{ request = '/list' }, { if = \"json('$..id') == 7\", think = '1s' }]",
            3,
            "cannot be evaluated",
        ),
        (
            "iterations = 1\nsteps = [{ request = '/', until = 'size == 1', repeat = 2 }]",
            1,
            "still false after 2 passes",
        ),
        (
            "iterations = 5\nthink = '2s'\nrequest = '/'",
            3,
            "only 1 of its 5 iterations",
        ),
        (
            "iterations = 5\npace = '2s'\nrequest = '/'",
            3,
            "only 1 of its 5 iterations",
        ),
        (
            "iterations = 50\nrate = '4/s'\nrequest = '/'",
            3,
            "only 4 of its 50 iterations",
        ),
        (
            "iterations = 1\nrequest = '/'\nmetric.a = 'body'",
            3,
            "is not a number",
        ),
    ] {
        says(&run(&Sandbox::new(), &shop(), load, &[]).expect(code), reason);
    }
}

#[test]
fn a_fixed_count_is_exact_with_and_without_agents() {
    for (load, agents, count) in [
        ("users = 3\niterations = 10", None, 10),
        ("users = 3\niterations = 11", Some("2"), 11),
        ("users = 1\niterations = 5", Some("2"), 5),
        ("users = 3\niterations_per_user = 2", Some("2"), 6),
        ("rate = '50/s'\niterations = 7", Some("2"), 7),
    ] {
        let (sandbox, server) = (Sandbox::new(), shop());
        let flags = [
            UNHURRIED,
            &agents.map_or_else(Vec::new, |count| vec!["--agents", count]),
        ]
        .concat();
        let load = format!(
            "{load}\nrequest = '/x/{{{{ vu }}}}/{{{{ vu_iteration }}}}'\n[[expect]]\nthat = 'iterations == {count}'"
        );
        says(
            &run(&sandbox, &server, &load, &flags).expect_of_run(0),
            &format!("{count} iterations"),
        );
        let sent = targets(&server, "/x/");
        assert_eq!(
            [sent.len(), BTreeSet::from_iter(&sent).len()],
            [count; 2],
            "{load}"
        );
        assert!(!load.contains("per_user") || sent.iter().all(|target| target.ends_with(['0', '1'])));
        // Rates are per second of the load, not of its time limit.
        assert!(summary(&sandbox)["windows"][0]["length"].as_u64().unwrap() < 60_000_000_000);
    }
}

#[test]
fn failed_checks_pass_up_to_their_tolerated_share() {
    let checked = "request = '/tenth', check = 'status == 200'";
    for (load, code) in [
        (format!("tolerate = '10%'\n{}", checked.replace(", ", "\n")), 0),
        (checked.replace(", ", "\n"), 1),
        (format!("steps = [{{ {checked}, tolerate = 0.1 }}]"), 0),
        // Neither an unchecked step nor another step's tolerance makes room.
        (
            format!("tolerate = '9%'\nsteps = [{{ request = '/' }}, {{ {checked} }}]"),
            1,
        ),
        (
            format!("steps = [{{ request = '/', check = 'body', tolerate = 1 }}, {{ {checked} }}]"),
            1,
        ),
        // An error that no check covers is not tolerated.
        (
            "tolerate = 1\nrequest = '/tenth'\ncheck = 'size > 0'".to_owned(),
            1,
        ),
    ] {
        let sandbox = Sandbox::new();
        run(&sandbox, &shop(), &format!("iterations = 20\n{load}"), UNHURRIED).expect_of_run(code);
        if code == 0 {
            sandbox.tally(&["check", "latest"]).expect(0);
            let page = std::fs::read_to_string(sandbox.path("runs/latest/report.html")).unwrap();
            assert!(page.contains("within the tolerated 10"));
        }
    }
}

#[test]
fn a_user_goes_on_after_a_failure_but_never_with_a_stale_value() {
    let (sandbox, server) = (Sandbox::new(), shop());
    let load = r#"iterations = 10
on_failure = "continue"
steps = [
  { request = "/tenth", capture.word = "regex('pending')", metric.errors = "status != 200" },
  { request = "/list", metric = { cost = "json('$.cost')", wait = "duration", checks = ["size > 1", "size < 1"] } },
  { request = "/x/{{ word }}" },
]
[[expect]]
that = "rate(metric.errors) == 10% && sum(metric.cost) == -25 && count(metric.checks) == 20 && rate(metric.checks) == 50% && error_rate < 10%""#;
    says(
        &run(&sandbox, &server, load, UNHURRIED).expect_of_run(0),
        "1 user, 10 iterations (1 with an error)",
    );
    assert_eq!(
        ["/list", "/x/"].map(|start| targets(&server, start).len()),
        [10, 9]
    );
    let metrics = &summary(&sandbox)["breakdown"]["metrics"];
    assert_eq!(
        (&metrics[1]["values"]["sum"], &metrics[3]["count"]),
        (&(-25.0).into(), &10.into())
    );
    assert!(
        std::fs::read_to_string(sandbox.path("runs/latest/report.html"))
            .unwrap()
            .contains("Active users")
    );
    run(&sandbox, &server, &load.replace("-25", "-24"), UNHURRIED).expect_of_run(1);
}

#[test]
fn parallel_steps_are_in_flight_together_and_all_end_before_the_next() {
    let together = Barrier::new(6);
    let server = MockServer::on("127.0.0.1:0", move |request| {
        let target = parts(request).1;
        if target.starts_with("/p/") {
            together.wait();
        }
        reply(200, target)
    });
    let steps: Vec<_> = (0..12)
        .map(|n| format!("{{ request = '/p/{n}', capture.v{n} = 'body' }}"))
        .collect();
    let load = format!(
        "iterations = 2\nsteps = [{{ parallel = true, steps = [{}] }}, {{ request = '/x{{{{ v3 | raw }}}}{{{{ v11 | raw }}}}' }}]",
        steps.join(",")
    );
    run(&Sandbox::new(), &server, &load, UNHURRIED).expect_of_run(0);
    let sent = targets(&server, "/");
    assert_eq!([&sent[13], &sent[26]], ["/x/p/3/p/11"; 2]);
}

#[test]
fn find_rate_scales_the_iterations_of_a_scenario() {
    let (sandbox, server) = (Sandbox::new(), shop());
    let load = "users = 9\nsteps = [{ request = '/a' }, { request = '/b', check = 'size == 1' }]\n[safety]\nmax_rate = '5/s'";
    let found = run(
        &sandbox,
        &server,
        load,
        &["--find-rate", "--json", "--set", "phases.measure=2s"],
    )
    .expect(1)
    .json();
    let (capacity, first) = (&found["capacity"], &found["capacity"]["runs"][0]);
    assert_eq!(
        (&capacity["of_iterations"], &capacity["fails_at"], &first["rate"]),
        (&true.into(), &1.into(), &2.into())
    );
    assert_eq!(targets(&server, "/a").len(), targets(&server, "/b").len());
}

#[test]
fn what_the_measure_phase_did_not_see_is_no_pass() {
    let late = "steps = [{ request = '/a', think = '1200ms' }, { request = '/b' }]";
    let polls =
        "rate = '5/s'\nsteps = [{ request = '/a', until = \"body == 'done'\", repeat = 99, think = '1s' }]";
    for (load, text) in [
        (format!("rate = '5/s'\n{late}"), "it was reached only later"),
        (format!("iterations = 1\n{late}"), "outlasted the measure phase"),
        (polls.to_owned(), "reached its end"),
    ] {
        let phases = [
            "--set",
            "phases.measure=1s",
            "--set",
            "phases.drain=4s",
            "--set",
            "phases.warmup=0s",
        ];
        says(&run(&Sandbox::new(), &shop(), &load, &phases).expect(3), text);
    }
}

#[test]
fn polls_do_not_dilute_a_tolerance_and_text_meets_no_condition_on_json() {
    for load in [
        "tolerate = '50%'\nsteps = [{ request = '/a', check = 'size > 0', until = \"body == 'done'\", repeat = 9 }]",
        "steps = [{ request = '/a', metric.ok = \"!json('$.errors')\" }]\n[[expect]]\nthat = 'rate(metric.ok) > 50%'",
    ] {
        run(
            &Sandbox::new(),
            &shop(),
            &format!("iterations = 3\n{load}"),
            UNHURRIED,
        )
        .expect_of_run(1);
    }
}

#[test]
fn errors_do_not_raise_the_request_rate() {
    // Each has a pause of 400 ms per request.
    for scenario in [
        "steps = [{ think = '400ms', one_of = [{ request = '/x/a' }, { request = '/x/b' }] }]",
        "steps = [{ request = '/x/a', think = '1ms' }, { request = '/x/b' }, { think = '799ms' }]",
        "login.request = '/x/in'\nsteps = [{ request = '/x/a', think = '400ms' }]",
        "on_failure = 'continue'\nsteps = [{ request = '/x/a', capture.a = 'header(\"a\")' }, { request = '/x/{{ a }}', think = '800ms' }]",
    ] {
        let server = MockServer::on("127.0.0.1:0", |_| reply(503, ""));
        run(&Sandbox::new(), &server, &format!("users = 1\n{scenario}"), &[]);

        let sent = targets(&server, "/x/").len();
        assert!((1..=3).contains(&sent), "{sent} requests of {scenario}");
    }
}

#[test]
fn a_group_is_timed_once_for_each_pass() {
    let steps = "steps = [\
        { name = 'page', parallel = true, steps = [{ request = '/a' }, { request = '/b' }] }, \
        { name = 'twice', repeat = 2, steps = [{ request = '/a', think = '300ms' }, { name = 'own', request = '/b' }] }, \
        { name = 'poll', steps = [{ request = '/a', repeat = 3 }] }]";
    let expect = |group: &str, that: &str| format!("\n[[expect]]\nload = 'shop.{group}'\nthat = '{that}'");
    let expectations = [
        expect("page", "max(group_duration) < 1m"),
        expect("twice", "min(group_duration) >= 300ms"),
        expect("poll", "max(group_duration) < 1m"),
        expect("page", "max(latency) < 1m"),
    ];
    let load = format!("iterations = 2\n{steps}{}", expectations.concat());
    let sandbox = Sandbox::new();
    let done = run(&sandbox, &shop(), &load, UNHURRIED).expect(0);
    says(&done, "of each request; `group_duration` is that of the group");
    let metrics = summary(&sandbox)["breakdown"]["metrics"].take();
    let passes = [0, 1, 2].map(|index| format!("{} {}", metrics[index]["name"], metrics[index]["count"]));
    assert_eq!(
        passes,
        ["\"group.page\" 2", "\"group.poll\" 2", "\"group.twice\" 4"]
    );

    let load = format!(
        "iterations = 2\n{steps}{}",
        expect("own", "max(group_duration) < 1s")
    );
    says(
        &run(&Sandbox::new(), &shop(), &load, &[]).expect(2),
        "there is no group of steps `shop.own`",
    );
}

#[test]
fn a_limit_on_an_optional_step_applies_only_if_it_is_reached() {
    for (status, that, code, shown) in [
        (
            201,
            "max(latency) < 1m",
            0,
            "not tested: no user reached this optional step",
        ),
        (200, "offered == 0", 1, "offered"),
    ] {
        let load = format!(
            "iterations = 2\nsteps = [{{ request = '/' }}, {{ name = 'rare', optional = true, if = 'status == {status}', request = '/' }}]\n\
             [[expect]]\nload = 'shop.rare'\nthat = '{that}'"
        );
        says(
            &run(&Sandbox::new(), &shop(), &load, UNHURRIED).expect(code),
            shown,
        );
    }
}

#[test]
fn a_limit_on_an_optional_step_does_not_pass_if_failures_kept_users_from_it() {
    let server = MockServer::on("127.0.0.1:0", |request| match parts(request).1 {
        "/x/first" => reply(500, "broken"),
        _ => reply(200, "fine"),
    });
    let load = "iterations = 2\nsteps = [{ request = '/x/first' }, { name = 'rare', optional = true, request = '/x/rare' }]\n\
                [[expect]]\nload = 'shop.rare'\nthat = 'max(latency) < 1m'";
    let done = run(&Sandbox::new(), &server, load, UNHURRIED);
    assert_eq!(targets(&server, "/x/").len(), 2);
    assert!(!done.out.contains("not tested: no user"), "{}", done.out);
}
