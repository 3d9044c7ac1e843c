//! Chooses the member of etcd that gets all calls, and fails over to another.
//!
//! Balancing calls over the members would send a share of them to a lost node, whose connections stay open for seconds.
//! So one member is used for as long as it serves a linearizable read, which needs a leader and a majority.
//!
//! Raft silently drops a write that was on its way to the old leader, and etcd then lets the caller wait for seconds. The
//! same reads therefore also watch for elections.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Notify, watch};
use tokio::task::{JoinHandle, JoinSet};
use tonic::transport::{Channel, Endpoint, Uri};

use crate::api::RangeRequest;
use crate::api::kv_client::KvClient;
use crate::{Error, EtcdConfig};

/// Interval of keep-alive pings on an idle connection, and their timeout.
const KEEP_ALIVE: Duration = Duration::from_secs(5);
/// The pause between two probes, unless a call fails.
const PROBE_INTERVAL: Duration = Duration::from_millis(400);
/// The pause between two probes, however many calls fail.
const MIN_PROBE_INTERVAL: Duration = Duration::from_millis(50);
/// etcd's default election timeout, after which its members give up a silent leader too.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// After an election, the time that a call still gets. One that only waited for the new leader needs no more.
const ELECTION_GRACE: Duration = Duration::from_millis(200);

#[derive(Clone, Debug)]
pub(crate) struct Member {
    pub(crate) uri: Uri,
    /// Connects on first use, and again after a failure.
    pub(crate) channel: Channel,
}

/// All servers, and which of them is in use.
#[derive(Debug)]
pub(crate) struct Members {
    all: Vec<Member>,
    /// An index into `all`.
    current: watch::Sender<usize>,
    /// The Raft term that the last probe saw.
    raft_term: watch::Sender<u64>,
    call_failed: Arc<Notify>,
    /// A single member is not probed.
    prober: Option<JoinHandle<()>>,
}

impl Members {
    /// Begins with the member that responds first. `config` has at least one endpoint.
    pub(crate) async fn connect(config: &EtcdConfig) -> Result<Self, Error> {
        let mut all = Vec::new();
        for address in &config.endpoints {
            let endpoint = endpoint(address, config.timeout)?;
            all.push(Member {
                uri: endpoint.uri().clone(),
                channel: endpoint.connect_lazy(),
            });
        }

        let (current, raft_term) = (watch::Sender::new(0), watch::Sender::new(0));
        let call_failed = Arc::new(Notify::new());
        let mut prober = None;
        if all.len() > 1 {
            if let Some(first) = first_to_respond(&all).await {
                current.send_replace(first.index);
                raft_term.send_replace(first.raft_term);
            }
            let probing = keep_probing(
                all.clone(),
                current.clone(),
                raft_term.clone(),
                Arc::clone(&call_failed),
            );
            prober = Some(tokio::spawn(probing));
        }
        Ok(Self {
            all,
            current,
            raft_term,
            call_failed,
            prober,
        })
    }

    pub(crate) fn all(&self) -> &[Member] {
        &self.all
    }

    pub(crate) fn current(&self) -> &Member {
        &self.all[*self.current.borrow()]
    }

    /// Changes when the current member is given up.
    pub(crate) fn failovers(&self) -> watch::Receiver<usize> {
        self.current.subscribe()
    }

    /// Returns shortly after etcd has next elected a leader; with a single member, never.
    pub(crate) async fn after_next_election(&self) {
        // Cannot fail: `self` holds a sender.
        let _ = self.raft_term.subscribe().changed().await;
        tokio::time::sleep(ELECTION_GRACE).await;
    }

    /// Checks the current member without waiting for the next probe.
    pub(crate) fn probe_now(&self) {
        self.call_failed.notify_one();
    }
}

impl Drop for Members {
    fn drop(&mut self) {
        if let Some(prober) = &self.prober {
            prober.abort();
        }
    }
}

/// A member that has served a probe.
#[derive(Clone, Copy)]
struct Serving {
    index: usize,
    raft_term: u64,
}

async fn keep_probing(
    members: Vec<Member>,
    current: watch::Sender<usize>,
    raft_term: watch::Sender<u64>,
    call_failed: Arc<Notify>,
) {
    loop {
        let _elapsed = tokio::time::timeout(PROBE_INTERVAL, call_failed.notified()).await;
        let in_use = *current.borrow();
        let mut probed = probe(in_use, members[in_use].channel.clone()).await;
        // None responds during an election. The current member takes part, because it may only have lacked a leader.
        let serving = loop {
            if let Some(serving) = probed {
                break serving;
            }
            tokio::time::sleep(MIN_PROBE_INTERVAL).await;
            probed = first_to_respond(&members).await;
        };

        if serving.index != in_use {
            let (from, to) = (&members[in_use].uri, &members[serving.index].uri);
            tracing::warn!(%from, %to, "a member of etcd did not respond; using another");
            current.send_replace(serving.index);
        }
        if serving.raft_term != *raft_term.borrow() {
            raft_term.send_replace(serving.raft_term);
        }
        tokio::time::sleep(MIN_PROBE_INTERVAL).await;
    }
}

async fn first_to_respond(members: &[Member]) -> Option<Serving> {
    let mut probes = JoinSet::new();
    for (index, member) in members.iter().enumerate() {
        probes.spawn(probe(index, member.channel.clone()));
    }
    while let Some(probed) = probes.join_next().await {
        if let Ok(Some(serving)) = probed {
            return Some(serving);
        }
    }
    None
}

async fn probe(index: usize, channel: Channel) -> Option<Serving> {
    let request = RangeRequest {
        key: b"health".to_vec(),
        ..RangeRequest::default()
    };
    let mut kv = KvClient::new(channel);
    let response = tokio::time::timeout(PROBE_TIMEOUT, kv.range(request))
        .await
        .ok()?
        .ok()?;
    let raft_term = response.into_inner().header?.raft_term;
    Some(Serving { index, raft_term })
}

/// The endpoint of a member, connected on first use. An address without a scheme means HTTP.
fn endpoint(address: &str, timeout: Duration) -> Result<Endpoint, Error> {
    let config_error = |why: String| Error::Config(format!("endpoint {address:?}: {why}"));
    if address.starts_with("https://") {
        return Err(config_error(
            "etcd is reached without TLS: use http://".to_owned(),
        ));
    }
    let scheme = if address.contains("://") { "" } else { "http://" };
    let endpoint = Endpoint::from_shared(format!("{scheme}{address}"))
        .map_err(|error| config_error(error.to_string()))?;
    // No timeout for calls here: it would also end long-running ones, such as watches.
    Ok(endpoint
        .connect_timeout(timeout)
        .http2_keep_alive_interval(KEEP_ALIVE)
        .keep_alive_timeout(KEEP_ALIVE)
        .keep_alive_while_idle(true))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Addresses are accepted as `host:port` and with http; an unusable one is named in an error before anything is
    /// sent.
    #[test]
    fn addresses_are_validated() {
        for good in ["http://127.0.0.1:2379", "127.0.0.1:2379", "etcd:2379"] {
            let endpoint = endpoint(good, KEEP_ALIVE).unwrap();
            assert_eq!(endpoint.uri().scheme_str(), Some("http"), "{good}");
        }
        for bad in ["https://127.0.0.1:2379", "http://", "two words"] {
            let error = endpoint(bad, KEEP_ALIVE).unwrap_err();
            assert!(
                matches!(&error, Error::Config(why) if why.contains(bad)),
                "{error}"
            );
        }
    }
}
