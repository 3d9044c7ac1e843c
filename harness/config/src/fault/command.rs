//! A fault defined by the user's own commands: its keys, help texts and type. `harness/targets/programs` runs the commands.

use serde::{Deserialize, Serialize};
use tally_history::Subject;
use tally_request::Template;

use super::Family;
use crate::FaultKind;
use crate::Service;
use crate::diagnose::Diagnostics;
use crate::keys::Reader;
use crate::keys::{Key, Kind, Word, optional};

/// The kind's name and help text.
const COMMAND: Word = (
    "command",
    "A fault of your own: `do` begins it, `undo` ends it, `proof` shows that it is there.",
);

/// Its keys.
const KEYS: &[Key] = &[
    optional(
        "do",
        Kind::Texts,
        "command: program and arguments that begin the fault. If it goes on, it is ended with all that it started when the fault is over.",
    ),
    optional(
        "undo",
        Kind::Texts,
        "command: program and arguments that end the fault, also after Ctrl-C and when Tally is killed. They must also work when run twice.",
    ),
    optional(
        "proof",
        Kind::Texts,
        "command: program and arguments that end with exit code 0 while the fault is there, and with another before and after. Without it a run is inconclusive.",
    ),
];

/// Commands of a fault, each a program and its arguments.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Command {
    /// The command that injects the fault.
    #[serde(rename = "do")]
    pub begin: Vec<Template>,
    /// The command that ends the fault; may be empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub undo: Vec<Template>,
    /// The command that confirms the fault's effect; may be empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub proof: Vec<Template>,
}

impl Family for Command {
    const KINDS: &[Word] = &[COMMAND];
    const KEYS: &[Key] = KEYS;

    fn check(&self, reader: &Reader, _: &Service, hit: &[String], diagnostics: &mut Diagnostics) {
        if hit.len() > 1 {
            diagnostics
                .at(
                    &reader.place_of("program"),
                    "F0210",
                    "the commands of a fault are run once, for one program",
                )
                .label("several")
                .help("name one, whose `{{ port }}` and `{{ folder }}` they are told");
        }
    }

    fn hits(_: &str, subject: Subject) -> bool {
        subject == Subject::Service
    }

    fn read(reader: &Reader, _: &str, _: Subject, diagnostics: &mut Diagnostics) -> Option<FaultKind> {
        reader.refuse(&["pick"], "its commands are run once: leave it out", diagnostics);
        if !reader.has("do") {
            diagnostics
            .at(&reader.place, "F0202", "`do` is missing for `kind = \"command\"`")
            .label("in this table")
            .help("add what begins the fault: `do = [\"fallocate\", \"-l\", \"1G\", \"{{ folder }}/full\"]`");
        }
        let mut command = |key| {
            reader
                .get(key, diagnostics)
                .map(|line: crate::CommandLine| line.0)
        };
        let (begin, undo, proof) = (command("do"), command("undo"), command("proof"));
        Some(FaultKind::Command(Self {
            begin: begin?,
            undo: undo.unwrap_or_default(),
            proof: proof.unwrap_or_default(),
        }))
    }

    fn kind(&self) -> &'static str {
        COMMAND.0
    }

    fn says(&self) -> String {
        let words: Vec<&str> = self.begin.iter().map(Template::text).collect();
        words.join(" ")
    }
}
