//! Network faults of a program or of a member of Tally's own platform: their keys, help texts and types. `harness/targets/proxy` injects
//! them for programs; members inject them themselves (`tally_substrate::NodeNetworkFault`).

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tally_history::Subject;

use super::Family;
use crate::FaultKind;
use crate::Service;
use crate::diagnose::Diagnostics;
use crate::keys::HOUR;
use crate::keys::Reader;
use crate::keys::{Key, Kind, Word, optional};
use crate::units::say_duration;

const SLOW: Word = (
    "slow",
    "The way to the victim is slow or poor: by `delay`, `jitter`, `loss` and others, one or several.",
);
const SILENCE: Word = (
    "silence",
    "Nothing gets through to the victim, and no connection breaks. What was sent meanwhile arrives at the end.",
);
const PARTITION: Word = (
    "partition",
    "As `silence`, and nothing gets through from the victim to others either. Victims still reach each other.",
);
const REFUSE: Word = (
    "refuse",
    "Connections to the program are reset and new ones refused, as if nobody listened.",
);
const RESET: Word = (
    "reset",
    "Connections to the program are reset, and new ones as soon as they are made.",
);
const HALF_OPEN: Word = (
    "half-open",
    "The program loses every connection that is open, and its clients are told only at the end.",
);

/// The kinds of harm.
const KINDS: &[Word] = &[SLOW, SILENCE, PARTITION, REFUSE, RESET, HALF_OPEN];

const WAYS: &[Word] = &[
    ("both", "What the victim is sent, and what it sends back."),
    ("there", "What the victim is sent: it hears nothing."),
    (
        "back",
        "What the victim sends back: it does what it is asked, and nobody hears of it.",
    ),
];

/// Their keys.
const KEYS: &[Key] = &[
    optional(
        "from",
        Kind::Name,
        "Only connections that this program makes. Default all of them, and those of the load.",
    ),
    optional(
        "way",
        Kind::Choice {
            of: WAYS,
            aliases: &[],
            instead: &[],
        },
        "slow, silence: which bytes or messages are hurt. Default both.",
    ),
    optional(
        "delay",
        Kind::Duration { min: 1, max: HOUR },
        "slow: how much longer a round trip takes. disk-slow: how much longer each write takes.",
    ),
    optional(
        "jitter",
        Kind::Duration { min: 1, max: HOUR },
        "slow: how much more or less than `delay` it can be, drawn evenly. Default 0s.",
    ),
    optional(
        "bandwidth",
        Kind::Size { min: 1, max: 1 << 40 },
        "slow: bytes that pass in a second in each direction, of all connections together: `64KiB`.",
    ),
    optional(
        "loss",
        Kind::Number {
            min: 0.0001,
            max: 0.9,
        },
        "slow: share of the pieces that get lost. TCP sends them again, so what is seen is a stall of 200 ms, doubled each time. Messages of Tally's own platform are lost for good.",
    ),
    optional(
        "duplicate",
        SHARE,
        "slow, of Tally's own platform: share of the messages that arrive twice.",
    ),
    optional(
        "reorder",
        SHARE,
        "slow, of Tally's own platform: share of the messages that are held up for 20 ms, so that later ones overtake them.",
    ),
];

const SHARE: Kind = Kind::Number {
    min: 0.0001,
    max: 1.0,
};

/// Keys that only `slow` takes.
const OF_SLOW: &[&str] = &["delay", "jitter", "bandwidth", "loss", "duplicate", "reorder"];
/// Keys that apply only to messages.
const OF_MESSAGES: &[&str] = &["duplicate", "reorder"];
/// Keys that apply only to connections.
const OF_CONNECTIONS: &[&str] = &["bandwidth", "from"];

/// A network fault of a program or a member.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Network {
    /// The kind of network failure.
    pub does: NetworkFailure,
    /// The direction of traffic that is affected.
    #[serde(default)]
    pub way: Way,
    /// Only connections that this program makes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
}

/// The kind of network failure.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum NetworkFailure {
    /// Traffic is delayed.
    Slow {
        /// How much longer a round trip takes.
        delay: Duration,
        /// How much more or less than that it can be.
        jitter: Duration,
        /// Bytes a second.
        bandwidth: Option<u64>,
        /// Lost pieces of traffic per million.
        loss: u32,
        /// Duplicated messages per million.
        #[serde(default, skip_serializing_if = "is_none")]
        duplicate: u32,
        /// Reordered messages per million.
        #[serde(default, skip_serializing_if = "is_none")]
        reorder: u32,
    },
    /// Nothing arrives until the fault ends.
    Silence,
    /// Like `Silence`, and the program's own connections to others are cut too.
    Partition,
    /// Connections are refused, as if nothing were listening.
    Refuse,
    /// Connections are reset.
    Reset,
    /// Connections are closed only on the program's side.
    HalfOpen,
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde wants it so")]
const fn is_none(share: &u32) -> bool {
    *share == 0
}

/// The direction of traffic that is affected.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Way {
    /// Both directions.
    #[default]
    Both,
    /// Traffic to the program.
    There,
    /// Traffic from the program.
    Back,
}

impl Network {
    /// Whether the fault affects connections from program `from` to program `to`; [`LOAD`](super::LOAD) is the load. `hit` says
    /// whether a program is a victim.
    pub fn hurts(&self, from: &str, to: &str, hit: impl Fn(&str) -> bool) -> bool {
        let is_chosen = |name: &str| self.from.as_ref().is_none_or(|from| from == name);
        match self.does {
            // Programs on the same side of a partition can still reach each other.
            NetworkFailure::Partition => hit(from) != hit(to) && (is_chosen(from) || is_chosen(to)),
            _ => hit(to) && is_chosen(from),
        }
    }

    /// Whether the fault can affect connections from `from` to `to` if some of `among` are victims.
    pub fn may_hurt(&self, from: &str, to: &str, among: &[String]) -> bool {
        among.iter().any(|one| self.hurts(from, to, |name| name == one))
    }
}

/// Reads a network fault of the kind `name` with its keys, and refuses the keys of other kinds.
fn read(reader: &Reader, name: &str, diagnostics: &mut Diagnostics) -> Option<Network> {
    let does = match name {
        "slow" => slow(reader, diagnostics)?,
        "silence" => NetworkFailure::Silence,
        "partition" => NetworkFailure::Partition,
        "refuse" => NetworkFailure::Refuse,
        "reset" => NetworkFailure::Reset,
        "half-open" => NetworkFailure::HalfOpen,
        _ => return None,
    };
    if name != SLOW.0 {
        let help = "it belongs to `kind = \"slow\"`: leave it out";
        reader.refuse(OF_SLOW, help, diagnostics);
    }
    if !matches!(does, NetworkFailure::Slow { .. } | NetworkFailure::Silence) {
        let help = "it belongs to `slow` and `silence`: leave it out";
        reader.refuse(&["way"], help, diagnostics);
    }
    Some(Network {
        does,
        way: match reader.choice("way", diagnostics) {
            Some("there") => Way::There,
            Some("back") => Way::Back,
            _ => Way::Both,
        },
        from: reader.get::<String>("from", diagnostics),
    })
}

fn slow(reader: &Reader, diagnostics: &mut Diagnostics) -> Option<NetworkFailure> {
    let known = diagnostics.count();
    let delay = reader.duration("delay", diagnostics).unwrap_or_default();
    let jitter = reader.duration("jitter", diagnostics).unwrap_or_default();
    let bandwidth = reader.get::<u64>("bandwidth", diagnostics);
    let mut share = |key| {
        let share = reader.get::<f64>(key, diagnostics).unwrap_or_default();
        (share * 1e6).round() as u32
    };
    let (loss, duplicate, reorder) = (share("loss"), share("duplicate"), share("reorder"));
    if !OF_SLOW.iter().any(|key| reader.has(key)) {
        diagnostics
            .at(&reader.place, "F0202", "nothing is slow here")
            .label("in this table")
            .help("add `delay = \"50ms\"` or `loss = 0.01`");
    } else if jitter > delay && diagnostics.count() == known {
        diagnostics
            .at(
                &reader.place_of("jitter"),
                "F0205",
                "the jitter is more than the delay",
            )
            .label("nothing arrives before it was sent")
            .help("write at most the `delay`");
    }
    (diagnostics.count() == known).then_some(NetworkFailure::Slow {
        delay,
        jitter,
        bandwidth,
        loss,
        duplicate,
        reorder,
    })
}

impl Family for Network {
    const KINDS: &[Word] = KINDS;
    const KEYS: &[Key] = KEYS;

    fn check(&self, reader: &Reader, service: &Service, hit: &[String], diagnostics: &mut Diagnostics) {
        if !hit.is_empty() {
            super::ways::check(self, reader, service, hit, diagnostics);
        }
    }

    fn hits(name: &str, subject: Subject) -> bool {
        match subject {
            Subject::Service => true,
            Subject::Platform => [SLOW.0, SILENCE.0, PARTITION.0].contains(&name),
            Subject::Workload => name == PARTITION.0,
        }
    }

    fn read(
        reader: &Reader,
        name: &str,
        subject: Subject,
        diagnostics: &mut Diagnostics,
    ) -> Option<FaultKind> {
        let (keys, help) = match subject {
            Subject::Service => (
                OF_MESSAGES,
                "TCP delivers every byte once and in order: `jitter` and `loss` make bytes late",
            ),
            Subject::Platform => (
                OF_CONNECTIONS,
                "members exchange messages, each with all others: `delay` and `loss` make that slow",
            ),
            Subject::Workload => (&["from"][..], "a pod is cut off from all others: leave it out"),
        };
        reader.refuse(keys, help, diagnostics);
        read(reader, name, diagnostics).map(FaultKind::Network)
    }

    fn kind(&self) -> &'static str {
        match self.does {
            NetworkFailure::Slow { .. } => SLOW.0,
            NetworkFailure::Silence => SILENCE.0,
            NetworkFailure::Partition => PARTITION.0,
            NetworkFailure::Refuse => REFUSE.0,
            NetworkFailure::Reset => RESET.0,
            NetworkFailure::HalfOpen => HALF_OPEN.0,
        }
    }

    fn says(&self) -> String {
        let mut words = Vec::new();
        if let NetworkFailure::Slow {
            delay,
            jitter,
            bandwidth,
            loss,
            duplicate,
            reorder,
        } = &self.does
        {
            if !delay.is_zero() {
                words.push(format!("{} more for a round trip", say_duration(*delay)));
            }
            if !jitter.is_zero() {
                words.push(format!("{} more or less", say_duration(*jitter)));
            }
            words.extend(bandwidth.map(|bytes| format!("{bytes} bytes a second")));
            let shares = [(loss, "lost"), (duplicate, "doubled"), (reorder, "out of order")];
            let shares = shares.into_iter().filter(|(share, _)| **share > 0);
            words.extend(shares.map(|(share, what)| format!("{} % {what}", f64::from(*share) / 10_000.0)));
        }
        match self.way {
            Way::Both => {}
            Way::There => words.push("only what is sent there".to_owned()),
            Way::Back => words.push("only what is sent back".to_owned()),
        }
        words.extend(self.from.as_ref().map(|from| format!("only from {from}")));
        words.join(", ")
    }
}
