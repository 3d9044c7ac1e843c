//! Decides which HTTP requests a fault affects, and counts them.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

/// The longest path, in bytes, that a message may show as an example. A longer one is skipped rather than cut,
/// because a part of a secret would not be masked.
const MAX_EXAMPLE_BYTES: usize = 200;

/// What happens to which requests, until the fault is healed.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct HttpFault {
    /// The proxy answers with this status, and the program never sees the request.
    pub status: Option<u16>,
    /// How long the request is held first.
    pub delay: Duration,
    /// The probability that a matching request is affected, from 0 to 1.
    pub share: f64,
    /// The methods that the fault applies to; empty means every method.
    pub methods: Vec<String>,
    /// The path without its query, in which `*` stands for any text; none for all.
    pub path: Option<String>,
}

impl HttpFault {
    fn matches(&self, method: &str, path: &str) -> bool {
        (self.methods.is_empty() || self.methods.iter().any(|selected| selected == method))
            && self
                .path
                .as_ref()
                .is_none_or(|pattern| matches_pattern(pattern, path))
    }
}

/// Whether the whole `path` matches `pattern`, in which `*` stands for any text.
fn matches_pattern(pattern: &str, path: &str) -> bool {
    let Some((before_last, suffix)) = pattern.rsplit_once('*') else {
        return pattern == path;
    };
    let mut pieces = before_last.split('*');
    let prefix = pieces.next().unwrap_or_default();
    let middle = path
        .strip_prefix(prefix)
        .and_then(|rest| rest.strip_suffix(suffix));

    middle
        // The pieces between the stars must occur in order.
        .and_then(|middle| pieces.try_fold(middle, |rest, piece| Some(rest.split_once(piece)?.1)))
        .is_some()
}

/// Traffic in which the proxy cannot find the requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum OtherProtocol {
    /// It began with a TLS handshake.
    Tls,
    /// HTTP/2 without TLS, as gRPC uses it.
    Http2,
    /// Anything else.
    Unknown,
}

/// What one fault has seen on one route.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HttpCounts {
    /// Requests that arrived while it lasted.
    pub requests: u64,
    /// Requests that matched the fault's method and path.
    pub matched: u64,
    /// Matching requests that the fault delayed or answered.
    pub affected: u64,
    /// Matching requests that it has let pass since it was healed.
    pub spared_since_healing: u64,
    /// The method and path of one request that did not match.
    pub unmatched_example: Option<String>,
    /// A protocol other than HTTP/1.x that clients used during the fault. Such traffic passes unaffected.
    pub other_protocol: Option<OtherProtocol>,
}

/// An injected fault. It stays listed after healing, to count the requests that it then lets pass.
#[derive(Debug)]
struct FaultState {
    fault: HttpFault,
    rng: Mutex<ChaCha8Rng>,
    counts: Mutex<HttpCounts>,
    is_healed: watch::Sender<bool>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// What the faults do to one request.
#[derive(Debug, Default)]
pub(crate) struct Treatment {
    /// The delays to apply, each with a signal that ends it early when its fault is healed.
    pub(crate) delays: Vec<(Duration, watch::Receiver<bool>)>,
    /// The status with which the proxy answers; `None` forwards the request.
    pub(crate) status: Option<u16>,
}

/// The faults of one route, in the order in which they were injected.
#[derive(Clone, Debug, Default)]
pub(crate) struct HttpFaults(Arc<Mutex<Vec<Arc<FaultState>>>>);

impl HttpFaults {
    pub(crate) fn inject(&self, fault: HttpFault, seed: u64) -> InjectedHttp {
        let active = Arc::new(FaultState {
            fault,
            rng: Mutex::new(ChaCha8Rng::seed_from_u64(seed)),
            counts: Mutex::default(),
            is_healed: watch::Sender::new(false),
        });
        lock(&self.0).push(Arc::clone(&active));
        InjectedHttp {
            faults: self.clone(),
            active,
        }
    }

    /// Draws for each fault whether it affects this request. Delays add up, and the first status wins.
    pub(crate) fn treat(&self, method: &str, path: &str) -> Treatment {
        let mut treatment = Treatment::default();
        for active in lock(&self.0).iter() {
            let fault = &active.fault;
            let mut counts = lock(&active.counts);
            let is_match = fault.matches(method, path);
            if *active.is_healed.borrow() {
                counts.spared_since_healing += u64::from(is_match);
                continue;
            }

            counts.requests += 1;
            if !is_match {
                if counts.unmatched_example.is_none() && path.len() <= MAX_EXAMPLE_BYTES {
                    counts.unmatched_example = Some(format!("{method} {path}"));
                }
                continue;
            }
            counts.matched += 1;
            if !lock(&active.rng).random_bool(fault.share.clamp(0.0, 1.0)) {
                continue;
            }

            let sets_status = fault.status.is_some() && treatment.status.is_none();
            counts.affected += u64::from(sets_status || !fault.delay.is_zero());
            treatment.status = treatment.status.or(fault.status);
            if !fault.delay.is_zero() {
                treatment.delays.push((fault.delay, active.is_healed.subscribe()));
            }
        }
        treatment
    }

    /// Notes that a client has sent something that no fault can affect.
    pub(crate) fn note_other(&self, protocol: OtherProtocol) {
        for active in lock(&self.0).iter() {
            if !*active.is_healed.borrow() {
                lock(&active.counts).other_protocol = Some(protocol);
            }
        }
    }
}

/// A fault of requests that was injected into a route. It lasts until it is healed or dropped.
#[derive(Debug)]
#[must_use]
pub struct InjectedHttp {
    faults: HttpFaults,
    active: Arc<FaultState>,
}

impl InjectedHttp {
    /// Ends the fault. The requests that it holds go on at once.
    pub fn heal(&self) {
        self.active.is_healed.send_replace(true);
    }

    /// The requests that the fault has seen so far.
    pub fn counts(&self) -> HttpCounts {
        lock(&self.active.counts).clone()
    }
}

impl Drop for InjectedHttp {
    fn drop(&mut self) {
        self.heal();
        lock(&self.faults.0).retain(|other| !Arc::ptr_eq(other, &self.active));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_star_stands_for_any_text() {
        for (pattern, path, is_match) in [
            ("/a", "/a", true),
            ("/a", "/a/1", false),
            ("/a/*", "/a/1/b", true),
            ("/a/*", "/a", false),
            ("/*/b/*.json", "/a/b/c.json", true),
            ("/*/b/*.json", "/a/c/b.json", false),
            ("/a*a", "/a", false),
        ] {
            assert_eq!(matches_pattern(pattern, path), is_match, "{pattern} {path}");
        }
    }

    #[test]
    fn the_seed_draws_the_share_and_each_fault_counts_its_own_requests() {
        let statuses = |seed| {
            let faults = HttpFaults::default();
            let fault = |status, share| HttpFault {
                status: Some(status),
                share,
                ..HttpFault::default()
            };
            let injected = [
                faults.inject(fault(503, 0.3), seed),
                faults.inject(fault(500, 1.0), seed),
            ];
            let statuses: Vec<_> = (0..10_000).map(|_| faults.treat("GET", "/").status).collect();

            let [first, second] = injected.each_ref().map(|fault| fault.counts().affected);
            assert_eq!(
                first as usize,
                statuses.iter().filter(|status| **status == Some(503)).count()
            );
            assert!(
                (2_850..3_150).contains(&first) && first + second == 10_000,
                "{first} {second}"
            );
            statuses
        };
        assert_eq!(statuses(1), statuses(1));
        assert_ne!(statuses(1), statuses(2));
    }
}
