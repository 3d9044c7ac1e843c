//! Detects the exits of a driver.
//!
//! The host outlives its driver, so the supervisor sees no process end. Instead the host prints a line for each exit,
//! which this module finds in the output.

use std::fmt;

use crate::crash::Crash;

/// The environment variable that makes a program the host of a driver: the driver's command, as JSON.
pub const DRIVER_COMMAND: &str = "TALLY_DRIVER_COMMAND";
/// What the host prints when the driver has exited. The exit status and a line break follow.
pub const DRIVER_EXITED: &str = "[tally] the driver has exited: ";
/// How many bytes at the end of a line are searched.
const SEARCHED_TAIL_BYTES: usize = 128;

/// How often the driver of one instance has exited.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DriverExits {
    pub first: Crash,
    /// The total number of exits.
    pub count: u32,
    /// Whether the exits happened during a disk fault, to which exiting is a correct reaction.
    pub on_faulty_disk: bool,
}

impl fmt::Display for DriverExits {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Crash {
            program,
            ended,
            lines,
            log,
            ..
        } = &self.first;
        let when = if self.on_faulty_disk {
            " during a disk fault"
        } else {
            ""
        };
        write!(
            f,
            "the driver `{program}` exited {} time(s){when}, first with {ended}",
            self.count
        )?;
        if lines.is_empty() {
            return write!(f, "; it wrote nothing");
        }
        write!(f, "; its last lines, from {}:", log.display())?;
        lines.iter().try_for_each(|line| write!(f, "\n    {line}"))
    }
}

/// Finds the host's reports in its output.
#[derive(Debug, Default)]
pub(crate) struct ExitScanner {
    /// The end of the current line.
    line_tail: Vec<u8>,
    /// The exit statuses that have not been taken yet.
    pub(crate) exits: Vec<String>,
}

impl ExitScanner {
    pub(crate) fn scan(&mut self, output: &[u8]) {
        for part in output.split_inclusive(|byte| *byte == b'\n') {
            self.line_tail.extend_from_slice(part);
            self.line_tail
                .drain(..self.line_tail.len().saturating_sub(SEARCHED_TAIL_BYTES));
            if part.ends_with(b"\n") {
                if let Some((_, status)) = String::from_utf8_lossy(&self.line_tail).split_once(DRIVER_EXITED)
                {
                    self.exits.push(status.trim_end().to_owned());
                }
                self.line_tail.clear();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_exit_is_found_after_an_unfinished_line_wherever_the_output_is_cut() {
        let output = format!(
            "up\n{}{DRIVER_EXITED}signal 11\n{DRIVER_EXITED}exit code 3\n",
            "x".repeat(300)
        );
        for size in 1..=output.len() {
            let mut scanner = ExitScanner::default();
            output
                .as_bytes()
                .chunks(size)
                .for_each(|chunk| scanner.scan(chunk));
            assert_eq!(scanner.exits, ["signal 11", "exit code 3"]);
        }
    }
}
