//! Why each outage, loss or other failure happened: its events in order of time.

use super::breakdown::shortened;
use crate::document::Detail::Full;
use crate::document::Document;
use crate::incident::{Event, EventKind, Incident};
use crate::run_report::TrialReport;
use crate::table::{Layout, Table, Text, Tone};
use crate::{chart, row, unit};

pub(super) const HEADING: &str = "what happened";
/// How much of an event a terminal shows.
const TERMINAL_CHARS: usize = 260;

/// Writes the incidents of `trial` that `select` accepts. A page folds all but the first.
pub(super) fn list(doc: &mut Document, trial: &TrialReport, select: impl Fn(&Incident) -> bool) {
    let selected: Vec<&Incident> = trial
        .incidents
        .iter()
        .filter(|incident| select(incident))
        .collect();
    let limit = doc.limit(5, doc.chart_limit(32));
    for (index, incident) in selected.iter().take(limit).enumerate() {
        if !doc.shows(Full) {
            doc.paragraph(headline(incident));
            telling_lines(doc, incident);
        } else if index == 0 {
            doc.paragraph(headline(incident));
            in_full(doc, trial, incident);
        } else {
            let heading = format!("{}: {}", incident.kind.name(), incident.text);
            doc.fold(heading, false, |doc| in_full(doc, trial, incident));
        }
    }
    doc.mention_omitted(selected.len().saturating_sub(limit), "results.json");
}

/// The first decisive incident, for one screen. It follows the first violation, which may have the same headline.
pub(super) fn first(doc: &mut Document, trial: &TrialReport) {
    let mut decisive = trial.incidents.iter().filter(|incident| incident.is_decisive);
    let Some(incident) = decisive.next() else {
        return;
    };
    let violation = trial
        .correctness
        .as_ref()
        .and_then(|found| found.violations.first());
    if violation.is_none_or(|violation| violation.detail != incident.text) {
        doc.paragraph(headline(incident));
    }
    telling_lines(doc, incident);
    doc.mention_verbose_only(decisive.count(), "incident");
}

/// The telling events and the log of a decisive incident.
fn telling_lines(doc: &mut Document, incident: &Incident) {
    if incident.is_decisive {
        let events = incident
            .telling_events()
            .map(|event| shortened(&event.to_string(), TERMINAL_CHARS));
        let log = incident.logs.first().map(|path| match incident.logs.len() - 1 {
            0 => format!("log: {path}"),
            others => format!("log: {path} (and {others} more beside it)"),
        });
        doc.lines(events.chain(log).map(|line| Text::from("  ").then_code(line)));
    }
}

fn headline(incident: &Incident) -> Text {
    let name = incident.kind.name();
    if incident.is_decisive {
        Text::badge(Tone::Bad, name).then(&incident.text)
    } else {
        Text::from(format!("{name}: {}", incident.text))
    }
}

fn in_full(doc: &mut Document, trial: &TrialReport, incident: &Incident) {
    doc.chart(|| chart::incident(incident, &trial.faults));
    let rows = incident.events.iter().map(event_row);
    doc.table(Table::new(["time", "source", "event"], rows).layout(Layout::Events));

    if incident.logs.is_empty() {
        return doc.note("Tally has no log of this service.");
    }
    let has_lines = incident.events.iter().any(|event| event.kind == EventKind::Log);
    let mut note = Text::from(if has_lines {
        "Similar lines are shown once, and unusual ones are preferred. Logs:"
    } else {
        "Tally has no output of the service from this time. Logs:"
    });
    for path in &incident.logs {
        note = note.then(" ").then_code(path);
    }
    doc.note(note);
}

fn event_row(event: &Event) -> Vec<Text> {
    let mut text = match event.kind {
        EventKind::Log | EventKind::ClientError => Text::code(&event.text),
        _ => Text::from(&event.text),
    };
    if let Some(until) = event.until {
        text = text.note(format!("repeated until {}", unit::moment(until)));
    }
    // The style sheet highlights a row whose time is emphasised.
    let time = if event.is_telling {
        Text::strong(event.time())
    } else {
        Text::from(event.time())
    };
    row![time, &event.source, text]
}
