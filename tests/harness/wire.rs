//! Compares the requests that Tally sends with those that curl sends for the same generated command lines.

use std::collections::BTreeMap;
use std::process::Command;

use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;

use super::mock_server::{MockServer, response};
use super::program::{Sandbox, installed, service_turn};

const CASES: usize = 80;

#[rustfmt::skip]
const SEGMENTS: &[&str] = &[
    "a", "orders", "", ".", "..", "caf\u{e9}", "\u{1f600}", "a%2Fb", "%20", "a+b", "x;y=1", "~me", "a:b@c", "it's", "\"q\"", "a\\b",
    "[0]", "a|b", "*",
];
#[rustfmt::skip]
const PARAMETERS: &[&str] = &[
    "q=1", "", "flag", "a=b=c", "next=http://h/a/../b", "q=%26", "q=a+b", "q=\u{fc}", "ids[]=7", "q=what?", "q='x'", "q=50%", "f={a}",
];
#[rustfmt::skip]
const HEADERS: &[&str] = &[
    "X-A: 1", "X-A: 2", "x-a: 3", "X-B:tight", "X-C:   a  b ", "X-D: a:b;c=\"d\"", "X-E: gr\u{fc}n", "X-F: a\tb", "X-Empty;", "X-None:",
];
/// Each of these may be given only once.
const OVERRIDES: &[&str] = &[
    "Accept:",
    "Accept: text/plain",
    "User-Agent: me",
    "User-Agent:",
    "Host: shop.test",
];
#[rustfmt::skip]
const BODIES: &[(&str, Option<&str>)] = &[
    ("a=1&b=%40", None), ("", None), ("two\nlines\r\n", None), ("a#b \\ 'c' \"d\" $e", None), ("\u{1f469}\u{200d}\u{1f4bb}", None),
    ("<a b='c'>&amp;</a>", None), ("a=1", Some("Content-Type:")), ("<a/>", Some("content-type: text/xml")),
    ("{\"a\": {\"b\": [1.50, null]}}", Some("Content-Type: application/json")),
    ("@body.txt", Some("Content-Type: text/plain")), ("@body.bin", Some("Content-Type: image/png")),
];

/// Arguments that both curl and `tally load` take.
fn generate(random: &mut ChaCha8Rng, origin: &str, case: usize) -> Vec<String> {
    let mut some = |all: &[&'static str], most: usize| -> Vec<&'static str> {
        let count = random.random_range(0..=most);
        (0..count).map(|_| *all.choose(random).unwrap()).collect()
    };
    let mut url = origin.to_owned();
    for (mark, parts, joint) in [
        ('/', some(SEGMENTS, 4), "/"),
        ('?', some(PARAMETERS, 3), "&"),
        ('#', some(&["top", "/a?b"], 1), ""),
    ] {
        url.extend((!parts.is_empty()).then(|| format!("{mark}{}", parts.join(joint))));
    }
    let mut words = vec![url, "-H".to_owned(), format!("X-Case: {case}")];
    let mut flag = |flag: &str, value: &str| words.extend([flag.to_owned(), value.to_owned()]);
    for header in [some(HEADERS, 4), some(OVERRIDES, 1)].concat() {
        flag("-H", header);
    }
    for method in some(&["PUT", "DELETE", "POST", "PROPFIND"], 1) {
        flag("-X", method);
    }
    if let Some((body, header)) = BODIES.get(case % (BODIES.len() + 5)) {
        flag("--data-binary", body);
        if let Some(header) = header {
            flag("-H", header);
        }
    }
    words
}

/// What a server understands of a request.
#[derive(Debug, PartialEq)]
struct Meaning {
    method: String,
    /// Percent-decoded, except for delimiters: `a%2Fb` is not `a/b`.
    target: String,
    /// The values of a repeated header are one list, whose empty elements do not count (RFC 9110, sections 5.3 and 5.6.1).
    headers: BTreeMap<String, String>,
    body: Vec<u8>,
}

fn meaning(request: &[u8]) -> Meaning {
    let end = request.windows(4).position(|bytes| bytes == b"\r\n\r\n").unwrap();
    let mut lines = str::from_utf8(&request[..end]).unwrap().split("\r\n");
    let [method, target, "HTTP/1.1"] = lines.next().unwrap().split(' ').collect::<Vec<_>>()[..] else {
        panic!("{}", String::from_utf8_lossy(request));
    };
    let mut headers = BTreeMap::<String, String>::new();
    for (name, value) in lines.map(|line| line.split_once(':').unwrap()) {
        let value = value.trim();
        let value = if value.starts_with("curl/") || value.starts_with("tally/") {
            "the client's own name"
        } else {
            value
        };
        let list = headers.entry(name.to_lowercase()).or_default();
        let comma = if list.is_empty() || value.is_empty() {
            ""
        } else {
            ", "
        };
        list.extend([comma, value]);
    }
    // The server has cut the body by this header.
    headers.remove("content-length");
    let mut parts = target.split('%');
    let mut decoded = parts.next().unwrap().as_bytes().to_vec();
    for part in parts {
        match part.get(..2).and_then(|code| u8::from_str_radix(code, 16).ok()) {
            Some(byte) if !b"/?#&=+;%".contains(&byte) => {
                decoded.extend([&[byte], &part.as_bytes()[2..]].concat());
            }
            _ => decoded.extend(format!("%{part}").bytes()),
        }
    }
    Meaning {
        method: method.to_owned(),
        target: String::from_utf8(decoded).unwrap(),
        headers,
        body: request[end + 4..].to_vec(),
    }
}

/// The requests that arrived while `send` ran, by the number of their case.
fn received(server: &MockServer, send: impl FnOnce()) -> BTreeMap<usize, Meaning> {
    let before = server.received().len();
    send();
    let all = server.received().split_off(before);
    let all = all.iter().map(|request| meaning(request));
    all.filter_map(|meaning| Some((meaning.headers.get("x-case")?.parse().unwrap(), meaning)))
        .collect()
}

/// One experiment with the requests of all cases, each as `tally load --out` writes it.
fn saved(sandbox: &Sandbox, origin: &str, cases: &[Vec<String>]) -> String {
    let mut text = format!(
        "version = 1\nname = 'wire'\nphases = {{ measure = '1s' }}\ntarget = {{ url = '{origin}' }}\n\
         [[load]]\nname = 'all'\npattern = 'constant'\nrate = '{CASES}/s'\n"
    );
    for (case, words) in cases.iter().enumerate() {
        let file = format!("{case}.toml");
        let words = words.iter().map(String::as_str);
        sandbox
            .tally(
                &["load", "--out", &file]
                    .into_iter()
                    .chain(words)
                    .collect::<Vec<_>>(),
            )
            .expect(0);
        let one = std::fs::read_to_string(sandbox.path(&file)).unwrap();
        let request = &one[one.find("\nrequest = ").unwrap()..];
        text.push_str(&format!(
            "[[load.requests]]{}",
            request.replace("[load.", "[load.requests.")
        ));
    }
    text
}

/// The experiment that `tally import` prints for the cases as curl commands.
fn imported(sandbox: &Sandbox, cases: &[&Vec<String>]) -> String {
    let command = |words: &&Vec<String>| {
        let escaped = |word: &String| {
            word.replace('\\', "\\\\")
                .replace('\'', "\\'")
                .replace('\r', "\\r")
        };
        let quoted: Vec<String> = words.iter().map(|word| format!("$'{}'", escaped(word))).collect();
        format!("curl --globoff {}\n", quoted.join(" "))
    };
    let script = sandbox.write("commands.sh", &cases.iter().map(command).collect::<String>());
    let rate = format!("{CASES}/s");
    sandbox
        .tally(&["import", &script, "--rate", &rate, "--for", "1s"])
        .expect(0)
        .out
}

/// Whether it is given to `tally load` or imported, a command line of curl makes the request that curl makes.
#[test]
fn requests_are_equivalent_to_those_of_curl() {
    if !installed(&["curl"]) {
        return;
    }
    let _turn = service_turn();
    let sandbox = Sandbox::new();
    let server = MockServer::on("127.0.0.1:0", |_| response("200 OK", "", b""));
    let origin = format!("http://{}", server.address);
    sandbox.write("body.txt", "\u{feff}line 1\r\nline 2\n");
    std::fs::write(sandbox.path("body.bin"), (0..=255).collect::<Vec<u8>>()).unwrap();
    let mut random = ChaCha8Rng::seed_from_u64(1);
    let cases: Vec<_> = (0..CASES)
        .map(|case| generate(&mut random, &origin, case))
        .collect();

    let expected = received(&server, || {
        for words in &cases {
            let mut curl = Command::new("curl");
            curl.args(["-q", "-sS", "--globoff", "--noproxy", "*"])
                .args(words);
            assert!(
                curl.current_dir(sandbox.path("")).status().unwrap().success(),
                "{words:?}"
            );
        }
    });
    assert_eq!(expected.len(), CASES);

    let is_text = |words: &&Vec<String>| !words.iter().any(|word| word == "@body.bin");
    let importable: Vec<_> = cases.iter().filter(is_text).collect();
    for (way, experiment, count) in [
        ("load", saved(&sandbox, &origin, &cases), CASES),
        ("import", imported(&sandbox, &importable), importable.len()),
    ] {
        let file = sandbox.write("wire.toml", &experiment);
        let sent = received(&server, || drop(sandbox.tally(&["run", &file]).expect_of_run(0)));
        assert_eq!(sent.len(), count, "{way}");
        for (case, meaning) in &sent {
            assert_eq!(meaning, &expected[case], "tally {way} {:?}", cases[*case]);
        }
    }
}
