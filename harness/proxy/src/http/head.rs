//! Reads as much of the head of an HTTP/1.x message as it takes to find its end (RFC 9112, section 6.3).

use httparse::{EMPTY_HEADER, Header, Status};

use crate::http_fault::OtherProtocol;

/// More than servers accept by default. A larger head is passed on as unknown traffic.
const MAX_HEAD: usize = 256 << 10;
const MAX_HEADERS: usize = 256;
/// The first byte of a TLS connection.
const TLS_HANDSHAKE: u8 = 0x16;
/// An incomplete line is awaited only if it begins with one of these. The client of another protocol may be waiting for a reply.
const METHODS: [&[u8]; 9] = [
    b"GET ",
    b"HEAD ",
    b"POST ",
    b"PUT ",
    b"PATCH ",
    b"DELETE ",
    b"OPTIONS ",
    b"CONNECT ",
    b"TRACE ",
];

/// Where a body ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Body {
    Length(u64),
    Chunked,
    UntilClose,
}

#[derive(Debug)]
pub(super) struct RequestHead {
    /// The length of the head in bytes.
    pub(super) length: usize,
    pub(super) method: String,
    /// Without the query.
    pub(super) path: String,
    pub(super) body: Body,
    /// Whether the client may send another request.
    pub(super) keeps_alive: bool,
    /// Whether it waits for `100 Continue` before it sends its body.
    pub(super) awaits_continue: bool,
    pub(super) offers_http2: bool,
}

#[derive(Debug)]
pub(super) struct ResponseHead {
    /// The length of the head in bytes.
    pub(super) length: usize,
    pub(super) status: u16,
    pub(super) body: Body,
}

/// None while the head is incomplete.
pub(super) fn parse_request(bytes: &[u8]) -> Result<Option<RequestHead>, OtherProtocol> {
    if bytes.first() == Some(&TLS_HANDSHAKE) {
        return Err(OtherProtocol::Tls);
    }
    if bytes.starts_with(b"PRI * HTTP/2") {
        return Err(OtherProtocol::Http2);
    }

    let mut headers = [EMPTY_HEADER; MAX_HEADERS];
    let mut request = httparse::Request::new(&mut headers);
    let length = match request.parse(bytes) {
        Ok(Status::Complete(length)) => length,
        // Wait for more only if this looks like HTTP. The version is known once the request line is parsed.
        Ok(Status::Partial)
            if bytes.len() < MAX_HEAD && (request.version.is_some() || may_begin_request(bytes)) =>
        {
            return Ok(None);
        }
        _ => return Err(OtherProtocol::Unknown),
    };

    let body = match declared_body(request.headers)? {
        // Only a response may end by closing the connection.
        Some(Body::UntilClose) => return Err(OtherProtocol::Unknown),
        declared => declared.unwrap_or(Body::Length(0)),
    };
    let is_http_1_1 = request.version == Some(1);
    let has_header =
        |name, value: &[u8]| values(request.headers, name).any(|own| own.eq_ignore_ascii_case(value));
    Ok(Some(RequestHead {
        length,
        method: request.method.unwrap_or_default().to_owned(),
        path: path_of(request.path.unwrap_or_default()).to_owned(),
        body,
        keeps_alive: is_http_1_1 && !has_header("connection", b"close"),
        awaits_continue: body != Body::Length(0) && has_header("expect", b"100-continue"),
        offers_http2: has_header("upgrade", b"h2c"),
    }))
}

/// None while the head is incomplete.
pub(super) fn parse_response(
    bytes: &[u8],
    request: &RequestHead,
) -> Result<Option<ResponseHead>, OtherProtocol> {
    let mut headers = [EMPTY_HEADER; MAX_HEADERS];
    let mut response = httparse::Response::new(&mut headers);
    let mut config = httparse::ParserConfig::default();
    config
        .allow_obsolete_multiline_headers_in_responses(true)
        .allow_spaces_after_header_name_in_responses(true)
        .allow_multiple_spaces_in_response_status_delimiters(true);
    let length = match config.parse_response(&mut response, bytes) {
        Ok(Status::Complete(length)) => length,
        Ok(Status::Partial) if bytes.len() < MAX_HEAD => return Ok(None),
        _ => return Err(OtherProtocol::Unknown),
    };

    let status = response.code.unwrap_or_default();
    let body = if request.method == "HEAD" || matches!(status, 100..=199 | 204 | 304) {
        Body::Length(0)
    } else {
        declared_body(response.headers)?.unwrap_or(Body::UntilClose)
    };
    Ok(Some(ResponseHead { length, status, body }))
}

fn may_begin_request(bytes: &[u8]) -> bool {
    let start = bytes.trim_ascii_start();
    METHODS
        .iter()
        .any(|method| start.starts_with(method) || method.starts_with(start))
}

/// The path of a request target, which is a whole URL in a request to a forward proxy.
fn path_of(target: &str) -> &str {
    let target = target.split('?').next().unwrap_or_default();
    match target.strip_prefix("http://") {
        Some(rest) => rest.find('/').map_or("/", |slash| &rest[slash..]),
        None => target,
    }
}

/// The elements of the lists in all headers of this name.
fn values<'a>(headers: &'a [Header<'a>], name: &'static str) -> impl Iterator<Item = &'a [u8]> {
    let named = headers
        .iter()
        .filter(move |header| header.name.eq_ignore_ascii_case(name));
    named.flat_map(|header| header.value.split(|byte| *byte == b',').map(<[u8]>::trim_ascii))
}

fn declared_body(headers: &[Header<'_>]) -> Result<Option<Body>, OtherProtocol> {
    if let Some(coding) = values(headers, "transfer-encoding").last() {
        let is_chunked = coding.eq_ignore_ascii_case(b"chunked");
        return Ok(Some(if is_chunked {
            Body::Chunked
        } else {
            Body::UntilClose
        }));
    }

    // `Content-Length` may be repeated, but all values must agree.
    let mut declared: Option<Body> = None;
    for value in values(headers, "content-length") {
        let length = str::from_utf8(value).ok().and_then(|text| text.parse().ok());
        let body = Body::Length(length.ok_or(OtherProtocol::Unknown)?);
        if declared.is_some_and(|earlier| earlier != body) {
            return Err(OtherProtocol::Unknown);
        }
        declared = Some(body);
    }
    Ok(declared)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_head_is_awaited_up_to_its_limit() {
        let head = b"\r\nPUT http://shop/a?b HTTP/1.1\r\nContent-Length: 2, 2\r\n\r\n";
        for end in 0..head.len() {
            assert!(matches!(parse_request(&head[..end]), Ok(None)), "{end}");
        }
        let request = parse_request(head).unwrap().unwrap();
        assert_eq!((request.path.as_str(), request.body), ("/a", Body::Length(2)));

        let mut long = b"GET /".to_vec();
        long.resize(MAX_HEAD, b'a');
        assert_eq!(parse_request(&long).err(), Some(OtherProtocol::Unknown));
    }
}
