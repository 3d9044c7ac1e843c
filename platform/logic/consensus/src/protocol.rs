//! Creates the replica or the client of the configured protocol.

use tally_model::Protocol;

use crate::client::Client;
use crate::collect::{CollectClient, CollectReplica};
use crate::corrupt::Corruptible;
use crate::replica::{MemberIdentity, Replica};
use crate::vote::VoteReplica;

/// A protocol in which no worker talks to replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Unsupported(pub Protocol);

impl std::fmt::Display for Unsupported {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "protocol `{}` has no such member", self.0)
    }
}

impl std::error::Error for Unsupported {}

/// Makes the replica of the configured protocol.
///
/// # Errors
/// [`Unsupported`] for `direct`, which has no worker, and `none`, which has no replicas.
pub fn replica(identity: MemberIdentity) -> Result<Box<dyn Replica>, Unsupported> {
    let identity_if_corruptible = identity.config.corruptible.then(|| identity.clone());
    let replica: Box<dyn Replica> = match identity.config.protocol {
        Protocol::Collect => Box::new(CollectReplica::new(identity)),
        Protocol::Pbft => Box::new(crate::pbft::Replica::new(identity)),
        Protocol::Vote => Box::new(VoteReplica::new(identity)),
        other @ (Protocol::Direct | Protocol::None) => return Err(Unsupported(other)),
    };
    Ok(match identity_if_corruptible {
        Some(identity) => Box::new(Corruptible::new(identity, replica)),
        None => replica,
    })
}

/// Makes the client of the configured protocol.
///
/// # Errors
/// [`Unsupported`] for `direct`, which has no worker, and `none`, which has no replicas.
pub fn client(identity: MemberIdentity) -> Result<Box<dyn Client>, Unsupported> {
    match identity.config.protocol {
        Protocol::Collect => Ok(Box::new(CollectClient::new(identity))),
        // `vote` uses PBFT's requests and replies, and so its client too.
        Protocol::Pbft | Protocol::Vote => Ok(Box::new(crate::pbft::Client::new(identity))),
        other @ (Protocol::Direct | Protocol::None) => Err(Unsupported(other)),
    }
}
