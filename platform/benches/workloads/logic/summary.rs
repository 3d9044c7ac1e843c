//! Claims about the summary table.

use crate::baseline::Trials;
use crate::metric::Metric;
use crate::summary::{limits, table};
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

#[test]
fn a_slow_baseline_exceeds_its_own_limit_while_it_lowers_a_ratio() {
    let results = [
        ("throughput-none", 100.0),
        ("throughput-collect", 25.0),
        ("throughput-pbft", 24.0),
        ("latency-none", 4.0),
        ("latency-collect", 10.0),
        ("latency-collect-alone", 1.0),
    ];
    let results = results.map(|(name, value)| {
        let workload = WORKLOADS.iter().find(|workload| workload.name == name).unwrap();
        (workload, Ok(Trials([(workload.main, vec![value])].into())))
    });
    assert_eq!(
        limits(&results),
        [
            "throughput-collect / throughput-none = 0.25; target >= 0.25: reached",
            "throughput-pbft / throughput-none = 0.24; target >= 0.25: missed",
            "latency-none = 4.00 ms; regression limit 2.7 ms, on the machine of docs/benchmarks/load.md: exceeded",
            "latency-collect / latency-none = 2.50; regression limit 4.5: kept",
            "latency-collect-alone / latency-none-alone: the ratio needs both in one run",
        ]
    );
}
