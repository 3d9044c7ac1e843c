//! The timeline of an incident: its faults, the exits and starts of processes, the deadline and the overtime.

use tally_history::{FaultRecord, TrialTime, Window};

use super::{Arrangement, Axis, Band, Chart, Error, LegendEntry, Row, Rows, Style};
use crate::incident::{EventKind, Incident, IncidentKind};

/// The most faults, and the most nodes, that get a row.
const MAX_ROWS: usize = 6;
const HARM: Style = Style::Series(1);
const DOTS: [(EventKind, Style, &str); 2] = [
    (EventKind::Start, Style::Series(2), "started"),
    (EventKind::Exit, Style::Limit, "exited"),
];

/// None if there is nothing to draw.
pub(crate) fn incident(incident: &Incident, faults: &[FaultRecord]) -> Result<Option<Chart>, Error> {
    let ends = |span: Window| (span.from.as_secs_f64(), span.to.as_secs_f64());
    let spans = incident.span.iter().chain(&incident.overtime);
    let instants = incident
        .events
        .iter()
        .filter_map(|event| event.at)
        .chain(incident.deadline);
    let times: Vec<TrialTime> = spans
        .flat_map(|span| [span.from, span.to])
        .chain(instants)
        .collect();
    let Some((first, last)) = times.iter().min().zip(times.iter().max()) else {
        return Ok(None);
    };
    let (from, to) = ((first.as_secs_f64() - 0.5).max(0.0), last.as_secs_f64() + 0.5);

    let bar = |name: &str, (from, to): (f64, f64), style| Row {
        name: name.to_owned(),
        bars: vec![(from, to, style)],
        ..Row::default()
    };
    let fault_rows = faults.iter().enumerate().filter_map(|(index, fault)| {
        let band = Band::of(index, fault, to);
        let active = band
            .active
            .filter(|(began, ended)| *began < to && *ended > from)?;
        Some(bar(
            &format!("{} {}", band.label, fault.name),
            active,
            band.style(),
        ))
    });
    let mut rows: Vec<Row> = fault_rows.take(MAX_ROWS).collect();
    let mut legend = Vec::new();

    let nodes = node_rows(incident);
    if !nodes.is_empty() {
        legend.extend(DOTS.map(|(_, style, name)| LegendEntry::filled(style, "dot", name)));
    }
    rows.extend(nodes);
    if let Some(span) = incident.span {
        let meaning = match incident.kind {
            IncidentKind::Loss => "the lost writes were acknowledged",
            IncidentKind::Outage | IncidentKind::Failure => "requests failed",
        };
        // A single write or request would otherwise have no width.
        let (began, ended) = ends(span);
        rows.push(bar(
            incident.kind.name(),
            (began, ended.max(began + (to - from) / 200.0)),
            HARM,
        ));
        legend.push(LegendEntry::filled(HARM, "area", meaning));
    }
    if rows.is_empty() {
        return Ok(None);
    }
    legend.extend(
        incident
            .deadline
            .map(|_| LegendEntry::line(Style::FaultEdge, "deadline")),
    );
    legend.extend(
        incident
            .overtime
            .map(|_| LegendEntry::filled(Style::Shaded, "area", "overtime")),
    );

    let [wide, narrow] = [10, 4].map(|steps| Axis::between(from, to, steps));
    let panel = Rows {
        rows: &rows,
        x: [&wide, &narrow],
        shaded: incident.overtime.map(ends),
        vertical_line: incident.deadline.map(TrialTime::as_secs_f64),
    }
    .panel("")?;
    let title = format!("Course of the {}", incident.kind.name());
    let chart = Chart::new(title, "The table below lists these events.", vec![panel], legend);
    Ok(Some(chart.arranged(Arrangement::Opening)))
}

fn node_rows(incident: &Incident) -> Vec<Row> {
    let mut rows: Vec<Row> = Vec::new();
    for event in &incident.events {
        let style = DOTS.into_iter().find(|(kind, ..)| *kind == event.kind);
        let Some((at, (_, style, _))) = event.at.zip(style) else {
            continue;
        };
        let dot = (at.as_secs_f64(), style);
        match rows.iter_mut().find(|row| row.name == event.source) {
            Some(row) => row.dots.push(dot),
            None => rows.push(Row {
                name: event.source.clone(),
                dots: vec![dot],
                ..Row::default()
            }),
        }
    }
    rows.truncate(MAX_ROWS);
    rows
}
