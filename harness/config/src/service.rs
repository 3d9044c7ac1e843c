//! A user's service: where it is or how it is started, its requests, and the checks of its responses.

mod base_path;
mod check;
pub(crate) mod client;
pub(crate) mod containers;
mod content;
pub(crate) mod database_url;
mod kind;
pub(crate) mod model;
pub(crate) mod program;
mod request;
mod route;
mod running;
mod runtime;
mod scenario;
mod scrape;
mod senders;
mod structured;
mod target;
mod url;
pub(crate) mod variables;
mod workload;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tally_request::{Check, Request, Template};
use tally_workloads::Fingerprint;

use crate::keys;
use crate::keys::{HOUR, Kind, defaults};

pub(crate) use check::{CheckKeys, read_checks};
pub use check::{REHEARSED_ITERATIONS, REHEARSED_REQUESTS, ReadBack, ServiceCheck};
pub(crate) use program::ProgramKeys;
pub use program::{
    ConfigFile, NodeAction, NodeCall, Port, Ports, Program, SetupNodes, node_address, unknown_name,
};
pub(crate) use request::RequestKeys;
pub use request::{CommandLine, Connect, Data, RequestSpec, RowOrder};
pub use route::{LOAD, Link, LinkMode, Topology};
pub use runtime::{Managed, Runtime};
pub use scenario::{
    Block, Branch, Capture, Effect, Flow, Group, Guarantee, Listener, MAX_PASSES, Millionths, Repeat,
    Scenario, Step, Stream,
};
pub use scrape::{Scrape, Selector};
pub(crate) use scrape::{ScrapeKeys, read_scrapes};
pub(crate) use target::{TargetKeys, read_target};
pub use url::Url;
pub use variables::COUNTERS;
pub use workload::{Workload, WorkloadKind, WorkloadName};
pub(crate) use workload::{WorkloadSafety, read_safety};

/// The help for a service's key in a file without `[target]`.
pub const NEEDS_TARGET: &str = "it only applies to your own service: add `[target]`, or remove it";

/// The directory of a stored run that has copies of the files that its experiment names.
pub const COPIES: &str = "files";

/// The service under test.
// Each kind of target is an optional field, not a variant of an enum, because stored runs have that form.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Service {
    /// The base URL, or that of the first node; none if it is the port of the last program.
    pub url: Option<Url>,
    /// All strings of the file as written, if variables were filled into its URLs. Masking tells from them what came from
    /// the environment.
    #[serde(skip)]
    pub written_texts: Vec<String>,
    /// The workload on Kubernetes, if the service is one; then `url` is given only if requests do not go through its
    /// Service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub workload: Option<Workload>,
    /// Its name in a runtime such as Docker, if one runs it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub managed: Option<Managed>,
    /// Its Compose project, if it is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compose: Option<containers::Compose>,
    /// The programs that Tally starts in this order, and stops after the trial.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub programs: Vec<Program>,
    /// The nodes that something else runs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub running: Vec<Program>,
    /// Which nodes receive the load, and how they reach each other.
    #[serde(default, skip_serializing_if = "Topology::is_default")]
    pub topology: Topology,
    /// The readiness probe, repeated until it gets a status below 400.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ready: Option<Request>,
    /// How long to wait for readiness.
    #[serde(rename = "patience")]
    pub ready_timeout: Duration,
    /// Default headers, added to every request that has no header of the same name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub headers: Vec<(String, Template)>,
    /// The condition under which a response with a successful status is an error.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<Check>,
    /// How connections are made.
    pub connection: Connection,
    /// The protocol and its login.
    #[serde(default, skip_serializing_if = "client::Client::is_default")]
    pub client: client::Client,
    /// For a gRPC service, where its methods are described, if the file says so.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proto: Option<Proto>,
    /// The requests of each load, in the order of the loads.
    #[serde(rename = "asks")]
    pub loads: Vec<RequestSpec>,
    /// The checks of responses and the read-backs, in the order of the file.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub checks: Vec<ServiceCheck>,
    /// The endpoints of its own metrics.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub scrapes: Vec<Scrape>,
    /// The directory of the experiment file; paths in the file are relative to it.
    #[serde(skip)]
    pub folder: PathBuf,
    /// If that is a stored run: the files that it did not copy, because they have secrets.
    #[serde(skip)]
    pub originals: Vec<PathBuf>,
    /// The first request that was not prefixed with the path of `url`, because a request of a load already begins with
    /// that path.
    #[serde(skip)]
    pub outside_base_path: Option<String>,
    /// Hosts other than this machine that may receive load, and those that responses may lead to.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub hosts: Vec<String>,
    /// For a service that is not a Kubernetes workload: the kubeconfig contexts from which agents may send the load.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub agent_contexts: Vec<String>,
    /// The image of those agents.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agent_image: Option<String>,
    /// What is merged into the pod of every agent on Kubernetes, as YAML.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agent_pod: Option<String>,
}

keys! {
    /// How connections are made.
    #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
    pub struct Connection in "[target]" {
        /// A PEM file of certificate authorities to trust instead of the system's.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        authorities as "ca": Option<PathBuf>;
        /// Skip TLS certificate verification.
        #[serde(default)]
        insecure: bool, default false;
        /// How long to wait for a response. After that the request's outcome is unknown.
        timeout: Duration = Kind::duration(1, HOUR), default "10s";
        /// How many times a request is sent at most. A retry repeats the request's effect unless the service deduplicates by id.
        attempts: u16 = Kind::integer(1, 64), default 1;
        /// The maximum number of open connections, for all loads and the read-back together. If you set it, waiting for a
        /// connection counts as latency; if the default is reached, the trial is invalid.
        #[serde(rename = "most")]
        max_connections as "connections": u32 = Kind::integer(1, 20_000), default 1024;
        /// How many connections to open before the first request, so that latency excludes handshakes. A few spare connections
        /// then stay open too, which blocks a server that serves one connection at a time.
        #[serde(default, skip_serializing_if = "is_zero")]
        preconnect: u32 = Kind::integer(0, 20_000), default 0;
        /// How many threads send a load. By default there is [one for each 20,000 requests a second](latency.md#threads).
        #[serde(default, skip_serializing_if = "Option::is_none")]
        threads: Option<u32> = Kind::integer(1, 256);
        /// The address to connect to instead of the host in `url`, which is still the name that is requested: `127.0.0.1:8443`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        connect_to: Option<Url>;
        /// How many redirects to follow, on the same server or to [another that is allowed](../guides/logins.md#other-servers). With 0, the redirect itself is the response.
        #[serde(default)]
        redirects: u8 = Kind::integer(0, 50), default 0;
        /// How much of a response is kept: headers and body, as sent. A larger HTTP body is counted, but checks cannot read it.
        #[serde(rename = "max_answer", default = "default_max_response")]
        max_response: u64 = Kind::size(1 << 10, 1 << 30), default "1MiB";
        @derived {
            /// HTTP/2 instead of HTTP/1.1.
            #[serde(default)]
            http2: bool;
            /// The client certificate and its key, in PEM.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            identity: Option<(PathBuf, PathBuf)>;
        }
    }
}

const fn is_zero(count: &u32) -> bool {
    *count == 0
}

fn default_max_response() -> u64 {
    Connection::default().max_response
}

impl Connection {
    /// The longest that a request takes: every attempt, and the wait for a free connection.
    pub fn deadline(&self) -> Duration {
        let connection_wait = Duration::from_secs(1);
        self.timeout * u32::from(self.attempts) + connection_wait
    }
}

impl Default for Connection {
    fn default() -> Self {
        defaults()
    }
}

keys! {
    /// Where the methods and messages of a gRPC service are described.
    #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
    pub struct Proto in "[target]" {
        /// gRPC: the service's `.proto` file, or a descriptor set from `buf build -o` or `protoc --descriptor_set_out`.
        file as "proto": PathBuf, optional;
        /// gRPC: directories to search for that file's imports, if they are not beside or above it.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        folders as "import_paths": Vec<PathBuf>;
    }
}

impl Service {
    /// Whether it has no data before the first request: Tally starts it, and gives a program `{{ folder }}`, which is new.
    pub fn starts_empty(&self) -> bool {
        let templates = self.programs.iter().flat_map(Program::templates);
        let mut placeholders = templates.flat_map(Template::names);
        self.kind().has(crate::Feature::FreshStart)
            && placeholders.any(|name| *name == tally_request::Name::Folder)
    }

    /// The HTTP interface of a plug-in's system, without loads. Its address is known only in a trial.
    pub(crate) fn of_plugin(timeout: Duration) -> Self {
        Self {
            ready_timeout: timeout,
            connection: Connection {
                timeout,
                ..Connection::default()
            },
            ..Self::default()
        }
    }

    /// The syntax of its requests; none for HTTP and gRPC.
    pub const fn syntax(&self) -> Option<tally_request::Syntax> {
        self.client.syntax
    }

    /// Whether its requests are gRPC calls.
    pub fn is_grpc(&self) -> bool {
        self.loads
            .iter()
            .flat_map(|spec| &spec.requests)
            .any(Request::is_grpc)
    }

    /// The path of a file that the experiment names: in its directory, or among the copies or originals of a stored run.
    pub fn file(&self, named: &Path) -> PathBuf {
        let original = self.folder.join(named);
        let Some(name) = named.file_name().filter(|_| !original.exists()) else {
            return original;
        };
        let copy = self.folder.join(COPIES).join(name);
        if copy.exists() {
            return copy;
        }
        let mut originals = self.originals.iter();
        originals
            .find(|path| path.file_name() == Some(name))
            .cloned()
            .unwrap_or(original)
    }

    /// The file with Kubernetes objects that is applied for each trial.
    pub fn manifest(&self) -> Option<&Path> {
        self.workload.as_ref()?.manifest.as_deref()
    }

    /// Every file that the loads and the workload name, except those whose path depends on a row of data.
    pub fn files(&self) -> impl Iterator<Item = &Path> {
        let data = self
            .loads
            .iter()
            .filter_map(|spec| spec.data.as_ref())
            .map(|data| data.file.as_path());
        let targets = self.loads.iter().filter_map(|spec| spec.targets.as_deref());
        let proto = self.proto.as_ref().map(|proto| proto.file.as_path());
        let bodies = self.loads.iter().flat_map(RequestSpec::body_files);
        data.chain(targets)
            .chain(bodies.filter(|file| !tally_request::has_placeholder(file)))
            .chain(self.manifest())
            .chain(proto)
    }

    /// The files that a run uses where they are, instead of copying them, each with its key in `[target]`.
    pub fn files_in_place(&self) -> impl Iterator<Item = (&'static str, &PathBuf)> {
        let identity = self.connection.identity.as_ref();
        let files = [
            ("compose", self.compose.as_ref().map(|compose| &compose.file)),
            ("ca", self.connection.authorities.as_ref()),
            ("cert", identity.map(|(certificate, _)| certificate)),
            ("key", identity.map(|(_, key)| key)),
        ];
        files.into_iter().filter_map(|(key, file)| Some((key, file?)))
    }

    /// The names in `{{ port.NAME }}` that belong to no program; each gets a free port of its own.
    pub fn spare_ports(&self) -> BTreeSet<&str> {
        let owned = self.ports();
        let references = self.programs.iter().flat_map(Program::port_references);
        references
            .filter(|key| owned.iter().all(|(_, port)| port.key != *key))
            .collect()
    }

    /// The ports of its programs that a redirect or a captured URL may lead to: all but those of the nodes under load.
    pub fn side_ports(&self) -> Vec<String> {
        let targets = self.targets();
        let is_side_program = |owner: &str| {
            self.programs.iter().any(|program| program.name == owner)
                && targets.iter().all(|target| target.name != owner)
        };
        let ports = self
            .ports()
            .into_iter()
            .filter(|(owner, _)| is_side_program(owner));
        ports.map(|(_, port)| port.key).collect()
    }

    /// Whether a response can decide where a request goes: by a redirect that is followed, or as a URL that a step captures.
    pub fn follows_urls(&self) -> bool {
        let scenarios = self.loads.iter().filter(|spec| spec.scenario.is_some());
        let mut requests = scenarios.clone().flat_map(|spec| &spec.requests);
        let mut steps = scenarios
            .flat_map(|spec| &spec.scenario)
            .flat_map(|scenario| &scenario.steps);
        self.connection.redirects > 0
            || steps.any(|step| step.redirects.is_some_and(|limit| limit > 0))
            || requests.any(|request| request.path.starts_with_captured())
    }

    /// The workload's fingerprint, from the due times (`arrivals`) and the requests.
    pub(crate) fn fingerprint(&self, arrivals: &str) -> String {
        let mut fingerprint = Fingerprint::default();
        fingerprint.add_fact("arrivals", arrivals);
        for spec in &self.loads {
            // The label is hashed too, so it must stay as it is in stored runs.
            fingerprint.add_fact("ask", &spec.fingerprint_json());
        }
        fingerprint.finish()
    }

    /// The checks that apply to `load`. With `read_backs`, these are the ones that read acknowledged writes again;
    /// otherwise they are the checks of its own responses.
    pub fn checks_of(&self, load: &str, read_backs: bool) -> impl Iterator<Item = &ServiceCheck> {
        let applies = move |check: &&ServiceCheck| {
            check.after.is_some() == read_backs && check.load.as_deref().is_none_or(|name| name == load)
        };
        self.checks.iter().filter(applies)
    }
}
