//! Tests the files that requests are made from: tables, bodies and targets, with their limits and their share of the fingerprint.

use super::mock_server::{MockServer, response};
use super::program::{Sandbox, service_turn};

/// An experiment whose load has these keys.
fn experiment(url: &str, keys: &str) -> String {
    format!(
        "version = 1\nname = 'inputs'\nphases = {{ measure = '1s' }}\ntarget = {{ url = '{url}' }}\n\
         [[load]]\nname = 'a'\npattern = 'constant'\nrate = '5/s'\n{keys}\n"
    )
}

/// Values from JSON Lines reach the server with their types and digits, also in a body too large for an experiment file.
#[test]
#[ignore = "long: run with --ignored"]
fn a_large_body_has_the_values_of_its_row() {
    let _turn = service_turn();
    let sandbox = Sandbox::new();
    let server = MockServer::on("127.0.0.1:0", |_| response("200 OK", "", b""));
    let row = r#"{"zip": "12345", "gone": null, "tags": ["x"], "v": 94.95886283158103}"#;
    sandbox.write("rows.jsonl", row);
    let template =
        r#"{"zip": {{ row.zip }}, "gone": {{ row.gone }}, "tags": {{ row.tags }}, "v": {{ row.v }}}"#;
    let padding = " ".repeat(3 << 20);
    sandbox.write("body.json", &format!("{template}{padding}"));
    let url = format!("http://{}/", server.address);
    let words = [
        "load",
        &url,
        "--rate",
        "2/s",
        "--for",
        "1s",
        "--data",
        "rows.jsonl",
        "-d",
        "@body.json",
    ];
    sandbox.tally(&words).expect_of_run(0);
    let posts: Vec<String> = server
        .requests()
        .into_iter()
        .filter(|request| request.starts_with("POST"))
        .collect();
    assert_eq!(posts.len(), 2);
    assert!(
        posts[0].ends_with(&format!("\r\n\r\n{row}{padding}")),
        "{}",
        posts[0].trim_end()
    );
}

/// The fingerprint follows what the files say, not where they are or how they were saved.
#[test]
fn the_fingerprint_covers_the_contents_of_files() {
    let sandbox = Sandbox::new();
    let fingerprint = |keys: &str, name: &str, content: &str| {
        sandbox.write(name, content);
        let file = sandbox.write(
            "e.toml",
            &experiment("http://127.0.0.1:1", &format!("{keys} = '{name}'")),
        );
        let out = sandbox.tally(&["explain", &file]).expect(0).out;
        out.split_once(", plan ").unwrap().1[..32].to_owned()
    };
    for (keys, one, same, other) in [
        (
            "request = 'GET /{{ row.p }}'\ndata",
            "p,q\na,1\n",
            "\u{feff}Q;P;\r\n1;a;\r\n",
            "p,q\nb,1\n",
        ),
        ("request = 'PUT /'\nbody_file", "\0a", "\0a", "\0b"),
        ("targets", "GET /a\n", "# a comment\r\nGET /a", "GET /b\n"),
    ] {
        let first = fingerprint(keys, "one", one);
        assert_eq!(first, fingerprint(keys, "same", same), "{keys}");
        assert_ne!(first, fingerprint(keys, "one", other), "{keys}");
    }
}

/// A checkout with Windows line ends sends the same bodies.
#[test]
fn line_ends_of_the_experiment_do_not_change_a_body() {
    let sandbox = Sandbox::new();
    let text = experiment(
        "http://127.0.0.1:1",
        "request = 'PUT /'\nbody = \"\"\"\na\nb\"\"\"",
    );
    let explain = |text: &str| {
        sandbox
            .tally(&["explain", &sandbox.write("e.toml", text)])
            .expect(0)
            .out
    };
    assert_eq!(explain(&text.replace('\n', "\r\n")), explain(&text));
}

/// Endless and oversized input is refused with its limit, before anything is sent.
#[test]
#[ignore = "long: run with --ignored"]
fn every_input_has_a_limit() {
    let sandbox = Sandbox::new();
    let server = MockServer::on("127.0.0.1:0", |_| response("200 OK", "", b""));
    let url = format!("http://{}/", server.address);
    // Sparse: it takes no space.
    let huge = sandbox.write(
        "huge",
        &format!("{{\"log\": {{\"entries\": [{}", " ".repeat(1 << 16)),
    );
    let file = std::fs::File::options().write(true).open(sandbox.path("huge"));
    file.unwrap().set_len(3 << 30).unwrap();
    let blanks = sandbox.write("blanks", &" ".repeat(17 << 20));
    let curl = sandbox.write("curl.txt", &format!("curl {url} -d @/dev/zero"));
    let targets = sandbox.write("targets.txt", "POST /\n@/dev/zero\n");
    let rows = sandbox.write("rows.json", &format!("[{}0]", "0,".repeat(200_000)));
    sandbox.write("body", &"{{ n }}".repeat(10_000));
    let requests = format!(
        "requests = [{}]",
        "{ request = 'PUT /', body_file = 'body' },".repeat(110)
    );
    let repeated = sandbox.write("repeated.toml", &experiment(&url, &requests));
    for (words, expected) in [
        (&["validate", "/dev/zero"][..], "not text"),
        (&["validate", &repeated], "1011000 headers and placeholders"),
        (&["hpa-cases", &rows], "200000 rows"),
        (&["verify", &huge], "256 MiB"),
        (&["validate", &blanks], "1 MiB"),
        (&["hpa-cases", &blanks], "16 MiB"),
        (&["import", &huge], "1 GiB"),
        (&["import", &curl], "1 MiB"),
        (&["load", &url, "-d", "@/dev/zero"], "64 MiB"),
        (&["load", &url, "--targets", &huge], "256 MiB"),
        (&["load", &url, "--targets", &targets], "64 MiB"),
        (&["load", &url, "--targets", "/dev/zero"], "not a regular file"),
        (&["load", &url, "--data", &huge], "1 GiB"),
        (&["load", &url, "--data", "name=ann"], "-d '...'"),
    ] {
        let done = sandbox.tally(words).expect(2);
        assert!(done.err.contains(expected), "{words:?}: {}", done.err);
    }
    assert_eq!(server.requests(), [""; 0]);
}

/// A misspelt program name is an error; any other name gets a spare port, and `validate` says so.
#[test]
fn a_misspelt_port_is_not_a_spare_port() {
    let sandbox = Sandbox::new();
    let validate = |name: &str| {
        let text = experiment(
            "",
            "request = 'GET /'\n[[program]]\nname = 'redis'\ncommand = ['true', '{{ port }}']",
        );
        let command = format!("command = ['true', '{{{{ port }}}}', '{{{{ port.{name} }}}}']");
        sandbox.tally(&[
            "validate",
            &sandbox.write("e.toml", &text.replace("url = ''", &command)),
        ])
    };
    assert!(validate("reddis").expect(2).err.contains("`port.redis`"));
    assert!(!validate("redis").expect(0).err.contains("spare"));
    for name in ["peer", "redis2"] {
        assert!(validate(name).expect(0).err.contains("spare port"), "{name}");
    }
}

/// A closed load ends with its last row, in every form, and the run does not pass for a full one.
#[test]
fn no_row_of_a_queue_is_used_twice() {
    let _turn = service_turn();
    let forms = [
        "request = '/plain/{{ row.code }}'",
        "think = '1ms..2ms'\nrequests = [{ request = '/mix/{{ row.code }}' }, { request = 'PUT /mix/{{ row.code }}' }]",
        "steps = [{ request = '/first/{{ row.code }}' }, { request = '/second/{{ row.code }}' }]",
    ];
    for flags in [&[][..], &["--agents", "2"]] {
        let sandbox = Sandbox::new();
        let server = MockServer::on("127.0.0.1:0", |_| response("200 OK", "", b""));
        sandbox.write("codes.csv", "code\na\nb\nc\nd\ne\n");
        let mut text = format!(
            "version = 1\nname = 'rows'\nphases.measure = '2s'\ntarget.url = 'http://{}'\n",
            server.address
        );
        for (index, form) in forms.iter().enumerate() {
            text += &format!(
                "[[load]]\nname = 'load-{index}'\nusers = 3\ndata = 'codes.csv'\nrows = 'queue'\n{form}\n"
            );
        }
        let done = sandbox
            .tally(&[&["run", &sandbox.write("rows.toml", &text)], flags].concat())
            .expect(3);
        assert!(done.out.contains("used up its rows"), "{}", done.out);
        let requests = server.requests();
        let targets = requests.iter().filter_map(|request| request.split(' ').nth(1));
        let mut targets: Vec<&str> = targets.filter(|target| *target != "/").collect();
        targets.sort_unstable();
        let expected = ["first", "mix", "plain", "second"]
            .map(|form| ["a", "b", "c", "d", "e"].map(|code| format!("/{form}/{code}")));
        assert_eq!(targets, expected.concat(), "{flags:?}");
    }
}

/// Runs `keys` once for each of two rows, and returns the requests that arrived after the probe.
fn sent_twice(sandbox: &Sandbox, keys: &str) -> Vec<String> {
    let server = MockServer::on("127.0.0.1:0", |_| response("200 OK", "", b""));
    let keys = format!("users = 1\niterations = 2\n{keys}");
    super::scenarios::run(sandbox, &server, &keys, super::flow::UNHURRIED).expect_of_run(0);

    let mut requests = server.requests();
    requests.retain(|request| request.starts_with("POST"));
    requests
}

#[test]
fn a_row_chooses_the_path_and_the_file_also_when_the_run_is_repeated() {
    let sandbox = Sandbox::new();
    sandbox.write("rows.csv", "path,file\n/a/1?q=x,one.json\n/b,two.txt\n");
    sandbox.write("one.json", "[1]");
    sandbox.write("two.txt", "{{ two }}");
    let keys = "data = 'rows.csv'\nrequest = 'POST {{ row.path }}'\n";

    let sent = sent_twice(&sandbox, &format!("{keys}body_file = '{{{{ row.file }}}}'"));
    let sent: Vec<_> = sent
        .iter()
        .map(|request| super::scenarios::parts(request))
        .collect();
    assert_eq!(sent, [("POST", "/a/1?q=x", "[1]"), ("POST", "/b", "{{ two }}")]);

    let sent = sent_twice(
        &sandbox,
        &format!("{keys}multipart = [{{ name = 'f', file = '{{{{ row.file }}}}' }}]"),
    );
    assert!(sent[0].contains("filename=\"one.json\"\r\nContent-Type: application/json\r\n\r\n[1]\r\n"));
    assert!(sent[1].contains("filename=\"two.txt\"\r\nContent-Type: text/plain\r\n\r\n{{ two }}\r\n"));
    let stored = sandbox.path("runs/latest/experiment.toml").display().to_string();
    sandbox.tally(&["validate", &stored]).expect(0);
}

#[test]
fn a_column_with_unquoted_commas_is_read_if_the_load_names_it() {
    let sandbox = Sandbox::new();
    sandbox.write("names.csv", "name\nSmith, John\nDoe, Jane\n");
    let sent = sent_twice(
        &sandbox,
        "data = 'names.csv'\nrequest = 'POST /'\nbody = '{{ row.name }}'",
    );
    assert!(
        sent[0].ends_with("\nSmith, John") && sent[1].ends_with("\nDoe, Jane"),
        "{sent:?}"
    );
}

#[test]
fn what_cannot_be_sent_is_refused_with_its_remedy() {
    let sandbox = Sandbox::new();
    sandbox.write("names.csv", "name\nSmith, John\nDoe, Jane\n");
    sandbox.write("paths.csv", "path\n/a\nb\n");
    let local = "http://127.0.0.1:1";
    for (url, keys, expected) in [
        (
            local,
            "data = 'names.csv'\nrequest = 'GET /{{ row }}'",
            "{{ row.name }}",
        ),
        (
            local,
            "data = 'paths.csv'\nrequest = 'GET {{ row.path }}'",
            "with row 2",
        ),
        (
            local,
            "data = 'paths.csv'\nsteps = [{ request = 'GET {{ row.path }}' }]",
            "with row 2",
        ),
        (
            local,
            "request = 'POST /'\nbody_file = '{{ n }}.json'",
            "{{ row.file }}",
        ),
        ("http://127.0.0.1:{{ port.app }}", "request = 'GET /'", "`program"),
    ] {
        let file = sandbox.write("case.toml", &experiment(url, keys));
        super::flow::says(&sandbox.tally(&["validate", &file]).expect(2), expected);
    }
}

#[test]
fn the_probe_finds_a_health_check_on_either_side_of_the_base_path() {
    for (health, code) in [("/health", 0), ("/v2/health", 0), ("/other", 6)] {
        let server = MockServer::on("127.0.0.1:0", move |request| {
            let is_known = [health, "/v2/items"].contains(&super::scenarios::parts(request).1);
            response(if is_known { "200 OK" } else { "404 Not Found" }, "", b"")
        });
        let sandbox = Sandbox::new();
        let text = experiment(&format!("http://{}/v2", server.address), "request = 'GET /items'");
        let file = sandbox.write("case.toml", &text);
        sandbox
            .tally(&["run", &file, "--once", "--set", "target.ready=GET /health"])
            .expect(code);
    }
}

#[test]
fn a_row_that_looks_like_totals_is_refused_with_its_line() {
    let sandbox = Sandbox::new();
    sandbox.write("ops.csv", "op,a,b\nmin,1,50\nmax,2,60\nsum,3,7\n");
    let text = experiment(
        "http://127.0.0.1:1",
        "data = 'ops.csv'\nrequest = 'GET /{{ row.op }}'",
    );
    let done = sandbox
        .tally(&["validate", &sandbox.write("e.toml", &text)])
        .expect(2);
    assert!(
        done.err.contains("ops.csv: line 4: the last row seems"),
        "{}",
        done.err
    );
}
