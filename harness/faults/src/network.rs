//! Parses and describes the network faults.

mod http;
mod links;

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tally_config::{
    Diagnostics, FaultFamily, FaultTable, HOUR, Key, Kind, LOAD, Millionths, PortNames, Word,
    format_duration, keys,
};
use tally_core::{
    Capability, Direction, FaultAction, KindInfo, LinkFilter, NetworkFailure, NetworkFault, Primitive,
};

const SLOW: KindInfo = KindInfo::new(
    "slow",
    Capability::Traffic,
    "The link to the victim is slow or lossy: by `delay`, `jitter`, `loss` and other keys, one or several.",
);
const BLACKHOLE: KindInfo = KindInfo::new(
    "blackhole",
    Capability::Traffic,
    "Nothing reaches the victim, and no connection breaks. What was sent meanwhile arrives at the end.",
)
.stored_as("silence");
const PARTITION: KindInfo = KindInfo::new(
    "partition",
    Capability::Partition,
    "Like `blackhole`, and nothing from the victim reaches others either. Victims still reach each other.",
);
const REFUSE: KindInfo = KindInfo::new(
    "refuse",
    Capability::Connections,
    "Connections to the program are reset and new ones refused, as if nothing were listening.",
);
const RESET: KindInfo = KindInfo::new(
    "reset",
    Capability::Connections,
    "Connections to the program are reset, and new ones as soon as they are made.",
);
const HALF_OPEN: KindInfo = KindInfo::new(
    "half-open",
    Capability::Connections,
    "The program loses every open connection, and its clients find out only at the end.",
);

const HTTP: KindInfo = KindInfo::new(
    "http",
    Capability::Requests,
    "Some of the HTTP requests that other programs send to the victim get an error `status`, a `delay`, or both.",
);

const DIRECTIONS: Kind = Kind::choice(&[
    ("both", "Traffic to and from the victim."),
    ("upstream", "Traffic to the victim: it receives nothing."),
    (
        "downstream",
        "Traffic from the victim: it handles requests, but its responses are affected.",
    ),
]);

const TOPOLOGIES: Kind = Kind::choice(&[
    ("isolate", "Those between the victims and everybody else."),
    (
        "bridge",
        "Those between two halves of the cluster. The victim is the bridge: it still reaches both.",
    ),
]);

keys! {
    struct Keys in "[[fault]]" {
        /// Only the victim's links with these programs or nodes. `clients` is the load, `peers` every program, and `api-server` that of Kubernetes. Default: all.
        from: Vec<String> = Kind::Names;
        /// Only connections to ports with these names or numbers. Default: all.
        ports: Option<PortNames>;
        /// Which links of a cluster are affected.
        topology: &'static str = TOPOLOGIES, default "isolate";
        /// Affects the links between sets of nodes, instead of those of a victim: `[["db-0", "clients"], ["db-1", "db-2"]]`.
        sets: Option<links::Sets>;
        /// slow, blackhole, and partition of a service: which traffic is affected.
        direction: &'static str = DIRECTIONS, default "both";
        /// slow: how much longer a round trip takes. http: how long a request is held.
        delay: Option<Duration> = Kind::duration(1, HOUR);
        /// slow: the largest deviation of a round trip from `delay`, drawn uniformly. On Tally's own platform, each direction draws half of it. Default: none.
        jitter: Option<Duration> = Kind::duration(1, HOUR);
        /// slow: bytes per second in each direction, for all connections together: `64KiB`.
        bandwidth: Option<u64> = Kind::size(1, 1 << 40);
        /// slow: the share of packets that are lost. TCP retransmits them, so clients see a stall of 200 ms, doubled on each further loss. Messages of Tally's own platform are lost for good.
        loss: Option<f64> = Kind::number(0.0001, 0.9);
        /// slow, on Tally's own platform: the share of messages that arrive twice.
        duplicate: Option<f64> = Kind::number(0.0001, 1.0);
        /// slow, on Tally's own platform: the share of messages that are held for 20 ms, so that later ones overtake them.
        reorder: Option<f64> = Kind::number(0.0001, 1.0);
        /// http: the status with which Tally answers a request, instead of passing it on.
        status: Option<u16> = Kind::integer(400, 599);
        /// http: the share of the matching requests that are affected, drawn at random: `30%`. Default: all.
        share: Option<Millionths>;
        /// http: only requests with one of these methods. Default: all.
        method: Vec<String> = Kind::Names;
        /// http: only requests for this path, whatever their query. `*` stands for any text: `/stock/*`. Default: all.
        path: Option<String>;
    }
}

/// The keys of `slow`. No other kind takes them, except that `http` takes `delay`.
const SLOW_KEYS: &[&str] = &["delay", "jitter", "bandwidth", "loss", "duplicate", "reorder"];
/// The keys that only `http` takes. It also takes `delay`.
const HTTP_KEYS: &[&str] = &["status", "share", "method", "path"];

#[derive(Serialize, Deserialize)]
pub(crate) struct Network(NetworkFault);

impl FaultFamily for Network {
    const KINDS: &[KindInfo] = &[SLOW, BLACKHOLE, PARTITION, REFUSE, RESET, HALF_OPEN, HTTP];
    const KEYS: &[Key] = Keys::SECTION.keys;
    const INSTEAD: &[Word] = &[
        ("net", "`slow` has delay, bandwidth and loss"),
        ("abort", "`http` answers requests with a `status`"),
        ("latency", "`slow` has delay, jitter, bandwidth and loss"),
        ("delay", "`slow` has delay, jitter, bandwidth and loss"),
    ];
    const STORED_AS: Option<&str> = Some("network");

    fn parse(fault: &FaultTable<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        // Faults act either on TCP connections or on the messages between the members of Tally's own platform.
        let has_connections = fault.capabilities.contains(&Capability::Connections);
        if has_connections {
            fault.refuse(
                &["duplicate", "reorder"],
                "TCP delivers every byte once and in order: `jitter` and `loss` make bytes late",
                diagnostics,
            );
        } else {
            fault.refuse(
                &["bandwidth", "from"],
                "members exchange messages, each with all others: `delay` and `loss` make that slow",
                diagnostics,
            );
        }

        let diagnostics_before = diagnostics.count();
        let keys = Keys::read(fault, diagnostics)?;
        let failure = match fault.kind {
            // An invalid value has been reported, and must not be reported again as missing.
            SLOW | HTTP if diagnostics.count() > diagnostics_before => return None,
            HTTP => NetworkFailure::Http(http::read(&keys, fault, diagnostics)?),
            SLOW => read_slowdown(&keys, fault, diagnostics)?,
            BLACKHOLE => NetworkFailure::Blackhole,
            PARTITION => NetworkFailure::Partition,
            REFUSE => NetworkFailure::Refuse,
            RESET => NetworkFailure::Reset,
            _ => NetworkFailure::HalfOpen,
        };

        refuse_keys_of_other_kinds(fault, diagnostics);

        let direction = match keys.direction {
            "upstream" => Direction::Upstream,
            "downstream" => Direction::Downstream,
            _ => Direction::Both,
        };
        let mut network = NetworkFault {
            failure,
            direction,
            from: None,
            links: LinkFilter::NONE,
        };

        if let Some(service) = fault.service {
            if fault.kind == HTTP {
                http::read_links(&mut network, &keys, service, fault, diagnostics);
            } else {
                links::read(&mut network, &keys, service, fault, diagnostics);
            }
        } else if has_connections {
            fault.refuse(
                &["from", "ports", "topology", "sets"],
                "the fault affects all traffic of a pod: remove it, or make each pod a node with `pods` in [target]",
                diagnostics,
            );
        } else {
            fault.refuse(
                &["ports", "topology", "sets"],
                "it applies to programs that Tally starts: remove it",
                diagnostics,
            );
        }
        Some(Self(network))
    }
}

fn refuse_keys_of_other_kinds(fault: &FaultTable<'_>, diagnostics: &mut Diagnostics) {
    if fault.kind != SLOW {
        let mut slow_only_keys = SLOW_KEYS.to_vec();
        if fault.kind == HTTP {
            slow_only_keys.retain(|key| *key != "delay");
        }
        fault.refuse(
            &slow_only_keys,
            "it belongs to `kind = \"slow\"`: remove it",
            diagnostics,
        );
    }
    if fault.kind == HTTP {
        fault.refuse_for_kind(&["topology", "sets"], diagnostics);
    } else {
        fault.refuse(
            HTTP_KEYS,
            "it belongs to `kind = \"http\"`: remove it",
            diagnostics,
        );
    }
    let has_direction =
        matches!(fault.kind, SLOW | BLACKHOLE) || (fault.kind == PARTITION && fault.service.is_some());
    if !has_direction {
        fault.refuse(
            &["direction"],
            "it belongs to `slow` and `blackhole`: remove it",
            diagnostics,
        );
    }
}

fn read_slowdown(
    keys: &Keys,
    fault: &FaultTable<'_>,
    diagnostics: &mut Diagnostics,
) -> Option<NetworkFailure> {
    if !SLOW_KEYS.iter().any(|key| fault.has(key)) {
        fault.report_incomplete(
            "nothing is slow here",
            "add `delay = \"50ms\"` or `loss = 0.01`",
            diagnostics,
        );
        return None;
    }
    // `None` is less than any `Some`, so this also rejects a jitter without a delay.
    if keys.jitter > keys.delay {
        fault
            .invalid(
                "jitter",
                "F0205",
                "the jitter is more than the delay",
                diagnostics,
            )
            .label("nothing arrives before it was sent")
            .help("write at most the `delay`");
        return None;
    }
    let per_million = |share: Option<f64>| (share.unwrap_or_default() * 1e6).round() as u32;
    Some(NetworkFailure::Slow {
        delay: keys.delay.unwrap_or_default(),
        jitter: keys.jitter.unwrap_or_default(),
        bandwidth: keys.bandwidth,
        loss: per_million(keys.loss),
        duplicate: per_million(keys.duplicate),
        reorder: per_million(keys.reorder),
    })
}

/// A phrase for each filter that is set, such as `only with db-0 clients`.
fn describe_links(links: &LinkFilter) -> Vec<String> {
    let list = |names: &Vec<String>| {
        let names = names.iter().map(|name| {
            if name == LOAD {
                tally_history::CLIENTS
            } else {
                name
            }
        });
        names.collect::<Vec<_>>().join(" ")
    };
    let sets: Vec<String> = links.sets.iter().map(list).collect();
    let filters = [
        ("only with", list(&links.peers)),
        ("only the ports", list(&links.ports)),
        ("as the bridge of", list(&links.bridged)),
        ("between", sets.join(" | ")),
    ];
    filters
        .iter()
        .filter(|(_, names)| !names.is_empty())
        .map(|(label, names)| format!("{label} {names}"))
        .collect()
}

impl FaultAction for Network {
    fn info(&self) -> KindInfo {
        match self.0.failure {
            NetworkFailure::Slow { .. } => SLOW,
            NetworkFailure::Blackhole => BLACKHOLE,
            NetworkFailure::Partition => PARTITION,
            NetworkFailure::Refuse => REFUSE,
            NetworkFailure::Reset => RESET,
            NetworkFailure::HalfOpen => HALF_OPEN,
            NetworkFailure::Http(_) => HTTP,
        }
    }

    fn primitive(&self) -> Option<Primitive> {
        Some(Primitive::Network(self.0.clone()))
    }

    fn details(&self) -> String {
        let mut parts = Vec::new();
        if let NetworkFailure::Slow {
            delay,
            jitter,
            bandwidth,
            loss,
            duplicate,
            reorder,
        } = self.0.failure
        {
            for (time, label) in [(delay, "more for a round trip"), (jitter, "of jitter")] {
                if !time.is_zero() {
                    parts.push(format!("{} {label}", format_duration(time)));
                }
            }
            parts.extend(bandwidth.map(|bytes| format!("{bytes} bytes per second")));
            // Shares are in parts per million, so 10,000 is one percent.
            let shares = [
                (loss, "lost"),
                (duplicate, "duplicated"),
                (reorder, "out of order"),
            ];
            for (share, label) in shares {
                if share > 0 {
                    parts.push(format!("{} % {label}", f64::from(share) / 10_000.0));
                }
            }
        }

        if let NetworkFailure::Http(fault) = &self.0.failure {
            parts.push(http::describe(fault));
        }

        match self.0.direction {
            Direction::Both => {}
            Direction::Upstream => parts.push("only upstream".to_owned()),
            Direction::Downstream => parts.push("only downstream".to_owned()),
        }
        parts.extend(self.0.from.as_ref().map(|from| format!("only from {from}")));

        parts.extend(describe_links(&self.0.links));
        parts.join(", ")
    }
}
