//! Tests that requests from a browser or a shell become a load, without their secrets.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use super::mock_server::{MockServer, response};
use super::program::{Sandbox, turn};

/// A browser's recording of a shop at `HOST`.
const RECORDED: &str = r#"{"log": {"version": "1.2", "entries": [
{"request": {"method": "GET", "url": "http://HOST/", "httpVersion": "h2", "headers": [
  {"name": ":path", "value": "/"}, {"name": "accept", "value": "text/html"}, {"name": "cookie", "value": "id=it's"}]},
 "response": {"status": 200, "content": {"text": "{}"}}},
{"request": {"method": "GET", "url": "https://cdn.example/a.js", "headers": []}, "response": {"status": 200}},
{"request": {"method": "POST", "url": "http://HOST/cart", "headers": [
  {"name": "accept", "value": "text/html"}, {"name": "cookie", "value": "id=it's"},
  {"name": "content-type", "value": "application/json"}],
  "postData": {"mimeType": "application/json", "text": "{\"sku\": 7,\n \"tpl\": \"{{x}}\"}"}},
 "response": {"status": 201}}]}}"#;

/// A server that answers only requests with the cookie.
fn shop() -> MockServer {
    MockServer::on("127.0.0.1:0", |request| {
        let known = request.to_lowercase().contains("\r\ncookie: id=it's\r\n");
        response(if known { "200 OK" } else { "401 Unauthorized" }, "", b"{}")
    })
}

/// The recorded requests are sent to the server, whatever the encoding of the file. Secrets are written only to their own
/// file.
#[test]
fn a_recording_is_imported_and_run_without_its_secrets() {
    let _turn = turn();
    let (sandbox, server) = (Sandbox::new(), shop());
    let text = RECORDED.replace("HOST", &server.address.to_string());
    let wide: Vec<u8> = format!("\u{feff}{text}")
        .encode_utf16()
        .flat_map(u16::to_le_bytes)
        .collect();
    std::fs::write(sandbox.path("Shop 1.har"), wide).unwrap();
    let reported = sandbox
        .tally(&[
            "import",
            "Shop 1.har",
            "--for",
            "1s",
            "--out",
            "shop.toml",
            "--secrets",
            "shop.env",
        ])
        .expect(0);
    for part in [
        "COOKIE",
        "the header `cookie`",
        "https://cdn.example (1)",
        ". ./shop.env",
    ] {
        assert!(reported.err.contains(part), "{part}: {}", reported.err);
    }
    let file = std::fs::read_to_string(sandbox.path("shop.toml")).unwrap();
    assert!(
        !file.contains("it's") && file.contains("{{ env.COOKIE }}"),
        "{file}"
    );
    let lines = std::fs::read_to_string(sandbox.path("shop.env")).unwrap();
    assert_eq!(lines, "export COOKIE='id=it'\\''s'\n");
    let mode = std::fs::metadata(sandbox.path("shop.env"))
        .unwrap()
        .permissions()
        .mode();
    assert_eq!(mode & 0o777, 0o600);
    let unset = sandbox.tally(&["run", "shop.toml"]).expect(2);
    assert!(
        unset.err.contains("the environment has no `COOKIE`"),
        "{}",
        unset.err
    );
    let run = sandbox.start_with(&["run", "shop.toml"], &[("COOKIE", Path::new("id=it's"))]);
    run.wait().expect_of_run(0);
    let requested = server.requests();
    let posted = requested
        .iter()
        .find(|request| request.starts_with("POST /cart "))
        .unwrap();
    assert!(
        posted.ends_with("\r\n\r\n{\"sku\": 7,\n \"tpl\": \"{{x}}\"}"),
        "{posted}"
    );
    let recorded = sandbox.files("runs").into_iter().filter(|path| path.is_file());
    for file in recorded {
        let text = std::fs::read(&file).unwrap();
        assert!(
            !String::from_utf8_lossy(&text).contains("id=it's"),
            "{}",
            file.display()
        );
    }
}

/// A curl command becomes a load, also through a pipe; options that cannot be imported are refused with their line.
#[test]
fn a_curl_command_becomes_a_load() {
    let _turn = turn();
    let (sandbox, server) = (Sandbox::new(), shop());
    let command = format!(
        "curl 'http://{}/a?b=1' \\\n  -H 'accept: */*' \\\n  -b \"$SESSION\" --compressed\n",
        server.address
    );
    let file = sandbox.write("request.txt", &command);
    let text = sandbox.tally(&["import", &file, "--for", "1s"]).expect(0).out;
    assert!(
        text.contains("request = \"GET /a?b=1\"") && text.contains("{{ env.SESSION }}"),
        "{text}"
    );
    let experiment = sandbox.write("request.toml", &text);
    let run = sandbox.start_with(&["run", &experiment], &[("SESSION", Path::new("id=it's"))]);
    run.wait().expect_of_run(0);
    assert!(
        server
            .requests()
            .iter()
            .any(|request| request.starts_with("GET /a?b=1 "))
    );
    let file = sandbox.write(
        "form.txt",
        "# upload\ncurl http://127.0.0.1:80/ \\\n  -F 'a=@b'\n",
    );
    let reported = sandbox.tally(&["import", &file]).expect(2);
    assert!(
        reported
            .err
            .contains("form.txt: line 3: `--form` is not taken over"),
        "{}",
        reported.err
    );
    for flags in [["--minutes", "5"], ["--host", "other"]] {
        let reported = sandbox.tally(&["import", &experiment.replace(".toml", ".txt"), flags[0], flags[1]]);
        assert_eq!(reported.code, 2, "{flags:?}: {}", reported.err);
    }
}

/// A site that shows the form again after a wrong password returns no error status.
#[test]
fn an_imported_login_passes_only_with_the_right_password() {
    let _turn = turn();
    let sandbox = Sandbox::new();
    let server = MockServer::on("127.0.0.1:0", |request| {
        if request.ends_with("password=open-sesame") {
            response("303 See Other", "Location: /orders\r\n", b"")
        } else {
            response("200 OK", "", b"")
        }
    });
    let login = r#"{"request": {"method": "POST", "url": "http://HOST/login", "postData":
        {"mimeType": "application/x-www-form-urlencoded", "text": "password=open-sesame"}}, "response": {"status": 303}}"#;
    let orders =
        r#"{"request": {"method": "GET", "url": "http://HOST/orders"}, "response": {"status": 200}}"#;
    let both = format!("{login}, {orders}");
    for (entries, password, code) in [
        (&*both, "open-sesame", 0),
        (&*both, "misspelled", 1),
        (login, "misspelled", 1),
    ] {
        let text =
            format!(r#"{{"log": {{"entries": [{entries}]}}}}"#).replace("HOST", &server.address.to_string());
        let text = sandbox
            .tally(&["import", &sandbox.write("a.har", &text), "--for", "1s"])
            .expect(0)
            .out;
        let run = sandbox.start_with(
            &["run", &sandbox.write("a.toml", &text)],
            &[("PASSWORD", Path::new(password))],
        );
        run.wait().expect_of_run(code);
    }
}

#[test]
fn a_damaged_recording_is_not_taken_for_a_trace() {
    let sandbox = Sandbox::new();
    for (name, text, expected) in [
        ("a.har", "", "is empty"),
        ("a.har", "<html>Sign in</html>", "not a valid HAR file"),
        ("a.har.zip", "PK\x03\x04", "ZIP archive"),
        ("a.json", "{\"entries\": []}", "missing field `log`"),
        ("a.txt", "{\n  \"lo", "ends too early"),
    ] {
        let err = sandbox
            .tally(&["import", &sandbox.write(name, text)])
            .expect(2)
            .err;
        let without_list_of_formats = err.replace("curl commands and traces", "");
        assert!(
            err.contains(expected) && !without_list_of_formats.contains("trace"),
            "{err}"
        );
    }
}
