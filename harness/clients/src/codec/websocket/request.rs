//! A user's WebSocket is used by requests, which are scheduled, timed and retried like any other:
//!
//! | request | does | its response |
//! |---|---|---|
//! | `WS /path HTTP/1.1` with headers | opens it, in place of the user's last | that to the handshake |
//! | `SEND`, `SEND-BINARY` | sends the body, and a ping after it | the pong, which shows that the server has read it |
//! | `SEND-WAIT`, `SEND-BINARY-WAIT` | sends the body | the next message that the script [awaits](crate::Script::is_awaited) |
//! | `WAIT` | nothing | the same, or one that came before |
//! | `PING` | sends a ping | the pong |
//! | `CLOSE` | closes it | the server's close |
//!
//! All but the first are that word, an empty line and the body. Their status is [`SWITCHED`], or the code with which the
//! server has closed the WebSocket.

use memchr::memmem::Finder;

/// The status of a handshake that succeeded, and of what followed it.
pub const SWITCHED: u16 = 101;

/// What a request does with the WebSocket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verb {
    Open,
    Send { is_binary: bool, waits: bool },
    Wait,
    Ping,
    Close,
}

impl Verb {
    pub(crate) const CLOSE: &[u8] = b"CLOSE\r\n\r\n";

    /// The verb of `request`, and what follows it; none for an HTTP request.
    pub(crate) fn of(request: &[u8]) -> Option<(Self, &[u8])> {
        let (word, rest) = request.split_at(memchr::memchr2(b' ', b'\r', request)?);
        let send = |is_binary, waits| Self::Send { is_binary, waits };
        let verb = match word {
            b"WS" => return Some((Self::Open, rest)),
            b"SEND" => send(false, false),
            b"SEND-WAIT" => send(false, true),
            b"SEND-BINARY" => send(true, false),
            b"SEND-BINARY-WAIT" => send(true, true),
            b"WAIT" => Self::Wait,
            b"PING" => Self::Ping,
            b"CLOSE" => Self::Close,
            _ => return None,
        };
        Some((verb, rest.strip_prefix(b"\r\n\r\n")?))
    }

    /// Whether a message is its response.
    pub(crate) const fn waits(self) -> bool {
        matches!(self, Self::Wait | Self::Send { waits: true, .. })
    }
}

/// What is done with each message as it arrives.
#[derive(Debug, Default)]
pub struct MessageRules {
    /// Heartbeats of the application: each message, and the answer that it gets. Nothing else sees them.
    pub answers: Vec<(String, String)>,
    /// The ids to note, if any: what stands before their number, and what after it.
    pub ids: Option<(Finder<'static>, String)>,
    /// A text that a message must contain for its ids to be noted.
    pub containing: Option<Finder<'static>>,
}

impl MessageRules {
    /// The numbers of the ids in `message`, as often as it has them: a server may put several deliveries into one.
    pub(crate) fn ids_in(&self, message: &[u8]) -> Vec<u32> {
        let is_wanted = |_: &_| (self.containing.as_ref()).is_none_or(|text| text.find(message).is_some());
        let Some((before, after)) = self.ids.as_ref().filter(is_wanted) else {
            return Vec::new();
        };
        let mut numbers = Vec::new();
        for at in before.find_iter(message) {
            let rest = &message[at + before.needle().len()..];
            let (digits, rest) = rest.split_at(rest.iter().take_while(|byte| byte.is_ascii_digit()).count());
            if rest.starts_with(after.as_bytes())
                && let Ok(Ok(number)) = str::from_utf8(digits).map(str::parse)
            {
                numbers.push(number);
            }
        }
        numbers
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_ids_of_this_trial_are_noted() {
        let mut rules = MessageRules {
            ids: Some((Finder::new("run-").into_owned(), "-2".to_owned())),
            ..MessageRules::default()
        };
        let message = br#"["run-7-2", "run-7-2", "run-8-1", "run--2", "run-99999999999-2", "xrun-9-2y"]"#;
        assert_eq!(rules.ids_in(message), [7, 7, 9]);
        rules.containing = Some(Finder::new("chat").into_owned());
        assert!(rules.ids_in(message).is_empty());
    }

    #[test]
    fn an_http_method_of_the_same_name_is_no_verb() {
        assert_eq!(Verb::of(b"SEND / HTTP/1.1\r\n\r\n"), None);
        assert_eq!(Verb::of(b"PING\r\n\r\n"), Some((Verb::Ping, &b""[..])));
    }
}
