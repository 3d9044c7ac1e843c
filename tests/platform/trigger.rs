//! Tests the report's trigger-parsing call, over gRPC to the control plane of a running platform.

use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use tally_local::{Announcement, Operator, State, SupervisorConfig};
use tally_model::{Dispatch, PlatformConfig, Protocol, Scaler, Timing};
use tally_wire::services::TriggerParsingRequest;
use tally_wire::services::scheduler_client::SchedulerClient;

use crate::gateway_client::GatewayClient;
use crate::program::{Sandbox, turn, until};

/// Starts a platform in the report's mode, with a period that never ends during the test.
fn up(sandbox: &Sandbox) -> (Child, State) {
    let platform = PlatformConfig {
        protocol: Protocol::None,
        dispatch: Dispatch::Report,
        scaler: Scaler::Fixed(1),
        timing: Timing {
            report_poll: Duration::from_hours(1),
            ..Timing::default()
        },
        ..PlatformConfig::default()
    };
    let anywhere = "127.0.0.1:0".parse().unwrap();
    let config = SupervisorConfig {
        data: sandbox.path("state/data"),
        platform,
        http: anywhere,
        grpc: anywhere,
        parent: None,
    };
    let mut child = Command::new(env!("CARGO_BIN_EXE_tally"))
        .args(["serve", "supervisor"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(File::create(sandbox.path("supervisor.log")).unwrap())
        .spawn()
        .unwrap();
    let mut input = child.stdin.take().unwrap();
    writeln!(input, "{}", serde_json::to_string(&config).unwrap()).unwrap();
    let mut line = String::new();
    BufReader::new(child.stdout.take().unwrap())
        .read_line(&mut line)
        .unwrap();
    let announced: Announcement = serde_json::from_str(&line).unwrap();
    let state = State {
        http: announced.http.unwrap(),
        supervisor: announced.grpc,
        process: child.id(),
        data: config.data,
        deploy_token: None,
    };
    sandbox.write("state/platform.json", &serde_json::to_string(&state).unwrap());
    (child, state)
}

/// A client of a platform's scheduler.
struct Scheduler {
    runtime: tokio::runtime::Runtime,
    address: String,
}

impl Scheduler {
    fn of(state: &State) -> Self {
        let mut operator = Operator::new(state.supervisor).unwrap();
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .unwrap();
        let address = until("a control plane", || {
            operator.status().ok()?.control_plane.pod.address
        });
        Self { runtime, address }
    }

    /// Calls it; the number of requests it holds.
    fn trigger(&self) -> u64 {
        let call = async {
            let endpoint =
                tonic::transport::Channel::from_shared(format!("http://{}", self.address)).unwrap();
            let mut client = SchedulerClient::new(endpoint.connect().await.unwrap());
            let reply = client.trigger_parsing(TriggerParsingRequest {}).await;
            reply.unwrap().into_inner().pending
        };
        self.runtime.block_on(call)
    }
}

/// In the report's mode the scheduler polls the layers. The call makes it poll at once, and returns how
/// many requests are held. Here the period is an hour, so a task is taken only because of the call; one that depends on
/// another is not even enqueued.
#[test]
fn a_call_takes_what_waits_for_the_period() {
    let _turn = turn();
    let sandbox = Sandbox::new();
    let (mut child, state) = up(&sandbox);
    let (gateway, scheduler) = (GatewayClient::of(&sandbox), Scheduler::of(&state));
    let requested = |path: &str| gateway.exchange("GET", path, "text/plain", "").json();
    let accepted = |key: &str, expression: &str| {
        let reply = gateway.submit(key, expression);
        assert_eq!(reply.status, 202, "{}", reply.text());
        format!("/v1/expressions/{}", reply.json()["id"].as_str().unwrap())
    };
    // The first may be taken when a new set is ready.
    for key in ["one", "two", "three"] {
        let path = accepted(key, "1+2");
        let answer = until("an answer", || {
            scheduler.trigger();
            Some(requested(&path)).filter(|answer| answer["status"] == "done")
        });
        assert_eq!(answer["value"], "3");
    }
    until("no request in hand", || (scheduler.trigger() == 0).then_some(()));
    let path = accepted("four", "(1+2)*3");
    until("the request in hand", || (scheduler.trigger() == 1).then_some(()));
    assert_eq!(scheduler.trigger(), 1);
    assert_eq!(requested(&path)["status"], "pending");
    sandbox.tally(&["down"]).expect(0);
    assert!(child.wait().unwrap().success());
    sandbox.is_deserted();
}
