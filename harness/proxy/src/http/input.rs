//! One direction of an HTTP connection. Its bytes are passed on unchanged, and a body is never held whole.

use std::io;

use httparse::Status;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

use super::head::Body;

const READ_SIZE: usize = 16 << 10;
/// The longest line of a chunk's size or of a trailer.
const MAX_LINE: usize = 64 << 10;

/// Why a message was not passed on to its end.
#[derive(Debug)]
pub(super) enum Interruption {
    /// Its sender has closed the connection.
    Closed,
    /// Its chunks are malformed. Nothing is lost: the rest is still to be read.
    Malformed,
    Failed(io::Error),
}

impl From<io::Error> for Interruption {
    fn from(error: io::Error) -> Self {
        Self::Failed(error)
    }
}

pub(super) struct Input<R> {
    source: R,
    /// What was read, and not passed on yet.
    pub(super) buffer: Vec<u8>,
}

impl<R: AsyncRead + Unpin> Input<R> {
    pub(super) const fn new(source: R) -> Self {
        Self {
            source,
            buffer: Vec::new(),
        }
    }

    /// Reads more, and returns false at the end of the stream. Cancel-safe.
    pub(super) async fn fill(&mut self) -> io::Result<bool> {
        self.buffer.reserve(READ_SIZE);
        Ok(self.source.read_buf(&mut self.buffer).await? > 0)
    }

    /// Passes on the message whose head of `head_length` bytes is at the start of the buffer.
    pub(super) async fn pass_message(
        &mut self,
        head_length: usize,
        body: Body,
        to: &mut (impl AsyncWrite + Unpin),
    ) -> Result<(), Interruption> {
        match body {
            Body::Length(length) => {
                self.pass_bytes(length.saturating_add(head_length as u64), to)
                    .await
            }
            // This count is never reached, so the message ends with `Interruption::Closed`.
            Body::UntilClose => self.pass_bytes(u64::MAX, to).await,
            Body::Chunked => {
                self.pass_bytes(head_length as u64, to).await?;
                self.pass_chunks(to).await
            }
        }
    }

    /// Passes on everything up to the end of the stream, then shuts `to` down. Calls `on_bytes` for each piece.
    pub(super) async fn pass_rest(
        &mut self,
        to: &mut (impl AsyncWrite + Unpin),
        on_bytes: impl Fn(),
    ) -> io::Result<()> {
        while !self.buffer.is_empty() || self.fill().await? {
            on_bytes();
            to.write_all(&self.buffer).await?;
            self.buffer.clear();
        }
        to.shutdown().await
    }

    async fn pass_bytes(
        &mut self,
        mut count: u64,
        to: &mut (impl AsyncWrite + Unpin),
    ) -> Result<(), Interruption> {
        while count > 0 {
            if self.buffer.is_empty() && !self.fill().await? {
                return Err(Interruption::Closed);
            }
            let length = count.min(self.buffer.len() as u64) as usize;
            to.write_all(&self.buffer[..length]).await?;
            self.buffer.drain(..length);
            count -= length as u64;
        }
        Ok(())
    }

    async fn pass_chunks(&mut self, to: &mut (impl AsyncWrite + Unpin)) -> Result<(), Interruption> {
        loop {
            let line_length = self.read_line().await?;
            let Ok(Status::Complete((_, size))) = httparse::parse_chunk_size(&self.buffer[..line_length])
            else {
                return Err(Interruption::Malformed);
            };
            if size == 0 {
                break;
            }
            // With the line before the data, and the line break after it.
            self.pass_bytes(size.saturating_add(line_length as u64 + 2), to)
                .await?;
        }

        // The line of the last chunk, the trailers, and an empty line.
        loop {
            let line_length = self.read_line().await?;
            let is_empty = self.buffer[..line_length].trim_ascii().is_empty();
            self.pass_bytes(line_length as u64, to).await?;
            if is_empty {
                return Ok(());
            }
        }
    }

    /// Waits until the buffer starts with a whole line, and returns its length.
    async fn read_line(&mut self) -> Result<usize, Interruption> {
        loop {
            if let Some(end) = self.buffer.iter().position(|byte| *byte == b'\n') {
                return Ok(end + 1);
            }
            if self.buffer.len() > MAX_LINE {
                return Err(Interruption::Malformed);
            }
            if !self.fill().await? {
                return Err(Interruption::Closed);
            }
        }
    }
}
