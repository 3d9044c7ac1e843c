//! Why Compose rejects a file, without the values that it quotes. The secrets of a file that it cannot read are not registered.

use std::path::Path;

use crate::command::last_lines;
use crate::secrets::small_file;

/// What comes before a value or a line of the user's in the errors of compose-go (`dotenv`, `template` and `interpolation`).
const PHRASES_BEFORE_VALUES: [&str; 4] = [
    "unterminated quoted value",
    "in variable name",
    "Invalid template",
    "with another $",
];
/// The byte order marks of UTF-16, as Go quotes them. PowerShell's `>` writes such files.
const UTF16_MARKS: [&str; 2] = [r"\xff\xfe", r"\xfe\xff"];

/// Turns Compose's `stderr` into a message without the secrets of the files in the project's `directory`.
pub(super) fn describe(stderr: &[u8], directory: &Path) -> String {
    let mut why = last_lines(without_user_values(&String::from_utf8_lossy(stderr)).as_bytes());
    // Its other errors quote settings, which may still hold a credential.
    for entry in directory.read_dir().into_iter().flatten().flatten() {
        let name = entry.file_name().to_string_lossy().to_lowercase();
        if name.split('.').any(|part| matches!(part, "yaml" | "yml" | "env")) {
            why = tally_secrets::conceal(&why, &small_file(&entry.path()).unwrap_or_default());
        }
    }
    why
}

/// Cuts Compose's errors off where they first quote the user's text, which may be a secret.
fn without_user_values(stderr: &str) -> String {
    // For a password with a `$`, the warning of an unset variable quotes the rest of it.
    let errors = stderr
        .lines()
        .filter(|line| !line.contains("variable is not set"));
    let errors = errors.collect::<Vec<_>>().join("\n");

    let phrase_ends = PHRASES_BEFORE_VALUES
        .iter()
        .filter_map(|words| Some(errors.find(words)? + words.len()));
    let (reason, quote) = errors.split_at(phrase_ends.min().unwrap_or(errors.len()));
    if UTF16_MARKS.iter().any(|mark| quote.contains(mark)) {
        return format!("{reason}; the file is saved as UTF-16, and Compose needs UTF-8");
    }
    reason.to_owned()
}
