//! The relay against a fake engine, whose one node is a server on loopback.

use std::io::{Read as _, Write as _};
use std::process::{Command, Output};
use std::sync::Mutex;

use super::*;
use crate::engine::{Engine, State};
use crate::lock;

#[derive(Debug)]
struct Reported {
    instance: Instance,
    lost: Option<String>,
}

impl Engine for Arc<Mutex<Reported>> {
    fn instance(&self, _: usize) -> Instance {
        lock(self).instance.clone()
    }

    fn lost(&self) -> Option<String> {
        lock(self).lost.clone()
    }

    fn check(&self) -> Result<(), crate::EngineError> {
        Ok(())
    }

    fn agent(&self, _: &str, _: &dyn Fn() -> bool) -> Result<Command, crate::EngineError> {
        Err(crate::EngineError::other("no image"))
    }

    fn exec(&self, _: &Instance) -> Command {
        unreachable!("a relay runs no command")
    }

    fn has_run(&self, _: &Output) -> bool {
        unreachable!("a relay runs no command")
    }

    fn logs(&self, _: &Instance) -> Vec<Command> {
        Vec::new()
    }

    fn finish(&self) -> Result<(), crate::EngineError> {
        Ok(())
    }
}

struct Node {
    reported: Arc<Mutex<Reported>>,
    /// Stays open when the node is gone, as a stranger's would that got its address.
    server: std::net::TcpListener,
    relay: Relay,
    runtime: tokio::runtime::Runtime,
}

impl Node {
    fn new() -> Self {
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let server = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let instance = Instance {
            incarnation: "first".to_owned(),
            machine: Some(String::new()),
            addresses: vec![Ipv4Addr::LOCALHOST.into()],
            direct_address: Some(Ipv4Addr::LOCALHOST.into()),
            state: State::Healthy,
            ..Instance::default()
        };
        let reported = Arc::new(Mutex::new(Reported { instance, lost: None }));
        let fleet = Fleet::new(
            Box::new(Arc::clone(&reported)),
            vec!["db".to_owned()],
            runtime.handle().clone(),
        );
        let relay = Relay {
            fleet: Arc::new(fleet),
            to: Destination::Node(0, server.local_addr().unwrap().port()),
            refused: Notify::new(),
        };
        Self {
            reported,
            server,
            relay,
            runtime,
        }
    }

    fn is_dialled(&self) -> bool {
        self.runtime.block_on(self.relay.dial()).is_some()
    }
}

#[test]
fn bytes_pass_to_a_live_node_and_back() {
    let node = Node::new();
    let port = tally_programs::reserve_port().unwrap();
    open(&node.relay.fleet, port, node.relay.to).unwrap();

    let mut client = std::net::TcpStream::connect((Ipv4Addr::LOCALHOST, port)).unwrap();
    client.write_all(b"ping").unwrap();
    let (mut served, _) = node.server.accept().unwrap();
    let mut request = [0; 4];
    served.read_exact(&mut request).unwrap();
    served.write_all(&request).unwrap();
    drop(served);

    assert_eq!(io::read_to_string(client).unwrap(), "ping");
}

#[test]
fn an_address_that_outlives_its_container_is_not_dialled() {
    for (state, is_leaving) in [
        (State::Waiting, false),
        (State::Exited(0), false),
        (State::Healthy, true),
    ] {
        let node = Node::new();
        lock(&node.reported).instance.state = state;
        lock(&node.reported).instance.is_leaving = is_leaving;

        assert!(!node.is_dialled(), "{state:?}");
        assert_eq!(node.relay.fleet.access_error.get(), None);
    }
}

#[test]
fn a_blow_closes_the_relay_until_the_next_start() {
    let node = Node::new();
    let fleet = &node.relay.fleet;
    let instance = fleet.engine.instance(0);

    assert_eq!(
        fleet.end_instance(0, &instance, || Err::<(), _>(node.is_dialled())),
        Err(false)
    );
    assert!(node.is_dialled(), "the blow has failed");

    fleet.end_instance(0, &instance, || Ok::<_, ()>(())).unwrap();
    assert!(!node.is_dialled());

    lock(&node.reported).instance.incarnation = "second".to_owned();
    assert!(node.is_dialled());
}

#[test]
fn a_paused_node_is_dialled_but_not_a_stopped_one_without_a_process() {
    let node = Node::new();
    let (pause, zero) = (tally_core::HoldKind::Pause, Duration::ZERO);
    node.relay
        .fleet
        .holds()
        .take("pause", 0, pause, zero, zero)
        .unwrap();
    assert!(node.is_dialled());

    node.relay.fleet.notes()[0].stopping_incarnation = Some("first".to_owned());
    assert!(!node.is_dialled());
}

#[test]
fn a_lost_watch_closes_the_relay_and_is_not_blamed_on_the_service() {
    let node = Node::new();
    lock(&node.reported).lost = Some("the watch broke".to_owned());

    assert!(!node.is_dialled());
    assert_eq!(node.relay.fleet.live_instance(0), None);
    assert_eq!(node.relay.fleet.access_error.get().unwrap(), "the watch broke");
}

#[test]
fn an_agent_that_does_not_start_is_not_blamed_on_the_service() {
    let node = Node::new();
    lock(&node.reported).instance.direct_address = None;

    assert!(!node.is_dialled());
    assert!(node.relay.fleet.access_error.get().unwrap().contains("no image"));
}

#[test]
fn a_dial_under_way_is_given_up_when_the_node_leaves() {
    let node = Node::new();
    // A full backlog drops the first SYN, and would accept its retransmission.
    rustix::net::listen(&node.server, 0).unwrap();
    let _waiting = std::net::TcpStream::connect(node.server.local_addr().unwrap()).unwrap();

    let leave = async {
        tokio::task::yield_now().await;
        lock(&node.reported).instance.is_leaving = true;
        node.server.accept().unwrap()
    };
    let (dialled, _) = node
        .runtime
        .block_on(async { tokio::join!(node.relay.dial(), leave) });

    assert!(dialled.is_none());
}
