//! The keys that aim a fault at a disk call.
//!
//! For example, `on = "sync"`, `nth = 3` and `file = "wal/*.log"` trigger the fault at the third sync of such a file.
//! `during` says when counting begins, and `within` how long to wait for the call.

use tally_config::{Diagnostics, FaultTable, Service, choices, parse_duration};
use tally_core::{Capability, DiskCall, Moment};
use tally_request::{Name, Template};

pub(crate) const KEYS: [&str; 5] = ["on", "nth", "file", "during", "within"];

choices! {
    pub(crate) enum Call {
        /// A write. With `state = "torn"`, this write is torn.
        Write = "write",
        /// A sync of a file or directory, which never completes.
        Sync = "sync",
        /// The creation of a file, directory or link.
        Create = "create",
        /// A rename; `file` is the new name.
        Rename = "rename",
        /// The removal of a file or directory.
        Remove = "remove",
        /// A truncation, also by `O_TRUNC`.
        Truncate = "truncate",
    }

    pub(crate) enum During {
        /// At `at`.
        Load = "load",
        /// When the program first starts, before the load. `at` must be 0s.
        Startup = "startup",
        /// When the program restarts after a first crash at `at`. A disk error needs another fault to restart it.
        Recovery = "recovery",
        /// When a `stop` after `at` asks the program to shut down.
        Shutdown = "shutdown",
    }
}

impl From<Call> for DiskCall {
    fn from(call: Call) -> Self {
        match call {
            Call::Write => Self::Write,
            Call::Sync => Self::Sync,
            Call::Create => Self::Create,
            Call::Rename => Self::Rename,
            Call::Remove => Self::Remove,
            Call::Truncate => Self::Truncate,
        }
    }
}

impl From<During> for Moment {
    fn from(during: During) -> Self {
        match during {
            During::Load => Self::Load,
            During::Startup => Self::Startup,
            During::Recovery => Self::Recovery,
            During::Shutdown => Self::Shutdown,
        }
    }
}

/// Reports a trigger that could never strike.
pub(crate) fn check(
    fault: &FaultTable<'_>,
    file: Option<&str>,
    during: During,
    diagnostics: &mut Diagnostics,
) {
    if fault.service.is_none() || !fault.capabilities.contains(&Capability::Disk) {
        fault.refuse(
            &KEYS,
            "it is for programs that Tally starts: remove it",
            diagnostics,
        );
    } else if !fault.has("on") {
        let help = "add the call at which it strikes, such as `on = \"write\"` or `on = \"sync\"`";
        fault.refuse(&["nth", "file", "within"], help, diagnostics);
        // `during = "load"` is valid without `on`: it limits a hunt (the search for a failing schedule of faults) to
        // the load phase.
        if during != During::Load {
            fault.refuse(&["during"], help, diagnostics);
        }
    } else if during == During::Startup {
        check_startup(fault, diagnostics);
    }

    if file.is_some_and(|file| !is_in_data_directory(file)) {
        fault
            .invalid(
                "file",
                "F0205",
                "`file` is not the end of a path within the data directory",
                diagnostics,
            )
            .label("matches no file")
            .help("write a name such as `db`, or a pattern such as `wal/*.log`");
    }
}

/// Whether `file` is the data directory itself (`.`), or a relative pattern without placeholders, `..` or `**`.
fn is_in_data_directory(file: &str) -> bool {
    let mut names = file.strip_prefix("./").unwrap_or(file).split('/');
    let has_placeholder = file.contains("{{");
    let has_only_plain_names = names.all(|name| !["", ".", "..", "**"].contains(&name));
    file == "." || (has_only_plain_names && !has_placeholder)
}

/// Reports the keys that contradict `during = "startup"`.
fn check_startup(fault: &FaultTable<'_>, diagnostics: &mut Diagnostics) {
    fault.refuse(
        &["every", "role"],
        "the first start happens once, before any node has a role: remove it",
        diagnostics,
    );
    let at = fault.node("at").and_then(|node| parse_duration(node.text()?));
    if at.is_some_and(|at| !at.is_zero()) {
        fault
            .invalid(
                "at",
                "F0601",
                "the first start comes before the measure phase",
                diagnostics,
            )
            .label("too late")
            .help("write `at = \"0s\"`, or `during = \"recovery\"` to hit a restart");
    }
    let draws_victims = fault
        .selector
        .is_some_and(|selector| selector.pick.victim_count(selector.among.len()) < selector.among.len());
    if draws_victims {
        fault
            .invalid(
                "during",
                "F0210",
                "victims cannot be drawn before they start",
                diagnostics,
            )
            .label("needs fixed victims")
            .help("name one node in `program`, or add `pick = \"all\"`");
    }
}

/// Reports, at `key`, a victim whose disk calls Tally cannot see.
pub(crate) fn require_disk(fault: &FaultTable<'_>, key: &str, diagnostics: &mut Diagnostics) {
    if let Some(service) = fault.service
        && let Some(name) = fault
            .candidates()
            .iter()
            .find(|name| !has_data_directory(service, name))
    {
        fault
            .invalid(
                key,
                "F0701",
                format!("`{}` cannot reach the data of `{name}`", fault.kind.name),
                diagnostics,
            )
            .label("it would have no effect")
            .help("let Tally start the program, and have its `command` keep the data in `{{ folder }}`");
    }
}

/// Whether the program uses `{{ folder }}`, the only directory on the disk that fails.
fn has_data_directory(service: &Service, name: &str) -> bool {
    let programs = service.programs.iter().filter(|program| program.name == name);
    let mut placeholders = programs
        .flat_map(|program| program.templates())
        .flat_map(Template::names);
    placeholders.any(|name| matches!(name, Name::Folder))
}
