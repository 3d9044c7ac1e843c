//! Decides which ports of a Compose file a trial publishes on the host.
//!
//! Tally reaches containers without published ports, and the user's own stack may need the same numbers, so most are
//! removed. But a client that still dialled a removed port would reach the user's stack. A port therefore stays if a
//! client that Tally cannot redirect may dial it, and the trial is refused if one of the user's containers holds that
//! port. Tally cannot know of clients outside the experiment, so a notice names the key that keeps the removed ports.
//!
//! For example, with `8080:80` and a `url` at `localhost:8080`, port 80 is published on a free port, and the load goes
//! there.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, UdpSocket};

use serde_json::{Value, json};
use tally_config::{Experiment, Service, Url};
use tally_core::Primitive;
use tally_trial::TrialError;

use super::file::{ComposeFile, reaches_host};
use crate::container::{is_running, name_of};
use crate::json::{entries, items, remove, text};

/// What may reach the services through a port of this machine.
#[derive(Default)]
pub(super) struct Clients {
    /// Where the load goes, if the experiment says so.
    url: Option<Url>,
    /// The rest of the experiment's service, its faults, and the values of the variables that they use.
    settings: Value,
    /// Whether a driver or the command of a fault runs on this machine. Tally cannot see what it dials.
    runs_host_programs: bool,
    /// `shared` of `[safety]`.
    shared: Vec<String>,
}

impl Clients {
    pub(super) fn of(experiment: &Experiment, service: &Service) -> Self {
        // The load can be redirected, so its URLs are taken out before the rest is searched for ports.
        let mut rest = service.clone();
        let requested_url = rest.url.take();
        let url = rest.connection.connect_to.take().or(requested_url);
        let settings = json!([rest, experiment.faults]);
        let settings_text = settings.to_string();
        // A port may also be in the value of a variable that a template reads as `env.NAME`.
        let variables: Vec<String> = settings_text
            .split(|c: char| !c.is_ascii_alphanumeric() && !"._".contains(c))
            .filter_map(|word| std::env::var(word.strip_prefix("env.")?).ok())
            .collect();

        let mut faults = experiment.faults.iter();
        let has_commands = faults.any(|fault| matches!(fault.kind.primitive(), Some(Primitive::Command(_))));
        Self {
            url,
            settings: json!([settings, variables]),
            runs_host_programs: has_commands || service.client.driver.is_some(),
            shared: rest.compose.map_or_default(|compose| compose.shared),
        }
    }

    /// Whether the load goes to this port over the loopback, so that Tally can send it to another one instead.
    fn sends_load_to(&self, port: &Value) -> bool {
        let Some(url) = &self.url else { return false };
        let bind_address = &port["host_ip"];
        let is_loopback = |host: &str| host.parse().is_ok_and(|address: IpAddr| address.is_loopback());
        let is_reached = if url.host.eq_ignore_ascii_case("localhost") {
            is_wildcard_address(bind_address) || matches!(text(bind_address), "127.0.0.1" | "::1")
        } else {
            is_loopback(&url.host) && (is_wildcard_address(bind_address) || *bind_address == url.host)
        };
        is_reached && published_number(port) == Some(url.port) && port["protocol"] != "udp"
    }

    /// Why a port of `file` must keep its number, if it must.
    fn reason_to_keep(&self, port: &Value, file: &ComposeFile) -> Option<String> {
        if published_number(port).is_some_and(|number| names_port(&self.settings, number)) {
            return Some("the experiment names it outside `url`".to_owned());
        }
        if let Some(url) = &self.url {
            let ports = || {
                file.entries_of("services")
                    .flat_map(|(_, service)| items(&service["ports"]))
            };
            let is_url_port = |port: &Value| published_number(port) == Some(url.port);
            // A URL with none of the ports may be that of a proxy, which forwards to any of them.
            let may_lead_here = is_url_port(port) || !ports().any(is_url_port);
            if may_lead_here && !ports().any(|port| self.sends_load_to(port)) {
                return Some("`url` may lead to it".to_owned());
            }
        }
        let mut services = file.entries_of("services");
        let (name, _) = services.find(|(_, service)| reaches_host(service) || names_host_address(service))?;
        Some(format!("`{name}` reaches this machine and may dial it"))
    }
}

/// What became of a file's ports.
#[derive(Debug, Default)]
pub(super) struct Released {
    /// Whether the load must go to the trial's own port instead of that of `url`.
    pub(super) is_load_moved: bool,
    /// What the user should know.
    pub(super) notices: Vec<String>,
}

/// Removes the published ports that nothing needs, and replaces that of the load by `load_port`.
///
/// `containers` are those that exist, stopped ones included.
pub(super) fn release(
    file: &mut ComposeFile,
    clients: &Clients,
    containers: &[Value],
    load_port: u16,
) -> Result<Released, TrialError> {
    let original = ComposeFile(file.0.clone());
    let mut released = Released::default();
    let mut conflicts = Vec::new();
    let mut withheld = BTreeSet::new();
    for (name, service) in original.entries_of("services") {
        let mut kept = Vec::new();
        for port in items(&service["ports"]) {
            let entry = shared_entry(port);
            let holders = containers.iter().filter(|container| holds_port(container, port));
            // A running holder takes precedence over a stopped one.
            let holder = holders.max_by_key(|container| is_running(container));
            let stopped_holder = holder.filter(|container| !is_running(container));
            let is_shared = clients.shared.contains(&entry);

            let reason = if is_shared {
                Some("`shared` of [safety] names it".to_owned())
            } else {
                clients.reason_to_keep(port, &original)
            };
            // A port stays published if something is known to need it. It also stays if a driver or a command might dial it,
            // unless a stopped container of the user's holds it.
            let is_kept_for_programs = clients.runs_host_programs && stopped_holder.is_none();
            // A port whose number Docker chooses is in nobody's way.
            let has_any_number = matches!(text(&port["published"]), "" | "0");
            if reason.is_some() || is_kept_for_programs || has_any_number {
                kept.push(port.clone());
                // `shared` lends the trial the port of a stopped container, but not that of a running one.
                if let Some(holder) = holder
                    && (is_running(holder) || !is_shared)
                {
                    conflicts.push(Conflict {
                        service: name,
                        entry,
                        holder,
                        reason,
                        is_shared,
                    });
                }
                continue;
            }

            // The port's holder is stopped, so a program that dials the port anyway is refused and harms nothing.
            if clients.runs_host_programs
                && let Some(holder) = stopped_holder
            {
                released.notices.push(format!(
                    "{entry} is left to the stopped container `{}`; if a driver or a command dials it by number, add \"{entry}\" to `shared` of [safety]",
                    name_of(holder)
                ));
            } else if !holder.is_some_and(is_running) {
                withheld.insert(entry.clone());
            }
            if clients.sends_load_to(port) && !released.is_load_moved {
                released.is_load_moved = true;
                released.notices.push(format!(
                    "the load goes to the trial's `{name}`, on a free port instead of {entry}"
                ));
                kept.push(json!({ "host_ip": "127.0.0.1", "published": load_port.to_string(), "target": port["target"] }));
            }
        }

        let trial_service = &mut file.0["services"][name];
        remove(trial_service, "ports");
        if !kept.is_empty() {
            trial_service["ports"] = kept.into();
        }
    }
    if !withheld.is_empty() {
        released.notices.push(format!(
            "the trial leaves the file's ports free for your own stack; to publish them, write `shared = {}` in [safety]",
            json!(withheld)
        ));
    }
    refusal(&conflicts).map_or(Ok(released), Err)
}

/// A port that the trial must keep, and that a container of the user's has.
struct Conflict<'a> {
    service: &'a str,
    /// The port as `shared` of `[safety]` would name it, such as `port 8080`.
    entry: String,
    holder: &'a Value,
    /// Why the port must be kept. None if it is kept only because a driver or a command might dial it; then stopping the holder
    /// resolves the conflict.
    reason: Option<String>,
    is_shared: bool,
}

/// Describes the first conflict, with a remedy for all of them.
fn refusal(conflicts: &[Conflict<'_>]) -> Option<TrialError> {
    let Conflict {
        service,
        entry,
        holder,
        reason,
        ..
    } = conflicts.first()?;
    let what = format!(
        "`{service}` cannot start beside the {} container `{}`, which has its {entry}: {}",
        if is_running(holder) { "running" } else { "stopped" },
        name_of(holder),
        reason.as_deref().unwrap_or("a driver or a command may dial it")
    );

    let mut containers_to_stop = BTreeSet::new();
    let mut ports_to_share = BTreeSet::new();
    for conflict in conflicts {
        if is_running(conflict.holder) {
            containers_to_stop.insert(name_of(conflict.holder));
        }
        if conflict.reason.is_some() && !conflict.is_shared {
            ports_to_share.insert(&conflict.entry);
        }
    }
    let mut steps = Vec::new();
    if !containers_to_stop.is_empty() {
        steps.push(format!(
            "run `docker stop {}`",
            Vec::from_iter(containers_to_stop).join(" ")
        ));
    }
    if !ports_to_share.is_empty() {
        steps.push(format!(
            "lend the trial what it needs with `shared = {}` in [safety]",
            json!(ports_to_share)
        ));
    }
    let help = format!(
        "{}; or test your running stack itself with `project` in [target]",
        steps.join(", and ")
    );
    Some(TrialError::input(what, help))
}

/// How `shared` of `[safety]` names a published port.
pub(super) fn shared_entry(port: &Value) -> String {
    format!("port {}", text(&port["published"]))
}

/// The number under which `port` is published on this machine; none if Docker chooses it.
fn published_number(port: &Value) -> Option<u16> {
    text(&port["published"])
        .parse()
        .ok()
        .filter(|number| *number != 0)
}

fn is_wildcard_address(address: &Value) -> bool {
    matches!(text(address), "" | "0.0.0.0" | "::")
}

/// Whether a container has `port`, or gets it at its next start.
fn holds_port(container: &Value, port: &Value) -> bool {
    let mut bindings = entries(&container["NetworkSettings"]["Ports"])
        .chain(entries(&container["HostConfig"]["PortBindings"]))
        .filter(|(container_port, _)| container_port.ends_with(text(&port["protocol"])))
        .flat_map(|(_, bindings)| items(bindings))
        .filter(|binding| binding["HostPort"] == port["published"]);
    published_number(port).is_some()
        && bindings.any(|binding| {
            binding["HostIp"] == port["host_ip"]
                || is_wildcard_address(&binding["HostIp"])
                || is_wildcard_address(&port["host_ip"])
        })
}

/// Whether `settings` have a URL or an address with this port.
fn names_port(settings: &Value, port: u16) -> bool {
    if let Some(text) = settings.as_str() {
        let after_colons = text.split(':').skip(1);
        return after_colons
            .filter_map(|rest| rest.split(|c: char| !c.is_ascii_digit()).next())
            .any(|digits| digits.parse::<u16>() == Ok(port));
    }
    let is_url = settings["host"].is_string() && settings["port"] == port;
    let mut parts = items(settings).chain(entries(settings).map(|(_, field)| field));
    is_url || parts.any(|part| names_port(part, port))
}

/// Whether a service is given an address of this machine, such as that of Docker's bridge.
fn names_host_address(service: &Value) -> bool {
    let settings = json!([
        service["environment"],
        service["entrypoint"],
        service["command"],
        service["extra_hosts"]
    ])
    .to_string();
    let words = settings.split(|c: char| !c.is_ascii_digit() && c != '.');
    words
        .filter_map(|word| word.parse::<Ipv4Addr>().ok())
        .filter(|address| {
            !(address.is_loopback()
                || address.is_unspecified()
                || address.is_multicast()
                || address.is_broadcast())
        })
        // Only an address of this machine can be bound.
        .any(|address| UdpSocket::bind((address, 0)).is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    const ABSENT: Option<bool> = None;
    const STOPPED: Option<bool> = Some(false);
    const RUNNING: Option<bool> = Some(true);

    /// The ports that a trial publishes, of which 1 is its own. The user's `stack` has 8080, and 5432 only for UDP.
    fn published(worker: &Value, clients: &Clients, stack: Option<bool>) -> Result<String, String> {
        let ports = ["8080", "5432"].map(|number| json!({ "published": number, "protocol": "tcp" }));
        let mut file = ComposeFile(json!({ "services": { "app": { "ports": ports }, "worker": worker } }));
        let bindings = json!({ "80/tcp": [{ "HostPort": "8080" }], "53/udp": [{ "HostPort": "5432" }] });
        let container = stack.map(|is_running| {
            json!({ "Name": "/shop", "State": { "Running": is_running }, "HostConfig": { "PortBindings": bindings } })
        });
        release(&mut file, clients, container.as_slice(), 1).map_err(|error| error.to_string())?;
        let ports = items(&file.0["services"]["app"]["ports"]).map(|port| text(&port["published"]));
        Ok(ports.collect::<Vec<_>>().join(" "))
    }

    fn with_url(url: &str) -> Clients {
        Clients {
            url: Url::parse(url).ok(),
            ..Clients::default()
        }
    }

    #[test]
    fn the_load_needs_no_port_of_the_user() {
        for stack in [ABSENT, STOPPED, RUNNING] {
            assert_eq!(published(&json!({}), &Clients::default(), stack).unwrap(), "");
            for url in [
                "http://localhost:8080",
                "https://127.0.0.1:8080",
                "http://[::1]:8080",
            ] {
                assert_eq!(published(&json!({}), &with_url(url), stack).unwrap(), "1");
            }
        }
    }

    #[test]
    fn a_driver_neither_takes_a_port_of_the_user_nor_finds_their_stack_there() {
        let clients = Clients {
            runs_host_programs: true,
            ..with_url("http://localhost:8080")
        };
        let beside = |stack| published(&json!({}), &clients, stack);
        assert_eq!(beside(ABSENT).unwrap(), "8080 5432");
        assert_eq!(beside(STOPPED).unwrap(), "1 5432");
        let refusal = beside(RUNNING).unwrap_err();
        assert!(
            refusal.contains("docker stop shop") && !refusal.contains("shared"),
            "{refusal}"
        );
    }

    #[test]
    fn a_port_that_must_keep_its_number_is_taken_from_a_stopped_stack_only_by_the_users_word() {
        let with_step = Clients {
            settings: json!(["GET http://localhost:8080/"]),
            ..Clients::default()
        };
        for (worker, mut clients, expected) in [
            (json!({}), with_step, "8080"),
            (json!({}), with_url("http://shop.test:8080"), "8080"),
            (json!({}), with_url("https://localhost"), "8080 5432"),
            (json!({ "network_mode": "host" }), Clients::default(), "8080 5432"),
        ] {
            assert_eq!(published(&worker, &clients, ABSENT).unwrap(), expected);
            for stack in [STOPPED, RUNNING] {
                let refusal = published(&worker, &clients, stack).unwrap_err();
                assert!(refusal.contains(r#"shared = ["port 8080"]"#), "{refusal}");
            }

            clients.shared.push("port 8080".to_owned());
            assert_eq!(published(&worker, &clients, STOPPED).unwrap(), expected);
            assert!(
                published(&worker, &clients, RUNNING)
                    .unwrap_err()
                    .contains("docker stop shop")
            );
        }
    }

    #[test]
    fn a_trial_that_withholds_ports_names_the_setting_that_publishes_them() {
        let ports = json!([{ "published": "8080" }, { "published": "9000-9005" }, { "target": 53 }]);
        let with_shared = |shared: &[&str]| {
            let mut file = ComposeFile(json!({ "services": { "app": { "ports": ports } } }));
            let clients = Clients {
                shared: shared.iter().map(ToString::to_string).collect(),
                ..Clients::default()
            };
            let notices = release(&mut file, &clients, &[], 1).unwrap().notices;
            (file.0["services"]["app"]["ports"].take(), notices.concat())
        };
        let setting = ["port 8080", "port 9000-9005"];
        let (kept, notice) = with_shared(&[]);
        assert_eq!(kept, json!([{ "target": 53 }]));
        assert!(
            notice.contains(&format!("shared = {}", json!(setting))),
            "{notice}"
        );
        assert_eq!(with_shared(&setting), (ports.clone(), String::new()));
    }
}
