//! Requests as browsers save and copy them, and as people write them down.

#![allow(clippy::unwrap_used, reason = "a set-up that fails must fail the test")]

use std::time::Duration;

use proptest::prelude::*;
use serde_json::{Value, json};
use tally_request::import::{Imported, curl, har, is_curl, is_har, unsupported_format};
use tally_request::{Check, Headers, ResponseView, Scope, Template, Values, Within};

/// What Chromium and Firefox copy for a POSIX shell and for `cmd.exe`: the same request each time.
const COPIED: [&str; 4] = [
    include_str!("fixtures/chromium-posix.txt"),
    include_str!("fixtures/chromium-cmd.txt"),
    include_str!("fixtures/firefox-posix.txt"),
    include_str!("fixtures/firefox-cmd.txt"),
];

const RECORDED: &str = include_str!("fixtures/shop.har");

/// A request as text: method, where it goes, headers, body.
fn shown(imported: &Imported) -> Vec<String> {
    let all = imported.requests.iter().map(|one| {
        let request = &one.request;
        let mut text = format!("{} {}{}", request.method.name(), one.origin, request.path.text());
        for (name, value) in &request.headers {
            text.push_str(&format!("\n{name}: {}", value.text()));
        }
        let body = request.body.as_ref().map(Template::text);
        body.map_or(text.clone(), |body| format!("{text}\n\n{body}"))
    });
    all.collect()
}

fn read(text: &str) -> Result<Imported, String> {
    let file = |name: &str| {
        let known = (name == "order.json").then(|| "{\r\n\"a\": 1}\n".to_owned());
        known.ok_or_else(|| format!("`{name}` is not there").into())
    };
    curl(text, &file).map_err(|error| format!("{}|{error}", &text[error.start..error.end]))
}

/// Whatever the system is that a request was copied for, and whoever copied it, it is the same request.
#[test]
fn a_copied_command_is_the_request_that_was_copied() {
    for text in COPIED {
        // Web pages add blanks after line continuations, and Windows adds its own line endings.
        let blanks = text.replace(" \\\n", " \\  \n").replace(" ^\n", " ^  \n");
        for text in [text.to_owned(), blanks, text.replace('\n', "\r\n")] {
            assert!(is_curl(&text) && !is_har(&text));
            let imported = read(&text.replace("\r\n", "\n")).unwrap();
            let [one] = &imported.requests[..] else {
                panic!("{text}")
            };
            assert_eq!(one.origin, "https://shop.example:8443", "{text}");
            assert_eq!(one.request.line(), "POST /cart?ids[]=7&q=50%25%20off", "{text}");
            let body = one.request.body.as_ref().unwrap().text();
            let expected = "{\n  \"note\": \"it's 5 > 4 & \\\"fun\\\" \\\\ 100%20 \u{e9}!\",\n  \"n\": 1\n}";
            assert_eq!(body, expected, "{text}");
            let accept = one.request.headers.iter().find(|(name, _)| name == "accept");
            assert_eq!(accept.unwrap().1.text(), "*/*", "{text}");
        }
    }
}

/// A command, and the request that it is.
#[rustfmt::skip]
const COMMANDS: &[(&str, &str)] = &[
    ("curl 127.0.0.1:8080", "GET http://127.0.0.1:8080/"),
    ("$ curl -sSL http://[::1]:80/a?b#c | jq . # all", "GET http://[::1]:80/a?b"),
    ("curl.exe -XPUT \"http://h/a b\"", "PUT http://h/a%20b"),
    (r#"curl "http://h/?a=^%^20^&b" -H "Content-Type: a/b" -d "^{^\^"a^\^": ^\^"b^\^\^\^" c^\^"^}""#, "POST http://h/?a=%20&b\nContent-Type: a/b\n\n{\"a\": \"b\\\" c\"}"),
    ("curl http://h/ -H 'Content-Type: a/b' -d 'a ^\"^\n```\nb'", "POST http://h/\nContent-Type: a/b\n\na ^\"^\n```\nb"),
    ("echo $? {a,b}; curl http://h/ | grep \"^{\"", "GET http://h/"),
    ("curl http://h/ -H 'Content-Type: a/b' -d a\\ \n", "POST http://h/\nContent-Type: a/b\n\na "),
    ("curl -I http://h", "HEAD http://h/"),
    ("curl -d a=1 -d 'b=2' http://h/x", "POST http://h/x\nContent-Type: application/x-www-form-urlencoded\n\na=1&b=2"),
    ("curl http://h/ \\\n -H 'Content-Type: a/b' -d \"{\"\"a}\"", "POST http://h/\nContent-Type: a/b\n\n{a}"),
    ("curl --url-query +a=%2F --url-query b=/ http://h/", "GET http://h/?a=%2F&b=%2F"),
    ("curl -G -d a=1 --data-urlencode 'q=x y&z' http://h/x?c=3", "GET http://h/x?c=3&a=1&q=x+y%26z"),
    ("curl -H'Content-Type: a/b' -d @order.json http://h/", "POST http://h/\nContent-Type: a/b\n\n{\"a\": 1}"),
    ("curl -H'Content-Type: a/b' --data-binary @order.json http://h/", "POST http://h/\nContent-Type: a/b\n\n{\r\n\"a\": 1}\n"),
    ("curl -H'Content-Type: a/b' --data-raw @order.json http://h/", "POST http://h/\nContent-Type: a/b\n\n@order.json"),
    ("curl --json '{\"a\": 1}' http://h/", "POST http://h/\nContent-Type: application/json\nAccept: application/json\n\n{\"a\": 1}"),
    ("curl -H 'Accept:' -H 'X-A;' -H 'X-B: 1' -H 'x-b: 2' http://h/", "GET http://h/\nX-A: \nX-B: 1, 2\nAccept: "),
    ("curl -b a=1 -b b=2 -H 'Host: x' http://h/", "GET http://h/\nCookie: {{ env.COOKIE }}\nHost: x"),
    ("curl -A me -e http://a/ -r 0-9 http://h/", "GET http://h/\nUser-Agent: me\nReferer: http://a/\nRange: bytes=0-9"),
    ("curl --compressed http://h/", "GET http://h/\nAccept-Encoding: deflate, gzip, br, zstd"),
    ("curl --compressed -A a -A b -H 'accept-encoding: br, dcb' http://h/", "GET http://h/\naccept-encoding: br\nUser-Agent: b"),
    ("curl --json 1 -H 'Content-Type: a/b' http://h/", "POST http://h/\nContent-Type: a/b\nAccept: application/json\n\n1"),
    ("curl http://h/a/../b", "GET http://h/b"),
    ("curl --path-as-is http://h/a/../b", "GET http://h/a/../b"),
    (r#"curl "http://h/" -H "Content-Type: a/b" -d "{""a"":""b""}""#, "POST http://h/\nContent-Type: a/b\n\n{\"a\":\"b\"}"),
    (r#"curl http://h/ -H 'Content-Type: a/b' -d '["^"]'"#, "POST http://h/\nContent-Type: a/b\n\n[\"^\"]"),
    ("curl \\  \n  -X \\\n DELETE http://h/ > out 2>&1", "DELETE http://h/"),
    ("curl \"http://h/$ID/${PART}x\"", "GET http://h/{{ env.ID | raw }}/{{ env.PART | raw }}x"),
    ("curl -G -d \"a=$A\" --data-urlencode \"b=$B\" http://h/", "GET http://h/?a={{ env.A | raw }}&b={{ env.B }}"),
    ("curl 'http://h/?pwd=a&password2=b'", "GET http://h/?pwd={{ env.RECORDED_PWD }}&password2={{ env.PASSWORD2 }}"),
    ("curl 'http://h/cart;jsessionid=8F3A91C2D4E5B6A7'", "GET http://h/{{ env.RECORDED_SEGMENT | raw }}"),
    ("curl -e 'http://h/cb?access_token=Ha3Tk2llOp9c' http://h/", "GET http://h/\nReferer: {{ env.RECORDED_REFERER }}"),
    ("curl -e 'http://h/cb?code=Ha3Tk2llOp9cX7' http://h/", "GET http://h/\nReferer: {{ env.RECORDED_REFERER }}"),
    ("curl -H \"Authorization: Bearer $TOKEN\" http://h/", "GET http://h/\nAuthorization: Bearer {{ env.TOKEN }}"),
    ("curl -u \"$LOGIN\" http://h/", "GET http://h/\nAuthorization: Basic {{ env.LOGIN | base64 }}"),
    ("curl http://ann:word@h/", "GET http://h/\nAuthorization: Basic {{ env.LOGIN | base64 }}"),
    ("curl --json \"{\\\"a\\\": {\\\"b\\\": 1}}\" ^\n http://h/", "POST http://h/\nContent-Type: application/json\nAccept: application/json\n\n{\"a\": {\"b\": 1}}"),
];

/// Flags mean what they mean to curl, in every way of writing them.
#[test]
fn flags_mean_what_they_mean_to_curl() {
    for (command, expected) in COMMANDS {
        let found = read(command).map(|found| shown(&found));
        assert_eq!(found, Ok(vec![(*expected).to_owned()]), "{command}");
    }
    let several = "A=1 curl http://h/1 http://h/2 --next -X POST http://h/3 ;\ncd x && curl http://h/4\n";
    let lines = read(several).map(|found| shown(&found)).unwrap();
    assert_eq!(
        lines,
        [
            "GET http://h/1",
            "GET http://h/2",
            "POST http://h/3",
            "GET http://h/4"
        ]
    );
    let fenced = read("```sh\n$ curl http://h/\n```\n").map(|found| shown(&found));
    assert_eq!(fenced, Ok(vec!["GET http://h/".to_owned()]));
    let wishes = read("curl -kL --http2 -m 2.5 --cacert ca.pem https://h/")
        .unwrap()
        .connection;
    assert!(wishes.insecure && wishes.follows_redirects && wishes.http2);
    assert_eq!(
        (wishes.timeout, wishes.ca_file.as_deref()),
        (Some(Duration::from_millis(2_500)), Some("ca.pem"))
    );
}

/// Unsupported features are rejected with their position and a suggested fix; nothing is silently dropped.
#[test]
fn what_cannot_be_taken_over_is_refused_at_its_place() {
    for (command, place, help) in [
        ("curl -F a=@b http://h/", "-F", "--data-binary"),
        (
            "curl --hedaer 'A: 1' http://h/",
            "--hedaer",
            "did you mean `--header`?",
        ),
        ("curl http://h/?a=1&b=2", "&", "quotes"),
        ("curl 'http://h/", "'", "other quote"),
        ("curl -H \"A: $(cat key)\" http://h/", "$", "variable"),
        ("curl -d @nothing http://h/", "@nothing", "file"),
        ("curl -u \"ann:$WORD\" http://h/", "\"ann:$WORD\"", "one variable"),
        ("curl http://$HOST/", "http://$HOST/", "write it out"),
        ("curl 'http://h/{a,b}'", "'http://h/{a,b}'", "--globoff"),
        ("curl \"http://h/?a^&b\"", "^", "cURL (bash)"),
        ("curl -d \"pa$$word\" http://h/", "$$", "single quotes"),
        ("curl -d {a:1,b:2} http://h/", ",", "single quotes"),
        (r"curl -d $'\xff\xd8' http://h/", "$'", "body_file"),
        (r"curl -A Firefox/1 -d $'\x89PNG' http://h/", "$'", "body_file"),
        ("curl -X", "-X", "--request"),
        ("curl -s", "curl", "http://127.0.0.1:8080/"),
        (
            "curl -d @- http://h/ <<EOF\n{}\nEOF",
            "<",
            "write the body itself",
        ),
        ("curl -H \u{201c}A: 1\u{201d} http://h/", "\u{201c}", "write `'`"),
        ("ftp x", "", "curl"),
    ] {
        let reported = read(command).map(|found| shown(&found)).unwrap_err();
        assert!(
            reported.starts_with(&format!("{place}|")) && reported.contains(help),
            "{command}: {reported}"
        );
    }
}

/// A recording becomes the requests that a server was asked; secrets are named and in none of them.
#[test]
fn a_recording_becomes_what_the_server_was_asked() {
    let imported = har(RECORDED).unwrap();
    let lines = shown(&imported);
    assert_eq!(
        lines,
        [
            "GET https://shop.example/?from=mail\naccept: text/html\naccept-encoding: gzip, deflate, br, zstd\n\
             user-agent: Mozilla/5.0\ncookie: {{ env.COOKIE }}",
            "GET https://cdn.example/app.js\naccept: text/html\naccept-encoding: gzip, deflate, br, zstd\nuser-agent: Mozilla/5.0",
            "POST https://shop.example/login?next=%2Fcart&token={{ env.TOKEN }}\nAccept: application/json\n\
             Accept-Encoding: gzip, deflate, br\nUser-Agent: Mozilla/5.0\nCookie: {{ env.COOKIE }}\n\
             Authorization: {{ env.AUTHORIZATION }}\nContent-Type: application/x-www-form-urlencoded\n\n\
             user=ann%20b&password={{ env.PASSWORD }}",
            "POST https://shop.example/api/orders\nAccept: application/json\nAccept-Encoding: gzip, deflate, br\n\
             User-Agent: Mozilla/5.0\nCookie: {{ env.COOKIE }}\nAuthorization: {{ env.AUTHORIZATION }}\n\
             Content-Type: application/json\n\n\
             {\"sku\": 7, \"tpl\": \"{{ \"{{\" }}name}}\", \"client\": {\"clientSecret\": \"{{ env.CLIENTSECRET }}\"}}",
        ]
    );
    let secrets: Vec<(&str, &str)> = imported
        .secrets
        .iter()
        .map(|secret| (secret.variable.as_str(), secret.value.as_str()))
        .collect();
    assert_eq!(
        secrets,
        [
            ("COOKIE", "session=bbb; theme=dark"),
            ("TOKEN", "t0k"),
            ("AUTHORIZATION", "Bearer abc.def"),
            ("PASSWORD", "s3cr&t"),
            ("CLIENTSECRET", "x\"y"),
        ]
    );
    assert!(!format!("{imported:?}").contains("s3cr"));
    assert_eq!(
        imported.left_out.values().sum::<u32>(),
        4,
        "{:?}",
        imported.left_out
    );
}

fn posted(post_data: &str) -> Result<Imported, tally_request::ParseError> {
    har(&format!(
        r#"{{"log":{{"entries":[{{"request":{{"method":"POST","url":"http://h/","postData":{post_data}}}}}]}}}}"#
    ))
}

/// Form fields are encoded exactly once, whether or not the browser decoded them, and `mimeType` gives the type.
#[test]
fn form_fields_are_encoded_once() {
    for value in ["a%40b.example", "a@b.example"] {
        let form = format!(r#"{{"mimeType":"a/b","params":[{{"name":"mail","value":"{value}"}}]}}"#);
        let expected = "POST http://h/\nContent-Type: a/b\n\nmail=a%40b.example";
        assert_eq!(shown(&posted(&form).unwrap()), [expected]);
    }
    let upload = r#"{"mimeType":"multipart/form-data","text":"--B\r\nContent-Disposition: form-data; name=\"f\"; filename=\"a.png\"\r\n\r\n\r\n--B--"}"#;
    assert!(posted(upload).unwrap_err().message.contains("a form with files"));
}

#[test]
fn a_body_that_would_arrive_changed_is_left_out() {
    for (name, value, text, reason) in [
        ("Content-Type", "image/gif", "GIF89a\u{1}\u{80}", "no text"),
        ("Content-Length", "3", "\u{e4}\u{f6}\u{fc}", "not UTF-8"),
        (
            "Content-Type",
            "text/xml; charset=ISO-8859-1",
            "\u{e4}",
            "not UTF-8",
        ),
        ("Content-Encoding", "gzip", "a", "compressed"),
        ("Content-Length", "9", "", "not recorded"),
    ] {
        let request = json!({ "method": "POST", "url": "http://h/", "headers": header(name, value)["headers"], "postData": { "text": text } });
        let refusal = recording(&[json!({ "request": request })]).unwrap_err();
        assert!(refusal.message.contains(reason), "{value}: {refusal}");
    }
}

#[test]
fn a_secret_is_sent_as_it_was_recorded() {
    for (kind, text) in [
        ("application/json", r#"{"password":"made\"up\\1"}"#),
        ("text/plain;charset=UTF-8", r#"{"password":"made\"up\\1"}"#),
        ("text/plain", "<password>made&amp;up</password>"),
        (FORM, "password=m%C3%A4de&a=1"),
        (FORM, "password=m%E4de&a=1"),
    ] {
        let imported = recording(&[entry("/", &body(kind, text), &json!({}))]).unwrap();
        let [secret] = &imported.secrets[..] else {
            panic!("{text}")
        };
        let scope = Scope {
            environment: [(secret.variable.clone(), secret.value.clone())].into(),
            ..Scope::default()
        };
        let within = match kind {
            FORM => Within::Form,
            "application/json" => Within::Json,
            _ => Within::Text,
        };
        let mut sent = String::new();
        let template = imported.requests[0].request.body.as_ref().unwrap();
        template
            .bind(&scope, within)
            .unwrap()
            .write(&Values::NONE, &mut sent);
        assert_eq!(sent, text);
    }
}

#[test]
fn a_recording_without_its_credentials_is_noticed() {
    let is_sanitized = |creator: &str, name: &str, value: &str| {
        let entries = [entry("/", &header(name, value), &json!({}))];
        let file = json!({ "log": { "creator": { "name": creator }, "entries": entries } });
        har(&file.to_string()).unwrap().is_sanitized
    };
    assert!(is_sanitized("WebInspector", "accept", "*/*"));
    assert!(is_sanitized(
        "other",
        "Access-Control-Request-Headers",
        "authorization"
    ));
    assert!(!is_sanitized("WebInspector", "cookie", "a=1"));
    assert!(!is_sanitized("Firefox", "accept", "*/*"));
}

/// A password is taken out of every kind of body.
#[test]
fn no_body_keeps_its_password() {
    let multipart = r#"{"mimeType":"multipart/form-data; boundary=B","text":"--B\r\nContent-Disposition: form-data; name=\"password\"\r\n\r\nmade&up\r\n--B--\r\n"}"#;
    let form =
        r#"{"mimeType":"application/x-www-form-urlencoded","text":"a=1&user%5Bpassword%5D=made%26up"}"#;
    for imported in [
        posted(multipart).unwrap(),
        posted(form).unwrap(),
        read(r#"curl http://h/ -d '{"new_password": "made&up"}'"#).unwrap(),
        read(r#"curl http://h/ -d "user=$NAME&password=made%26up""#).unwrap(),
        read("curl http://h/ -d '<a><wsse:Password Type=\"t\">made&amp;up</wsse:Password></a>'").unwrap(),
    ] {
        let text = shown(&imported).concat();
        assert!(!text.contains("made") && text.contains("PASSWORD }}"), "{text}");
        assert_eq!(imported.secrets[0].value, "made&up", "{text}");
    }
}

/// Formats of other tools are named, unless they are only the body of a request.
#[test]
fn unsupported_formats_are_named() {
    for (text, name) in [
        (r#"{"info":{"_postman_id":"1"}}"#, "Postman"),
        ("import http from 'k6/http';", "k6"),
        ("GET http://h/\n", "list of requests"),
    ] {
        assert!(
            unsupported_format(text).is_some_and(|(found, _)| found.contains(name)),
            "{text}"
        );
    }
    for text in [
        RECORDED,
        r#"curl -d '{"_postman_id":1}' http://h/"#,
        "HashFunction,1,2\na,1,2\n",
    ] {
        assert_eq!(unsupported_format(text), None);
    }
}

/// A file that is not a recording, or has no usable request, is rejected with the position.
#[test]
fn what_is_no_recording_is_refused() {
    assert!(is_har(RECORDED) && !is_curl(RECORDED) && !is_har("minute,count\n1,2\n"));
    let cut = &RECORDED[..RECORDED.len() / 2];
    let error = har(cut).unwrap_err();
    assert!(
        error.start > cut.len() - 200 && error.help.contains("too early"),
        "{error}"
    );
    for text in ["{\"log\": {}}", "{\"log\": {\"entries\": []}}", "[]"] {
        assert!(har(text).is_err(), "{text}");
    }
}

/// An entry for `path` of the server `h`. The keys of `request` and `response` replace the defaults.
fn entry(path: &str, request: &Value, response: &Value) -> Value {
    let mut entry = json!({ "request": { "method": "GET", "url": format!("http://h{path}") }, "response": { "status": 200 } });
    for (part, more) in [("request", request), ("response", response)] {
        for (key, value) in more.as_object().into_iter().flatten() {
            entry[part][key] = value.clone();
        }
    }
    entry
}

fn recording(entries: &[Value]) -> Result<Imported, tally_request::ParseError> {
    har(&json!({ "log": { "entries": entries } }).to_string())
}

fn header(name: &str, value: &str) -> Value {
    json!({ "headers": [{ "name": name, "value": value }] })
}

fn page(text: &str) -> Value {
    json!({ "content": { "text": text } })
}

fn body(kind: &str, text: &str) -> Value {
    json!({ "method": "POST", "postData": { "mimeType": kind, "text": text } })
}

const FORM: &str = "application/x-www-form-urlencoded";

/// The second request of a recording as it is sent after `response` to the first.
fn replayed(imported: &Imported, response: &Value) -> String {
    let headers: &Headers<'_> = &|_| response["headers"][0]["value"].as_str();
    let text = response["content"]["text"].as_str().unwrap_or_default();
    let view = ResponseView::new(200, headers, text.as_bytes(), Duration::ZERO);
    let (mut scope, mut variables) = (Scope::default(), Vec::new());
    for (name, from) in &imported.requests[0].captures {
        assert!(Check::is_variable_name(name), "{name}");
        let from = Check::parse(from).unwrap().bind(&scope).unwrap();
        variables.push(from.capture(&view, &Values::NONE).unwrap().unwrap());
        scope.variables.push(name.clone());
    }
    let values = Values {
        variables: &variables,
        ..Values::NONE
    };
    let mut sent = Vec::new();
    imported.requests[1]
        .request
        .bind(&scope, "h", &[])
        .unwrap()
        .write(&values, &mut sent);
    String::from_utf8(sent).unwrap()
}

/// Wherever a response has a value and wherever the next request repeats it, a replay sends the value of its own response.
#[test]
fn an_issued_value_is_captured_whatever_its_name() {
    let responses: [fn(&str) -> Value; 11] = [
        |v| page(&format!(r#"<input type="hidden" name="__Guard" value="{v}">"#)),
        |v| page(&format!("<INPUT value='{v}'\n type=hidden name='form[guard]' />")),
        |v| page(&format!("<input type=hidden name=guard value={v}>")),
        |v| {
            page(&format!(
                "<input name=\"g\" value=\"other\">\n<input name=\"g\" value=\"{v}\">"
            ))
        },
        |v| page(&format!(r#"<meta content="{v}" name="guard">"#)),
        |v| page(&format!("<script>app = {{ guard: '{v}' }}</script>")),
        |v| page(&format!(r#"<a href="/out?a=1&amp;guard={v}">"#)),
        |v| page(&format!(r#"{{"a-b": [1, {{"id": "{v}"}}]}}"#)),
        |v| header("X-Guard", v),
        |v| header("Location", &format!("http://h/carts/{v}/view?a=b/c")),
        |v| header("Location", &format!("/next?a=1&state={v}")),
    ];
    let (old, new) = ("r3c0rded7Qm", "fr3sh9Vt4Zc8");
    let requests = [
        (format!("/a/{old}/b"), json!({})),
        (format!("/?x={old}"), json!({})),
        ("/".to_owned(), header("X-Anything", old)),
        ("/".to_owned(), header("Authorization", &format!("Bearer {old}"))),
        ("/".to_owned(), header("Cookie", &format!("copy={old}"))),
        ("/".to_owned(), body(FORM, &format!("a=1&_x={old}"))),
        (
            "/".to_owned(),
            body("application/json", &format!(r#"{{"x": "{old}"}}"#)),
        ),
        (
            "/".to_owned(),
            body("text/xml", &format!("<a><xy>{old}</xy></a>")),
        ),
    ];
    for response in responses {
        for (path, request) in &requests {
            let imported = recording(&[
                entry("/", &json!({}), &response(old)),
                entry(path, request, &json!({})),
            ])
            .unwrap();
            let sent = replayed(&imported, &response(new));
            assert!(
                sent.contains(new) && !sent.contains(old),
                "{}\n{sent}",
                response(old)
            );
        }
    }
}

#[test]
fn an_escaped_token_is_decoded_as_a_browser_decodes_it() {
    let form = |value: &str| page(&format!(r#"<input type="hidden" name="t" value="{value}">"#));
    let post = entry("/", &body(FORM, "t=onlyletters"), &json!({}));
    let imported = recording(&[entry("/", &json!({}), &form("onlyletters")), post]).unwrap();
    assert!(replayed(&imported, &form("a&#43;b")).ends_with("\r\n\r\nt=a%2Bb"));
    for (sent, placeholder) in [
        ("abc=", "{{ cookie.XSRF | urldecode }}"),
        ("abc%3D", "{{ cookie.XSRF }}"),
    ] {
        let set = entry("/", &json!({}), &header("Set-Cookie", "XSRF=abc%3D; Path=/"));
        let imported = recording(&[set, entry("/", &header("X-XSRF-TOKEN", sent), &json!({}))]).unwrap();
        assert_eq!(imported.requests[1].request.headers[0].1.text(), placeholder);
    }
}

/// Words and numbers stay as they are, what the user typed is not taken for issued, and a token without a source is reported.
#[test]
fn a_value_that_the_server_did_not_issue_stays() {
    let fields = "user=ann1990x&state=delivered&page=2&_csrf=unseen12345";
    let echo = page(r#"{"user": "ann1990x", "state": "delivered", "page": "2"}"#);
    let first = entry("/?user=ann1990x", &json!({}), &echo);
    let imported = recording(&[first, entry("/", &body(FORM, fields), &json!({}))]).unwrap();
    let sent = fields.replace("ann1990x", "{{ env.RECORDED_USER }}");
    assert_eq!(imported.requests[1].request.body.as_ref().unwrap().text(), sent);
    assert_eq!(imported.requests[1].stale_tokens, ["_csrf"]);
}

#[test]
fn the_cookies_of_one_server_are_not_sent_to_another() {
    let mut other = header("Cookie", "b=2");
    other["url"] = "http://other/".into();
    let imported = recording(&[
        entry("/", &header("Cookie", "a=1"), &json!({})),
        entry("/", &other, &json!({})),
    ])
    .unwrap();
    let secrets: Vec<_> = imported
        .secrets
        .iter()
        .map(|secret| (&*secret.variable, &*secret.value))
        .collect();
    assert_eq!(secrets, [("COOKIE", "a=1"), ("COOKIE_2", "b=2")]);
}

#[test]
fn cache_hits_are_left_out_and_the_other_statuses_are_expected() {
    let sized = |status: u16, size: i32| json!({ "status": status, "_transferSize": size });
    let marked = |key: &str, value: Value| {
        let mut entry = entry("/", &json!({}), &json!({}));
        entry[key] = value;
        entry
    };
    let (none, conditional) = (json!({}), header("If-None-Match", "\"a\""));
    for (second, statuses) in [
        (entry("/", &none, &sized(200, 0)), None),
        (marked("_fromCache", "disk".into()), None),
        (marked("_fetchType", "Memory Cache".into()), None),
        (marked("_fromCache", false.into()), Some(vec![200])),
        (entry("/", &none, &sized(303, -1)), Some(vec![303])),
        (
            entry("/", &body(FORM, "a=1"), &sized(201, 0)),
            Some(vec![200, 201]),
        ),
        (entry("/", &conditional, &sized(304, 0)), Some(vec![200, 304])),
        (entry("/", &none, &sized(304, 90)), Some(vec![200])),
    ] {
        let imported = recording(&[entry("/", &none, &sized(200, 500)), second.clone()]).unwrap();
        assert_eq!(
            imported.requests.get(1).map(|one| one.statuses.clone()),
            statuses,
            "{second}"
        );
    }
    assert!(
        recording(&[entry("/", &none, &sized(200, 0))]).is_ok(),
        "this writer measures no sizes"
    );
}

#[test]
fn input_beyond_a_limit_is_refused_in_a_few_words() {
    let entries = |request: &str, count: usize| {
        let entry = format!(r#"{{"request":{{"method":"GET","url":"h"{request}}}}}"#);
        har(&format!(
            r#"{{"log":{{"entries":[{}]}}}}"#,
            vec![entry; count].join(",")
        ))
    };
    let headers = format!(r#","headers":[{}]"#, vec![r#"{"name":"a"}"#; 1_001].join(","));
    let (large, huge) = ("a".repeat(1_000_000), "a".repeat(1 << 20));
    let command = |text: String| curl(&text, &|_| Ok(large.clone()));
    for (result, expected) in [
        (entries("", 100_001), "100000"),
        (entries(&headers, 1), "1000"),
        (
            entries(&format!(r#","postData":{{"text":"{huge}"}}"#), 1),
            "1 MiB",
        ),
        (har(&format!(r#"{{"log":"{large}"}}"#)), "string, expected"),
        (
            command(format!("curl{}", " h".repeat(100_001))),
            "100000 requests",
        ),
        (
            command(format!("curl h{}", " -H a:".repeat(1_001))),
            "1000 headers",
        ),
        (command(format!("curl h{}", " -d @a".repeat(9_999))), "1 MiB"),
        (command(format!("curl -d @a{}", " h".repeat(99))), "64 MiB"),
        (command("a ".repeat(1_000_001)), "1000000 words"),
        (
            command(format!("curl ^\n{}", " a".repeat(1_000_001))),
            "1000000 words",
        ),
        (command(format!("curl --{large}")), "no flag"),
    ] {
        let message = result.map(drop).unwrap_err().to_string();
        assert!(
            message.contains(expected) && message.len() < 250,
            "{expected}: {message}"
        );
    }
}

/// The text that a template without variables stands for.
fn literal(template: &Template) -> String {
    template
        .bind(&Scope::default(), Within::Text)
        .unwrap()
        .fixed()
        .unwrap()
        .to_owned()
}

proptest! {
    /// Both readers keep any body as it is, whatever it means to a shell or a template.
    #[test]
    fn any_body_is_imported_unchanged(text in "x[ a-c@&=\"'\\\\$`#(){}\n%\u{e9}<>|;]{0,40}") {
        let command = format!("curl http://h/ -H 'Content-Type: a/b' --data-raw '{}'", text.replace('\'', r"'\''"));
        for imported in [read(&command).unwrap(), recording(&[entry("/", &body("a/b", &text), &json!({}))]).unwrap()] {
            prop_assert_eq!(&literal(imported.requests[0].request.body.as_ref().unwrap()), &text);
        }
    }

    /// A damaged recording is read or refused, and whatever it captures is a valid expression.
    #[test]
    fn any_damaged_recording_is_read_or_refused(at in 0..400_usize, length in 0..9_usize, patch in "[ a1\"'\\\\<>=:,{}\\[\\]\u{e9}]{0,4}") {
        let form = page("<input type='hidden' name='guard' value='r3c0rded7Qm'> guard: 'an0therT0ken'");
        let entries = [entry("/", &json!({}), &form), entry("/an0therT0ken", &body(FORM, "guard=r3c0rded7Qm"), &json!({}))];
        let mut text = json!({ "log": { "entries": entries } }).to_string();
        text.replace_range(at.min(text.len())..(at + length).min(text.len()), &patch);
        match har(&text) {
            Ok(imported) => {
                for (_, from) in imported.requests.iter().flat_map(|one| &one.captures) {
                    prop_assert!(Check::parse(from).is_ok(), "{from}");
                }
            }
            Err(error) => prop_assert!(text.get(error.start..error.end).is_some(), "{error:?}"),
        }
    }

    /// Whatever somebody pastes, it is read or refused, and the place of a mistake is in the text.
    #[test]
    fn any_text_is_read_or_refused(words in "[ a-z@:/?&=\"'^\\\\$(){}\\[\\]\n%\u{e9}<>|;-]{0,60}", prefix in "(curl |curl -d |curl \\^\")") {
        let text = format!("{prefix}{words}");
        if let Err(error) = curl(&text, &|_| Err("no".into())) {
            prop_assert!(text.get(error.start..error.end).is_some(), "{error:?}");
        }
        prop_assert!(har(&text).is_err());
    }
}

#[test]
fn the_default_scheme_applies_to_urls_without_one() {
    let imported = read("curl a.example http://b.example --proto-default HTTPS --next c.example").unwrap();
    assert_eq!(
        shown(&imported),
        [
            "GET https://a.example/",
            "GET http://b.example/",
            "GET http://c.example/"
        ]
    );
    assert!(read("curl --proto-default ftp a.example").is_err());
    assert!(read("curl --proto-default $SCHEME a.example").is_err());
}

#[test]
fn a_generated_value_becomes_a_variable_under_any_name() {
    let command = r#"curl 'http://h/hook/T4kq9Zr2Lm8x/3f2b8c1e?state=Wd9Fs2Hq7n&page=2' -H 'X-Door: Gv3Nc6Yb1x' \
        -H 'X-Request-Id: 9d4a4e6b8a7c' -H 'Content-Type: application/json' \
        -d '{"user":"ann42@example.com","recovery":"q7Zr4Lm9Xc2V","codes":["Jm2Rz7Lk4w","Hd3Wf6Tg1Y"],"db":"postgres://a:hunter2000@db/x"}'"#;
    let imported = curl(command, &|_| Err("no file".into())).unwrap();
    let values: Vec<&str> = imported
        .secrets
        .iter()
        .map(|secret| secret.value.as_str())
        .collect();
    assert_eq!(
        values,
        [
            "T4kq9Zr2Lm8x",
            "Wd9Fs2Hq7n",
            "Gv3Nc6Yb1x",
            "q7Zr4Lm9Xc2V",
            "postgres://a:hunter2000@db/x",
            "Jm2Rz7Lk4w",
            "Hd3Wf6Tg1Y"
        ]
    );
}
