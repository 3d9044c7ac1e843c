//! The limits of the readers. They keep time and memory proportional to the size of the file.

use crate::error::ParseError;

/// The most requests of a file, to all servers together.
pub(super) const MAX_REQUESTS: usize = 100_000;
/// The most headers of a request or a response.
pub(super) const MAX_HEADERS: usize = 1_000;
/// The most words of a file of commands.
pub(super) const MAX_WORDS: usize = 1_000_000;
/// The most bytes of one request, which is also the size limit of an experiment file.
pub(super) const MAX_REQUEST_BYTES: usize = 1 << 20;
/// The most bytes of all requests together. One curl command can repeat a body for any number of URLs.
const MAX_TOTAL_BYTES: usize = 64 << 20;

/// Counts the requests of a file and their bytes.
#[derive(Debug, Default)]
pub(super) struct Budget {
    requests: usize,
    bytes: usize,
}

impl Budget {
    /// Adds a request of this size, which stands at `start..end` of the file.
    pub(super) fn spend(&mut self, bytes: usize, start: usize, end: usize) -> Result<(), ParseError> {
        self.requests += 1;
        self.bytes += bytes;
        if bytes > MAX_REQUEST_BYTES {
            return Err(request_too_large(start, end));
        }
        let message = if self.requests > MAX_REQUESTS {
            format!("the file has more than {MAX_REQUESTS} requests")
        } else if self.bytes > MAX_TOTAL_BYTES {
            format!(
                "the requests together are larger than {} MiB",
                MAX_TOTAL_BYTES >> 20
            )
        } else {
            return Ok(());
        };
        Err(ParseError::new(start, end, message, "import a part of the file"))
    }
}

pub(super) fn request_too_large(start: usize, end: usize) -> ParseError {
    let help = "import it without its body, and add `body_file` to the experiment";
    ParseError::new(start, end, "this request is larger than 1 MiB", help)
}

pub(super) fn too_many_words(at: usize) -> ParseError {
    let message = format!("the file has more than {MAX_WORDS} words");
    ParseError::new(at, at, message, "import a part of the file")
}

/// The beginning of a text of the file, for a message.
pub(super) fn excerpt(text: &str, max_characters: usize) -> String {
    match text.char_indices().nth(max_characters) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text.to_owned(),
    }
}
