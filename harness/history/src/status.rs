//! The status of a response in each protocol, and what it says of the request.
//!
//! HTTP and gRPC number their errors. Protocols that send commands, as to Redis and PostgreSQL, name them.

use std::fmt;

/// The status codes of gRPC by their number, each with the HTTP status that `google/rpc/code.proto` gives it.
const GRPC_CODES: [(&str, u16); 17] = [
    ("OK", 200),
    ("CANCELLED", 499),
    ("UNKNOWN", 500),
    ("INVALID_ARGUMENT", 400),
    ("DEADLINE_EXCEEDED", 504),
    ("NOT_FOUND", 404),
    ("ALREADY_EXISTS", 409),
    ("PERMISSION_DENIED", 403),
    ("RESOURCE_EXHAUSTED", 429),
    ("FAILED_PRECONDITION", 400),
    ("ABORTED", 409),
    ("OUT_OF_RANGE", 400),
    ("UNIMPLEMENTED", 501),
    ("INTERNAL", 500),
    ("UNAVAILABLE", 503),
    ("DATA_LOSS", 500),
    ("UNAUTHENTICATED", 401),
];

/// A status code of gRPC.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Code(u8);

/// The status of a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    Http(u16),
    /// Of a gRPC call.
    Grpc(Code),
    /// Of commands: `OK` or the name of an error, and what its protocol says about the effect.
    Named(StatusName, Meaning),
}

/// A name such as `READONLY` or `40001`, of at most 32 bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StatusName {
    bytes: [u8; 32],
    length: u8,
}

/// What a status says of the request by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Meaning {
    /// It was done.
    Done,
    /// It was refused, so that nothing was done.
    Refused,
    /// Whether it was done is not known.
    Unknown,
}

impl Code {
    /// It was done.
    pub const OK: Self = Self(0);
    /// The server does not have the method, or the service.
    pub const UNIMPLEMENTED: Self = Self(12);
    /// An error without a code of its own.
    pub const UNKNOWN: Self = Self(2);
    /// What was asked for is not there.
    pub const NOT_FOUND: Self = Self(5);
    const DATA_LOSS: Self = Self(15);
    const UNAUTHENTICATED: Self = Self(16);

    /// The code of that number. Others mean `UNKNOWN`.
    pub fn numbered(number: u32) -> Self {
        match u8::try_from(number) {
            Ok(small) if usize::from(small) < GRPC_CODES.len() => Self(small),
            _ => Self::UNKNOWN,
        }
    }

    /// The code of that name, in whatever case: `NOT_FOUND`, and also `NotFound` as Go and k6 write it.
    pub fn named(name: &str) -> Option<Self> {
        if let Some(number) = GRPC_CODES.iter().position(|(known, _)| *known == name) {
            return Some(Self(number as u8));
        }
        let normalize = |name: &str| name.replace('_', "").to_ascii_uppercase();
        let name = match normalize(name).as_str() {
            // Go's spelling.
            "CANCELED" => "CANCELLED".to_owned(),
            name => name.to_owned(),
        };
        let number = GRPC_CODES
            .iter()
            .position(|(known, _)| normalize(known) == name)?;
        Some(Self(number as u8))
    }

    /// The code for a response without a gRPC status, from its HTTP status (`doc/http-grpc-status-mapping.md` of grpc/grpc).
    pub fn of_http(status: u16) -> Self {
        let name = match status {
            400 => "INTERNAL",
            401 => "UNAUTHENTICATED",
            403 => "PERMISSION_DENIED",
            404 => "UNIMPLEMENTED",
            429 | 502..=504 => "UNAVAILABLE",
            _ => "UNKNOWN",
        };
        Self::named(name).unwrap_or(Self::UNKNOWN)
    }

    /// `NOT_FOUND`.
    pub fn name(self) -> &'static str {
        let (name, _) = GRPC_CODES[usize::from(self.0)];
        name
    }

    /// From 0 to 16.
    pub const fn number(self) -> u8 {
        self.0
    }

    /// All names.
    pub fn names() -> [&'static str; GRPC_CODES.len()] {
        GRPC_CODES.map(|(name, _)| name)
    }
}

impl Status {
    /// The success of commands.
    pub const OK: Self = Self::named("OK", Meaning::Done);
    /// Stands for the status of a response that meets the `denied` of its load. It means what a 401 does.
    pub const LOGGED_OUT: Self = Self::named("LOGGED_OUT", Meaning::Refused);

    /// The status of commands; a long `name` is cut off.
    pub const fn named(name: &str, meaning: Meaning) -> Self {
        let mut bytes = [0; 32];
        let mut length = 0_u8;
        // Copied byte by byte, because a `const fn` cannot slice by a range.
        while (length as usize) < name.len() && (length as usize) < bytes.len() {
            bytes[length as usize] = name.as_bytes()[length as usize];
            length += 1;
        }
        Self::Named(StatusName { bytes, length }, meaning)
    }

    /// The nearest HTTP status. `status = "5xx"` selects responses by it in every protocol, and older histories store it.
    pub(crate) fn http(self) -> u16 {
        match self {
            Self::Http(status) => status,
            Self::Grpc(code) => {
                let (_, http_status) = GRPC_CODES[usize::from(code.0)];
                http_status
            }
            Self::Named(_, Meaning::Done) => 200,
            Self::Named(_, Meaning::Refused) => 400,
            Self::Named(_, Meaning::Unknown) => 500,
        }
    }

    /// Whether it is 2xx or `OK`. A redirect is neither a success nor an error.
    pub fn is_success(self) -> bool {
        match self {
            Self::Http(status) => (200..300).contains(&status),
            _ => !self.is_error(),
        }
    }

    /// Whether it reports an error.
    pub fn is_error(self) -> bool {
        self.meaning() != Meaning::Done
    }

    /// Whether a Redis Cluster says that another node serves the key. That tells nothing about the key or the cluster's health.
    pub fn is_cluster_redirect(self) -> bool {
        matches!(self, Self::Named(name, _) if matches!(&name.bytes[..name.length.into()], b"MOVED" | b"ASK"))
    }

    /// Whether it asks the client to log in.
    pub const fn is_unauthenticated(self) -> bool {
        matches!(
            self,
            Self::Http(401) | Self::Grpc(Code::UNAUTHENTICATED) | Self::LOGGED_OUT
        )
    }

    /// Whether it is 403 or `PERMISSION_DENIED`, which many services also return for an expired login.
    pub fn is_forbidden(self) -> bool {
        !matches!(self, Self::Named(..)) && self.http() == 403
    }

    /// Whether it is an error that a service may give for an expired session.
    pub fn may_deny_access(self) -> bool {
        match self {
            Self::Named(_, meaning) => meaning == Meaning::Refused,
            _ => (400..=403).contains(&self.http()),
        }
    }

    /// Whether a request that was refused with it may succeed later. The errors of commands do not tell, so all count.
    pub fn may_be_temporary(self) -> bool {
        (matches!(self, Self::Named(..)) && self != Self::LOGGED_OUT) || matches!(self.http(), 408 | 429)
    }

    /// Whether a service that gives only this status is out of order. Databases refuse commands while they load or are read-only,
    /// and so does gRPC's `FAILED_PRECONDITION`.
    pub fn suggests_outage(self) -> bool {
        match self {
            Self::Http(status) => status >= 500,
            Self::Grpc(_) => matches!(self.http(), 400 | 500..),
            Self::LOGGED_OUT => false,
            Self::Named(..) => self.is_error() && !self.is_cluster_redirect(),
        }
    }

    /// Whether it asks the client to come back later, and reports no trouble: the work is not finished, or the client is too fast.
    pub fn asks_to_wait(self) -> bool {
        matches!(self.http(), 202 | 429)
    }

    /// Whether it reports a defect of the service. A 503 does not: it may only ask a client to slow down.
    pub fn is_malfunction(self) -> bool {
        !matches!(self, Self::Named(..)) && matches!(self.http(), 500 | 502 | 504)
    }

    /// What it says of the request.
    pub fn meaning(self) -> Meaning {
        match self {
            Self::Http(400..=499) => Meaning::Refused,
            Self::Http(500..) => Meaning::Unknown,
            Self::Http(_) => Meaning::Done,
            Self::Named(_, meaning) => meaning,
            Self::Grpc(code) => match code.name() {
                "OK" => Meaning::Done,
                // Each of these can come after the work was done.
                "CANCELLED" | "UNKNOWN" | "DEADLINE_EXCEEDED" | "INTERNAL" | "UNAVAILABLE" | "DATA_LOSS" => {
                    Meaning::Unknown
                }
                _ => Meaning::Refused,
            },
        }
    }

    /// Whether it says that what was asked for is not there, or not any more.
    pub fn is_gone(self) -> bool {
        match self {
            Self::Http(status) => matches!(status, 404 | 410),
            Self::Named(..) => false,
            Self::Grpc(code) => matches!(code, Code::NOT_FOUND | Code::DATA_LOSS),
        }
    }

    /// Whether the status says nothing about whether the resource exists, as when access is denied or the server is busy.
    pub fn leaves_existence_unknown(self) -> bool {
        match self {
            Self::Http(status) => matches!(status, 401 | 403 | 407 | 408 | 421 | 425 | 429 | 500..),
            Self::LOGGED_OUT => true,
            Self::Named(..) => self.meaning() == Meaning::Unknown || self.is_cluster_redirect(),
            Self::Grpc(Code::DATA_LOSS) => false,
            Self::Grpc(code) => {
                self.meaning() == Meaning::Unknown
                    || matches!(
                        code.name(),
                        "PERMISSION_DENIED"
                            | "RESOURCE_EXHAUSTED"
                            | "ABORTED"
                            | "UNIMPLEMENTED"
                            | "UNAUTHENTICATED"
                    )
            }
        }
    }
}

impl From<u16> for Status {
    fn from(status: u16) -> Self {
        Self::Http(status)
    }
}

impl From<Code> for Status {
    fn from(code: Code) -> Self {
        Self::Grpc(code)
    }
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Http(status) => write!(f, "{status}"),
            Self::Named(name, _) => f.write_str(&String::from_utf8_lossy(&name.bytes[..name.length.into()])),
            Self::Grpc(code) => f.write_str(code.name()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Names are taken as people write them, and numbers as servers send them.
    #[test]
    fn codes_have_the_names_and_numbers_of_grpc() {
        for (name, number) in [
            ("OK", 0),
            ("NotFound", 5),
            ("not_found", 5),
            ("Canceled", 1),
            ("UNAUTHENTICATED", 16),
        ] {
            assert_eq!(Code::named(name).map(Code::number), Some(number), "{name}");
        }
        assert_eq!(Code::named("FINE"), None);
        assert_eq!(Code::numbered(14).name(), "UNAVAILABLE");
        assert_eq!(Code::numbered(17), Code::UNKNOWN);
    }

    #[test]
    fn a_cluster_redirect_shows_neither_an_outage_nor_an_absence() {
        for (name, is_redirect) in [("MOVED", true), ("ASK", true), ("LOADING", false)] {
            let status = Status::named(name, Meaning::Refused);
            assert_eq!(
                (status.leaves_existence_unknown(), status.suggests_outage()),
                (is_redirect, !is_redirect),
                "{name}"
            );
        }
    }

    #[test]
    fn a_declared_denial_means_what_a_401_does() {
        let rules = [
            Status::is_error,
            Status::is_unauthenticated,
            Status::is_forbidden,
            Status::may_deny_access,
            Status::may_be_temporary,
            Status::suggests_outage,
            Status::is_malfunction,
            Status::is_gone,
            Status::leaves_existence_unknown,
        ];
        assert_eq!(
            rules.map(|rule| rule(Status::LOGGED_OUT)),
            rules.map(|rule| rule(Status::Http(401)))
        );
    }

    /// A code counts as a refusal only if no library can produce it after the work was done.
    #[test]
    fn a_refusal_is_told_from_doubt() {
        let grpc = |name| Status::Grpc(Code::named(name).unwrap());
        assert_eq!(grpc("OK").meaning(), Meaning::Done);
        for name in ["FAILED_PRECONDITION", "RESOURCE_EXHAUSTED", "ALREADY_EXISTS"] {
            assert_eq!(grpc(name).meaning(), Meaning::Refused, "{name}");
        }
        for name in ["UNAVAILABLE", "DEADLINE_EXCEEDED", "INTERNAL", "UNKNOWN"] {
            assert_eq!(grpc(name).meaning(), Meaning::Unknown, "{name}");
            assert!(grpc(name).leaves_existence_unknown(), "{name}");
        }
        assert!(grpc("NOT_FOUND").is_gone() && !grpc("NOT_FOUND").leaves_existence_unknown());
        assert_eq!(grpc("NOT_FOUND").http(), 404);
    }
}
