//! A user's service: where it is or how it is started, its requests, and the checks of its answers.

use std::collections::BTreeSet;
use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tally_request::{Check, Name, Request, Template};
use tally_workloads::Fingerprint;

use crate::{Managed, Proto, Workload};

/// Folder of a stored run with copies of the files that its experiment names.
pub const COPIES: &str = "files";

/// What is tested in place of the platform.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Service {
    /// The base URL; none if it is the port of the last program.
    pub url: Option<Url>,
    /// The workload on Kubernetes, if the service is one; then `url` is given only if requests do not go through its
    /// Service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub workload: Option<Workload>,
    /// Its name in a runtime such as Docker, if one runs it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub managed: Option<Managed>,
    /// The programs that Tally starts in this order, and stops after the trial.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub programs: Vec<Program>,
    /// The readiness probe, repeated until it gets a status below 400.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ready: Option<Request>,
    /// How long to wait for readiness.
    pub patience: Duration,
    /// Default headers, added to every request that has no header of the same name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub headers: Vec<(String, Template)>,
    /// How connections are made.
    pub connection: Connection,
    /// For a gRPC service, where its methods are described, if the file says so.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proto: Option<Proto>,
    /// The requests of each load, in the order of the loads.
    pub asks: Vec<RequestSpec>,
    /// In the order of the file.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub checks: Vec<ServiceCheck>,
    /// The folder of the experiment file; paths in the file are relative to it.
    #[serde(skip)]
    pub folder: PathBuf,
    /// Hosts other than this machine that may receive load.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub hosts: Vec<String>,
}

/// Scheme, host, port and path.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Url {
    /// Whether it is `https`.
    pub secure: bool,
    /// A name or an address, without brackets.
    pub host: String,
    /// The port.
    pub port: u16,
    /// Path and query, beginning with `/`.
    pub path: String,
}

/// A program under test, or one that it depends on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Program {
    /// The name by which faults refer to it.
    pub name: String,
    /// The program and its arguments.
    pub command: Vec<Template>,
    /// Variables of its environment, beside those of Tally's own.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub environment: Vec<(String, Template)>,
    /// Where it runs; the folder of the experiment file if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub folder: Option<PathBuf>,
}

impl Program {
    /// All its templates: the command, and the values of its environment.
    pub fn words(&self) -> impl Iterator<Item = &Template> {
        let environment = self.environment.iter().map(|(_, value)| value);
        self.command.iter().chain(environment)
    }
}

/// How connections are made.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Connection {
    /// HTTP/2 instead of HTTP/1.1.
    #[serde(default)]
    pub http2: bool,
    /// Certificates of authorities in PEM, instead of the system's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub authorities: Option<PathBuf>,
    /// A certificate of the client's own and its key, in PEM.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub identity: Option<(PathBuf, PathBuf)>,
    /// Accept any server certificate.
    #[serde(default)]
    pub insecure: bool,
    /// How long an answer may take; after that it is unknown.
    pub timeout: Duration,
    /// How often a request is sent at most.
    pub attempts: u16,
    /// The most connections.
    pub most: u32,
    /// Connections that each load opens before its first request.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub preconnect: u32,
    /// How many redirects on the same server a request follows.
    #[serde(default)]
    pub redirects: u8,
    /// Host and port to connect to in place of those of the URL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub connect_to: Option<Url>,
    /// The longest answer, in bytes, head and body as they are sent.
    #[serde(default = "max_answer")]
    pub max_answer: u64,
}

const fn is_zero(count: &u32) -> bool {
    *count == 0
}

const fn max_answer() -> u64 {
    1 << 20
}

impl Default for Connection {
    fn default() -> Self {
        Self {
            http2: false,
            authorities: None,
            identity: None,
            insecure: false,
            timeout: Duration::from_secs(10),
            attempts: 1,
            most: 1_024,
            preconnect: 0,
            redirects: 0,
            connect_to: None,
            max_answer: max_answer(),
        }
    }
}

/// The requests of a load.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestSpec {
    /// Sent in rotation; at least one, unless `targets` supplies them.
    pub requests: Vec<Request>,
    /// A file of requests, in the formats of vegeta.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub targets: Option<PathBuf>,
    /// The key that each request reads or writes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub register: Option<Register>,
    /// The expression that extracts the id of the created object from an answer: `json('$.id')`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub capture: Option<Check>,
    /// A table, a row for each request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data: Option<Data>,
    /// A hash of what its files contain; see [`RequestSpec::set_contents`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub contents: Option<String>,
}

impl RequestSpec {
    /// The files with request bodies.
    pub fn body_files(&self) -> impl Iterator<Item = &Path> {
        self.requests
            .iter()
            .filter_map(|request| request.body_file.as_deref())
    }

    /// Records what its files contain. The fingerprint then covers their contents instead of their paths.
    pub fn set_contents(&mut self, parts: impl Iterator<Item = String>) {
        let mut hash = Fingerprint::default();
        for part in parts {
            hash.add_fact("part", &part);
        }
        self.contents = Some(hash.finish());
    }

    /// What the fingerprint covers of it.
    fn fingerprinted(&self) -> String {
        let mut ask = self.clone();
        if ask.contents.is_some() {
            let bodies = ask
                .requests
                .iter_mut()
                .filter_map(|request| request.body_file.as_mut());
            let data = ask.data.as_mut().map(|data| &mut data.file);
            for path in bodies.chain(data).chain(&mut ask.targets) {
                *path = PathBuf::new();
            }
        }
        serde_json::to_string(&ask).unwrap_or_default()
    }
}

/// Reads or writes of keys, whose history must be linearizable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Register {
    /// The value must be unique to the request.
    Writes {
        /// The key.
        key: Template,
        /// What is written.
        value: Template,
    },
    /// A read; the answer contains the value.
    Reads {
        /// The key.
        key: Template,
        /// The expression for the value in the answer: `json('$.value')`, `body`.
        value: Check,
    },
}

/// A table of values.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Data {
    /// A CSV or JSON Lines file, relative to the folder of the experiment file.
    pub file: PathBuf,
    /// Which row comes next.
    pub order: RowOrder,
}

/// Which row of a table comes next.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RowOrder {
    /// The next one, and the first again after the last.
    #[default]
    Circular,
    /// The next row; a table with fewer rows than requests is refused before anything is sent.
    Queue,
    /// Any, drawn by the seed.
    Random,
}

/// What must be true of answers.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ServiceCheck {
    /// Its name, unique in the file.
    pub name: String,
    /// The condition.
    pub that: Check,
    /// Only answers to this load.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub load: Option<String>,
    /// The read-back request; none if the check applies to the load's own answers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<ReadBack>,
}

/// The request that reads back an acknowledged request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ReadBack {
    /// The request, whose templates get the values of the acknowledged request.
    pub request: Request,
    /// The expression that counts the stored copies; the count must be 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub count: Option<Check>,
    /// How long a write may take to appear; the drain phase if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub within: Option<Duration>,
    /// Whether a write that appears late is a failure.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub read_your_writes: bool,
}

impl Service {
    /// The path of a file that the experiment names: in its folder, or among the copies of a stored run.
    pub fn file(&self, named: &Path) -> PathBuf {
        let beside = self.folder.join(named);
        let copy = named.file_name().map(|name| self.folder.join(COPIES).join(name));
        copy.filter(|copy| !beside.exists() && copy.exists())
            .unwrap_or(beside)
    }

    /// Every file that the loads and the workload name.
    pub fn files(&self) -> impl Iterator<Item = &Path> {
        let data = self
            .asks
            .iter()
            .filter_map(|ask| ask.data.as_ref())
            .map(|data| data.file.as_path());
        let manifest = self
            .workload
            .as_ref()
            .and_then(|workload| workload.manifest.as_deref());
        let targets = self.asks.iter().filter_map(|ask| ask.targets.as_deref());
        let proto = self.proto.as_ref().map(|proto| proto.file.as_path());
        let bodies = self.asks.iter().flat_map(RequestSpec::body_files);
        data.chain(targets).chain(bodies).chain(manifest).chain(proto)
    }

    /// The names in `{{ port.NAME }}` that belong to no program; each gets a free port of its own.
    pub fn spare_ports(&self) -> BTreeSet<&str> {
        let names = self
            .programs
            .iter()
            .flat_map(Program::words)
            .flat_map(Template::names);
        let ports = names.filter_map(|name| match name {
            Name::Port(name) => name.as_deref(),
            _ => None,
        });
        ports
            .filter(|name| self.programs.iter().all(|program| program.name != *name))
            .collect()
    }

    /// The workload's fingerprint, from the due times (`arrivals`) and the requests.
    pub(crate) fn fingerprint(&self, arrivals: &str) -> String {
        let mut fingerprint = Fingerprint::default();
        fingerprint.add_fact("arrivals", arrivals);
        for ask in &self.asks {
            fingerprint.add_fact("ask", &ask.fingerprinted());
        }
        fingerprint.finish()
    }

    /// The checks of answers to `load`, or (with `after`) of the requests after it.
    pub fn checks_of(&self, load: &str, after: bool) -> impl Iterator<Item = &ServiceCheck> {
        let fits = move |check: &&ServiceCheck| {
            check.after.is_some() == after && check.load.as_deref().is_none_or(|own| own == load)
        };
        self.checks.iter().filter(fits)
    }
}

impl Url {
    /// `host:port`, as in the `Host` header: without the port that the scheme has anyway.
    pub fn authority(&self) -> String {
        let host = if self.host.contains(':') {
            format!("[{}]", self.host)
        } else {
            self.host.clone()
        };
        let usual = if self.secure { 443 } else { 80 };
        if self.port == usual {
            host
        } else {
            format!("{host}:{}", self.port)
        }
    }

    /// Reads `https://staging.example:8443/base`.
    ///
    /// # Errors
    /// What is wrong, and what to write.
    pub fn parse(text: &str) -> Result<Self, (String, String)> {
        let wrong = |what: &str, help: &str| Err((what.to_owned(), help.to_owned()));
        let example = "write `http://127.0.0.1:8080`";
        let whole = if text.contains("://") {
            text.to_owned()
        } else {
            format!("http://{text}")
        };
        let Ok(uri) = whole.parse::<http::Uri>() else {
            return wrong("this is no URL", example);
        };
        let secure = match uri.scheme_str() {
            Some("http" | "grpc") => false,
            Some("https" | "grpcs") => true,
            _ => return wrong("only http, https, grpc and grpcs are spoken here", example),
        };
        let Some(authority) = uri.authority() else {
            return wrong("this URL has no host", example);
        };
        if authority.as_str().contains('@') {
            return wrong(
                "a URL has no place for secrets",
                "give a header: `authorization = \"Basic {{ env.LOGIN }}\"`",
            );
        }
        let host = authority.host().trim_start_matches('[').trim_end_matches(']');
        if host.is_empty() {
            return wrong("this URL has no host", example);
        }
        let usual = if secure { 443 } else { 80 };
        let has_port = authority
            .as_str()
            .rsplit_once(']')
            .map_or(authority.as_str(), |(_, rest)| rest);
        let port = match authority.port_u16() {
            None if !has_port.contains(':') => usual,
            None | Some(0) => return wrong("a port is from 1 to 65535", example),
            Some(port) => port,
        };
        let path = uri.path_and_query().map_or("/", http::uri::PathAndQuery::as_str);
        Ok(Self {
            secure,
            host: host.to_owned(),
            port,
            path: path.to_owned(),
        })
    }
}

impl fmt::Display for Url {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.secure { "https" } else { "http" };
        write!(f, "{scheme}://{}{}", self.authority(), self.path)
    }
}

impl TryFrom<String> for Url {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        Self::parse(&text).map_err(|(problem, _)| problem)
    }
}

impl From<Url> for String {
    fn from(url: Url) -> Self {
        url.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// URLs parse in the forms that people write, and print in a form that parses again.
    #[test]
    fn urls_are_read_as_people_write_them() {
        for (text, shown) in [
            (
                "http://127.0.0.1:8080/orders?a=1",
                "http://127.0.0.1:8080/orders?a=1",
            ),
            ("localhost:80", "http://localhost/"),
            ("https://[::1]:8443", "https://[::1]:8443/"),
            ("HTTPS://Shop.example/", "https://Shop.example/"),
        ] {
            let url = Url::parse(text).unwrap();
            assert_eq!(url.to_string(), shown);
            assert_eq!(Url::parse(&url.to_string()), Ok(url));
        }
        for text in [
            "",
            "ftp://x",
            "http://",
            "http://u:p@x/",
            "http://x:99999",
            "http://a b",
            "http://x:0",
        ] {
            assert!(Url::parse(text).is_err(), "{text}");
        }
    }
}
