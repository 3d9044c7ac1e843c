//! Writes the scripts that tests execute.

use std::path::Path;
use std::process::Command;

/// Writes an executable file, and the folders above it.
///
/// Another process does the writing. If this one did, a child that another test forks meanwhile would inherit the open file,
/// and executing it would fail with "Text file busy".
pub(crate) fn write_script(path: &Path, text: &str) {
    let status = Command::new("sh")
        .args([
            "-c",
            r#"mkdir -p "${0%/*}" && printf %s "$1" >"$0" && chmod 755 "$0""#,
        ])
        .arg(path)
        .arg(text)
        .status();
    assert!(
        status.is_ok_and(|status| status.success()),
        "cannot write {}",
        path.display()
    );
}
