//! Describes a program that ended by itself, and cleans its output for terminals, pages and records.

use std::fmt;
use std::path::PathBuf;

/// The maximum length of a line in characters; the rest is cut off.
const MAX_LINE_CHARS: usize = 300;

/// A program that exited unexpectedly.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Crash {
    /// The instance, as in [`crate::State::label`].
    pub program: String,
    /// `exit code 1`, `signal 11`, or why it could not be started again.
    pub ended: String,
    /// Its last lines, at most 20 of at most 300 characters, control characters escaped.
    pub lines: Vec<String>,
    /// Whether another process was seen to listen on its port after it had exited.
    pub is_port_taken: bool,
    /// The log file with its full output.
    pub log: PathBuf,
}

impl fmt::Display for Crash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}` ended by itself: {}", self.program, self.ended)?;
        if self.lines.is_empty() {
            return write!(f, "; it wrote nothing");
        }
        let is_bind_error = |line: &String| line.to_lowercase().contains("address already in use");
        if self.lines.iter().any(is_bind_error) {
            f.write_str(if self.is_port_taken {
                " (another process listens on its port; stop that process, or use another port)"
            } else {
                // Only its first port is probed, so both causes remain possible.
                " (a port was in use: either another process holds it, or the server must set SO_REUSEADDR to restart on it)"
            })?;
        }
        write!(f, "; its last lines, from {}:", self.log.display())?;
        self.lines.iter().try_for_each(|line| write!(f, "\n    {line}"))
    }
}

/// Makes text safe for a terminal: masks secrets, escapes control and invisible characters, and truncates long lines.
pub(crate) fn sanitize(line: &str) -> String {
    let rules = tally_base::Sanitizer::replacing(&[('\0', "\\0"), ('\t', " "), ('\n', "\\n"), ('\r', "\\r")]);
    rules
        .truncating(MAX_LINE_CHARS, " ...")
        .apply(&tally_secrets::quote(line, MAX_LINE_CHARS))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A program's output cannot clear the screen or change the text direction, and is otherwise unchanged.
    #[test]
    fn text_of_programs_steers_nothing() {
        assert_eq!(
            sanitize("\u{1b}[2J it's \"C:\\x\"\t\u{e4}"),
            "\\u{1b}[2J it's \"C:\\x\" \u{e4}"
        );
        assert_eq!(sanitize("\u{202e}abc\r"), "\\u{202e}abc\\r");
        assert!(sanitize(&"x".repeat(100_000)).len() < 400);
    }
}
