//! Runs etcd as a child process of the test.

use std::io::Write as _;
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use tonic::transport::Channel;

use crate::api::kv_client::KvClient;
use crate::api::{CompactionRequest, RangeRequest};

/// Long enough for etcd to elect itself on a busy machine.
const START_TIMEOUT: Duration = Duration::from_mins(1);

/// A running etcd with its own data directory; killed on drop.
pub(crate) struct Server {
    child: Child,
    arguments: &'static [&'static str],
    directory: tempfile::TempDir,
    client: u16,
    peer: u16,
    /// The peer ports of all members, its own included.
    peers: Vec<u16>,
}

impl Server {
    /// Starts etcd; prints a note and returns `None` if it is not installed.
    pub(crate) async fn start() -> Option<Self> {
        Self::start_with(&[]).await
    }

    /// The same with more arguments.
    pub(crate) async fn start_with(arguments: &'static [&'static str]) -> Option<Self> {
        Self::start_cluster(1, arguments).await?.pop()
    }

    pub(crate) async fn start_cluster(size: usize, arguments: &'static [&'static str]) -> Option<Vec<Self>> {
        if Command::new("etcd")
            .arg("--version")
            .stdout(Stdio::null())
            .status()
            .is_err()
        {
            crate::skip::skip("etcd is not installed (Debian: etcd-server)");
            return None;
        }
        let reserve_port = || tally_programs::reserve_port().unwrap();
        let peers: Vec<u16> = (0..size).map(|_| reserve_port()).collect();
        let mut servers = Vec::new();
        for &peer in &peers {
            let (client, directory) = (reserve_port(), tempfile::tempdir().unwrap());
            servers.push(Self {
                child: spawn(&directory, client, peer, &peers, arguments),
                arguments,
                directory,
                client,
                peer,
                peers: peers.clone(),
            });
        }
        for server in &servers {
            server.wait_until_ready().await;
        }
        Some(servers)
    }

    /// Sends a signal, such as `STOP`.
    pub(crate) fn signal(&self, name: &str) {
        let command = format!("kill -{name} {}", self.child.id());
        assert!(
            Command::new("sh")
                .args(["-c", &command])
                .status()
                .unwrap()
                .success()
        );
    }

    /// Whether a GET of `path` succeeds, as a kubelet's probe would.
    pub(crate) fn passes_probe(&self, path: &str) -> bool {
        self.get(path).starts_with("HTTP/1.0 200")
    }

    pub(crate) fn is_leader(&self) -> bool {
        self.get("/metrics").contains("\netcd_server_is_leader 1\n")
    }

    fn get(&self, path: &str) -> String {
        let mut socket = TcpStream::connect(("127.0.0.1", self.client)).unwrap();
        let request = format!("GET {path} HTTP/1.0\r\nHost: localhost\r\n\r\n");
        socket.write_all(request.as_bytes()).unwrap();
        std::io::read_to_string(socket).unwrap()
    }

    pub(crate) fn endpoint(&self) -> String {
        format!("http://127.0.0.1:{}", self.client)
    }

    /// The memory that a pod's limit could not reclaim, in MiB.
    pub(crate) fn anonymous_memory(&self) -> usize {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.child.id())).unwrap();
        let line = status
            .lines()
            .find_map(|line| line.strip_prefix("RssAnon:"))
            .unwrap();
        line.trim().trim_end_matches(" kB").parse::<usize>().unwrap() >> 10
    }

    /// `kill -9`.
    pub(crate) fn kill(&mut self) {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
    }

    /// Starts etcd again on its remaining files.
    pub(crate) async fn restart(&mut self) {
        self.child = spawn(
            &self.directory,
            self.client,
            self.peer,
            &self.peers,
            self.arguments,
        );
        self.wait_until_ready().await;
    }

    pub(crate) fn wipe_data(&self) {
        std::fs::remove_dir_all(self.directory.path().join("data")).unwrap();
    }

    /// Compacts the history up to the current revision.
    pub(crate) async fn compact(&self) {
        let mut client = self.client().await.unwrap();
        let now = client
            .range(probe_request())
            .await
            .unwrap()
            .into_inner()
            .header
            .unwrap();
        let before = CompactionRequest {
            revision: now.revision,
            physical: false,
        };
        client.compact(before).await.unwrap();
    }

    async fn client(&self) -> Option<KvClient<Channel>> {
        let endpoint = Channel::from_shared(self.endpoint()).unwrap();
        endpoint.connect().await.ok().map(KvClient::new)
    }

    async fn wait_until_ready(&self) {
        let end = Instant::now() + START_TIMEOUT;
        loop {
            let probe = async {
                let mut client = self.client().await?;
                client.range(probe_request()).await.ok()
            };
            if let Ok(Some(_)) = tokio::time::timeout(Duration::from_secs(1), probe).await {
                return;
            }
            assert!(
                Instant::now() < end,
                "etcd does not answer after {START_TIMEOUT:?}"
            );
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // The test may have killed it.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// A request that only a working etcd answers.
fn probe_request() -> RangeRequest {
    RangeRequest {
        key: b"any".to_vec(),
        ..RangeRequest::default()
    }
}

fn spawn(directory: &tempfile::TempDir, client: u16, peer: u16, peers: &[u16], arguments: &[&str]) -> Child {
    // A member is named after its peer port.
    let name = peer.to_string();
    let members: Vec<String> = peers
        .iter()
        .map(|port| format!("{port}=http://127.0.0.1:{port}"))
        .collect();
    let (client, peer) = (
        format!("http://127.0.0.1:{client}"),
        format!("http://127.0.0.1:{peer}"),
    );
    let log = std::fs::File::create(directory.path().join("log")).unwrap();
    Command::new("etcd")
        .args(["--name", &name, "--initial-cluster", &members.join(",")])
        .args([
            "--listen-client-urls",
            &client,
            "--advertise-client-urls",
            &client,
        ])
        .args([
            "--listen-peer-urls",
            &peer,
            "--initial-advertise-peer-urls",
            &peer,
        ])
        .args(arguments)
        .arg("--data-dir")
        .arg(directory.path().join("data"))
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(log)
        .spawn()
        .unwrap()
}
