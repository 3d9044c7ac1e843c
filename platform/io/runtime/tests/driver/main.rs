//! Tests of the driver and the port runner, over the in-memory ports.

#![allow(
    clippy::unwrap_used,
    clippy::panic,
    reason = "a test that cannot go on has failed"
)]

use std::sync::Arc;
use std::time::Duration;

use tally_embedded::{Memory, Settings};
use tally_model::{Deadline, Entry, Instant, Machine, Precondition, Put, QueueName};
use tally_ports::{Clock, MetadataStore, Queue};
use tally_roles::port::{LONG_WAIT, PortCommand, PortEvent};
use tally_runtime::{PortRunner, Ports, SystemClock, drive, inbox};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

mod large_answers;
mod no_cluster;

use no_cluster::NoCluster;

/// Echoes numbers, and emits `0` at its deadline.
struct Echo {
    deadline: Option<Instant>,
}

impl Machine for Echo {
    type Event = u32;
    type Command = u32;

    fn handle(&mut self, _: Instant, event: u32, out: &mut Vec<u32>) {
        out.push(event);
    }

    fn wake(&mut self, now: Instant, out: &mut Vec<u32>) {
        assert!(self.deadline.is_some_and(|at| at <= now), "woken before its time");
        self.deadline = None;
        out.push(0);
    }

    fn deadline(&self) -> Option<Deadline> {
        self.deadline.map(|at| Deadline { at, reason: "test" })
    }
}

/// Every event is handled, in order, and the commands given before the first come first.
#[tokio::test]
async fn events_are_handled_in_order() {
    let (sender, receiver) = inbox();
    for event in 1..=1_000 {
        sender.send(event).await.unwrap();
    }
    drop(sender);
    let mut executed = Vec::new();
    let execute = |command| executed.push(command);
    drive(
        Echo { deadline: None },
        vec![77],
        receiver,
        SystemClock::start(),
        execute,
        CancellationToken::new(),
    )
    .await;
    let expected: Vec<u32> = std::iter::once(77).chain(1..=1_000).collect();
    assert_eq!(executed, expected);
}

/// A machine is woken at its deadline and not before, even while events keep coming.
#[tokio::test]
async fn a_deadline_is_kept_in_a_busy_inbox() {
    let clock = SystemClock::start();
    let (sender, receiver) = inbox();
    let (commands_tx, mut commands_rx) = mpsc::channel(100_000);
    let stop = CancellationToken::new();
    let machine = Echo {
        deadline: Some(clock.now() + Duration::from_millis(30)),
    };
    let execute = move |command| {
        let _ = commands_tx.try_send(command);
    };
    let driven = tokio::spawn(drive(machine, Vec::new(), receiver, clock, execute, stop.clone()));
    loop {
        if sender.try_send(1).is_err() {
            tokio::task::yield_now().await;
        }
        if matches!(commands_rx.try_recv(), Ok(0)) {
            break;
        }
        tokio::task::yield_now().await;
    }
    stop.cancel();
    driven.await.unwrap();
}

struct Fixture {
    runner: PortRunner<Memory, Memory, NoCluster, PortEvent>,
    events: mpsc::Receiver<PortEvent>,
    memory: Arc<Memory>,
}

impl Fixture {
    fn new() -> Self {
        let settings = Settings {
            visibility: Duration::from_secs(30),
            receives: 5,
        };
        let memory = Arc::new(Memory::new(settings));
        let ports = Ports {
            queue: Arc::clone(&memory),
            metadata: Arc::clone(&memory),
            atomic_put_send: None,
            cluster: Arc::new(NoCluster),
        };
        let (sender, events) = inbox();
        let runner = PortRunner::new(
            ports,
            sender,
            |event| event,
            TaskTracker::new(),
            CancellationToken::new(),
        );
        Self {
            runner,
            events,
            memory,
        }
    }

    async fn next(&mut self) -> PortEvent {
        tokio::time::timeout(Duration::from_secs(30), self.events.recv())
            .await
            .unwrap()
            .unwrap()
    }
}

/// A receive that waits on an empty queue is answered when a message is sent.
#[tokio::test]
async fn a_waiting_receive_is_answered_by_a_send() {
    let mut fixture = Fixture::new();
    fixture.runner.run(PortCommand::Receive {
        queue: QueueName::Inbound,
        limit: 10,
        wait: LONG_WAIT,
    });
    fixture.runner.run(PortCommand::Send {
        token: 9,
        queue: QueueName::Inbound,
        bodies: vec!["x".into()],
    });
    let (mut sent, mut received) = (false, false);
    while !(sent && received) {
        match fixture.next().await {
            PortEvent::Sent(9, Ok(())) => sent = true,
            PortEvent::Received(QueueName::Inbound, Ok(deliveries)) => {
                assert_eq!(deliveries[0].body, "x");
                received = true;
            }
            other => panic!("{other:?}"),
        }
    }
}

/// A receive that does not wait is answered with what is there, and takes nothing that comes later.
#[tokio::test]
async fn a_receive_without_a_wait_is_answered_at_once() {
    let mut fixture = Fixture::new();
    fixture.runner.run(PortCommand::Receive {
        queue: QueueName::Inbound,
        limit: 10,
        wait: Duration::ZERO,
    });
    fixture.runner.run(PortCommand::Send {
        token: 9,
        queue: QueueName::Inbound,
        bodies: vec!["late".into()],
    });
    let nothing = PortEvent::Received(QueueName::Inbound, Ok(Vec::new()));
    assert_eq!(fixture.next().await, nothing);
    assert_eq!(fixture.next().await, PortEvent::Sent(9, Ok(())));
    assert_eq!(fixture.memory.depth(QueueName::Inbound).await.unwrap().visible, 1);
}

/// With separate store and queue, the key is written first and decides whether the message is sent.
#[tokio::test]
async fn an_entry_is_sent_if_its_key_is_new() {
    let mut fixture = Fixture::new();
    for (token, value) in [(1, "first"), (2, "second")] {
        let entry = Entry {
            key: "request/1".into(),
            value: value.into(),
            queue: QueueName::Inbound,
            body: format!("body of {value}"),
        };
        fixture.runner.run(PortCommand::PutAndSend { token, entry });
        let PortEvent::PutDone(reply_token, Ok(put)) = fixture.next().await else {
            panic!("no answer")
        };
        assert_eq!((reply_token, matches!(put, Put::Written(_))), (token, token == 1));
    }
    let received = fixture
        .memory
        .receive(QueueName::Inbound, 10, Duration::ZERO)
        .await;
    let received = received.unwrap();
    let bodies: Vec<&str> = received.iter().map(|delivery| delivery.body.as_str()).collect();
    assert_eq!(bodies, ["body of first"]);
}

/// A list is the first keys with its prefix, in order.
#[tokio::test]
async fn a_list_is_a_page_of_keys() {
    let mut fixture = Fixture::new();
    for key in ["answer/b", "answer/a", "answer/c", "b"] {
        let put = MetadataStore::put(fixture.memory.as_ref(), key, key.into(), Precondition::Any);
        put.await.unwrap();
    }
    fixture.runner.run(PortCommand::List {
        token: 3,
        prefix: "answer/".into(),
        limit: 2,
    });
    let PortEvent::Listed(3, Ok(listed)) = fixture.next().await else {
        panic!("no list")
    };
    let listed: Vec<(&str, &str)> = listed
        .iter()
        .map(|(key, stored)| (key.as_str(), stored.value.as_str()))
        .collect();
    assert_eq!(listed, [("answer/a", "answer/a"), ("answer/b", "answer/b")]);
}

/// A watch reports existing keys first and changes later, deletions included.
#[tokio::test]
async fn a_watch_reports_a_snapshot_and_then_changes() {
    let mut fixture = Fixture::new();
    let memory = Arc::clone(&fixture.memory);
    MetadataStore::put(memory.as_ref(), "sets/a", "1".into(), Precondition::Any)
        .await
        .unwrap();
    fixture.runner.run(PortCommand::Watch {
        prefix: "sets/".into(),
    });
    let PortEvent::Changed(prefix, first) = fixture.next().await else {
        panic!("no snapshot")
    };
    assert_eq!(
        (prefix.as_str(), first.len(), first[0].key.as_str()),
        ("sets/", 1, "sets/a")
    );
    MetadataStore::delete(memory.as_ref(), "sets/a", Precondition::Any)
        .await
        .unwrap();
    let PortEvent::Changed(_, later) = fixture.next().await else {
        panic!("no change")
    };
    assert_eq!(
        (later[0].key.as_str(), later[0].value.is_none()),
        ("sets/a", true)
    );
}

/// A failed port call becomes an event that says whether the failure is transient.
#[tokio::test]
async fn a_failed_port_is_an_event() {
    let mut fixture = Fixture::new();
    fixture
        .runner
        .run(PortCommand::DeletePod("add-1-worker-0".into()));
    let PortEvent::PodDeleted(name, Err(error)) = fixture.next().await else {
        panic!("no failure")
    };
    assert_eq!((name.as_str(), error.transient), ("add-1-worker-0", false));
}
