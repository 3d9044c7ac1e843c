//! The manual stays short: each part has a budget of words, so a new section pays with a cut in its own part.

use super::{files, has_extension, read};

/// The start of the paths of each part, and its budget. The first match counts.
const BUDGETS: [(&str, usize); 6] = [
    ("docs/guides/", 17_170),
    ("docs/reference/", 14_310),
    ("docs/platform/", 9_540),
    ("docs/benchmarks/", 1_940),
    ("docs/internals/", 1_290),
    ("docs/", 5_750),
];

/// The words outside marks such as `<!-- generated -->` and `<!-- /generated -->`, between which a program writes.
fn written_words(text: &str) -> usize {
    let mut is_written = true;
    let lines = text.lines().filter(|line| {
        let is_mark = line.starts_with("<!-- ");
        if is_mark {
            is_written = line.starts_with("<!-- /");
        }
        is_written && !is_mark
    });
    lines.flat_map(str::split_whitespace).count()
}

#[test]
fn each_part_of_the_manual_keeps_its_budget() {
    let mut words = [0; BUDGETS.len()];
    for page in files("docs/").iter().filter(|page| has_extension(page, "md")) {
        let part = BUDGETS.iter().position(|(start, _)| page.starts_with(start));
        words[part.unwrap()] += written_words(&read(page));
    }
    for ((part, budget), words) in BUDGETS.into_iter().zip(words) {
        assert!(words <= budget, "{part} has {words} words, and may have {budget}");
    }
}

#[test]
fn only_written_words_count() {
    assert_eq!(written_words("a b\n<!-- t -->\nc\n<!-- /t -->\nd\n"), 3);
}
