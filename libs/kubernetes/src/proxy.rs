//! Chooses the proxy for an API server by kubectl's rules, which are Go's (`golang.org/x/net/http/httpproxy`).
//!
//! kube has its own matcher, but in 5.0 it compares `NO_PROXY` with the proxy's address instead of the server's, does not let a
//! domain cover its subdomains, and rejects a list with an empty entry.

use std::net::IpAddr;

use http::Uri;
use ipnet::IpNet;

#[derive(Debug)]
pub(crate) struct ProxyVariables {
    https_proxy: Option<String>,
    no_proxy: String,
}

impl ProxyVariables {
    pub(crate) fn from_env() -> Self {
        let first_non_empty = |names: [&str; 2]| {
            let mut values = names.into_iter().filter_map(|name| std::env::var(name).ok());
            values.find(|value| !value.is_empty())
        };
        Self {
            https_proxy: first_non_empty(["HTTPS_PROXY", "https_proxy"]),
            no_proxy: first_non_empty(["NO_PROXY", "no_proxy"]).unwrap_or_default(),
        }
    }

    /// The proxy for `server`, if any. `configured` is the kubeconfig's `proxy-url`, which applies whatever the variables say.
    ///
    /// # Errors
    /// If the proxy's URL is unusable. The message does not quote it, because it may hold a password.
    pub(crate) fn choose(&self, server: &Uri, configured: Option<&str>) -> Result<Option<Uri>, String> {
        let (source, url) = match (configured.filter(|url| !url.is_empty()), &self.https_proxy) {
            (Some(url), _) => ("`proxy-url` in the kubeconfig", url),
            (None, Some(url)) if !self.bypasses_proxy(server) => ("HTTPS_PROXY", url.as_str()),
            (None, _) => return Ok(None),
        };
        let unusable = || format!("{source} is not an http://, https:// or socks5:// URL");
        let url = match url.split_once("://") {
            None => format!("http://{url}"),
            Some(("http" | "https" | "socks5", _)) => url.to_owned(),
            // The `h` asks the proxy to resolve host names, which it does with `socks5` too.
            Some(("socks5h", rest)) => format!("socks5://{rest}"),
            Some(_) => return Err(unusable()),
        };
        url.parse().map(Some).map_err(|_| unusable())
    }

    fn bypasses_proxy(&self, server: &Uri) -> bool {
        let host = unbracketed(server.host().unwrap_or_default()).to_ascii_lowercase();
        let port = server.port_u16().unwrap_or(443);
        let is_loopback = host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
        let mut entries = self.no_proxy.split(',').map(str::trim);
        server.scheme_str() != Some("https")
            || is_loopback
            || entries.any(|entry| covers(&entry.to_ascii_lowercase(), &host, port))
    }
}

fn unbracketed(host: &str) -> &str {
    host.trim_start_matches('[').trim_end_matches(']')
}

/// Whether one entry of `NO_PROXY` covers a server.
fn covers(entry: &str, host: &str, port: u16) -> bool {
    let ip = host.parse::<IpAddr>().ok();
    if entry == "*" {
        return true;
    }
    if let Ok(range) = entry.parse::<IpNet>() {
        return ip.is_some_and(|ip| range.contains(&ip));
    }
    // The colons of a bare IPv6 address do not introduce a port.
    let is_bare_address = entry.parse::<IpAddr>().is_ok();
    let name = match entry.rsplit_once(':') {
        Some(_) if is_bare_address => entry,
        Some((name, entry_port)) if entry_port.parse() == Ok(port) => unbracketed(name),
        Some(_) => return false,
        None => entry,
    };
    if ip.is_some() {
        return name.parse().ok() == ip;
    }
    // `.example.com` and `*.example.com` cover only subdomains; `example.com` also covers itself.
    match name.strip_prefix("*.").or_else(|| name.strip_prefix('.')) {
        Some(domain) => host.ends_with(&format!(".{domain}")),
        None => !name.is_empty() && (host == name || host.ends_with(&format!(".{name}"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn choose(proxy: &str, no_proxy: &str, server: &str, configured: Option<&str>) -> Result<String, String> {
        let variables = ProxyVariables {
            https_proxy: Some(proxy.to_owned()),
            no_proxy: no_proxy.to_owned(),
        };
        let chosen = variables.choose(&server.parse().unwrap(), configured)?;
        Ok(chosen.map_or_default(|url| url.to_string()))
    }

    #[test]
    fn no_proxy_is_matched_against_the_server_as_kubectl_does() {
        for (no_proxy, server, bypasses_proxy) in [
            ("", "https://api.example.test", false),
            ("proxy.test", "https://api.example.test", false),
            ("a.test, *", "https://api.example.test", true),
            ("api.example.test", "https://api.example.test:6443", true),
            ("a.test,, EXAMPLE.test,", "https://API.example.test", true),
            ("ample.test", "https://api.example.test", false),
            (".example.test", "https://api.example.test", true),
            (".example.test", "https://example.test", false),
            ("*.example.test", "https://api.example.test", true),
            ("example.test:443", "https://api.example.test", true),
            ("example.test:443", "https://api.example.test:6443", false),
            ("192.0.2.0/24", "https://192.0.2.7:6443", true),
            ("192.0.2.0/30", "https://192.0.2.7:6443", false),
            ("192.0.2.7", "https://192.0.2.7:6443", true),
            ("192.0.2.7:1", "https://192.0.2.7:6443", false),
            ("2.7", "https://192.0.2.7:6443", false),
            ("2001:db8::1", "https://[2001:db8::1]:6443", true),
            ("[2001:db8::1]:6443", "https://[2001:db8::1]:6443", true),
            ("2001:db8::/32", "https://[2001:db8::1]", true),
            ("", "https://127.0.0.1:6443", true),
            ("", "https://[::1]:6443", true),
            ("", "https://localhost:6443", true),
            ("", "http://api.example.test", true),
        ] {
            let chosen = choose("http://proxy.test:3128", no_proxy, server, None).unwrap();
            assert_eq!(
                chosen.is_empty(),
                bypasses_proxy,
                "{server} with NO_PROXY={no_proxy}"
            );
        }
    }

    #[test]
    fn the_proxy_of_the_kubeconfig_always_applies() {
        let chosen = choose(
            "http://a.test",
            "*",
            "https://127.0.0.1",
            Some("socks5h://b.test:1080"),
        );
        assert_eq!(chosen.unwrap(), "socks5://b.test:1080/");
    }

    #[test]
    fn a_proxy_needs_no_scheme_and_a_bad_one_is_not_quoted() {
        let of = |proxy| choose(proxy, "", "https://api.example.test", None);
        assert_eq!(of("proxy.test:3128").unwrap(), "http://proxy.test:3128/");
        for bad in ["ftp://me:secret@proxy.test", "http://me:secret @proxy.test"] {
            let error = of(bad).unwrap_err();
            assert!(
                error.contains("HTTPS_PROXY") && !error.contains("secret"),
                "{error}"
            );
        }
    }
}
