//! Every way in which a server may end a response, cut at every byte.

use proptest::prelude::*;

use super::*;

const LIMIT: usize = 4096;

fn read(bytes: &[u8]) -> Parsed {
    Parser::default().read(bytes, false, LIMIT)
}

/// Self-delimiting responses, each with its raw body and whether the connection is kept.
const WHOLE: &[(&[u8], &[u8], bool)] = &[
    (b"HTTP/1.1 202 Accepted\r\nContent-Length: 5\r\nRetry-After: 7\r\n\r\nhello", b"hello", true),
    (b"HTTP/1.1 200 OK\r\nContent-Length: 2, 2\r\nConnection: TE, Close\r\n\r\nhi", b"hi", false),
    (b"HTTP/1.0 200 OK\r\nContent-Length: 0\r\n\r\n", b"", false),
    (b"HTTP/1.0 200 OK\r\nConnection: Keep-Alive\r\nContent-Length: 0\r\n\r\n", b"", true),
    (b"HTTP/1.1 204 No Content\r\n\r\n", b"", true),
    (b"HTTP/1.1 304 Not Modified\r\nContent-Length: 99\r\n\r\n", b"", true),
    (b"HTTP/1.1 101 Switching Protocols\r\nUpgrade: x\r\n\r\n", b"", false),
    (b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 103 Early Hints\r\nLink: </x>\r\n\r\nHTTP/1.1 201 Created\r\nContent-Length: 1\r\n\r\na", b"a", true),
    (b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3;a=\"b\"\r\nabc\r\n0\r\n\r\n", b"3;a=\"b\"\r\nabc\r\n0\r\n\r\n", true),
    (b"HTTP/1.1 200 OK\r\ntransfer-encoding: gzip, Chunked\r\nContent-Length: 1\r\n\r\n1\r\n\n\r\n0\r\nSum: 1\r\n\r\n", b"1\r\n\n\r\n0\r\nSum: 1\r\n\r\n", true),
];

/// However the network splits a response, it is complete exactly at its last byte, whether parsed from scratch or incrementally.
#[test]
fn every_cut_of_a_response_is_partial_and_the_whole_is_complete() {
    for (bytes, body, kept) in WHOLE {
        let text = String::from_utf8_lossy(bytes);
        let mut on = Parser::default();
        for cut in 0..bytes.len() {
            assert_eq!(read(&bytes[..cut]), Parsed::Partial, "{text} cut at {cut}");
            assert_eq!(
                on.read(&bytes[..cut], false, LIMIT),
                Parsed::Partial,
                "{text} read on to {cut}"
            );
            assert_eq!(on.message_at_close(&bytes[..cut]), None, "{text} ended at {cut}");
        }
        let Parsed::Complete(message) = read(bytes) else {
            panic!("{text}: the whole must be complete")
        };
        assert_eq!(on.read(bytes, false, LIMIT), Parsed::Complete(message));
        assert_eq!(&bytes[message.body_start..message.end], *body, "{text}");
        assert_eq!(message.keep_alive, *kept, "{text}");
        assert!(bytes[message.start..].starts_with(b"HTTP/1."), "{text}");
        // What follows a response was not asked for.
        let more = [bytes, &b"HTTP/1.1"[..]].concat();
        let Parsed::Complete(dirty) = read(&more) else {
            panic!("{text}: still complete with more behind it")
        };
        assert_eq!((dirty.end, dirty.keep_alive), (message.end, false), "{text}");
    }
}

/// A body without a length ends with the connection and not before; one with a length does not.
#[test]
fn a_body_may_end_with_the_connection() {
    let bytes = b"HTTP/1.1 200 OK\r\nServer: x\r\n\r\nhello";
    let mut parser = Parser::default();
    assert_eq!(parser.message_at_close(b""), None);
    assert_eq!(parser.read(bytes, false, LIMIT), Parsed::Partial);
    let message = parser.message_at_close(bytes).unwrap();
    assert_eq!(&bytes[message.body_start..message.end], b"hello");
    assert!(!message.keep_alive);
}

/// The response to HEAD has the length of the body it does not have.
#[test]
fn a_response_to_head_has_no_body() {
    for head in ["Content-Length: 500", "Transfer-Encoding: chunked", "Server: x"] {
        let bytes = format!("HTTP/1.1 200 OK\r\n{head}\r\n\r\n");
        let parsed = Parser::default().read(bytes.as_bytes(), true, LIMIT);
        let Parsed::Complete(message) = parsed else {
            panic!("{head}: {parsed:?}")
        };
        assert_eq!(
            (message.body_start, message.end, message.keep_alive),
            (bytes.len(), bytes.len(), true)
        );
    }
}

/// What cannot be delimited, or is too long, is refused with a reason instead of being misread.
#[test]
fn what_cannot_be_delimited_is_refused() {
    let many = format!("HTTP/1.1 200 OK\r\n{}\r\n", "a: b\r\n".repeat(129));
    let endless = format!("HTTP/1.1 200 OK\r\n\r\n{}", "x".repeat(LIMIT));
    for (bytes, reason) in [
        (
            &b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nhello\r\n"[..],
            "chunks",
        ),
        (
            b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nhello",
            "chunks",
        ),
        (
            b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nfffffffffffffffff\r\n",
            "chunks",
        ),
        (
            b"HTTP/1.1 200 OK\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\nab",
            "Content-Length",
        ),
        (b"HTTP/1.1 200 OK\r\nContent-Length: -1\r\n\r\n", "Content-Length"),
        (b"HTTP/1.1 200 OK\r\nContent-Length:\r\n\r\n", "Content-Length"),
        (b"HTTP/1.1 200 OK\r\nContent-Length: 99999\r\n\r\n", "larger"),
        (endless.as_bytes(), "larger"),
        (many.as_bytes(), "128 headers"),
        (b"SSH-2.0-OpenSSH_9.2\r\n", "not an HTTP"),
    ] {
        let parsed = read(bytes);
        assert!(
            matches!(parsed, Parsed::Refused(given) if given.reason().contains(reason)),
            "{parsed:?} for {}",
            String::from_utf8_lossy(&bytes[..bytes.len().min(80)])
        );
    }
    let most = format!("HTTP/1.1 204 None\r\n{}\r\n", "a: b\r\n".repeat(128));
    assert!(matches!(read(most.as_bytes()), Parsed::Complete(_)));
}

proptest! {
    /// Chunks of any sizes, arriving in pieces of any sizes, are one response that ends with its last byte.
    #[test]
    fn chunks_and_pieces_do_not_change_where_it_ends(
        chunks in prop::collection::vec(prop::collection::vec(any::<u8>(), 1..30), 0..8),
        pieces in prop::collection::vec(1usize..20, 1..40),
    ) {
        let mut bytes = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n".to_vec();
        for chunk in &chunks {
            bytes.extend_from_slice(format!("{:X}\r\n", chunk.len()).as_bytes());
            bytes.extend_from_slice(chunk);
            bytes.extend_from_slice(b"\r\n");
        }
        bytes.extend_from_slice(b"0\r\n\r\n");
        let mut parser = Parser::default();
        let mut cut = 0;
        for piece in pieces.iter().cycle() {
            cut = bytes.len().min(cut + piece);
            let parsed = parser.read(&bytes[..cut], false, LIMIT);
            if cut == bytes.len() {
                prop_assert!(matches!(parsed, Parsed::Complete(message) if message.end == cut && message.keep_alive));
                break;
            }
            prop_assert_eq!(parsed, Parsed::Partial);
        }
    }

    /// Arbitrary bytes never cause a panic.
    #[test]
    fn any_bytes_are_survived(bytes in prop::collection::vec(any::<u8>(), 0..200), chunked: bool) {
        let head = if chunked { "Transfer-Encoding: chunked" } else { "X: y" };
        let mut whole = format!("HTTP/1.1 200 OK\r\n{head}\r\n\r\n").into_bytes();
        whole.extend_from_slice(&bytes);
        let mut parser = Parser::default();
        for cut in 0..=whole.len() {
            let _ = parser.read(&whole[..cut], false, LIMIT);
        }
        let _ = read(&bytes);
    }
}
