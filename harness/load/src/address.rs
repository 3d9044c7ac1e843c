//! Resolves the URL of a service to socket addresses and TLS settings.
//!
//! Load may go only to loopback addresses and to the hosts that the user has allowed.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs as _};

use tally_clients::{Endpoint, Tls, TlsFiles};
use tally_config::{Service, TlsMode, Url};
use tally_request::Scope;
use tally_trial::TrialError;

use crate::protocol;
use crate::requests::flawed;

/// The service's addresses, the likeliest first. Only addresses that may receive load are returned.
///
/// # Errors
/// If the host has no address, or load may not go there.
pub fn addresses(service: &Service, url: &Url) -> Result<Vec<SocketAddr>, TrialError> {
    let url = service.connection.connect_to.as_ref().unwrap_or(url);
    let found = match url.host.parse::<IpAddr>() {
        Ok(address) => vec![SocketAddr::new(address, url.port)],
        // `localhost` is known without a lookup, even where no name service runs.
        Err(_) if url.host.eq_ignore_ascii_case("localhost") => loopback_addresses(url.port),
        Err(_) => {
            if !is_allowed_host(service, &url.host) {
                return Err(host_not_allowed(&url.host));
            }
            let found = (url.host.as_str(), url.port).to_socket_addrs();
            found
                .map_err(|error| TrialError::Setup(format!("cannot resolve `{}`: {error}", url.host)))?
                .collect()
        }
    };
    if found
        .iter()
        .all(|address| may_receive_load(service, &url.host, address.ip()))
    {
        Ok(found)
    } else {
        Err(host_not_allowed(&url.host))
    }
}

/// The IPv4 and IPv6 loopback addresses.
pub fn loopback_addresses(port: u16) -> Vec<SocketAddr> {
    vec![
        SocketAddr::from((Ipv4Addr::LOCALHOST, port)),
        SocketAddr::from((Ipv6Addr::LOCALHOST, port)),
    ]
}

fn may_receive_load(service: &Service, host: &str, address: IpAddr) -> bool {
    let address = address.to_canonical();
    address.is_loopback() || is_allowed_host(service, host)
}

fn is_allowed_host(service: &Service, host: &str) -> bool {
    service.hosts.iter().any(|named| named.eq_ignore_ascii_case(host))
}

fn host_not_allowed(host: &str) -> TrialError {
    TrialError::input(
        format!("`{host}` is not this machine, and load is sent elsewhere only if you say so"),
        format!(
            "if it is yours to load, write `hosts = [\"{host}\"]` in [safety], or give --allow-host {host}"
        ),
    )
}

/// How to talk to the service at one of its addresses.
///
/// # Errors
/// If a certificate or the login is invalid.
pub fn endpoint(
    service: &Service,
    url: &Url,
    address: SocketAddr,
    scope: &Scope,
) -> Result<Endpoint, TrialError> {
    let is_secure = url.secure || service.client.is_secure;
    let security = if is_secure {
        Some(tls_settings(service, url)?)
    } else {
        None
    };

    Ok(Endpoint {
        address,
        others: Vec::new(),
        security,
        codec: protocol::of(service)
            .codec(service, scope)
            .map_err(|error| flawed("the login of [target]", error))?,
    })
}

pub(crate) fn tls_settings(service: &Service, url: &Url) -> Result<Tls, TrialError> {
    let connection = &service.connection;
    let files = TlsFiles {
        authorities: connection
            .authorities
            .iter()
            .map(|file| service.file(file))
            .collect(),
        certificate: connection.identity.as_ref().map(|(file, _)| service.file(file)),
        key: connection.identity.as_ref().map(|(_, file)| service.file(file)),
    };

    let mode = service.client.tls_mode;
    let is_optional = mode == Some(TlsMode::Prefer);
    let skips_verification = connection.insecure || (is_optional && files.authorities.is_empty());
    let tls = if skips_verification {
        Tls::insecure(&url.host, &files)
    } else {
        match mode {
            // These modes verify who signed the certificate, but not its host name.
            Some(TlsMode::Prefer | TlsMode::VerifyCa) => Tls::any_name(&url.host, &files),
            None => Tls::new(&url.host, &files),
        }
    };
    tls.map(|tls| tls.optional(is_optional))
        .map_err(|error| TrialError::input(error.to_string(), "look at `ca`, `cert` and `key` in [target]"))
}

/// If several nodes have their own URL, makes `endpoint` address each node by the host name in that URL.
pub(crate) fn name_nodes(endpoint: Endpoint, service: &Service) -> Endpoint {
    let urls = service.targets().into_iter().filter_map(|node| node.url.as_ref());
    let names: Vec<_> = urls.map(|url| (url.host.clone(), url.authority())).collect();
    if names.len() > 1 {
        endpoint.with_names(&names)
    } else {
        endpoint
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn service(hosts: &str) -> Service {
        let text = format!(
            "version = 1\nname = \"x\"\nphases = {{ measure = \"1s\" }}\n[target]\nurl = \"http://localhost:1\"\n\
             [[load]]\nname = \"a\"\npattern = \"constant\"\nrate = \"1/s\"\nrequest = \"GET /\"\n[safety]\nhosts = [{hosts}]\n"
        );
        tally_config::parse(&text, &tally_config::Format::default())
            .unwrap()
            .service()
            .unwrap()
            .clone()
    }

    /// Load may go to this machine under any name, and to other hosts only if they are listed. The test makes no lookup or
    /// connection.
    #[test]
    fn load_leaves_this_machine_only_by_name() {
        let allowed = |hosts: &str, host: &str| {
            let url = Url::parse(&format!("http://{host}:8080")).unwrap();
            addresses(&service(hosts), &url).is_ok()
        };
        for host in [
            "127.0.0.1",
            "127.9.9.9",
            "[::1]",
            "localhost",
            "LOCALHOST",
            "[::ffff:127.0.0.1]",
        ] {
            assert!(allowed("", host), "{host}");
        }
        for host in ["192.0.2.1", "[2001:db8::1]", "0.0.0.0", "shop.invalid"] {
            assert!(!allowed("", host), "{host}");
        }
        let message = host_not_allowed("192.0.2.1").to_string();
        assert!(message.contains("--allow-host 192.0.2.1"), "{message}");
        assert!(allowed("\"192.0.2.1\"", "192.0.2.1"));
        assert!(!allowed("\"192.0.2.1\"", "192.0.2.2"));
    }
}
