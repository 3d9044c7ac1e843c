//! Scenarios over real sockets: what users send, what the read-back finds, and what the record must not contain.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU32, Ordering};

use serde_json::Value;
use tally_history::TrialTime;

use super::mock_server::{MockServer, response};
use super::program::{Done, Sandbox, installed, service_turn};
use super::protocols;

pub(super) fn reply(status: u16, body: &str) -> Vec<u8> {
    response(&format!("{status} X"), "", body.as_bytes())
}

/// Method, target and body of a request.
pub(super) fn parts(request: &str) -> (&str, &str, &str) {
    let mut words = request.split(' ');
    (
        words.next().unwrap(),
        words.next().unwrap(),
        request.split_once("\r\n\r\n").unwrap().1,
    )
}

/// The rest of the line that begins with `start`.
pub(super) fn line<'a>(request: &'a str, start: &str) -> &'a str {
    request
        .lines()
        .find_map(|line| line.strip_prefix(start))
        .unwrap_or_default()
}

/// The targets of the server's requests that begin with `start`.
pub(super) fn targets(server: &MockServer, start: &str) -> Vec<String> {
    let all = server
        .requests()
        .into_iter()
        .map(|request| parts(&request).1.to_owned());
    all.filter(|target| target.starts_with(start)).collect()
}

/// Runs one second of the load `shop`; `rest` has its keys and further tables.
pub(super) fn run(sandbox: &Sandbox, server: &MockServer, rest: &str, flags: &[&str]) -> Done {
    let text = format!(
        "version = 1\nname = 'case'\nphases = {{ measure = '1s', drain = '30s' }}\n\
         target = {{ url = 'http://{}', redirects = 1 }}\n[[load]]\nname = 'shop'\n{rest}",
        server.address
    );
    let _turn = service_turn();
    sandbox.tally(&[&["run", &sandbox.write("case.toml", &text)], flags].concat())
}

fn correctness(sandbox: &Sandbox) -> Value {
    let results = std::fs::read(sandbox.path("runs/latest/results.json")).unwrap();
    serde_json::from_slice::<Value>(&results).unwrap()["trials"][0]["correctness"].take()
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Quirk {
    None,
    /// A token is good for seven requests, and then gets 401. Its stated lifetime is so short that it covers this.
    TokensExpire,
    /// Tokens expire when the read-back begins, and the items then seem not to exist.
    HidesItems,
    /// Every update gets a 500; those of even items take effect.
    UnsureUpdates,
    ReusesIds,
    LosesUpdates,
    /// It also hides items, which must not pass for their deletion.
    LosesDeletes,
    LosesItems,
}

const REHEARSING_USER: &str = "user-21474836";

/// A store that loses nothing in the rehearsal, and whose users see only their own items, at `/items/ID` and for the read-back at `/final/ID`.
fn store(quirk: Quirk) -> MockServer {
    let state = Mutex::new((
        Vec::<(String, u32)>::new(),
        BTreeMap::<u32, (String, String)>::new(),
        0,
    ));
    MockServer::on("127.0.0.1:0", move |request| {
        let ((method, target, body), (tokens, items, last)) = (parts(request), &mut *state.lock().unwrap());
        if target == "/token" {
            tokens.push((body.to_owned(), 0));
            return reply(
                200,
                &format!(
                    r#"{{"token": "hush-hush-{}", "expires_in": 1}}"#,
                    tokens.len() - 1
                ),
            );
        }
        let Ok(token) = line(request, "x-pass: hush-hush-").parse::<usize>() else {
            return reply(401, "");
        };
        let ((user, uses), is_final) = (&mut tokens[token], target.starts_with("/final/"));
        *uses += u32::from(!is_final);
        let is_broken = matches!(
            quirk,
            Quirk::LosesUpdates | Quirk::LosesDeletes | Quirk::LosesItems
        );
        let quirk = if is_broken && user.starts_with(REHEARSING_USER) {
            Quirk::None
        } else {
            quirk
        };
        if quirk == Quirk::TokensExpire && (*uses > 7 || (is_final && *uses > 0)) {
            return reply(401, "");
        }
        if method == "POST" {
            *last = if quirk == Quirk::ReusesIds {
                items.keys().max().map_or(1, |id| id + 1)
            } else {
                *last + 1
            };
            items.insert(*last, (user.clone(), body.to_owned()));
            return reply(201, &format!(r#"{{"id": {last}}}"#));
        }
        let id: u32 = target[7..].parse().unwrap();
        let is_hidden = is_final
            && (quirk == Quirk::LosesItems
                || (matches!(quirk, Quirk::HidesItems | Quirk::LosesDeletes) && *uses > 0));
        let Some((_, title)) = items
            .get_mut(&id)
            .filter(|(owner, _)| owner == user && !is_hidden)
        else {
            return reply(404, request);
        };
        match (method, quirk) {
            ("GET", _) => return reply(200, title),
            ("PUT", Quirk::UnsureUpdates) if id % 2 == 1 => {}
            ("PUT", Quirk::LosesUpdates) | ("DELETE", Quirk::LosesDeletes) => {}
            ("PUT", _) => body.clone_into(title),
            _ => drop(items.remove(&id)),
        }
        reply(if quirk == Quirk::UnsureUpdates { 500 } else { 200 }, "")
    })
}

const CRUD: &str = r#"
rate = "20/s"
think = "0ms..60ms"
login = { request = "POST /token", body = "user-{{ n }}", capture.pass = "json('$.token')" }
headers = { x-pass = "{{ pass }}" }
steps = [
  { name = "create", set.title = "{{ uuid }}", request = "POST /items", body = "{{ title }}", capture.item = "json('$.id')", effect = "write" },
  { name = "read", request = "GET /items/{{ item }}", check = "body == title" },
  { name = "update", set.title = "{{ uuid }}", request = "PUT /items/{{ item }}", body = "{{ title }}", effect = "write" },
  { name = "delete", chance = 0.5, request = "DELETE /items/{{ item }}", effect = "delete" },
]
[[check]]
name = "kept"
when = "after"
request = "GET /final/{{ item }}"
that = "body == title"
within = "0s"
"#;

fn count(server: &MockServer, start: &str) -> usize {
    server
        .requests()
        .iter()
        .filter(|request| request.starts_with(start))
        .count()
}

/// The requests from the first login of the load on.
fn after_rehearsal(server: &MockServer) -> Vec<String> {
    let is_of_load =
        |request: &String| request.starts_with("POST /token") && !request.contains(REHEARSING_USER);
    let requests = server.requests().into_iter();
    requests.skip_while(|request| !is_of_load(request)).collect()
}

fn deletes_of(server: &MockServer) -> usize {
    let requests = after_rehearsal(server);
    // A second rehearsal may follow the read-back.
    requests
        .iter()
        .take_while(|request| !request.starts_with("GET /final"))
        .filter(|request| request.starts_with("DELETE"))
        .count()
}

/// Asserts that neither the output nor a file of the run, the history included, contains `hush`.
fn assert_no_secret(sandbox: &Sandbox, done: &Done) {
    assert!(
        !done.out.contains("hush") && !done.err.contains("hush"),
        "{}",
        done.out
    );
    for file in sandbox.files("runs").into_iter().filter(|path| path.is_file()) {
        let bytes = std::fs::read(&file).unwrap();
        let bytes = zstd::decode_all(&bytes[..]).unwrap_or(bytes);
        assert!(
            !String::from_utf8_lossy(&bytes).contains("hush"),
            "{}",
            file.display()
        );
    }
}

#[test]
#[ignore = "long: run with --ignored"]
fn a_correct_store_is_safe_whatever_it_does_with_sessions_and_ids() {
    let mut deletes = 0;
    for quirk in [
        Quirk::None,
        Quirk::TokensExpire,
        Quirk::HidesItems,
        Quirk::ReusesIds,
        Quirk::UnsureUpdates,
    ] {
        let (sandbox, server) = (Sandbox::new(), store(quirk));
        let flags = [
            "--set",
            "check.kept.that=status == 200",
            "--set",
            "load.shop.think=0s",
        ];
        // A check of the status does not see the update.
        let without_update = CRUD.replace(
            r#"body = "{{ title }}", effect = "write" }"#,
            r#"body = "{{ title }}" }"#,
        );
        let done = if quirk == Quirk::ReusesIds {
            run(&sandbox, &server, &without_update, &flags)
        } else {
            run(&sandbox, &server, CRUD, &[])
        }
        // A step that never succeeds fails the run, but it loses nothing.
        .expect_of_run((quirk == Quirk::UnsureUpdates).into());
        if quirk == Quirk::None {
            deletes = deletes_of(&server);
            let requests = after_rehearsal(&server);
            let load = requests
                .iter()
                .take_while(|request| !request.starts_with("GET /final"));
            let logins: Vec<_> = load
                .filter(|request| request.starts_with("POST /token"))
                .collect();
            assert_eq!(
                BTreeSet::from_iter(&logins).len(),
                logins.len(),
                "each user logs in once"
            );
        }
        // A step that got a 401 is repeated, and any other failure ends the iteration.
        let acknowledged = match quirk {
            Quirk::UnsureUpdates => 20,
            Quirk::ReusesIds => 20 + deletes,
            _ => 40 + deletes,
        };
        assert_eq!(correctness(&sandbox)["reads"], acknowledged, "{quirk:?}");
        assert_eq!(deletes_of(&server) == 0, quirk == Quirk::UnsureUpdates);
        assert_no_secret(&sandbox, &done);
    }
}

#[test]
fn lost_items_updates_and_deletes_are_found() {
    for (quirk, why) in [
        (Quirk::LosesUpdates, "without the later `update`"),
        (Quirk::LosesDeletes, "although the step `delete` deleted it"),
        (Quirk::LosesItems, "the status is 404"),
    ] {
        let (sandbox, server) = (Sandbox::new(), store(quirk));
        let done = run(&sandbox, &server, CRUD, &[]).expect(4);
        let lost = match (quirk, deletes_of(&server)) {
            (Quirk::LosesDeletes, deletes) => deletes,
            (Quirk::LosesUpdates, deletes) => 20 - deletes,
            (_, deletes) => 2 * (20 - deletes),
        };
        assert_eq!(correctness(&sandbox)["lost"], lost, "{quirk:?}");
        assert!(correctness(&sandbox).to_string().contains(why), "{}", done.out);
        assert_no_secret(&sandbox, &done);
    }
}

#[test]
#[ignore = "long: run with --ignored"]
fn the_items_of_agents_are_read_back() {
    for (quirk, code) in [
        (Quirk::None, 0),
        (Quirk::TokensExpire, 0),
        (Quirk::LosesDeletes, 4),
    ] {
        let (sandbox, server) = (Sandbox::new(), store(quirk));
        let done = run(&sandbox, &server, CRUD, &["--agents", "3"]);
        assert_no_secret(&sandbox, &done);
        if code == 0 {
            done.expect_of_run(0);
            assert!(correctness(&sandbox)["reads"].as_u64() > Some(40), "{quirk:?}");
        } else {
            done.expect(code);
            assert_eq!(correctness(&sandbox)["lost"], deletes_of(&server));
        }
    }
}

#[test]
fn nothing_is_lost_or_kept_if_the_read_back_cannot_log_in() {
    let reads = AtomicU32::new(0);
    let server = MockServer::on("127.0.0.1:0", move |request| {
        // The rehearsal gets no further than its login.
        if request.contains(REHEARSING_USER) {
            return reply(200, r#"{"token": "refused"}"#);
        }
        if line(request, "x-pass: ") == "refused" {
            return reply(400, "");
        }
        if request.starts_with("GET /final") {
            reads.fetch_add(1, Ordering::Relaxed);
            return reply(404, "");
        }
        let status = if reads.load(Ordering::Relaxed) == 0 {
            200
        } else {
            503
        };
        reply(status, r#"{"token": "t", "id": 1}"#)
    });
    let (sandbox, load) = (Sandbox::new(), CRUD.replace(r#", check = "body == title""#, ""));
    run(&sandbox, &server, &load, &["--set", "phases.drain=1s"]).expect(3);
    assert_eq!(correctness(&sandbox)["lost"], 0);
    assert!(
        correctness(&sandbox)
            .to_string()
            .contains("could not be read back")
    );
}

#[test]
fn a_missing_capture_fails_its_step_without_recording_the_token() {
    let (sandbox, server) = (Sandbox::new(), store(Quirk::None));
    let done = run(&sandbox, &server, &CRUD.replace("$.token", "$.jwt"), &[]);
    assert_eq!(correctness(&sandbox)["unmet"], 20);
    assert_eq!((done.code, count(&server, "POST /items")), (1, 0));
    assert_no_secret(&sandbox, &done);
}

#[test]
fn each_user_has_its_row_and_its_cookies_also_across_a_redirect() {
    let server = MockServer::on("127.0.0.1:0", |request| match parts(request) {
        (_, "/login", body) => response(
            "302 Found",
            &format!("Location: /home\r\nSet-Cookie: s=hush-hush-{}\r\n", &body[4..]),
            b"",
        ),
        (_, "/home", _) => reply(200, &format!("<b>{}</b>", line(request, "Cookie: s=hush-hush-"))),
        _ => reply(500, request),
    });
    let (sandbox, load) = (
        Sandbox::new(),
        r#"
        stages = [{ for = "0s", users = 2 }]
        think = "20ms..40ms"
        data = "users.csv"
        login = { request = "POST /login", form.who = "{{ row.name }}", capture.greeted = "regex('<b>(.+)</b>')" }
        request = "GET /me/{{ row.name }}/{{ greeted }}"
    "#,
    );
    sandbox.write("users.csv", "name\na\nb\nc\n");
    let done = run(&sandbox, &server, load, &[]);
    let requests = server.requests();
    let seen = requests
        .iter()
        .filter(|request| request.starts_with("GET /me"))
        .map(|request| (parts(request).1, line(request, "Cookie: ")));
    assert_eq!(
        seen.collect::<BTreeSet<_>>(),
        [("/me/a/a", "s=hush-hush-a"), ("/me/b/b", "s=hush-hush-b")].into(),
        "{}",
        done.err
    );
    assert_eq!(count(&server, "POST /login"), 2);
    assert_no_secret(&sandbox, &done);
}

#[test]
fn choices_follow_their_weights_and_the_seed_beside_other_loads() {
    let load = r#"
        rate = "200/s"
        steps = [{ one_of = [
          { weight = 3, request = "GET /s/often/{{ uuid }}" },
          { steps = [{ request = "GET /s/seldom/{{ n }}" }, { request = "GET /s/then/{{ n }}" }] },
        ] }]
        [[load]]
        name = "plain"
        rate = "10/s"
        request = "GET /s/plain/{{ uuid }}"
    "#;
    let sent = |flags: &[&str]| {
        let server = MockServer::on("127.0.0.1:0", |_| reply(200, ""));
        run(&Sandbox::new(), &server, load, flags).expect_of_run(0);
        let [often, seldom, then, plain] =
            ["often", "seldom", "then", "plain"].map(|path| count(&server, &format!("GET /s/{path}")));
        assert!((125..175).contains(&often), "{often}");
        assert_eq!((seldom, then, plain), (200 - often, 200 - often, 10));
        BTreeSet::from_iter(targets(&server, "/s/"))
    };
    let alone = sent(&[]);
    assert_eq!(alone, sent(&["--agents", "2"]));
    assert_ne!(alone, sent(&["--set", "seed=2"]));
}

#[test]
fn a_step_is_due_after_the_think_time_and_users_follow_their_stages() {
    const MS: u64 = 1_000_000;
    let load = r#"
        stages = [{ for = "200ms", users = 0 }, { for = "0s", users = 1 }, { for = "400ms", users = 1 }, { for = "0s", users = 0 }]
        steps = [{ request = "/a", think = "10ms..30ms" }, { request = "/b", think = "7ms" }, { request = "/c" }]
    "#;
    let (sandbox, server) = (Sandbox::new(), MockServer::on("127.0.0.1:0", |_| reply(200, "")));
    run(&sandbox, &server, load, &[]).expect_of_run(0);
    let records = protocols::requests(&sandbox, 0);
    assert_eq!(records[0].op.intended, TrialTime(200 * MS));
    for iteration in records.chunks(3) {
        let pause = |step: usize| {
            iteration[step + 1]
                .op
                .intended
                .nanos_since(iteration[step].done.timing.done.unwrap())
        };
        assert!(iteration[0].op.intended < TrialTime(600 * MS));
        assert!((10 * MS + 1..30 * MS).contains(&pause(0)));
        assert_eq!(pause(1), 7 * MS);
    }
}

#[test]
fn setup_and_teardown_run_once_around_the_load() {
    let load = r#"
        rate = "2/s"
        setup = { request = "POST /t/new", capture.tenant = "json('$.name')" }
        teardown = { request = "DELETE /t/{{ tenant }}" }
        request = "POST /t/{{ tenant }}/use"
        body = '{"tenant": {{ tenant }}}'
    "#;
    let server = MockServer::on("127.0.0.1:0", |_| reply(200, r#"{"name": "7"}"#));
    run(&Sandbox::new(), &server, load, &[]).expect_of_run(0);
    run(&Sandbox::new(), &server, load, &["--agents", "2"]).expect_of_run(0);
    assert_eq!(
        targets(&server, "/t/"),
        ["/t/new", "/t/7/use", "/t/7/use", "/t/7"].repeat(2)
    );
    assert!(
        server
            .requests()
            .iter()
            .any(|request| request.ends_with(r#"{"tenant": "7"}"#))
    );
    let broken = MockServer::on("127.0.0.1:0", |_| reply(409, "exists"));
    let failed = run(&Sandbox::new(), &broken, load, &[]);
    assert!(
        failed.code != 0 && failed.err.contains("`shop.setup` failed"),
        "{}",
        failed.err
    );
    assert_eq!(targets(&broken, "/t/"), ["/t/new"]);
}

#[test]
fn a_body_file_cannot_use_a_later_capture() {
    let (sandbox, server) = (Sandbox::new(), MockServer::on("127.0.0.1:0", |_| reply(200, "7")));
    sandbox.write("order.json", "[\n{{ item }}]");
    let (uses, captures) = (
        "{ request = 'POST /', body_file = 'order.json' }",
        "{ request = '/', capture.item = 'body' }",
    );
    let refused = run(
        &sandbox,
        &server,
        &format!("rate = '1/s'\nsteps = [{uses}, {captures}]"),
        &[],
    )
    .expect(2);
    assert!(
        refused.err.contains("order.json: line 2") && server.requests().is_empty(),
        "{}",
        refused.err
    );
    run(
        &sandbox,
        &server,
        &format!("rate = '1/s'\nsteps = [{captures}, {uses}]"),
        &[],
    )
    .expect_of_run(0);
    assert!(server.requests().pop().unwrap().ends_with("[\n7]"));
}

#[test]
fn an_upload_is_sent_byte_for_byte() {
    let (sandbox, server) = (Sandbox::new(), MockServer::on("127.0.0.1:0", |_| reply(200, "")));
    let file = b"\x89PNG\r\n\0{{ id }}";
    std::fs::write(sandbox.path("cat.png"), file).unwrap();
    run(
        &sandbox,
        &server,
        "rate = '1/s'\nrequest = 'POST /'\nmultipart = [{ name = 'photo', file = 'cat.png' }]",
        &[],
    )
    .expect_of_run(0);
    let request = server.requests().pop().unwrap();
    let boundary = line(&request, "Content-Type: multipart/form-data; boundary=");
    let start = format!(
        "\r\n\r\n--{boundary}\r\nContent-Disposition: form-data; name=\"photo\"; filename=\"cat.png\"\r\nContent-Type: image/png\r\n\r\n"
    );
    let body = [
        start.as_bytes(),
        file,
        format!("\r\n--{boundary}--\r\n").as_bytes(),
    ]
    .concat();
    assert!(server.received().pop().unwrap().ends_with(&body), "{request}");
}

#[test]
fn a_scenario_runs_against_redis() {
    if !installed(&["redis-server"]) {
        return;
    }
    let text = r#"
        version = 1
        name = "redis"
        phases = { measure = "1s" }
        target = { protocol = "redis", command = ["redis-server", "--bind", "127.0.0.1", "--port", "{{ port }}", "--dir", "{{ folder }}"] }
        check = [{ name = "kept", when = "after", request = "GET item:{{ item }}", that = "json('$') == title", within = "0s" }]
        [[load]]
        name = "shop"
        rate = "20/s"
        set = { item = "{{ uuid }}", title = "{{ text(5, 9) }}" }
        steps = [
          { request = "SET item:{{ item }} {{ title }}", effect = "write" },
          { request = "INCR edits", capture.title = "json('$')" },
          { request = "SET item:{{ item }} {{ title }}", effect = "write" },
          { request = "DEL item:{{ item }}", chance = 0.5, effect = "delete" },
        ]
    "#;
    let (_turn, sandbox) = (service_turn(), Sandbox::new());
    sandbox
        .tally(&["run", &sandbox.write("kept.toml", text)])
        .expect_of_run(0);
    assert!(correctness(&sandbox)["reads"].as_u64() > Some(40));
    // A delete that never has an effect may as well be a mistake in the experiment.
    let unseen = sandbox.write("unseen.toml", &text.replace("DEL ", "EXISTS "));
    let done = sandbox.tally(&["run", &unseen]).expect(3);
    super::flow::says(&done, "`shop.step-4`");
}

#[test]
fn an_imported_recording_gets_its_own_cookies_and_tokens() {
    let recording = r#"{"log": {"entries": [
      {"startedDateTime": "2026-01-01T01:00:00.000+01:00", "time": 100, "request": {"method": "GET", "url": "http://HOST/form"},
       "response": {"status": 200, "headers": [{"name": "Set-Cookie", "value": "s=old-s"}, {"name": "set-cookie", "value": "x=old-x; Path=/"}],
         "content": {"text": "<input name=\"csrf_token\" type=\"hidden\" value=\"old-c\">"}}},
      {"startedDateTime": "2026-01-01T00:00:01.300Z", "request": {"method": "POST", "url": "http://HOST/login",
         "headers": [{"name": "Cookie", "value": "s=old-s; x=old-x"}, {"name": "X-XSRF-Token", "value": "old-x"}],
         "postData": {"mimeType": "application/x-www-form-urlencoded", "text": "csrf_token=old-c"}},
       "response": {"status": 200, "content": {"text": "{\"data\": {\"accessToken\": \"old-t\"}}"}}},
      {"request": {"method": "GET", "url": "http://HOST/me", "headers": [{"name": "Authorization", "value": "Bearer old-t"}]},
       "response": {"status": 200}}]}}"#;
    let sessions = AtomicU32::new(1);
    let server = MockServer::on("127.0.0.1:0", move |request| {
        let own = line(request, "Cookie: s=").split(';').next().unwrap();
        match parts(request) {
            (_, "/form", _) if own.is_empty() => {
                let new = sessions.fetch_add(1, Ordering::Relaxed);
                let form = format!(r#"<input name="csrf_token" type="hidden" value="c{new}">"#);
                response(
                    "200 OK",
                    &format!("Set-Cookie: s={new}\r\nSet-Cookie: x=x{new}\r\n"),
                    form.as_bytes(),
                )
            }
            (_, "/login", body)
                if body == format!("csrf_token=c{own}") && line(request, "X-XSRF-Token: x") == own =>
            {
                reply(200, &format!(r#"{{"data": {{"accessToken": "t{own}"}}}}"#))
            }
            (_, "/me", _) if line(request, "Authorization: ") == format!("Bearer t{own}") => reply(200, ""),
            _ => reply(403, ""),
        }
    });
    let (_turn, sandbox) = (service_turn(), Sandbox::new());
    let file = sandbox.write(
        "site.har",
        &recording.replace("HOST", &server.address.to_string()),
    );
    let text = sandbox
        .tally(&["import", &file, "--for", "1s", "--rate", "12/s"])
        .expect(0)
        .out;
    assert!(
        !text.contains("old-") && !text.contains("env.") && text.contains("think = \"1.2s\""),
        "{text}"
    );
    sandbox
        .tally(&["run", &sandbox.write("site.toml", &text)])
        .expect_of_run(0);
    assert_eq!(correctness(&sandbox)["answered"], 24);
}
