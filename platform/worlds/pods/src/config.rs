//! The settings of a pod: environment variables, and the platform's configuration in one of them or in a mounted file.
//!
//! Workers and replicas get theirs in `TALLY_CONFIG_JSON`, because the kubelet polls for volumes before it starts a
//! pod. A pod that starts while the file is being rewritten may see parts of both versions; it detects this and exits.

use std::net::{IpAddr, SocketAddr};
use std::path::Path;

use serde::de::DeserializeOwned;
use tally_model::{Layer, NodeId, PlatformConfig, SetId};
use tally_platform_kubernetes::Announcement;

use crate::role::Role;

/// Where the stores are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StoreConfig {
    /// Our own queue server; none for Amazon's, by region.
    pub queue_url: Option<String>,
    /// The prefix of every queue's name.
    pub queue_prefix: String,
    /// Amazon's region.
    pub region: String,
    /// A PEM file of certificate authorities for Amazon's endpoints, because the image has none.
    pub ca_bundle: Option<String>,
    /// Whether the pod has a web identity (IRSA) and no access key, which would take precedence.
    pub has_web_identity: bool,
    /// The client address of each member of etcd.
    pub etcd_urls: Vec<String>,
}

/// The settings of the fleet (the cluster service), the role that creates worker pods.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FleetConfig {
    /// Where worker pods go.
    pub namespace: String,
    /// The file with the pod template.
    pub template_path: String,
    /// Their image; none for the template's.
    pub image: Option<String>,
    /// Kubernetes creates the pods, by Deployments; this service only records them.
    pub adopts_pods: bool,
}

/// The settings of one pod.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Config {
    pub platform: PlatformConfig,
    /// Its name: 16 bytes that are part of everything signed.
    pub platform_id: [u8; 16],
    /// Where gRPC is served.
    pub grpc: SocketAddr,
    /// On a highly available platform, the gRPC address under which this pod competes for its role's lease.
    pub candidate: Option<SocketAddr>,
    /// Where the gateway is served.
    pub http: SocketAddr,
    /// Where the kubelet's probes are served.
    pub health: SocketAddr,
    /// Where external metrics are served.
    pub metrics: SocketAddr,
    /// Not needed by workers and replicas, which know no store.
    pub stores: StoreConfig,
    /// The address of the cluster service's gRPC API.
    pub fleet_address: String,
    /// For the cluster service.
    pub fleet: FleetConfig,
    /// The node id and incarnation of a worker or replica; none for a warm spare.
    pub node: Option<(NodeId, u32)>,
    /// What a worker or replica tells the fleet when it has started, and where; none if the fleet's address is unknown.
    pub announcement: Option<(Announcement, IpAddr)>,
}

/// The path of the platform's configuration if the environment names no other.
const PLATFORM_FILE: &str = "/etc/tally/platform.json";

/// Reads variables and collects their errors.
struct Reader<'a> {
    env: &'a dyn Fn(&str) -> Option<String>,
    problems: Vec<String>,
}

impl Reader<'_> {
    fn text(&self, name: &str, default: &str) -> String {
        self.optional(name).unwrap_or_else(|| default.to_owned())
    }

    fn optional(&self, name: &str) -> Option<String> {
        (self.env)(name).filter(|value| !value.is_empty())
    }

    fn parsed<T: std::str::FromStr<Err: std::fmt::Display>>(&mut self, name: &str, text: &str) -> Option<T> {
        match text.parse() {
            Ok(value) => Some(value),
            Err(error) => {
                self.problems.push(format!("{name}=`{text}`: {error}"));
                None
            }
        }
    }

    fn address(&mut self, name: &str, default: SocketAddr) -> SocketAddr {
        match self.optional(name) {
            Some(text) => self.parsed(name, &text).unwrap_or(default),
            None => default,
        }
    }

    fn file<T: DeserializeOwned>(&mut self, name: &str, path: &str) -> Option<T> {
        let read = std::fs::read_to_string(path).map_err(|error| error.to_string());
        match read.and_then(|text| serde_json::from_str(&text).map_err(|error| error.to_string())) {
            Ok(value) => Some(value),
            Err(error) => {
                self.problems.push(format!("{name}=`{path}`: {error}"));
                None
            }
        }
    }

    /// The platform's configuration. Members get it in a variable, because the kubelet polls for a pod's volumes, which delays
    /// its start by 300 ms (`podAttachAndMountRetryInterval`, pkg/kubelet/volumemanager/volume_manager.go).
    fn platform(&mut self, file: &str) -> Option<PlatformConfig> {
        let Some(json) = self.optional("TALLY_CONFIG_JSON") else {
            return self.file("TALLY_CONFIG", file);
        };
        serde_json::from_str(&json)
            .map_err(|error| self.problems.push(format!("TALLY_CONFIG_JSON: {error}")))
            .ok()
    }

    /// Reads the platform's name, and checks that it equals the name mounted beside `platform_file`.
    ///
    /// The kubelet mounts a config map first and reads variables from it later. So a pod that starts while the map is
    /// rewritten can get the new name with the old configuration.
    fn platform_id(&mut self, platform_file: &str) -> Option<[u8; 16]> {
        let name = self.optional("TALLY_CLUSTER").unwrap_or_default();
        let bytes = tally_process::cluster_bytes(&name);
        let mounted = std::fs::read_to_string(Path::new(platform_file).with_file_name("cluster"));
        if bytes.is_none() {
            self.problems.push(format!(
                "TALLY_CLUSTER=`{name}`: expected the platform's name, 32 hexadecimal digits"
            ));
        } else if let Ok(mounted) = mounted
            && mounted.trim() != name.trim()
        {
            self.problems.push(format!(
                "TALLY_CLUSTER=`{name}`: {platform_file} is that of platform `{}`; the config map changed while this pod started",
                mounted.trim()
            ));
        }
        bytes
    }

    /// See [`Config::candidate`].
    fn candidate(&mut self, role: Role, port: u16) -> Option<SocketAddr> {
        match self.text("TALLY_HIGHLY_AVAILABLE", "off").as_str() {
            "on" if role.is_singleton() => {
                let ip = self.text("TALLY_POD_IP", "");
                Some(SocketAddr::new(self.parsed("TALLY_POD_IP", &ip)?, port))
            }
            "on" | "off" => None,
            other => {
                self.problems
                    .push(format!("TALLY_HIGHLY_AVAILABLE=`{other}`: expected on or off"));
                None
            }
        }
    }

    /// See [`Config::announcement`].
    fn announcement(&mut self) -> Option<(Announcement, IpAddr)> {
        let uid = self.optional("TALLY_POD_UID")?;
        let mut address = |name| {
            let text = self.optional(name)?;
            self.parsed(name, &text)
        };
        let (fleet, ip) = (address("TALLY_FLEET_IP")?, address("TALLY_POD_IP")?);
        Some((Announcement { uid, ip }, fleet))
    }

    fn adopts_pods(&mut self) -> bool {
        let sets = self.text("TALLY_SETS", "make");
        if !matches!(sets.as_str(), "make" | "adopt") {
            self.problems
                .push(format!("TALLY_SETS=`{sets}`: expected make or adopt"));
        }
        sets == "adopt"
    }

    /// The node that the cluster service assigned, or the one that a pod of a Deployment derives for itself.
    fn node(&mut self) -> Option<(NodeId, u32)> {
        // The pod of a Deployment is told only its layer.
        if let Some(layer) = self.optional("TALLY_OPERATION") {
            let Some(layer) = Layer::from_name(&layer) else {
                self.problems.push(format!(
                    "TALLY_OPERATION=`{layer}`: expected a layer, such as add, call, shared or fn3"
                ));
                return None;
            };
            let pod = self.text("TALLY_POD_NAME", "");
            return Some((NodeId::Worker(set_of_pod(layer, &pod)), 0));
        }
        let node = self.text("TALLY_NODE", "");
        let incarnation = self.text("TALLY_INCARNATION", "0");
        let node = self.parsed("TALLY_NODE", &node);
        let incarnation = self.parsed("TALLY_INCARNATION", &incarnation);
        node.zip(incarnation)
    }
}

/// The set of a worker that belongs to a Deployment. Its number is derived from the pod's name, so that everybody who sees
/// the pod knows it. Two pods hardly ever get the same of 2^31 numbers; if they do, the second one is refused.
pub(crate) fn set_of_pod(layer: Layer, pod: &str) -> SetId {
    let mut hasher = blake3::Hasher::new_derive_key("tally 2026 set of a deployment's pod");
    hasher.update(pod.as_bytes());
    let mut word = [0; 4];
    hasher.finalize_xof().fill(&mut word);
    SetId {
        layer,
        number: u32::from_be_bytes(word) >> 1,
    }
}

impl Config {
    /// From the environment; `env` looks a variable up.
    ///
    /// # Errors
    /// Every variable that is missing or cannot be read, with what it should be.
    pub(crate) fn from_env(role: Role, env: &dyn Fn(&str) -> Option<String>) -> Result<Self, String> {
        let mut reader = Reader {
            env,
            problems: Vec::new(),
        };

        let all_interfaces = |port| SocketAddr::from(([0, 0, 0, 0], port));
        let platform_file = reader.text("TALLY_CONFIG", PLATFORM_FILE);
        // In this order, an update of the mount between the two reads cannot hide an old configuration.
        let cluster = reader.platform_id(&platform_file);
        let platform = reader.platform(&platform_file);
        let node = if role.is_node() && reader.optional("TALLY_SPARE").is_none() {
            reader.node()
        } else {
            None
        };

        let grpc = reader.address("TALLY_GRPC", all_interfaces(7000));
        let candidate = reader.candidate(role, grpc.port());
        let announcement = reader.announcement();
        let http = reader.address("TALLY_HTTP", all_interfaces(8080));
        let health = reader.address("TALLY_HEALTH", all_interfaces(9090));
        let metrics = reader.address("TALLY_METRICS", all_interfaces(6443));

        let stores = StoreConfig {
            queue_url: reader.optional("TALLY_QUEUE_URL"),
            queue_prefix: reader.text("TALLY_QUEUE_PREFIX", "tally-"),
            region: reader.text("AWS_REGION", "us-east-1"),
            ca_bundle: reader.optional("TALLY_CA_BUNDLE"),
            has_web_identity: reader.optional("AWS_WEB_IDENTITY_TOKEN_FILE").is_some()
                && reader.optional("AWS_ACCESS_KEY_ID").is_none(),
            etcd_urls: reader
                .text("TALLY_ETCD_URL", "")
                .split_terminator(',')
                .map(|url| url.trim().to_owned())
                .collect(),
        };
        if stores.etcd_urls.is_empty() && !role.is_node() {
            let problem = "TALLY_ETCD_URL is not set: expected etcd's address, http://etcd:2379";
            reader.problems.push(problem.to_owned());
        }

        let fleet = FleetConfig {
            namespace: reader.text("TALLY_WORKER_NAMESPACE", "tally-workers"),
            template_path: reader.text("TALLY_POD_TEMPLATE", "/etc/tally-pod/pod.json"),
            image: reader.optional("TALLY_IMAGE"),
            adopts_pods: reader.adopts_pods(),
        };
        let fleet_address = reader.text("TALLY_FLEET", "fleet.tally-system.svc:7000");

        match (platform, cluster) {
            (Some(platform), Some(cluster)) if reader.problems.is_empty() => Ok(Self {
                platform,
                platform_id: cluster,
                grpc,
                candidate,
                http,
                health,
                metrics,
                stores,
                fleet_address,
                fleet,
                node,
                announcement,
            }),
            _ => Err(format!(
                "{} cannot start: {}",
                role.name(),
                reader.problems.join("; ")
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn environment(pairs: &[(&'static str, &str)]) -> impl Fn(&str) -> Option<String> + use<> {
        let map: BTreeMap<&str, String> = pairs
            .iter()
            .map(|(name, value)| (*name, (*value).to_owned()))
            .collect();
        move |name| map.get(name).cloned()
    }

    fn platform_file() -> tempfile::NamedTempFile {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, serde_json::to_vec(&PlatformConfig::default()).unwrap()).unwrap();
        file
    }

    const NAME: &str = "000102030405060708090a0b0c0d0e0f";

    /// What deploy/ sets is enough, and the rest has the documented defaults.
    #[test]
    fn the_environment_of_a_role_is_read() {
        let file = platform_file();
        let env = environment(&[
            ("TALLY_CONFIG", file.path().to_str().unwrap()),
            ("TALLY_CLUSTER", NAME),
            ("TALLY_ETCD_URL", "http://etcd:2379"),
            ("TALLY_QUEUE_URL", ""),
            ("TALLY_CA_BUNDLE", "/etc/authorities.pem"),
        ]);
        let config = Config::from_env(Role::Scheduler, &env).unwrap();
        assert_eq!(config.platform, PlatformConfig::default());
        assert_eq!(config.platform_id[15], 15);
        assert_eq!(config.grpc.to_string(), "0.0.0.0:7000");
        assert_eq!(config.stores.queue_url, None);
        assert_eq!(config.stores.ca_bundle.as_deref(), Some("/etc/authorities.pem"));
        assert_eq!(config.node, None);
    }

    #[test]
    fn a_member_needs_no_file() {
        let read = |json: &str| {
            let env = environment(&[
                ("TALLY_CONFIG_JSON", json),
                ("TALLY_CLUSTER", NAME),
                ("TALLY_NODE", "add-3/worker"),
            ]);
            Config::from_env(Role::Worker, &env)
        };
        assert_eq!(read(r#"{ "replicas": 7 }"#).unwrap().platform.replicas, 7);
        let problem = read("{").unwrap_err();
        assert!(problem.contains("TALLY_CONFIG_JSON: "), "{problem}");
    }

    /// With the name of a new platform and the settings of an old one, a role would write sets into the store that nobody asked for.
    #[test]
    fn the_configuration_of_another_platform_is_refused() {
        let mount = tempfile::tempdir().unwrap();
        let file = mount.path().join("platform.json");
        std::fs::copy(platform_file(), &file).unwrap();
        let env = environment(&[
            ("TALLY_CONFIG", file.to_str().unwrap()),
            ("TALLY_CLUSTER", NAME),
            ("TALLY_ETCD_URL", "http://etcd:2379"),
        ]);
        let read = |mounted: &str| {
            std::fs::write(mount.path().join("cluster"), mounted).unwrap();
            Config::from_env(Role::Fleet, &env)
        };
        assert!(read(NAME).is_ok());
        let problem = read(&"0".repeat(32)).unwrap_err();
        assert!(problem.contains("the config map changed"), "{problem}");
    }

    /// All problems are reported at once, each with its variable.
    #[test]
    fn every_problem_is_reported_at_once() {
        let env = environment(&[
            ("TALLY_CONFIG", "/nonexistent"),
            ("TALLY_CLUSTER", "short"),
            ("TALLY_GRPC", "nowhere"),
        ]);
        let problems = Config::from_env(Role::Gateway, &env).unwrap_err();
        for part in ["TALLY_CONFIG", "TALLY_CLUSTER", "TALLY_GRPC", "TALLY_ETCD_URL"] {
            assert!(problems.contains(part), "{part} in {problems}");
        }
    }

    /// A worker uses the node id that the cluster service assigned, or derives its own in a Deployment.
    #[test]
    fn a_worker_gets_its_node_id_from_the_environment() {
        let file = platform_file();
        let base = [
            ("TALLY_CONFIG", file.path().to_str().unwrap()),
            ("TALLY_CLUSTER", NAME),
        ];
        let read = |more: &[(&'static str, &str)]| {
            Config::from_env(Role::Worker, &environment(&[&base[..], more].concat()))
        };
        let placed = read(&[("TALLY_NODE", "add-3/worker"), ("TALLY_INCARNATION", "2")]).unwrap();
        assert_eq!(placed.node, Some(("add-3/worker".parse().unwrap(), 2)));
        let own = |pod| {
            read(&[("TALLY_OPERATION", "mul"), ("TALLY_POD_NAME", pod)])
                .unwrap()
                .node
                .unwrap()
        };
        assert_ne!(own("worker-mul-a"), own("worker-mul-b"));
        assert_eq!(own("worker-mul-a"), own("worker-mul-a"));
        assert!(read(&[("TALLY_OPERATION", "pow")]).is_err());
        assert!(read(&[]).is_err());
    }
}
