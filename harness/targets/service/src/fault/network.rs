//! Faults of the network in front of a program. The proxy there injects them, and counts the bytes and connections that it hit.

use std::io::ErrorKind;
use std::num::NonZeroU64;
use std::time::{Duration, Instant};

use rand::SeedableRng as _;
use rand::seq::SliceRandom as _;
use rand_chacha::ChaCha8Rng;
use tally_config::LOAD;
use tally_core::{Fault, FaultError, Injection, NetworkFailure, NetworkFault};
use tally_history::Effect;
use tally_proxy::{Direction, Proxy, Slow};

use crate::probe::Probe;
use crate::routes::{Link, ProxiedRoutes};

/// Interval for polling whether the trial was cancelled.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How long the kernel may take to refuse, and a connection to be made.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the service may take to respond again.
const READY: Duration = Duration::from_mins(1);

/// A network fault. It lasts until it is healed here, or until this process and its proxy end.
pub(super) struct ProxyFault<'a> {
    routes: &'a [Link],
    probe: &'a Probe,
    proxy: &'a Proxy,
    network: NetworkFault,
    injection: Injection<'a>,
    /// Indices of the affected routes.
    hit: Vec<usize>,
    is_on: bool,
}

impl<'a> ProxyFault<'a> {
    pub(super) fn new(
        routes: &'a ProxiedRoutes,
        probe: &'a Probe,
        network: NetworkFault,
        injection: Injection<'a>,
    ) -> Result<Self, FaultError> {
        Ok(Self {
            proxy: routes.proxy.as_ref().ok_or("no route leads through a proxy")?,
            routes: &routes.all,
            probe,
            network,
            injection,
            hit: Vec::new(),
            is_on: false,
        })
    }

    fn links(&self) -> impl Iterator<Item = (usize, &'a Link)> {
        self.hit.iter().map(|index| (*index, &self.routes[*index]))
    }

    fn proxy_fault(&self) -> tally_proxy::NetworkFault {
        let direction = match self.network.direction {
            tally_core::Direction::Both => Direction::Both,
            tally_core::Direction::Upstream => Direction::Upstream,
            tally_core::Direction::Downstream => Direction::Downstream,
        };
        match self.network.failure {
            NetworkFailure::Slow {
                delay,
                jitter,
                bandwidth,
                loss,
                // A TCP stream has no duplicated or reordered bytes.
                duplicate: _,
                reorder: _,
            } => {
                let slow = Slow {
                    delay,
                    jitter,
                    bandwidth: bandwidth.and_then(NonZeroU64::new),
                    loss: f64::from(loss) / 1e6,
                };
                tally_proxy::NetworkFault::Slow(slow, direction)
            }
            NetworkFailure::Blackhole => tally_proxy::NetworkFault::Blackhole(direction),
            NetworkFailure::Partition => tally_proxy::NetworkFault::Blackhole(Direction::Both),
            NetworkFailure::Refuse => tally_proxy::NetworkFault::Refuse,
            NetworkFailure::Reset => tally_proxy::NetworkFault::Reset,
            NetworkFailure::HalfOpen => tally_proxy::NetworkFault::HalfOpen,
        }
    }

    /// What the routes counted since the fault began, in words.
    fn counted(&self) -> Option<String> {
        let counts = self.hit.iter().map(|index| self.proxy.counts(*index));
        let (connections, bytes) = counts.fold((0, 0), |(connections, bytes), counts| {
            (connections + counts.connections, bytes + counts.bytes)
        });
        let what = match self.network.failure {
            NetworkFailure::Slow { .. } => {
                format!("{bytes} bytes on {connections} connection(s) were held up")
            }
            NetworkFailure::Blackhole | NetworkFailure::Partition => {
                format!("{bytes} bytes on {connections} connection(s) were held back")
            }
            NetworkFailure::Refuse | NetworkFailure::Reset => {
                format!("{connections} connection(s) were reset")
            }
            NetworkFailure::HalfOpen => format!("{connections} connection(s) ended for the program alone"),
        };
        (connections > 0).then_some(what)
    }

    /// Verifies by connecting that the kernel refuses connections.
    fn is_refused(&self) -> Result<String, FaultError> {
        for (index, link) in self.links() {
            let closed = self
                .proxy
                .until(index, CONNECT_TIMEOUT, |counts| counts.is_closed);
            let connected = self.proxy.connect(index, CONNECT_TIMEOUT);
            let refused = connected
                .as_ref()
                .is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused);
            if closed.is_none() || !refused {
                return Err(FaultError(format!("{} is still open", describe(link))));
            }
        }
        let reset = self
            .counted()
            .map_or_else(String::new, |reset| format!("; {reset}"));
        Ok(format!("a new connection was refused{reset}"))
    }

    fn heal(&mut self) {
        if std::mem::take(&mut self.is_on) {
            self.hit.iter().for_each(|index| self.proxy.heal(*index));
        }
    }

    /// Makes a connection and sees that it gets to the program.
    fn passes(&self, index: usize, link: &Link) -> Result<(), String> {
        let before = self.proxy.counts(index).reached;
        let connected = self
            .proxy
            .connect(index, CONNECT_TIMEOUT)
            .map_err(|error| error.to_string())?;
        let reached = self
            .proxy
            .until(index, CONNECT_TIMEOUT, |counts| counts.reached > before);
        drop(connected);
        if reached.is_none() {
            return Err(format!("nothing gets from {}", describe(link)));
        }
        if link.from == LOAD {
            self.probe.ask()
        } else {
            Ok(())
        }
    }
}

fn client(link: &Link) -> &str {
    if link.from == LOAD { "the load" } else { &link.from }
}

/// Describes a route: `the load to front`.
fn describe(link: &Link) -> String {
    format!("{} to {}", client(link), link.to)
}

impl Fault for ProxyFault<'_> {
    fn set_up(&mut self) -> Result<String, FaultError> {
        let among = &self.injection.selector.among[..];
        let mut victims: Vec<&String> = among.iter().collect();
        victims.shuffle(&mut ChaCha8Rng::seed_from_u64(self.injection.seed));
        victims.truncate(self.injection.selector.pick.of(among.len()));
        let is_hit = |name: &str| victims.iter().any(|victim| *victim == name);
        let links = self.routes.iter().enumerate();
        let hit = links.filter(|(_, link)| self.network.affects(&link.from, &link.to, is_hit));
        self.hit = hit.map(|(index, _)| index).collect();
        if self.hit.is_empty() {
            let victims: Vec<&str> = victims.iter().map(|victim| victim.as_str()).collect();
            return Err(FaultError(format!(
                "no connection to {} passes through Tally",
                victims.join(", ")
            )));
        }
        let links = self.links().map(|(_, link)| match (is_hit(&link.to), among) {
            (false, _) => format!("to {}", link.to),
            (true, [_]) => format!("from {}", client(link)),
            (true, _) => format!("{} from {}", link.to, client(link)),
        });
        Ok(links.collect::<Vec<_>>().join(", "))
    }

    fn inject(&mut self) -> Result<(), FaultError> {
        self.injection.begin();
        self.is_on = true;
        let proxy_fault = self.proxy_fault();
        for index in &self.hit {
            self.proxy.inject(*index, proxy_fault, self.injection.seed);
        }
        Ok(())
    }

    fn confirm_effect(&mut self) -> Result<Effect, FaultError> {
        let seen = if self.network.failure == NetworkFailure::Refuse {
            self.is_refused()?
        } else {
            loop {
                if let Some(seen) = self.counted() {
                    break format!("its first effect: {seen}");
                }
                if self.injection.remaining().is_zero() || self.injection.cx.is_cancelled() {
                    return Err(FaultError::from(
                        "nothing on its way was late or lost while it lasted, so nobody felt it",
                    ));
                }
                for index in &self.hit {
                    let share = POLL_INTERVAL / self.hit.len() as u32;
                    self.proxy.until(*index, share, |counts| counts.connections > 0);
                }
            }
        };
        Ok(self.injection.effect(seen))
    }

    fn recover(&mut self) -> Result<(), FaultError> {
        self.injection.wait();
        self.heal();
        Ok(())
    }

    fn confirm_recovery(&mut self) -> Result<Effect, FaultError> {
        let limit = Instant::now() + READY;
        for (index, link) in self.links() {
            while let Err(why) = self.passes(index, link) {
                if Instant::now() >= limit || self.injection.cx.is_cancelled() {
                    return Err(FaultError(why));
                }
                std::thread::sleep(POLL_INTERVAL);
            }
        }
        let at = self.injection.cx.now();
        let longest = self
            .hit
            .iter()
            .map(|index| self.proxy.counts(*index).longest)
            .max();
        let longest = longest
            .filter(|longest| *longest > 0)
            .map_or_else(String::new, |nanos| {
                format!(", for {:.1} ms at most", nanos as f64 / 1e6)
            });
        let all = self.counted().unwrap_or_default();
        Ok(Effect {
            at,
            evidence: format!("a new connection gets through; in all {all}{longest}"),
        })
    }

    fn clean_up(&mut self) -> Result<(), FaultError> {
        self.heal();
        Ok(())
    }
}
