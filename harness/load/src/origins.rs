//! Resolves the origins that requests may go to: those that a scenario's steps name, and those that a redirect or a
//! captured URL may lead to. Like the target, each must be allowed to receive load. None gets the target's credentials.
//!
//! A response can name any port. So a URL from a response is followed to this machine only if `[safety]` lists the
//! host, or the port belongs to one of the experiment's programs.

use std::net::{SocketAddr, TcpStream};

use tally_clients::{AllowedHost, Endpoint, Origin, Origins, TargetOrigin};
use tally_config::{Connection, Service, Url};
use tally_request::{Scope, Within};
use tally_trial::TrialError;

use crate::{address, requests, scope};

/// `service` without the settings that are only for the target.
pub(crate) fn without_target_settings(service: &Service) -> Service {
    Service {
        connection: Connection {
            connect_to: None,
            identity: None,
            http2: false,
            ..service.connection.clone()
        },
        ..service.clone()
    }
}

/// Fails unless load may go to all of `urls`.
pub(crate) fn check(service: &Service, urls: &[Url]) -> Result<(), TrialError> {
    urls.iter()
        .try_for_each(|url| address::addresses(&without_target_settings(service), url).map(drop))
}

/// The other origins of the target at `url`. Those that steps name have the indices that [`requests::origins::urls`] gives them.
pub(crate) fn resolve(service: &Service, url: &Url, scope: &Scope) -> Result<Origins, TrialError> {
    let foreign_service = &without_target_settings(service);
    let named = requests::origins::urls(service, scope)?.into_iter();
    let named = named.map(|url| Ok((origin_of(&url), reachable_endpoint(foreign_service, &url)?)));
    let named = named.collect::<Result<_, TrialError>>()?;

    let mut allowed = Vec::new();
    if service.follows_urls() {
        allowed.extend(
            service
                .hosts
                .iter()
                .filter_map(|host| allowed_host(foreign_service, host)),
        );
        allowed.extend(own_programs(foreign_service, scope));
    }
    Ok(Origins::new(target_origin(service, url, scope), named, allowed))
}

fn origin_of(url: &Url) -> Origin {
    Origin {
        is_secure: url.secure,
        host: url.host.to_ascii_lowercase(),
        port: url.port,
    }
}

/// The first address of `url` that accepts a connection. A server that is down is not the fault of the service under test.
fn reachable_endpoint(service: &Service, url: &Url) -> Result<Endpoint, TrialError> {
    let accepts =
        |address: &SocketAddr| TcpStream::connect_timeout(address, service.connection.deadline()).is_ok();
    let reachable = address::addresses(service, url)?.into_iter().find(accepts);
    let reachable = reachable
        .ok_or_else(|| TrialError::Setup(format!("{url}, which a step sends to, accepts no connection")))?;
    address::endpoint(service, url, reachable, &Scope::default())
}

/// The target's names, and the headers for a redirect that leads to it: only those whose value is the same in all
/// requests.
fn target_origin(service: &Service, url: &Url, scope: &Scope) -> TargetOrigin {
    let fixed_headers = service.headers.iter().filter_map(|(name, value)| {
        let value = value.bind(scope, Within::Header).ok()?.fixed()?.to_owned();
        (!value.is_empty()).then(|| (name.clone(), value))
    });
    let headers: Vec<(String, String)> = fixed_headers.collect();
    let hosts = headers
        .iter()
        .filter(|(name, _)| name.eq_ignore_ascii_case("host"));
    let hosts = hosts.filter_map(|(_, host)| Origin::new(url.secure, host));
    TargetOrigin {
        names: hosts.chain([origin_of(url)]).collect(),
        headers,
    }
}

/// Resolves a host that responses may lead to. A host without an address gives `None` and no error, because it may
/// never be needed.
fn allowed_host(service: &Service, host: &str) -> Option<AllowedHost> {
    // This URL only serves to look up addresses and TLS settings. Any port of the host is allowed.
    let url = Url {
        secure: true,
        host: host.to_owned(),
        ..scope::loopback_url(443)
    };
    let addresses = address::addresses(service, &url).ok()?;
    Some(AllowedHost {
        addresses: addresses.iter().map(SocketAddr::ip).collect(),
        security: address::tls_settings(service, &url).ok(),
        name: url.host,
        ports: None,
    })
}

/// This machine by both its names, with the ports of the programs beside the target.
fn own_programs(service: &Service, scope: &Scope) -> Vec<AllowedHost> {
    let port_keys = service.side_ports();
    let ports: Vec<u16> = port_keys
        .iter()
        .filter_map(|key| scope::port(scope, key))
        .collect();
    if ports.is_empty() {
        return Vec::new();
    }

    let hosts = ["127.0.0.1", "localhost"]
        .into_iter()
        .filter_map(|name| allowed_host(service, name));
    let with_ports = |host| AllowedHost {
        ports: Some(ports.clone()),
        ..host
    };
    hosts.map(with_ports).collect()
}

/// Why Tally does not go to `origin`.
pub(crate) fn refusal(origin: &Origin) -> String {
    format!(
        "{origin} is another server: if it is yours to load, write `hosts = [\"{0}\"]` in [safety], or give --allow-host {0}",
        origin.host
    )
}
