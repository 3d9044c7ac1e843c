//! Finds the address at which this host reaches a workload, through its Service.
//!
//! In order of preference, that is the experiment's own `url`, the cluster IP or a port-forward if the user asks for
//! either, the Service's load balancer, or its node port.

mod node_port;

use std::net::{IpAddr, SocketAddr};

use k8s_openapi::api::core::v1::{Service, ServicePort};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::api::ListParams;
use kube::core::DynamicObject;
use kube::{Api, ResourceExt};
use serde_json::Value;
use tally_config::{Url, Workload};
use tally_trial::TrialError;

use crate::confirm::{Entry, load_balancer_address};
use crate::server::Server;

/// How a workload is reached.
#[derive(Clone, Debug)]
pub(crate) struct Route {
    /// The URL that requests go to.
    pub(crate) url: Url,
    /// The port of its pods, if this host reaches them only through the API server.
    pub(crate) forwarded_port: Option<u16>,
    /// Where agents on the cluster reach it, if not by the URL.
    pub(crate) in_cluster_address: Option<SocketAddr>,
    /// Why the load may miss some of its pods, or reach others.
    pub(crate) warning: Option<String>,
    /// The Service through which the load enters, kept to check during the trial that its address is still valid. `None`
    /// if the load does not go to an address of the Service.
    pub(crate) entry: Option<Entry>,
    /// The port of its pods that receives the load, if that is known.
    pub(crate) pod_port: Option<u16>,
}

impl From<Url> for Route {
    fn from(url: Url) -> Self {
        Self {
            url,
            forwarded_port: None,
            in_cluster_address: None,
            warning: None,
            entry: None,
            pod_port: None,
        }
    }
}

impl std::fmt::Display for Route {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let via = match (self.in_cluster_address, self.forwarded_port) {
            (Some(_), _) => " from inside the cluster",
            (None, Some(_)) => " through a port-forward, whose delay is in every latency",
            (None, None) => "",
        };
        write!(f, "{}{via}", self.url)
    }
}

/// Finds where the load is sent. `object` is the workload; `pods_change` says whether faults or an autoscaler may replace or add pods.
///
/// # Errors
/// If there is no Service, several, or none that can be reached; each with its remedy.
pub(crate) fn find(
    server: &Server,
    tested: &tally_config::Service,
    workload: &Workload,
    object: &DynamicObject,
    in_cluster: bool,
    pods_change: bool,
) -> Result<Route, TrialError> {
    if in_cluster && workload.port_forward {
        return Err(TrialError::input(
            "`port_forward` and --in-cluster cannot be combined",
            "leave one out",
        ));
    }
    if let Some(url) = &tested.url {
        return Ok(url.clone().into());
    }

    let template = &object.data["spec"]["template"];
    let labels = &template["metadata"]["labels"];
    let namespace = &workload.object.namespace;
    let api: Api<Service> = Api::namespaced(server.client.clone(), namespace);
    let listed = server.call("list services", api.list(&ListParams::default()));
    let listed = listed.map_err(|error| address_not_found(&error.to_string()))?;
    let selecting = listed
        .items
        .iter()
        .filter(|service| selects(service, labels))
        .collect();
    let service = choose_service(selecting, workload)?;
    let port = choose_port(service, workload)?;

    let secure = port.port == 443 || port.name.as_deref() == Some("https");
    let name = service.name_any();
    let target_port = pod_port(port, template);
    let entry = Entry {
        service: service.clone(),
        // Later checks also read the Service with `list`: the user may lack the permission to `get` it.
        was_found_by_list: true,
        node_address: None,
    };

    let port_forward_route = || -> Result<Route, TrialError> {
        let forwarded_port = target_port
            .ok_or_else(|| address_not_found("no container has the port that the Service names"))?;
        Ok(Route {
            forwarded_port: Some(forwarded_port),
            pod_port: target_port,
            ..url(secure, format!("{name}.{namespace}.svc"), port.port).into()
        })
    };
    if in_cluster {
        // The agents send to the cluster IP. This host still needs a port-forward for its own requests.
        let address = SocketAddr::new(cluster_ip(service)?, port.port as u16);
        return Ok(Route {
            in_cluster_address: Some(address),
            entry: Some(entry),
            ..port_forward_route()?
        });
    }
    if workload.port_forward {
        return port_forward_route();
    }
    if let Some(host) = load_balancer_address(service) {
        let is_host_name = host.parse::<IpAddr>().is_err();
        return Ok(Route {
            warning: is_host_name.then(|| format!("`{host}` is resolved once per trial; if the balancer may change its addresses meanwhile, use --in-cluster")),
            pod_port: target_port,
            entry: Some(entry),
            ..url(secure, host, port.port).into()
        });
    }
    let Some(exposed_port) = port.node_port else {
        let patch = r#"{"spec":{"type":"NodePort"}}"#;
        return Err(TrialError::Input {
            what: format!(
                "Service `{name}` has no node port, so it cannot be reached from outside the cluster"
            ),
            help: format!(
                "name the address that your users use (`url = \"https://...\"` in [target]), run with --in-cluster, try it with \
                 `port_forward = true`, or open one: \
                 kubectl --context {} -n {namespace} patch service {name} -p '{patch}'",
                server.context
            ),
        });
    };
    let (host, warning) = node_port::address(server, service, object, pods_change)?;
    Ok(Route {
        warning,
        pod_port: target_port,
        entry: Some(Entry {
            node_address: Some(host.clone()),
            ..entry
        }),
        ..url(secure, host, exposed_port).into()
    })
}

/// The address at which the Service `name` leads to `port` of some of `pods`.
pub(crate) fn service_address_for(
    server: &Server,
    namespace: &str,
    name: &str,
    port: u16,
    pods: &[Value],
) -> Result<(SocketAddr, Entry), TrialError> {
    let invalid_service = |why: String| {
        TrialError::input(
            format!("`service` of [target]: {why}"),
            "`kubectl get services` lists them; without it, the load goes to each pod",
        )
    };
    let api: Api<Service> = Api::namespaced(server.client.clone(), namespace);
    let service = server
        .call(format!("get service {name}"), api.get(name))
        .map_err(|error| invalid_service(error.to_string()))?;
    // Without a selector, an operator maintains its endpoints, as Patroni does.
    let has_no_selector = service.spec.as_ref().is_none_or(|spec| spec.selector.is_none());
    let pod = pods
        .iter()
        .find(|pod| has_no_selector || selects(&service, &pod["metadata"]["labels"]))
        .ok_or_else(|| invalid_service(format!("`{name}` selects none of the pods of `workload`")))?;
    let mut ports = service.spec.iter().flat_map(|spec| spec.ports.iter().flatten());
    let found = ports
        .find(|one| pod_port(one, pod) == Some(port))
        .ok_or_else(|| invalid_service(format!("`{name}` does not lead to port {port}")))?;

    let address = SocketAddr::new(cluster_ip(&service)?, found.port as u16);
    Ok((
        address,
        Entry {
            service,
            // Later checks also read the Service with `get`.
            was_found_by_list: false,
            node_address: None,
        },
    ))
}

/// The address at which agents on the cluster reach a Service.
fn cluster_ip(service: &Service) -> Result<IpAddr, TrialError> {
    let (name, spec) = (service.name_any(), service.spec.as_ref());
    if spec.is_some_and(|spec| spec.internal_traffic_policy.as_deref() == Some("Local")) {
        return Err(TrialError::input(
            format!(
                "Service `{name}` has `internalTrafficPolicy: Local`, so an agent would reach only the pods on its own node"
            ),
            "name another Service with `service` in [target], or leave out --in-cluster",
        ));
    }
    let address = spec.and_then(|spec| spec.cluster_ip.as_ref()?.parse().ok());
    address.ok_or_else(|| {
        TrialError::input(
            format!("Service `{name}` is headless"),
            "name one with a cluster IP: `service` in [target]",
        )
    })
}

/// The port of the pods to which a port of a Service leads.
fn pod_port(port: &ServicePort, template: &Value) -> Option<u16> {
    let number = match &port.target_port {
        None => port.port.into(),
        Some(IntOrString::Int(number)) => (*number).into(),
        Some(IntOrString::String(name)) => {
            let containers = template["spec"]["containers"].as_array()?.iter();
            let mut ports = containers.filter_map(|one| one["ports"].as_array()).flatten();
            ports.find(|one| one["name"] == *name)?["containerPort"].as_i64()?
        }
    };
    u16::try_from(number).ok()
}

fn address_not_found(why: &str) -> TrialError {
    TrialError::Input {
        what: format!("the address of the workload was not found: {why}"),
        help: "give its address: `url = \"http://...\"` in [target]".to_owned(),
    }
}

fn url(secure: bool, host: String, port: i32) -> Url {
    Url {
        scheme: None,
        secure,
        host,
        port: port as u16,
        path: "/".to_owned(),
    }
}

/// Whether a Service selects pods with these labels.
fn selects(service: &Service, labels: &Value) -> bool {
    let selector = service.spec.as_ref().and_then(|spec| spec.selector.as_ref());
    selector.is_some_and(|selector| {
        !selector.is_empty()
            && selector
                .iter()
                .all(|(key, value)| labels[key].as_str() == Some(value))
    })
}

fn is_exposed(service: &&Service) -> bool {
    let kind = service.spec.as_ref().and_then(|spec| spec.type_.as_deref());
    matches!(kind, Some("NodePort" | "LoadBalancer"))
}

/// Chooses among the Services that select the pods: the one that the experiment names, else the only one, else the only one
/// that is exposed outside the cluster.
fn choose_service<'a>(selecting: Vec<&'a Service>, workload: &Workload) -> Result<&'a Service, TrialError> {
    let object = &workload.object;
    let names = |services: &[&Service]| {
        services
            .iter()
            .map(|service| service.name_any())
            .collect::<Vec<_>>()
            .join(", ")
    };
    if let Some(wanted) = &workload.service {
        let found = selecting.iter().find(|service| service.name_any() == *wanted);
        return found.copied().ok_or_else(|| TrialError::Input {
            what: format!("no Service `{wanted}` selects the pods of {object}"),
            help: match &selecting[..] {
                [] => "none does: leave `service` out and name a `url`".to_owned(),
                others => format!("these do: {}", names(others)),
            },
        });
    }
    let exposed: Vec<&Service> = selecting.iter().copied().filter(is_exposed).collect();
    match (&selecting[..], &exposed[..]) {
        ([only], _) | (_, [only]) => Ok(only),
        ([], _) => Err(TrialError::Input {
            what: format!("no Service selects the pods of {object}"),
            help: "create one, or give its address: `url = \"http://...\"` in [target]".to_owned(),
        }),
        (several, _) => Err(TrialError::Input {
            what: format!("several Services select the pods of {object}: {}", names(several)),
            help: format!(
                "choose one: `service = \"{}\"` in [target]",
                several[0].name_any()
            ),
        }),
    }
}

/// The port that the file names, or the only one.
fn choose_port<'a>(service: &'a Service, workload: &Workload) -> Result<&'a ServicePort, TrialError> {
    let ports = service
        .spec
        .as_ref()
        .and_then(|spec| spec.ports.as_deref())
        .unwrap_or_default();
    let name_or_number = |port: &ServicePort| port.name.clone().unwrap_or_else(|| port.port.to_string());
    let names: Vec<String> = ports.iter().map(name_or_number).collect();
    let found = match &workload.port {
        Some(wanted) => ports
            .iter()
            .find(|port| port.name.as_ref() == Some(wanted) || port.port.to_string() == *wanted),
        None if ports.len() == 1 => ports.first(),
        None => None,
    };
    found.ok_or_else(|| TrialError::Input {
        what: match &workload.port {
            Some(wanted) => format!("Service `{}` has no port `{wanted}`", service.name_any()),
            None => format!("Service `{}` has {} ports", service.name_any(), ports.len()),
        },
        help: format!("choose one with `port` in [target]: {}", names.join(", ")),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn service(name: &str, kind: &str, app: &str) -> Service {
        let object = json!({
            "metadata": { "name": name },
            "spec": { "type": kind, "selector": { "app": app }, "ports": [{ "name": "http", "port": 80 }, { "name": "admin", "port": 81 }] },
        });
        serde_json::from_value(object).unwrap()
    }

    fn workload(service: Option<&str>, port: Option<&str>) -> Workload {
        Workload {
            service: service.map(str::to_owned),
            port: port.map(str::to_owned),
            ..Workload::new(tally_config::WorkloadName::parse("shop/deployment/a").unwrap())
        }
    }

    /// A Service is taken if it is named or cannot be mistaken for another; else all are listed.
    #[test]
    fn a_service_is_never_guessed() {
        let (inner, outer, other) = (
            service("inner", "ClusterIP", "a"),
            service("outer", "NodePort", "a"),
            service("more", "NodePort", "a"),
        );
        let chosen = |all: &[&Service], named| {
            choose_service(all.to_vec(), &workload(named, None)).map(|one| one.name_any())
        };
        assert!(matches!(chosen(&[&inner], None), Ok(name) if name == "inner"));
        assert!(matches!(chosen(&[&inner, &outer], None), Ok(name) if name == "outer"));
        assert!(matches!(chosen(&[&inner, &outer], Some("inner")), Ok(name) if name == "inner"));
        for (all, named, expected) in [
            (&[][..], None, "no Service"),
            (&[&outer, &other], None, "outer, more"),
            (&[&outer], Some("x"), "`x`"),
        ] {
            let error = chosen(all, named).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }

    /// A Service selects pods that have all of its labels; one without a selector selects none.
    #[test]
    fn a_service_selects_pods_with_all_its_labels() {
        let labels = json!({ "app": "a", "tier": "x" });
        assert!(selects(&service("s", "NodePort", "a"), &labels));
        assert!(!selects(&service("s", "NodePort", "b"), &labels));
        assert!(!selects(&Service::default(), &labels));
    }

    #[test]
    fn agents_need_a_cluster_ip_that_reaches_all_pods() {
        let of = |spec: Value| cluster_ip(&serde_json::from_value(json!({ "spec": spec })).unwrap());
        assert!(of(json!({ "clusterIP": "192.0.2.1", "internalTrafficPolicy": "Cluster" })).is_ok());
        for (spec, cause) in [
            (
                json!({ "clusterIP": "192.0.2.1", "internalTrafficPolicy": "Local" }),
                "internalTrafficPolicy",
            ),
            (json!({ "clusterIP": "None" }), "headless"),
        ] {
            assert!(of(spec).unwrap_err().to_string().contains(cause));
        }
    }

    /// Of several ports one must be named, by name or number.
    #[test]
    fn a_port_is_never_guessed() {
        let service = service("s", "NodePort", "a");
        let number = |named| {
            choose_port(&service, &workload(None, named))
                .map(|port| port.port)
                .ok()
        };
        assert_eq!(number(Some("admin")), Some(81));
        assert_eq!(number(Some("80")), Some(80));
        assert_eq!(number(Some("x")), None);
        assert_eq!(number(None), None);
    }
}
