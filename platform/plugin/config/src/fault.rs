//! Reads and validates `[[fault]]` tables that target Tally's own platform: which kinds of fault it supports, and whom
//! they hit.
//!
//! Despite its name, a `FaultType` is the role of the victim.

mod clock;
mod corrupt;

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tally_config::{
    Diagnostics, Experiment, Fault, FaultEntry, FaultTarget, Kind, NEEDS_TARGET, Reader, SelectorKeys,
    format_duration, keys, overlap_by_name,
};
use tally_core::Capability::{Disk, Host, Machines, Partition, Pods, Processes, Traffic};
use tally_core::{Capability, KindInfo, Pick, Primitive, Selector};
use tally_model::{FaultType, Layer, NodeId, Operation, PlatformConfig, Protocol};

pub use clock::Clock;
pub use corrupt::{Corrupt, Lie};

use self::clock::CLOCK;
use self::corrupt::LIES;
use crate::experiment::PlatformExperiment;
use crate::functions::calls_functions;

/// The kinds of fault that only the platform has.
pub(crate) const KINDS: &[FaultEntry] = &[FaultEntry::of::<Corrupt>(), FaultEntry::of::<Clock>()];

/// The capabilities that the platform has only on this host: not on a cluster, and not in virtual time.
pub const LOCAL_ONLY: &[Capability] = &[Disk, Host, CLOCK];
/// The capabilities that it has only on a cluster.
pub const CLUSTER_ONLY: &[Capability] = &[Pods, Machines];

/// The kinds of fault that may hit all members of a role at once: accepted requests survive them.
const ALLOWS_PICK_ALL: &[&str] = &["kill", "pause", "slow"];

const ROLES: Kind = Kind::Choice {
    of: &[
        ("worker", "A process that computes tasks."),
        ("leader", "The replica that leads its set."),
        ("follower", "A replica that does not lead."),
        (
            "control-plane",
            "The gateway, the scheduler, the queues and everything else that every request passes.",
        ),
    ],
    instead: &[("node", "`kind = \"node-kill\"` kills the victim's node")],
};
const OPERATIONS: Kind = Kind::choice(&[
    ("add", "Additions."),
    ("sub", "Subtractions."),
    ("mul", "Multiplications."),
    ("div", "Divisions."),
    ("call", "Calls of functions."),
]);
/// The `part` that selects the leader of etcd, and what the fault log calls that victim.
pub const ETCD: &str = "etcd";
const PARTS: Kind = Kind::choice(&[
    ("gateway", "Accepts requests and returns their answers."),
    ("scheduler", "Splits expressions and dispatches tasks."),
    ("fleet", "Starts and replaces sets of workers and replicas."),
    ("admin", "Checks the health of all members, and reports faults."),
    ("autoscaler", "Decides how many sets each operation has."),
    (
        ETCD,
        "The member of etcd that leads. It is hit only if it is named.",
    ),
]);

keys! {
    pub(crate) struct MemberKeys in "[[fault]]" {
        /// Hits a node that has this role when the fault fires: one of the `roles` of its `[[program]]`. Tally's own platform needs one of its own roles, or `member`.
        role: Option<&'static str> = ROLES;
        /// One member of Tally's own platform by name, in place of `role`: `add-1/worker`, `add-1/replica-2`.
        member: Option<String>;
        /// Only sets that take this operation, by its name or its symbol.
        operation: Option<&'static str> = OPERATIONS;
        /// Which role of the control plane is hit, on a cluster. Default: all but `etcd`.
        part: Option<String> = PARTS;
        /// How many members of Tally's own platform a `kill`, `pause` or `slow` hits, in place of `pick`: those of one set before those of another.
        victims: Option<u32> = Kind::integer(1, 64);
    }
}

/// The platform's fields of a [`Selector`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberSelector {
    /// The role of the victims.
    pub role: FaultType,
    /// Only in sets of this layer, or in others that take its operation.
    pub operation: Option<Layer>,
    /// Only this member, whether it leads or not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member: Option<NodeId>,
    /// Only this role of the control plane, where its roles are pods of their own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub part: Option<String>,
    /// Exactly this many, whatever the selector's `pick`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub victims: Option<u32>,
}

impl MemberSelector {
    /// The members that `selector` stands for; none if it names programs or the host.
    pub fn of(selector: &Selector) -> Option<Self> {
        if selector.program.is_some() {
            return None;
        }
        Self::deserialize(&selector.plugin).ok()
    }

    /// What the fault log calls the victims of `selector`.
    pub fn logged_role(selector: &Selector) -> String {
        match Self::of(selector) {
            Some(Self {
                member: Some(NodeId::Replica(..)),
                ..
            }) => "replica",
            Some(members) => role_name(members.role),
            None => selector.name(),
        }
        .to_owned()
    }
}

/// The keys that the platform adds to `[[fault]]`. The schema of `role` also admits the roles that a program declares.
pub(crate) fn member_keys() -> Vec<tally_config::Key> {
    const ANY_ROLE: Kind = Kind::Custom(&tally_config::CustomKind {
        example: "\"leader\"",
        words: ROLES.words(),
        tables: &[],
        schema: |_| {
            let built_in = json!({ "enum": ROLES.words().iter().map(|(name, _)| name).collect::<Vec<_>>() });
            json!({ "oneOf": [built_in, { "type": "string", "not": built_in }] })
        },
    });
    let mut keys = MemberKeys::SECTION.keys.to_vec();
    for key in keys.iter_mut().filter(|key| key.name == "role") {
        key.kind = ANY_ROLE;
    }
    keys
}

/// The name of a role in files.
const fn role_name(role: FaultType) -> &'static str {
    match role {
        FaultType::Worker => "worker",
        FaultType::Leader => "leader",
        FaultType::Follower => "follower",
        FaultType::ControlPlane => "control-plane",
    }
}

/// The platform as a target of faults.
pub(crate) struct Members;

impl FaultTarget for Members {
    fn noun(&self) -> &'static str {
        "Tally's own platform"
    }

    fn capabilities(&self) -> &'static [Capability] {
        &[
            Processes, Traffic, Partition, LIES, Disk, Host, CLOCK, Pods, Machines,
        ]
    }

    fn selector_keys(&self) -> (&'static [&'static str], &'static str) {
        (
            &["role", "member", "operation", "part", "pick", "victims"],
            NEEDS_TARGET,
        )
    }

    fn select(
        &self,
        common: SelectorKeys,
        kind: Option<KindInfo>,
        table: &Reader,
        diagnostics: &mut Diagnostics,
    ) -> Option<Selector> {
        if !table.has("role") && !table.has("member") {
            table.report_incomplete(
                "`role` is missing in [[fault]]",
                "add `role = \"worker\"`: which members are hit",
                diagnostics,
            );
        }

        let keys = MemberKeys::read(table, diagnostics)?;
        let member = keys
            .member
            .and_then(|name| read_member(&name, table, diagnostics));
        let roles = [
            FaultType::Worker,
            FaultType::Leader,
            FaultType::Follower,
            FaultType::ControlPlane,
        ];
        // The leader is not known before the run, so a named replica counts as a follower.
        let role_of_member = member.map(|member| match member {
            NodeId::Worker(_) => FaultType::Worker,
            NodeId::Replica(..) | NodeId::Control => FaultType::Follower,
        });
        let stated_role = roles.into_iter().find(|role| Some(role_name(*role)) == keys.role);
        let role = stated_role.or(role_of_member);

        let is_pick_allowed = match common.pick {
            Pick::One | Pick::Minority => true,
            Pick::Majority => matches!(role, Some(FaultType::Follower | FaultType::Worker)),
            Pick::All => kind.is_some_and(|kind| ALLOWS_PICK_ALL.contains(&kind.name)),
        };
        if !is_pick_allowed {
            table
                .invalid(
                    "pick",
                    "F0210",
                    format!("this fault cannot hit `{}`", common.pick.name()),
                    diagnostics,
                )
                .label("too many")
                .help(
                    "a `majority` is of followers or workers; only `kill`, `pause` and `slow` can hit `all`",
                );
        }
        if kind.is_some_and(|kind| !ALLOWS_PICK_ALL.contains(&kind.name)) {
            table.refuse(
                &["victims"],
                "it is for `kill`, `pause` and `slow`: use `pick`",
                diagnostics,
            );
        } else if keys.victims.is_some() {
            table.refuse(
                &["pick"],
                "`victims` says how many are hit: remove it",
                diagnostics,
            );
        }
        let role = role?;
        check_role(role, kind.map(|kind| kind.needs), table, diagnostics);

        let layer_of_member = member.and_then(NodeId::set).map(|set| set.layer);
        let operation = keys.operation.and_then(Layer::from_name).or(layer_of_member);
        let Value::Object(plugin) = json!(MemberSelector {
            role,
            operation,
            member,
            part: keys.part,
            victims: keys.victims,
        }) else {
            return None;
        };
        Some(Selector {
            pick: common.pick,
            plugin,
            ..Selector::default()
        })
    }

    fn describe(&self, selector: &Selector) -> String {
        let Some(MemberSelector {
            role,
            operation,
            member,
            part,
            victims,
        }) = MemberSelector::of(selector)
        else {
            return selector.name().to_owned();
        };
        let pick = victims.map_or_else(|| selector.pick.name().to_owned(), |count| count.to_string());
        let name = format!("{}{}", role_name(role), if victims > Some(1) { "s" } else { "" });
        if let Some(member) = member {
            member.to_string()
        } else if part.as_deref() == Some(ETCD) {
            "the leader of etcd".to_owned()
        } else if role == FaultType::ControlPlane {
            format!("the {}", part.as_deref().unwrap_or("control plane"))
        } else if let Some(operation) = operation {
            format!("{pick} {name} of {operation}")
        } else {
            format!("{pick} {name}")
        }
    }

    fn overlap(&self, one: &Selector, other: &Selector) -> Option<(String, &'static str)> {
        /// A filter that is not set matches everything.
        fn may_match<T: PartialEq>(one: Option<T>, other: Option<T>) -> bool {
            one.zip(other).is_none_or(|(one, other)| one == other)
        }
        let Some((one, other)) = MemberSelector::of(one).zip(MemberSelector::of(other)) else {
            return overlap_by_name(one, other);
        };
        let overlaps = one.role == other.role
            && may_match(one.operation, other.operation)
            && may_match(one.member, other.member);
        overlaps.then(|| (format!("a {}", role_name(one.role)), "an `operation`"))
    }
}

fn read_member(name: &str, table: &Reader, diagnostics: &mut Diagnostics) -> Option<NodeId> {
    table.refuse(
        &["role", "pick", "operation", "victims"],
        "`member` says who is hit: remove it",
        diagnostics,
    );
    let member = name.parse().ok().filter(|member| *member != NodeId::Control);
    if member.is_none() {
        table
            .invalid(
                "member",
                "F0301",
                format!("`{}` is not the name of a member", name.escape_debug()),
                diagnostics,
            )
            .label("here")
            .help("write its set and its place there: `add-1/worker`, `add-1/replica-2`");
    }
    member
}

/// Refuses keys and capabilities that members with `role` do not have.
fn check_role(role: FaultType, needs: Option<Capability>, table: &Reader, diagnostics: &mut Diagnostics) {
    let control_plane = "for `role = \"control-plane\"`";
    if role == FaultType::ControlPlane {
        table.no_effect(
            &["operation", "pick", "victims"],
            control_plane,
            "remove it: there is one control plane",
            diagnostics,
        );
        if matches!(needs, Some(Traffic | Partition)) {
            diagnostics
                .at(&table.key_place("kind"), "F0210", "only the network of workers and replicas can be broken")
                .label("not for the control plane")
                .help("`pause` makes the control plane unresponsive; cut off a `worker`, a `leader` or a `follower`");
        }
        return;
    }
    table.no_effect(
        &["part"],
        &format!("but {control_plane}"),
        "remove it, or select the control plane",
        diagnostics,
    );
    if matches!(needs, Some(Disk | CLOCK)) {
        table
            .invalid(
                "role",
                "F0210",
                "only the control plane has a disk and uses the wall clock",
                diagnostics,
            )
            .label("has no such thing")
            .help("write `role = \"control-plane\"`");
    }
}

/// Whether a fault makes a member send wrong results.
pub(crate) fn has_corrupt_fault(experiment: &Experiment) -> bool {
    experiment
        .faults
        .iter()
        .any(|fault| fault.kind.downcast::<Corrupt>().is_some())
}

/// Whether a fault affects the links between members.
pub(crate) fn breaks_links(experiment: &Experiment) -> bool {
    experiment
        .faults
        .iter()
        .any(|fault| matches!(fault.kind.primitive(), Some(Primitive::Network(_))))
}

/// The experiment's drain, lengthened if a shared pool would redeliver an interrupted task only after it.
pub fn drain_on_shared_pool(experiment: &Experiment) -> Duration {
    // All operations map to the one shared layer, so any of them finds it.
    let layer = PlatformConfig::shared_pool().layer_of(Operation::Add);
    let timeout = experiment.platform().timing_of(layer).task_timeout;
    let interrupting = experiment.faults.iter().filter(|fault| {
        !fault.kind.only_delays()
            && MemberSelector::of(&fault.selector)
                .is_some_and(|victim| victim.role != FaultType::ControlPlane)
    });
    interrupting
        .map(|fault| fault.at.saturating_add(fault.length).saturating_add(timeout))
        .map(|redelivery| redelivery.saturating_sub(experiment.phases.measure))
        .fold(experiment.phases.drain, Duration::max)
}

/// Checks that the victim's role exists, and that interrupted work is redelivered before the trial ends.
pub(crate) fn validate(
    experiment: &Experiment,
    fault: &Fault,
    phases: &Reader,
    table: &Reader,
    diagnostics: &mut Diagnostics,
) {
    let Some(MemberSelector { role, operation, .. }) = MemberSelector::of(&fault.selector) else {
        return;
    };
    let may_hit_calls = operation.is_none() && calls_functions(experiment);
    // Timeouts depend on the layer. Without a named operation, use that of calls if the fault may hit them.
    let default_operation = if may_hit_calls {
        Operation::Call
    } else {
        Operation::Add
    };
    let operation = operation.and_then(Layer::operation).unwrap_or(default_operation);
    let layer = experiment.platform().layer_of(operation);
    let platform = experiment.platform().for_layer(layer);

    let (redelivery_timeout, key) = match role {
        FaultType::ControlPlane => (platform.timing.visibility, "visibility"),
        FaultType::Worker | FaultType::Leader | FaultType::Follower => {
            (platform.timing.task_timeout, "task_timeout")
        }
    };
    let fault_end = fault.at.saturating_add(fault.length);
    let measure_left = experiment.phases.measure.checked_sub(fault_end);
    let time_left = measure_left.map(|left| left.saturating_add(experiment.phases.drain));
    if let Some(time_left) = time_left
        && time_left < redelivery_timeout
        && !fault.kind.only_delays()
    {
        let message = format!(
            "{} after `{}` the trial is over",
            format_duration(time_left),
            fault.name
        );
        phases.invalid("drain", "F0603", message, diagnostics).label("too short").help(format!(
            "what was in flight comes back only after `{key}` ({}) and would count as lost: drain longer, end the fault earlier, or lower `{key}`",
            format_duration(redelivery_timeout)
        ));
    }
    if !platform.protocol.has_worker() && role == FaultType::Worker {
        table
            .invalid(
                "role",
                "F0701",
                "there is no worker with `protocol = \"direct\"`",
                diagnostics,
            )
            .label("nobody has this role")
            .help("write `role = \"follower\"` to hit a replica");
    }
    if platform.protocol == Protocol::None && matches!(role, FaultType::Leader | FaultType::Follower) {
        let message = format!("there is no {} with `protocol = \"none\"`", role_name(role));
        table
            .invalid("role", "F0701", message, diagnostics)
            .label("nobody has this role")
            .help("choose `protocol = \"collect\"` in [platform], or `role = \"worker\"`");
    }
}
