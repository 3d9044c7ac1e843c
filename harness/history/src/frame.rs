//! Lines in independent zstd frames, so that whatever a crash leaves is a readable prefix.
//!
//! A frame ends when it has 1 MiB or is 1 s old. Frames have a checksum and consist of whole lines, so they can be decoded
//! in any order and by several threads. If the last frame is incomplete, as after a crash, the reader stops before it and
//! reports a torn tail. Anything else that does not decode is damage, and an error.

use std::borrow::Cow;
use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use zstd::bulk::{Compressor, Decompressor};
use zstd::zstd_safe::{self, CParameter};

use crate::append::Appender;
use crate::durable::open;
use crate::error::{HistoryError, Result};

/// A frame is closed when it holds this many bytes of text.
pub const FRAME_BYTES: usize = 1 << 20;
/// A frame is closed when its first line is this old.
pub const FRAME_AGE: Duration = Duration::from_secs(1);
/// The largest frame, before and after compression. One line of 8,192 tasks with 2,048-bit signatures fits.
pub const FRAME_LIMIT: usize = 64 << 20;
/// The zstd level. Lines are compressed while load is sent, so CPU time matters more than size.
const ZSTD_LEVEL: i32 = 1;
/// A table of 1,024 matches stays in the first-level cache, and a line's best match is in the lines just before it anyway.
const HASH_LOG: u32 = 10;

/// Writes lines; a crash loses at most the open frame. Its methods fail if a file cannot be written.
pub struct FrameWriter {
    path: PathBuf,
    file: Appender,
    /// The number of lines in the open frame.
    line_count: u32,
    has_written_frame: bool,
    /// The text of the open frame, not yet compressed.
    lines: Vec<u8>,
    compressed: Vec<u8>,
    /// When the open frame got its first line; none while it is empty.
    frame_opened_at: Option<Instant>,
    compressor: Compressor<'static>,
}

impl std::fmt::Debug for FrameWriter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("FrameWriter")
            .field("path", &self.path)
            .finish_non_exhaustive()
    }
}

#[expect(clippy::missing_errors_doc, reason = "stated once, on the type")]
impl FrameWriter {
    /// Creates `path`.
    pub fn create(path: &Path) -> Result<Self> {
        let failed = |error| HistoryError::io("compress for", path)(error);
        let mut compressor = Compressor::new(ZSTD_LEVEL).map_err(failed)?;
        for parameter in [CParameter::ChecksumFlag(true), CParameter::HashLog(HASH_LOG)] {
            compressor.set_parameter(parameter).map_err(failed)?;
        }
        Ok(Self {
            path: path.to_owned(),
            file: Appender::create(path)?,
            line_count: 0,
            has_written_frame: false,
            lines: Vec::new(),
            compressed: Vec::new(),
            frame_opened_at: None,
            compressor,
        })
    }

    /// Appends one line.
    ///
    /// # Errors
    /// If it cannot be turned into JSON, is longer than a frame may be, or the file cannot be written.
    pub fn line<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<()> {
        let line_start = self.lines.len();
        if let Err(error) = serde_json::to_writer(&mut self.lines, value) {
            self.lines.truncate(line_start);
            return Err(HistoryError::json(&self.path)(error));
        }
        self.end_line(line_start)
    }

    /// Appends the line of JSON that `write` produces.
    pub(crate) fn raw_line(&mut self, write: impl FnOnce(&mut Vec<u8>)) -> Result<()> {
        let line_start = self.lines.len();
        write(&mut self.lines);
        self.end_line(line_start)
    }

    /// Masks and terminates the line that begins at `line_start`.
    fn end_line(&mut self, line_start: usize) -> Result<()> {
        if let Cow::Owned(masked) = tally_secrets::gate::Content::Json.mask(&self.lines[line_start..]) {
            self.lines.truncate(line_start);
            self.lines.extend_from_slice(&masked);
        }
        self.lines.push(b'\n');
        // A huge line gets a frame of its own, so that the earlier lines cannot push it over the limit.
        if self.lines.len() > FRAME_LIMIT / 2 && line_start > 0 {
            let line = self.lines.split_off(line_start);
            self.flush()?;
            self.lines = line;
        }
        if self.lines.len() > FRAME_LIMIT {
            self.lines.clear();
            let error = std::io::Error::other("a line is longer than 64 MiB");
            return Err(HistoryError::io("write to", &self.path)(error));
        }
        let frame_opened_at = *self.frame_opened_at.get_or_insert_with(Instant::now);
        self.line_count += 1;
        // At high rates, reading the clock for every line would be a tenth of the line's cost.
        let should_read_clock = self.line_count < 256 || self.line_count.is_multiple_of(256);
        if self.lines.len() >= FRAME_BYTES || (should_read_clock && frame_opened_at.elapsed() >= FRAME_AGE) {
            self.flush()?;
        }
        Ok(())
    }

    /// Closes the open frame if it is old enough; call it about once a second while nothing is written.
    pub fn tick(&mut self) -> Result<()> {
        match self.frame_opened_at {
            Some(frame_opened_at) if frame_opened_at.elapsed() >= FRAME_AGE => self.flush(),
            // Retries what a full disk has not taken yet.
            _ => self
                .file
                .append(&[])
                .map_err(HistoryError::io("write to", &self.path)),
        }
    }

    /// Closes the open frame.
    ///
    /// # Errors
    /// If the file cannot be written; what it holds stays readable.
    pub fn flush(&mut self) -> Result<()> {
        self.frame_opened_at = None;
        self.line_count = 0;
        if self.lines.is_empty() {
            return Ok(());
        }
        self.write_frame()
    }

    fn write_frame(&mut self) -> Result<()> {
        self.has_written_frame = true;
        self.compressed.clear();
        self.compressed.reserve(zstd::compress_bound(self.lines.len()));
        self.compressor
            .compress_to_buffer(&self.lines, &mut self.compressed)
            .map_err(HistoryError::io("compress for", &self.path))?;
        self.lines.clear();
        let written = self.file.append(&self.compressed);
        written.map_err(HistoryError::io("write to", &self.path))
    }

    /// Closes the last frame and makes the file durable.
    pub fn finish(mut self) -> Result<()> {
        self.flush()?;
        if !self.has_written_frame {
            // `zstdcat` rejects a file without a frame.
            self.write_frame()?;
        }
        self.file
            .finish()
            .map_err(HistoryError::io("write to", &self.path))
    }
}

/// How a file ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tail {
    /// After a whole frame or line.
    Clean,
    /// In the middle of a frame or line, which began at this byte; what follows is lost.
    Torn {
        /// Where the readable prefix ends, in bytes.
        offset: u64,
    },
}

/// One compressed frame.
#[derive(Clone, Debug)]
pub struct Frame {
    /// Its number in the file, from 0.
    pub index: u64,
    /// Where it begins, in bytes.
    pub offset: u64,
    bytes: Vec<u8>,
}

impl Frame {
    /// The error for a line in this frame that cannot be parsed.
    pub(crate) fn damaged(&self, path: &Path, error: impl std::fmt::Display) -> HistoryError {
        HistoryError::Damaged {
            path: path.to_owned(),
            offset: self.offset,
            what: format!("in the frame that begins here: {error}"),
        }
    }
}

/// Hands out compressed frames in file order; decoding is left to [`FrameDecoder`], which other threads may own.
#[derive(Debug)]
pub struct FrameReader {
    path: PathBuf,
    file: File,
    /// Bytes that were read from the file. Those before `consumed` have been handed out as frames.
    pending: Vec<u8>,
    consumed: usize,
    /// Where the next frame begins in the file.
    next_offset: u64,
    next_index: u64,
    /// Whether the end of the file has been read.
    is_at_end_of_file: bool,
    tail: Tail,
}

impl FrameReader {
    /// Opens a file that [`FrameWriter`] wrote, finished or not.
    ///
    /// # Errors
    /// If it cannot be opened.
    pub fn open(path: &Path) -> Result<Self> {
        Ok(Self {
            path: path.to_owned(),
            file: open(path)?,
            pending: Vec::new(),
            consumed: 0,
            next_offset: 0,
            next_index: 0,
            is_at_end_of_file: false,
            tail: Tail::Clean,
        })
    }

    /// How the file ended; known once [`FrameReader::next_frame`] returned none.
    pub fn tail(&self) -> Tail {
        self.tail
    }

    /// The next frame, or none at the end of the readable prefix.
    ///
    /// # Errors
    /// If the file cannot be read or is damaged (not merely torn).
    pub fn next_frame(&mut self) -> Result<Option<Frame>> {
        loop {
            let rest = &self.pending[self.consumed..];
            if rest.is_empty() && self.is_at_end_of_file {
                return Ok(None);
            }
            if let Ok(length) = zstd_safe::find_frame_compressed_size(rest) {
                let frame = Frame {
                    index: self.next_index,
                    offset: self.next_offset,
                    bytes: rest[..length].to_vec(),
                };
                self.consumed += length;
                self.next_offset += length as u64;
                self.next_index += 1;
                return Ok(Some(frame));
            }
            // No whole frame is pending: the bytes are damaged, torn, or not all read yet.
            let has_wrong_start = !rest.is_empty() && !could_begin_frame(rest);
            if has_wrong_start || rest.len() > FRAME_LIMIT {
                return Err(self.damaged("not the beginning of a frame"));
            }
            if self.is_at_end_of_file {
                self.tail = Tail::Torn {
                    offset: self.next_offset,
                };
                self.pending.clear();
                self.consumed = 0;
                return Ok(None);
            }
            self.read_more()?;
        }
    }

    fn read_more(&mut self) -> Result<()> {
        self.pending.drain(..self.consumed);
        self.consumed = 0;
        // At least doubles the buffer, so that a large frame takes only a few attempts.
        let wanted = self.pending.len().max(FRAME_BYTES / 2);
        let read = (&mut self.file)
            .take(wanted as u64)
            .read_to_end(&mut self.pending)
            .map_err(HistoryError::io("read", &self.path))?;
        self.is_at_end_of_file = read < wanted;
        Ok(())
    }

    fn damaged(&self, what: &str) -> HistoryError {
        HistoryError::Damaged {
            path: self.path.clone(),
            offset: self.next_offset,
            what: what.into(),
        }
    }
}

/// True if `bytes` may continue to a frame: the magic number, a part of it, or zeros that a crash of the host left.
fn could_begin_frame(bytes: &[u8]) -> bool {
    let magic = zstd_safe::MAGICNUMBER.to_le_bytes();
    let length = bytes.len().min(magic.len());
    bytes[..length] == magic[..length] || bytes.iter().all(|byte| *byte == 0)
}

/// Decodes frames; one per thread.
pub struct FrameDecoder {
    decompressor: Decompressor<'static>,
    text: Vec<u8>,
}

impl std::fmt::Debug for FrameDecoder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("FrameDecoder").finish_non_exhaustive()
    }
}

impl FrameDecoder {
    /// A decoder.
    ///
    /// # Errors
    /// If there is no memory for it.
    pub fn new() -> Result<Self> {
        let decompressor =
            Decompressor::new().map_err(HistoryError::io("decompress", Path::new("a frame")))?;
        Ok(Self {
            decompressor,
            text: Vec::new(),
        })
    }

    /// The text of a frame: whole lines, each with its newline.
    ///
    /// # Errors
    /// If its checksum is wrong or it claims to be larger than 64 MiB; `path` is named in the error.
    pub fn text<'a>(&'a mut self, frame: &Frame, path: &Path) -> Result<&'a [u8]> {
        let damaged = |what: String| HistoryError::Damaged {
            path: path.to_owned(),
            offset: frame.offset,
            what,
        };
        let size = match zstd_safe::get_frame_content_size(&frame.bytes) {
            Ok(Some(size)) if size <= FRAME_LIMIT as u64 => size as usize,
            _ => return Err(damaged("a frame without a size, or larger than 64 MiB".into())),
        };
        self.text.clear();
        self.text.reserve(size);
        self.decompressor
            .decompress_to_buffer(&frame.bytes, &mut self.text)
            .map_err(|error| damaged(error.to_string()))?;
        Ok(&self.text)
    }
}

/// The lines of a frame's text, without their newlines.
pub fn split_lines(text: &[u8]) -> impl Iterator<Item = &[u8]> {
    let ends = memchr::memchr_iter(b'\n', text).chain(std::iter::once(text.len()));
    let mut start = 0;
    ends.map(move |end| {
        let line = text.get(start..end).unwrap_or_default();
        start = end + 1;
        line
    })
    .filter(|line| !line.is_empty())
}

/// Parses one line of a frame; `T` may borrow from it.
///
/// # Errors
/// If it is not a `T`; the frame's place is named.
pub fn parse_line<'line, T: Deserialize<'line>>(line: &'line [u8], frame: &Frame, path: &Path) -> Result<T> {
    serde_json::from_slice(line).map_err(|error| frame.damaged(path, error))
}

/// Reads a file of frames on `threads` threads. Each thread folds the lines of the frames it gets into a `State` of its own, so
/// whatever `fold` does must not depend on the order of frames. Returns the states, in no particular order, and the tail.
///
/// # Errors
/// The first error that any thread met, in file order.
pub fn fold_frames<State: Send>(
    path: &Path,
    threads: usize,
    new_state: impl Fn() -> State + Sync,
    fold: impl Fn(&mut State, &[u8], &Frame) -> Result<()> + Sync,
) -> Result<(Vec<State>, Tail)> {
    let reader = Mutex::new(FrameReader::open(path)?);
    let next_frame = || {
        reader
            .lock()
            .unwrap_or_else(std::sync::PoisonError::into_inner)
            .next_frame()
    };
    // An error comes with the index of its frame, so that the earliest one can be reported.
    let fold_on_thread = || -> std::result::Result<State, (u64, HistoryError)> {
        let mut decoder = FrameDecoder::new().map_err(|error| (0, error))?;
        let mut state = new_state();
        // A failure to read lies behind every frame that was handed out, so it sorts last.
        while let Some(frame) = next_frame().map_err(|error| (u64::MAX, error))? {
            let text = decoder.text(&frame, path).map_err(|error| (frame.index, error))?;
            for line in split_lines(text) {
                fold(&mut state, line, &frame).map_err(|error| (frame.index, error))?;
            }
        }
        Ok(state)
    };

    let results: Vec<_> = std::thread::scope(|scope| {
        let handles: Vec<_> = (0..threads.max(1)).map(|_| scope.spawn(fold_on_thread)).collect();
        handles.into_iter().map(|handle| handle.join()).collect()
    });

    let mut states = Vec::new();
    let mut errors = Vec::new();
    for result in results {
        match result {
            Ok(Ok(state)) => states.push(state),
            Ok(Err(error)) => errors.push(error),
            Err(panic) => std::panic::resume_unwind(panic),
        }
    }
    if let Some((_, error)) = errors.into_iter().min_by_key(|(frame_index, _)| *frame_index) {
        return Err(error);
    }

    let reader = reader
        .into_inner()
        .unwrap_or_else(std::sync::PoisonError::into_inner);
    Ok((states, reader.tail()))
}
