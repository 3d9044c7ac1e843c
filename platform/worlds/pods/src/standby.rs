//! Lets one pod of a role be active while the others stand by.
//!
//! The active pod holds the key `active/<role>` under an etcd lease. The key's value is its gRPC address, and the key's
//! revision its term.
//!
//! A standby that wins the key starts as after a crash, and a pod that loses it exits. On SIGTERM a pod releases its
//! lease at once. A standby counts as ready, and relays gRPC connections to the active pod. Kubernetes cannot check a
//! term, so a member whose pod a deposed fleet deletes has to be replaced.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::time::Duration;

use tally_etcd::{Etcd, Leadership};
use tally_ports::MetadataStore as _;
use tally_process::Error;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use crate::role::Role;

/// Long enough to outlast an election in etcd, which takes up to about two seconds.
const LEASE: Duration = Duration::from_secs(5);
/// Connections that a standby relays at a time; further ones are closed.
const MAX_RELAYED: usize = 64;
/// Pause after a connection could not be accepted, as when no file descriptor is left.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// Returns when this pod, which others reach at `address`, is the active one. Until then it relays the connections of
/// `listener` to the pod that is, because the role's Service selects both.
pub(crate) async fn until_active(
    etcd: &Etcd,
    role: Role,
    address: SocketAddr,
    listener: TcpListener,
) -> Result<Leadership, Error> {
    let key = format!("active/{}", role.name());
    tokio::select! {
        won = etcd.campaign(&key, address.to_string(), LEASE) => {
            won.map_err(|error| Error::Start(format!("the {} cannot take its lease: {error}", role.name())))
        }
        never = relay_all(listener, etcd, &key, address) => match never {},
    }
}

async fn relay_all(listener: TcpListener, etcd: &Etcd, key: &str, own_address: SocketAddr) -> Infallible {
    let mut relays = JoinSet::new();
    loop {
        let Ok((caller, _)) = listener.accept().await else {
            tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
            continue;
        };
        while relays.try_join_next().is_some() {}
        if relays.len() < MAX_RELAYED {
            relays.spawn(relay(caller, etcd.clone(), key.to_owned(), own_address));
        }
    }
}

/// Returns none, and so closes the connection, if no active pod can be reached.
async fn relay(mut caller: TcpStream, etcd: Etcd, key: String, own_address: SocketAddr) -> Option<()> {
    let holder: SocketAddr = etcd.get(&key).await.ok()??.value.parse().ok()?;
    // After a restart of this container, the key is still that of its previous process.
    if holder == own_address {
        return None;
    }
    let mut active = tokio::time::timeout(LEASE, TcpStream::connect(holder))
        .await
        .ok()?
        .ok()?;
    caller.set_nodelay(true).ok()?;
    active.set_nodelay(true).ok()?;
    tokio::io::copy_bidirectional(&mut caller, &mut active)
        .await
        .ok()
        .map(drop)
}
