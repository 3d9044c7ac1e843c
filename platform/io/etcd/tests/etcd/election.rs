//! Elections, fences, and failover between members.

use std::collections::BTreeMap;
use std::time::Duration;

use tally_etcd::{Error, Etcd, EtcdConfig};
use tally_model::{Precondition, Put};
use tally_ports::{MetadataStore, conformance};

use crate::server::Server;
use crate::{connect, watch_until, write};

/// So long that no lease expires on a busy machine.
const TTL: Duration = Duration::from_mins(1);

#[tokio::test]
async fn no_write_of_an_ended_term_has_an_effect() {
    let Some(server) = Server::start().await else {
        return;
    };
    let store = connect(&server).await;
    let first = store.campaign("active", "first".into(), TTL).await.unwrap();
    let (old, term) = (first.store(), first.term());
    let rival = store.clone();
    let standby = tokio::spawn(async move { rival.campaign("active", "second".into(), TTL).await });

    // Within its term, a fenced store behaves like any other.
    conformance::metadata::all(&old, &conformance::Settings::new("fenced", Duration::ZERO, 1)).await;
    write(&old, "k/kept", "1").await;
    assert!(!standby.is_finished());

    first.resign().await.unwrap();
    let second = standby.await.unwrap().unwrap();
    assert!(second.term() > term);
    let before = store.list("k/", 9).await.unwrap();
    let current = Precondition::Version(before[0].1.version);
    for (key, when) in [
        ("k/kept", Precondition::Any),
        ("k/kept", current),
        ("k/new", Precondition::Absent),
    ] {
        let put = old.put(key, "2".into(), when).await;
        assert!(matches!(put, Err(Error::Fenced { .. })), "{put:?}");
    }
    for when in [Precondition::Any, current] {
        let deleted = old.delete("k/kept", when).await;
        assert!(matches!(deleted, Err(Error::Fenced { .. })), "{deleted:?}");
    }
    assert_eq!(store.list("k/", 9).await.unwrap(), before);

    let put = second.store().put("k/kept", "2".into(), current).await;
    assert!(matches!(put, Ok(Put::Written(_))), "{put:?}");
    store.delete("active", Precondition::Any).await.unwrap();
    second.lost().await;
}

/// A frozen member keeps its connections open, as a lost node does. Freezing each in turn hits both the leader and the member
/// in use.
#[tokio::test]
async fn writes_watches_and_a_term_outlast_the_loss_of_any_member() {
    let Some(servers) = Server::start_cluster(3, &[]).await else {
        return;
    };
    let config = EtcdConfig {
        endpoints: servers.iter().map(Server::endpoint).collect(),
        ..EtcdConfig::default()
    };
    let store = Etcd::connect(config).await.unwrap();
    let leadership = store.campaign("active", String::new(), TTL).await.unwrap();
    let mut watch = store.watch("w/").await.unwrap();
    let mut known = BTreeMap::new();

    for (server, round) in servers.iter().zip(["1", "2", "3"]) {
        server.signal("STOP");
        let served = Box::pin(async {
            write(&leadership.store(), "w/round", round).await;
            watch_until(&mut watch, &mut known, &[("w/round", round)]).await;
        });
        tokio::time::timeout(TTL, served).await.expect("no failover");
        server.signal("CONT");
    }
}

/// A client whose calls do not time out within a test.
async fn connect_patiently(endpoints: Vec<String>) -> Etcd {
    let config = EtcdConfig {
        endpoints,
        timeout: TTL,
        ..EtcdConfig::default()
    };
    Etcd::connect(config).await.unwrap()
}

/// The member in use stays healthy, and would let the write wait until its own timeout.
#[tokio::test]
async fn a_write_that_was_forwarded_to_a_lost_leader_ends_with_the_election() {
    let Some(servers) = Server::start_cluster(3, &[]).await else {
        return;
    };
    let leader = servers.iter().position(Server::is_leader).unwrap();
    let follower = &servers[(leader + 1) % 3];
    // The other endpoint never responds, so that no failover can end the call.
    let closed = format!("127.0.0.1:{}", tally_programs::reserve_port().unwrap());
    let store = connect_patiently(vec![follower.endpoint(), closed]).await;

    servers[leader].signal("STOP");
    let put = store.put("key", "1".into(), Precondition::Any).await;
    // On a slow machine the election may be over before the write.
    assert!(
        matches!(put, Err(Error::Abandoned { .. }) | Ok(Put::Written(_))),
        "{put:?}"
    );
}

/// As in a drain, which evicts the holder and a member of etcd together.
#[tokio::test]
async fn a_holder_resigns_although_a_member_goes_with_it() {
    let Some(mut servers) = Server::start_cluster(3, &[]).await else {
        return;
    };
    let store = connect_patiently(servers.iter().map(Server::endpoint).collect()).await;
    for server in &mut servers {
        let leadership = store.campaign("active", String::new(), TTL).await.unwrap();
        server.kill();
        leadership.resign().await.unwrap();
        server.restart().await;
    }
    assert_eq!(store.get("active").await, Ok(None));
}
