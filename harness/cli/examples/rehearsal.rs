//! Measures the harness's own cost for a million requests (plan, generator, recorder and files) against a gateway that accepts
//! everything.
//!
//! `cargo run --release -p tally --example rehearsal [REQUESTS [RATE]]`; the gateway is another process, so that the memory
//! printed is the harness's alone.

#![allow(clippy::print_stdout, reason = "an example speaks to its user")]

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::process::{Command, Stdio};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use tally_config::Plan;
use tally_history::{Environment, Function, Metric, RunReader, RunStart, RunWriter, Window};

type Failure = Box<dyn std::error::Error + Send + Sync>;

/// As long as three certificates of four replicas.
const CERTIFICATE: usize = 480;

fn main() -> Result<(), Failure> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    if arguments.first().is_some_and(|first| first == "gateway") {
        return gateway();
    }
    let number = |place: usize, usual: u64| arguments.get(place).map_or(Ok(usual), |text| text.parse());
    let (count, rate) = (number(0, 1_000_000)?, number(1, 20_000)?);
    let mut child = Command::new(std::env::current_exe()?)
        .arg("gateway")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()?;
    let mut line = String::new();
    BufReader::new(child.stdout.take().ok_or("no output")?).read_line(&mut line)?;
    let result = execute(count, rate, line.trim().parse()?);
    // The gateway exits when its standard input closes.
    drop(child.stdin.take());
    child.wait()?;
    result
}

fn execute(count: u64, rate: u64, target: std::net::SocketAddr) -> Result<(), Failure> {
    let seconds = count.div_ceil(rate).max(1);
    let text = format!(
        "version = 1\nname = \"million\"\nseed = 1\nphases = {{ warmup = \"0s\", measure = \"{seconds}s\", drain = \"5s\" }}\n\
         [[load]]\nname = \"all\"\npattern = \"constant\"\nrate = \"{rate}/s\"\nexpr = {{ kind = \"tree\", depth = 2 }}\n\
         [[expect]]\nthat = \"lost == 0\"\n"
    );
    let experiment = tally_config::parse(&text, tally_platform_config::format())
        .map_err(|problems| format!("{problems:?}"))?;

    let root = tempfile::tempdir()?;
    let plan = Plan::expand(&experiment, tally_platform_config::format());
    say("plan");

    let start = RunStart {
        seed: 1,
        plan: &plan.fingerprint,
        target: "local",
        command: &[],
        experiment: text.as_bytes(),
    };
    let environment = Environment::observe("release");
    let run = RunWriter::create(root.path(), "million", start, &experiment, &plan, environment)?;
    say("plan.json");

    let begun = Instant::now();
    let finished = tally_platform_target::rehearse(plan, target, run.trial(1)?)?;
    println!("{finished:?} in {:.1} s", begun.elapsed().as_secs_f64());
    say("trial");

    let trial = RunReader::open(root.path(), "latest")?.trials()?.remove(0);
    let (analysis, check) = tally_platform_history::registry().analyze(
        &trial,
        Vec::new(),
        &tally_checkers::Options::default(),
    )?;
    say("check");

    let summary = analysis.summary(Window::ALWAYS);
    say("analysis");
    println!(
        "{} requests checked, p99 {:?} ns",
        check.requests,
        summary.number(Function::P99, Metric::Latency, "")
    );
    Ok(())
}

/// Prints the peak memory of this process so far (`VmHWM`, proc_pid_status(5)).
fn say(what: &str) {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let peak = status
        .lines()
        .find_map(|line| line.strip_prefix("VmHWM:"))
        .unwrap_or("?");
    println!("{what:10} peak so far {}", peak.trim());
}

/// Says 202 to every POST and answers it on the stream with a task and its certificate.
fn gateway() -> Result<(), Failure> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    println!("{}", listener.local_addr()?);
    std::io::stdout().flush()?;
    let (report, reported) = channel();
    let reported = Arc::new(Mutex::new(reported));
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let (report, reported) = (report.clone(), Arc::clone(&reported));
            std::thread::spawn(move || serve(stream, &report, &reported));
        }
    });
    std::io::stdin().read_to_end(&mut Vec::new())?;
    Ok(())
}

fn serve(mut stream: TcpStream, report: &Sender<u128>, reported: &Mutex<Receiver<u128>>) -> Option<()> {
    stream.set_nodelay(true).ok()?;
    let mut received = Vec::new();
    let mut piece = [0; 4_096];
    loop {
        let head = received.windows(4).position(|window| window == b"\r\n\r\n");
        if let Some(head) = head {
            let text = String::from_utf8_lossy(&received[..head]).to_ascii_lowercase();
            if text.starts_with("get") {
                return answer(stream, reported);
            }
            let header = |name: &str| {
                text.lines()
                    .find_map(|line| line.strip_prefix(name))
                    .map(str::trim)
            };
            let body: usize = header("content-length:")?.parse().ok()?;
            let id: u128 = header("idempotency-key:")?
                .rsplit('-')
                .next()?
                .parse::<u128>()
                .ok()?
                + 1;
            while received.len() < head + 4 + body {
                let count = stream.read(&mut piece).ok().filter(|count| *count > 0)?;
                received.extend_from_slice(&piece[..count]);
            }
            received.drain(..head + 4 + body);
            let body = format!("{{\"id\":\"{id:032x}\"}}");
            let length = body.len();
            write!(
                stream,
                "HTTP/1.1 202 Accepted\r\nContent-Length: {length}\r\n\r\n{body}"
            )
            .ok()?;
            report.send(id).ok()?;
        } else {
            let count = stream.read(&mut piece).ok().filter(|count| *count > 0)?;
            received.extend_from_slice(&piece[..count]);
        }
    }
}

fn answer(mut stream: TcpStream, reported: &Mutex<Receiver<u128>>) -> Option<()> {
    write!(
        stream,
        "HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\n\r\n"
    )
    .ok()?;
    let reported = reported.lock().unwrap_or_else(PoisonError::into_inner);
    let mut seed = 1_u64;
    while let Ok(id) = reported.recv() {
        let mut tasks = String::new();
        for index in 0..3 {
            let mut certificate = String::with_capacity(CERTIFICATE);
            while certificate.len() < CERTIFICATE {
                seed = seed
                    .wrapping_mul(6_364_136_223_846_793_005)
                    .wrapping_add(1_442_695_040_888_963_407);
                certificate.push_str(&format!("{:08x}", seed >> 32));
            }
            let comma = if index == 0 { "" } else { "," };
            tasks.push_str(&format!(
                "{comma}{{\"job\":{{\"task\":\"{id:032x}.{index}\",\"operation\":\"add\",\"left\":\"1\",\"right\":\"2\"}},\
                 \"outcome\":\"3\",\"set\":\"add-0\",\"certificate\":\"{certificate}\",\"ready\":1,\"dispatched\":2,\"done\":3}}"
            ));
        }
        write!(
            stream,
            "data: {{\"id\":\"{id:032x}\",\"outcome\":\"3\",\"tasks\":[{tasks}],\"accepted\":1,\"folded\":2}}\n\n"
        )
        .ok()?;
    }
    Some(())
}
