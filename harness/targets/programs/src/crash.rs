//! Describes a program that ended by itself, and cleans its output for terminals, pages and records.

use std::fmt;
use std::path::PathBuf;

/// Characters of a line at most; the rest is cut off.
const LINE: usize = 300;

/// A program that ended without being told to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Crash {
    /// The instance, as [`crate::State::label`] says it.
    pub program: String,
    /// `exit code 1`, `signal 11`, or why it could not be started again.
    pub ended: String,
    /// Its last lines, at most 20 of at most 300 characters, control characters escaped.
    pub lines: Vec<String>,
    /// The log file with its full output.
    pub log: PathBuf,
}

impl fmt::Display for Crash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}` ended by itself: {}", self.program, self.ended)?;
        if self.lines.is_empty() {
            return write!(f, "; it wrote nothing");
        }
        let is_port_taken = |line: &String| line.to_lowercase().contains("address already in use");
        if self.lines.iter().any(is_port_taken) {
            write!(
                f,
                " (its port was in use; to restart on a port that it has served on, a server must set SO_REUSEADDR)"
            )?;
        }
        write!(f, "; its last lines, from {}:", self.log.display())?;
        self.lines.iter().try_for_each(|line| write!(f, "\n    {line}"))
    }
}

/// Makes text safe for a terminal: masks secrets, escapes control and invisible characters, and truncates long lines.
pub(crate) fn plain(line: &str) -> String {
    let mut text = String::new();
    for (index, character) in tally_secrets::mask(line).chars().enumerate() {
        if index == LINE {
            text.push_str(" ...");
            break;
        }
        match character {
            '\t' => text.push(' '),
            // Bidirectional controls and invisible characters.
            '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{feff}' => {
                text.extend(character.escape_unicode());
            }
            _ if character.is_control() => text.extend(character.escape_debug()),
            _ => text.push(character),
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A program's output cannot clear the screen or change the text direction, and is otherwise unchanged.
    #[test]
    fn text_of_programs_steers_nothing() {
        assert_eq!(
            plain("\u{1b}[2J it's \"C:\\x\"\t\u{e4}"),
            "\\u{1b}[2J it's \"C:\\x\" \u{e4}"
        );
        assert_eq!(plain("\u{202e}abc\r"), "\\u{202e}abc\\r");
        assert!(plain(&"x".repeat(100_000)).len() < 400);
    }
}
