//! The platform's part of `tally explain`.

use tally_config::{Experiment, Explanation, format_duration};
use tally_model::{Dispatch, Operation, PlatformConfig, Pools, Protocol, Scaler, WorkKind};

use crate::experiment::PlatformExperiment;
use crate::expr::{Shape, shape_of};
use crate::plan::MAX_CLOSED_LOOP_REQUESTS;

const MILLIONTHS_PER_PERCENT: f64 = 10_000.0;

pub(crate) fn explain(experiment: &Experiment) -> Explanation {
    let scaler = experiment.platform().scaler;
    let undecidable_expectations = experiment.expectations.iter().filter(|expectation| {
        matches!(scaler, Scaler::Fixed(_))
            && expectation
                .metrics()
                .iter()
                .any(|metric| metric.is_per_scale_up())
    });
    Explanation {
        target_section: format!("Platform\n  {}\n", describe_platform(experiment.platform())),
        loads: experiment
            .loads
            .iter()
            .map(|load| describe_shape(&shape_of(&load.extension)))
            .collect(),
        max_closed_requests: MAX_CLOSED_LOOP_REQUESTS,
        inconclusive_reasons: undecidable_expectations
            .map(|expectation| {
                format!(
                    "`{}` needs a scale-up, and `{scaler}` never scales up",
                    expectation.that
                )
            })
            .collect(),
    }
}

fn describe_platform(config: &PlatformConfig) -> String {
    let replicas = match config.protocol {
        Protocol::None => "no replicas".to_owned(),
        protocol => format!(
            "{} replicas per set ({protocol}), {} may fail",
            config.replicas,
            config.max_faulty()
        ),
    };

    let pool = match config.pools {
        Pools::PerOperation => "per operation",
        Pools::Shared => "in one shared pool",
        Pools::PerFunction => "per function",
    };
    let sets = match config.slots {
        1 => format!("sets {pool}"),
        slots => format!("sets of {slots} slots {pool}"),
    };
    let threshold = config.scaling_rules().threshold;
    let scaler = match config.scaler {
        Scaler::Fixed(count) => format!("{count} {sets}"),
        Scaler::Threshold => format!(
            "{} to {} {sets}, one more above {} waiting tasks",
            config.bounds.min, config.bounds.max, threshold
        ),
        Scaler::ThresholdReport => format!(
            "up to {} {sets}, by the report's rule above {}",
            config.bounds.max, threshold
        ),
        policy => format!(
            "{} to {} {sets}, by `{policy}`",
            config.bounds.min, config.bounds.max
        ),
    };

    let work = Operation::ALL.map(|operation| match config.work_of(operation) {
        Some(work) => format!(
            "{operation} {} {} {}{}",
            format_duration(work.mean),
            work.distribution,
            work.kind,
            match (work.kind, work.processor) {
                (WorkKind::Spin, _) | (WorkKind::Delay, 0) => String::new(),
                (WorkKind::Delay, percent) => format!(" ({percent} % of it on the CPU)"),
            }
        ),
        None => format!("{operation} none"),
    });

    let dispatch = match config.dispatch {
        Dispatch::Event => "",
        Dispatch::Report => "dispatched by the report's polling; ",
        Dispatch::Whole => "each expression whole, by one worker; ",
    };
    let functions = match config.functions.len() {
        0 => String::new(),
        count => format!("; synthetic functions: {count}"),
    };
    format!(
        "{replicas}; {scaler}; {dispatch}service time: {}{functions}",
        work.join(", ")
    )
}

fn describe_shape(shape: &Shape) -> String {
    match shape {
        Shape::Flat { .. } => "one operation each".to_owned(),
        Shape::Tree {
            depth,
            fanout,
            dependent,
            ..
        } => {
            format!(
                "trees of depth {depth} and fanout {fanout}, {} % dependent",
                f64::from(*dependent) / MILLIONTHS_PER_PERCENT
            )
        }
        Shape::Chained { length, .. } => format!("chains of {length} operations"),
        Shape::Mixed { parts } => format!("a mix of {} shapes", parts.len()),
        Shape::Fixed { list } => format!("drawn from a list of {}", list.len()),
    }
}
