//! A response is timed by its arrival, however late the generator reads it.

use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::mpsc::{Receiver, sync_channel};
use std::thread;
use std::time::{Duration, Instant};

use tally_clients::{Control, Exchange, Hop, Options, Script, Sent, run, run_script};

use crate::sink::{Sink, accept, hold_until};
use crate::{given_time, options, schedule};

const REQUEST: &[u8] = b"GET / HTTP/1.1\r\n\r\n";
const RESPONSE: &[u8] = b"HTTP/1.1 204 No Content\r\n\r\n";

/// Two users with one request each. On the first response, the sending thread itself writes the second, and then stalls.
struct StallingScript {
    users_started: u32,
    unanswered: Receiver<TcpStream>,
    stall: Duration,
    resolved: Vec<Sent>,
}

impl Script for StallingScript {
    fn peek(&self) -> Option<(u64, u32)> {
        (self.users_started < 2).then_some((0, self.users_started))
    }

    fn take(&mut self, bytes: &mut Vec<u8>) -> u64 {
        bytes.extend_from_slice(REQUEST);
        self.users_started += 1;
        self.users_started.into()
    }

    fn on_redirect(&mut self, _: u32, _: Hop<'_>) {}

    fn on_resolved(&mut self, _: u32, _: &[u8], exchange: Exchange) {
        self.resolved.push(exchange.sent);
        if let Ok(mut stream) = self.unanswered.recv() {
            // The kernel turns timestamps on a moment after the first socket asks for them.
            hold_until(Instant::now() + self.stall);
            stream.write_all(RESPONSE).unwrap();
            hold_until(Instant::now() + self.stall);
        }
    }
}

#[test]
fn a_stalled_generator_adds_nothing_to_a_response_time() {
    given_time(|stall| {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let options = Options {
            connections_min: 0,
            ..options(listener.local_addr().unwrap())
        };
        let (hand_over, unanswered) = sync_channel(1);
        thread::spawn(move || {
            let [mut first, second] = std::array::from_fn(|_| {
                let (mut stream, _) = listener.accept().unwrap();
                stream.read_exact(&mut [0; REQUEST.len()]).unwrap();
                stream
            });
            hand_over.send(second.try_clone().unwrap()).unwrap();
            drop(hand_over);
            first.write_all(RESPONSE).unwrap();
            // Both stay open until the client leaves: the kernel would give an unread response the timestamp of the close.
            let _ = first.read(&mut [0]);
        });
        let mut script = StallingScript {
            users_started: 0,
            unanswered,
            stall,
            resolved: Vec::new(),
        };

        run_script(&options, &mut script, &Control::new(0).unwrap()).unwrap();

        let (second, stall) = (script.resolved[1], stall.as_nanos() as u64);
        assert!(second.service_ns() >= stall, "{second:?}");
        second.read_delay_ns >= stall / 2
    });
}

/// At this rate, responses are read only at the next send.
#[test]
fn no_response_is_timed_before_its_server_sent_it() {
    const WORK: Duration = Duration::from_micros(300);
    let sink = Sink::start(|arrival| {
        hold_until(Instant::now() + WORK);
        accept(arrival)
    });
    let requests = schedule(sink.address, 500, WORK * 3);

    let report = run(&options(sink.address), &requests, &Control::new(0).unwrap()).unwrap();

    assert_eq!(report.requests.len(), 500);
    for request in &report.requests {
        assert_eq!(request.status, 202);
        assert!(request.service_ns() >= WORK.as_nanos() as u64, "{request:?}");
    }
}
