//! How long tasks waited and how long they took, per layer and per request, from the times in the certificates.

mod dependencies;
mod skim;
mod waits;

pub use dependencies::longest_chain;
pub(crate) use waits::Waits;

use std::path::Path;

use hdrhistogram::Histogram;
use serde::{Deserialize, Serialize};
use tally_history::{Quantiles, Result, fold_frames, histogram};
use tally_model::Layer;

use dependencies::operations;
use skim::{TaskTimes, read_tasks};

/// The tasks of one layer.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct LayerTimes {
    /// Which layer.
    pub operation: Layer,
    /// From when the operands are known until dispatch to a worker.
    pub queue_wait: Quantiles,
    /// From dispatch to the certified answer: service time, computation and votes.
    pub compute: Quantiles,
    /// The number of operations of this kind in unsplit expressions (`dispatch = whole`), whichever layer computed them; none if
    /// every task was a single operation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub operations: Option<u64>,
}

/// One thread's partial result.
struct PartialTimes {
    /// For each layer, the histograms of queue wait and of service time.
    layers: [[Histogram<u64>; 2]; Layer::NAMED.len()],
    /// Operation counts by kind, in unsplit expressions.
    operations: [u64; 4],
    waits: Vec<Waits>,
    /// The tasks of the current line; the buffer is reused.
    tasks: Vec<TaskTimes>,
}

impl PartialTimes {
    fn new() -> Self {
        Self {
            layers: std::array::from_fn(|_| [histogram(), histogram()]),
            operations: [0; 4],
            waits: Vec::new(),
            tasks: Vec::new(),
        }
    }
}

/// Reads the certificates of a trial: how long tasks waited and took, per layer and per request.
pub(crate) fn read(path: &Path, threads: usize) -> Result<(Vec<LayerTimes>, Vec<Waits>)> {
    let mut total = PartialTimes::new();
    if path.exists() {
        let (partials, _) = fold_frames(path, threads, PartialTimes::new, |partial, line, frame| {
            let head = read_tasks(line, &mut partial.tasks, frame, path)?;
            if partial.tasks.iter().any(|task| task.is_whole_expression) {
                for (sum, count) in partial.operations.iter_mut().zip(operations(&head.expression)) {
                    *sum += count;
                }
            }

            for task in &partial.tasks {
                // Only the named layers have histograms.
                let Some([queue_wait, service_time]) = partial.layers.get_mut(task.layer.index()) else {
                    continue;
                };
                queue_wait.saturating_record(task.queue_wait());
                service_time.saturating_record(task.service_time());
            }
            partial.waits.extend(Waits::of(&head, &partial.tasks));
            Ok(())
        })?;

        for partial in partials {
            for (sum, addend) in total
                .layers
                .iter_mut()
                .flatten()
                .zip(partial.layers.iter().flatten())
            {
                // All histograms have the same bounds, so adding cannot fail.
                let _ = sum.add(addend);
            }
            for (sum, count) in total.operations.iter_mut().zip(partial.operations) {
                *sum += count;
            }
            // Moving the first vector saves a copy.
            if total.waits.is_empty() {
                total.waits = partial.waits;
            } else {
                total.waits.extend(partial.waits);
            }
        }
    }

    let has_unsplit_expressions = total.operations != [0; 4];
    // The layers of the four operators are always listed; the others only if they had tasks.
    let layers = Layer::NAMED
        .into_iter()
        .zip(&total.layers)
        .filter(|(layer, [wait, _])| Layer::OPERATORS.contains(layer) || !wait.is_empty())
        .map(|(operation, [wait, compute])| LayerTimes {
            operation,
            queue_wait: Quantiles::of(wait),
            compute: Quantiles::of(compute),
            operations: if has_unsplit_expressions {
                total.operations.get(operation.index()).copied()
            } else {
                None
            },
        })
        .collect();
    Ok((layers, total.waits))
}
