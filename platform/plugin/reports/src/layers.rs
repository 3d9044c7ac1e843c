//! The layers over time: their queues, their worker sets, and where tasks spend their time.

use tally_history::TrialTime;
use tally_model::{Layer, Observation, Step};
use tally_platform_history::{LayerSample, LayerTimes, layers, observed_at};
use tally_reports::chart::{
    self, Axis, Chart, LegendEntry, Line, MAX_DATA_ROWS, Mark, Panel, Point, Style, Timeline, items_per_row,
};
use tally_reports::{ArmTrials, ComparedTrial, Document, Error, Table, Text, TrialReport, named_row, unit};

use crate::metrics::events;
use crate::settings::StoredSettings;

/// The most marks of one kind in one layer; `events.jsonl` has the rest.
const MAX_MARKS: usize = 60;

fn samples(trial: &TrialReport) -> Vec<LayerSample> {
    trial.samples.iter().map(LayerSample::of).collect()
}

/// The sample that holds at a time; none after the last one.
pub(crate) fn sample_at(trial: &TrialReport, at: TrialTime) -> Option<LayerSample> {
    let next = trial.samples.partition_point(|sample| sample.at <= at);
    (next < trial.samples.len()).then(|| LayerSample::of(&trial.samples[next.saturating_sub(1)]))
}

/// The name of a layer, with the symbol of its operator if it has one: `+ add`.
pub(crate) fn layer_label(layer: Layer) -> String {
    match layer.operation() {
        Some(operator) if Layer::OPERATORS.contains(&layer) => format!("{} {layer}", operator.symbol()),
        _ => layer.to_string(),
    }
}

pub(crate) fn write_queues(doc: &mut Document, trial: &TrialReport) {
    let samples = samples(trial);
    doc.sparkline(
        "queue depth",
        samples.iter().map(|sample| sample.visible.iter().sum()).collect(),
        unit::count,
    );
    if samples.is_empty() {
        doc.note("The queues were not sampled.");
    } else {
        doc.chart(|| depth_chart(&Timeline::of(trial), &samples));
    }
}

fn depth_chart(timeline: &Timeline, samples: &[LayerSample]) -> Result<Chart, Error> {
    let is_used = |layer: &Layer| samples.iter().any(|sample| sample.is_in_use(*layer));
    // A shared pool replaces all other layers. The layer for calls is shown only if it was used.
    let shown: Vec<Layer> = if is_used(&Layer::Shared) {
        vec![Layer::Shared]
    } else if is_used(&Layer::Call) {
        Layer::PER_OPERATION.into()
    } else {
        Layer::OPERATORS.into()
    };
    let layers = || shown.iter().copied();
    let depths = |layer: Layer| {
        samples
            .iter()
            .map(move |sample| (sample.visible[layer.index()], layer, sample.at))
    };
    let lines = layers().map(|layer| {
        let points = depths(layer).map(|(depth, _, at)| (at.as_secs_f64(), Some(depth as f64)));
        Line::straight(Style::series(layer.index()), points.collect())
    });

    let deepest = layers().flat_map(depths).max_by_key(|(depth, ..)| *depth);
    let description = match deepest {
        Some((depth, layer, at)) if depth > 0 => {
            format!(
                "Tasks waiting in each layer. The maximum was {} in {layer}, at {}.",
                unit::count(depth),
                unit::moment(at)
            )
        }
        _ => "Tasks waiting in each layer. Every sample found the queues empty.".into(),
    };

    let panel = timeline.panel(
        "",
        [220, 200],
        &Axis::counts(deepest.map_or(0.0, |(depth, ..)| depth as f64)),
        &lines.collect::<Vec<_>>(),
        &[],
    )?;
    let legend = timeline
        .legend(layers().map(|layer| LegendEntry::line(Style::series(layer.index()), &layer_label(layer))));

    let samples_per_row = items_per_row(samples.len(), MAX_DATA_ROWS);
    let rows = samples.chunks(samples_per_row).map(|group| {
        let depths = layers().map(|layer| group.iter().map(|sample| sample.visible[layer.index()]).max());
        let peak = depths.chain([group.iter().map(|sample| sample.pending).max()]);
        named_row(
            unit::moment(group[0].at),
            peak.map(|peak| unit::count(peak.unwrap_or(0))),
        )
    });
    let head = std::iter::once("at".to_owned()).chain(layers().map(|layer| layer.to_string()));
    let table = Table::new(head.chain(["pending requests".to_owned()]), rows);
    let note = (samples_per_row > 1)
        .then(|| format!("Each row has the highest values of {samples_per_row} samples."));

    Ok(Chart::new("Queue depth per layer", description, vec![panel], legend).with_data(table, note))
}

pub(crate) fn write_sets(doc: &mut Document, trial: &TrialReport) {
    if !doc.chart(|| sets_chart(&Timeline::of(trial), &samples(trial), events(trial))) {
        doc.note("No sample shows a worker set.");
    }
}

/// One panel per layer that ever had a set; none without samples.
fn sets_chart(
    timeline: &Timeline,
    samples: &[LayerSample],
    events: &[Observation],
) -> Result<Option<Chart>, Error> {
    let ever_had_a_set = |layer: &Layer| {
        let layer_index = layer.index();
        samples
            .iter()
            .any(|sample| sample.ready[layer_index] + sample.starting[layer_index] > 0)
    };
    let layers: Vec<Layer> = Layer::NAMED.into_iter().filter(ever_had_a_set).collect();
    if layers.is_empty() {
        return Ok(None);
    }

    let peak = |layer: &Layer| {
        samples
            .iter()
            .map(|sample| sample.ready[layer.index()].max(sample.starting[layer.index()]))
            .max()
    };
    let most_desired = decisions(events)
        .map(|event| event.value.unwrap_or(0.0) as u32)
        .max();
    let highest = layers
        .iter()
        .filter_map(peak)
        .chain(most_desired)
        .max()
        .unwrap_or(1);
    // Half a set of room above, for the marks.
    let y_axis = Axis::counts(f64::from(highest) + 0.5);

    let panel = |layer: &Layer| -> Result<Panel, Error> {
        let line = |style, count_sets: fn(&LayerSample, usize) -> u32| {
            let point = |sample: &LayerSample| {
                (
                    sample.at.as_secs_f64(),
                    Some(f64::from(count_sets(sample, layer.index()))),
                )
            };
            Line::stepped(style, samples.iter().map(point).collect())
        };
        let lines = [
            line(Style::Series(0), |sample, layer_index| sample.ready[layer_index]),
            line(Style::Series(1), |sample, layer_index| {
                sample.starting[layer_index]
            }),
        ];
        timeline.panel(
            &layer_label(*layer),
            [130, 130],
            &y_axis,
            &lines,
            &marks(*layer, samples, events),
        )
    };

    let legend = timeline.legend([
        LegendEntry::line(Style::Series(0), "ready sets"),
        LegendEntry::line(Style::Series(1), "starting sets"),
        LegendEntry::filled(Style::Decision, "triangle", "decision, at the desired number"),
        LegendEntry::filled(Style::Ready, "dot", "a set became ready"),
    ]);
    let panels = layers.iter().map(panel).collect::<Result<_, _>>()?;

    let samples_per_row = items_per_row(samples.len(), MAX_DATA_ROWS);
    let note = (samples_per_row > 1)
        .then(|| format!("Each row covers {samples_per_row} samples, with the maximum of starting sets."));
    let chart = Chart::new(
        "Worker sets per layer",
        describe_sets(&layers, samples, events),
        panels,
        legend,
    );
    Ok(Some(
        chart.with_data(sets_table(&layers, samples, samples_per_row), note),
    ))
}

fn decisions(events: &[Observation]) -> impl Iterator<Item = &Observation> {
    events.iter().filter(|event| event.step == Step::Decision)
}

fn marks(layer: Layer, samples: &[LayerSample], events: &[Observation]) -> Vec<Mark> {
    let events_of = |step: Step| {
        events
            .iter()
            .filter(move |event| event.step == step && event.operation == Some(layer))
            .map(|event| (observed_at(event), event.value))
            .collect::<Vec<_>>()
    };
    let thinned = |marks: Vec<(TrialTime, Option<f64>)>| {
        let stride = items_per_row(marks.len(), MAX_MARKS);
        marks.into_iter().step_by(stride)
    };
    let decision_marks = thinned(events_of(Step::Decision)).map(|(at, value)| Mark {
        style: Style::Decision,
        at: at.as_secs_f64(),
        value: value.unwrap_or(0.0),
    });
    // Drawn on the line: the number of ready sets that the next sample saw.
    let ready_at = |at: TrialTime| {
        let next = samples
            .partition_point(|sample| sample.at < at)
            .min(samples.len().saturating_sub(1));
        samples.get(next).map_or(0, |sample| sample.ready[layer.index()])
    };
    let ready_marks = thinned(events_of(Step::SetReady)).map(|(at, _)| Mark {
        style: Style::Ready,
        at: at.as_secs_f64(),
        value: f64::from(ready_at(at)),
    });
    decision_marks.chain(ready_marks).collect()
}

fn format_range(low: u32, high: u32) -> String {
    if low == high {
        low.to_string()
    } else {
        format!("{low} to {high}")
    }
}

fn describe_sets(layers: &[Layer], samples: &[LayerSample], events: &[Observation]) -> String {
    let ready_range = |layer: &Layer| {
        let ready = || samples.iter().map(|sample| sample.ready[layer.index()]);
        format!(
            "{layer} {}",
            format_range(ready().min().unwrap_or(0), ready().max().unwrap_or(0))
        )
    };
    let ranges: Vec<String> = layers.iter().map(ready_range).collect();
    format!(
        "Ready sets: {}. {} scaling decisions.",
        ranges.join(", "),
        unit::count(decisions(events).count() as u64)
    )
}

fn sets_table(layers: &[Layer], samples: &[LayerSample], samples_per_row: usize) -> Table {
    let mut head = vec!["at".to_owned()];
    for layer in layers {
        head.push(format!("{layer} ready"));
        head.push(format!("{layer} starting"));
    }
    let row = |group: &[LayerSample]| {
        let mut cells = vec![unit::moment(group[0].at)];
        for layer in layers {
            let ready = || group.iter().map(|sample| sample.ready[layer.index()]);
            let (low, high) = (ready().min().unwrap_or(0), ready().max().unwrap_or(0));
            cells.push(format_range(low, high));
            let starting = group.iter().map(|sample| sample.starting[layer.index()]).max();
            cells.push(starting.unwrap_or(0).to_string());
        }
        cells
    };
    Table::new(head, samples.chunks(samples_per_row).map(row))
}

/// The queue wait and the compute time of the layers that had tasks.
pub(crate) fn write_task_times(doc: &mut Document, trial: &TrialReport) {
    let mut layers = layers(&trial.summary);
    layers.retain(|layer| layer.compute.count > 0);
    let longest = layers
        .iter()
        .map(|layer| layer.queue_wait.mean + layer.compute.mean)
        .fold(1.0, f64::max);

    let rows = layers.iter().map(
        |LayerTimes {
             operation,
             queue_wait,
             compute,
             ..
         }| {
            let times =
                [queue_wait, compute].map(|times| [times.mean as u64, times.p50, times.p99].map(unit::nanos));
            let mut row = named_row(
                layer_label(*operation),
                [unit::count(compute.count)].into_iter().chain(times.concat()),
            );
            row.push(Text::bar(
                [queue_wait.mean, compute.mean].map(|mean| mean * 100.0 / longest),
            ));
            row
        },
    );

    let head = [
        "layer",
        "tasks",
        "wait, mean",
        "wait, p50",
        "wait, p99",
        "compute, mean",
        "compute, p50",
        "compute, p99",
        "mean, both",
    ];
    doc.table(Table::new(head, rows));

    doc.note(if layers.is_empty() {
        "No answer listed its tasks."
    } else {
        "A task is ready when both its operands are known. It then waits in its layer's queue (left bar), and is computed and voted on \
         (right bar)."
    });
}

/// Worker sets against demand over time, one panel per arm.
pub(crate) fn write_workers(doc: &mut Document, arms: &[ArmTrials<'_>]) {
    if arms
        .iter()
        .flat_map(|arm| &arm.trials)
        .all(|entry| entry.trial.samples.is_empty())
    {
        doc.note("The platform was not sampled.");
        return;
    }

    let end = chart::longest_trial_seconds(arms);
    let lines = |arm: &ArmTrials<'_>| {
        let sets = chart::median_over_time(&arm.trials, end, &|trial, at| {
            Some(sample_at(trial, at)?.total_sets())
        });
        [
            Line::stepped(Style::series(0), sets),
            Line::stepped(Style::series(1), demand(&arm.trials)),
        ]
    };
    let lines: Vec<[Line; 2]> = arms.iter().map(lines).collect();
    // Half a set of room above, so that no line runs along the frame.
    let y_axis = Axis::counts(chart::values(lines.as_flattened()).fold(1.0, f64::max) + 0.5);

    let mut legend = vec![LegendEntry::line(
        Style::series(0),
        "worker sets (ready or starting), all layers",
    )];
    if lines
        .iter()
        .any(|[_, demand]| chart::values(std::slice::from_ref(demand)).next().is_some())
    {
        legend.push(LegendEntry::line(
            Style::series(1),
            "demand: the sets that the offered load would keep busy",
        ));
    }

    let description = "Where demand is above the sets, tasks wait; where it is below, sets idle. Demand is the request rate times the mean \
                       service time of a request's tasks. Each point is the median over the trials.";
    let chart_without_panels = Chart::new(
        "Workers against demand over time",
        description,
        Vec::new(),
        legend,
    );
    doc.chart(|| chart::per_arm(chart_without_panels, arms, &lines, &y_axis, "sets", unit::digits));
}

/// Sets that the requests of each second keep busy: requests, times operations of a kind per request, times the mean service
/// time of that kind (Little's law). Empty without a service time.
fn demand(trials: &[ComparedTrial<'_>]) -> Vec<Point> {
    let Some(seconds_per_request) = trials.first().and_then(|entry| work_per_request(entry)) else {
        return Vec::new();
    };
    let points = chart::median_per_second(trials, |second| second.offered);
    // The points are in the middle of their seconds, but a step begins at the start of its second.
    let busy_sets = |(at, offered): Point| (at - 0.5, Some(offered.unwrap_or(0.0) * seconds_per_request));
    points.into_iter().map(busy_sets).collect()
}

/// Seconds of a set's time that one request takes on average; none if no task has a service time.
fn work_per_request(entry: &ComparedTrial<'_>) -> Option<f64> {
    let answered: u64 = entry
        .trial
        .summary
        .seconds
        .iter()
        .map(|second| second.answered)
        .sum();
    let settings = StoredSettings::decode(&entry.run.settings);
    let seconds: f64 = layers(&entry.trial.summary)
        .iter()
        .filter_map(|layer| {
            let mean = settings.mean_service_time(layer.operation)?.as_nanos();
            let operations = layer.operations.unwrap_or(layer.compute.count);
            Some(operations as f64 * mean as f64 / 1e9)
        })
        .sum();
    (answered > 0 && seconds > 0.0).then(|| seconds / answered as f64)
}
