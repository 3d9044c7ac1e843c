//! A login that expires is renewed, in whichever way the service shows it, and a redirect that no check accepts is never a success.

mod logs;

use std::collections::BTreeMap;
use std::sync::Mutex;

use super::flow::{UNHURRIED, says};
use super::mock_server::{MockServer, response};
use super::program::{Sandbox, in_turns};
use super::scenarios::{line, parts, reply, run, targets};

/// How a service turns a user away: a status, and where that leads.
type Denial = (&'static str, &'static str);

const DENIALS: [Denial; 4] = [
    ("401 No", ""),
    ("403 No", ""),
    ("302 Found", "Location: /welcome?next=/\r\n"),
    (
        "303 See",
        "Location: /id/auth?client_id=shop&response_type=code\r\n",
    ),
];
const LOGIN: &str = "login.request = 'POST /enter'";

#[derive(Default)]
struct Shop {
    /// For how many more requests each session is good.
    sessions: Vec<u32>,
    notes: BTreeMap<String, String>,
}

/// A shop whose sessions last for `requests`. It states a lifetime so short that it covers any of them.
fn shop(denial: Denial, requests: u32) -> MockServer {
    shop_that_states(r#"{"expires_in_ms": 0.001}"#, denial, requests)
}

fn shop_that_states(lifetime: &'static str, denial: Denial, requests: u32) -> MockServer {
    let shop = Mutex::new(Shop::default());
    MockServer::on("127.0.0.1:0", move |request| {
        let (method, target, body) = parts(request);
        let Shop { sessions, notes } = &mut *shop.lock().unwrap();
        if target == "/" || target.contains('?') {
            return reply(200, "Shop: please sign in");
        } else if target == "/enter" {
            sessions.push(requests);
            let cookie = format!("Set-Cookie: session={}; Path=/\r\n", sessions.len() - 1);
            return response("200 OK", &cookie, lifetime.as_bytes());
        }

        let session = line(request, "Cookie: session=").parse::<usize>();
        match session.map(|session| &mut sessions[session]) {
            Ok(left @ 1..) if target != "/admin" => *left -= 1,
            _ => return response(denial.0, denial.1, b""),
        }
        match (method, notes.get(target)) {
            ("POST", _) => drop(notes.insert(target.to_owned(), body.to_owned())),
            (_, Some(note)) => return reply(200, note),
            _ if target.starts_with("/notes/") => return reply(404, ""),
            _ => {}
        }
        reply(200, "Shop: your account")
    })
}

fn expired_logins(sandbox: &Sandbox) -> u64 {
    let results = std::fs::read(sandbox.path("runs/latest/results.json")).unwrap();
    let results: serde_json::Value = serde_json::from_slice(&results).unwrap();
    let counts = &results["trials"][0]["summary"]["windows"][0]["counts"];
    counts["session_expired"].as_u64().unwrap_or(0)
}

#[test]
fn an_expired_login_is_renewed_and_its_step_repeated_if_that_is_safe() {
    let steps = [
        "request = 'GET /account'",
        "steps = [{ request = 'GET /account', capture.word = \"regex('Shop')\" }]",
        "steps = [{ request = 'POST /account', check = \"body contains 'your'\" }]",
    ];
    let cases = DENIALS
        .into_iter()
        .flat_map(|denial| steps.map(|steps| (denial, steps)));
    in_turns(cases.enumerate(), |(index, (denial, steps))| {
        let (sandbox, server) = (Sandbox::new(), shop(denial, 3));
        let redirects = format!("target.redirects={}", index % 2);
        let flags = [UNHURRIED, &["--set", &redirects]].concat();
        let load = format!("iterations = 9\n{LOGIN}\n{steps}");
        run(&sandbox, &server, &load, &flags).expect_of_run(0);
        assert_eq!(expired_logins(&sandbox), 2, "{denial:?} {steps}");

        let counts = ["/enter", "/account"].map(|path| targets(&server, path).len());
        let is_repeated = steps.contains("GET") || denial.1.is_empty();
        assert_eq!(
            counts,
            [3, if is_repeated { 11 } else { 9 }],
            "{denial:?} {steps}"
        );
    });
}

#[test]
fn a_login_that_ends_before_its_time_fails_the_run_which_names_session() {
    let statements = [("", ""), (r#"{"expires_in": 600}"#, ""), ("", "session = '10m'")];
    in_turns(
        DENIALS.into_iter().zip(statements.into_iter().cycle()),
        |(denial, (lifetime, key))| {
            let sandbox = Sandbox::new();
            let load = format!("iterations = 9\n{key}\n{LOGIN}\nrequest = 'GET /account'");
            let done =
                run(&sandbox, &shop_that_states(lifetime, denial, 3), &load, UNHURRIED).expect_of_run(1);
            says(&done, "a new login cured 2 denial(s) of the load `shop`");
            says(&done, "with `session`");
            assert_eq!(expired_logins(&sandbox), 0);
        },
    );
}

#[test]
fn refusals_of_a_login_that_has_worked_name_denied_and_session() {
    let load = format!("iterations = 9\n{LOGIN}\nrequest = 'GET /account'");
    let done = run(
        &Sandbox::new(),
        &shop_that_states("", ("400 No", ""), 3),
        &load,
        UNHURRIED,
    )
    .expect_of_run(1);
    says(&done, "1 login(s) of the load `shop` worked at first");
    says(
        &done,
        "with `session` in the load, and describe that refusal with `denied`",
    );
}

#[test]
fn session_excuses_the_denial_of_an_older_login() {
    let sandbox = Sandbox::new();
    let load = format!("iterations = 4\nthink = '5ms'\nsession = '10ms'\n{LOGIN}\nrequest = 'GET /account'");
    run(&sandbox, &shop_that_states("", DENIALS[0], 3), &load, UNHURRIED).expect_of_run(0);
    assert_eq!(expired_logins(&sandbox), 1);
}

#[test]
fn a_read_back_renews_its_login_too() {
    in_turns(DENIALS, |denial| {
        let load = format!(
            "iterations = 12\n{LOGIN}\nsteps = [{{ request = 'POST /notes/{{{{ id }}}}', body = '{{{{ id }}}}', effect = 'write' }}]\n\
             [[check]]\nname = 'kept'\nwhen = 'after'\nrequest = 'GET /notes/{{{{ id }}}}'\nthat = 'body == id'"
        );
        let sandbox = Sandbox::new();
        run(&sandbox, &shop(denial, 8), &load, UNHURRIED).expect_of_run(0);
        assert_eq!(expired_logins(&sandbox), 1);
    });
}

/// The status is a success, as in DokuWiki. The page of the login looks the same.
#[test]
fn a_denial_in_a_page_is_renewed_once_the_load_describes_it() {
    let load = |keys: &str| {
        format!(
            "iterations = 12\n{keys}\nlogin = [{{ request = 'GET /form' }}, {{ request = 'POST /enter' }}]\n\
             steps = [{{ request = 'POST /notes/{{{{ id }}}}', body = '{{{{ id }}}}', effect = 'write', check = \"body contains 'your'\" }}]\n\
             [[check]]\nname = 'kept'\nwhen = 'after'\nrequest = 'GET /notes/{{{{ id }}}}'\nthat = 'body == id'"
        )
    };
    let (page, denied) = (
        ("200 OK", "X-User: nobody\r\n"),
        "denied = \"header('x-user') == 'nobody'\"",
    );
    let sandbox = Sandbox::new();
    run(&sandbox, &shop(page, 8), &load(denied), UNHURRIED).expect_of_run(0);
    assert_eq!(expired_logins(&sandbox), 1);
    sandbox.tally(&["check", "latest"]).expect(0);

    let account = |keys: &str| {
        format!("iterations = 9\n{keys}\n{LOGIN}\nrequest = 'GET /account'\ncheck = \"body contains 'your'\"")
    };
    let done = run(&Sandbox::new(), &shop(page, 3), &account(""), UNHURRIED).expect(3);
    says(&done, "describe it with `denied`");
    // Without a stated lifetime, it is an error like a 401.
    let done = run(
        &Sandbox::new(),
        &shop_that_states("", page, 3),
        &account(denied),
        UNHURRIED,
    )
    .expect_of_run(1);
    says(&done, "LOGGED_OUT");
    says(&done, "a new login cured 2 denial(s)");
}

/// The service ends all logins with the load's last write, and locks out a client whose denials reach half of the writes.
#[test]
fn a_read_back_does_not_keep_sending_an_expired_login() {
    const WRITES: usize = 2_000;
    #[derive(Default)]
    struct Guarded {
        notes: BTreeMap<String, String>,
        writes: usize,
        logins: usize,
        ended_logins: usize,
        denials: usize,
    }
    let state = Mutex::new(Guarded::default());
    let server = MockServer::on("127.0.0.1:0", move |request| {
        let ((method, target, body), state) = (parts(request), &mut *state.lock().unwrap());
        if state.denials >= WRITES / 2 {
            return reply(429, "");
        } else if target == "/" {
            return reply(200, "");
        } else if target == "/enter" {
            state.logins += 1;
            return response(
                "200 OK",
                &format!("Set-Cookie: session={}; Path=/\r\n", state.logins),
                b"",
            );
        } else if line(request, "Cookie: session=").parse::<usize>().unwrap() <= state.ended_logins {
            state.denials += 1;
            return reply(401, "");
        } else if method == "GET" {
            return state
                .notes
                .get(target)
                .map_or_else(|| reply(404, ""), |note| reply(200, note));
        }
        state.notes.insert(target.to_owned(), body.to_owned());
        state.writes += usize::from(!super::rehearsal::is_rehearsed(target));
        if state.writes == WRITES {
            state.ended_logins = state.logins;
        }
        reply(200, "")
    });
    let load = format!(
        "iterations = {WRITES}\n{LOGIN}\nsteps = [{{ request = 'POST /notes/{{{{ id }}}}', body = '{{{{ id }}}}', effect = 'write' }}]\n\
         [[check]]\nname = 'kept'\nwhen = 'after'\nrequest = 'GET /notes/{{{{ id }}}}'\nthat = 'body == id'"
    );
    run(&Sandbox::new(), &server, &load, UNHURRIED).expect_of_run(0);
}

/// Writes and deletes the pages of a wiki under a login, checks `that` of each, and expects this `exit` code. The wiki forgets the first
/// `dropped` pages of the load. `missing` makes the response for a page, from its name and whether the load has deleted it.
fn run_wiki(that: &str, dropped: usize, missing: fn(&str, bool) -> Vec<u8>, exit: i32) {
    let state = Mutex::new((BTreeMap::<String, Option<String>>::new(), 0));
    let server = MockServer::on("127.0.0.1:0", move |request| {
        let ((method, target, body), (pages, writes)) = (parts(request), &mut *state.lock().unwrap());
        let Some(name) = target.strip_prefix("/wiki/") else {
            return reply(200, "an empty form");
        };
        let is_of_load = !super::rehearsal::is_rehearsed(target);
        *writes += usize::from(method == "PUT" && is_of_load);
        match (method, pages.get(name).cloned()) {
            ("PUT", _) if is_of_load && *writes <= dropped => {}
            ("PUT", _) => drop(pages.insert(name.to_owned(), Some(body.to_owned()))),
            ("DELETE", _) => drop(pages.insert(name.to_owned(), None)),
            (_, Some(Some(text))) => return reply(200, &text),
            (_, page) => return missing(name, is_of_load && page.is_some()),
        }
        reply(200, "")
    });
    let load = format!(
        "iterations = 40\n{LOGIN}\nsteps = [{{ request = 'PUT /wiki/{{{{ id }}}}', body = {{ text = '{{{{ id }}}}' }}, effect = 'write' }}, \
         {{ request = 'DELETE /wiki/{{{{ id }}}}', chance = 0.3, effect = 'delete' }}]\n\
         [[check]]\nname = 'kept'\nwhen = 'after'\nrequest = 'GET /wiki/{{{{ id }}}}'\nthat = \"{that}\"\nwithin = '0s'"
    );
    let flags = [UNHURRIED, &["--set", "target.redirects=1"]].concat();
    run(&Sandbox::new(), &server, &load, &flags).expect_of_run(exit);
}

#[test]
fn a_redirect_to_a_page_named_after_the_item_shows_that_it_is_missing() {
    let to_form = |name: &str, _| response("302 Found", &format!("Location: /new/{name}\r\n"), b"");
    in_turns([(0, 0), (6, 4)], |(dropped, exit)| {
        run_wiki("body contains id", dropped, to_form, exit);
    });
}

#[test]
fn deleted_items_that_stay_unclear_hide_no_loss_behind_them() {
    let missing = |_: &str, is_deleted| {
        if is_deleted {
            reply(200, r#"{"archived": true}"#)
        } else {
            reply(404, "")
        }
    };
    run_wiki("json('$.text') == id", 6, missing, 4);
}

/// A site that remembers its users, and then shows them no login form. Its forms have a token, which ends after each third save.
/// Where it `breaks`, it denies every save after the third.
fn site_with_forms(lifetime_ms: f64, breaks: bool) -> MockServer {
    let saves = Mutex::new(0);
    MockServer::on("127.0.0.1:0", move |request| {
        let ((method, target, body), mut saves) = (parts(request), saves.lock().unwrap());
        let is_known = !line(request, "Cookie: user=").is_empty();
        match (method, target) {
            ("GET", "/login") if is_known => response("302 Found", "Location: /\r\n", b""),
            ("POST", "/login") => response(
                "200 OK",
                "Set-Cookie: user=ann; Path=/\r\n",
                format!(r#"{{"expires_in_ms": {lifetime_ms}}}"#).as_bytes(),
            ),
            ("POST", _) => {
                *saves += 1;
                let is_denied = body != format!("token-{}", *saves / 4) || (breaks && *saves > 3);
                reply(if is_denied { 403 } else { 200 }, "")
            }
            _ => reply(200, &format!("token-{}", *saves / 4)),
        }
    })
}

#[test]
fn what_an_old_login_has_left_behind_is_not_held_against_the_service() {
    let logins = [
        "login = [{ request = 'GET /login', redirects = 0, capture.form = \"regex('token-.+')\" }, { request = 'POST /login' }]",
        "login.request = 'POST /login'",
    ];
    // A lifetime of a microsecond is over at once, and so explains any denial. A site that then stops saving has shown too little to pass.
    let sites = [(0.001, false, 0), (0.001, true, 3), (600_000.0, true, 1)];
    let cases = logins
        .into_iter()
        .flat_map(|login| sites.map(|site| (login, site)));
    in_turns(cases, |(login, (lifetime, breaks, exit))| {
        let load = format!(
            "iterations = 9\n{login}\nsteps = [{{ request = 'GET /form', capture.token = \"regex('token-.+')\" }}, \
             {{ request = 'POST /save', body = '{{{{ token }}}}', check = 'status == 200' }}]"
        );
        run(
            &Sandbox::new(),
            &site_with_forms(lifetime, breaks),
            &load,
            UNHURRIED,
        )
        .expect_of_run(exit);
    });
}

#[test]
fn the_agents_know_that_the_rehearsal_has_used_up_a_login() {
    let site = Mutex::new((0, Vec::new()));
    let server = MockServer::on("127.0.0.1:0", move |request| {
        let ((method, target, _), (logins, items)) = (parts(request), &mut *site.lock().unwrap());
        match method {
            "POST" => {
                *logins += 1;
                reply(if *logins > 2 { 429 } else { 200 }, "")
            }
            "PUT" => {
                items.push(target.to_owned());
                reply(201, "")
            }
            _ if items.iter().any(|item| item == target) => reply(200, "an item"),
            _ => reply(404, ""),
        }
    });
    let load = format!(
        "users = 2\nthink = '50ms'\n{LOGIN}\nsteps = [{{ effect = 'write', request = 'PUT /{{{{ id }}}}' }}]\n\
         [[check]]\nname = 'kept'\nwhen = 'after'\nrequest = 'GET /{{{{ id }}}}'\nthat = 'status == 200'\n"
    );
    let done = run(&Sandbox::new(), &server, &load, &["--agents", "2"]).expect_of_run(3);
    says(&done, "the rehearsal has logged in too");
}

#[test]
fn an_expired_cookie_of_a_step_is_no_loss() {
    let items = Mutex::new(Vec::new());
    let server = MockServer::on("127.0.0.1:0", move |request| {
        let ((method, target, _), mut items) = (parts(request), items.lock().unwrap());
        match method {
            "POST" => return response("200 OK", "Set-Cookie: session=1; Path=/; Max-Age=2\r\n", b""),
            "PUT" => items.push(target.to_owned()),
            _ if request.contains("session=1") && items.iter().any(|item| item == target) => {}
            _ => return reply(404, ""),
        }
        reply(200, "an item")
    });
    let load = "users = 1\nsteps = [{ request = 'POST /enter' }, { effect = 'write', request = 'PUT /{{ id }}', think = '500ms' }]\n\
                [[check]]\nname = 'kept'\nwhen = 'after'\nrequest = 'GET /{{ id }}'\nthat = 'status == 200'\nwithin = '200ms'\n";
    let done = run(&Sandbox::new(), &server, load, &["--set", "phases.measure=3s"]).expect(3);
    says(&done, "its credentials may have expired");
}

#[test]
fn a_denied_setup_names_the_header_that_it_lacked() {
    let load = "iterations = 1\nset.who = 'ann'\nheaders.x-user = '{{ who }}'\nsetup.request = 'POST /account'\nrequest = 'GET /account'";
    let done = run(&Sandbox::new(), &shop(DENIALS[0], 9), load, UNHURRIED).expect(6);
    says(
        &done,
        "without the load's header `x-user`, because `who` is not set yet",
    );
}

#[test]
fn a_user_that_stays_turned_away_never_passes() {
    let cases = DENIALS
        .into_iter()
        .flat_map(|denial| ["", LOGIN].map(|login| (denial, login)));
    in_turns(cases, |(denial, login)| {
        let load = format!("iterations = 4\n{login}\nrequest = 'GET /account'");
        let done = run(&Sandbox::new(), &shop(denial, 0), &load, UNHURRIED);
        if denial.1.is_empty() {
            says(&done.expect_of_run(1), &denial.0[..3]);
        } else {
            says(&done.expect_of_run(3), "check `response.url contains '/");
        }
    });
}

#[test]
fn only_a_check_that_tells_pages_apart_accepts_a_redirect() {
    const STATUS: &str = "redirects = 0, check = 'status == 302'";
    const CAPTURE: &str = "capture.word = \"regex('please')\"";
    // The keys of a step that is always redirected, the login, and the exit code.
    let cases = [
        ("check = \"body contains 'sign in'\"", LOGIN, 0),
        ("check = \"response.url contains 'welcome'\"", LOGIN, 0),
        (
            "redirects = 0, check = \"header('location') contains 'welcome'\"",
            LOGIN,
            0,
        ),
        ("check = \"body contains 'your'\"", LOGIN, 1),
        ("check = \"header('content-length') && status == 200\"", "", 3),
        ("redirects = 0", "", 3),
        (STATUS, "", 0),
        (STATUS, LOGIN, 3),
        (CAPTURE, "", 0),
        (CAPTURE, LOGIN, 3),
    ];
    in_turns(cases, |(keys, login, exit)| {
        let sandbox = Sandbox::new();
        let load = format!("iterations = 4\n{login}\nsteps = [{{ request = 'POST /account', {keys} }}]");
        run(&sandbox, &shop_that_states("", DENIALS[2], 0), &load, UNHURRIED).expect_of_run(exit);
        sandbox.tally(&["check", "latest"]).expect(exit);
    });
}

#[test]
fn arrivals_use_every_account() {
    let (sandbox, server) = (Sandbox::new(), shop(DENIALS[0], 100));
    sandbox.write("accounts.csv", "name\na\nb\nc\nd\ne\n");
    let load = format!(
        "rate = '5/s'\niterations = 5\ndata = 'accounts.csv'\n{LOGIN}\nrequest = '/{{{{ row.name }}}}'"
    );
    run(&sandbox, &server, &load, UNHURRIED).expect_of_run(0);
    assert_eq!(targets(&server, "/enter").len(), 5);
}

#[test]
fn a_step_follows_as_many_redirects_as_it_says() {
    for (of_target, of_step) in [(0, 1), (1, 0)] {
        let server = shop(("303 See", "Location: /next?\r\n"), 0);
        let step = format!("{{ request = '/account', redirects = {of_step}, check = 'size >= 0' }}");
        let load = format!(
            "iterations = 1\nsetup = {step}\nsteps = [{step}, {{ request = '/account', check = 'size >= 0' }}]"
        );
        let redirects = format!("target.redirects={of_target}");
        run(
            &Sandbox::new(),
            &server,
            &load,
            &[UNHURRIED, &["--set", &redirects]].concat(),
        )
        .expect_of_run(0);
        assert_eq!(targets(&server, "/next").len(), 2 * of_step + of_target);
    }
}

/// The service forgets the sessions once the load has written, and its sign-in page repeats the path that was asked for.
#[test]
fn a_page_that_a_read_back_is_sent_to_says_nothing_about_the_item() {
    let load = |that: &str| {
        format!(
            "iterations = 3\nsteps = [{{ effect = 'write', request = 'PUT /notes/{{{{ id }}}}', body = '{{{{ id }}}}' }}]\n\
             [[check]]\nname = 'kept'\nwhen = 'after'\nrequest = 'GET /notes/{{{{ id }}}}'\nthat = '{that}'"
        )
    };
    for (that, forgets, code) in [
        ("body == id", true, 3),
        ("body contains id", true, 3),
        ("body == id", false, 0),
    ] {
        let notes = Mutex::new(BTreeMap::new());
        let server = MockServer::on("127.0.0.1:0", move |request| {
            let ((method, target, body), mut notes) = (parts(request), notes.lock().unwrap());
            match notes.get(target) {
                _ if target.starts_with("/welcome") => reply(200, target),
                _ if method == "PUT" => {
                    notes.insert(target.to_owned(), body.to_owned());
                    reply(200, "")
                }
                Some(_) if forgets && !super::rehearsal::is_rehearsed(target) => {
                    response("302 Found", &format!("Location: /welcome?next={target}\r\n"), b"")
                }
                Some(note) => reply(200, note),
                None => reply(404, ""),
            }
        });
        let flags = [UNHURRIED, &["--set", "phases.drain=2s"]].concat();
        let done = run(&Sandbox::new(), &server, &load(that), &flags).expect_of_run(code);
        if forgets {
            says(&done, "sign in with `login`");
        }
    }
}
