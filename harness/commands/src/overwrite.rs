//! Refuses to replace a file that Tally did not write. Its own are recognised by their content, so they may be moved or committed.

use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use tally_output::CommandError;

/// How much of a file is searched for its mark.
const MARK_SEARCH_BYTES: u64 = 64 << 10;
/// The last line of an imported experiment, up to its checksum.
const CHECKSUM_PREFIX: &str = "# Written by `tally import`, which replaces this file unless it was edited: ";

/// What a command writes.
#[derive(Clone, Copy, Debug)]
pub enum Kind {
    /// An HTML report.
    Page,
    /// An SVG chart.
    Chart,
    /// JUnit XML.
    Junit,
    /// The Markdown of `tally evaluate`.
    Evaluation,
    /// The figures of the trials of `tally evaluate`, as CSV.
    Figures,
    /// A man page.
    Manual,
}

impl Kind {
    /// What every release has written near the start of such a file.
    const fn mark(self) -> &'static str {
        match self {
            Self::Page => " - Tally</title>\n<style>:root{",
            Self::Chart => "</title>\n<style>:root{--bg:",
            Self::Junit => "<testsuites name=\"tally\" ",
            Self::Evaluation => "\nWritten by `tally evaluate",
            Self::Figures => "metric,arm,pair,seed,value",
            Self::Manual => "\n.TH tally",
        }
    }

    fn is_marked_in(self, file: &Path) -> bool {
        let mut head = Vec::new();
        let read = File::open(file).and_then(|file| file.take(MARK_SEARCH_BYTES).read_to_end(&mut head));
        read.is_ok() && String::from_utf8_lossy(&head).contains(self.mark())
    }
}

/// Checks that `file` may be written as `kind`. Call it before the work whose result goes there.
///
/// # Errors
/// If another file is there.
pub fn check(file: &Path, kind: Kind) -> Result<(), CommandError> {
    refuse_unless(file, || kind.is_marked_in(file))
}

/// Like [`check`], for the documents of one report, which are written atomically.
///
/// # Errors
/// Each other file or link that is there.
pub fn check_documents(documents: impl IntoIterator<Item = (PathBuf, Kind)>) -> Result<(), CommandError> {
    check_each(documents, |(file, kind)| {
        refuse_link(&file)?;
        check(&file, kind)
    })
}

/// Like [`check_documents`], for a `page` and the files that Tally writes beside it, which have no mark of their own.
pub(crate) fn check_with_page(page: &Path, others: &[&str]) -> Result<(), CommandError> {
    check_documents([(page.to_owned(), Kind::Page)])?;
    // A page that exists has passed the check above, so the files beside it are Tally's too.
    let is_written_by_tally = || has_content(page);
    check_each(others, |name| {
        let file = page.with_file_name(name);
        refuse_link(&file)?;
        refuse_unless(&file, is_written_by_tally)
    })
}

/// Goes on after a refusal, so that the user learns of every file that is in the way.
fn check_each<T>(
    files: impl IntoIterator<Item = T>,
    check_one: impl FnMut(T) -> Result<(), CommandError>,
) -> Result<(), CommandError> {
    CommandError::if_any(files.into_iter().map(check_one).filter_map(Result::err))
}

/// An atomic write renames a new file over the old name, so it would destroy a link instead of following it.
fn refuse_link(file: &Path) -> Result<(), CommandError> {
    if !file.is_symlink() {
        return Ok(());
    }
    Err(CommandError::refusal(
        format!("{} would be overwritten, and is a symbolic link", file.display()),
        "choose another place, or remove the link",
    ))
}

/// Like [`check`], for an experiment. Users edit experiments, so the existing file must either equal `text` or still match
/// the checksum that [`sealed`] appended.
pub(crate) fn check_experiment(file: &Path, text: &str) -> Result<(), CommandError> {
    let is_written_by_tally = || {
        let found = tally_tables::read_text(file, tally_config::MAX_FILE_BYTES as u64);
        found.is_ok_and(|found| found == text || is_sealed(&found))
    };
    refuse_unless(file, is_written_by_tally)
}

/// `text` with a last line by which [`check_experiment`] recognises it.
pub(crate) fn sealed(text: &str) -> String {
    // FNV-1a.
    let hash_byte = |sum: u32, byte: u8| (sum ^ u32::from(byte)).wrapping_mul(0x0100_0193);
    format!(
        "{text}\n{CHECKSUM_PREFIX}{:08x}\n",
        text.bytes().fold(0x811c_9dc5, hash_byte)
    )
}

fn is_sealed(found: &str) -> bool {
    // Git may have converted the line endings.
    let found = found.replace("\r\n", "\n");
    found
        .rsplit_once(&format!("\n{CHECKSUM_PREFIX}"))
        .is_some_and(|(text, _)| sealed(text) == found)
}

/// Whether writing to `file` would destroy something. `/dev/stdout` may lead to a file, but that is the shell's choice.
fn has_content(file: &Path) -> bool {
    let is_stream = ["/dev/stdout", "/dev/stderr", "/dev/fd", "/proc"]
        .iter()
        .any(|stream| file.starts_with(stream));
    !is_stream
        && file
            .metadata()
            .is_ok_and(|found| found.is_file() && found.len() > 0)
}

fn refuse_unless(file: &Path, is_written_by_tally: impl Fn() -> bool) -> Result<(), CommandError> {
    if !has_content(file) || is_written_by_tally() {
        return Ok(());
    }
    Err(CommandError::refusal(
        format!(
            "{} would be overwritten, and is not what this command wrote there",
            file.display()
        ),
        "choose another place, or remove the file",
    ))
}
