//! HPACK without the dynamic table, so that each header block can be decoded on its own (RFC 7541).

use std::borrow::Cow;

/// A block that breaks the rules, or uses the table that was turned off.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Damaged;

/// Appendix A.
const STATIC: [(&str, &str); 61] = [
    (":authority", ""),
    (":method", "GET"),
    (":method", "POST"),
    (":path", "/"),
    (":path", "/index.html"),
    (":scheme", "http"),
    (":scheme", "https"),
    (":status", "200"),
    (":status", "204"),
    (":status", "206"),
    (":status", "304"),
    (":status", "400"),
    (":status", "404"),
    (":status", "500"),
    ("accept-charset", ""),
    ("accept-encoding", "gzip, deflate"),
    ("accept-language", ""),
    ("accept-ranges", ""),
    ("accept", ""),
    ("access-control-allow-origin", ""),
    ("age", ""),
    ("allow", ""),
    ("authorization", ""),
    ("cache-control", ""),
    ("content-disposition", ""),
    ("content-encoding", ""),
    ("content-language", ""),
    ("content-length", ""),
    ("content-location", ""),
    ("content-range", ""),
    ("content-type", ""),
    ("cookie", ""),
    ("date", ""),
    ("etag", ""),
    ("expect", ""),
    ("expires", ""),
    ("from", ""),
    ("host", ""),
    ("if-match", ""),
    ("if-modified-since", ""),
    ("if-none-match", ""),
    ("if-range", ""),
    ("if-unmodified-since", ""),
    ("last-modified", ""),
    ("link", ""),
    ("location", ""),
    ("max-forwards", ""),
    ("proxy-authenticate", ""),
    ("proxy-authorization", ""),
    ("range", ""),
    ("referer", ""),
    ("refresh", ""),
    ("retry-after", ""),
    ("server", ""),
    ("set-cookie", ""),
    ("strict-transport-security", ""),
    ("transfer-encoding", ""),
    ("user-agent", ""),
    ("vary", ""),
    ("via", ""),
    ("www-authenticate", ""),
];

/// Bits of the code of each byte (Appendix B). Codes of one length follow each other in the order of their bytes.
const BITS: [u8; 256] = [
    13, 23, 28, 28, 28, 28, 28, 28, 28, 24, 30, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 30, 28, 28, 28,
    28, 28, 28, 28, 28, 28, 6, 10, 10, 12, 13, 6, 8, 11, 10, 10, 8, 11, 8, 6, 6, 6, 5, 5, 5, 6, 6, 6, 6, 6,
    6, 6, 7, 8, 15, 6, 12, 10, 13, 6, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 8, 7,
    8, 13, 19, 13, 14, 6, 15, 5, 6, 5, 6, 5, 6, 6, 6, 5, 7, 7, 6, 6, 6, 5, 6, 7, 6, 5, 5, 6, 7, 7, 7, 7, 7,
    15, 11, 14, 13, 28, 20, 22, 20, 20, 22, 22, 22, 23, 22, 23, 23, 23, 23, 23, 24, 23, 24, 24, 22, 23, 24,
    23, 23, 23, 23, 21, 22, 23, 22, 23, 23, 24, 22, 21, 20, 22, 22, 23, 23, 21, 23, 22, 22, 24, 21, 22, 23,
    23, 21, 21, 22, 21, 23, 22, 23, 23, 20, 22, 22, 22, 23, 22, 22, 23, 26, 26, 20, 19, 22, 23, 22, 25, 26,
    26, 26, 27, 27, 26, 24, 25, 19, 21, 26, 27, 27, 26, 27, 24, 21, 21, 26, 26, 28, 27, 27, 27, 20, 24, 20,
    21, 22, 21, 21, 23, 22, 22, 25, 25, 24, 24, 26, 23, 26, 27, 26, 26, 27, 27, 27, 27, 27, 28, 27, 27, 27,
    27, 27, 26,
];

/// The Huffman codes by length: the first code of each length, and the position of its byte in the list of bytes sorted by code.
struct Codes {
    first: [u32; 31],
    place: [usize; 32],
    bytes: [u8; 256],
}

const CODES: Codes = {
    let (mut first, mut place, mut bytes) = ([0; 31], [0; 32], [0; 256]);
    let (mut length, mut code, mut filled) = (0, 0u32, 0);
    while length <= 30 {
        code <<= 1;
        first[length] = code;
        place[length] = filled;
        let mut byte = 0;
        while byte < 256 {
            if BITS[byte] as usize == length {
                bytes[filled] = byte as u8;
                filled += 1;
                code += 1;
            }
            byte += 1;
        }
        length += 1;
    }
    place[31] = filled;
    Codes { first, place, bytes }
};

/// Decodes Huffman-coded text.
fn expand(coded: &[u8]) -> Result<Vec<u8>, Damaged> {
    let mut text = Vec::with_capacity(coded.len() * 2);
    let (mut code, mut length) = (0u32, 0);
    for byte in coded {
        for bit in (0..8).rev() {
            code = code << 1 | u32::from(byte >> bit & 1);
            length += 1;
            if length > 30 {
                return Err(Damaged);
            }
            let among = code.wrapping_sub(CODES.first[length]) as usize;
            if code >= CODES.first[length] && among < CODES.place[length + 1] - CODES.place[length] {
                text.push(CODES.bytes[CODES.place[length] + among]);
                (code, length) = (0, 0);
            }
        }
    }
    // Padding must be all ones and shorter than a byte (section 5.2).
    if length < 8 && code == (1 << length) - 1 {
        Ok(text)
    } else {
        Err(Damaged)
    }
}

/// A number that begins in the lower `bits` of the first byte (section 5.1).
fn number(block: &mut &[u8], bits: u32) -> Result<usize, Damaged> {
    let (first, mut rest) = block.split_first().ok_or(Damaged)?;
    let most = (1usize << bits) - 1;
    let mut value = usize::from(*first) & most;
    if value == most {
        let mut shift = 0;
        loop {
            let (next, after) = rest.split_first().ok_or(Damaged)?;
            rest = after;
            if shift > 21 {
                return Err(Damaged);
            }
            value += usize::from(next & 0x7f) << shift;
            shift += 7;
            if next & 0x80 == 0 {
                break;
            }
        }
    }
    *block = rest;
    Ok(value)
}

fn text<'a>(block: &mut &'a [u8]) -> Result<Cow<'a, [u8]>, Damaged> {
    let is_coded = block.first().ok_or(Damaged)? & 0x80 != 0;
    let length = number(block, 7)?;
    let (text, rest) = block.split_at_checked(length).ok_or(Damaged)?;
    *block = rest;
    if is_coded {
        return expand(text).map(Cow::Owned);
    }
    Ok(Cow::Borrowed(text))
}

/// Calls `tell` for every header of `block`, in order.
pub(crate) fn decode(mut block: &[u8], mut tell: impl FnMut(&[u8], &[u8])) -> Result<(), Damaged> {
    let known = |index: usize| {
        index
            .checked_sub(1)
            .and_then(|place| STATIC.get(place))
            .ok_or(Damaged)
    };
    while let Some(first) = block.first() {
        if first & 0x80 != 0 {
            let (name, value) = known(number(&mut block, 7)?)?;
            tell(name.as_bytes(), value.as_bytes());
            continue;
        }
        if first & 0xe0 == 0x20 {
            // A dynamic table size update; the table is not used, so it is skipped.
            number(&mut block, 5)?;
            continue;
        }
        let index = number(&mut block, if first & 0x40 != 0 { 6 } else { 4 })?;
        let name = match index {
            0 => text(&mut block)?,
            index => Cow::Borrowed(known(index)?.0.as_bytes()),
        };
        let value = text(&mut block)?;
        tell(&name, &value);
    }
    Ok(())
}

/// The status of an answer, which is its first header.
pub(crate) fn status(block: &[u8]) -> Result<u16, Damaged> {
    match block.first() {
        // An indexed field: the static table has both name and value.
        Some(0x88) => return Ok(200),
        Some(0x89) => return Ok(204),
        _ => {}
    }
    let mut status = None;
    decode(block, |name, value| {
        if name == b":status" {
            status = std::str::from_utf8(value)
                .ok()
                .and_then(|value| value.parse().ok());
        }
    })?;
    status.ok_or(Damaged)
}

/// Appends a header that the peer must not add to its dynamic table.
pub(crate) fn encode(name: &[u8], value: &[u8], out: &mut Vec<u8>) {
    let same = |(known, with): &(&str, &str)| known.as_bytes() == name && with.as_bytes() == value;
    if let Some(place) = STATIC.iter().position(|entry| !value.is_empty() && same(entry)) {
        out.push(0x80 | (place + 1) as u8);
        return;
    }
    match STATIC.iter().position(|(known, _)| known.as_bytes() == name) {
        Some(place) => write_number(place + 1, 4, out),
        None => {
            out.push(0);
            write_number(name.len(), 7, out);
            out.extend(name.iter().map(u8::to_ascii_lowercase));
        }
    }
    write_number(value.len(), 7, out);
    out.extend_from_slice(value);
}

/// Appends an integer with a prefix of `bits` bits; the other bits of its first byte are zero.
fn write_number(value: usize, bits: u32, out: &mut Vec<u8>) {
    let most = (1 << bits) - 1;
    if value < most {
        return out.push(value as u8);
    }
    out.push(most as u8);
    let mut left = value - most;
    while left >= 0x80 {
        out.push(left as u8 | 0x80);
        left >>= 7;
    }
    out.push(left as u8);
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn decoded(block: &[u8]) -> Result<Vec<(String, String)>, Damaged> {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let mut headers = Vec::new();
        decode(block, |name, value| headers.push((text(name), text(value))))?;
        Ok(headers)
    }

    /// The first answer of RFC 7541, appendix C.6.1, whose values are in Huffman's code.
    #[test]
    fn the_example_of_the_standard_is_read() {
        let block = [
            0x48, 0x82, 0x64, 0x02, 0x58, 0x85, 0xae, 0xc3, 0x77, 0x1a, 0x4b, 0x61, 0x96, 0xd0, 0x7a, 0xbe,
            0x94, 0x10, 0x54, 0xd4, 0x44, 0xa8, 0x20, 0x05, 0x95, 0x04, 0x0b, 0x81, 0x66, 0xe0, 0x82, 0xa6,
            0x2d, 0x1b, 0xff, 0x6e, 0x91, 0x9d, 0x29, 0xad, 0x17, 0x18, 0x63, 0xc7, 0x8f, 0x0b, 0x97, 0xc8,
            0xe9, 0xae, 0x82, 0xae, 0x43, 0xd3,
        ];
        let headers = [
            (":status", "302"),
            ("cache-control", "private"),
            ("date", "Mon, 21 Oct 2013 20:13:21 GMT"),
            ("location", "https://www.example.com"),
        ];
        let headers = headers.map(|(name, value)| (name.to_owned(), value.to_owned()));
        assert_eq!(decoded(&block), Ok(headers.to_vec()));
        assert_eq!(status(&block), Ok(302));
        assert_eq!(status(&[0x20, 0x8d]), Ok(404));
        // 62 is the first entry of the table that is turned off.
        assert_eq!(decoded(&[0xbe]), Err(Damaged));
    }

    proptest! {
        /// Encoded headers decode to the same values.
        #[test]
        fn headers_survive(headers in prop::collection::vec(("[a-z-]{1,200}", ".{0,300}"), 0..10)) {
            let mut block = Vec::new();
            for (name, value) in &headers {
                encode(name.as_bytes(), value.as_bytes(), &mut block);
            }
            prop_assert_eq!(decoded(&block), Ok(headers));
        }

        /// Arbitrary bytes never cause a panic.
        #[test]
        fn any_bytes_are_survived(block in prop::collection::vec(any::<u8>(), 0..60)) {
            let _ = decoded(&block);
            let _ = status(&block);
        }
    }
}
