//! Gathers what happened around each outage, loss or other failure of a judged trial. No verdict depends on it.

mod clients;
mod journals;

use std::cmp::Reverse;
use std::time::{Duration, SystemTime};

use tally_history::{FaultRecord, Loss, Outage, TrialReader, TrialTime, Window};
use tally_output::Exit;
use tally_reports::{
    Claim, ClaimState, ClaimSubject, Event, EventKind, Incident, IncidentKind, TrialReport, describe_fault,
    unit,
};

use super::verdict::{verdict, worst};

/// The most incidents of a trial.
const MAX_INCIDENTS: usize = 32;
/// The most faults among the events of one incident.
const MAX_FAULTS: usize = 6;
/// How far the events reach beyond an incident and its faults.
const MARGIN: Duration = Duration::from_secs(1);
/// How much of a log line or a response is shown.
const MAX_CHARS: usize = 500;

/// An incident whose events are being gathered.
struct Inquiry {
    incident: Incident,
    /// The time whose events belong to it.
    window: Window,
    /// When the trouble began: with the first fault or error in that time.
    first_sign: TrialTime,
}

/// The incidents of a trial of a user's service, the decisive ones first.
pub(super) fn gather(reader: &TrialReader, trial: &TrialReport, claims: &[Claim]) -> Vec<Incident> {
    let (Some(found), Some(_)) = (&trial.correctness, &trial.summary.breakdown) else {
        return Vec::new();
    };
    let is_program_down = claims
        .iter()
        .any(|claim| claim.subject == ClaimSubject::Program && claim.state != ClaimState::Held);
    let losses = found.losses.iter().map(|loss| of_loss(loss, &trial.faults));
    let outages = found
        .outages
        .iter()
        .map(|outage| of_outage(outage, &trial.faults, is_program_down));
    let mut inquiries: Vec<Inquiry> = losses.chain(outages).collect();
    let has_passed = verdict(claims) == Exit::Pass;
    for inquiry in &mut inquiries {
        inquiry.incident.is_decisive &= !has_passed;
    }
    if inquiries.iter().all(|inquiry| !inquiry.incident.is_decisive) {
        inquiries.extend(of_failure(claims));
    }
    if inquiries.is_empty() {
        return Vec::new();
    }
    inquiries.sort_by_key(|inquiry| Reverse(inquiry.incident.is_decisive));
    inquiries.truncate(MAX_INCIDENTS);

    // After the last sample Tally stops the service, and what that logs explains nothing.
    let end = trial.samples.last().map_or(TrialTime::NEVER, |sample| sample.at);
    for inquiry in &mut inquiries {
        inquiry.window.to = inquiry.window.to.min(end);
        inquiry.add_faults(&trial.faults);
    }
    clients::add_errors(reader, &mut inquiries);
    if let Some(started) = trial.started {
        let zero = SystemTime::UNIX_EPOCH + Duration::from_nanos(started);
        journals::add_entries(&reader.directory().join("logs"), zero, &mut inquiries);
    }

    let mut incidents: Vec<Incident> = inquiries.into_iter().map(|inquiry| inquiry.incident).collect();
    // Without a log, this would only repeat the rest of the report.
    incidents.retain(|incident| incident.kind != IncidentKind::Failure || !incident.logs.is_empty());
    for incident in &mut incidents {
        incident.events.sort_by_key(|event| event.at);
    }
    incidents
}

/// The times in which the faults with these `names` were in effect.
fn periods<'a>(names: &'a [String], faults: &'a [FaultRecord]) -> impl Iterator<Item = Window> + 'a {
    faults
        .iter()
        .filter(|fault| names.contains(&fault.name))
        .filter_map(FaultRecord::active)
}

fn with_margin(from: TrialTime, to: TrialTime) -> Window {
    Window {
        from: from - MARGIN,
        to: to + MARGIN,
    }
}

fn note(at: TrialTime, text: &str) -> Event {
    Event::new(Some(at), EventKind::Note, "Tally", text)
}

/// If a program stays down, its fault never ends, so that the outage has no deadline to miss.
fn of_outage(outage: &Outage, faults: &[FaultRecord], is_program_down: bool) -> Inquiry {
    let span = Window {
        from: outage.began,
        to: outage.recovered.unwrap_or(outage.last_failure),
    };
    let missed_deadline = outage.deadline.filter(|deadline| *deadline < span.to);
    let events = [
        missed_deadline.map(|at| note(at, "the deadline for the recovery passed")),
        outage.recovered.map(|at| note(at, "requests succeeded again")),
    ];
    let from = periods(&outage.suspects, faults)
        .map(|period| period.from)
        .fold(span.from, Ord::min);
    Inquiry {
        first_sign: TrialTime::NEVER,
        window: with_margin(from, outage.recovered.unwrap_or(TrialTime::NEVER)),
        incident: Incident {
            kind: IncidentKind::Outage,
            text: outage.text.clone(),
            is_decisive: outage.lapse.is_some() || (is_program_down && outage.recovered.is_none()),
            span: Some(span),
            deadline: outage.deadline.and_then(TrialTime::finite),
            events: events.into_iter().flatten().collect(),
            ..Incident::default()
        },
    }
}

fn of_loss(loss: &Loss, faults: &[FaultRecord]) -> Inquiry {
    let text = format!(
        "{} lost or corrupted, which {} had acknowledged between {} and {}",
        unit::plural(loss.count as usize, "write"),
        loss.node
            .as_ref()
            .map_or_else(|| "the service".to_owned(), |node| format!("`{node}`")),
        unit::moment(loss.from),
        unit::moment(loss.to)
    );
    let from = periods(&loss.faults, faults)
        .map(|period| period.from)
        .fold(loss.from, Ord::min);
    // Without a fault to blame, the writes may have vanished at any later time.
    let to = periods(&loss.faults, faults)
        .map(|period| period.to)
        .max()
        .unwrap_or(TrialTime::NEVER);
    Inquiry {
        first_sign: TrialTime::NEVER,
        window: with_margin(from, to.max(loss.to)),
        incident: Incident {
            kind: IncidentKind::Loss,
            text,
            is_decisive: true,
            span: Some(Window {
                from: loss.from,
                to: loss.to,
            }),
            ..Incident::default()
        },
    }
}

/// The whole trial, if the service failed it or a program went down.
fn of_failure(claims: &[Claim]) -> Option<Inquiry> {
    let claim = worst(claims.iter().filter(|claim| match claim.state {
        ClaimState::Held => false,
        ClaimState::Violated(reason) => reason != tally_reports::Reason::Cleanup,
        ClaimState::Unknown(_) => claim.subject == ClaimSubject::Program,
    }))?;
    let text = match claim.subject {
        ClaimSubject::Expectation => format!("`{}` did not hold", claim.name),
        // The later clauses introduce the end of its log, which the events replace.
        ClaimSubject::Program => claim.text.split("; ").next().unwrap_or_default().to_owned(),
        _ => claim.text.clone(),
    };
    Some(Inquiry {
        first_sign: TrialTime::NEVER,
        window: Window::ALWAYS,
        incident: Incident {
            text,
            is_decisive: true,
            ..Incident::default()
        },
    })
}

impl Inquiry {
    fn add_faults(&mut self, faults: &[FaultRecord]) {
        let window = self.window;
        let active = faults.iter().filter_map(|fault| Some((fault, fault.active()?)));
        let overlapping = active.filter(|(_, period)| period.from < window.to && period.to >= window.from);
        for (fault, period) in overlapping.take(MAX_FAULTS) {
            self.first_sign = self.first_sign.min(period.from);
            let event = |at, text: String| Event::new(Some(at), EventKind::Fault, &fault.name, text);
            let events = &mut self.incident.events;
            events.push(event(
                period.from,
                format!("fault began: {}", describe_fault(fault)),
            ));
            if window.contains(period.to) && !fault.aftermath.one_way {
                events.push(event(period.to, "fault ended".to_owned()));
            }
        }
    }
}

/// The start of a text of the service, without secrets. Each format of the report escapes it.
fn excerpt(text: &str) -> String {
    let quoted = tally_secrets::quote(text, MAX_CHARS);
    match quoted.char_indices().nth(MAX_CHARS) {
        Some((end, _)) => format!("{} ...", &quoted[..end]),
        None => quoted.into_owned(),
    }
}
