//! Finding, creating and deleting the queues.

use std::collections::HashMap;
use std::time::Duration;

use aws_sdk_sqs::Client;
use aws_sdk_sqs::types::QueueAttributeName;
use futures::future::try_join_all;
use tally_model::QueueName;
use tally_supervisor::Poller;

use crate::error::strip_namespace;
use crate::{Error, SqsConfig};

/// Dead letters and requests may wait for somebody to look at them: the longest that SQS keeps messages, 14 days.
const RETENTION_SECONDS: &str = "1209600";
/// How long a new queue or a changed attribute may take to propagate (API reference, `SetQueueAttributes`).
pub(crate) const PROPAGATION_TIME: Duration = Duration::from_mins(1);
/// The wait before a new queue may be used (API reference, `CreateQueue`), and between lookups of a missing queue.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// The URL of every queue, by [`QueueName::index`].
pub(crate) async fn find_or_create_queues(client: &Client, config: &SqsConfig) -> Result<Vec<String>, Error> {
    if !config.create {
        return try_join_all(QueueName::ALL.map(|queue| find_url(client, config.name(queue)))).await;
    }
    // The other queues name the dead-letter queue, so it is created first.
    let dead_letter_url = create(client, config, QueueName::Dead, None).await?;
    let arn = retry_while_missing(async || {
        fetch_arn(client, &config.name(QueueName::Dead), &dead_letter_url).await
    })
    .await?;
    let creations = QueueName::ALL.map(|queue| {
        let (dead_letter_url, arn) = (&dead_letter_url, &arn);
        async move {
            match queue {
                QueueName::Dead => Ok(dead_letter_url.clone()),
                _ => create(client, config, queue, Some(arn)).await,
            }
        }
    });
    try_join_all(creations).await
}

/// Retries for up to a minute while a new queue is reported as missing.
async fn retry_while_missing<T>(mut fetch: impl AsyncFnMut() -> Result<T, Error>) -> Result<T, Error> {
    let poller = Poller::new(PROPAGATION_TIME, RETRY_DELAY);
    loop {
        match fetch().await {
            Err(error) if error.is_missing_queue() && !poller.is_expired() => poller.pause_async().await,
            other => return other,
        }
    }
}

async fn find_url(client: &Client, name: String) -> Result<String, Error> {
    let found = client.get_queue_url().queue_name(&name).send().await;
    let found = found.map_err(|error| Error::from_sdk("GetQueueUrl", &name, &error))?;
    found
        .queue_url
        .ok_or_else(|| missing_field("GetQueueUrl", &name, "QueueUrl"))
}

/// Creates a queue, or brings one that exists to the wanted attributes.
async fn create(
    client: &Client,
    config: &SqsConfig,
    queue: QueueName,
    dead_letter_arn: Option<&String>,
) -> Result<String, Error> {
    let name = config.name(queue);
    let desired = desired_attributes(config, dead_letter_arn);
    let created = client
        .create_queue()
        .queue_name(&name)
        .set_attributes(Some(desired.clone()))
        .send()
        .await;
    let error = match created {
        Ok(created) => {
            return created
                .queue_url
                .ok_or_else(|| missing_field("CreateQueue", &name, "QueueUrl"));
        }
        Err(error) => Error::from_sdk("CreateQueue", &name, &error),
    };
    // "A queue already exists with the same name and a different value for attribute ..."
    let exists_with_other_attributes = error
        .code()
        .is_some_and(|code| ["QueueAlreadyExists", "QueueNameExists"].contains(&strip_namespace(code)));
    if !exists_with_other_attributes {
        return Err(error);
    }
    // Another process may have created it just now, so it can still be reported as missing.
    let url = retry_while_missing(async || find_url(client, name.clone()).await).await?;
    retry_while_missing(async || {
        let request = client.set_queue_attributes().queue_url(&url);
        let response = request.set_attributes(Some(desired.clone())).send().await;
        response.map_err(|error| Error::from_sdk("SetQueueAttributes", &name, &error))
    })
    .await?;
    Ok(url)
}

fn desired_attributes(
    config: &SqsConfig,
    dead_letter_arn: Option<&String>,
) -> HashMap<QueueAttributeName, String> {
    let mut desired = HashMap::from([
        (
            QueueAttributeName::VisibilityTimeout,
            config.visibility.as_secs().to_string(),
        ),
        (
            QueueAttributeName::MessageRetentionPeriod,
            RETENTION_SECONDS.to_owned(),
        ),
        (
            QueueAttributeName::MaximumMessageSize,
            config.message_bytes.to_string(),
        ),
    ]);
    if let Some(arn) = dead_letter_arn {
        let policy = serde_json::json!({ "deadLetterTargetArn": arn, "maxReceiveCount": config.receives });
        desired.insert(QueueAttributeName::RedrivePolicy, policy.to_string());
    }
    desired
}

async fn fetch_arn(client: &Client, name: &str, url: &str) -> Result<String, Error> {
    let response = client
        .get_queue_attributes()
        .queue_url(url)
        .attribute_names(QueueAttributeName::QueueArn)
        .send()
        .await;
    let response = response.map_err(|error| Error::from_sdk("GetQueueAttributes", name, &error))?;
    response
        .attributes()
        .and_then(|attributes| attributes.get(&QueueAttributeName::QueueArn))
        .cloned()
        .ok_or_else(|| missing_field("GetQueueAttributes", name, "QueueArn"))
}

/// Deletes a queue; one that is not there is no failure.
pub(crate) async fn remove(client: &Client, name: &str, url: &str) -> Result<(), Error> {
    match client.delete_queue().queue_url(url).send().await {
        Ok(_) => Ok(()),
        Err(error) => {
            let error = Error::from_sdk("DeleteQueue", name, &error);
            if error.is_missing_queue() {
                Ok(())
            } else {
                Err(error)
            }
        }
    }
}

/// The error for a response that lacks a requested field, which SQS never omits.
pub(crate) fn missing_field(call: &'static str, name: &str, what: &str) -> Error {
    Error::Call {
        call,
        queue: name.to_owned(),
        code: None,
        detail: format!("the answer has no {what}: is this an SQS server?"),
        transient: false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failed(code: &str) -> Error {
        Error::Call {
            call: "GetQueueAttributes",
            queue: "q".into(),
            code: Some(code.into()),
            detail: String::new(),
            transient: false,
        }
    }

    /// A new queue may be missing for a while, but not forever; every other failure is returned at once.
    #[tokio::test(start_paused = true)]
    async fn a_missing_queue_is_retried_for_a_limited_time() {
        for (missing_for, fails) in [(0, false), (3, false), (1000, true)] {
            let mut requested = 0;
            let found = retry_while_missing(async || {
                requested += 1;
                if requested > missing_for {
                    Ok(())
                } else {
                    Err(failed("NonExistentQueue"))
                }
            });
            assert_eq!(found.await.is_err(), fails, "{missing_for}");
        }
        let mut requested = 0;
        let denied = retry_while_missing(async || {
            requested += 1;
            Err::<(), _>(failed("AccessDenied"))
        });
        assert_eq!(denied.await, Err(failed("AccessDenied")));
        assert_eq!(requested, 1);
    }
}
