//! `command`: a fault made of the user's own commands.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tally_config::{CommandLine, Diagnostics, FaultFamily, FaultTable, Key, Kind, Reader, keys};
use tally_core::{Capability, CommandFault, FaultAction, KindInfo, Primitive};
use tally_request::{Name, Template};

const COMMAND: KindInfo = KindInfo::new(
    "command",
    Capability::Commands,
    "A fault of your own: `do` begins it, `undo` ends it, and `proof` shows that it is in effect.",
);

keys! {
    struct Keys in "[[fault]]" {
        /// command: the program and arguments that begin the fault. If it keeps running, it is killed with its child processes when the fault ends.
        begin as "do": Option<CommandLine> = Kind::Texts;
        /// command: the program and arguments that end the fault, also after Ctrl-C and when Tally is killed. It must be safe to run twice.
        undo: Option<CommandLine> = Kind::Texts;
        /// command: a program and arguments that exit with 0 while the fault is in effect, and with another code before and after. Without it the run is inconclusive.
        proof: Option<CommandLine> = Kind::Texts;
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Command(CommandFault);

impl FaultFamily for Command {
    const KINDS: &[KindInfo] = &[COMMAND];
    const KEYS: &[Key] = Keys::SECTION.keys;

    fn parse(fault: &FaultTable<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        fault.refuse(&["pick"], "its commands are run once: remove it", diagnostics);
        if fault.service.is_none() {
            fault.refuse(
                &["selector"],
                "its commands choose their own victim: remove it",
                diagnostics,
            );
        }

        let example =
            "add what begins the fault: `do = [\"fallocate\", \"-l\", \"1G\", \"{{ folder }}/full\"]`";
        fault.require("do", example, diagnostics);
        let read = |table: &Reader, diagnostics: &mut Diagnostics| {
            let keys = Keys::read(table, diagnostics)?;
            let words = |line: Option<CommandLine>| line.map(|line| line.0);
            Some(CommandFault {
                begin: words(keys.begin)?,
                undo: words(keys.undo).unwrap_or_default(),
                proof: words(keys.proof).unwrap_or_default(),
                by_node: BTreeMap::new(),
            })
        };
        let keys = ["do", "undo", "proof"];
        let mut by_node = fault.for_each_node(&keys, diagnostics, |table, _, diagnostics| {
            read(table, diagnostics)
        })?;
        // The first node's commands become the default, and `by_node` keeps only the commands that differ from them.
        // If the target has no nodes, the commands are read as they are written.
        let default_commands = by_node
            .values()
            .next()
            .cloned()
            .or_else(|| read(fault, diagnostics))?;
        by_node.retain(|_, commands| *commands != default_commands);
        // `{{ port }}` and `{{ folder }}` have the same text for every node here, but stand for different values.
        let uses_own_port_or_folder = default_commands
            .begin
            .iter()
            .flat_map(Template::names)
            .any(|name| matches!(name, Name::Port(None) | Name::Folder));
        let depends_on_node = !by_node.is_empty() || uses_own_port_or_folder;
        if fault.candidates().len() > 1 && !depends_on_node {
            fault
                .invalid("do", "F0210", "the commands are the same whichever node is chosen", diagnostics)
                .label("it would not hit its victim")
                .help("use `{{ node }}`, `{{ index }}`, `{{ host }}` or `{{ port }}`, or name one node in `program`");
        }
        Some(Self(CommandFault {
            by_node,
            ..default_commands
        }))
    }
}

impl FaultAction for Command {
    fn info(&self) -> KindInfo {
        COMMAND
    }

    fn primitive(&self) -> Option<Primitive> {
        Some(Primitive::Command(self.0.clone()))
    }

    fn details(&self) -> String {
        self.0
            .begin
            .iter()
            .map(Template::text)
            .collect::<Vec<_>>()
            .join(" ")
    }

    fn commands(&self) -> Vec<&[Template]> {
        let variants = self.0.by_node.values().chain([&self.0]);
        variants
            .flat_map(|commands| [&commands.begin, &commands.undo, &commands.proof])
            .map(Vec::as_slice)
            .collect()
    }

    fn unprovable(&self) -> Option<&'static str> {
        self.0
            .proof
            .is_empty()
            .then_some("has no `proof`: nobody can tell whether it took effect")
    }
}
