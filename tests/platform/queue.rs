//! Tests `tally serve queue` as a process: acknowledged messages survive `kill -9`, it ends on request, and the AWS command
//! line works with it.
//!
//! The AWS SDK is tested against this server in `tally-sqs`. As a test dependency here it would change what `cargo bench` builds.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tokio::sync::watch;

/// A running server; killed on drop.
struct Server {
    child: Child,
    address: String,
}

impl Server {
    fn start(data: &Path) -> Self {
        let mut child = Command::new(env!("CARGO_BIN_EXE_tally"))
            .args(["serve", "queue", "--listen", "127.0.0.1:0", "--data"])
            .arg(data)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut line = String::new();
        BufReader::new(child.stdout.take().unwrap())
            .read_line(&mut line)
            .unwrap();
        let announced: Value = serde_json::from_str(&line).unwrap();
        let address = announced["http"].as_str().unwrap().to_owned();
        Self { child, address }
    }

    fn endpoint(&self) -> String {
        format!("http://{}", self.address)
    }

    /// Creates the queue, unless it exists.
    fn queue(&self) -> Queue {
        let request = json!({ "QueueName": "work", "Attributes": { "VisibilityTimeout": "3600" } });
        let created = post(&self.address, "CreateQueue", &request).unwrap();
        Queue {
            address: self.address.clone(),
            url: created["QueueUrl"].clone(),
        }
    }

    /// The body of `GET path`.
    fn get(&self, path: &str) -> String {
        let mut socket = TcpStream::connect(&self.address).unwrap();
        let request = format!("GET {path} HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n");
        socket.write_all(request.as_bytes()).unwrap();
        let mut response = String::new();
        socket.read_to_string(&mut response).unwrap();
        assert!(response.starts_with("HTTP/1.1 200 "), "{response}");
        response.split_once("\r\n\r\n").unwrap().1.to_owned()
    }

    /// `kill -9`.
    fn kill(&mut self) {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
    }

    /// Asks it to end; returns its exit code.
    fn terminate(&mut self) -> Option<i32> {
        kill_process(Pid::from_child(&self.child), Signal::TERM).unwrap();
        self.child.wait().unwrap().code()
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// One call of the SQS JSON protocol; `None` unless a whole, successful response came.
fn post(address: &str, action: &str, request: &Value) -> Option<Value> {
    let body = request.to_string();
    let request = format!(
        "POST / HTTP/1.1\r\nhost: {address}\r\nconnection: close\r\nx-amz-target: AmazonSQS.{action}\r\n\
         content-type: application/x-amz-json-1.0\r\ncontent-length: {}\r\n\r\n{body}",
        body.len()
    );
    let mut socket = TcpStream::connect(address).ok()?;
    socket.write_all(request.as_bytes()).ok()?;
    let mut response = String::new();
    socket.read_to_string(&mut response).ok()?;
    let (_, body) = response.strip_prefix("HTTP/1.1 200 ")?.split_once("\r\n\r\n")?;
    serde_json::from_str(body).ok()
}

#[derive(Clone)]
struct Queue {
    address: String,
    url: Value,
}

impl Queue {
    /// Whether the server acknowledged all of them.
    fn send(&self, bodies: &[String]) -> bool {
        let entries: Vec<Value> = bodies
            .iter()
            .map(|body| json!({ "Id": body, "MessageBody": body }))
            .collect();
        let request = json!({ "QueueUrl": self.url, "Entries": entries });
        post(&self.address, "SendMessageBatch", &request)
            .is_some_and(|response| response["Successful"].as_array().map(Vec::len) == Some(bodies.len()))
    }

    fn receive(&self, wait_seconds: u32) -> Vec<String> {
        let request =
            json!({ "QueueUrl": self.url, "MaxNumberOfMessages": 10, "WaitTimeSeconds": wait_seconds });
        let response = post(&self.address, "ReceiveMessage", &request).unwrap();
        let messages = response["Messages"].as_array().into_iter().flatten();
        messages
            .map(|message| message["Body"].as_str().unwrap().to_owned())
            .collect()
    }
}

/// The bodies of acknowledged messages, and a way to wait for more.
type Acknowledged = watch::Sender<BTreeSet<String>>;

/// Sends until the server is gone; remembers what was acknowledged.
fn send_forever(queue: Queue, name: String, acknowledged: Acknowledged, gone: Arc<AtomicBool>) {
    for index in 0.. {
        let bodies: Vec<String> = (0..7).map(|part| format!("{name}-{index}-{part}")).collect();
        if !queue.send(&bodies) {
            assert!(gone.load(Ordering::SeqCst), "a send failed while the server ran");
            return;
        }
        acknowledged.send_modify(|acknowledged| acknowledged.extend(bodies));
    }
}

/// Everything that can be received.
fn receive_all(queue: &Queue) -> BTreeSet<String> {
    let batches = std::iter::repeat_with(|| queue.receive(0));
    batches.take_while(|batch| !batch.is_empty()).flatten().collect()
}

/// All acknowledged messages survive three `kill -9` in the middle of sending, and their earlier leases have ended.
#[tokio::test(flavor = "multi_thread")]
async fn acknowledged_messages_survive_kill_9() {
    let directory = tempfile::tempdir().unwrap();
    let (acknowledged, mut reported) = watch::channel(BTreeSet::new());
    for round in 0..3 {
        let mut server = Server::start(directory.path());
        let queue = server.queue();
        let gone = Arc::new(AtomicBool::new(false));
        let enough = reported.borrow().len() + 100 * (round + 1);
        let senders: Vec<_> = (0..4)
            .map(|sender| {
                let name = format!("{round}-{sender}");
                let (queue, acknowledged, gone) = (queue.clone(), acknowledged.clone(), gone.clone());
                tokio::task::spawn_blocking(move || send_forever(queue, name, acknowledged, gone))
            })
            .collect();
        reported
            .wait_for(|reported| reported.len() >= enough)
            .await
            .unwrap();
        gone.store(true, Ordering::SeqCst);
        server.kill();
        for sender in senders {
            sender.await.unwrap();
        }
        let again = Server::start(directory.path());
        let found = receive_all(&again.queue());
        let reported = reported.borrow();
        let lost: Vec<_> = reported.difference(&found).collect();
        assert!(
            lost.is_empty(),
            "acknowledged and lost in round {round}: {lost:?}"
        );
    }
}

/// SIGTERM ends it successfully while a client waits for a message; the client gets an empty answer.
#[tokio::test(flavor = "multi_thread")]
async fn it_exits_on_request() {
    let directory = tempfile::tempdir().unwrap();
    let mut server = Server::start(directory.path());
    let queue = server.queue();
    assert_eq!(server.get("/healthz"), "ok\n");
    let waiting = tokio::task::spawn_blocking(move || queue.receive(20));
    // Wait until the metrics count the poll.
    while !server.get("/metrics").contains("tally_sqs_polls 1") {
        tokio::task::yield_now().await;
    }
    assert_eq!(server.terminate(), Some(0));
    assert!(waiting.await.unwrap().is_empty());
}

/// One call of the AWS command line; its answer.
fn aws(program: &Path, server: &Server, arguments: &[&str]) -> Value {
    let output = Command::new(program)
        .args([
            "--endpoint-url",
            &server.endpoint(),
            "--region",
            "us-east-1",
            "--output",
            "json",
            "sqs",
        ])
        .args(arguments)
        .env("AWS_ACCESS_KEY_ID", "any")
        .env("AWS_SECRET_ACCESS_KEY", "any")
        .env("AWS_CONFIG_FILE", "/dev/null")
        .env("AWS_SHARED_CREDENTIALS_FILE", "/dev/null")
        .env("AWS_EC2_METADATA_DISABLED", "true")
        .stdin(Stdio::null())
        .output()
        .unwrap();
    let (out, err) = (
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr),
    );
    assert!(output.status.success(), "aws sqs {arguments:?}: {err}");
    if out.trim().is_empty() {
        return Value::Null;
    }
    serde_json::from_str(&out).unwrap_or_else(|error| panic!("aws sqs {arguments:?}: {error}: {out}"))
}

fn command_line() -> Option<PathBuf> {
    let folder = PathBuf::from(std::env::var_os("TALLY_EMULATORS")?);
    Some(folder.join("bin/aws")).filter(|file| file.is_file())
}

/// The AWS command line creates a queue with a dead-letter queue, sends, receives, extends, deletes and lists.
#[test]
fn the_aws_command_line_talks_to_it() {
    let Some(program) = command_line() else {
        crate::program::skip(
            "the AWS command line is not installed; run tests/emulators and set TALLY_EMULATORS",
        );
        return;
    };
    let directory = tempfile::tempdir().unwrap();
    let server = Server::start(directory.path());
    let call = |arguments: &[&str]| aws(&program, &server, arguments);
    call(&["create-queue", "--queue-name", "dead"]);
    let policy = r#"{"RedrivePolicy":"{\"deadLetterTargetArn\":\"arn:aws:sqs:us-east-1:000000000000:dead\",\"maxReceiveCount\":\"2\"}"}"#;
    let made = call(&["create-queue", "--queue-name", "work", "--attributes", policy]);
    let url = made["QueueUrl"].as_str().unwrap().to_owned();
    let attribute = r#"{"kind":{"DataType":"String","StringValue":"greeting"}}"#;
    call(&[
        "send-message",
        "--queue-url",
        &url,
        "--message-body",
        "hello",
        "--message-attributes",
        attribute,
    ]);
    let received = call(&[
        "receive-message",
        "--queue-url",
        &url,
        "--wait-time-seconds",
        "5",
        "--attribute-names",
        "All",
        "--message-attribute-names",
        "All",
    ]);
    let message = &received["Messages"][0];
    assert_eq!(message["Body"], "hello");
    assert_eq!(message["Attributes"]["ApproximateReceiveCount"], "1");
    assert_eq!(message["MessageAttributes"]["kind"]["StringValue"], "greeting");
    let receipt = message["ReceiptHandle"].as_str().unwrap();
    call(&[
        "change-message-visibility",
        "--queue-url",
        &url,
        "--receipt-handle",
        receipt,
        "--visibility-timeout",
        "60",
    ]);
    let attributes = call(&[
        "get-queue-attributes",
        "--queue-url",
        &url,
        "--attribute-names",
        "All",
    ]);
    assert_eq!(
        attributes["Attributes"]["ApproximateNumberOfMessagesNotVisible"],
        "1"
    );
    call(&["delete-message", "--queue-url", &url, "--receipt-handle", receipt]);
    call(&["purge-queue", "--queue-url", &url]);
    let listed = call(&["list-queues", "--queue-name-prefix", "w"]);
    assert_eq!(listed["QueueUrls"], serde_json::json!([url]));
    call(&["delete-queue", "--queue-url", &url]);
}
