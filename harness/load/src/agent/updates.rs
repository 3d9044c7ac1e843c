//! Updates from the harness to its agents.
//!
//! Only the harness runs a scenario's setup steps and rehearsal, and watches the cluster. So it tells the agents the variables and
//! cookies that the setup produced, how often the rehearsal has logged in, which nodes should currently receive requests, and when
//! faults were in effect.

use std::net::SocketAddr;
use std::ops::Range;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tally_agents::Harness;
use tally_clients::{Options, Routing};

use crate::client::ServiceClient;
use crate::requests::{BoundLoads, Session};

/// How long an agent uses the address of a pod without hearing from the harness.
const ADDRESS_LEASE: Duration = Duration::from_secs(5);

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Update {
    /// One for each load.
    Setup(Vec<Prepared>),
    Routes {
        /// The indices of the nodes that claim the role to which the load is sent, such as the leader.
        followed: Vec<usize>,
        /// The indices of the nodes that are gone for good.
        retired: Vec<usize>,
        /// The current address of each node; empty if addresses never change.
        addresses: Vec<SocketAddr>,
        /// See [`tally_core::FaultSpans`].
        faults: Vec<(String, Range<u64>)>,
    },
}

/// What the harness has done for a load before its start.
#[derive(Serialize, Deserialize)]
struct Prepared {
    /// The session that its setup ended with.
    session: Option<Session>,
    extra_logins: u32,
}

/// The [`Update::Setup`] message; none if it would say nothing.
pub(crate) fn setup(loads: &BoundLoads) -> Option<Value> {
    let prepared = loads.loads.iter().map(|load| {
        let scenario = (load.scenario.as_ref()).filter(|scenario| scenario.spec.has_setup());
        let after_setup = scenario.and_then(|scenario| scenario.after_setup.get());
        Prepared {
            session: after_setup.map(|(session, _options)| session.clone()),
            extra_logins: load.extra_logins.count(),
        }
    });
    let prepared: Vec<_> = prepared.collect();
    let has_news = |load: &Prepared| load.session.is_some() || load.extra_logins > 0;
    (prepared.iter().any(has_news)).then(|| json!(Update::Setup(prepared)))
}

/// The [`Update::Routes`] message; none unless the target is a cluster, or a fault has begun.
pub(crate) fn routes(client: &ServiceClient<'_>, addresses: Vec<SocketAddr>) -> Option<Value> {
    let nodes = &client.nodes;
    let role = client.service.client.follow.as_ref();
    let mut followed = role.map_or_else(Vec::new, |role| nodes.claimants(role));
    if !client.service.client.follow_deposed {
        // The newest claim comes first.
        followed.truncate(1);
    }
    let retired = (0..nodes.targets().len())
        .filter(|node| nodes.membership.is_retired(*node))
        .collect();
    let faults = client.trial.fault_spans.all();
    (!nodes.targets().is_empty() || !faults.is_empty()).then(|| {
        json!(Update::Routes {
            followed,
            retired,
            addresses,
            faults
        })
    })
}

/// What an agent has been told.
#[derive(Default)]
pub(super) struct Updates {
    prepared: OnceLock<Vec<Prepared>>,
    /// The indices of the nodes that should receive the load now.
    followed: Mutex<Vec<usize>>,
}

impl Updates {
    /// Keeps the routes of `options` and the faults of `loads` up to date.
    pub(super) fn subscribe(
        harness: &Harness,
        loads: &BoundLoads,
        options: &mut Options,
        follows_role: bool,
    ) -> Arc<Self> {
        let updates = Arc::<Self>::default();
        if follows_role {
            let shared = Arc::clone(&updates);
            options.routing = Some(Routing::To(Arc::new(move |client| {
                let followed = shared.followed.lock().unwrap_or_else(PoisonError::into_inner);
                crate::routing::spread(&followed, client).unwrap_or(0)
            })));
        }

        let shared = Arc::clone(&updates);
        let fault_spans = Arc::clone(&loads.fault_spans);
        let endpoint = options.endpoint.clone();
        let membership = Arc::clone(options.membership.get_or_insert_default());
        harness.on_update(move |update| {
            // How long the update stays valid. Only one with addresses expires.
            let mut lease = None;
            match serde_json::from_value(update).map_err(|_| "it is another version of Tally")? {
                Update::Setup(prepared) => {
                    // The setup runs once, so a second message would be ignored.
                    let _ = shared.prepared.set(prepared);
                }
                Update::Routes {
                    followed,
                    retired,
                    addresses,
                    faults,
                } => {
                    fault_spans.replace(faults);
                    for (original, current) in std::iter::once(&endpoint.address)
                        .chain(&endpoint.others)
                        .zip(addresses)
                    {
                        endpoint.codec.moves.set(*original, current);
                        lease = Some(ADDRESS_LEASE);
                    }
                    for node in retired {
                        membership.retire(node);
                    }
                    *shared.followed.lock().unwrap_or_else(PoisonError::into_inner) = followed;
                }
            }
            Ok(lease)
        });
        updates
    }

    /// Gives each load what the harness has prepared. That arrives before the start time does.
    pub(super) fn apply_setup(&self, loads: &BoundLoads, options: &Options) {
        for (load, prepared) in loads.loads.iter().zip(self.prepared.get().into_iter().flatten()) {
            // Any agent may have the displaced users.
            load.extra_logins.add(prepared.extra_logins, true);
            if let (Some(scenario), Some(session)) = (&load.scenario, &prepared.session) {
                scenario
                    .after_setup
                    .get_or_init(|| (session.clone(), options.clone()));
            }
        }
    }
}
