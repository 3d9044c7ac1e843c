//! WebSockets. `tests/zoo/sockets.py` has real servers, TLS and faults.

use std::io::{ErrorKind, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tungstenite::Message;
use tungstenite::handshake::server::{ErrorResponse, Request, Response};
use tungstenite::protocol::CloseFrame;

use super::flow::says;
use super::mock_server::response;
use super::program::{Done, Sandbox, service_turn};

/// What the broker does with every fifth message that it is to keep or to pass on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Defect {
    None,
    Drops,
    Repeats,
    Swaps,
}

#[derive(Default)]
struct Published {
    count: usize,
    messages: Vec<String>,
}

impl Published {
    fn add(&mut self, message: &str, defect: Defect) {
        self.count += 1;
        let end = self.messages.len();
        match if self.count.is_multiple_of(5) {
            defect
        } else {
            Defect::None
        } {
            Defect::None => self.messages.push(message.to_owned()),
            Defect::Drops => {}
            Defect::Repeats => self.messages.extend([message.to_owned(), message.to_owned()]),
            Defect::Swaps => self.messages.insert(end - 1, message.to_owned()),
        }
    }
}

/// Serves until the tests end. Over HTTP, `/login` sets a cookie, `/publish/TEXT` publishes and `/kept/TEXT` finds a message.
/// A WebSocket needs that cookie at `/private`, and gets what is published at `/listen`. Each first gets `welcome`; a text is
/// published and echoed, and `bye` is answered by a close.
fn broker(defect: Defect) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let published = Arc::new(Mutex::new(Published::default()));
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let published = Arc::clone(&published);
            std::thread::spawn(move || serve(stream, &published, defect));
        }
    });
    address
}

fn serve(mut stream: TcpStream, published: &Mutex<Published>, defect: Defect) -> Option<()> {
    stream.set_nodelay(true).ok()?;
    let mut head = [0; 2_048];
    loop {
        let length = stream.peek(&mut head).ok().filter(|length| *length > 0)?;
        let request = String::from_utf8_lossy(&head[..length]).into_owned();
        let path = request.split(' ').nth(1)?;
        if request.contains("Upgrade: websocket") && path != "/plain" {
            return talk(stream, path == "/listen", published, defect);
        }
        stream.read_exact(&mut head[..length]).ok()?;
        let mut published = published.lock().unwrap();
        let kept = path
            .strip_prefix("/kept/")
            .map(|text| published.messages.iter().find(|kept| *kept == text).cloned());
        let reply = match (kept, path.strip_prefix("/publish/")) {
            (Some(Some(text)), _) => response("200 OK", "", text.as_bytes()),
            (Some(None), _) => response("404 Not Found", "", b""),
            (None, text) => {
                text.inspect(|text| published.add(text, defect));
                response("200 OK", "Set-Cookie: user=ann\r\n", b"")
            }
        };
        stream.write_all(&reply).ok()?;
    }
}

fn talk(stream: TcpStream, listens: bool, published: &Mutex<Published>, defect: Defect) -> Option<()> {
    let admit = |request: &Request, mut response: Response| {
        if request.uri() == "/private"
            && request
                .headers()
                .get("cookie")
                .is_none_or(|cookie| cookie != "user=ann")
        {
            let mut refusal = ErrorResponse::new(None);
            *refusal.status_mut() = 401.try_into().unwrap();
            return Err(refusal);
        }
        let protocol = request.headers().get("sec-websocket-protocol").cloned();
        response.headers_mut().extend(protocol.map(|name| {
            (
                "sec-websocket-protocol"
                    .parse::<tungstenite::http::HeaderName>()
                    .unwrap(),
                name,
            )
        }));
        Ok(response)
    };
    let mut socket = tungstenite::accept_hdr(stream, admit).ok()?;
    socket.send(Message::text("welcome")).ok()?;
    socket
        .get_ref()
        .set_read_timeout(listens.then_some(Duration::from_millis(5)))
        .ok()?;
    let mut next = published.lock().unwrap().messages.len();
    loop {
        match socket.read() {
            Ok(Message::Text(text)) if text == "bye" => {
                let reason = "no more".into();
                socket
                    .close(Some(CloseFrame {
                        code: 1008.into(),
                        reason,
                    }))
                    .ok()?;
            }
            Ok(Message::Text(text)) => {
                published.lock().unwrap().add(&text, defect);
                socket.send(Message::Text(text)).ok()?;
            }
            Ok(Message::Binary(bytes)) => socket
                .send(Message::text(format!("{} bytes", bytes.len())))
                .ok()?,
            Err(tungstenite::Error::Io(error)) if error.kind() == ErrorKind::WouldBlock => {}
            other => drop(other.ok()?),
        }
        // The last one is held back, so that the next can overtake it.
        let messages = published
            .lock()
            .unwrap()
            .messages
            .get(next..)
            .map_or_default(<[_]>::to_vec);
        for message in messages.iter().rev().skip(1).rev().filter(|_| listens) {
            socket.send(Message::text(message)).ok()?;
            next += 1;
        }
    }
}

fn run(defect: Defect, measure: &str, loads: &str, flags: &[&str]) -> Done {
    let text = format!(
        "version = 1\nname = 'case'\nphases = {{ measure = '{measure}', drain = '30s' }}\n\
         target.url = 'ws://{}'\n[[load]]\nname = 'chat'\n{loads}",
        broker(defect)
    );
    let sandbox = Sandbox::new();
    let _turn = service_turn();
    sandbox.tally(&[&["run", &sandbox.write("case.toml", &text)], flags].concat())
}

fn steps(steps: &str, flags: &[&str]) -> Done {
    run(
        Defect::None,
        "1m",
        &format!("users = 2\niterations = 4\n{steps}"),
        flags,
    )
}

#[test]
fn steps_on_a_websocket_share_the_login_and_variables_of_http() {
    let scenario = r#"login.request = "GET /login"
steps = [
  { request = "WS /private", headers.sec-websocket-protocol = "v1", check = "header('sec-websocket-protocol') == 'v1'" },
  { send = { key = "{{ id }}" }, wait = "json('$.key') == id", capture.key = "json('$.key')" },
  { request = "GET /publish/{{ key }}" },
  { wait = "body == 'welcome'" },
  { send = "one {{ key }}" },
  { send = "abc", binary = true, wait = "body == '3 bytes'" },
  { wait = "body contains 'one '", check = "body contains id" },
  { ping = true },
  { close = true },
]"#;
    says(
        &steps(scenario, &[]).expect_of_run(0),
        "38 of 38 requests succeeded",
    );
    says(&steps(scenario, &["--once"]).expect(0), "SEND-BINARY-WAIT");
}

#[test]
fn a_step_fails_with_what_the_server_did() {
    for (path, step, why) in [
        ("/private", "{ ping = true }", "401"),
        ("/plain", "{ ping = true }", "answered the handshake with 200"),
        ("/", "{ send = 'bye' }", "CLOSED_1008"),
        (
            "/",
            "{ send = 'a', wait = \"body == 'b'\" }",
            "no message met `body == 'b'`",
        ),
        // A message that came before the request is no answer to it.
        (
            "/",
            "{ ping = true }, { send = 'a', wait = \"body == 'welcome'\" }",
            "timeout",
        ),
    ] {
        let scenario = format!("steps = [{{ request = 'WS {path}' }}, {step}]");
        says(
            &steps(&scenario, &["--once", "--set", "target.timeout=2s"]).expect(1),
            why,
        );
    }
}

#[test]
fn an_error_in_a_message_is_no_success() {
    let call = |body: &str| {
        format!("login.request = 'WS /'\nsteps = [{{ send = {body}, wait = \"json('$.id') == id\" }}]")
    };
    let standard = call("{ jsonrpc = '2.0', id = '{{ id }}', error.code = 1 }");
    says(&steps(&standard, &[]).expect_of_run(1), "BODY_ERROR");
    let own = call("{ id = '{{ id }}', ok = false }");
    steps(&own, &[]).expect_of_run(0);
    // The connection stays open.
    let declared = [
        "--set",
        "target.error=json('$.ok') == false",
        "--set",
        "load.chat.users=1",
    ];
    says(&steps(&own, &declared).expect_of_run(1), "1 of 5 requests");
}

#[test]
fn the_websocket_of_a_login_lasts_and_is_opened_again_when_it_has_ended() {
    let lasting = "login.request = 'WS /'\nsteps = [{ ping = true }";
    says(
        &steps(&format!("{lasting}]"), &["--set", "load.chat.users=1"]).expect_of_run(0),
        "5 of 5 requests",
    );
    says(
        &steps(&format!("{lasting}, {{ close = true }}]"), &[]).expect_of_run(0),
        "12 of 12 requests",
    );
    says(
        &steps(&format!("{lasting}, {{ send = 'bye' }}]"), &[]).expect_of_run(1),
        "8 of 12 requests",
    );
}

#[test]
fn writes_over_a_websocket_are_read_back() {
    let load = r#"users = 2
iterations = 12
login = [{ request = "GET /login" }, { request = "WS /private" }]
steps = [{ send = "{{ id }}", wait = "body == id", effect = "write" }]
[[check]]
name = "kept"
when = "after"
within = "0s"
request = "/kept/{{ id }}"
that = "body == id""#;
    says(
        &run(Defect::None, "1m", load, &[]).expect_of_run(0),
        "12 acknowledged writes read back",
    );
    says(&run(Defect::Drops, "1m", load, &[]).expect(4), " lost");
}

#[test]
fn listeners_find_each_defect_of_delivery_and_no_other() {
    let on_socket = "users = 1\nthink = '20ms'\nlogin.request = 'WS /'\nsteps = [{ send = '{{ id }}' }]";
    let over_http = "rate = '20/s'\nrequest = 'GET /publish/{{ id }}'";
    let cases = [
        (on_socket, Defect::None, 0, "deliveries to listeners"),
        (on_socket, Defect::Drops, 4, "it never reached the listener"),
        (on_socket, Defect::Swaps, 1, "which was sent later"),
        (over_http, Defect::None, 0, "delivery_time p50"),
        (over_http, Defect::Repeats, 4, "and again at"),
    ];
    for (sender, defect, code, text) in cases {
        let loads = format!(
            "{sender}\n[[load]]\nname = 'ears'\nusers = 2\nthink = '100ms'\nlogin.request = 'WS /listen'\nsteps = [{{ ping = true }}]\n\
             listen = {{ to = 'chat', delivery = 'exactly-once', fifo = true, within = '500ms' }}\n\
             [[expect]]\nthat = 'max(delivery_time) < 1m'"
        );
        let done = run(defect, "3s", &loads, &[]);
        says(
            &if code == 0 {
                done.expect_of_run(0)
            } else {
                done.expect(code)
            },
            text,
        );
    }
}

#[test]
fn listeners_that_hear_nothing_prove_nothing() {
    let loads = "rate = '20/s'\nrequest = 'GET /publish/{{ id }}'\n[[load]]\nname = 'ears'\nusers = 1\nthink = '100ms'\n\
                 login.request = 'WS /'\nsteps = [{ ping = true }]\nlisten.to = 'chat'";
    says(
        &run(Defect::None, "1s", loads, &[]).expect(3),
        "got a message with the",
    );
}

#[test]
fn mistakes_are_refused_with_their_remedy() {
    for (scenario, why) in [
        ("steps = [{ send = 'a' }]", "no step before this one opens"),
        ("request = 'WS /'", "only a step can open"),
        (
            "steps = [{ request = 'WS /' }, { send = 'a', ping = true }]",
            "not both",
        ),
        (
            "steps = [{ request = 'WS /' }, { send = 'a', effect = 'write' }]",
            "add `wait`",
        ),
        (
            "steps = [{ request = 'WS /' }, { ping = true }]\nlisten.to = 'chat'",
            "no load or step that sends",
        ),
        ("steps = [{ request = 'WS /', answer = ['2'] }]", "two texts"),
    ] {
        says(&steps(scenario, &[]).expect(2), why);
    }
    says(
        &steps("steps = [{ request = 'WS /' }]", &["--set", "target.http=2"]).expect(2),
        "needs HTTP/1.1",
    );
}

#[test]
fn the_load_command_sends_its_body_on_a_websocket() {
    let url = format!("ws://{}/", broker(Defect::None));
    let _turn = service_turn();
    for flags in [&["-d", "{{ id }}"][..], &[]] {
        let done =
            Sandbox::new().tally(&[&["load", &url, "--rate", "20/s", "--for", "500ms"], flags].concat());
        says(&done.expect_of_run(0), "requests succeeded");
    }
}
