//! The `http` fault, which delays requests between nodes or answers them with a status, and the evidence that it did. A
//! proxy carries it out, in this process or in a container.

use std::time::{Duration, Instant};

use tally_config::Link;
use tally_core::{Built, Fault, FaultError, Injection, NetworkFailure, NetworkFault};
use tally_history::{Effect, FaultScope, Victim};
use tally_proxy::{HttpCounts, HttpFault, InjectedHttp, OtherProtocol};

use crate::routes::ProxiedRoutes;

const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How long to wait for a request that proves recovery. There may be none, and the next fault may be due soon.
const NEXT_REQUEST_WAIT: Duration = Duration::from_millis(250);

/// Links whose connections pass through a proxy.
pub trait HttpLinks: Sync {
    /// All proxied links. The proxy parses HTTP only on those that a planned fault may hit.
    fn links(&self) -> &[Link];

    /// Starts a fault on the links with these indices.
    ///
    /// # Errors
    /// If it is not in effect on all of them.
    fn inject(
        &self,
        links: &[usize],
        fault: &HttpFault,
        injection: &Injection<'_>,
    ) -> Result<Box<dyn ActiveHttpFault + '_>, FaultError>;
}

/// A fault that lasts until it is healed or dropped.
pub trait ActiveHttpFault {
    /// What it has seen on each of its links.
    ///
    /// # Errors
    /// If its proxy cannot be reached.
    fn counts(&self) -> Result<Vec<HttpCounts>, FaultError>;

    /// Ends it.
    ///
    /// # Errors
    /// If it did not last until now, or its end was not confirmed.
    fn heal(&self) -> Result<(), FaultError>;
}

impl HttpLinks for ProxiedRoutes {
    fn links(&self) -> &[Link] {
        &self.links
    }

    fn inject(
        &self,
        links: &[usize],
        fault: &HttpFault,
        injection: &Injection<'_>,
    ) -> Result<Box<dyn ActiveHttpFault + '_>, FaultError> {
        let proxy = self.proxy.as_ref().ok_or("no route leads through a proxy")?;
        let injected = links
            .iter()
            .map(|link| proxy.inject_http(*link, fault.clone(), injection.seed));
        Ok(Box::new(injected.collect::<Vec<_>>()))
    }
}

impl ActiveHttpFault for Vec<InjectedHttp> {
    fn counts(&self) -> Result<Vec<HttpCounts>, FaultError> {
        Ok(self.iter().map(InjectedHttp::counts).collect())
    }

    fn heal(&self) -> Result<(), FaultError> {
        self.iter().for_each(InjectedHttp::heal);
        Ok(())
    }
}

/// A fault of the kind `http`.
pub struct RequestFault<'a> {
    proxied: &'a dyn HttpLinks,
    fault: HttpFault,
    injection: Injection<'a>,
    victims: Vec<&'a str>,
    /// The indices of the affected links.
    affected_links: Vec<usize>,
    active: Option<Box<dyn ActiveHttpFault + 'a>>,
}

impl std::fmt::Debug for RequestFault<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("RequestFault").field(&self.fault).finish()
    }
}

impl<'a> RequestFault<'a> {
    /// Builds the fault; nothing is done to the links yet.
    ///
    /// # Errors
    /// If `network` is of another kind.
    pub fn build(proxied: &'a dyn HttpLinks, network: &NetworkFault, injection: Injection<'a>) -> Built<'a> {
        let NetworkFailure::Http(fault) = &network.failure else {
            return Err(injection.unsupported());
        };
        let victims = injection.victims();
        let is_hit = |link: &Link| {
            let direction = network.direction_on(&link.from, &link.to, |name| victims.contains(&name));
            direction.is_some() && network.links.has_port(&link.port.name)
        };
        let links = proxied.links();
        let affected_links = (0..links.len()).filter(|index| is_hit(&links[*index])).collect();

        Ok(Box::new(Self {
            proxied,
            fault: HttpFault {
                status: fault.status,
                delay: fault.delay,
                // From parts per million.
                share: f64::from(fault.share) / 1e6,
                methods: fault.methods.clone(),
                path: fault.path.clone(),
            },
            injection,
            victims,
            affected_links,
            active: None,
        }))
    }

    fn links(&self) -> impl Iterator<Item = &Link> {
        self.affected_links
            .iter()
            .map(|index| &self.proxied.links()[*index])
    }

    fn victim_names(&self) -> String {
        self.victims.join(", ")
    }

    /// The counts of all links together.
    fn total_counts(&self) -> Result<HttpCounts, FaultError> {
        let mut total = HttpCounts::default();
        for counts in self.active.as_ref().ok_or("it was not injected")?.counts()? {
            total.requests += counts.requests;
            total.matched += counts.matched;
            total.affected += counts.affected;
            total.spared_since_healing += counts.spared_since_healing;
            total.unmatched_example = total.unmatched_example.or(counts.unmatched_example);
            total.other_protocol = total.other_protocol.or(counts.other_protocol);
        }
        Ok(total)
    }

    /// `6 of 20 matching request(s) got status 503`.
    fn describe(&self, counts: &HttpCounts) -> String {
        let effect = match self.fault.status {
            Some(status) if self.fault.delay.is_zero() => format!("got status {status}"),
            Some(status) => format!("were held, and got status {status}"),
            None => "were held".to_owned(),
        };
        format!(
            "{} of {} matching request(s) {effect}",
            counts.affected, counts.matched
        )
    }

    /// Fails if any connection used another protocol than plain HTTP/1.1, because it escaped the fault.
    fn require_only_http(&self, counts: &HttpCounts) -> Result<(), FaultError> {
        let protocol = match counts.other_protocol {
            None => return Ok(()),
            Some(OtherProtocol::Tls) => "TLS",
            Some(OtherProtocol::Http2) => "HTTP/2",
            Some(OtherProtocol::Unknown) => "another protocol",
        };
        Err(FaultError(format!(
            "it needs plain HTTP/1.1, and connections to {} use {protocol}; choose another port with `ports`, or use `slow` or `reset`",
            self.victim_names()
        )))
    }

    fn explain_no_effect(&self, counts: &HttpCounts) -> FaultError {
        let victims = self.victim_names();
        FaultError(if counts.requests == 0 {
            format!("no request to {victims} passed through Tally while it lasted; check `from` and `ports`")
        } else if counts.matched == 0 {
            let example = counts.unmatched_example.as_ref();
            let example = example.map_or_else(String::new, |request| format!("; one was `{request}`"));
            format!(
                "none of the {} request(s) to {victims} had its `method` and `path`{example}",
                counts.requests
            )
        } else {
            format!("{}; raise `share` or lengthen `for`", self.describe(counts))
        })
    }
}

impl Fault for RequestFault<'_> {
    fn set_up(&mut self) -> Result<String, FaultError> {
        if self.affected_links.is_empty() {
            return Err(FaultError(format!(
                "no connection to {} passes through Tally",
                self.victim_names()
            )));
        }
        Ok(self.victim_names())
    }

    fn scope(&self) -> FaultScope {
        let victims = self.victims.iter().map(|node| Victim {
            node: (*node).to_owned(),
            roles: Vec::new(),
        });
        let links = self.links().map(|link| tally_history::Link {
            from: link.from.clone(),
            to: link.to.clone(),
        });
        FaultScope {
            victims: victims.collect(),
            links: Vec::from_iter(links.collect::<std::collections::BTreeSet<_>>()),
        }
    }

    fn inject(&mut self) -> Result<(), FaultError> {
        self.injection.begin();
        self.active = Some(
            self.proxied
                .inject(&self.affected_links, &self.fault, &self.injection)?,
        );
        Ok(())
    }

    fn confirm_effect(&mut self) -> Result<Effect, FaultError> {
        loop {
            let is_over = self.injection.remaining().is_zero() || self.injection.cx.is_cancelled();
            // Heal before the last count. Otherwise a request could fail after it, while the fault is reported as
            // having no effect.
            if is_over && let Some(active) = &self.active {
                active.heal()?;
            }

            let counts = self.total_counts()?;
            if counts.affected > 0 {
                let evidence = format!("its first effect: {}", self.describe(&counts));
                return Ok(self.injection.effect(evidence));
            }
            if is_over {
                self.require_only_http(&counts)?;
                return Err(self.explain_no_effect(&counts));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    fn recover(&mut self) -> Result<(), FaultError> {
        self.injection.wait();
        self.active.as_ref().map_or(Ok(()), |active| active.heal())
    }

    fn confirm_recovery(&mut self) -> Result<Effect, FaultError> {
        let at = self.injection.now();
        let deadline = Instant::now() + NEXT_REQUEST_WAIT;
        let mut counts = self.total_counts()?;
        while counts.spared_since_healing == 0 && Instant::now() < deadline {
            std::thread::sleep(POLL_INTERVAL);
            counts = self.total_counts()?;
        }
        self.require_only_http(&counts)?;

        let proof = if counts.spared_since_healing > 0 {
            "the next matching request was spared"
        } else {
            "the proxy has removed it"
        };
        Ok(Effect {
            at,
            evidence: format!("{proof}; in all {}", self.describe(&counts)),
        })
    }

    fn clean_up(&mut self) -> Result<(), FaultError> {
        self.active = None;
        Ok(())
    }
}
