//! Dispatches the actions, which are grouped by what they act on.

mod messages;
mod queues;
mod receipts;
mod sending;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::fault::{Fault, Kind};
use crate::input;
use crate::service::Call;

impl Call<'_> {
    /// Performs one action; the response is JSON.
    pub(crate) async fn perform(self, action: &str, body: &[u8]) -> Result<String, Fault> {
        match action {
            "ChangeMessageVisibility" => at_once(body, |input| receipts::change_one(self, input)),
            "ChangeMessageVisibilityBatch" => at_once(body, |input| receipts::change_batch(self, input)),
            "CreateQueue" => run(body, |input| queues::create(self, input)).await,
            "DeleteMessage" => at_once(body, |input| receipts::delete_one(self, input)),
            "DeleteMessageBatch" => at_once(body, |input| receipts::delete_batch(self, input)),
            "DeleteQueue" => run(body, |input| queues::delete(self, input)).await,
            "GetQueueAttributes" => at_once(body, |input| queues::attributes(self, input)),
            "GetQueueUrl" => at_once(body, |input| queues::url(self, input)),
            "ListDeadLetterSourceQueues" => at_once(body, |input| queues::sources(self, input)),
            "ListQueues" => at_once(body, |input| queues::list(self, input)),
            "PurgeQueue" => at_once(body, |input| queues::purge(self, input)),
            "ReceiveMessage" => run(body, |input| messages::receive(self, input)).await,
            "SendMessage" => run(body, |input| messages::send_one(self, input)).await,
            "SendMessageBatch" => run(body, |input| messages::send_batch(self, input)).await,
            "SetQueueAttributes" => run(body, |input| queues::set(self, input)).await,
            other => Err(Fault::new(
                Kind::NoAction,
                format!("The action {other} is unknown, or not offered by this server."),
            )),
        }
    }
}

/// An action that waits for nothing.
fn at_once<I, O>(body: &[u8], act: impl FnOnce(I) -> Result<O, Fault>) -> Result<String, Fault>
where
    I: DeserializeOwned,
    O: Serialize,
{
    write(&act(input::read(body)?)?)
}

async fn run<I, O, F>(body: &[u8], act: impl FnOnce(I) -> F) -> Result<String, Fault>
where
    I: DeserializeOwned,
    O: Serialize,
    F: Future<Output = Result<O, Fault>>,
{
    write(&act(input::read(body)?).await?)
}

fn write(output: &impl Serialize) -> Result<String, Fault> {
    serde_json::to_string(output).map_err(|error| Fault::new(Kind::Internal, error.to_string()))
}
