//! Tables of Tally's own platform: where the time of its tasks went.

use serde::Serialize;
use tally_platform_history::LayerTimes;

use crate::unit;

/// A row of the table of phases, with a bar of two parts, in percent of the longest.
#[derive(Debug, Serialize)]
pub(super) struct Phase {
    layer: String,
    tasks: String,
    cells: Vec<String>,
    wait_bar: String,
    work_bar: String,
}

/// Where the time of tasks went; layers without tasks are left out.
pub(super) fn phases(layers: &[LayerTimes]) -> Vec<Phase> {
    let whole = |layer: &LayerTimes| layer.queue_wait.mean + layer.compute.mean;
    let longest = layers.iter().map(whole).fold(1.0, f64::max);
    let bar = |part: f64| format!("{:.1}", part * 100.0 / longest);
    let row = |layer: &LayerTimes| Phase {
        layer: format!("{} {}", layer.operation.symbol(), layer.operation),
        tasks: unit::count(layer.compute.count),
        cells: [
            layer.queue_wait.mean as u64,
            layer.queue_wait.p50,
            layer.queue_wait.p99,
            layer.compute.mean as u64,
            layer.compute.p50,
            layer.compute.p99,
        ]
        .map(unit::nanos)
        .to_vec(),
        wait_bar: bar(layer.queue_wait.mean),
        work_bar: bar(layer.compute.mean),
    };
    layers
        .iter()
        .filter(|layer| layer.compute.count > 0)
        .map(row)
        .collect()
}
