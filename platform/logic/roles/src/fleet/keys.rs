//! The keys and values of the metadata store through which other roles talk to the fleet.

use serde::{Deserialize, Serialize};
use tally_model::{Epoch, Instant, Layer, Member, NodeId, SetId};

/// Records of sets ([`tally_model::SetRecord`] as JSON), written by the fleet alone.
pub const SETS_PREFIX: &str = "sets/";
/// The autoscaler's decisions, one key per layer.
pub const SCALE_PREFIX: &str = "scale/";
/// Requests to replace a member (JSON with its `incarnation`), written by the scheduler, deleted by the fleet.
pub const REPAIR_PREFIX: &str = "repair/";
/// Marks a draining set that has no tasks left (any value); written by the scheduler, deleted by the fleet.
pub const DRAINED_PREFIX: &str = "drained/";
/// The leader of a set whose replicas elect it themselves (JSON of [`Led`]); written by the scheduler on behalf of the
/// set's worker, deleted by the fleet once the set's record has it.
pub const LEADER_PREFIX: &str = "leader/";
/// The fleet's own keys: the next set number of every layer, the incarnations of every set.
pub const FLEET_PREFIX: &str = "fleet/";
/// The worker or leader that seems to hang (JSON of [`Unready`], or `null`); written by the admin. The fleet fences its set.
pub const UNREADY_KEY: &str = "unready/member";

/// The value of [`UNREADY_KEY`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unready {
    /// The member.
    pub node: NodeId,
    pub incarnation: u32,
}

/// The key of a layer's decision.
pub fn scale_key(layer: Layer) -> String {
    format!("{SCALE_PREFIX}{layer}")
}

/// The value of a `scale/` key, as JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScaleTarget {
    /// How many sets there should be, starting ones included.
    pub wanted: u32,
    /// The policy's reason, human-readable.
    #[serde(default)]
    pub why: String,
    /// When it was decided.
    pub at: Instant,
}

/// The key of a set's record.
pub fn record_key(set: SetId) -> String {
    format!("{SETS_PREFIX}{set}")
}

/// The key of a request to replace a member.
pub fn repair_key(node: NodeId) -> String {
    format!("{REPAIR_PREFIX}{node}")
}

/// The key that marks a draining set as idle.
pub fn drained_key(set: SetId) -> String {
    format!("{DRAINED_PREFIX}{set}")
}

/// The key with the leader of a set.
pub fn leader_key(set: SetId) -> String {
    format!("{LEADER_PREFIX}{set}")
}

/// The leader that the replicas of a set elected: the value of [`leader_key`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Led {
    /// In which epoch.
    pub epoch: Epoch,
    /// Index of the leading replica.
    pub leader: u8,
}

pub(super) fn next_set_number_key(layer: Layer) -> String {
    format!("{FLEET_PREFIX}next/{layer}")
}

pub(super) fn incarnations_key(set: SetId) -> String {
    format!("{FLEET_PREFIX}places/{set}")
}

/// The key of a set's leader lock. Its value names the leader.
pub fn lock_key(set: SetId) -> String {
    format!("{FLEET_PREFIX}lock/{set}")
}

/// The value of [`lock_key`]: member and incarnation.
pub fn lock_holder(member: &Member) -> String {
    format!("{}#{}", member.node, member.incarnation)
}

/// The reverse of [`lock_key`].
pub fn parse_lock_key(key: &str) -> Option<SetId> {
    key.strip_prefix(FLEET_PREFIX)?
        .strip_prefix("lock/")?
        .parse()
        .ok()
}

/// The reverse of [`next_set_number_key`].
pub(super) fn parse_next_set_number_key(key: &str) -> Option<Layer> {
    let name = key.strip_prefix(FLEET_PREFIX)?.strip_prefix("next/")?;
    Layer::from_name(name)
}

/// The reverse of [`incarnations_key`].
pub(super) fn parse_incarnations_key(key: &str) -> Option<SetId> {
    key.strip_prefix(FLEET_PREFIX)?
        .strip_prefix("places/")?
        .parse()
        .ok()
}

/// The part of a repair request that the fleet reads.
#[derive(Deserialize)]
struct Repair {
    incarnation: u32,
}

/// The incarnation that a repair request wants replaced, if it can be read.
pub(super) fn parse_repair_incarnation(repair: &str) -> Option<u32> {
    let request = serde_json::from_str::<Repair>(repair).ok()?;
    Some(request.incarnation)
}
