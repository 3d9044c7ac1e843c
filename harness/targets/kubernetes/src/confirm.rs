//! Keeps asking the API server whether the addresses that get load are still those of the workload.
//!
//! Kubernetes reuses the addresses of deleted pods and Services, so load sent to a stale address could reach an
//! unrelated application.

use std::time::Duration;

use k8s_openapi::api::core::v1::{Pod, Service};
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt as _};
use tally_kubernetes::{Change, Objects};
use tokio::time::{Instant, sleep, timeout, timeout_at};

/// How often an address is confirmed.
const INTERVAL: Duration = Duration::from_secs(5);
/// How long a confirmation may take, with its retries.
const TIMEOUT: Duration = Duration::from_secs(15);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// A watch of pods that is reopened periodically, because a broken watch cannot be told from one that has no changes to
/// report.
pub(crate) struct ConfirmedWatch<F> {
    open_watch: F,
    /// Whether the watch is reopened periodically. Each renewal lists all pods, which is worthwhile only if Tally dials them.
    renews_periodically: bool,
    watch: Objects<Pod>,
    /// When it is renewed; none before its first list.
    renew_at: Option<Instant>,
}

impl<F: Fn() -> Objects<Pod>> ConfirmedWatch<F> {
    pub(crate) fn new(renews_periodically: bool, open_watch: F) -> Self {
        Self {
            watch: open_watch(),
            open_watch,
            renews_periodically,
            renew_at: None,
        }
    }

    /// The next changes. The error says that the pods are not known any more.
    pub(crate) async fn next(&mut self) -> Result<Vec<Change<Pod>>, String> {
        if !self.renews_periodically {
            return self
                .watch
                .next()
                .await
                .ok_or_else(|| "the watch of the pods has ended".to_owned());
        }
        if let Some(renew_at) = self.renew_at {
            if let Ok(Some(changes)) = timeout_at(renew_at, self.watch.next()).await {
                return Ok(changes);
            }
            self.watch.renew((self.open_watch)());
        }

        // A new watch begins with a list of the pods, which is the confirmation.
        let listed = timeout(TIMEOUT, self.watch.next()).await.ok().flatten();
        self.renew_at = Some(Instant::now() + INTERVAL);
        listed.ok_or_else(|| format!("the API server has not listed the pods for {TIMEOUT:?}"))
    }
}

/// The Service through which the load enters, as it was found.
#[derive(Clone, Debug)]
pub(crate) struct Entry {
    pub(crate) service: Service,
    /// Whether it was found by `list` rather than `get`. The user may have only that permission.
    pub(crate) was_found_by_list: bool,
    /// The address of the node whose node port is used.
    pub(crate) node_address: Option<String>,
}

impl Entry {
    /// Its selector, for a list of pods; empty if it has none.
    pub(crate) fn pod_selector(&self) -> String {
        let selector = self
            .service
            .spec
            .iter()
            .flat_map(|spec| spec.selector.iter().flatten());
        let labels: Vec<String> = selector.map(|(key, value)| format!("{key}={value}")).collect();
        labels.join(",")
    }

    /// Polls until the Service's address has changed or cannot be confirmed, and returns the reason.
    pub(crate) async fn until_lost(self, client: Client) -> String {
        let name = self.service.name_any();
        loop {
            sleep(INTERVAL).await;
            let answer = async {
                loop {
                    match self.has_same_addresses(&client).await {
                        Some(has_same_addresses) => return has_same_addresses,
                        None => sleep(RETRY_INTERVAL).await,
                    }
                }
            };

            match timeout(TIMEOUT, answer).await {
                Ok(true) => {}
                Ok(false) => {
                    return format!("Service `{name}` no longer has the address that the load went to");
                }
                Err(_) => {
                    return format!("the API server has not confirmed Service `{name}` for {TIMEOUT:?}");
                }
            }
        }
    }

    /// Whether the Service and the node still have the addresses that were found; none if the API server does not answer.
    async fn has_same_addresses(&self, client: &Client) -> Option<bool> {
        if self.node_address.is_some() {
            let nodes = tally_kubernetes::nodes(client).await.ok()?;
            if nodes.iter().all(|node| node.address != self.node_address) {
                return Some(false);
            }
        }

        let name = self.service.name_any();
        let api: Api<Service> = Api::namespaced(client.clone(), &self.service.namespace()?);
        let current = if self.was_found_by_list {
            let named = ListParams::default().fields(&format!("metadata.name={name}"));
            api.list(&named).await.ok()?.items.pop()
        } else {
            api.get_opt(&name).await.ok()?
        };

        // A deleted Service counts as one without addresses.
        let current_addresses = addresses(&current.unwrap_or_default());
        Some(
            addresses(&self.service)
                .iter()
                .all(|address| current_addresses.contains(address)),
        )
    }
}

/// Its cluster IP, its node ports and its load balancers: what can be given to another Service.
fn addresses(service: &Service) -> Vec<String> {
    let spec = service.spec.clone().unwrap_or_default();
    let node_ports = spec.ports.into_iter().flatten().filter_map(|port| port.node_port);

    let mut all = Vec::from_iter(spec.cluster_ip);
    all.extend(node_ports.map(|port| port.to_string()));
    all.extend(load_balancer_address(service));
    all
}

/// The address of a load balancer, if there is one.
pub(crate) fn load_balancer_address(service: &Service) -> Option<String> {
    let entries = service
        .status
        .as_ref()?
        .load_balancer
        .as_ref()?
        .ingress
        .as_ref()?;
    let entry = entries.first()?;
    entry.ip.clone().or_else(|| entry.hostname.clone())
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use futures::{StreamExt as _, stream};
    use kube::runtime::watcher::Event;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_silent_watch_is_renewed_and_a_silent_server_is_noticed() {
        let lists = [
            vec![Event::Init, Event::InitApply(Pod::default()), Event::InitDone],
            vec![Event::Init, Event::InitDone],
            vec![],
        ];
        let lists = RefCell::new(lists.into_iter());
        let mut watch = ConfirmedWatch::new(true, || {
            let events = stream::iter(lists.borrow_mut().next().unwrap());
            Objects::from_events(events.map(Ok).chain(stream::pending()).boxed())
        });

        assert_eq!(watch.next().await, Ok(vec![Change::Applied(Pod::default())]));
        assert_eq!(watch.next().await, Ok(vec![Change::Deleted(Pod::default())]));
        assert!(watch.next().await.is_err());
    }
}
