//! The faults that need no node agent: the API server or Docker carries them out.

mod node_kill;
mod pod_loss;
mod rollout;

pub(crate) use node_kill::NodeKill;
pub(crate) use pod_loss::{POD_READY_TIMEOUT, PodLoss, choose_victim, selected_uids};
pub(crate) use rollout::Rollout;
