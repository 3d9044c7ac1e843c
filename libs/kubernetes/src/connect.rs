//! Connecting to an API server.

use std::fmt::Display;
use std::time::Duration;

use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioExecutor;
use kube::client::retry::RetryPolicy;
use kube::client::{Body, ConfigExt as _};
use kube::config::{ExecAuthCluster, Kubeconfig};
use kube::{Client, Config};
use tower::retry::RetryLayer;
use tower::{BoxError, ServiceBuilder};

use crate::Error;
use crate::proxy::ProxyVariables;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Whose credentials are used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Access {
    /// The service account of the pod this process runs in.
    Pod,
    /// A context of the kubeconfig that `KUBECONFIG` names, or of `~/.kube/config`.
    Context(String),
}

/// A client; connects with the first call. It retries the statuses 429, 503 and 504 with backoff, for minutes.
///
/// # Errors
/// If there are no such credentials.
pub async fn connect(access: &Access) -> Result<Client, Error> {
    client(access, true)
}

/// A client for calls whose 429 or 503 is the result: an eviction that a budget forbids, a metrics API that is down.
///
/// # Errors
/// If there are no such credentials.
pub async fn connect_without_retries(access: &Access) -> Result<Client, Error> {
    client(access, false)
}

/// Like [`connect`], for port-forwards that carry load.
///
/// kube leaves Nagle's algorithm on, and has no setting for it. A small write that follows another then waits for the server's
/// delayed ACK, 40 ms on Linux. This client sets `TCP_NODELAY`, as kubectl does, unless it has to use a proxy.
///
/// # Errors
/// If there are no such credentials.
pub async fn connect_for_tunnels(access: &Access) -> Result<Client, Error> {
    let config = config(access, true)?;
    if config.proxy_url.is_some() {
        return Client::try_from(config).map_err(access_error);
    }

    let mut tcp = HttpConnector::new();
    tcp.enforce_http(false);
    tcp.set_nodelay(true);
    tcp.set_connect_timeout(config.connect_timeout);
    let tls = config
        .rustls_https_connector_with_connector(tcp)
        .map_err(access_error)?;
    let http = hyper_util::client::legacy::Builder::new(TokioExecutor::new()).build::<_, Body>(tls);
    let service = ServiceBuilder::new()
        .layer(config.base_uri_layer())
        .layer(RetryLayer::new(RetryPolicy::server_retry()))
        .option_layer(config.auth_layer().map_err(access_error)?)
        .layer(config.extra_headers_layer().map_err(access_error)?)
        .map_err(BoxError::from)
        .service(http);
    Ok(Client::new(service, config.default_namespace))
}

fn client(access: &Access, retries: bool) -> Result<Client, Error> {
    Client::try_from(config(access, retries)?).map_err(access_error)
}

fn config(access: &Access, retries: bool) -> Result<Config, Error> {
    let mut config = match access {
        Access::Pod => Config::incluster().map_err(access_error)?,
        Access::Context(name) => from_context(&Kubeconfig::read().map_err(access_error)?, name)?,
    };
    config.connect_timeout = Some(CONNECT_TIMEOUT);
    config.default_retry = retries;
    Ok(config)
}

fn access_error(error: impl Display) -> Error {
    Error::Access(error.to_string())
}

/// Builds the client configuration for the context `name`.
///
/// kube's own loader cannot be kept from reading the proxy variables, and fails on values that kubectl accepts ([`crate::proxy`]).
fn from_context(file: &Kubeconfig, name: &str) -> Result<Config, Error> {
    let context = file.contexts.iter().find(|known| known.name == name);
    let Some(context) = context.and_then(|found| found.context.as_ref()) else {
        let known: Vec<&str> = file.contexts.iter().map(|known| known.name.as_str()).collect();
        let known = if known.is_empty() {
            "none".to_owned()
        } else {
            known.join(", ")
        };
        return Err(access_error(format!(
            "the kubeconfig has no context `{name}` (it has: {known})"
        )));
    };

    let no_server_error = || access_error(format!("the kubeconfig has no server for context `{name}`"));
    let cluster = file.clusters.iter().find(|known| known.name == context.cluster);
    let cluster = cluster
        .and_then(|found| found.cluster.as_ref())
        .ok_or_else(no_server_error)?;
    let server = cluster.server.as_ref().ok_or_else(no_server_error)?.parse();
    let mut config =
        Config::new(server.map_err(|error| access_error(format!("the server of `{name}`: {error}")))?);

    let proxy = ProxyVariables::from_env().choose(&config.cluster_url, cluster.proxy_url.as_deref());
    config.proxy_url = proxy.map_err(access_error)?;
    config.accept_invalid_certs = cluster.insecure_skip_tls_verify.unwrap_or(false);
    config.disable_compression = cluster.disable_compression.unwrap_or(false);
    config.tls_server_name.clone_from(&cluster.tls_server_name);
    if let Some(namespace) = &context.namespace {
        config.default_namespace.clone_from(namespace);
    }

    // This conversion loads the certificate authority, whether it is inline or a file.
    let cluster_info = ExecAuthCluster::try_from(cluster).map_err(access_error)?;
    if let Some(bundle) = &cluster_info.certificate_authority_data {
        let blocks = pem::parse_many(bundle)
            .map_err(|error| access_error(format!("the certificate authority of `{name}`: {error}")))?;
        let certificates = blocks.into_iter().filter(|block| block.tag() == "CERTIFICATE");
        config.root_cert = Some(certificates.map(pem::Pem::into_contents).collect());
    }

    // Like kubectl, a context without a user connects anonymously.
    let mut users = file.auth_infos.iter();
    let user = users.find(|known| Some(&known.name) == context.user.as_ref());
    config.auth_info = user.and_then(|user| user.auth_info.clone()).unwrap_or_default();
    // A credential plugin (`exec`) may ask to be told which cluster it authenticates to.
    if let Some(exec) = &mut config.auth_info.exec
        && exec.provide_cluster_info
    {
        exec.cluster = Some(cluster_info);
    }
    Ok(config)
}

#[cfg(test)]
mod tests {
    use kube::config::KubeConfigOptions;

    use super::*;

    /// The certificate authority is one PEM block of three bytes.
    const FILE: &str = "
contexts:
- {name: other, context: {cluster: other}}
- {name: shop, context: {cluster: shop, user: me, namespace: outlet}}
clusters:
- name: shop
  cluster:
    server: https://127.0.0.1:6443
    tls-server-name: api.test
    disable-compression: true
    certificate-authority-data: LS0tLS1CRUdJTiBDRVJUSUZJQ0FURS0tLS0tCkFRSUQKLS0tLS1FTkQgQ0VSVElGSUNBVEUtLS0tLQo=
users:
- {name: you, user: {username: you}}
- {name: me, user: {exec: {command: login, provideClusterInfo: true}}}
";

    #[tokio::test]
    async fn a_context_is_read_as_kube_reads_it() {
        let file = Kubeconfig::from_yaml(FILE).unwrap();
        let ours = from_context(&file, "shop").unwrap();
        assert_eq!(ours.root_cert, Some(vec![vec![1, 2, 3]]));
        let options = KubeConfigOptions {
            context: Some("shop".to_owned()),
            ..KubeConfigOptions::default()
        };
        let mut theirs = Config::from_custom_kubeconfig(file, &options).await.unwrap();
        theirs.proxy_url = None;
        assert_eq!(format!("{ours:?}"), format!("{theirs:?}"));
    }

    #[test]
    fn errors_name_the_missing_context_or_server() {
        let file = Kubeconfig::from_yaml(FILE).unwrap();
        let error = |name| from_context(&file, name).unwrap_err().to_string();
        assert!(error("shoq").ends_with("no context `shoq` (it has: other, shop)"));
        assert!(error("other").ends_with("no server for context `other`"));
    }
}
