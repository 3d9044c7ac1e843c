//! Prints results and notes.

use std::io::Write as _;

/// Unlike `println!`, does not panic on a closed pipe, as in `cargo bench -- --list | head`.
pub(crate) fn print(text: &str) {
    let _ = writeln!(std::io::stdout().lock(), "{text}");
}

pub(crate) fn note(text: &str) {
    let _ = writeln!(std::io::stderr().lock(), "{text}");
}
