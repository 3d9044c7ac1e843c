//! Sends that are on their way to the disk.

use std::collections::BTreeMap;

use tally_roles::port::Token;
use tally_substrate::MessageId;

use crate::world_event::Role;

/// One send that is on its way to the disk.
#[derive(Debug)]
pub(crate) struct Sent {
    /// The role to notify when it is durable; none if the sender saw the call fail.
    pub(crate) sender: Option<(Role, Token)>,
    pub(crate) messages: Vec<MessageId>,
    /// The key and value that are written with it, if it is not only a send.
    pub(crate) key: Option<(String, String)>,
}

/// Every send that is on its way to the disk.
#[derive(Debug, Default)]
pub(crate) struct Unwritten {
    pub(crate) next: u64,
    pub(crate) sends: BTreeMap<u64, Sent>,
    /// Sends that wait to share a commit, in order.
    pub(crate) riding: Vec<u64>,
}
