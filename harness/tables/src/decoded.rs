//! The text of a file as a stream of UTF-8, whatever it was saved in.

use std::io::{self, BufRead, BufReader, Cursor, Read};

use encoding_rs::{Decoder, DecoderResult, Encoding};

use crate::encoding::{Coding, count_newlines, detect, malformed};
use crate::error::TableError;

/// A stream of text.
pub(crate) type Source = Box<dyn BufRead + Send>;

/// Bytes used to detect the encoding, and the size of each read.
const CHUNK_BYTES: usize = 64 << 10;

/// The bytes of a file as UTF-8, and the declared code page for any bytes that are not UTF-8.
pub(crate) fn decoded(
    mut file: impl Read + Send + 'static,
) -> Result<(Source, Option<&'static Encoding>), TableError> {
    let mut start = Vec::new();
    file.by_ref()
        .take(CHUNK_BYTES as u64)
        .read_to_end(&mut start)
        .map_err(unreadable)?;
    let coding = detect(&start)?;
    let reader_after_bom = |start: Vec<u8>, bom_length: usize| {
        let mut start = Cursor::new(start);
        start.set_position(bom_length as u64);
        BufReader::with_capacity(CHUNK_BYTES, start.chain(file))
    };
    Ok(match coding {
        Coding::Bytes { bom_length, declared } => (Box::new(reader_after_bom(start, bom_length)), declared),
        Coding::Utf16 { bom_length, encoding } => {
            let transcoder = Utf8Transcoder {
                source: reader_after_bom(start, bom_length),
                decoder: encoding.new_decoder_without_bom_handling(),
                line: 1,
                ended: false,
            };
            (Box::new(BufReader::with_capacity(CHUNK_BYTES, transcoder)), None)
        }
    })
}

/// Converts an I/O error, or an error found while decoding, into a [`TableError`].
pub(crate) fn unreadable(error: io::Error) -> TableError {
    match error.downcast::<TableError>() {
        Ok(problem) => problem,
        Err(error) => TableError::new(format!("cannot be read: {error}"), ""),
    }
}

/// Turns another encoding into UTF-8 on the way.
struct Utf8Transcoder<R> {
    source: R,
    decoder: Decoder,
    /// The line that is being decoded, for errors.
    line: u64,
    ended: bool,
}

impl<R: BufRead> Read for Utf8Transcoder<R> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        while !self.ended {
            let input = self.source.fill_buf()?;
            let is_end_of_file = input.is_empty();
            let (result, read, written) =
                self.decoder
                    .decode_to_utf8_without_replacement(input, out, is_end_of_file);
            self.source.consume(read);
            self.line += count_newlines(&out[..written]);
            match result {
                DecoderResult::Malformed(..) => {
                    self.ended = true;
                    return Err(io::Error::other(
                        malformed(self.decoder.encoding()).at_line(self.line),
                    ));
                }
                DecoderResult::InputEmpty => self.ended = is_end_of_file,
                DecoderResult::OutputFull => {}
            }
            if written > 0 {
                return Ok(written);
            }
        }
        Ok(0)
    }
}
