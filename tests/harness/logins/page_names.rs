//! The name of the sign-in page changes no verdict, and no other page is taken for it.

use std::sync::Mutex;

use tally_request::Random;

use super::{
    LOGIN, MockServer, Sandbox, UNHURRIED, in_turns, parts, reply, response, run, says, shop, targets,
};

const PAGES: [&str; 3] = ["Location: /login?\r\n", "Location: /auth?\r\n", "Location: /\r\n"];
const READ: &str = "request = '/account'";
const CHECKED: &str = "request = '/account'\ncheck = \"body contains 'your'\"";
const PARALLEL: &str = "steps = [{ parallel = true, steps = [{ request = '/a' }, { request = '/b' }] }]";
const READ_BACK: &str = "steps = [{ request = 'POST /notes/{{ id }}', body = '{{ id }}', effect = 'write' }]\n\
                         [[check]]\nname = 'kept'\nwhen = 'after'\nrequest = 'GET /notes/{{ id }}'\nthat = 'body == id'";

fn assert_logins_are_renewed((page, steps, redirects): (&'static str, &str, u8)) {
    let redirects = format!("target.redirects={redirects}");
    let flags = [UNHURRIED, &["--set", &redirects]].concat();
    let load = format!("iterations = 12\n{LOGIN}\n{steps}");
    let done = run(&Sandbox::new(), &shop(("303 See", page), 8), &load, &flags).expect_of_run(0);
    let expired = if steps == PARALLEL { 4 } else { 1 };
    says(&done, &format!("without {expired} expired sessions"));
}

#[test]
fn a_sign_in_page_is_found_by_observation() {
    in_turns(
        [(PAGES[1], READ, 1), (PAGES[1], READ_BACK, 0)],
        assert_logins_are_renewed,
    );
}

#[test]
#[ignore = "long: run with --ignored"]
fn renaming_the_sign_in_page_changes_no_verdict() {
    let loads = [(READ, 0), (CHECKED, 1), (PARALLEL, 1), (READ_BACK, 1)];
    let cases = PAGES
        .into_iter()
        .flat_map(|page| loads.map(|(steps, redirects)| (page, steps, redirects)));
    in_turns(cases, assert_logins_are_renewed);

    // The broken twin turns one request with a valid login away.
    in_turns(PAGES, |page| {
        let server = redirecting(move |number, has_login| (number == 4 || !has_login).then_some(page));
        let load = format!("iterations = 12\n{LOGIN}\n{READ}");
        says(
            &run(&Sandbox::new(), &server, &load, UNHURRIED).expect_of_run(1),
            "SIGN_IN",
        );
    });
}

#[test]
fn a_sign_in_page_with_an_id_for_each_visit_is_found() {
    const VISITS: [&str; 2] = ["Location: /door/a1\r\n", "Location: /door/b2\r\n"];
    let server =
        redirecting(|number, has_login| (number == 4 || !has_login).then_some(VISITS[number as usize % 2]));
    let load = format!("iterations = 12\n{LOGIN}\n{READ}");
    says(
        &run(&Sandbox::new(), &server, &load, UNHURRIED).expect_of_run(1),
        "SIGN_IN",
    );
}

/// A site that redirects `/account` as `location` says, given the number of the request and whether it has a login.
fn redirecting(location: impl Fn(u64, bool) -> Option<&'static str> + Send + Sync + 'static) -> MockServer {
    let requests = Mutex::new(0);
    MockServer::on("127.0.0.1:0", move |request| match parts(request).1 {
        "/enter" => response("200 OK", "Set-Cookie: session=1; Path=/\r\n", b""),
        "/account" => {
            let mut number = requests.lock().unwrap();
            *number += 1;
            location(*number, request.contains("session=1"))
                .map_or_else(|| reply(200, ""), |header| response("303 See", header, b""))
        }
        _ => reply(200, ""),
    })
}

type Site = fn(u64, bool) -> Option<&'static str>;
const OTHER: &str = "Location: /other\r\n";

#[test]
fn an_ordinary_redirect_is_not_taken_for_the_sign_in_page() {
    const SAYS_WHERE: &str = "check = \"response.url contains '/'\"";
    // Each with the check that it needs, and the most logins that it may cost.
    let sites: [(Site, &str, usize); 6] = [
        // The page has moved.
        (|_, _| Some(OTHER), SAYS_WHERE, 1),
        (|_, _| Some("Location: /v2/account/\r\n"), "", 1),
        // It is sold out for everyone, from some time on or for a while.
        (|number, _| (number > 3).then_some(OTHER), SAYS_WHERE, 4),
        (|number, _| (4..6).contains(&number).then_some(OTHER), "", 2),
        // Half of the requests get another variant.
        (
            |number, _| (Random::new(1, number).up_to(1) == 0).then_some(OTHER),
            "",
            4,
        ),
        // Only users get there.
        (
            |number, has_login| {
                if has_login {
                    (number > 3).then_some(OTHER)
                } else {
                    Some(PAGES[1])
                }
            },
            "",
            1,
        ),
    ];
    in_turns(sites, |(site, check, max_logins)| {
        let server = redirecting(site);
        let load =
            format!("iterations = 12\n{LOGIN}\n{READ}\n{check}\n[[expect]]\nthat = 'success_rate == 100%'");
        run(&Sandbox::new(), &server, &load, UNHURRIED).expect_of_run(0);
        assert!(targets(&server, "/enter").len() <= max_logins);
    });
}

#[test]
fn a_site_that_turns_even_new_logins_away_does_not_pass_whatever_its_page_is_called() {
    // From the first request on, or from a later one; with redirects followed or not.
    let cases = PAGES.into_iter().flat_map(|page| [(page, 0, 1), (page, 3, 0)]);
    in_turns(cases, |(page, served, redirects)| {
        let server = redirecting(move |number, has_login| (number > served || !has_login).then_some(page));
        let redirects = format!("target.redirects={redirects}");
        let flags = [UNHURRIED, &["--set", &redirects]].concat();
        let load = format!("iterations = 8\n{LOGIN}\n{READ}");
        let done = run(&Sandbox::new(), &server, &load, &flags);
        if page == PAGES[0] {
            says(&done.expect_of_run(1), "SIGN_IN");
        } else {
            says(&done.expect_of_run(3), "as are visitors and new logins");
        }
    });
}

#[test]
fn a_permanent_redirect_and_one_that_needs_a_token_lead_to_no_sign_in_page() {
    in_turns(["/moved", "/me"], |path| {
        let server = MockServer::on("127.0.0.1:0", |request| match parts(request).1 {
            "/enter" => reply(200, r#"{"token": "t0ken-of-the-user"}"#),
            "/moved" => response("301 Moved", OTHER, b""),
            "/me" if request.contains("t0ken-of-the-user") => response("302 Found", OTHER, b""),
            "/me" => reply(401, ""),
            _ => reply(200, ""),
        });
        let load = format!(
            "iterations = 4\n{LOGIN}\nlogin.capture.token = \"json('$.token')\"\n\
             steps = [{{ request = '{path}', headers.authorization = 'Bearer {{{{ token }}}}' }}]"
        );
        run(&Sandbox::new(), &server, &load, UNHURRIED).expect_of_run(0);
    });
}

/// Otherwise the users would be busy with that while the service works again, and its downtime would seem longer.
#[test]
fn with_faults_the_sign_in_page_is_found_before_a_user_is_turned_away() {
    let server = redirecting(|_, has_login| (!has_login).then_some(PAGES[1]));
    let fault = "[[fault]]\nname = 'lag'\nkind = 'slow'\ndelay = '1ms'\nat = '0s'\nfor = '500ms'";
    let load = format!("users = 2\nthink = '50ms'\n{LOGIN}\n{READ}\n{fault}");
    run(&Sandbox::new(), &server, &load, &[]).expect_of_run(0);
    // One visitor's request, and eight that confirm it.
    assert_eq!(targets(&server, "/auth").len(), 9);
    assert_eq!(targets(&server, "/enter").len(), 2);
}
