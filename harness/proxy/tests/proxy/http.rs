//! HTTP on a route that follows its requests. A test plays both the client and the program.

use tally_proxy::{HttpFault, InjectedHttp, OtherProtocol};

use super::*;

const OK: &str = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok";
const INJECTED_HEAD: &str =
    "HTTP/1.1 503 Service Unavailable\r\nContent-Type: text/plain\r\nContent-Length: 18\r\n";
const GOOD: &str = "GET /good HTTP/1.1\r\n\r\n";
const BAD: &str = "GET /bad/1?a=b HTTP/1.1\r\n\r\n";

struct Ends {
    proxy: Proxy,
    listener: TcpListener,
    client: TcpStream,
    program: TcpStream,
}

impl Ends {
    fn connect() -> Self {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let route = Route {
            to: vec![listener.local_addr().unwrap()],
            is_http: true,
            ..Route::default()
        };
        let proxy = Proxy::start(vec![route]).unwrap();
        Self {
            client: client(&proxy),
            program: accept(&listener),
            proxy,
            listener,
        }
    }

    /// Affects every request for a path below `/bad/`.
    fn inject(&self, status: Option<u16>, delay: Duration) -> InjectedHttp {
        let fault = HttpFault {
            status,
            delay,
            share: 1.0,
            methods: Vec::new(),
            path: Some("/bad/*".to_owned()),
        };
        self.proxy.inject_http(0, fault, 0)
    }

    fn upstream(&mut self, text: &str) {
        send(&mut self.client, text);
        receive(&mut self.program, text);
    }

    fn downstream(&mut self, text: &str) {
        send(&mut self.program, text);
        receive(&mut self.client, text);
    }

    /// The program's connection ends without a further byte, and a new one begins.
    fn reconnect(&mut self) {
        assert!(is_closed(&mut self.program));
        self.program = accept(&self.listener);
    }
}

fn accept(listener: &TcpListener) -> TcpStream {
    let (stream, _) = listener.accept().unwrap();
    stream.set_read_timeout(Some(LONG)).unwrap();
    stream.set_nodelay(true).unwrap();
    stream
}

/// In small pieces, so that heads and lines are cut.
fn send(stream: &mut TcpStream, text: &str) {
    for piece in text.as_bytes().chunks(7) {
        stream.write_all(piece).unwrap();
    }
}

fn receive(stream: &mut TcpStream, text: &str) {
    assert_eq!(String::from_utf8(read_reply(stream, text.len())).unwrap(), text);
}

fn is_closed(stream: &mut TcpStream) -> bool {
    stream.read(&mut [0]).unwrap() == 0
}

fn injected() -> String {
    format!("{INJECTED_HEAD}\r\ninjected by Tally\n")
}

/// Each body looks like a request that the fault would answer.
#[test]
fn messages_pass_unchanged_and_the_request_after_them_is_found() {
    let length = BAD.len();
    let sized = format!("Content-Length: {length}\r\n\r\n");
    let chunked = format!("Transfer-Encoding: chunked\r\n\r\n{length:x};a=b\r\n{BAD}\r\n0\r\nSum: 1\r\n\r\n");
    let mut ends = Ends::connect();
    let fault = ends.inject(Some(503), Duration::ZERO);

    for (request, response) in [
        (
            format!("PUT /a HTTP/1.1\r\n{sized}{BAD}"),
            format!("HTTP/1.1 200 OK\r\n{chunked}"),
        ),
        (
            format!("PUT /a HTTP/1.1\r\n{chunked}"),
            format!("HTTP/1.1 103 Hints\r\n\r\n{OK}"),
        ),
        (
            "HEAD /a HTTP/1.1\r\n\r\n".to_owned(),
            format!("HTTP/1.1 200 OK\r\n{sized}"),
        ),
        (GOOD.to_owned(), format!("HTTP/1.1 304 Not Modified\r\n{sized}")),
        (
            "GET /a HTTP/1.1\r\nUpgrade: websocket\r\n\r\n".to_owned(),
            OK.to_owned(),
        ),
        (
            format!("PUT /a HTTP/1.1\r\nExpect: 100-continue\r\n{sized}"),
            "HTTP/1.1 100 Continue\r\n\r\n".to_owned(),
        ),
        (BAD.to_owned(), OK.to_owned()),
        // The response comes before the body.
        (format!("PUT /a HTTP/1.1\r\n{sized}"), OK.to_owned()),
        (BAD.to_owned(), String::new()),
    ] {
        ends.upstream(&request);
        ends.downstream(&response);
    }
    send(&mut ends.client, BAD);
    receive(&mut ends.client, &injected());

    let counts = fault.counts();
    assert_eq!((counts.requests, counts.matched, counts.affected), (8, 1, 1));
    assert_eq!(counts.unmatched_example.as_deref(), Some("PUT /a"));
}

#[test]
fn pipelined_requests_on_an_older_connection_are_answered_in_order() {
    let mut ends = Ends::connect();
    ends.upstream(BAD);
    ends.downstream(OK);

    let fault = ends.inject(Some(503), Duration::ZERO);
    let upload = "POST /bad/ HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n0\r\n\r\n";
    send(
        &mut ends.client,
        &[GOOD, upload, "HEAD /bad/ HTTP/1.1\r\n\r\n", GOOD].concat(),
    );
    receive(&mut ends.program, GOOD);
    ends.downstream(OK);
    receive(&mut ends.client, &format!("{}{INJECTED_HEAD}\r\n", injected()));
    ends.reconnect();
    receive(&mut ends.program, GOOD);
    ends.downstream(OK);

    fault.heal();
    ends.upstream(BAD);
    let counts = fault.counts();
    assert_eq!((counts.affected, counts.spared_since_healing), (2, 1));
}

#[test]
fn an_answer_closes_a_connection_on_which_no_request_can_follow() {
    for request in [
        "PUT /bad/ HTTP/1.1\r\nExpect: 100-continue\r\nContent-Length: 5\r\n\r\n",
        "GET /bad/ HTTP/1.1\r\nConnection: close\r\n\r\n",
        "GET /bad/ HTTP/1.0\r\n\r\n",
    ] {
        let mut ends = Ends::connect();
        let _fault = ends.inject(Some(503), Duration::ZERO);
        send(&mut ends.client, request);
        receive(
            &mut ends.client,
            &format!("{INJECTED_HEAD}Connection: close\r\n\r\ninjected by Tally\n"),
        );
        assert!(is_closed(&mut ends.client) && is_closed(&mut ends.program));
    }
}

#[test]
fn a_request_is_held_for_the_delay_or_until_the_fault_ends() {
    let mut ends = Ends::connect();
    let (delay, start) = (Duration::from_millis(100), Instant::now());
    let short = ends.inject(None, delay);
    send(&mut ends.client, BAD);
    ends.reconnect();
    receive(&mut ends.program, BAD);
    assert!(start.elapsed() >= delay);
    ends.downstream(OK);
    drop(short);

    let endless = ends.inject(None, Duration::from_hours(1));
    send(&mut ends.client, BAD);
    assert!(is_closed(&mut ends.program));
    endless.heal();
    receive(&mut accept(&ends.listener), BAD);
}

#[test]
fn each_side_learns_when_the_other_closes() {
    let mut ends = Ends::connect();
    ends.upstream(GOOD);
    ends.downstream("HTTP/1.1 200 OK\r\n\r\nan endless stream");
    ends.client.shutdown(Shutdown::Write).unwrap();
    assert!(is_closed(&mut ends.program));
    ends.downstream("its end");
    drop(ends.program);
    assert!(is_closed(&mut ends.client));

    let mut idle = Ends::connect();
    drop(idle.program);
    assert!(is_closed(&mut idle.client));
}

#[test]
fn other_protocols_pass_unchanged_and_are_reported() {
    let switched = "HTTP/1.1 101 Switching Protocols\r\n\r\nhello";
    for (first, reply, expected) in [
        ("\x16\x03\x01", "\x16", Some(OtherProtocol::Tls)),
        (
            "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
            "\0",
            Some(OtherProtocol::Http2),
        ),
        (
            "GET / HTTP/1.1\r\nUpgrade: h2c\r\n\r\n",
            switched,
            Some(OtherProtocol::Http2),
        ),
        ("GET / HTTP/1.1\r\nUpgrade: websocket\r\n\r\n", switched, None),
        ("PING", "+PONG", Some(OtherProtocol::Unknown)),
        ("", "220 the server speaks first", Some(OtherProtocol::Unknown)),
    ] {
        let mut ends = Ends::connect();
        ends.client.write_all(first.as_bytes()).unwrap();
        receive(&mut ends.program, first);
        ends.downstream(reply);

        let fault = ends.inject(Some(503), Duration::ZERO);
        ends.upstream(BAD);
        let counts = fault.counts();
        assert_eq!(
            (counts.requests, counts.other_protocol),
            (0, expected),
            "{first:?}"
        );
    }
}

#[test]
fn faults_of_the_network_still_apply() {
    let mut ends = Ends::connect();
    ends.upstream(GOOD);
    let _reset = ends.proxy.inject(0, NetworkFault::Reset, 0);
    assert!(is_reset(&mut ends.client) && is_reset(&mut ends.program));
}
