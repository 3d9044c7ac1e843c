//! Requests as browsers save and copy them, and as people write them down.

use std::time::Duration;

use proptest::prelude::*;
use tally_request::Template;
use tally_request::import::{Imported, curl, har, is_curl, is_har, unsupported_format};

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
        known.ok_or_else(|| format!("`{name}` is not there"))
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
    ("curl -I http://h", "HEAD http://h/"),
    ("curl -d a=1 -d 'b=2' http://h/x", "POST http://h/x\nContent-Type: application/x-www-form-urlencoded\n\na=1&b=2"),
    ("curl -G -d a=1 --data-urlencode 'q=x y&z' http://h/x?c=3", "GET http://h/x?c=3&a=1&q=x%20y%26z"),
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
    ("curl \"http://h/$ID/${PART}x\"", "GET http://h/{{ env.ID }}/{{ env.PART }}x"),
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
    assert!(wishes.insecure && wishes.location && wishes.http2);
    assert_eq!(
        (wishes.patience, wishes.authorities.as_deref()),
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
        (r#"{"openapi":"3.1.0","paths":{"log":{}}}"#, "OpenAPI"),
        (
            "swagger: '2.0'\ninfo:\n  description: |\n    curl http://h/",
            "OpenAPI",
        ),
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
        r#"curl -d '{"openapi":1}' http://h/"#,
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

proptest! {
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
