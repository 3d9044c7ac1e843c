//! The state that all actions share.

use std::collections::BTreeMap;

use tally_embedded::Embedded;
use tokio_util::sync::CancellationToken;

use crate::config::ServerConfig;
use crate::counters::Metrics;
use crate::fault::SqsError;
use crate::first::FirstReceives;
use crate::input::required;
use crate::registry::{ACCOUNT, Entry, Registry};

/// What every action works on.
#[derive(Debug)]
pub(crate) struct Service {
    pub(crate) store: Embedded,
    pub(crate) registry: Registry,
    pub(crate) config: ServerConfig,
    pub(crate) metrics: Metrics,
    pub(crate) first_receives: FirstReceives,
    /// Cancelled at shutdown: long polls end empty.
    pub(crate) stop: CancellationToken,
}

/// One request, with the address under which the client reached this server.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Call<'a> {
    pub(crate) service: &'a Service,
    /// Host and port by which the client reached it; they become part of queue URLs.
    pub(crate) host: &'a str,
}

impl Call<'_> {
    /// The name and registry entry of the queue that a URL refers to. Only the last path segment matters, because
    /// the host depends on how the client reached the server.
    pub(crate) fn find_queue(self, url: Option<&str>) -> Result<(String, Entry), SqsError> {
        let url = required("QueueUrl", url)?;
        let name = url.trim_end_matches('/').rsplit('/').next().unwrap_or(url);
        Ok((name.to_owned(), self.service.registry.get(name)?))
    }

    /// The URL of a queue as this client reaches it.
    pub(crate) fn url_of(self, name: &str) -> String {
        format!("http://{}/{ACCOUNT}/{name}", self.host)
    }

    pub(crate) fn arn_of(self, name: &str) -> String {
        format!("arn:aws:sqs:{}:{ACCOUNT}:{name}", self.service.config.region)
    }
}

/// Attributes in their wire form.
pub(crate) type StringMap = BTreeMap<String, String>;
