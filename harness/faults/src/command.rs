//! `command`: a fault made of the user's own commands.

use serde::{Deserialize, Serialize};
use tally_config::{CommandLine, Diagnostics, FaultFamily, FaultTable, Key, Kind, keys};
use tally_core::{Capability, CommandFault, FaultAction, KindInfo, Primitive};
use tally_request::Template;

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
        let example =
            "add what begins the fault: `do = [\"fallocate\", \"-l\", \"1G\", \"{{ folder }}/full\"]`";
        fault.require("do", example, diagnostics);
        let keys = Keys::read(fault, diagnostics)?;
        let words = |line: Option<CommandLine>| line.map(|line| line.0);
        let begin = words(keys.begin)?;
        if fault.candidates().len() > 1 {
            fault
                .invalid(
                    "program",
                    "F0210",
                    "the commands of a fault are run once, for one program",
                    diagnostics,
                )
                .label("several")
                .help("name one; the commands get its `{{ port }}` and `{{ folder }}`");
        }
        Some(Self(CommandFault {
            begin,
            undo: words(keys.undo).unwrap_or_default(),
            proof: words(keys.proof).unwrap_or_default(),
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

    fn unprovable(&self) -> Option<&'static str> {
        self.0
            .proof
            .is_empty()
            .then_some("has no `proof`: nobody can tell whether it took effect")
    }
}
