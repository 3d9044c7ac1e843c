//! Builds the SDK client: connector, credentials and timeouts.

use std::time::Duration;

use aws_config::environment::EnvironmentVariableCredentialsProvider;
use aws_config::provider_config::ProviderConfig;
use aws_config::web_identity_token::WebIdentityTokenCredentialsProvider;
use aws_sdk_sqs::config::retry::RetryConfig;
use aws_sdk_sqs::config::timeout::TimeoutConfig;
use aws_sdk_sqs::config::{
    BehaviorVersion, Credentials as Keys, Region, SharedCredentialsProvider, SharedHttpClient,
};
use aws_sdk_sqs::{Client, Config};
use aws_smithy_http_client::Builder;
use aws_smithy_http_client::tls::rustls_provider::CryptoMode;
use aws_smithy_http_client::tls::{Provider, TlsContext, TrustStore};

use crate::config::Credentials;
use crate::{Error, SqsConfig};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// Timeout of one attempt of a call that does not wait for messages.
pub(crate) const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);
/// Attempts of one call, the first included.
const MAX_ATTEMPTS: u32 = 3;

/// Builds a client without connecting.
pub(crate) fn client(config: &SqsConfig) -> Result<Client, Error> {
    let region = Region::new(config.region.clone());
    let http = http_client(config)?;
    let mut builder = Config::builder()
        .behavior_version(BehaviorVersion::latest())
        .region(region.clone())
        .http_client(http)
        .credentials_provider(credentials_provider(config, region)?)
        .retry_config(RetryConfig::standard().with_max_attempts(MAX_ATTEMPTS))
        .timeout_config(timeouts(ATTEMPT_TIMEOUT));
    builder.set_endpoint_url(config.endpoint.clone());
    Ok(Client::from_conf(builder.build()))
}

/// Time-outs of a call whose attempts may take this long.
pub(crate) fn timeouts(attempt_timeout: Duration) -> TimeoutConfig {
    TimeoutConfig::builder()
        .connect_timeout(CONNECT_TIMEOUT)
        .operation_attempt_timeout(attempt_timeout)
        .build()
}

/// Plain HTTP for an `http` endpoint; otherwise TLS with the `ring` crate, the only crypto provider among the dependencies.
fn http_client(config: &SqsConfig) -> Result<SharedHttpClient, Error> {
    if config
        .endpoint
        .as_deref()
        .is_some_and(|url| url.starts_with("http://"))
    {
        return Ok(Builder::new().build_http());
    }
    https_client(config)
}

fn https_client(config: &SqsConfig) -> Result<SharedHttpClient, Error> {
    let mut trust = TrustStore::default();
    if let Some(path) = &config.ca_bundle {
        let pem = std::fs::read(path).map_err(|error| {
            Error::Config(format!("ca_bundle {} cannot be read: {error}", path.display()))
        })?;
        trust = TrustStore::empty().with_pem_certificate(pem);
    }
    let context = TlsContext::builder()
        .with_trust_store(trust)
        .build()
        .map_err(|error| Error::Config(format!("the authorities to trust cannot be used: {error}")))?;
    let builder = Builder::new().tls_provider(Provider::Rustls(CryptoMode::Ring));
    Ok(builder.tls_context(context).build_https())
}

/// The credentials provider; the SDK calls it on demand, caches the result, and refreshes it before it expires.
fn credentials_provider(config: &SqsConfig, region: Region) -> Result<SharedCredentialsProvider, Error> {
    Ok(match config.credentials {
        Credentials::Unchecked => {
            // Key id, secret key, no session token, no expiry, and the provider's name.
            SharedCredentialsProvider::new(Keys::new("tally", "checked-by-nobody", None, None, "constant"))
        }
        Credentials::Environment => {
            require_env(&["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"])?;
            SharedCredentialsProvider::new(EnvironmentVariableCredentialsProvider::new())
        }
        Credentials::WebIdentity => {
            require_env(&["AWS_ROLE_ARN", "AWS_WEB_IDENTITY_TOKEN_FILE"])?;
            // The token service is Amazon's even if the queue is not, so it always needs TLS.
            let provider = ProviderConfig::without_region()
                .with_region(Some(region))
                .with_http_client(https_client(config)?);
            SharedCredentialsProvider::new(
                WebIdentityTokenCredentialsProvider::builder()
                    .configure(&provider)
                    .build(),
            )
        }
    })
}

/// Reports all missing variables; the SDK would fail on the first.
fn require_env(variables: &[&str]) -> Result<(), Error> {
    let is_set = |name: &str| std::env::var_os(name).is_some_and(|value| !value.is_empty());
    let missing: Vec<&str> = variables.iter().copied().filter(|name| !is_set(name)).collect();
    if missing.is_empty() {
        return Ok(());
    }
    Err(Error::Config(format!(
        "the environment lacks {}: set it, or choose other credentials",
        missing.join(" and ")
    )))
}
