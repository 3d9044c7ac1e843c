//! Patterns for the paths on a disk. A pattern has `#` in place of the numbers and random parts of a name, so that it
//! matches the same file in the next run: `wal/000123.log` becomes `./wal/#.log`.

/// The length of the random part of a name from `mkstemp`.
const MKSTEMP_RANDOM_LENGTH: usize = 6;
/// The length of the random part of a name from Python's `tempfile`. It follows `tmp` and may have underscores.
const PYTHON_RANDOM_LENGTH: usize = 8;

/// Whether `pattern`, the `file` key of a fault, matches `path`. `None` matches every path. A pattern that begins with
/// `./` must match the whole path, with `#` for a number; any other matches the last components.
pub(crate) fn selects(pattern: Option<&str>, path: &str) -> bool {
    let Some(pattern) = pattern else { return true };
    if pattern != "." && !pattern.starts_with("./") {
        return ends_with(path, pattern);
    }

    // A pattern may spell out a suffix that only looks random, so the path is tried at each degree of masking.
    let mask_whole_numbers = |path: &str| {
        let (directory, name) = split_numbered(path);
        format!("{directory}/{name}")
    };
    let forms: [fn(&str) -> String; 4] = [generalize, mask_numbers, anchored, mask_whole_numbers];
    forms.iter().any(|form| ends_with(&form(path), pattern))
}

/// `./PATH`, or `.` for the root.
pub(crate) fn anchored(path: &str) -> String {
    if path.is_empty() {
        ".".to_owned()
    } else {
        format!("./{path}")
    }
}

/// The pattern for `path` and the paths that differ from it only in numbers and random names. It has no secret, and is safe to
/// print.
pub(crate) fn generalize(path: &str) -> String {
    let path = tally_secrets::mask(path);
    let names = path.split('/').map(|name| mask_random_suffix(&mask_uuid(name)));
    let names: Vec<String> = names.collect();
    mask_numbers(&names.join("/"))
}

/// The pattern of the directory of `path`, and its name with only the whole numbers masked. Both are safe to print.
pub(crate) fn split_numbered(path: &str) -> (String, String) {
    let path = tally_secrets::mask(path);
    let (directory, name) = path.rsplit_once('/').unwrap_or(("", &*path));

    let mut masked = String::new();
    for piece in name.split_inclusive(['.', '-']) {
        let word = piece.trim_end_matches(['.', '-']);
        if !word.is_empty() && word.bytes().all(|c| c.is_ascii_digit()) {
            masked.push('#');
            masked += &piece[word.len()..];
        } else {
            masked.extend(piece.chars().map(printable));
        }
    }
    (generalize(directory), masked)
}

fn printable(c: char) -> char {
    if c.is_alphanumeric() || "/.-_ $+=@~:,#".contains(c) {
        c
    } else {
        '?'
    }
}

/// Masks the three short groups of a UUID. One without a digit, such as `face`, would otherwise be kept as a word.
fn mask_uuid(name: &str) -> String {
    let is_short_group = |group: &&str| group.len() == 4 && group.bytes().all(|c| c.is_ascii_hexdigit());
    let mut groups: Vec<&str> = name.split('-').collect();
    for start in 0..groups.len() {
        if let Some([first, short @ .., last]) = groups.get_mut(start..start + 5)
            && first.len() >= 8
            && last.len() >= 12
            && short.iter().all(is_short_group)
        {
            short.fill("#");
        }
    }
    groups.join("-")
}

/// Masks what `mkstemp` appends to a name such as `upload-XXXXXX`, unless it is spelled like a word.
fn mask_random_suffix(name: &str) -> String {
    let first_word = name.split('.').next().unwrap_or(name);
    if first_word.starts_with("tmp") && first_word.len() == "tmp".len() + PYTHON_RANDOM_LENGTH {
        return format!("#{}", &name[first_word.len()..]);
    }

    let stem = name.trim_end_matches(|c: char| c.is_ascii_alphanumeric());
    let suffix = &name[stem.len()..];
    if stem.is_empty() || suffix.len() != MKSTEMP_RANDOM_LENGTH {
        return name.to_owned();
    }

    // `BACKUP`, `Backup` and `part01` are words; `aB3xQz` is not.
    let letters = suffix.trim_end_matches(|c: char| c.is_ascii_digit());
    let is_word = letters.bytes().all(|c| c.is_ascii_uppercase())
        || letters.bytes().skip(1).all(|c| c.is_ascii_lowercase());
    if is_word {
        name.to_owned()
    } else {
        format!("{stem}#")
    }
}

/// Masks numbers, hashes and temporary names, and anchors the path: `wal/000123.log` becomes `./wal/#.log`.
fn mask_numbers(path: &str) -> String {
    let mut pattern = String::new();
    let mut follows_tmp = false;
    for piece in tally_secrets::mask(path).split_inclusive(|c: char| !c.is_ascii_alphanumeric()) {
        let word = piece.trim_end_matches(|c: char| !c.is_ascii_alphanumeric());
        // Mask a long word that follows `tmp` or `temp` in the same name, and any directory named after a hash byte.
        let is_random = follows_tmp && word.len() >= MKSTEMP_RANDOM_LENGTH;
        if is_random || is_hash_directory(piece) {
            pattern.push('#');
        } else {
            pattern += &without_numbers(word);
        }
        follows_tmp = (follows_tmp || matches!(word, "tmp" | "temp")) && !piece.ends_with('/');

        pattern.extend(piece[word.len()..].chars().map(printable));
    }
    anchored(&pattern)
}

/// Whether `piece` is a directory named after one byte of a hash. `db` is far more often a word.
fn is_hash_directory(piece: &str) -> bool {
    piece != "db/"
        && matches!(piece.as_bytes(), [high, low, b'/'] if high.is_ascii_hexdigit() && low.is_ascii_hexdigit())
}

/// Replaces each run of digits with `#`. A hash or a random name is replaced whole, because it differs in the next run.
fn without_numbers(word: &str) -> String {
    let mut masked: Vec<char> = word
        .chars()
        .map(|c| if c.is_ascii_digit() { '#' } else { c })
        .collect();
    masked.dedup_by(|one, other| *one == '#' && *other == '#');

    let digit_runs = masked.iter().filter(|c| **c == '#').count();
    let is_long = word.len() >= 8;
    let is_hex = word.chars().all(|c| c.is_ascii_hexdigit()) && (digit_runs > 0 || is_long);
    // Mask the whole word if it looks like a hash, has several runs of digits, or is a long `tmp...` name.
    if is_hex || digit_runs > 1 || is_long && word.starts_with("tmp") {
        return "#".to_owned();
    }
    masked.into_iter().collect()
}

/// Whether the last names of `path` match those of `pattern`.
pub(crate) fn ends_with(path: &str, pattern: &str) -> bool {
    let mut names = path.rsplit('/');
    pattern
        .rsplit('/')
        .all(|pattern| names.next().is_some_and(|name| matches(name, pattern)))
}

/// Whether one path component matches `pattern`, in which `*` stands for any text.
fn matches(name: &str, pattern: &str) -> bool {
    let mut parts = pattern.split('*');
    let (Some(first), Some(last)) = (parts.next(), parts.next_back()) else {
        return name == pattern;
    };
    let Some(mut rest) = name.strip_prefix(first).and_then(|rest| rest.strip_suffix(last)) else {
        return false;
    };
    // The parts between the stars must occur in order.
    for part in parts {
        let Some((_, after)) = rest.split_once(part) else {
            return false;
        };
        rest = after;
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_matches_whole_names_at_the_end_of_a_path() {
        for pattern in ["0-1.wal", "*.wal", "wal/*", "member/*/0*1*l", "*"] {
            assert!(ends_with("member/wal/0-1.wal", pattern), "{pattern}");
        }
        for pattern in ["wal", "1.wal", "member/*", "x/member/wal/*", "0-1.w*wal"] {
            assert!(!ends_with("member/wal/0-1.wal", pattern), "{pattern}");
        }
    }

    #[test]
    fn the_pattern_of_a_path_selects_its_successors_and_no_other_file() {
        for (path, pattern, successor, other) in [
            ("", ".", "", "db"),
            ("db", "./db", "db", "old/db"),
            ("17", "./#", "18", "LOCK"),
            ("snap.9", "./snap.#", "snap.10", "snap.10.tmp"),
            ("wal/000A-1f.log", "./wal/#-#.log", "wal/deadbeef-2.log", "wal"),
            (
                "bf/tmp_obj_ShoAuS",
                "./#/tmp_obj_#",
                "0a/tmp_obj_XAOd7J",
                "db/tmp_obj_ShoAuS",
            ),
            ("tmp/journal", "./tmp/journal", "tmp/journal", "tmp/snapshot"),
            ("tmpab_cdefg/db", "./#/db", "tmp_x1y__z2/db", "tmp/db"),
            ("7-CuSxuf", "./#-#", "8-uw3zbu", "8-backup"),
            ("db.aB3xyz/log", "./db.#/log", "db.QRStuv/log", "db.Backup/log"),
            ("db.LOCKED", "./db.LOCKED", "db.LOCKED", "db.LOCkED"),
            (
                "e494b56c-3a4e-4935-adcc-07c6f114b9d6/face-1",
                "./#-#-#-#-#/face-#",
                "0f1e2d3c-face-4a01-badf-00112233aabb/face-2",
                "0f1e2d3c-face-4a01-badf-00112233aabb/feed-2",
            ),
            ("seg12", "./seg#", "seg3", "seg"),
            ("{{\u{1b}*", "./????", "{{\u{1b}*", "name"),
        ] {
            assert_eq!(generalize(path), pattern);
            assert!(
                selects(Some(pattern), successor) && !selects(Some(pattern), other),
                "{pattern}"
            );
        }
        assert!(selects(Some("./snap.9"), "snap.9") && !selects(Some("./snap.9"), "snap.8"));
        assert!(selects(Some("./#.myData"), "9.myData"));
    }
}
