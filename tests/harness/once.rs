//! `tally run --once`.

use super::flow::says;
use super::mock_server::{MockServer, response};
use super::program::Sandbox;
use super::scenarios::{parts, reply, run, targets};

fn server() -> MockServer {
    MockServer::on("127.0.0.1:0", |request| match parts(request).1 {
        "/token" => response(
            "200 OK",
            "Set-Cookie: sid=hush1; Path=/\r\n",
            br#"{"key": "hush-hush-key", "spare": "hush0123456789abcdef", "refresh_token": "hush2"}"#,
        ),
        "/old" => response("302 Found", "Location: /item\r\n", b""),
        "/item" => reply(200, "{\"id\": 7, \"for\": \"hush-hush-key\"}"),
        _ => reply(422, "postcode is required\u{1b}[2J"),
    })
}

const LOAD: &str = r#"users = 50
data = "users.csv"
headers.authorization = "Bearer {{ key }}"
login = { request = "POST /token", form.password = "{{ row.password }}", capture.key = "json('$.key')" }
steps = [
  { name = "Read item", request = "/old", check = "status == 200 && json('$.id')", capture.item = "json('$.id')" },
  { if = "item == 8", request = "POST /order" },
]
[[fault]]
name = "never"
kind = "slow"
delay = "1s"
at = "0s"
for = "500ms"
[[expect]]
that = "answered > 1000""#;

#[test]
fn once_prints_one_iteration_without_secrets() {
    let (sandbox, server) = (Sandbox::new(), server());
    sandbox.write("users.csv", "password\nhush3\n");
    let done = run(&sandbox, &server, LOAD, &["--once"]).expect(0);
    assert_eq!(targets(&server, "/"), ["/", "/token", "/old", "/item"]);
    for text in [
        "shop.Read item",
        "> GET /old",
        "< 302",
        "> GET /item",
        "Bearer ***",
        "sid=***",
        "< {\"id\": 7",
        "status == 200",
        "capture item = 7",
        "if item == 8: false",
    ] {
        says(&done, text);
    }
    let json = run(&sandbox, &server, LOAD, &["--once", "--json"]).expect(0);
    assert_eq!(json.json()["trace"][1]["captures"][0][1], "7");
    let all = [done.out, done.err, json.out, json.err].concat();
    assert!(!all.contains("hush"), "{all}");
    assert_eq!(std::fs::read_dir(sandbox.path("runs")).unwrap().count(), 0);
}

#[test]
fn once_shows_the_reason_of_the_server() {
    for (load, code) in [
        ("request = '/order'", 1),
        ("steps = [{ request = '/item' }, { request = '/order' }]", 1),
        ("setup.request = '/order'\nrequest = '/item'", 6),
    ] {
        let done = run(
            &Sandbox::new(),
            &server(),
            &format!("rate = '9/s'\n{load}"),
            &["--once"],
        )
        .expect(code);
        says(&done, "< postcode is required");
        assert!(!done.out.contains('\u{1b}'));
    }
}
