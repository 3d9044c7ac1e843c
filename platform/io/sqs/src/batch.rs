//! Batch calls: splitting a list into batches, and retrying the entries that failed.

use std::ops::Range;

use aws_sdk_sqs::types::BatchResultErrorEntry;
use futures::future::try_join_all;

use crate::Error;
use crate::error::{is_transient_code, strip_namespace};
use crate::pacing::{MAX_ROUNDS, backoff};

/// The maximum number of entries in one batch call.
pub(crate) const MAX_ENTRIES: usize = 10;
/// Concurrent batches of one list.
const MAX_CONCURRENT_BATCHES: usize = 8;

/// Consecutive ranges of at most [`MAX_ENTRIES`] items and at most `limit` bytes together. An item above the limit gets a range
/// of its own.
pub(crate) fn split_batches(sizes: &[usize], limit: usize) -> Vec<Range<usize>> {
    let mut ranges = Vec::with_capacity(sizes.len().div_ceil(MAX_ENTRIES));
    let (mut start, mut bytes) = (0, 0);
    for (index, &size) in sizes.iter().enumerate() {
        let is_full = index - start == MAX_ENTRIES || bytes + size > limit;
        if is_full && index > start {
            ranges.push(start..index);
            (start, bytes) = (index, 0);
        }
        bytes += size;
    }
    if start < sizes.len() {
        ranges.push(start..sizes.len());
    }
    ranges
}

/// Calls `batch` for each range of a list, several at a time; returns the failure, if any, of each entry of the list.
pub(crate) async fn in_batches<F>(
    ranges: &[Range<usize>],
    batch: impl Fn(Range<usize>) -> F,
) -> Result<Vec<Option<FailedEntry>>, Error>
where
    F: Future<Output = Result<Vec<FailedEntry>, Error>>,
{
    let entry_count = ranges.last().map_or(0, |range| range.end);
    let mut failure_by_entry = vec![None; entry_count];
    for concurrent in ranges.chunks(MAX_CONCURRENT_BATCHES) {
        let calls: Vec<F> = concurrent.iter().cloned().map(&batch).collect();
        for (range, failed) in concurrent.iter().zip(try_join_all(calls).await?) {
            for entry in failed {
                let position = range.start + entry.index;
                failure_by_entry[position] = Some(entry);
            }
        }
    }
    Ok(failure_by_entry)
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FailedEntry {
    /// Its position in the batch, which is its id in the call.
    pub(crate) index: usize,
    pub(crate) code: String,
    pub(crate) detail: String,
    /// Whether a retry may succeed.
    pub(crate) retryable: bool,
}

/// The entries that failed. An entry that is missing from the response counts as failed.
pub(crate) fn failed_entries<'a>(
    attempted: &[usize],
    succeeded: impl IntoIterator<Item = &'a str>,
    failed: &[BatchResultErrorEntry],
) -> Vec<FailedEntry> {
    let succeeded: Vec<usize> = succeeded.into_iter().filter_map(|id| id.parse().ok()).collect();
    let unsuccessful = attempted.iter().filter(|index| !succeeded.contains(index));
    let find_reported_error = |index: usize| failed.iter().find(|entry| entry.id().parse() == Ok(index));
    let describe = |&index: &usize| match find_reported_error(index) {
        Some(entry) => FailedEntry {
            index,
            code: strip_namespace(entry.code()).to_owned(),
            detail: entry.message().unwrap_or_default().to_owned(),
            retryable: !entry.sender_fault() || is_transient_code(entry.code()),
        },
        None => FailedEntry {
            index,
            code: "Unanswered".to_owned(),
            detail: "the answer does not mention it".to_owned(),
            retryable: true,
        },
    };
    unsuccessful.map(describe).collect()
}

/// Retries entries that fail transiently, and returns those that failed permanently. `attempt` gets the
/// pending entries and returns those that failed.
pub(crate) async fn retry_failed<F>(
    call: &'static str,
    queue: &str,
    count: usize,
    mut attempt: impl FnMut(Vec<usize>) -> F,
) -> Result<Vec<FailedEntry>, Error>
where
    F: Future<Output = Result<Vec<FailedEntry>, Error>>,
{
    let mut pending: Vec<usize> = (0..count).collect();
    let mut refused = Vec::new();
    for round in 0..MAX_ROUNDS {
        let failed = attempt(pending).await?;
        let (retryable, permanent): (Vec<_>, Vec<_>) = failed.into_iter().partition(|entry| entry.retryable);
        refused.extend(permanent);
        let Some(first) = retryable.first() else {
            return Ok(refused);
        };
        tracing::debug!(
            call,
            queue,
            count = retryable.len(),
            code = first.code,
            "entries are tried again"
        );
        if round + 1 == MAX_ROUNDS {
            return Err(entries_error(call, queue, &retryable, true));
        }
        tokio::time::sleep(backoff(round)).await;
        pending = retryable.into_iter().map(|entry| entry.index).collect();
    }
    Ok(refused)
}

/// The error of entries that failed permanently, or too often; there is at least one.
pub(crate) fn entries_error(
    call: &'static str,
    queue: &str,
    failed: &[FailedEntry],
    transient: bool,
) -> Error {
    let (code, detail) = failed
        .first()
        .map_or_default(|first| (first.code.clone(), first.detail.clone()));
    Error::Entries {
        call,
        queue: queue.to_owned(),
        count: failed.len(),
        code,
        detail,
        transient,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failed(index: usize, retryable: bool) -> FailedEntry {
        FailedEntry {
            index,
            code: if retryable {
                "InternalError"
            } else {
                "InvalidMessageContents"
            }
            .to_owned(),
            detail: String::new(),
            retryable,
        }
    }

    /// Only transient failures are retried, and permanent ones are reported.
    #[tokio::test]
    async fn only_transient_failures_are_retried() {
        let mut attempted = Vec::new();
        let refused = retry_failed("SendMessageBatch", "q", 4, |pending| {
            attempted.push(pending);
            std::future::ready(Ok(match attempted.len() {
                1 => vec![failed(1, true), failed(2, false), failed(3, true)],
                2 => vec![failed(3, true)],
                _ => vec![],
            }))
        });
        assert_eq!(refused.await, Ok(vec![failed(2, false)]));
        assert_eq!(attempted, [vec![0, 1, 2, 3], vec![1, 3], vec![3]]);
    }

    /// Entries that go on failing end as a transient error after a bounded number of rounds.
    #[tokio::test]
    async fn rounds_are_bounded() {
        let mut rounds = 0;
        let result = retry_failed("SendMessageBatch", "q", 1, |_| {
            rounds += 1;
            std::future::ready(Ok(vec![failed(0, true)]))
        });
        let error = result.await.expect_err("it never succeeded");
        assert!(tally_ports::Failure::is_transient(&error), "{error}");
        assert_eq!(rounds, MAX_ROUNDS);
    }

    /// Entries missing from the response and faults of the service are transient failures; faults of the sender are
    /// permanent.
    #[test]
    fn failures_are_classified() {
        let entry = |id: &str, code: &str, sender: bool| {
            let built = BatchResultErrorEntry::builder()
                .id(id)
                .code(code)
                .sender_fault(sender);
            built.build().expect("all of it is set")
        };
        let reported = [
            entry("1", "AWS.SimpleQueueService.InternalError", false),
            entry("2", "InvalidMessageContents", true),
        ];
        let found = failed_entries(&[0, 1, 2, 3], ["0"], &reported);
        let summary: Vec<_> = found
            .iter()
            .map(|one| (one.index, one.code.as_str(), one.retryable))
            .collect();
        assert_eq!(
            summary,
            [
                (1, "InternalError", true),
                (2, "InvalidMessageContents", false),
                (3, "Unanswered", true)
            ]
        );
    }

    /// No batch has more than ten entries or exceeds the size limit, unless a single entry does.
    #[test]
    fn batches_follow_both_limits() {
        for (sizes, limit, expected) in [
            (&[][..], 100, vec![]),
            (&[1], 100, vec![(0, 1)]),
            (&[1; 10], 100, vec![(0, 10)]),
            (&[1; 11], 100, vec![(0, 10), (10, 11)]),
            (&[60, 40, 1], 100, vec![(0, 2), (2, 3)]),
            (&[60, 41, 60], 100, vec![(0, 1), (1, 2), (2, 3)]),
            (&[1, 101, 1], 100, vec![(0, 1), (1, 2), (2, 3)]),
            (&[101], 100, vec![(0, 1)]),
        ] {
            let found: Vec<_> = split_batches(sizes, limit)
                .into_iter()
                .map(|range| (range.start, range.end))
                .collect();
            assert_eq!(found, expected, "{sizes:?}");
        }
    }
}
