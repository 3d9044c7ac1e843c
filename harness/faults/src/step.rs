//! `step`: an operator's action that is not undone, such as a promotion or a change of membership.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tally_config::{
    Diagnostics, FaultFamily, FaultTable, Key, NodeAction, NodeCall, Program, Reader, Word, keys,
    unknown_name,
};
use tally_core::{
    Built, Capabilities, Capability, Fault, FaultAction, FaultError, Injection, KindInfo, RoleSource,
};
use tally_history::{Aftermath, Effect};
use tally_request::Template;

const STEP: KindInfo = KindInfo::new(
    "step",
    Capability::Steps,
    "A one-way change, such as promoting a replica: `do` runs on a node, and is not undone.",
);

keys! {
    struct Keys in "[[fault]]" {
        /// step: a request to the node or a command beside it, written like a step of `setup`.
        action as "do": Option<NodeAction>;
        /// step: a probe that fails before the step and succeeds after it. Without it the step is reported as run, not as verified.
        proof: Option<NodeAction>;
    }
}

/// The `do` action of a step and its optional `proof`, by the name of each node that it may run on.
#[derive(Debug, Serialize, Deserialize)]
pub struct Step(pub BTreeMap<String, (NodeAction, Option<NodeAction>)>);

impl FaultFamily for Step {
    const KINDS: &[KindInfo] = &[STEP];
    const KEYS: &[Key] = Keys::SECTION.keys;
    const INSTEAD: &[Word] = &[(
        "promote",
        "`step` runs any request or command: `do = \"SELECT pg_promote()\"`",
    )];

    fn parse(fault: &FaultTable<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        fault.require(
            "do",
            "add a request or a command: `do = \"REPLICAOF NO ONE\"`",
            diagnostics,
        );
        let nodes = fault.for_each_node(&["do", "proof"], diagnostics, read_for_node)?;
        if nodes.is_empty() && !fault.candidates().is_empty() {
            fault
                .invalid("kind", "F0701", "a step needs a node to run on", diagnostics)
                .label("the target has no nodes")
                .help("write `url` as a list, even if it has only one URL");
        }
        Some(Self(nodes))
    }
}

/// Reads `do` and `proof` as they apply to `node`.
fn read_for_node(
    table: &Reader,
    node: &Program,
    diagnostics: &mut Diagnostics,
) -> Option<(NodeAction, Option<NodeAction>)> {
    let Keys { action, proof } = Keys::read(table, diagnostics)?;
    let ports: Vec<&str> = node.ports.iter().map(|port| port.name.as_str()).collect();
    for (key, action) in [("do", &action), ("proof", &proof)] {
        let Some(action) = action else { continue };
        if let Some(port) = action.port.as_deref().filter(|port| !ports.contains(port)) {
            unknown_name(table, key, ("port", port), &ports, diagnostics);
        }
        if action.label.is_some() {
            table
                .invalid(key, "F0210", "`label` has no effect in a fault", diagnostics)
                .label("here")
                .help("use `request` or `command`");
        }
        if action.on.is_some() {
            table
                .invalid(key, "F0210", "`on` has no effect in a fault", diagnostics)
                .label("here")
                .help("choose the nodes with `program`, `role` and `pick`");
        }
    }
    Some((action?, proof))
}

impl FaultAction for Step {
    fn info(&self) -> KindInfo {
        STEP
    }

    fn commands(&self) -> Vec<&[Template]> {
        let actions = self
            .0
            .values()
            .flat_map(|(action, proof)| proof.iter().chain([action]));
        let commands = actions.filter_map(|action| match &action.call {
            NodeCall::Command(words) => Some(words.as_slice()),
            _ => None,
        });
        commands.collect()
    }

    fn is_one_way(&self) -> bool {
        true
    }

    fn build<'a>(&self, capabilities: &'a Capabilities<'_>, injection: Injection<'a>) -> Built<'a> {
        let nodes = capabilities
            .role_source
            .as_deref()
            .ok_or_else(|| injection.unsupported())?;
        let has_proof = self.0.values().all(|(_, proof)| proof.is_some());
        Ok(Box::new(RunningStep {
            nodes,
            injection,
            has_proof,
        }))
    }
}

struct RunningStep<'a> {
    nodes: &'a dyn RoleSource,
    injection: Injection<'a>,
    has_proof: bool,
}

impl Fault for RunningStep<'_> {
    fn set_up(&mut self) -> Result<String, FaultError> {
        Ok(self.injection.victims().join(", "))
    }

    fn inject(&mut self) -> Result<(), FaultError> {
        self.injection.begin();
        Ok(())
    }

    /// Runs the step on each victim. This happens here rather than in `inject`, because running it yields the evidence.
    fn confirm_effect(&mut self) -> Result<Effect, FaultError> {
        let Injection { name, cx, .. } = self.injection;
        // The occurrences of a repeated fault are named `NAME#N`, and all of them run the step of `NAME`.
        let name = name.split_once('#').map_or(name, |(name, _occurrence)| name);
        let steps = self
            .injection
            .victims()
            .into_iter()
            .map(|node| self.nodes.step(name, node, cx));
        let evidence = steps.collect::<Result<Vec<_>, _>>()?;
        Ok(self.injection.effect(evidence.join("; ")))
    }

    fn recover(&mut self) -> Result<(), FaultError> {
        self.injection.wait();
        Ok(())
    }

    fn confirm_recovery(&mut self) -> Result<Effect, FaultError> {
        Ok(self.injection.recovery("a step is not undone".to_owned()))
    }

    fn aftermath(&mut self) -> Aftermath {
        Aftermath {
            unproven: !self.has_proof,
            ..Aftermath::default()
        }
    }

    fn clean_up(&mut self) -> Result<(), FaultError> {
        Ok(())
    }
}
