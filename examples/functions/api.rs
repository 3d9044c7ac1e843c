//! A JSON API with two routes, as a CGI program. It uses the crate `cgi`, whose licence is AGPL-3.0.

use std::collections::hash_map::RandomState;
use std::hash::{BuildHasher, Hasher};
use std::time::UNIX_EPOCH;

const POINTS: [u32; 26] = [
    1, 3, 3, 2, 1, 4, 2, 4, 1, 8, 5, 1, 3, 1, 1, 3, 10, 1, 1, 1, 1, 4, 4, 8, 4, 10,
];

fn main() {
    cgi::handle(|request| {
        let path = std::env::var("PATH_INFO").unwrap_or_default();
        eprintln!("{} {path}", request.method());

        match (request.method().as_str(), path.as_str()) {
            ("POST", "/scores") => score(request.body()),
            ("GET", "/tile") => draw_tile(),
            _ => json(404, r#"{"error":"no such route"}"#.to_owned()),
        }
    });
}

/// The Scrabble score of a word.
fn score(word: &[u8]) -> cgi::Response {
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
fn draw_tile() -> cgi::Response {
    let random = RandomState::new().build_hasher().finish();
    let letter = char::from(b'a' + (random % 26) as u8);
    let drawn = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
    json(
        200,
        format!(r#"{{"id":"{random:016x}","letter":"{letter}","drawn":{drawn}}}"#),
    )
}

fn json(status: u16, body: String) -> cgi::Response {
    cgi::binary_response(status, "application/json", body.into_bytes())
}
