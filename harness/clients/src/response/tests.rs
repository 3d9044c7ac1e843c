//! What a check sees of a response.

use std::io::Write as _;

use super::*;

/// The text of `a_body_is_the_same_however_it_was_sent`, from Node's `zlib.brotliCompressSync`.
const BROTLI: &[u8] = &[
    27, 223, 1, 248, 29, 167, 89, 185, 104, 102, 78, 170, 65, 68, 98, 246, 148, 206, 90, 223, 148, 229, 245,
    9, 2, 99, 1, 29, 183, 137, 24,
];

fn response(head: &str, body: &[u8]) -> Response {
    let mut bytes = format!("HTTP/1.1 200 OK\r\n{head}Content-Length: {}\r\n\r\n", body.len()).into_bytes();
    bytes.extend_from_slice(body);
    Response::parse(&bytes).unwrap()
}

/// Names are found in any case, all values stay in order, and what is no UTF-8 is read as ISO 8859-1.
#[test]
fn headers_are_found_in_any_case() {
    let bytes = b"HTTP/1.1 100 Continue\r\nnot: this\r\n\r\nHTTP/1.1 201 Created\r\nSet-Cookie: a=1\r\n\
        ETag:\r\nset-cookie:  b:2 \r\nX-Name: M\xfcller\r\nContent-Length: 2\r\n\r\nhi";
    let response = Response::parse(bytes).unwrap();
    assert_eq!(response.status(), 201);
    assert_eq!(response.header("SET-COOKIE"), Some("a=1, b:2"));
    assert_eq!(response.header("etag"), Some(""));
    assert_eq!(response.header("x-name"), Some("M\u{fc}ller"));
    assert_eq!(response.header("not"), None);
    let cookies: Vec<&str> = response
        .headers()
        .filter(|(name, _)| name.eq_ignore_ascii_case("set-cookie"))
        .map(|(_, value)| value)
        .collect();
    assert_eq!(cookies, ["a=1", "b:2"]);
    assert_eq!(response.body().unwrap(), b"hi");
}

#[test]
fn a_body_is_the_same_however_it_was_sent() {
    let text = b"{\"key\": 17} ".repeat(40);
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    gzip.write_all(&text).unwrap();
    let gzip = gzip.finish().unwrap();
    let mut zlib = flate2::write::ZlibEncoder::new(Vec::new(), flate2::Compression::fast());
    zlib.write_all(&text).unwrap();
    let mut bare = flate2::write::DeflateEncoder::new(Vec::new(), flate2::Compression::fast());
    bare.write_all(&text).unwrap();
    let zstd = |bytes: &[u8]| zstd::encode_all(bytes, 1).unwrap();
    // A frame that decoders skip (RFC 8878, section 3.1.2).
    let skippable = b"\x50\x2a\x4d\x18\x01\0\0\0x".to_vec();
    for (coding, body) in [
        ("identity", text.clone()),
        ("GZIP", gzip.clone()),
        ("deflate", zlib.finish().unwrap()),
        ("deflate", bare.finish().unwrap()),
        ("gzip, zstd", zstd(&gzip)),
        ("zstd", zstd(&text)),
        ("zstd", [zstd(&text[..9]), zstd(&text[9..])].concat()),
        ("zstd", [skippable, zstd(&text)].concat()),
        ("br", BROTLI.to_vec()),
    ] {
        let response = response(&format!("Content-Encoding: {coding}\r\n"), &body);
        assert_eq!(response.body().unwrap(), text, "{coding}");
    }
    let mut chunked =
        b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nContent-Encoding: gzip\r\n\r\n".to_vec();
    for piece in gzip.chunks(10) {
        chunked.extend_from_slice(format!("{:x}\r\n", piece.len()).as_bytes());
        chunked.extend_from_slice(piece);
        chunked.extend_from_slice(b"\r\n");
    }
    chunked.extend_from_slice(b"0\r\n\r\n");
    assert_eq!(Response::parse(&chunked).unwrap().body().unwrap(), text);
}

/// Every coding shows where it was cut, and one with a checksum also shows a changed bit.
#[test]
fn a_damaged_body_never_reads_as_another() {
    let text = br#"{"account": "ann", "balance": 1000, "limit": 1000}"#;
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    let mut zlib = flate2::write::ZlibEncoder::new(Vec::new(), flate2::Compression::fast());
    let mut bare = flate2::write::DeflateEncoder::new(Vec::new(), flate2::Compression::fast());
    let mut zstd = zstd::Encoder::new(Vec::new(), 1).unwrap();
    zstd.include_checksum(true).unwrap();
    for encoder in [
        &mut gzip as &mut dyn std::io::Write,
        &mut zlib,
        &mut bare,
        &mut zstd,
    ] {
        encoder.write_all(text).unwrap();
    }

    for (coding, body, has_checksum) in [
        ("gzip", gzip.finish().unwrap(), true),
        ("deflate", zlib.finish().unwrap(), true),
        ("zstd", zstd.finish().unwrap(), true),
        ("deflate", bare.finish().unwrap(), false),
        ("br", BROTLI.to_vec(), false),
    ] {
        let whole = decompress(coding, Cow::Borrowed(&body)).unwrap();
        let cut = (1..body.len()).map(|length| body[..length].to_vec());
        let changed = (0..8 * body.len()).filter(|_| has_checksum).map(|bit| {
            let mut changed = body.clone();
            changed[bit / 8] ^= 1 << (bit % 8);
            changed
        });
        for damaged in cut.chain(changed) {
            if let Ok(read) = decompress(coding, Cow::Borrowed(&damaged)) {
                assert_eq!(read, whole, "{coding}: {damaged:?}");
            }
        }
    }
}

/// An unreadable body gives the reason, and a decompression bomb is not unpacked.
#[test]
fn a_body_that_cannot_be_read_says_why() {
    let coded = |coding: &str, body: &[u8]| {
        response(&format!("Content-Encoding: {coding}\r\n"), body)
            .body()
            .map(<[u8]>::to_vec)
    };
    assert_eq!(coded("gzip", b"plain text"), Err(BodyError::Damaged("gzip")));
    assert_eq!(coded("zstd", b"plain text"), Err(BodyError::Damaged("zstd")));
    assert_eq!(coded("br", &BROTLI[..9]), Err(BodyError::Damaged("br")));
    assert_eq!(coded("rot13", b"uv"), Err(BodyError::Unknown("rot13".to_owned())));
    // The response to HEAD names the encoding of a body that is not there.
    assert_eq!(coded("gzip", b""), Ok(Vec::new()));
    // A window of 128 KiB, and blocks of as many equal bytes (RFC 8878, section 3.1.1).
    let mut bomb = vec![0x28, 0xb5, 0x2f, 0xfd, 0, 7 << 3];
    for block in 0..=BODY_LIMIT >> 17 {
        let is_last = u32::from(block == BODY_LIMIT >> 17);
        bomb.extend_from_slice(&(1u32 << 20 | 1 << 1 | is_last).to_le_bytes()[..3]);
        bomb.push(0);
    }
    assert_eq!(coded("zstd", &bomb), Err(BodyError::TooLong));
}

/// A folded header is one value, and its continuation is not taken for another header.
#[test]
fn folded_headers_are_unfolded() {
    let response = response(
        "X-Long: one, \r\n\t two: 2\r\nX-Late:\r\n three\r\nX-Spaced : four\r\n",
        b"hi",
    );
    assert_eq!(response.header("x-long"), Some("one, two: 2"));
    assert_eq!(response.header("x-late"), Some("three"));
    assert_eq!(response.header("x-spaced"), Some("four"));
    assert_eq!(response.headers().count(), 4);
    assert_eq!(response.body().unwrap(), b"hi");
}

#[test]
fn a_body_is_decoded_and_parsed_once_and_a_clone_keeps_neither() {
    let response = response("Content-Encoding: br\r\n", BROTLI);
    assert!(response.memo.decoded.get().is_none());
    assert!(std::ptr::eq(response.body().unwrap(), response.body().unwrap()));
    response.parsed::<OnceLock<u8>>().unwrap().set(7).unwrap();
    assert_eq!(response.parsed::<OnceLock<u8>>().unwrap().get(), Some(&7));

    let clone = response.clone();
    assert!(clone.memo.decoded.get().is_none() && clone.memo.parsed.get().is_none());
    assert_eq!(clone.body(), response.body());
}

#[test]
fn only_a_body_without_another_charset_is_read_in_place() {
    for (headers, may_be_utf8) in [
        ("", true),
        ("Content-Type: text/plain\r\n", true),
        ("Content-Type: text/html; charset=UTF-8\r\n", true),
        ("Content-Type: text/xml; charset=utf-16\r\n", false),
        ("Content-Type: text/xml; charset=latin1; was=utf-8\r\n", false),
        (
            "Content-Type: text/xml; charset=latin1\r\ncontent-type: text/xml\r\n",
            false,
        ),
    ] {
        let response = Response::parse(format!("HTTP/1.1 200 OK\r\n{headers}\r\n").as_bytes()).unwrap();
        assert_eq!(response.may_be_utf8(), may_be_utf8, "{headers}");
    }
}
