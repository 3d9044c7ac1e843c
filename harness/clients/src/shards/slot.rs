//! The Redis Cluster hash slot of a request. The key is assumed to be a command's first argument, with the exceptions
//! below. A wrong guess only costs a redirect.

use super::SLOTS;
use crate::codec::commands::Commands;

/// Commands whose first argument is no key.
const KEYLESS: &[&str] = &[
    "CLIENT", "CLUSTER", "CONFIG", "DEBUG", "ECHO", "FUNCTION", "INFO", "KEYS", "PING", "SCAN", "SCRIPT",
    "WAIT", "WAITAOF",
];
/// Commands that run a script. Their first key is the third argument: `EVAL script numkeys key`.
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
        let arguments_before_key = if is_one_of(SCRIPTS) { 2 } else { 0 };
        if let Some(key) = words.nth(arguments_before_key)
            && !is_one_of(KEYLESS)
        {
            return Some(usize::from(crc16(hash_tag(key).unwrap_or(key))) % SLOTS);
        }
    }
    None
}

/// The part of a key that is hashed in place of the whole, such as `42` in `user:{42}:name`. An empty tag is ignored.
fn hash_tag(key: &[u8]) -> Option<&[u8]> {
    let rest = &key[memchr::memchr(b'{', key)? + 1..];
    Some(&rest[..memchr::memchr(b'}', rest)?]).filter(|tag| !tag.is_empty())
}

/// CRC-16/XMODEM.
fn crc16(bytes: &[u8]) -> u16 {
    const POLYNOMIAL: u16 = 0x1021;
    let mut crc = 0_u16;
    for byte in bytes {
        crc ^= u16::from(*byte) << 8;
        for _ in 0..8 {
            let top_bit = crc >> 15;
            crc = (crc << 1) ^ (top_bit * POLYNOMIAL);
        }
    }
    crc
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
