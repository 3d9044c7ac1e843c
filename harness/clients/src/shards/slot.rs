//! The Redis Cluster hash slot of a request. The key is assumed to be a command's first argument, with the exceptions
//! below. A wrong guess only costs a redirect.

use super::SLOTS;
use crate::codec::commands::Commands;

/// Commands whose first argument is no key.
const KEYLESS: &[&str] = &[
    "CLIENT", "CLUSTER", "CONFIG", "DEBUG", "ECHO", "FUNCTION", "INFO", "KEYS", "PING", "SCAN", "SCRIPT",
    "WAIT", "WAITAOF",
];
/// Their keys follow the script and the number of keys.
const SCRIPTS: &[&str] = &["EVAL", "EVALSHA", "EVAL_RO", "EVALSHA_RO", "FCALL", "FCALL_RO"];

/// The slot of the first key; none without one, and after `READONLY`, which asks for whichever node the client is on.
pub(super) fn of_request(request: &[u8]) -> Option<usize> {
    for command in Commands(request) {
        let mut words = command.flatten();
        let name = words.next()?;
        let is_one_of = |names: &[&str]| {
            names
                .iter()
                .any(|known| name.eq_ignore_ascii_case(known.as_bytes()))
        };
        if is_one_of(&["READONLY"]) {
            return None;
        }
        if let Some(key) = words.nth(if is_one_of(SCRIPTS) { 2 } else { 0 })
            && !is_one_of(KEYLESS)
        {
            return Some(usize::from(crc16(hash_tag(key).unwrap_or(key))) % SLOTS);
        }
    }
    None
}

/// What is between the first `{` and the next `}`, unless that is empty.
fn hash_tag(key: &[u8]) -> Option<&[u8]> {
    let rest = &key[memchr::memchr(b'{', key)? + 1..];
    Some(&rest[..memchr::memchr(b'}', rest)?]).filter(|tag| !tag.is_empty())
}

/// CRC-16/XMODEM.
fn crc16(bytes: &[u8]) -> u16 {
    bytes.iter().fold(0, |crc, byte| {
        (0..8).fold(crc ^ (u16::from(*byte) << 8), |crc, _| {
            (crc << 1) ^ ((crc >> 15) * 0x1021)
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::commands::testing::request;

    #[test]
    fn slots_are_those_of_the_specification() {
        let slot = |text| of_request(&request(text));
        for text in [
            "GET 123456789",
            "get a{123456789}{b}",
            "MULTI; INCR 123456789; EXEC",
            "EVAL script 1 123456789",
        ] {
            assert_eq!(slot(text), Some(0x31c3), "{text}");
        }
        assert_ne!(slot("GET {}{123456789}"), Some(0x31c3));
        assert_eq!(["PING", "INFO server", "READONLY; GET a"].map(slot), [None; 3]);
    }
}
