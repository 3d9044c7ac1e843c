//! Estimates the disk space of a trial of a service. `tests/benchmarks/soak.py` compares it with real runs.

use tally_consistency::AnyModel;

use crate::{Load, Plan, RequestSpec, Service};

/// Bytes in the run directory: for each second, request, read-back, and operation or transaction of a model.
const RECORD_PER_SECOND: f64 = 3e3;
const RECORD_PER_REQUEST: f64 = 17.0;
const RECORD_PER_READ_BACK: f64 = 6.0;
const RECORD_PER_OPERATION: f64 = 15.0;
const RECORD_PER_TRANSACTION: f64 = 260.0;

/// Bytes of temporary files: for each request or iteration, each write or read of it, and each change of a scenario's item.
const SCRATCH_PER_ROW: f64 = 56.0;
const SCRATCH_PER_WRITE_OR_READ: f64 = 24.0;
const SCRATCH_PER_ITEM_CHANGE: f64 = 400.0;

/// The bytes that a trial needs in the run directory (`record`) and in temporary files (`scratch`).
#[derive(Clone, Copy, Default)]
struct Needs {
    record: f64,
    scratch: f64,
}

impl Needs {
    /// Adds what this many iterations of a load need.
    fn add(&mut self, iterations: f64, load: &Load, spec: &RequestSpec, service: &Service) {
        let scenario = spec.scenario.as_ref();
        let requests = iterations * scenario.map_or(1.0, crate::Scenario::requests_per_iteration);
        self.record += requests * RECORD_PER_REQUEST;
        // A scenario has a row for each iteration, in addition to those of its requests.
        let iteration_rows = if scenario.is_some() { iterations } else { 0.0 };
        self.scratch += (requests + iteration_rows) * SCRATCH_PER_ROW;

        if let Some(model) = &spec.model {
            let record = match model.model {
                AnyModel::Append(_) => RECORD_PER_TRANSACTION,
                _ => RECORD_PER_OPERATION,
            };
            self.record += requests * record;
        }

        let read_backs_per_write = service.checks_of(&load.name, /* after */ true).count() as f64;
        if read_backs_per_write > 0.0 {
            let writes_per_iteration = scenario.map_or(1, |scenario| {
                scenario.steps.iter().filter(|step| step.effect.is_some()).count()
            });
            let writes = iterations * writes_per_iteration as f64;
            self.record += writes * read_backs_per_write * RECORD_PER_READ_BACK;
            let item_bytes = if scenario.is_some() {
                SCRATCH_PER_ITEM_CHANGE
            } else {
                0.0
            };
            self.scratch += writes * ((1.0 + read_backs_per_write) * SCRATCH_PER_WRITE_OR_READ + item_bytes);
        }
    }

    fn describe(self) -> String {
        let [record, scratch] = [self.record, self.scratch].map(|bytes| (bytes / 1e6).ceil());
        format!("about {record} MB for the record and {scratch} MB of temporary files")
    }
}

/// One line for the trial, and one for each load whose size depends on the responses.
pub(super) fn estimate(loads: &[Load], service: &Service, plan: &Plan) -> String {
    let seconds = plan.measure_end() as f64 / 1e9;
    let mut fixed_needs = Needs {
        record: seconds * RECORD_PER_SECOND,
        scratch: 0.0,
    };

    let mut closed_loop_lines = String::new();
    for ((load, spec), planned) in loads.iter().zip(&service.loads).zip(&plan.loads) {
        let fixed_iterations = spec.iterations.count(&load.pattern);
        let is_open_loop = load.pattern.max_users().is_none();
        if fixed_iterations.is_some() || is_open_loop {
            fixed_needs.add(
                fixed_iterations.unwrap_or(planned.requests) as f64,
                load,
                spec,
                service,
            );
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
