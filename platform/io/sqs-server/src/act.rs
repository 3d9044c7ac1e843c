//! Dispatches the actions, which are grouped by what they act on.

mod messages;
mod queues;
mod receipts;
mod sending;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::fault::{ErrorKind, SqsError};
use crate::input;
use crate::service::Call;

impl Call<'_> {
    /// Performs one action; the response is JSON.
    pub(crate) async fn perform(self, action: &str, body: &[u8]) -> Result<String, SqsError> {
        match action {
            "ChangeMessageVisibility" => run_sync(body, |input| receipts::change_one(self, input)),
            "ChangeMessageVisibilityBatch" => run_sync(body, |input| receipts::change_batch(self, input)),
            "CreateQueue" => run_async(body, |input| queues::create(self, input)).await,
            "DeleteMessage" => run_sync(body, |input| receipts::delete_one(self, input)),
            "DeleteMessageBatch" => run_sync(body, |input| receipts::delete_batch(self, input)),
            "DeleteQueue" => run_async(body, |input| queues::delete(self, input)).await,
            "GetQueueAttributes" => run_sync(body, |input| queues::get_attributes(self, input)),
            "GetQueueUrl" => run_sync(body, |input| queues::get_url(self, input)),
            "ListDeadLetterSourceQueues" => {
                run_sync(body, |input| queues::list_dead_letter_sources(self, input))
            }
            "ListQueues" => run_sync(body, |input| queues::list(self, input)),
            "PurgeQueue" => run_sync(body, |input| queues::purge(self, input)),
            "ReceiveMessage" => run_async(body, |input| messages::receive(self, input)).await,
            "SendMessage" => run_async(body, |input| messages::send_one(self, input)).await,
            "SendMessageBatch" => run_async(body, |input| messages::send_batch(self, input)).await,
            "SetQueueAttributes" => run_async(body, |input| queues::set_attributes(self, input)).await,
            other => Err(SqsError::new(
                ErrorKind::UnknownAction,
                format!("The action {other} is unknown, or not offered by this server."),
            )),
        }
    }
}

/// Parses an action's input, runs its handler, and serializes the output.
fn run_sync<I, O>(body: &[u8], handler: impl FnOnce(I) -> Result<O, SqsError>) -> Result<String, SqsError>
where
    I: DeserializeOwned,
    O: Serialize,
{
    to_json(&handler(input::parse_input(body)?)?)
}

async fn run_async<I, O, F>(body: &[u8], handler: impl FnOnce(I) -> F) -> Result<String, SqsError>
where
    I: DeserializeOwned,
    O: Serialize,
    F: Future<Output = Result<O, SqsError>>,
{
    to_json(&handler(input::parse_input(body)?).await?)
}

fn to_json(output: &impl Serialize) -> Result<String, SqsError> {
    serde_json::to_string(output).map_err(|error| SqsError::new(ErrorKind::Internal, error.to_string()))
}
