//! Recognizes the lines that tools print around a table. They are skipped, unless they have a quote: no tool quotes them.

/// Whether the `cells` of a row are a rule, such as `---+---` of psql, `+---+` of MySQL or `|:--|` of Markdown. Dashes
/// also stand for missing values, so this counts only in a table that has a rule at its header.
pub(crate) fn is_rule<'c>(cells: impl Iterator<Item = &'c [u8]>) -> bool {
    let mut has_line = false;
    for cell in cells {
        if !cell.iter().all(|byte| b"-=+:|,; \t".contains(byte)) {
            return false;
        }
        has_line |= cell
            .windows(2)
            .any(|pair| matches!(pair, b"--" | b"==" | b":-" | b"-:"));
    }
    has_line
}

/// Whether a `line` is a code fence of Markdown, the `#TYPE` line of PowerShell, or a database client's count of rows.
pub(crate) fn is_frame(line: &[u8]) -> bool {
    let line = line.trim_ascii();
    let is_fence = line
        .strip_prefix(b"```")
        .is_some_and(|language| language.iter().all(u8::is_ascii_alphabetic));
    is_fence || line.starts_with(b"#TYPE ") || is_row_count(line)
}

/// `(2 rows)` of psql, `(2 rows affected)` of sqlcmd, `2 rows in set (0.00 sec)` of MySQL.
fn is_row_count(line: &[u8]) -> bool {
    let counted = line.strip_prefix(b"(").unwrap_or(line);
    let digits = counted.iter().take_while(|byte| byte.is_ascii_digit()).count();
    let Some(rest) = counted[digits..].strip_prefix(b" row") else {
        return false;
    };
    let rest = rest.strip_prefix(b"s").unwrap_or(rest);
    digits > 0 && (matches!(rest, b")" | b" affected)") || rest.starts_with(b" in set ("))
}
