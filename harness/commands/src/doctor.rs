//! `tally doctor`: what works on this machine, what is missing, and how to get it.

mod engine;

use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::Command;

use clap::Args;
use serde::Serialize;

use crate::global::Global;
use engine::Engine;
use tally_config::{Environment, Format, TargetKind};
use tally_core::{Capability, KindInfo};
use tally_output::{CommandError, Exit, Output};

/// The flags of `tally doctor`.
#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("cluster").multiple(true))]
pub struct Doctor {
    /// An experiment with a workload on Kubernetes: check that you have the permissions it needs.
    #[arg(value_name = "EXPERIMENT", group = "cluster")]
    pub(crate) file: Option<PathBuf>,
    /// Check your permissions on a cluster, for testing any Deployment of a namespace.
    #[arg(long, value_parser = ["kube"], group = "cluster")]
    pub(crate) target: Option<String>,
    /// A context of the kubeconfig [default: the current one].
    #[arg(long, value_name = "NAME", requires = "target", conflicts_with = "file")]
    pub(crate) context: Option<String>,
    /// The namespace [default: that of the context].
    #[arg(
        short,
        long,
        value_name = "NAME",
        requires = "target",
        conflicts_with = "file"
    )]
    pub(crate) namespace: Option<String>,
    /// Also check the permissions that `tally run --in-cluster` needs.
    #[arg(long, requires = "cluster")]
    pub(crate) in_cluster: bool,
}

/// The result of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum State {
    /// It works.
    Ok,
    /// Tally works without it, with limitations.
    Limited,
    /// Local runs do not work without it.
    Missing,
}

/// One check of this machine.
#[derive(Debug, Serialize)]
pub struct Finding {
    /// What was checked.
    pub check: &'static str,
    /// Whether it works.
    pub state: State,
    /// What was found.
    pub found: String,
    /// What depends on it.
    pub needed_for: &'static str,
    /// The remedy, if it does not work.
    pub fix: &'static str,
}

const MIN_FREE_BYTES: u64 = 1 << 30;

// The names of the checks that faults depend on.
const KUBERNETES: &str = "Kubernetes";
const FUSE: &str = "FUSE";
const SECCOMP: &str = "seccomp filter";
const PROCESS_TABLE: &str = "process table";
const LOOPBACK: &str = "loopback";
const DOCKER: &str = "Docker";
const COMPOSE: &str = "Docker Compose";

/// The first failed check among those that `target` requires for a capability. `works` tells whether a named check passed.
fn failed_prerequisite(
    target: &TargetKind,
    needs: Capability,
    works: &dyn Fn(&str) -> bool,
) -> Option<&'static str> {
    let checks: &[&str] = match (target.environment, needs) {
        (_, Capability::Disk) => &[FUSE, PROCESS_TABLE, LOOPBACK],
        (Environment::Kubernetes, _) => &[KUBERNETES, PROCESS_TABLE],
        (Environment::Docker, _) if target.has(tally_config::Feature::PeerLinks) => {
            &[DOCKER, COMPOSE, PROCESS_TABLE, LOOPBACK]
        }
        (Environment::Docker, _) => &[DOCKER, PROCESS_TABLE, LOOPBACK],
        (Environment::Host | Environment::Unknown, _) => &[PROCESS_TABLE, LOOPBACK],
    };
    checks.iter().copied().find(|check| !works(check))
}

/// Every kind of fault, with the targets on which it works here; if there is none, with a check that did not succeed.
fn fault_availability(
    format: &Format,
    works: &dyn Fn(&str) -> bool,
) -> Vec<(&'static str, Result<String, &'static str>)> {
    let availability = |kind: KindInfo| {
        let offers = |target: &TargetKind| target.capabilities.contains(&kind.needs);
        let usable_targets = TargetKind::keys_where(|target| {
            offers(target) && failed_prerequisite(target, kind.needs, works).is_none()
        });
        // No built-in target offers a plug-in's kind of fault; it has the prerequisites of local programs.
        let first_offering_target = TargetKind::ALL
            .iter()
            .find(|target| offers(target))
            .unwrap_or(&TargetKind::PROGRAMS);
        match failed_prerequisite(first_offering_target, kind.needs, works) {
            Some(check) if usable_targets.is_empty() => (kind.name, Err(check)),
            _ => (kind.name, Ok(usable_targets)),
        }
    };
    format.fault_kinds().map(availability).collect()
}

fn check_compose() -> Finding {
    let version = tally_container_target::compose_version();
    Finding {
        check: COMPOSE,
        state: if version.is_some() {
            State::Ok
        } else {
            State::Limited
        },
        found: version.unwrap_or("not installed").to_owned(),
        needed_for: "`compose` in [target]",
        fix: "install version 2 or newer; see docs.docker.com/compose/install",
    }
}

/// Names the projects that dead runs have left in Docker, if there are any.
fn check_left_over_trials() -> Option<Finding> {
    let leftovers = tally_container_target::find_leftovers()
        .ok()
        .filter(|found| !found.is_empty())?;
    let names: Vec<_> = leftovers.into_iter().map(|leftover| leftover.project).collect();
    Some(Finding {
        check: "left-over trials",
        state: State::Limited,
        found: names.join(", "),
        needed_for: "Docker's memory and disk",
        fix: "tally down removes those whose run has ended",
    })
}

fn check_docker(works: bool) -> Finding {
    Finding {
        check: DOCKER,
        state: if works { State::Ok } else { State::Limited },
        found: if works { "running" } else { "not running" }.to_owned(),
        needed_for: "services in containers",
        fix: "make `docker info` work for this user; see docs.docker.com. Podman is not supported",
    }
}

/// Checks this machine, or the permissions on a cluster, and reports what is missing. `extra` makes a plug-in's checks.
///
/// # Errors
/// If the experiment cannot be read, or its cluster cannot be asked.
pub fn run(
    args: &Doctor,
    extra: &dyn Fn() -> Vec<Finding>,
    global: &Global,
    output: &Output,
) -> Result<Exit, CommandError> {
    if let Some(file) = &args.file {
        return crate::workload::check_permissions(file, args.in_cluster, output);
    }
    if args.target.is_some() {
        let (context, namespace) = (args.context.as_deref(), args.namespace.as_deref());
        return crate::workload::check_permissions_in_namespace(context, namespace, args.in_cluster, output);
    }

    let engine = Engine::detect();
    let mut findings = vec![
        check_cpus(),
        check_load_average(),
        check_open_file_limit(),
        check_loopback(),
        check_listen_backlog(),
        check_process_table(),
        check_realtime_scheduling(),
        check_free_disk(&global.runs_dir),
        check_fuse(),
        check_network_namespaces(),
        check_docker(engine.is_some()),
        check_compose(),
        check_cluster_tools(engine.is_some()),
    ];
    if findings
        .iter()
        .any(|finding| finding.check == FUSE && finding.state == State::Ok)
    {
        findings.push(check_seccomp_filter());
    }
    if engine.is_some() {
        findings.extend(check_left_over_trials());
    }
    findings.extend(engine.and_then(Engine::limitation));
    findings.extend(check_credential_plugin());
    findings.extend(check_amazon_eks());
    findings.extend(extra());

    for finding in &findings {
        let mark = match finding.state {
            State::Ok => "ok      ",
            State::Limited => "limited ",
            State::Missing => "MISSING ",
        };
        output.line(&format!(
            "{mark}{:<22}{:<33} {}",
            finding.check, finding.found, finding.needed_for
        ));
        if finding.state != State::Ok {
            output.line(&format!("        fix: {}", finding.fix));
        }
    }
    let works = |check: &str| {
        findings
            .iter()
            .any(|finding| finding.check == check && finding.state == State::Ok)
    };
    for (kind, availability) in fault_availability(&tally_runner::registry().format, &works) {
        let (mark, detail) = match availability {
            Ok(_) if kind == "power-loss" && !works(SECCOMP) => (
                "limited ",
                format!("needs the {SECCOMP} to fail a run, see above"),
            ),
            Ok(targets) if targets.is_empty() => ("ok      ", targets),
            Ok(targets) => ("ok      ", format!("with {targets}")),
            Err(check) => ("limited ", format!("needs {check}, see above")),
        };
        output.line(format!("{mark}fault {kind:<16}{detail}").trim_end());
    }
    output.document(&findings);
    if findings.iter().any(|finding| finding.state == State::Missing) {
        Ok(Exit::Environment)
    } else {
        output.note("next: tally demo");
        Ok(Exit::Pass)
    }
}

fn check_cpus() -> Finding {
    let count = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    Finding {
        check: "CPUs",
        state: if count >= 2 { State::Ok } else { State::Limited },
        found: count.to_string(),
        needed_for: "load and service at the same time",
        fix: "use a machine with two; on one, only `delay` work gives meaningful scaling",
    }
}

fn check_load_average() -> Finding {
    let count = std::thread::available_parallelism().map_or(1, std::num::NonZero::get) as f64;
    let load = tally_history::load_average().map_or(0.0, |load| load[0]);
    Finding {
        check: "load average",
        state: if load <= count * 0.5 {
            State::Ok
        } else {
            State::Limited
        },
        found: format!("{load:.2}"),
        needed_for: "undisturbed latencies",
        fix: "close other programs; runs on a busy machine may come out inconclusive",
    }
}

fn check_open_file_limit() -> Finding {
    let limit = rustix::process::getrlimit(rustix::process::Resource::Nofile).current;
    Finding {
        check: "open files",
        state: if limit.is_none_or(|limit| limit >= 4_096) {
            State::Ok
        } else {
            State::Limited
        },
        found: limit.map_or("unlimited".to_owned(), |limit| limit.to_string()),
        needed_for: "thousands of connections",
        fix: "ulimit -n 16384",
    }
}

fn check_loopback() -> Finding {
    let bound = TcpListener::bind("127.0.0.1:0").and_then(|listener| listener.local_addr());
    Finding {
        check: LOOPBACK,
        state: if bound.is_ok() { State::Ok } else { State::Missing },
        found: bound.map_or_else(|error| error.to_string(), |_| "ports can be bound".to_owned()),
        needed_for: "everything local",
        fix: "allow this user to bind ports on 127.0.0.1",
    }
}

/// The most connections that may wait for a server to accept them. Linux allows 4,096 since 5.4, and 128 before.
fn check_listen_backlog() -> Finding {
    let allowed = std::fs::read_to_string("/proc/sys/net/core/somaxconn").unwrap_or_default();
    let allowed = allowed.trim();
    Finding {
        check: "listen backlog",
        state: if allowed.parse::<u32>().is_ok_and(|allowed| allowed >= 1_024) {
            State::Ok
        } else {
            State::Limited
        },
        found: if allowed.is_empty() { "unknown" } else { allowed }.to_owned(),
        needed_for: "bursts, and servers that pause",
        fix: "sysctl -w net.core.somaxconn=4096",
    }
}

fn check_process_table() -> Finding {
    let is_readable = std::fs::read_to_string("/proc/self/status").is_ok();
    Finding {
        check: PROCESS_TABLE,
        state: if is_readable { State::Ok } else { State::Missing },
        found: if is_readable {
            "/proc is readable"
        } else {
            "/proc is not readable"
        }
        .to_owned(),
        needed_for: "confirming faults, memory",
        fix: "mount /proc; the local world needs Linux",
    }
}

fn check_realtime_scheduling() -> Finding {
    let allowed = tally_clients::realtime_allowed();
    Finding {
        check: "real-time scheduling",
        state: if allowed { State::Ok } else { State::Limited },
        found: if allowed { "permitted" } else { "not permitted" }.to_owned(),
        needed_for: "send lag below 0.1 ms on a busy machine",
        // Not a file capability: the loader would then drop `LD_LIBRARY_PATH` and `TMPDIR`, also for the programs that Tally
        // starts (ld.so(8), "Secure-execution mode").
        fix: "allow it in this shell: sudo prlimit --rtprio=10 --pid $$; in Docker: --ulimit rtprio=10",
    }
}

fn check_free_disk(runs: &Path) -> Finding {
    // The folder is created by the first run, on the disk of its nearest existing ancestor.
    let place = runs
        .ancestors()
        .find(|place| place.exists())
        .unwrap_or(Path::new("."));
    let free_bytes = rustix::fs::statvfs(place).map_or(0, |stat| stat.f_bavail * stat.f_frsize);
    let is_writable = place.is_dir() && rustix::fs::access(place, rustix::fs::Access::WRITE_OK).is_ok();
    Finding {
        check: "free disk",
        state: if is_writable && free_bytes > MIN_FREE_BYTES {
            State::Ok
        } else {
            State::Limited
        },
        found: if is_writable {
            format!("{} MiB", free_bytes >> 20)
        } else {
            format!("cannot write in {}", place.display())
        },
        needed_for: "run directories",
        fix: "remove old runs, or use --runs-dir on another disk",
    }
}

fn check_network_namespaces() -> Finding {
    let (state, found) = match tally_network::check() {
        Ok(()) => (State::Ok, "used for links between nodes".to_owned()),
        Err(error) => (State::Limited, format!("only the proxy: {error}")),
    };
    Finding {
        check: "network namespaces",
        state,
        found,
        needed_for: "network faults within a cluster, and on fixed ports",
        fix: tally_network::NAMESPACES_NEED,
    }
}

fn check_fuse() -> Finding {
    let mounted = tally_disk::probe();
    Finding {
        check: FUSE,
        state: if mounted.is_ok() {
            State::Ok
        } else {
            State::Limited
        },
        found: mounted.map_or_else(|error| error.to_string(), |()| "a disk can be mounted".to_owned()),
        needed_for: "disk faults and power-loss of your own programs",
        fix: tally_disk::NEEDS,
    }
}

fn check_seccomp_filter() -> Finding {
    let (state, found) = match tally_disk::probe_filter() {
        Ok(()) => (State::Ok, "sync and syncfs are seen".to_owned()),
        Err(error) => (State::Limited, format!("refused: {error}")),
    };
    Finding {
        check: SECCOMP,
        state,
        found,
        needed_for: "blaming a program for what a power loss took",
        fix: "run Tally on Linux 5.5 or later, outside any sandbox that denies or uses seccomp notifications",
    }
}

/// The programs that `--target kind` needs, and whether they are installed. Other targets do not need them.
fn check_cluster_tools(docker_works: bool) -> Finding {
    let needs = [
        ("docker", is_on_path("docker")),
        ("a running Docker daemon", docker_works),
        ("kind", is_on_path("kind")),
        ("kubectl of 1.27 or newer", kubectl_is_supported()),
    ];
    let absent = needs.into_iter().filter(|(_, is_there)| !is_there);
    let absent: Vec<&str> = absent.map(|(name, _)| name).collect();
    let (state, found) = judge_cluster(&absent);
    Finding {
        check: KUBERNETES,
        state,
        found,
        needed_for: "--target kind and kube",
        fix: "as root on Debian 12: tally init --deploy DIR && DIR/kind/cluster.sh up; elsewhere see docs.docker.com, kind.sigs.k8s.io and kubernetes.io/docs/tasks/tools",
    }
}

fn judge_cluster(absent: &[&str]) -> (State, String) {
    if absent.is_empty() {
        (State::Ok, "docker, kind, kubectl".to_owned())
    } else {
        (State::Limited, format!("missing: {}", absent.join(", ")))
    }
}

fn is_on_path(program: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).any(|folder| folder.join(program).is_file())
}

/// A field of the current context in the kubeconfig; none if it is empty.
fn kubeconfig_field(path: &str) -> Option<String> {
    let view = [
        "config",
        "view",
        "--minify",
        &format!("--output=jsonpath={{{path}}}"),
    ];
    let output = Command::new("kubectl").args(view).output().ok()?;
    let value = String::from_utf8(output.stdout).ok()?;
    (output.status.success() && !value.is_empty()).then_some(value)
}

/// Reports a current context on Amazon EKS. The cluster is not contacted.
fn check_amazon_eks() -> Option<Finding> {
    let server = kubeconfig_field(".clusters[0].cluster.server")?;
    let is_eks = [".eks.amazonaws.com", ".api.aws"]
        .iter()
        .any(|domain| server.contains(domain));
    is_eks.then(|| Finding {
        check: "Amazon EKS",
        state: State::Limited,
        found: "untested".to_owned(),
        needed_for: "the platform on that cluster",
        fix: "give it access to SQS through IRSA; EKS Pod Identity is not supported",
    })
}

/// Reports a current context whose credentials come from a program. The program is not run.
fn check_credential_plugin() -> Option<Finding> {
    let program = kubeconfig_field(".users[0].user.exec.command")?;
    Some(Finding {
        check: "cluster credentials",
        state: State::Limited,
        found: format!("from {program}"),
        needed_for: "long trials on that cluster",
        fix: "none if it issues tokens; a client certificate is not renewed, so it must outlast the run",
    })
}

/// Whether kubectl is 1.27 or newer. The manifests in deploy/ need the kustomize that is built into those versions.
fn kubectl_is_supported() -> bool {
    let result = Command::new("kubectl")
        .args(["version", "--client", "--output", "json"])
        .output();
    result.is_ok_and(|output| {
        let minor = minor_version(&String::from_utf8_lossy(&output.stdout));
        minor.is_some_and(|minor| minor >= 27)
    })
}

/// The `y` of a kubectl 1.y; vendors write `27+`.
fn minor_version(json: &str) -> Option<u32> {
    let parsed: serde_json::Value = serde_json::from_str(json).ok()?;
    let minor = parsed["clientVersion"]["minor"].as_str()?;
    minor
        .trim_end_matches(|letter: char| !letter.is_ascii_digit())
        .parse()
        .ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_works_only_if_what_it_needs_does() {
        let without = |missing: &str| -> Vec<&str> {
            let all = fault_availability(tally_faults::format(), &|check| check != missing).into_iter();
            all.filter_map(|(kind, availability)| availability.err().map(|_| kind))
                .collect()
        };
        let cluster = without(KUBERNETES);
        assert!(cluster.contains(&"pod-delete") && cluster.contains(&"evict"));
        assert!(!cluster.contains(&"kill") && !cluster.contains(&"partition"));
        let mut disk = without(FUSE);
        disk.sort_unstable();
        assert_eq!(disk, ["disk-fail", "disk-full", "disk-slow", "power-loss"]);
        assert!(without(PROCESS_TABLE).contains(&"kill"));
        assert!(without("nothing").is_empty());
    }

    /// Claim: what is missing is named, and nothing of it keeps the local world from working.
    #[test]
    fn what_a_cluster_lacks_is_named() {
        for (absent, state, found) in [
            (&[][..], State::Ok, "docker, kind, kubectl"),
            (&["docker", "kind"], State::Limited, "missing: docker, kind"),
        ] {
            assert_eq!(judge_cluster(absent), (state, found.to_owned()));
        }
    }

    /// Claim: kubectl's version is parsed even with a vendor's suffix; output without a version gives none.
    #[test]
    fn the_version_of_kubectl_is_read() {
        for (json, minor) in [
            (r#"{"clientVersion": {"major": "1", "minor": "32"}}"#, Some(32)),
            (r#"{"clientVersion": {"major": "1", "minor": "20+"}}"#, Some(20)),
            ("{}", None),
            ("", None),
        ] {
            assert_eq!(minor_version(json), minor, "{json}");
        }
    }
}
