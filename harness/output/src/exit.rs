//! Exit codes: stable, printed in `--help`, the same in `--json`.

use std::process::ExitCode;

use serde::Serialize;

/// How a command ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Exit {
    /// All expectations held.
    Pass,
    /// An expectation failed.
    Fail,
    /// Bad flag, file or expression, or nothing selected.
    BadInput,
    /// No verdict possible: a fault without effect, a lagging load generator, too little data.
    Inconclusive,
    /// A safety violation: a result was lost, wrong, duplicated or conflicting.
    Unsafe,
    /// A required tool, permission or service is missing.
    Environment,
    /// The target did not become ready, or was not healthy when the first fault was due.
    Setup,
    /// A fault could not be reverted, or a resource could not be removed.
    Cleanup,
    /// A bug in Tally.
    Bug,
    /// SIGINT.
    Interrupted,
    /// SIGTERM or SIGHUP.
    Terminated,
}

impl Exit {
    /// All, in the order of their codes.
    pub const ALL: [Self; 11] = [
        Self::Pass,
        Self::Fail,
        Self::BadInput,
        Self::Inconclusive,
        Self::Unsafe,
        Self::Environment,
        Self::Setup,
        Self::Cleanup,
        Self::Bug,
        Self::Interrupted,
        Self::Terminated,
    ];

    /// The process's exit code.
    pub const fn code(self) -> u8 {
        match self {
            Self::Pass => 0,
            Self::Fail => 1,
            Self::BadInput => 2,
            Self::Inconclusive => 3,
            Self::Unsafe => 4,
            Self::Environment => 5,
            Self::Setup => 6,
            Self::Cleanup => 7,
            Self::Bug => 70,
            Self::Interrupted => 130,
            Self::Terminated => 143,
        }
    }

    /// The word at the head of a summary.
    pub const fn word(self) -> &'static str {
        match self {
            Self::Pass => "PASS",
            Self::Fail => "FAIL",
            Self::BadInput => "BAD INPUT",
            Self::Inconclusive => "INCONCLUSIVE",
            Self::Unsafe => "UNSAFE",
            Self::Environment => "ENVIRONMENT",
            Self::Setup => "SETUP FAILED",
            Self::Cleanup => "CLEANUP INCOMPLETE",
            Self::Bug => "BUG",
            Self::Interrupted | Self::Terminated => "INTERRUPTED",
        }
    }

    /// The human-readable name.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Pass => "pass",
            Self::Fail => "fail",
            Self::BadInput => "bad input",
            Self::Inconclusive => "inconclusive",
            Self::Unsafe => "unsafe",
            Self::Environment => "environment",
            Self::Setup => "setup",
            Self::Cleanup => "cleanup",
            Self::Bug => "bug",
            Self::Interrupted => "interrupted",
            Self::Terminated => "terminated",
        }
    }

    /// When it is used, in one line.
    pub const fn meaning(self) -> &'static str {
        match self {
            Self::Pass => "all expectations held",
            Self::Fail => "an expectation failed",
            Self::BadInput => "a flag, file or expression is invalid, or nothing was selected",
            Self::Inconclusive => {
                "a fault had no effect, the load generator lagged, or there is too little data"
            }
            Self::Unsafe => "a safety violation: a result was lost, wrong, duplicated or conflicting",
            Self::Environment => "a required tool, permission or service is missing (see `tally doctor`)",
            Self::Setup => "the target did not become ready, or was not healthy before the first fault",
            Self::Cleanup => "a fault could not be reverted, or a resource could not be removed",
            Self::Bug => "an internal error",
            Self::Interrupted => "by Ctrl-C (143: by SIGTERM or SIGHUP); the partial run is kept",
            Self::Terminated => "by SIGTERM or SIGHUP (130: by Ctrl-C); the partial run is kept",
        }
    }

    /// Advice for the user after this exit code.
    pub const fn advice(self) -> &'static str {
        match self {
            Self::Pass => "`tally report latest` shows the measurements.",
            Self::Fail => "`tally report latest` shows the expectation and the measured value.",
            Self::BadInput => {
                "The error shows the location and a fix; `tally validate` checks a file without running it."
            }
            Self::Inconclusive => "The warnings in `tally report latest` explain why, and how to fix it.",
            Self::Unsafe => "`tally check latest` lists the affected requests.",
            Self::Environment => "`tally doctor` explains how to get it.",
            Self::Setup => {
                "The report gives the reason; the programs' output is in `logs` in the run folder."
            }
            Self::Cleanup => "`tally status --leaks` shows what is left.",
            Self::Bug => "Please report it, and attach the run folder.",
            Self::Interrupted | Self::Terminated => "`tally report latest` shows the partial results.",
        }
    }

    /// Rank when several apply: the first of 70, 4, 130/143, 1, 2, 6, 5, 3, 7, 0 wins.
    const fn rank(self) -> u8 {
        match self {
            Self::Bug => 0,
            Self::Unsafe => 1,
            Self::Interrupted | Self::Terminated => 2,
            Self::Fail => 3,
            Self::BadInput => 4,
            Self::Setup => 5,
            Self::Environment => 6,
            Self::Inconclusive => 7,
            Self::Cleanup => 8,
            Self::Pass => 9,
        }
    }

    /// The one of two exit codes that takes precedence.
    #[must_use]
    pub const fn worse(self, other: Self) -> Self {
        if other.rank() < self.rank() { other } else { self }
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        Self::from(exit.code())
    }
}

/// The help text on the precedence of exit codes.
const PRECEDENCE_HELP: &str = "\
When several apply, the first of 70, 4, 130/143, 1, 2, 6, 5, 3, 7, 0 is used; the report and --json list
the others as warnings and errors.";

/// All exit codes with their meanings, for `--help`.
pub fn table() -> String {
    // The line of `Interrupted` also describes `Terminated`.
    let listed = Exit::ALL.into_iter().filter(|exit| *exit != Exit::Terminated);
    let line = |exit: Exit| format!("{:>5}  {:<12}  {}\n", exit.code(), exit.name(), exit.meaning());
    format!(
        "Exit codes:\n{}{PRECEDENCE_HELP}",
        listed.map(line).collect::<String>()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A passing part never hides a failing one, in either order.
    #[test]
    fn the_worse_of_two_does_not_depend_on_their_order() {
        for a in Exit::ALL {
            assert_eq!(a.worse(Exit::Pass), a);
            for b in Exit::ALL.into_iter().filter(|b| b.rank() != a.rank()) {
                assert_eq!(a.worse(b), b.worse(a));
            }
        }
        assert_eq!(Exit::Fail.worse(Exit::Unsafe), Exit::Unsafe);
        assert_eq!(Exit::Inconclusive.worse(Exit::Cleanup), Exit::Inconclusive);
    }

    /// The documented precedence is the one that is used, and the table has every code.
    #[test]
    fn the_table_says_what_is_so() {
        let table = table();
        let words = table.split(" is used").next().unwrap();
        let order: Vec<u8> = words
            .rsplit("the first of ")
            .next()
            .unwrap()
            .split([',', '/'])
            .map(|code| code.trim().parse().unwrap())
            .collect();
        let mut ranked = Exit::ALL;
        ranked.sort_by_key(|exit| exit.rank());
        assert_eq!(order, ranked.map(Exit::code));
        for exit in Exit::ALL {
            assert!(table.contains(&exit.code().to_string()), "{exit:?}");
        }
    }
}
