//! Estimates the memory and disk space of a trial of a service. `tests/benchmarks/soak.py` compares them with real runs.

use tally_consistency::AnyModel;

use crate::{Load, Plan, RequestSpec, Service};

/// Bytes of memory: for any run, for each of its seconds, and for each operation or transaction that a model checks.
const BASE_MEMORY: f64 = 60e6;
const SECOND_MEMORY: f64 = 3e3;
const OPERATION_MEMORY: f64 = 250.0;
const TRANSACTION_MEMORY: f64 = 850.0;

/// The read-back works in batches, so its memory grows with the writes only until those are full.
const READ_MEMORY: f64 = 70.0;
const MAX_READ_MEMORY: f64 = 65e6;

/// Bytes in the run directory: for each second, request, read-back, and operation or transaction of a model.
const SECOND_RECORD: f64 = 3e3;
const REQUEST_RECORD: f64 = 17.0;
const READ_RECORD: f64 = 6.0;
const OPERATION_RECORD: f64 = 15.0;
const TRANSACTION_RECORD: f64 = 260.0;

/// Bytes of temporary files: for each request or iteration, each write or read of it, and each change of a scenario's item.
const ROW_SCRATCH: f64 = 56.0;
const LEDGER_SCRATCH: f64 = 24.0;
const ITEM_SCRATCH: f64 = 400.0;

/// The bytes that a trial needs in memory, in the run directory (`record`) and in temporary files (`scratch`).
#[derive(Clone, Copy, Default)]
struct Needs {
    memory: f64,
    record: f64,
    scratch: f64,
}

impl Needs {
    /// Adds what this many iterations of a load need.
    fn add(&mut self, iterations: f64, load: &Load, spec: &RequestSpec, service: &Service) {
        let scenario = spec.scenario.as_ref();
        let requests = iterations * scenario.map_or(1.0, crate::Scenario::requests_per_iteration);
        self.record += requests * REQUEST_RECORD;
        self.scratch += (requests + scenario.map_or(0.0, |_| iterations)) * ROW_SCRATCH;

        if spec.model.is_some() || spec.register.is_some() {
            let (memory, record) = match spec.model.as_ref().map(|spec| spec.model) {
                Some(AnyModel::Append(_)) => (TRANSACTION_MEMORY, TRANSACTION_RECORD),
                _ => (OPERATION_MEMORY, OPERATION_RECORD),
            };
            self.memory += requests * memory;
            self.record += requests * record;
        }

        let read_backs = service.checks_of(&load.name, true).count() as f64;
        if read_backs > 0.0 {
            let effects = scenario.map_or(1, |own| {
                own.steps.iter().filter(|step| step.effect.is_some()).count()
            });
            let writes = iterations * effects as f64;
            self.memory += (writes * READ_MEMORY).min(MAX_READ_MEMORY);
            self.record += writes * read_backs * READ_RECORD;
            self.scratch +=
                writes * ((1.0 + read_backs) * LEDGER_SCRATCH + scenario.map_or(0.0, |_| ITEM_SCRATCH));
        }
    }

    fn describe(self) -> String {
        let [memory, record, scratch] =
            [self.memory, self.record, self.scratch].map(|bytes| (bytes / 1e6).ceil());
        format!("about {memory} MB of memory, {record} MB for the record and {scratch} MB of temporary files")
    }
}

/// One line for the trial, and one for each load whose size depends on the responses.
pub(super) fn estimate(loads: &[Load], service: &Service, plan: &Plan) -> String {
    let seconds = plan.measure_end() as f64 / 1e9;
    let mut fixed_needs = Needs {
        memory: BASE_MEMORY + seconds * SECOND_MEMORY,
        record: seconds * SECOND_RECORD,
        scratch: 0.0,
    };

    let mut closed_loop_lines = String::new();
    for ((load, spec), planned) in loads.iter().zip(&service.loads).zip(&plan.loads) {
        let count = spec.iterations.count(&load.pattern);
        if count.is_some() || load.pattern.users().is_none() {
            fixed_needs.add(count.unwrap_or(planned.requests) as f64, load, spec, service);
        } else {
            let mut per_million = Needs::default();
            per_million.add(1e6, load, spec, service);
            closed_loop_lines += &format!(
                "\n  plus, per million iterations of {}: {}",
                load.name,
                per_million.describe()
            );
        }
    }
    fixed_needs.describe() + &closed_loop_lines
}
