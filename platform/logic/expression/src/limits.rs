//! The limits of an expression, in one place.

/// Longest text, in bytes of UTF-8; one more is `too_large`.
pub const MAX_TEXT_BYTES: usize = 64 * 1024;

/// The maximum number of parentheses and unary minuses open at one place; one more is `too_deep`.
///
/// This is nesting of the text. A sum of a thousand terms has a deep tree and a nesting of 0.
pub const MAX_DEPTH: usize = 256;

/// The maximum number of nodes (numbers, unary minuses and operations); one more is `too_large`.
pub const MAX_NODES: usize = 8_192;

/// The maximum number of bits of a numerator or a denominator in lowest terms, the sign not counted; one more is
/// `overflow`.
pub const MAX_BITS: u64 = 4_096;

/// The maximum number of arguments of a call; one more is `too_large`.
pub(crate) const MAX_ARGUMENTS: usize = 64;

/// The maximum number of diagnostics of one text; the first ones are kept.
pub const MAX_DIAGNOSTICS: usize = 8;

/// The maximum number of decimal digits of an integer of [`MAX_BITS`] bits: more digits without leading zeros cannot
/// fit.
pub(crate) const MAX_DIGITS: usize = 1_234;

// A task is an operation, so its index fits the `u16` that travels in a `TaskId`.
const _: () = assert!(MAX_NODES <= u16::MAX as usize);

/// The limits of one parse. Only this crate's tests use limits other than [`Limits::PUBLIC`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    /// See [`MAX_TEXT_BYTES`].
    pub(crate) text_bytes: usize,
    /// See [`MAX_DEPTH`].
    pub(crate) depth: usize,
    /// See [`MAX_NODES`].
    pub(crate) nodes: usize,
}

impl Limits {
    /// The documented bounds.
    pub(crate) const PUBLIC: Self = Self {
        text_bytes: MAX_TEXT_BYTES,
        depth: MAX_DEPTH,
        nodes: MAX_NODES,
    };
}
