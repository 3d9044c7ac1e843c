//! Delays, pauses and freezes are measured with their true length.

use std::sync::OnceLock;
use std::time::{Duration, Instant};

use super::mock_server::{MockServer, response};
use super::program::turn_alone;
use super::{MS, close, judged, latency};

/// An injected delay of 50 ms adds 50 ms to the median. The tolerance is the noise measured without the fault.
#[test]
fn a_delay_is_measured_with_its_true_length() {
    let _turn = turn_alone();
    let server = MockServer::on("127.0.0.1:0", |_| response("200 OK", "", b""));
    let url = format!("http://{}", server.address);
    let text = format!(
        "version = 1\nname = \"delay\"\nphases = {{ warmup = \"500ms\", measure = \"7s\", drain = \"5s\" }}\n\
         [target]\nurl = \"{url}\"\n\
         [[load]]\nname = \"all\"\npattern = \"constant\"\nrate = \"200/s\"\nrequest = \"GET /\"\n\
         [[fault]]\nname = \"far\"\nkind = \"slow\"\ndelay = \"50ms\"\nat = \"2s\"\nfor = \"4s\"\n"
    );
    judged(
        "delay",
        |_| text.clone(),
        |_, trial| {
            let without = latency(trial, "steady", "p50");
            let noise = without - latency(trial, "steady", "min");
            let more = latency(trial, "during", "p50") - without;
            close("the delay", more, 50.0, 1.0 + noise)?;
            // What the proxy itself counted: half of the delay in each direction.
            let evidence = trial["faults"][0]["healed"]["evidence"].as_str().unwrap();
            let held = evidence.rsplit_once("for ").unwrap().1.split(' ').next().unwrap();
            let held: f64 = held.parse().unwrap();
            if held < 25.0 {
                return Err(format!("the proxy held nothing for 25 ms: {evidence}"));
            }
            Ok(())
        },
    );
}

/// A server that freezes for a second gets requests at the same rate as before. So a request due at the start of the freeze
/// waits a second, one due at its end not at all, and the others in between: the p-th percentile is p hundredths of a second.
#[test]
fn a_frozen_second_gives_the_closed_form() {
    const RATE: u64 = 100;
    let _turn = turn_alone();
    let text = |_: &_| {
        let thaw = OnceLock::new();
        // The warm-up lasts a second, and its requests are numbered too.
        let server = MockServer::on("127.0.0.1:0", move |request| {
            let number = request
                .split(['/', ' '])
                .nth(2)
                .and_then(|text| text.parse().ok());
            if number.is_some_and(|number: u64| number >= RATE) {
                let thaw = *thaw.get_or_init(|| Instant::now() + Duration::from_secs(1));
                std::thread::sleep(thaw.saturating_duration_since(Instant::now()));
            }
            response("200 OK", "", b"")
        });
        format!(
            "version = 1\nname = \"frozen\"\nphases = {{ warmup = \"1s\", measure = \"1s\", drain = \"5s\" }}\n\
             [target]\nurl = \"http://{}\"\n\
             [[load]]\nname = \"all\"\npattern = \"constant\"\nrate = \"{RATE}/s\"\nrequest = \"GET /{{{{ n }}}}\"\n",
            server.address
        )
    };
    judged("frozen", text, |_, trial| {
        // The last request due waited for a hundredth of a second, plus the delay of this machine.
        let noise = latency(trial, "steady", "min") - 1_000.0 / RATE as f64;
        for (which, share) in [
            ("p50", 0.5),
            ("p75", 0.75),
            ("p90", 0.9),
            ("p95", 0.95),
            ("p99", 0.99),
            ("max", 1.0),
        ] {
            let truth = share * 1_000.0;
            close(
                which,
                latency(trial, "steady", which),
                truth,
                truth / 100.0 + noise,
            )?;
        }
        Ok(())
    });
}

/// A server that logs when it answered.
const WRITING: &str = r#"
import http.server, sys, time

answered = open(sys.argv[2], "w", buffering=1)

class Writing(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Length", "0")
        self.end_headers()
        answered.write(f"{time.monotonic_ns()}\n")

    def log_message(self, *_):
        pass

http.server.ThreadingHTTPServer.request_queue_size = 1024
http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Writing).serve_forever()
"#;

/// A program that is paused for ten seconds has a measured outage of ten seconds, as its own log confirms.
#[test]
fn a_pause_is_measured_as_long_as_the_program_saw_it() {
    if std::process::Command::new("python3").arg("-V").output().is_err() {
        return crate::program::skip("python3 is not installed");
    }
    let _turn = turn_alone();
    let text = |sandbox: &super::Sandbox| {
        let program = sandbox.write("writing.py", WRITING);
        let notes = sandbox.path("answered").display().to_string();
        format!(
            "version = 1\nname = \"stop\"\nphases = {{ warmup = \"500ms\", measure = \"12s\", drain = \"5s\" }}\n\
             [target]\ncommand = [\"python3\", \"{program}\", \"{{{{ port }}}}\", \"{notes}\"]\ntimeout = \"30s\"\n\
             [[load]]\nname = \"all\"\npattern = \"constant\"\nrate = \"20/s\"\nrequest = \"GET /\"\n\
             [[fault]]\nname = \"stop\"\nkind = \"pause\"\nat = \"1s\"\nfor = \"10s\"\n"
        )
    };
    judged("stop", text, |sandbox, trial| {
        let notes = std::fs::read_to_string(sandbox.path("answered")).unwrap();
        let mut times: Vec<f64> = notes.lines().map(|line| line.parse().unwrap()).collect();
        times.sort_by(f64::total_cmp);
        let gaps = times.windows(2).map(|pair| pair[1] - pair[0]);
        let truth = gaps.fold(0.0, f64::max) / MS;
        let gap = trial["summary"]["faults"][0]["answer_gap"].as_f64().unwrap() / MS;
        close("the gap that the program noted", truth, 10_000.0, 500.0)?;
        close("`answer_gap`", gap, truth, 100.0)
    });
}
