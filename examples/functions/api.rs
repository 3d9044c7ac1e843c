//! A JSON API with two routes, as a CGI program. It uses the crate `dumb_cgi`.

use std::collections::hash_map::RandomState;
use std::hash::{BuildHasher, Hasher};
use std::time::UNIX_EPOCH;

use dumb_cgi::{Body, EmptyResponse, FullResponse, Request};

const POINTS: [u32; 26] = [
    1, 3, 3, 2, 1, 4, 2, 4, 1, 8, 5, 1, 3, 1, 1, 3, 10, 1, 1, 1, 1, 4, 4, 8, 4, 10,
];

fn main() -> std::io::Result<()> {
    match Request::new() {
        Ok(request) => route(&request).respond(),
        Err(error) => error.to_response().respond(),
    }
}

fn route(request: &Request) -> FullResponse {
    let method = request.var("REQUEST_METHOD").unwrap_or_default();
    let path = request.var("PATH_INFO").unwrap_or_default();
    eprintln!("{method} {path}");

    match (method, path, request.body()) {
        ("POST", "/scores", Body::Some(word)) => score(word),
        ("POST", "/scores", _) => json(400, r#"{"error":"send a word as the body"}"#.to_owned()),
        ("GET", "/tile", _) => draw_tile(),
        _ => json(404, r#"{"error":"no such route"}"#.to_owned()),
    }
}

/// The Scrabble score of a word.
fn score(word: &[u8]) -> FullResponse {
    let letters = word
        .iter()
        .map(|letter| letter.to_ascii_lowercase().wrapping_sub(b'a'));
    match letters
        .map(|index| POINTS.get(usize::from(index)))
        .sum::<Option<u32>>()
    {
        Some(score) => json(200, format!(r#"{{"score":{score}}}"#)),
        None => json(422, r#"{"error":"a word has only letters"}"#.to_owned()),
    }
}

/// A random letter, and when it was drawn.
fn draw_tile() -> FullResponse {
    let random = RandomState::new().build_hasher().finish();
    let letter = char::from(b'a' + (random % 26) as u8);
    let drawn = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
    json(
        200,
        format!(r#"{{"id":"{random:016x}","letter":"{letter}","drawn":{drawn}}}"#),
    )
}

fn json(status: u16, body: String) -> FullResponse {
    EmptyResponse::new(status)
        .with_content_type("application/json")
        .with_body(body)
}
