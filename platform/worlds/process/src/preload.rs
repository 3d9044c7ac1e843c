//! Has members compile a module before its calls come.
//!
//! Pods share no disk, and take no machine code from the network. So each compiles a user's module for itself, at about a second a
//! megabyte. A module for which that takes long is preloaded:
//!
//! - The gateway stages it, and makes it current only when the members have it.
//! - The scheduler has every member compile it, and keeps its calls from a set that has not finished.
//! - The autoscaler keeps one set, which would otherwise go after some idle seconds, and its code with it.
//!
//! None of that is needed for a correct answer: a member that lacks a module compiles it when a call comes.

mod members;
mod wanted;

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tally_grpc::Streams;
use tally_model::function::Version;
use tally_model::{Instant, NodeId, PlatformConfig, Precondition};
use tally_ports::{Clock as _, MetadataStore, Transport as _};
use tally_roles::packet::Packet;
use tally_roles::{autoscaler, scheduler};
use tally_runtime::{Inbox, SystemClock};
use tokio::sync::mpsc;
use tokio::time::{interval, sleep};

use self::members::Members;
use crate::{RoleContext, World};

const STAGED_PREFIX: &str = "staged/";
/// How long a deployment waits for the members. After that it goes on, and calls wait for them instead.
const MAX_STAGED: Duration = Duration::from_secs(90);
/// How often the gateway looks whether the members have finished.
const STAGE_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How often the scheduler repeats a request, which the transport may have lost.
const REPEAT_INTERVAL: Duration = Duration::from_millis(500);
/// How long a loaded module stays staged, which is far more than the gateway needs to make it current.
const LOADED_FOR: Duration = Duration::from_secs(3);

/// The value of a staged module.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Staged {
    /// When the scheduler deletes it. Until then it is wanted, so there is no gap before its function has it.
    until: Instant,
    is_loaded: bool,
}

/// What the scheduler hears of a member.
#[derive(Clone, Copy, Debug)]
pub(crate) enum News {
    Up(NodeId),
    Lost(NodeId),
    Loaded(NodeId, Version),
}

fn staged_key(version: Version) -> String {
    format!("{STAGED_PREFIX}{version}")
}

async fn put_staged<M: MetadataStore>(store: &M, version: Version, staged: Staged) -> Result<(), M::Error> {
    let value = serde_json::to_string(&staged).unwrap_or_default();
    store
        .put(&staged_key(version), value, Precondition::Any)
        .await
        .map(drop)
}

/// The gateway's part: waits until the members have compiled a stored module, or for [`MAX_STAGED`].
pub(crate) async fn stage<M: MetadataStore>(
    store: &M,
    version: Version,
    clock: SystemClock,
) -> Result<(), M::Error> {
    let until = clock.now() + MAX_STAGED;
    put_staged(
        store,
        version,
        Staged {
            until,
            is_loaded: false,
        },
    )
    .await?;
    while clock.now() < until {
        sleep(STAGE_POLL_INTERVAL).await;
        let stored = store.get(&staged_key(version)).await?;
        let staged = stored.and_then(|stored| serde_json::from_str::<Staged>(&stored.value).ok());
        if staged.is_none_or(|staged| staged.is_loaded) {
            break;
        }
    }
    Ok(())
}

/// With `min = 0` the user has asked for no idle set at all.
const fn may_keep_set(platform: &PlatformConfig) -> bool {
    platform.bounds.min > 0
}

/// The autoscaler's part: tells it whether any module is preloaded.
pub(crate) async fn keep_set<W: World>(context: RoleContext<W>, inbox: Inbox<autoscaler::Event>) {
    if !may_keep_set(&context.platform) {
        return;
    }
    let mut wanted = wanted::watch(&context);
    let mut keeps_set = false;
    while wanted.changed().await.is_ok() {
        let is_any_wanted = !wanted.borrow_and_update().versions().is_empty();
        if std::mem::replace(&mut keeps_set, is_any_wanted) != keeps_set
            && inbox
                .send(autoscaler::Event::KeepCallSet(keeps_set))
                .await
                .is_err()
        {
            return;
        }
    }
}

/// The scheduler's part: has the members compile what is wanted, and tells the gateway and the state machine how far they are.
pub(crate) async fn direct_members<W: World>(
    context: RoleContext<W>,
    mut news: mpsc::Receiver<News>,
    streams: Streams,
    inbox: Inbox<scheduler::Event>,
) {
    let store = &*context.ports.metadata;
    let expected_members = if may_keep_set(&context.platform) {
        context.platform.members_per_set() as usize
    } else {
        0
    };
    let mut members = Members::new(context.platform.max_faulty().into());
    let mut wanted = wanted::watch(&context);
    let mut repetitions = interval(REPEAT_INTERVAL);
    repetitions.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let mut is_idle = true;
    loop {
        tokio::select! {
            Some(news) = news.recv() => members.note(news),
            Ok(()) = wanted.changed() => {}
            _ = repetitions.tick(), if !is_idle => {}
            else => return,
        }
        let (versions, staged) = {
            let wanted = wanted.borrow_and_update();
            (wanted.versions(), wanted.staged.clone())
        };
        members.want(versions);

        let requests = members.next_requests();
        is_idle = requests.is_empty() && staged.is_empty();
        for (member, version) in requests {
            streams.send(member, tally_wire::encode(&Packet::Preload(version)));
        }
        for (set, versions) in members.compiling_by_set() {
            if inbox
                .send(scheduler::Event::Compiling { set, versions })
                .await
                .is_err()
            {
                return;
            }
        }
        // A write that fails is repeated, because the module then stays staged.
        for (version, staged) in staged {
            if context.clock.now() >= staged.until {
                let _failed = store.delete(&staged_key(version), Precondition::Any).await;
            } else if !staged.is_loaded && members.have(version, expected_members) {
                let until = context.clock.now() + LOADED_FOR;
                let _failed = put_staged(
                    store,
                    version,
                    Staged {
                        until,
                        is_loaded: true,
                    },
                )
                .await;
            }
        }
    }
}
