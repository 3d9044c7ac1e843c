//! Tests that an OpenAPI description leads to the right verdict, and harms nothing on the way.

use std::path::Path;

use super::mock_server::{MockServer, response};
use super::program::{Done, Sandbox, installed, service_turn};

const DESCRIPTION: &str = r#"
openapi: 3.0.3
servers: [{url: "https://boards.example/v1"}]
security: [{token: []}]
paths:
  /boards:
    post: &write
      requestBody: &item {content: {application/json: {schema: {$ref: "item.yaml"}}}}
      responses: {201: *item}
    delete: {}
  /boards/{id}: &single
    get: {responses: {200: *item}}
    put: *write
    delete: {}
  /boards/{board}/cards: {post: *write}
  /boards/{board}/cards/{id}: *single
components:
  securitySchemes: {token: {type: http, scheme: bearer}}
"#;

const ITEM: &str = r#"
required: [title, style]
properties:
  id: {type: integer, readOnly: true}
  title: {type: string}
  style: {type: string, example: "{{ env.API_TOKEN }} \"a\"\n"}
"#;

/// Logs each change before it responds, except that `lossy` forgets the updates. `misleading` returns the id of the board
/// that was there before, and `strict` has a rule for updates that the description lacks.
const SERVER: &str = r#"
import json, sys, threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

port, flaw = int(sys.argv[1]), sys.argv[2]
log = open(flaw + ".log", "a+", buffering=1)
log.seek(0)
items = {"/v1/boards/1": {"id": 1, "title": "old"}, **dict(map(json.loads, log))}
lock = threading.Lock()

class Boards(BaseHTTPRequestHandler):
    def serve(self):
        item = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "null")
        path, method = self.path, self.command
        if self.headers["Authorization"] != "Bearer open-sesame":
            return 401, None
        if item and item["style"] != '{{ env.API_TOKEN }} "a"\n':
            return 422, None
        if (flaw, method) == ("strict", "PUT"):
            return 400, "a title is for ever, " + self.headers["Authorization"]
        if method == "POST":
            item["id"] = len(items) + 1
            path += f"/{item['id']}"
        elif method == "GET" or not items.get(path):
            return 200 if items.get(path) else 404, items.get(path)
        items[path] = item
        if (flaw, method) != ("lossy", "PUT"):
            print(json.dumps([path, item]), file=log)
        return 200, {"id": 1} if flaw == "misleading" else item

    def respond(self):
        with lock:
            status, item = self.serve()
        body = json.dumps(item).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_POST = do_PUT = do_DELETE = respond

ThreadingHTTPServer(("127.0.0.1", port), Boards).serve_forever()
"#;

/// Imports the description for the server with this flaw, and runs the result with `flags`.
fn run(sandbox: &Sandbox, flaw: &str, flags: &[&str]) -> Done {
    sandbox.write("boards.yaml", DESCRIPTION);
    sandbox.write("item.yaml", ITEM);
    sandbox.write("server.py", SERVER);
    let command = ["--", "python3", "server.py", "{{ port }}", flaw];
    let import = ["import", "boards.yaml", "--for", "3s", "--out", "boards.toml"];
    let said = sandbox.tally(&[&import[..], &command].concat()).expect(0).err;
    for part in [
        "reads back: board, card",
        "left out DELETE /boards: may change",
        "API_TOKEN",
    ] {
        assert!(said.contains(part), "{part}: {said}");
    }
    let token = [("API_TOKEN", Path::new("open-sesame"))];
    let done = sandbox
        .start_with(&[&["run", "boards.toml"], flags].concat(), &token)
        .wait();
    let changes = std::fs::read_to_string(sandbox.path(&format!("{flaw}.log"))).unwrap();
    let touches_old_board = changes.contains("/boards/1\"") || changes.contains("/boards/1/");
    assert!(!changes.is_empty() && !touches_old_board, "{changes}");
    done
}

#[test]
fn a_description_and_a_command_tell_a_durable_service_from_its_lossy_twin() {
    if !installed(&["python3"]) {
        return;
    }
    let _turn = service_turn();
    let sandbox = Sandbox::new();
    let passed = run(&sandbox, "none", &[]).expect_of_run(0);
    assert!(passed.out.contains("read back"), "{}", passed.out);
    // A miss counts as a loss after the drain phase.
    let caught = run(&sandbox, "lossy", &["--set", "phases.drain=1s"]).expect(4);
    assert!(caught.out.contains(" lost"), "{}", caught.out);
}

#[test]
fn a_wrong_key_fails_a_step_and_changes_no_other_item() {
    if !installed(&["python3"]) {
        return;
    }
    let shown = run(&Sandbox::new(), "misleading", &["--once"]).expect(1).out;
    assert!(
        shown.contains("board.read-board") && !shown.contains("PUT "),
        "{shown}"
    );
}

#[test]
fn steps_that_never_work_are_all_named_and_accuse_nobody() {
    if !installed(&["python3"]) {
        return;
    }
    let sandbox = Sandbox::new();
    let said = |flaw: &str| {
        let done = run(&sandbox, flaw, &[]).expect(3);
        (done.out + &done.err)
            .split_whitespace()
            .collect::<Vec<_>>()
            .join(" ")
    };
    let strict = said("strict");
    for part in [
        "`board.update-board`: PUT",
        "`card.update-card`: PUT",
        "400 \"a title is for ever",
    ] {
        assert!(strict.contains(part), "{part}: {strict}");
    }
    assert!(!strict.contains("open-sesame"), "{strict}");
    let misleading = said("misleading");
    assert!(misleading.contains("`board.read-board`: GET"), "{misleading}");
}

#[test]
fn a_read_that_never_works_fails_only_a_load_that_is_not_inferred() {
    let sandbox = Sandbox::new();
    let server = MockServer::on("127.0.0.1:0", |request| match request.split(' ').nth(1) {
        Some("/off") => response("501 Not Implemented", "", b""),
        _ => response("200 OK", "", b"{}"),
    });
    sandbox.write(
        "api.yaml",
        "openapi: 3.1.0\npaths: {/off: {get: {}}, /on: {get: {}}}",
    );
    let url = format!("http://{}", server.address);
    let import = [
        "import", "api.yaml", "--for", "1s", "--url", &url, "--out", "api.toml",
    ];
    sandbox.tally(&import).expect(0);
    let done = sandbox.tally(&["run", "api.toml"]).expect(3);
    let said = done.out + &done.err;
    assert!(
        said.contains("reads.get-off") && !said.contains("reads.get-on"),
        "{said}"
    );
    let stated = std::fs::read_to_string(sandbox.path("api.toml")).unwrap();
    sandbox.write("api.toml", &stated.replace("inferred = true", ""));
    sandbox.tally(&["run", "api.toml"]).expect_of_run(1);
}

#[test]
fn a_description_is_downloaded_only_from_a_host_that_may_be_loaded() {
    let sandbox = Sandbox::new();
    let server = MockServer::on("127.0.0.1:0", |request| match request.split(' ').nth(1) {
        Some("/api.yaml") => response(
            "200 OK",
            "",
            DESCRIPTION.replace("item.yaml", "#/Item").as_bytes(),
        ),
        Some("/docs") => response("200 OK", "", b"<html>"),
        _ => response("302 Found", "Location: /api.yaml\r\n", b""),
    });
    let origin = format!("http://{}", server.address);
    let imported = sandbox
        .tally(&["import", &format!("{origin}/api.yaml"), "--json"])
        .expect(0)
        .json();
    assert!(
        imported["experiment"]
            .as_str()
            .unwrap()
            .contains(&format!("url = \"{origin}\""))
    );
    assert_eq!(
        imported["left_out"][0]["reason"],
        "`$ref: #/Item` points to nothing"
    );
    for (url, expected) in [
        (format!("{origin}/docs"), "no OpenAPI description"),
        (format!("{origin}/moved"), "the status is 302"),
        (
            "http://boards.invalid/api.yaml".to_owned(),
            "--allow-host boards.invalid",
        ),
    ] {
        let said = sandbox.tally(&["import", &url]).expect(2).err;
        assert!(said.contains(expected), "{said}");
    }
    assert_eq!(server.requests().len(), 3);
}

#[test]
fn a_link_does_not_lead_out_of_the_folder_and_a_secret_not_into_the_file() {
    let sandbox = Sandbox::new();
    std::fs::create_dir(sandbox.path("api")).unwrap();
    sandbox.write("item.yaml", ITEM);
    sandbox.write("api/boards.yaml", DESCRIPTION);
    std::os::unix::fs::symlink("../item.yaml", sandbox.path("api/item.yaml")).unwrap();
    let said = sandbox.tally(&["import", "api/boards.yaml"]).expect(0).err;
    assert!(
        said.contains("`$ref: item.yaml` is outside the description's folder"),
        "{said}"
    );

    let said = sandbox
        .tally(&[
            "import",
            "api/boards.yaml",
            "-H",
            "Authorization: Bearer open-sesame",
        ])
        .expect(2)
        .err;
    assert!(
        said.contains("{{ env.TOKEN }}") && !said.contains("open-sesame"),
        "{said}"
    );

    sandbox.write("request.txt", "curl http://127.0.0.1:8080/");
    for line in [
        ["api/boards.yaml", "--host=a"],
        ["api/boards.yaml", "--minutes=1"],
        ["request.txt", "--only=a"],
    ] {
        let said = sandbox.tally(&["import", line[0], line[1]]).expect(2).err;
        assert!(said.contains("leave them out"), "{said}");
    }
}
