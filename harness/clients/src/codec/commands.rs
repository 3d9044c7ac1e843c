//! What the codecs for RESP, PostgreSQL and drivers share: the format of their requests, and of their responses.
//!
//! A request is a list of commands, so concatenating two requests gives a valid request. The body of a response is
//! JSON: the result of the command, an array with the result of each command, or the message of an error.

use super::{Decoded, Message};

/// Each argument is preceded by its length. These two lengths stand for a null argument and for the end of a command.
const NULL_ARGUMENT: u32 = u32::MAX;
const END_OF_COMMAND: u32 = u32::MAX - 1;
/// Marks a request that is resent after an `ASK` of Redis Cluster. The marker is an empty command before the request.
pub(crate) const ASK_MARKER: [u8; 4] = END_OF_COMMAND.to_le_bytes();
/// The header that carries the name of an error.
pub(crate) const ERROR_CODE_HEADER: &str = "code";

/// Appends an argument of a command; none is SQL's NULL.
pub fn push_argument(argument: Option<&str>, out: &mut Vec<u8>) {
    let length = argument.map_or(NULL_ARGUMENT, |text| text.len() as u32);
    out.extend_from_slice(&length.to_le_bytes());
    out.extend_from_slice(argument.unwrap_or_default().as_bytes());
}

/// Ends the command whose arguments have been appended.
pub fn end_command(out: &mut Vec<u8>) {
    out.extend_from_slice(&END_OF_COMMAND.to_le_bytes());
}

/// The arguments of the first command in the bytes.
#[derive(Clone, Debug)]
pub(crate) struct Arguments<'a>(&'a [u8]);

impl<'a> Iterator for Arguments<'a> {
    type Item = Option<&'a [u8]>;

    fn next(&mut self) -> Option<Self::Item> {
        let (length, rest) = self.0.split_first_chunk()?;
        let (argument, rest) = match u32::from_le_bytes(*length) {
            END_OF_COMMAND => return None,
            NULL_ARGUMENT => (None, rest),
            length => {
                let (argument, rest) = rest.split_at_checked(length as usize)?;
                (Some(argument), rest)
            }
        };
        self.0 = rest;
        Some(argument)
    }
}

/// Iterates over the commands of a request. The field holds the bytes that have not been read yet.
#[derive(Clone, Debug)]
pub(crate) struct Commands<'a>(pub(crate) &'a [u8]);

impl<'a> Iterator for Commands<'a> {
    type Item = Arguments<'a>;

    fn next(&mut self) -> Option<Arguments<'a>> {
        let command = Arguments(self.0);
        // Skips the arguments to find where the next command begins.
        let mut rest = command.clone();
        while rest.next().is_some() {}
        self.0 = rest.0.strip_prefix(&END_OF_COMMAND.to_le_bytes())?;
        Some(command)
    }
}

/// Appends `text` as a JSON string; invalid UTF-8 is replaced.
pub(super) fn push_string(text: &[u8], out: &mut Vec<u8>) {
    // Writing a string to memory cannot fail.
    let _ = serde_json::to_writer(out, &String::from_utf8_lossy(text));
}

/// What each connection logs in with.
#[derive(Clone, Default)]
pub struct Login {
    /// The user name.
    pub username: Option<String>,
    pub password: Option<String>,
    /// The name or number of the database.
    pub database: Option<String>,
    /// Further parameters of PostgreSQL's startup message, such as `options`.
    pub parameters: Vec<(String, String)>,
}

impl std::fmt::Debug for Login {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Login").finish_non_exhaustive()
    }
}

/// What an error says about the effect of its request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommandError {
    /// The request had no effect.
    Definite,
    /// The request may have had an effect.
    Indefinite,
}

/// An error in place of a result.
#[derive(Debug)]
pub(super) struct ErrorReply {
    /// The error's name, such as `READONLY` in Redis or `40001` in PostgreSQL.
    pub(super) code: String,
    pub(super) message: String,
    /// Whether the request certainly had no effect.
    pub(super) is_definite: bool,
}

impl ErrorReply {
    pub(super) fn new(code: &str, message: impl Into<String>, is_definite: bool) -> Self {
        Self {
            code: code.to_owned(),
            message: message.into(),
            is_definite,
        }
    }

    /// Reports it as the response to request `id`.
    pub(super) fn report(&self, id: u32, decoded: &mut Decoded) {
        // The code is stored like an HTTP header, after an empty status line, so that `Response::header` finds it.
        let mut bytes = format!("\n{ERROR_CODE_HEADER}: {}\n", self.code.escape_default()).into_bytes();
        let body = bytes.len();
        push_string(self.message.as_bytes(), &mut bytes);
        let error = Some(if self.is_definite {
            CommandError::Definite
        } else {
            CommandError::Indefinite
        });
        let message = Message {
            error,
            body_start: body,
            end: bytes.len(),
            keep_alive: true,
            ..Message::default()
        };
        decoded.push_message(id, bytes, message);
    }
}

#[cfg(test)]
pub(crate) mod testing {
    use super::*;
    use crate::codec::{Codec, Event};

    /// A request from commands that are separated by `;`, with arguments that are separated by spaces.
    pub(crate) fn request(text: &str) -> Vec<u8> {
        let mut bytes = Vec::new();
        for command in text.split(';') {
            for word in command.split_whitespace() {
                push_argument(Some(word), &mut bytes);
            }
            end_command(&mut bytes);
        }
        bytes
    }

    /// Decodes `input` byte by byte. Returns the outcome with the body or the error's name, or why there is no response.
    pub(crate) fn respond(codec: &mut dyn Codec, input: &[u8], out: &mut Vec<u8>) -> String {
        let mut decoded = Decoded::default();
        if let Err(why) = input
            .chunks(1)
            .try_for_each(|byte| codec.decode(byte, &mut decoded, out))
        {
            return why.reason().to_owned();
        }
        let Some((_, Event::Response(message), bytes)) = decoded.events.last() else {
            return "no response".to_owned();
        };
        let text = str::from_utf8(&bytes[message.start..message.end]).unwrap();
        let code = text.strip_prefix("\ncode: ").and_then(|rest| rest.lines().next());
        let outcome = match message.error {
            None => "ok",
            Some(CommandError::Definite) => "fail",
            Some(CommandError::Indefinite) => "unknown",
        };
        format!("{outcome} {}", code.unwrap_or(text))
    }
}
