//! The origins that requests may go to. The steps of a scenario name some. Others, on allowed hosts, are added when a
//! redirect or a URL from a response leads to them.
//!
//! Hosts are resolved before the run, so that the sending thread never waits for DNS.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::sync::OnceLock;

use crate::endpoint::Endpoint;
use crate::tls::Tls;

/// The most origins that responses may lead to, beside the named ones.
const MAX_DISCOVERED: usize = 64;

/// The scheme, host and port of a URL (RFC 6454).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Origin {
    /// Whether the scheme is `https`.
    pub is_secure: bool,
    /// In lower case, and without brackets.
    pub host: String,
    /// The port, even if it is the scheme's default.
    pub port: u16,
}

impl Origin {
    /// From `host`, `host:port` or `[address]:port`; none if `authority` is anything else, such as one with a user name.
    pub fn new(is_secure: bool, authority: &str) -> Option<Self> {
        let (host, port) = match authority.strip_prefix('[') {
            Some(bracketed) => bracketed.split_once(']')?,
            None => authority.split_at(authority.find(':').unwrap_or(authority.len())),
        };
        let port = match port {
            "" => default_port(is_secure),
            port => port.strip_prefix(':')?.parse().ok()?,
        };
        let is_host_byte = |byte: u8| byte.is_ascii_alphanumeric() || b".-_:".contains(&byte);
        (!host.is_empty() && host.bytes().all(is_host_byte)).then(|| Self {
            is_secure,
            host: host.to_ascii_lowercase(),
            port,
        })
    }

    /// Host and port, as in a `Host` header.
    pub fn authority(&self) -> String {
        let host = if self.host.contains(':') {
            format!("[{}]", self.host)
        } else {
            self.host.clone()
        };
        if self.port == default_port(self.is_secure) {
            host
        } else {
            format!("{host}:{}", self.port)
        }
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.is_secure { "https" } else { "http" };
        write!(f, "{scheme}://{}", self.authority())
    }
}

const fn default_port(is_secure: bool) -> u16 {
    if is_secure { 443 } else { 80 }
}

/// A host that a redirect or a captured URL may lead to.
#[derive(Clone, Debug)]
pub struct AllowedHost {
    /// As in URLs, without brackets.
    pub name: String,
    /// The ports that are allowed; none for all.
    pub ports: Option<Vec<u16>>,
    /// Its addresses, the likeliest first.
    pub addresses: Vec<IpAddr>,
    /// None if `https` cannot be used with it.
    pub security: Option<Tls>,
}

impl AllowedHost {
    fn endpoint(&self, origin: &Origin) -> Option<Endpoint> {
        let is_port_allowed = (self.ports.as_ref()).is_none_or(|ports| ports.contains(&origin.port));
        if !is_port_allowed || !self.name.eq_ignore_ascii_case(&origin.host) {
            return None;
        }

        let mut sockets = self.addresses.iter().map(|ip| SocketAddr::new(*ip, origin.port));
        let mut endpoint = Endpoint::from(sockets.next()?);
        endpoint.others = sockets.collect();
        if origin.is_secure {
            endpoint.security = Some(self.security.clone()?);
        }
        Some(endpoint)
    }
}

/// How to recognise and address the target when another server redirects to it.
#[derive(Debug, Default)]
pub struct TargetOrigin {
    /// The origins that mean the target: its URL's, and the one in a `Host` header that the user has set.
    pub names: Vec<Origin>,
    /// The headers of all requests to it. A request gets them when a redirect leads it there from another server.
    pub headers: Vec<(String, String)>,
}

/// The other origins of all runs against one target. An origin keeps its index once it has one.
#[derive(Debug, Default)]
pub struct Origins {
    pub(crate) target: TargetOrigin,
    /// The named origins, then the discovered ones, then vacant places for more.
    servers: Vec<OnceLock<(Origin, Endpoint)>>,
    named_count: usize,
    allowed: Vec<AllowedHost>,
}

impl Origins {
    /// The `named` origins have the first indices, in their order.
    pub fn new(target: TargetOrigin, named: Vec<(Origin, Endpoint)>, allowed: Vec<AllowedHost>) -> Self {
        let named_count = named.len();
        let mut servers: Vec<_> = named.into_iter().map(OnceLock::from).collect();
        if !allowed.is_empty() {
            servers.resize_with(servers.len() + MAX_DISCOVERED, OnceLock::new);
        }
        Self {
            target,
            servers,
            named_count,
            allowed,
        }
    }

    /// The index of `origin`, which is added if it is new and allowed; none if requests may not go there.
    pub fn index(&self, origin: &Origin) -> Option<usize> {
        if let Some(index) = self.known().position(|(known, _)| known == origin) {
            return Some(index);
        }
        let endpoint = self.allowed.iter().find_map(|host| host.endpoint(origin))?;
        // Another thread may take a vacant place first, for this origin or another.
        self.servers.iter().position(|place| {
            let (occupant, _) = place.get_or_init(|| (origin.clone(), endpoint.clone()));
            occupant == origin
        })
    }

    /// The origins that the user wrote, each with its index: those of the target, which has none, and the named ones.
    pub fn stated(&self) -> impl Iterator<Item = (Option<usize>, &Origin)> {
        let target = self.target.names.iter().map(|origin| (None, origin));
        let named = self.known().take(self.named_count).enumerate();
        target.chain(named.map(|(index, (origin, _))| (Some(index), origin)))
    }

    /// Whether the origin with this index is reached over TLS.
    pub fn is_secure(&self, index: usize) -> bool {
        self.endpoint(index).security.is_some()
    }

    pub(crate) fn endpoint(&self, index: usize) -> &Endpoint {
        match self.servers[index].get() {
            Some((_, endpoint)) => endpoint,
            None => unreachable!("an index is given out only once its place is filled"),
        }
    }

    /// Whether all requests go to the target.
    pub(crate) const fn is_empty(&self) -> bool {
        self.servers.is_empty()
    }

    /// Whether any of them may need TLS.
    pub(crate) fn has_tls(&self) -> bool {
        self.allowed.iter().any(|host| host.security.is_some())
            || self.known().any(|(_, endpoint)| endpoint.security.is_some())
    }

    fn known(&self) -> impl Iterator<Item = &(Origin, Endpoint)> {
        self.servers.iter().map_while(OnceLock::get)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn origins(ports: Option<Vec<u16>>) -> Origins {
        let host = AllowedHost {
            name: "Files".to_owned(),
            ports,
            addresses: vec![[127, 0, 0, 1].into()],
            security: None,
        };
        Origins::new(TargetOrigin::default(), Vec::new(), vec![host])
    }

    #[test]
    fn only_an_allowed_host_and_port_gets_an_index() {
        let origins = origins(Some(vec![80, 81]));
        for (is_secure, authority, index) in [
            (false, "files:81", Some(0)),
            (false, "FILES", Some(1)),
            (false, "files:80", Some(1)),
            (false, "files:82", None),
            (true, "files:81", None),
            (false, "files.other", None),
            (false, "files@other", None),
            (false, "other@files", None),
        ] {
            let found = Origin::new(is_secure, authority).and_then(|origin| origins.index(&origin));
            assert_eq!(found, index, "{authority}");
        }
    }

    #[test]
    fn responses_lead_to_a_limited_number_of_origins() {
        let origins = origins(None);
        let index = |port| origins.index(&Origin::new(false, &format!("files:{port}")).unwrap());
        assert_eq!((1..100).filter_map(index).count(), MAX_DISCOVERED);
        assert_eq!(index(1), Some(0));
    }
}
