//! The HTTP API of the platform, from the side of its users.

mod answers;
mod client;
mod event_stream;
mod submission;

pub use answers::{Answer, AnswerStream, StreamEvent};
pub use client::{Client, ClientError, Reply};
pub use submission::{Submission, serialise};

pub(crate) use answers::ticket;
