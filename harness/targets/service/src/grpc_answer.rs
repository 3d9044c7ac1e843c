//! Judges the answer to a gRPC call, whose status and text come after the message, or in place of it.

use std::borrow::Cow;
use std::time::Duration;

use percent_encoding::percent_decode_str;
use tally_clients::{Response, decompress};
use tally_request::{Answer, Call, Code, Headers};

/// Before each message: a byte that says whether it is compressed, and its length.
const PREFIX: usize = 5;

fn field<'a>(response: &'a Response, name: &str) -> Option<&'a str> {
    response.trailer(name).or_else(|| response.header(name))
}

/// The gRPC code of an answer; derived from the HTTP status if it has none.
pub(crate) fn code(response: &Response) -> Code {
    match field(response, "grpc-status").map(str::parse) {
        Some(Ok(number)) => Code::numbered(number),
        Some(Err(_)) => Code::numbered(u32::MAX),
        None => Code::of_http(response.status()),
    }
}

/// Whether the response is a gRPC response at all.
pub(crate) fn speaks(response: &Response) -> bool {
    field(response, "grpc-status").is_some()
}

/// What the server says beside the code.
pub(crate) fn text(response: &Response) -> String {
    let text = field(response, "grpc-message").unwrap_or_default();
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

/// Calls `with` the answer to `call`. A message that cannot be decompressed leaves only conditions on its content undecided.
///
/// # Errors
/// If the status is OK but the body does not have exactly one message.
pub(crate) fn with_answer<T>(
    response: &Response,
    call: &Call,
    took: Duration,
    with: impl FnOnce(&Answer<'_>) -> T,
) -> Result<T, String> {
    let (code, text) = (code(response), text(response));
    let body = response.body();
    let message = match &body {
        _ if code != Code::OK => Ok(None),
        Ok(body) => decompressed(response, message(body)?).map(Some),
        Err(error) => Err(error.to_string()),
    };
    let headers: &Headers<'_> = &|name| {
        if name.eq_ignore_ascii_case("grpc-message") {
            (!text.is_empty()).then_some(text.as_str())
        } else {
            field(response, name)
        }
    };
    Ok(with(&match &message {
        Ok(message) => Answer::of_call(
            code,
            headers,
            message.as_deref().map(|message| (call, message)),
            took,
        ),
        Err(why) => Answer::undecodable(code, headers, why.clone(), took),
    }))
}

/// Undoes the compression that `grpc-encoding` names. Some servers compress whatever the client accepts.
fn decompressed<'a>(
    response: &Response,
    (is_compressed, message): (bool, &'a [u8]),
) -> Result<Cow<'a, [u8]>, String> {
    match response.header("grpc-encoding") {
        _ if !is_compressed => Ok(message.into()),
        None | Some("identity") => {
            Err("the message is compressed, but `grpc-encoding` names no compression".to_owned())
        }
        Some(coding) => decompress(coding, message.into()).map_err(|error| error.to_string()),
    }
}

/// The only message of a body, and whether it is compressed.
fn message(body: &[u8]) -> Result<(bool, &[u8]), String> {
    let Some((prefix, rest)) = body.split_first_chunk::<PREFIX>() else {
        return Err("the answer says OK and has no message".to_owned());
    };
    let [packed, length @ ..] = *prefix;
    match rest.split_at_checked(u32::from_be_bytes(length) as usize) {
        Some((message, [])) => Ok((packed != 0, message)),
        Some(_) => Err("the answer has more than one message".to_owned()),
        None => Err("the message of the answer is cut off".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One message is an answer; none, half of one and two are not.
    #[test]
    fn an_answer_has_one_message() {
        assert_eq!(message(&[0, 0, 0, 0, 2, 8, 1]), Ok((false, &[8, 1][..])));
        assert_eq!(message(&[1, 0, 0, 0, 0]), Ok((true, &[][..])));
        for (body, why) in [
            (&[][..], "no message"),
            (&[0, 0, 0, 0, 2, 8], "cut off"),
            (&[0, 0, 0, 0, 0, 0, 0, 0, 0, 0], "more than one"),
        ] {
            let told = message(body).unwrap_err();
            assert!(told.contains(why), "{told}");
        }
    }
}
