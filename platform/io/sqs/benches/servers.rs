//! Durable messages per second and the time from send to receive: `tally serve queue` beside moto, one after the other in one
//! run, through the same client, by the real SDK.
//!
//! Both servers are processes of their own. Ours writes every message to disk before it answers; moto keeps them in memory.
//! moto is measured only if it is installed (`tests/emulators`, `TALLY_EMULATORS`).

#![allow(clippy::print_stdout, reason = "a benchmark reports on standard output")]
#![allow(clippy::unwrap_used, reason = "a benchmark that fails must stop")]
#![allow(dead_code, reason = "shared with tests that use more of it")]

#[path = "../tests/conformance/emulator.rs"]
mod emulator;
#[path = "../../../../tests/support/skip.rs"]
mod skip;

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, ExitCode, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use futures::future::join_all;
use hdrhistogram::Histogram;
use tally_benches::Benchmark;
use tally_model::{Delivery, Layer, QueueName};
use tally_ports::Queue;
use tally_sqs::{Credentials, Sqs, SqsConfig};
use tally_sqs_server::ServerConfig;

/// Environment variable that makes this program the server, and names its file.
const SERVER: &str = "TALLY_BENCH_QUEUE";
/// About the size of a task in JSON.
const BODY: usize = 300;
/// Senders, and as many receivers.
const CONCURRENCY: usize = 8;
/// Messages of one call, as the platform's batches are when there is work.
const BATCH: usize = 10;
const THROUGHPUT_QUEUE: QueueName = QueueName::Inbound;
const LATENCY_QUEUE: QueueName = QueueName::Layer(Layer::Add);

/// Our server; killed on drop.
struct TallyServer {
    child: Child,
    endpoint: String,
    _directory: tempfile::TempDir,
}

impl TallyServer {
    fn start() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let mut child = Command::new(std::env::current_exe().unwrap())
            .env(SERVER, directory.path())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut line = String::new();
        BufReader::new(child.stdout.take().unwrap())
            .read_line(&mut line)
            .unwrap();
        let announced: serde_json::Value = serde_json::from_str(&line).unwrap();
        Self {
            child,
            endpoint: format!("http://{}", announced["http"].as_str().unwrap()),
            _directory: directory,
        }
    }
}

impl Drop for TallyServer {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// What was measured of one server.
struct Measurement {
    /// Messages sent, received and deleted per second, all at once.
    throughput: f64,
    /// From before the send of a message to after its receive, one at a time, in nanoseconds.
    latency: Histogram<u64>,
}

async fn measure(endpoint: String, messages: usize, samples: usize) -> Measurement {
    let config = SqsConfig {
        endpoint: Some(endpoint),
        credentials: Credentials::Unchecked,
        prefix: "bench-".to_owned(),
        ..SqsConfig::default()
    };
    let queues = Sqs::connect(config).await.unwrap();
    let latency = latency(&queues, samples).await;
    let throughput = throughput(&queues, messages).await;
    Measurement { throughput, latency }
}

async fn delete(queues: &Sqs, queue: QueueName, deliveries: Vec<Delivery>) {
    let receipts = deliveries.into_iter().map(|one| one.receipt).collect();
    queues.delete(queue, receipts).await.unwrap();
}

async fn throughput(queues: &Sqs, messages: usize) -> f64 {
    let body = "x".repeat(BODY);
    let (left, done) = (
        Arc::new(AtomicUsize::new(messages)),
        Arc::new(AtomicUsize::new(0)),
    );
    let begin = Instant::now();
    let senders = (0..CONCURRENCY).map(|_| {
        let (queues, left, body) = (queues.clone(), Arc::clone(&left), body.clone());
        tokio::spawn(async move {
            let take = |left: usize| left.checked_sub(BATCH);
            while left
                .try_update(Ordering::Relaxed, Ordering::Relaxed, take)
                .is_ok()
            {
                queues
                    .send(THROUGHPUT_QUEUE, vec![body.clone(); BATCH])
                    .await
                    .unwrap();
            }
        })
    });
    let receivers = (0..CONCURRENCY).map(|_| {
        let (queues, done) = (queues.clone(), Arc::clone(&done));
        tokio::spawn(async move {
            while done.load(Ordering::Relaxed) < messages {
                let deliveries = queues
                    .receive(THROUGHPUT_QUEUE, BATCH, Duration::from_secs(1))
                    .await
                    .unwrap();
                if !deliveries.is_empty() {
                    let count = deliveries.len();
                    delete(&queues, THROUGHPUT_QUEUE, deliveries).await;
                    done.fetch_add(count, Ordering::Relaxed);
                }
            }
            Instant::now()
        })
    });
    let (senders, receivers): (Vec<_>, Vec<_>) = (senders.collect(), receivers.collect());
    for sender in join_all(senders).await {
        sender.unwrap();
    }
    // The receiver that deletes the last message ends first; the others still wait in empty polls.
    let ends = join_all(receivers).await.into_iter().map(Result::unwrap);
    let end = ends.min().unwrap();
    messages as f64 / (end - begin).as_secs_f64()
}

async fn latency(queues: &Sqs, samples: usize) -> Histogram<u64> {
    let mut histogram = Histogram::new(3).unwrap();
    let mut undeleted = Vec::new();
    for _ in 0..samples {
        let waiting = {
            let queues = queues.clone();
            tokio::spawn(async move {
                let deliveries = queues
                    .receive(LATENCY_QUEUE, 1, Duration::from_secs(20))
                    .await
                    .unwrap();
                (Instant::now(), deliveries)
            })
        };
        let sent = Instant::now();
        queues.send(LATENCY_QUEUE, vec!["x".repeat(BODY)]).await.unwrap();
        let (received, deliveries) = waiting.await.unwrap();
        histogram.record((received - sent).as_nanos() as u64).unwrap();
        // A single delete would wait for others.
        undeleted.extend(deliveries);
        if undeleted.len() == 10 {
            delete(queues, LATENCY_QUEUE, std::mem::take(&mut undeleted)).await;
        }
    }
    delete(queues, LATENCY_QUEUE, undeleted).await;
    histogram
}

fn report(name: &str, measurement: &Measurement) {
    let millis = |quantile| measurement.latency.value_at_quantile(quantile) as f64 / 1e6;
    println!(
        "{name}: {:.0} messages/s; send to receive p50 {:.2} ms, p99 {:.2} ms ({} messages)",
        measurement.throughput,
        millis(0.5),
        millis(0.99),
        measurement.latency.len()
    );
}

fn main() -> ExitCode {
    if let Some(data) = std::env::var_os(SERVER) {
        tally_sqs_server::serve(ServerConfig::new(([127, 0, 0, 1], 0).into(), data)).unwrap();
        return ExitCode::SUCCESS;
    }
    tally_benches::run([Benchmark::new("sqs/servers", |args| compare(args.measures()))])
}

fn compare(full: bool) {
    let sized = |messages, samples| {
        if full {
            (messages, samples)
        } else {
            (CONCURRENCY * BATCH, 10)
        }
    };
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()
        .unwrap();
    runtime.block_on(async {
        let server = TallyServer::start();
        let (messages, samples) = sized(20_000, 1000);
        let ours = measure(server.endpoint.clone(), messages, samples).await;
        report("tally serve queue (durable)", &ours);
        drop(server);
        let Some(moto) = emulator::Emulator::start(emulator::Kind::Moto).await else {
            return;
        };
        let (messages, samples) = sized(500, 100);
        let theirs = measure(moto.endpoint(), messages, samples).await;
        report("moto (in memory)", &theirs);
        println!(
            "ratio: {:.0} times as many messages per second",
            ours.throughput / theirs.throughput
        );
    });
}
