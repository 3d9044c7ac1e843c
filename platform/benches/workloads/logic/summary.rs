//! Claims about the summary table.

use crate::baseline::Trials;
use crate::metric::Metric;
use crate::summary::table;
use crate::workload::WORKLOADS;

/// The main metric has an interval, and a workload that failed keeps its row.
#[test]
fn every_workload_has_a_row() {
    let values = [
        (Metric::Throughput, vec![900.0, 1_000.0, 1_200.0]),
        (Metric::P50, vec![1.0, 2.5, 3.0]),
    ];
    let results = [
        (&WORKLOADS[0], Ok(Trials(values.into()))),
        (&WORKLOADS[2], Err("UNSAFE".to_owned())),
    ];
    let expected = "\
| workload        | requests/s       | p50 ms | p99 ms | CPU us/request | trials |
| --------------- | ---------------- | ------ | ------ | -------------- | ------ |
| throughput-none | 1000 [900, 1200] | 2.50   | -      | -              | 3      |
| throughput-pbft | -                | -      | -      | -              | UNSAFE |";
    assert_eq!(table(&results), expected);
}
