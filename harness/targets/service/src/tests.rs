//! Sends load in the protocol of `protocol/line.rs`.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpListener};
use std::sync::Mutex;
use std::sync::atomic::AtomicU64;
use std::time::Instant;

use tally_config::{Format, Plan, Share};
use tally_core::Silent;
use tally_history::{Cause, Outcome};
use tally_request::Scope;

use crate::lane::Numbers;
use crate::probe::Probe;
use crate::requests::BoundLoads;
use crate::sender::{Completed, Sender};

/// Echoes the number of a request, but refuses 1, is unsure of 2, and gets 3 wrong.
fn serve() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            for line in BufReader::new(stream.try_clone().unwrap())
                .lines()
                .map_while(Result::ok)
            {
                let response = match line.trim_start_matches("ECHO ") {
                    "1" => "-no\n".to_owned(),
                    "2" => "?perhaps\n".to_owned(),
                    "3" => "+three\n".to_owned(),
                    rest => format!("+{rest}\n"),
                };
                stream.write_all(response.as_bytes()).unwrap();
            }
        }
    });
    address
}

/// From the experiment file through the probe and the engine to the outcomes, with nothing but its file and its registry line.
#[test]
fn a_new_protocol_carries_load() {
    let address = serve();
    let text = format!(
        r#"version = 1
name = "line"
phases = {{ warmup = "0s", measure = "1s" }}
target = {{ url = "line://{address}", connections = 1 }}
load = [{{ name = "echo", pattern = "constant", rate = "200/s", request = "ECHO {{{{ n }}}}" }}]
check = [{{ name = "echoed", that = "json('$') == n" }}]
"#
    );
    let format = Format::default().with_schemes(crate::schemes());
    let experiment = tally_config::parse(&text, &format).unwrap();
    let (service, plan) = (experiment.service().unwrap(), &Plan::expand(&experiment, &format));
    let url = service.url.as_ref().unwrap();
    assert_eq!(url.to_string(), format!("line://{address}/"));
    assert_eq!(url.to_string().try_into().as_ref(), Ok(url));
    let probe = Probe::new(&experiment, service, url, &[address], &Scope::default()).unwrap();
    probe.ask().unwrap();
    let (records, start) = (Mutex::new(Vec::new()), Instant::now());
    let sender = Sender {
        service,
        plan,
        numbers: &Numbers::of(plan),
        loads: &BoundLoads::at(&experiment, service, plan, url, "run").unwrap(),
        options: probe.options(),
        share: Share::ALL,
        start,
        on_complete: &|completed: Completed| records.lock().unwrap().push(completed.record),
    };
    let cx = Silent(|| start.elapsed().as_nanos() as u64, || false);
    sender.send(&cx, &AtomicU64::new(0)).unwrap();
    let mut records = records.into_inner().unwrap();
    records.sort_by_key(|record| record.op.id);
    let mut expected = vec![(Outcome::Ok, None); 200];
    expected[1] = (Outcome::Fail, Some(Cause::Status));
    expected[2] = (Outcome::Unknown, Some(Cause::Status));
    expected[3] = (Outcome::Unknown, Some(Cause::Check));
    let outcomes = records
        .iter()
        .map(|record| (record.done.outcome, record.done.cause));
    assert_eq!(outcomes.collect::<Vec<_>>(), expected);
    let evidence = records[1].done.transcript.as_ref().unwrap();
    assert_eq!((&*evidence.request, &*evidence.response), ("ECHO 1", "400 no"));
}
