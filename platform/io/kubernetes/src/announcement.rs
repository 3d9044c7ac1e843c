//! Lets a member tell the fleet that it has started.
//!
//! The kubelet looks for started containers once a second, so a pod's status lags behind its process by half a second or more.
//! A member therefore sends a datagram with its pod's uid and address, and the fleet's watch shows that pod as running until the
//! kubelet agrees. A lost datagram costs only that time.
//!
//! The uid is the proof of origin: it is random, and members cannot read the API, so none can announce another's pod and take
//! its place in a set.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use k8s_openapi::api::core::v1::{ContainerState, ContainerStateRunning, ContainerStatus, Pod as KubePod};
use tally_kubernetes::{Change, Objects};
use tokio::net::UdpSocket;
use tokio::sync::broadcast;
use tokio::time::{Instant, sleep, sleep_until};

use crate::fact::PodSummary;

/// The fleet's UDP port (deploy/base/system/fleet.yaml). It differs from its gRPC port, because `kubectl apply` merges the ports
/// of a Service by number alone.
const PORT: u16 = 7001;
/// A member repeats its announcement for a second, after which the kubelet is no slower.
const ATTEMPTS: u32 = 10;
const ATTEMPT_INTERVAL: Duration = Duration::from_millis(100);
/// An announcement that the kubelet has not confirmed by then is dropped, because the process may have died since.
const CONFIRM_WITHIN: Duration = Duration::from_secs(5);
/// Announcements that a watch has yet to read; beyond that it loses the oldest.
const BACKLOG: usize = 256;
/// Room for a uid and an IPv6 address.
const MAX_DATAGRAM_BYTES: usize = 128;

/// That the process of a pod accepts connections.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Announcement {
    /// The pod's `metadata.uid`.
    pub uid: String,
    /// The pod's address.
    pub ip: IpAddr,
}

impl Announcement {
    /// Sends it to the `fleet` several times.
    pub async fn send(self, fleet: IpAddr) {
        self.send_to(SocketAddr::new(fleet, PORT)).await;
    }

    async fn send_to(self, fleet: SocketAddr) {
        let datagram = format!("{} {}", self.uid, self.ip);
        for _ in 0..ATTEMPTS {
            // Each socket is a new flow, for which the fleet's Service picks a pod anew. Only one of its pods is active.
            if let Ok(socket) = UdpSocket::bind((self.ip, 0)).await {
                let _lost = socket.send_to(datagram.as_bytes(), fleet).await;
            }
            sleep(ATTEMPT_INTERVAL).await;
        }
    }

    /// None unless the datagram comes from the address that it names. A cluster may rewrite the source, so that alone is not enough.
    fn parse(datagram: &[u8], source: IpAddr) -> Option<Self> {
        let (uid, ip) = str::from_utf8(datagram).ok()?.split_once(' ')?;
        let ip: IpAddr = ip.parse().ok()?;
        (ip == source.to_canonical()).then(|| Self {
            uid: uid.to_owned(),
            ip,
        })
    }
}

/// The fleet's side: passes announcements on to its watches. By default there are none.
#[derive(Clone, Debug)]
pub struct Announcements(broadcast::Sender<Announcement>);

impl Default for Announcements {
    fn default() -> Self {
        Self(broadcast::Sender::new(BACKLOG))
    }
}

impl Announcements {
    /// Receives them at `ip`, for as long as the runtime runs.
    ///
    /// # Errors
    /// If the port cannot be bound.
    pub async fn listen(ip: IpAddr) -> io::Result<Self> {
        Ok(Self::from_socket(UdpSocket::bind((ip, PORT)).await?))
    }

    fn from_socket(socket: UdpSocket) -> Self {
        let announcements = Self::default();
        let sender = announcements.0.clone();
        tokio::spawn(async move {
            let mut buffer = [0; MAX_DATAGRAM_BYTES];
            while let Ok((length, source)) = socket.recv_from(&mut buffer).await {
                if let Some(announcement) = Announcement::parse(&buffer[..length], source.ip()) {
                    let _no_watch = sender.send(announcement);
                }
            }
        });
        announcements
    }

    /// The same watch, in which a pod runs as soon as it is announced.
    pub(crate) fn apply_to(&self, pods: Objects<KubePod>) -> AnnouncedPods {
        AnnouncedPods {
            pods,
            announcements: self.0.subscribe(),
            starting: BTreeMap::new(),
        }
    }
}

/// A watch of pods that takes their announcements into account.
#[derive(Debug)]
pub struct AnnouncedPods {
    pods: Objects<KubePod>,
    announcements: broadcast::Receiver<Announcement>,
    /// The pods that are not ready according to the kubelet, by uid.
    starting: BTreeMap<String, Starting>,
}

#[derive(Debug)]
struct Starting {
    /// As the API server has it.
    pod: KubePod,
    /// The announced address, and when the announcement expires.
    announced: Option<(IpAddr, Instant)>,
}

impl Starting {
    /// The pod with the status that the kubelet is about to report.
    fn expected(&self) -> KubePod {
        let mut pod = self.pod.clone();
        if let Some((ip, _)) = self.announced {
            let status = pod.status.get_or_insert_default();
            status.phase = Some("Running".to_owned());
            status.pod_ip = Some(ip.to_string());
            status.container_statuses = Some(vec![ContainerStatus {
                ready: true,
                state: Some(ContainerState {
                    running: Some(ContainerStateRunning::default()),
                    ..ContainerState::default()
                }),
                ..ContainerStatus::default()
            }]);
        }
        pod
    }
}

impl AnnouncedPods {
    /// As [`Objects::next`].
    pub(crate) async fn next(&mut self) -> Option<Vec<Change<KubePod>>> {
        loop {
            let expiries = self.starting.values().filter_map(|pod| Some(pod.announced?.1));
            let expiry = expiries.min();
            tokio::select! {
                biased;
                changes = self.pods.next() => {
                    return Some(changes?.into_iter().map(|change| self.on_change(change)).collect());
                }
                () = sleep_until(expiry.unwrap_or_else(Instant::now)), if expiry.is_some() => {
                    return Some(self.expire(expiry));
                }
                Some(announcement) = receive(&mut self.announcements) => {
                    if let Some(pod) = self.on_announcement(&announcement) {
                        return Some(vec![Change::Applied(pod)]);
                    }
                }
            }
        }
    }

    /// The next changes, as summaries; none if the watch has ended.
    pub fn next_summaries(&mut self) -> futures::future::BoxFuture<'_, Option<Vec<Change<PodSummary>>>> {
        Box::pin(async move {
            let changes = self.next().await?.into_iter();
            Some(
                changes
                    .map(|change| change.map(|pod| PodSummary::read(&pod)))
                    .collect(),
            )
        })
    }

    fn on_change(&mut self, change: Change<KubePod>) -> Change<KubePod> {
        let (Change::Applied(pod) | Change::Deleted(pod)) = &change;
        let summary = PodSummary::read(pod);
        let announced = self.starting.remove(&summary.uid).and_then(|pod| pod.announced);
        match change {
            Change::Applied(pod) if !summary.ready && !summary.gone => {
                let starting = Starting { pod, announced };
                let expected = starting.expected();
                self.starting.insert(summary.uid, starting);
                Change::Applied(expected)
            }
            change => change,
        }
    }

    /// The pod, if the announcement changes it.
    fn on_announcement(&mut self, announcement: &Announcement) -> Option<KubePod> {
        let starting = self.starting.get_mut(&announcement.uid)?;
        starting.announced.is_none().then(|| {
            starting.announced = Some((announcement.ip, Instant::now() + CONFIRM_WITHIN));
            starting.expected()
        })
    }

    /// Drops the announcements that expire at `expiry`.
    fn expire(&mut self, expiry: Option<Instant>) -> Vec<Change<KubePod>> {
        let expired = self.starting.values_mut().filter_map(|starting| {
            starting.announced.take_if(|(_, at)| Some(*at) == expiry)?;
            Some(Change::Applied(starting.pod.clone()))
        });
        expired.collect()
    }
}

/// None once nothing can be announced any more.
async fn receive(announcements: &mut broadcast::Receiver<Announcement>) -> Option<Announcement> {
    loop {
        match announcements.recv().await {
            Err(broadcast::error::RecvError::Lagged(_)) => {}
            received => return received.ok(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use futures::channel::mpsc;
    use futures::{FutureExt, StreamExt};
    use kube::runtime::watcher::Event;
    use serde_json::json;

    use super::*;

    const IP: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

    fn announcement(uid: &str) -> Announcement {
        Announcement {
            uid: uid.to_owned(),
            ip: IP,
        }
    }

    /// A watch of the pod with the uid `a`, and the kubelet's side of it.
    struct Watch {
        pods: AnnouncedPods,
        kubelet: mpsc::Sender<KubePod>,
    }

    impl Watch {
        fn new(announcements: &Announcements) -> Self {
            let (kubelet, reports) = mpsc::channel(4);
            let events = reports.map(|pod| Ok(Event::Apply(pod))).boxed();
            Self {
                pods: announcements.apply_to(Objects::from_events(events)),
                kubelet,
            }
        }

        async fn next(&mut self) -> PodSummary {
            let changes = self.pods.next_summaries().await.unwrap();
            let [Change::Applied(pod)] = changes.as_slice() else {
                panic!("{changes:?}");
            };
            pod.clone()
        }

        /// What the watch shows when the kubelet reports this.
        async fn report(&mut self, phase: &str, is_ready: bool) -> PodSummary {
            let container =
                json!({ "name": "", "image": "", "imageID": "", "restartCount": 0, "ready": is_ready });
            let pod = json!({
                "metadata": { "name": "pod", "uid": "a" },
                "status": { "phase": phase, "containerStatuses": [container] },
            });
            self.kubelet
                .try_send(serde_json::from_value(pod).unwrap())
                .unwrap();
            self.next().await
        }

        fn is_quiet(&mut self) -> bool {
            self.pods.next().now_or_never().is_none()
        }
    }

    #[tokio::test]
    async fn a_pod_runs_once_its_process_says_so() {
        let socket = UdpSocket::bind((IP, 0)).await.unwrap();
        let fleet = socket.local_addr().unwrap();
        let mut watch = Watch::new(&Announcements::from_socket(socket));
        assert!(!watch.report("Pending", false).await.ready);

        tokio::spawn(announcement("a").send_to(fleet));
        let pod = watch.next().await;
        assert!(pod.ready && pod.running);
        assert_eq!(pod.ip.as_deref(), Some("127.0.0.1"));
    }

    #[tokio::test(start_paused = true)]
    async fn an_announcement_outlasts_stale_reports_but_not_the_pod() {
        let announcements = Announcements::default();
        let mut watch = Watch::new(&announcements);
        watch.report("Pending", false).await;
        announcements.0.send(announcement("a")).unwrap();
        assert!(watch.next().await.ready);
        assert!(watch.report("Pending", false).await.ready);

        let ended = watch.report("Failed", false).await;
        assert!(ended.gone && !ended.ready);
        announcements.0.send(announcement("a")).unwrap();
        assert!(watch.is_quiet());
    }

    #[tokio::test(start_paused = true)]
    async fn an_announcement_ends_when_it_is_confirmed_or_expires() {
        let announcements = Announcements::default();
        let mut watch = Watch::new(&announcements);
        watch.report("Pending", false).await;
        announcements.0.send(announcement("a")).unwrap();
        assert!(watch.next().await.ready);
        assert!(watch.report("Running", true).await.ready);
        assert!(!watch.report("Running", false).await.ready);

        // The container is restarted, and dies before the kubelet sees it run.
        announcements.0.send(announcement("a")).unwrap();
        assert!(watch.next().await.ready);
        assert!(!watch.next().await.ready);
    }

    #[tokio::test(start_paused = true)]
    async fn a_member_cannot_announce_another_pod_or_address() {
        let announcements = Announcements::default();
        let mut watch = Watch::new(&announcements);
        watch.report("Pending", false).await;
        announcements.0.send(announcement("pod")).unwrap();
        assert!(watch.is_quiet());

        assert_eq!(Announcement::parse(b"a 127.0.0.1", IP), Some(announcement("a")));
        assert_eq!(Announcement::parse(b"a 127.0.0.2", IP), None);
    }
}
