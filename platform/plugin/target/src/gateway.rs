//! The client side of the platform's HTTP API.

mod answers;
mod client;
mod status;
mod submission;

pub use answers::{Answer, AnswerStream, StreamEvent};
pub use client::{Client, ClientError, Reply};
pub use status::{LayerStatus, Status};
pub use submission::{Submission, serialise_submission};

pub(crate) use answers::accepted_request_id;
