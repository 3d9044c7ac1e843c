//! Steps that go to another server than the target.

use super::flow::{UNHURRIED, says};
use super::mock_server::{MockServer, response};
use super::program::Sandbox;
use super::scenarios::{line, run, targets};

/// A server that sets the cookie `from`, and responds with its name.
fn named(name: &'static str) -> MockServer {
    MockServer::on("127.0.0.1:0", move |_| {
        response(
            "200 OK",
            &format!("Set-Cookie: from={name}; Path=/\r\n"),
            name.as_bytes(),
        )
    })
}

#[test]
fn another_origin_gets_neither_the_headers_nor_the_cookies_of_the_target() {
    for flags in [["--set", "target.connections=1"], ["--agents", "2"]] {
        let (target, other) = (named("target"), named("other"));
        let load = format!(
            "iterations = 2\nheaders.x-load = 'private'\nsteps = [{{ request = 'GET http://{}/a' }}, \
 {{ request = 'POST http://{}/b', headers.x-own = 'yes', capture.who = 'body' }}, {{ request = '/c/{{{{ who }}}}' }}]",
            target.address, other.address
        );
        let flags = [UNHURRIED, &flags, &["--set", "target.headers.x-target=private"]].concat();
        run(&Sandbox::new(), &target, &load, &flags).expect_of_run(0);
        assert_eq!(targets(&target, "/"), ["/", "/a", "/c/other", "/a", "/c/other"]);
        for request in &target.requests()[2..] {
            assert_eq!(
                (line(request, "Cookie: "), request.matches("private").count()),
                ("from=target", 2)
            );
        }
        let seen = other.requests();
        assert_eq!(
            seen.iter()
                .map(|request| line(request, "Cookie: "))
                .collect::<Vec<_>>(),
            ["", "from=other"]
        );
        assert_eq!(
            [line(&seen[1], "Host: "), line(&seen[1], "x-own: ")],
            [&other.address.to_string(), "yes"]
        );
        assert!(!seen.concat().contains("private"));
    }
}

#[test]
fn another_origin_must_be_allowed_like_the_target() {
    let (target, other) = (named("target"), named("other"));
    // To Tally this spelling of 127.0.0.1 is a host name, which may be any machine's.
    let load = format!(
        "iterations = 1\nrequest = 'http://127.1:{}/b'",
        other.address.port()
    );
    says(
        &run(&Sandbox::new(), &target, &load, UNHURRIED).expect(2),
        "`127.1` is not this machine",
    );
    assert!(target.requests().is_empty() && other.requests().is_empty());
    run(
        &Sandbox::new(),
        &target,
        &format!("{load}\n[safety]\nhosts = ['127.1']"),
        UNHURRIED,
    )
    .expect_of_run(0);
    assert_eq!(targets(&other, "/"), ["/b"]);
}
