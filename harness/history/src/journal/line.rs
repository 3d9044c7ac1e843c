//! What can be told of a log line in any format. It decides which lines are shown, and never a verdict.

/// Only the start of a line is examined, which bounds the cost of a long one.
const EXAMINED_BYTES: usize = 512;

// The classes of bytes. Those of a word are combined with `|`.
const SEPARATOR: u8 = 0;
const HEX_LETTER: u8 = 1;
const LETTER: u8 = 2;
const DIGIT: u8 = 4;

/// A table, because every byte of a log is looked up.
static CLASSES: [u8; 256] = {
    let mut table = [LETTER; 256];
    let mut byte = 0_u8;
    while byte.is_ascii() {
        table[byte as usize] = match byte {
            b'0'..=b'9' => DIGIT,
            b'a'..=b'f' | b'A'..=b'F' => HEX_LETTER,
            b'g'..=b'z' | b'G'..=b'Z' => LETTER,
            _ => SEPARATOR,
        };
        byte += 1;
    }
    table
};

fn examined(line: &[u8]) -> &[u8] {
    &line[..line.len().min(EXAMINED_BYTES)]
}

/// What lines have in common that differ only in numbers, times and ids.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Shape(u64);

impl Shape {
    /// A hash (FNV-1a) of the words that have no digit and are not hexadecimal.
    ///
    /// A program that logs faster than this runs has to wait. So it is one plain loop, which is quick even without optimisation.
    pub fn of(line: &[u8]) -> Self {
        let mut hash = 0xcbf2_9ce4_8422_2325_u64;
        let (mut with_word, mut word_classes) = (hash, SEPARATOR);
        let mut rest = examined(line);
        loop {
            if let [byte, later @ ..] = rest
                && CLASSES[*byte as usize] != SEPARATOR
            {
                word_classes |= CLASSES[*byte as usize];
                with_word = (with_word ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
                rest = later;
                continue;
            }
            if word_classes & (LETTER | DIGIT) == LETTER {
                hash = with_word;
            }
            (with_word, word_classes) = (hash, SEPARATOR);
            let [_, later @ ..] = rest else { return Self(hash) };
            rest = later;
        }
    }
}

/// How alarming the words of a line are.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// Not at all.
    Plain,
    /// It warns, or says that something did not work.
    Warning,
    /// It names an error.
    Error,
}

impl Severity {
    /// That of its most alarming word.
    pub fn of(line: &[u8]) -> Self {
        let words = examined(line).split(|byte| CLASSES[usize::from(*byte)] == SEPARATOR);
        words.map(Self::of_word).max().unwrap_or(Self::Plain)
    }

    fn of_word(word: &[u8]) -> Self {
        // Such as `OSError` and `NullPointerException`.
        if word.ends_with(b"Error") || word.ends_with(b"Exception") {
            return Self::Error;
        }
        let mut buffer = [0_u8; 12];
        let Some(lowercase) = buffer.get_mut(..word.len()) else {
            return Self::Plain;
        };
        lowercase.copy_from_slice(word);
        lowercase.make_ascii_lowercase();
        match &*lowercase {
            b"error" | b"err" | b"fatal" | b"panic" | b"panicked" | b"crit" | b"critical" | b"emerg"
            | b"alert" | b"severe" | b"exception" | b"corrupt" | b"corrupted" | b"oom" => Self::Error,
            b"warn" | b"warning" | b"failed" | b"failure" | b"cannot" | b"unable" | b"refused"
            | b"denied" | b"invalid" | b"bad" | b"timeout" | b"exceeded" | b"aborting" => Self::Warning,
            _ => Self::Plain,
        }
    }
}
