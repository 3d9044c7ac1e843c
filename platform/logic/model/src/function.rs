//! Users' functions: their names, versions and limits.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{Instant, ParseIdError, RequestId};

pub const MAX_MODULE_BYTES: usize = 16 << 20;
/// Bytes of all arguments of a call, with a newline between them.
pub const MAX_INPUT_BYTES: usize = 16 << 10;
/// Bytes that a call may write to standard output.
pub const MAX_OUTPUT_BYTES: usize = 16 << 10;
/// Bytes of what one call adds to the log: its standard error as UTF-8, and the cause of its failure.
pub const MAX_CALL_LOG_BYTES: usize = 8 << 10;
/// The default and the least value of [`crate::PlatformConfig::call_time_limit`]. The limit on instructions (fuel) does
/// not bound a call's time, because instructions differ a thousandfold in duration.
pub const MIN_CALL_TIME_LIMIT: Duration = Duration::from_secs(10);
/// Bytes of a function's variables, each as `NAME=VALUE` and a NUL.
pub const MAX_VARIABLE_BYTES: usize = 4 << 10;
/// The most variables of a function. Each is a header of the request that deploys it.
pub const MAX_VARIABLES: usize = 64;
/// Synthetic functions of one platform. Every member gets all of them with its configuration.
pub const MAX_SYNTHETIC_FUNCTIONS: usize = 500;
/// Calls of one module that a member runs at a time.
pub const CALLS_PER_MODULE: usize = 2;
/// Calls that a member runs at a time, across all modules. Each call may take all the memory that a guest can have.
pub const CALLS_PER_MEMBER: usize = CALLS_PER_MODULE + 1;
/// How long a client waits for a deployment or a rollback, in which the gateway and then the members compile the module.
pub const CHANGE_TIMEOUT: Duration = Duration::from_mins(4);
/// What precedes a function's name in the key of its [`Function`] in the store.
pub const FUNCTION_PREFIX: &str = "function/";
/// The environment variable that gives the gateway and its clients the token for changing functions.
pub const TOKEN_VARIABLE: &str = "TALLY_DEPLOY_TOKEN";
/// What [`is_function_name`] accepts, for messages.
pub const NAME_RULE: &str =
    "a function's name is a letter and up to 62 letters, digits, `_` and `-`, and does not end in `-`";

/// Whether a function may have this name.
pub fn is_function_name(name: &str) -> bool {
    name.len() < 64
        && name.starts_with(|first: char| first.is_ascii_alphabetic())
        && !name.ends_with('-')
        && name.bytes().all(is_name_byte)
}

/// Whether a function's name may contain this byte.
pub const fn is_name_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-')
}

/// The rule that a variable breaks. No message repeats a value or an invalid name, which may be a misplaced value.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum VariableError {
    /// The name is not one for a shell.
    #[error("a variable's name has only letters, digits and `_`, and starts with no digit")]
    BadName,
    /// The value of the variable of this name would end early.
    #[error("the variable `{0}` contains a NUL")]
    Nul(String),
    /// The variable of this name is already set.
    #[error("the variable `{0}` is given twice")]
    Twice(String),
    /// With it, the variables would exceed a limit.
    #[error("a function has at most {MAX_VARIABLES} variables, of {} KiB in all", MAX_VARIABLE_BYTES >> 10)]
    TooMany,
}

/// The environment variables of a function. Their values are secret, so `Debug` shows only the names.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Variables(BTreeMap<String, String>);

impl Variables {
    /// Sets a variable.
    ///
    /// # Errors
    /// If it breaks a rule.
    pub fn set(&mut self, name: &str, value: &str) -> Result<(), VariableError> {
        let is_valid = name.starts_with(|first: char| !first.is_ascii_digit())
            && name
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
        if !is_valid {
            return Err(VariableError::BadName);
        }
        if value.contains('\0') {
            return Err(VariableError::Nul(name.to_owned()));
        }
        if self.0.contains_key(name) {
            return Err(VariableError::Twice(name.to_owned()));
        }

        let with_new = self.iter().chain([(name, value)]);
        // The two extra bytes are the `=` and the NUL.
        let bytes: usize = with_new.map(|(name, value)| name.len() + value.len() + 2).sum();
        if self.0.len() == MAX_VARIABLES || bytes > MAX_VARIABLE_BYTES {
            return Err(VariableError::TooMany);
        }
        self.0.insert(name.to_owned(), value.to_owned());
        Ok(())
    }

    /// Names and values, by name.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl std::fmt::Debug for Variables {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

/// Characters that no argument or result may have: NUL ends an argument, and SQS refuses the other two.
pub const FORBIDDEN_CHARACTERS: [char; 3] = ['\0', '\u{fffe}', '\u{ffff}'];

/// The BLAKE3 digest of a module with its variables, written as 64 lower-case hexadecimal digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Version(pub [u8; 32]);

impl Version {
    /// The version of every synthetic function, which has no module to hash.
    pub const SYNTHETIC: Self = Self([0; 32]);
}

/// The name in `NAME@VERSION`, if that is a synthetic function.
pub fn synthetic_name(name_and_version: &str) -> Option<&str> {
    let (name, version) = name_and_version.split_once('@')?;
    // The scheduler asks this for every task, so the version is not parsed.
    let is_synthetic = version.len() == 64 && version.bytes().all(|digit| digit == b'0');
    is_synthetic.then_some(name)
}

/// The version of each function that a request calls, by name.
pub type Versions = BTreeMap<String, Version>;

/// A function that can be called.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Function {
    /// See [`is_function_name`].
    pub name: String,
    /// The module that new requests get.
    pub version: Version,
    /// The size of that module.
    pub bytes: usize,
    /// When it was deployed.
    pub deployed: Instant,
    /// Whether it serves HTTP requests as a CGI program. Expressions cannot call it then.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub http: bool,
    /// The names of its variables.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub variables: Vec<String>,
    /// Whether members compile it ahead of its calls, because each has to and that takes long.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub preload: bool,
    /// The version that this one replaced. Only one is kept: its own `previous` is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous: Option<Box<Self>>,
}

/// What one call left in its function's log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogEntry {
    /// When its request was answered.
    pub at: Instant,
    pub request: RequestId,
    /// Its standard error, and the cause of its failure.
    pub text: String,
}

impl std::fmt::Display for Version {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (halves, _) = self.0.as_chunks();
        halves
            .iter()
            .try_for_each(|half| write!(f, "{:032x}", u128::from_be_bytes(*half)))
    }
}

impl std::str::FromStr for Version {
    type Err = ParseIdError;
    fn from_str(text: &str) -> Result<Self, ParseIdError> {
        let expected = ParseIdError {
            expected: "a version of 64 lower-case hexadecimal digits",
        };
        if text.len() != 64 {
            return Err(expected);
        }

        let mut bytes = [0; 32];
        for (index, digit) in text.bytes().enumerate() {
            let value = match digit {
                b'0'..=b'9' => digit - b'0',
                b'a'..=b'f' => digit - b'a' + 10,
                _ => return Err(expected),
            };
            // Two digits make a byte, the high half first.
            bytes[index / 2] = bytes[index / 2] << 4 | value;
        }
        Ok(Self(bytes))
    }
}

crate::text::text_serde!(Version);
