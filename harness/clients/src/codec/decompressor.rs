//! Decompresses a stream while it arrives, so that its events can be timed.

use std::fmt;
use std::io::{self, Write};

use brotli_decompressor::DecompressorWriter;
use flate2::write::{DeflateDecoder, MultiGzDecoder, ZlibDecoder};
use zstd::stream::write::Decoder as ZstdDecoder;

use super::DecodeError;

/// The most output for one piece of input. A few bytes can expand to any size.
const MAX_OUTPUT: usize = 64 << 20;
/// A zstd window has at most 8 MiB in HTTP (RFC 9659).
pub(crate) const MAX_ZSTD_WINDOW_BITS: u32 = 23;
const BROTLI_BUFFER_BYTES: usize = 4_096;

/// The content coding of a response.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Coding {
    #[default]
    Identity,
    Gzip,
    Deflate,
    Brotli,
    Zstd,
    /// An unknown one, or several.
    Other,
}

impl Coding {
    /// The coding after a further `Content-Encoding` header.
    pub(super) fn with_header(self, header: &[u8]) -> Self {
        match (self, &header.to_ascii_lowercase()[..]) {
            (_, b"identity" | b"none") => self,
            (Self::Identity, b"gzip" | b"x-gzip") => Self::Gzip,
            (Self::Identity, b"deflate") => Self::Deflate,
            (Self::Identity, b"br") => Self::Brotli,
            (Self::Identity, b"zstd") => Self::Zstd,
            _ => Self::Other,
        }
    }
}

/// The output for one piece of input.
#[derive(Default)]
pub(super) struct Output(Vec<u8>);

impl Write for Output {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.0.len() + bytes.len() > MAX_OUTPUT {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

pub(super) enum Decompressor {
    Gzip(MultiGzDecoder<Output>),
    Zlib(ZlibDecoder<Output>),
    RawDeflate(DeflateDecoder<Output>),
    Brotli(Box<DecompressorWriter<Output>>),
    Zstd(ZstdDecoder<'static, Output>),
}

impl fmt::Debug for Decompressor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Decompressor").finish_non_exhaustive()
    }
}

impl Decompressor {
    /// For a body that begins with `first_byte`; none if there is nothing that it could decompress.
    pub(super) fn new(coding: Coding, first_byte: u8) -> Option<Self> {
        let output = Output::default();
        Some(match coding {
            Coding::Identity | Coding::Other => return None,
            Coding::Gzip => Self::Gzip(MultiGzDecoder::new(output)),
            // `deflate` means the zlib format, but some servers leave out its header (RFC 9110, section 8.4.1.2).
            // The low four bits of that header name the compression method, which is always 8.
            Coding::Deflate if first_byte & 0x0f == 8 => Self::Zlib(ZlibDecoder::new(output)),
            Coding::Deflate => Self::RawDeflate(DeflateDecoder::new(output)),
            Coding::Brotli => Self::Brotli(Box::new(DecompressorWriter::new(output, BROTLI_BUFFER_BYTES))),
            Coding::Zstd => {
                let mut decoder = ZstdDecoder::new(output).ok()?;
                decoder.window_log_max(MAX_ZSTD_WINDOW_BITS).ok()?;
                Self::Zstd(decoder)
            }
        })
    }

    /// All that can be decompressed now that `input` has arrived.
    pub(super) fn push(&mut self, input: &[u8]) -> Result<Vec<u8>, DecodeError> {
        let feed = |decoder: &mut dyn Write| decoder.write_all(input).and_then(|()| decoder.flush());
        let (result, output) = match self {
            Self::Gzip(decoder) => (feed(decoder), decoder.get_mut()),
            Self::Zlib(decoder) => (feed(decoder), decoder.get_mut()),
            Self::RawDeflate(decoder) => (feed(decoder), decoder.get_mut()),
            Self::Brotli(decoder) => (feed(&mut **decoder), decoder.get_mut()),
            Self::Zstd(decoder) => (feed(decoder), decoder.get_mut()),
        };

        match result {
            Ok(()) => Ok(std::mem::take(&mut output.0)),
            Err(error) if error.kind() == io::ErrorKind::FileTooLarge => Err(DecodeError::TooLarge),
            Err(_) => Err("the stream is not compressed as its header says".into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use flate2::Compression;
    use flate2::write::{DeflateEncoder, GzEncoder, ZlibEncoder};

    use super::*;

    const EVENT: &[u8] = b"data: 1\n\n";

    #[test]
    fn what_the_server_has_flushed_comes_out_at_once() {
        let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
        let mut zlib = ZlibEncoder::new(Vec::new(), Compression::fast());
        let mut raw = DeflateEncoder::new(Vec::new(), Compression::fast());
        let mut zstd = zstd::Encoder::new(Vec::new(), 1).unwrap();
        for encoder in [&mut gzip as &mut dyn Write, &mut zlib, &mut raw, &mut zstd] {
            encoder.write_all(EVENT).unwrap();
            encoder.flush().unwrap();
        }
        // One uncompressed meta-block that is not the last (RFC 7932, section 9.2).
        let brotli = [&[0x80, 0, 0x10], EVENT].concat();
        let frames = [&EVENT[..4], &EVENT[4..]]
            .map(|part| zstd::encode_all(part, 1).unwrap())
            .concat();

        for (coding, bytes) in [
            (Coding::Gzip, gzip.get_ref()),
            (Coding::Deflate, zlib.get_ref()),
            (Coding::Deflate, raw.get_ref()),
            (Coding::Brotli, &brotli),
            (Coding::Zstd, zstd.get_ref()),
            (Coding::Zstd, &frames),
        ] {
            for size in 1..=bytes.len() {
                let mut decompressor = Decompressor::new(coding, bytes[0]).unwrap();
                let output = bytes
                    .chunks(size)
                    .flat_map(|piece| decompressor.push(piece).unwrap());
                assert_eq!(output.collect::<Vec<u8>>(), EVENT, "{coding:?} {size}");
            }
        }
    }

    #[test]
    fn a_zstd_block_that_is_larger_than_the_buffer_comes_out_whole() {
        let events = EVENT.repeat(30_000);
        let mut encoder = zstd::Encoder::new(Vec::new(), 1).unwrap();
        encoder.write_all(&events).unwrap();
        encoder.flush().unwrap();

        let mut decompressor = Decompressor::new(Coding::Zstd, 0).unwrap();
        assert_eq!(decompressor.push(encoder.get_ref()).unwrap().len(), events.len());
    }

    #[test]
    fn the_output_of_one_piece_is_limited() {
        let mut member = GzEncoder::new(Vec::new(), Compression::fast());
        member.write_all(&vec![0; 1 << 20]).unwrap();
        let members = member.finish().unwrap().repeat((MAX_OUTPUT >> 20) + 1);

        let pushed = Decompressor::new(Coding::Gzip, members[0])
            .unwrap()
            .push(&members);
        assert_eq!(pushed.err(), Some(DecodeError::TooLarge));
    }
}
