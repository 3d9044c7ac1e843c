//! Finds the first errors that clients saw in each incident, and the overtime.

use tally_history::journal::Shape;
use tally_history::{Cause, Line, RequestRecord, Status, TrialReader, TrialTime, Window, read_history};
use tally_reports::{Event, EventKind, IncidentKind};

use super::{Inquiry, MARGIN, excerpt, note};

/// The most sorts of error in one incident.
const MAX_SORTS: usize = 5;
/// The most of them that differ only in the words of the response.
const MAX_WORDINGS: usize = 2;

/// Errors with the same cause, status and wording.
struct Sort {
    class: (Cause, Option<Status>),
    wording: Option<Shape>,
    first: Event,
}

pub(super) fn add_errors(reader: &TrialReader, inquiries: &mut [Inquiry]) {
    let mut sorts: Vec<Vec<Sort>> = inquiries.iter().map(|_| Vec::new()).collect();
    let mut overtime: Option<Window> = None;
    // The checkers have just read this file, and have reported any damage.
    let _reported = read_history(&reader.history_path(), &[], |line| {
        let Line::Request(record) = line.overtime_as_request() else {
            return;
        };
        let timing = record.done.timing;
        let sent = timing.sent.unwrap_or(record.op.intended);
        let ended = timing.done.or(timing.gave_up).unwrap_or(sent);
        if matches!(line, Line::Extra(_)) {
            let span = overtime.get_or_insert(Window {
                from: sent,
                to: ended,
            });
            (span.from, span.to) = (span.from.min(sent), span.to.max(ended));
        }
        if let Some(cause) = record.done.cause.filter(|cause| *cause != Cause::Stopped) {
            for (inquiry, sorts) in inquiries.iter_mut().zip(&mut sorts) {
                if inquiry.window.contains(sent) {
                    // A cause may be logged shortly before its first error.
                    inquiry.first_sign = inquiry.first_sign.min(sent - MARGIN);
                    add(sorts, record, cause, ended);
                }
            }
        }
    });

    for (Inquiry { incident, window, .. }, mut sorts) in inquiries.iter_mut().zip(sorts) {
        // The error that lasted longest says most about an outage. Errors do not explain a loss.
        if incident.kind != IncidentKind::Loss
            && let Some(last) = sorts.iter_mut().max_by_key(|sort| sort.first.until)
        {
            last.first.is_telling = true;
        }
        incident.events.extend(sorts.into_iter().map(|sort| sort.first));
        incident.overtime = overtime.filter(|span| span.from < window.to);
        if let Some(span) = incident.overtime {
            let text = "overtime began: the load was over, and Tally kept trying";
            incident.events.push(note(span.from, text));
        }
    }
}

fn add(sorts: &mut Vec<Sort>, RequestRecord { op, done }: &RequestRecord, cause: Cause, at: TrialTime) {
    let class = (cause, done.status);
    let response = done
        .status
        .and(done.transcript.as_ref())
        .map(|transcript| transcript.response.as_str());
    let wording = response.map(|response| Shape::of(response.as_bytes()));
    let is_same = |sort: &Sort| sort.class == class && (wording.is_none() || sort.wording == wording);
    if let Some(Sort { first, .. }) = sorts.iter_mut().rfind(|sort| is_same(sort)) {
        // The history is only roughly in order of time.
        first.until = first.until.max(first.at).max(Some(at));
        first.at = first.at.min(Some(at));
        return;
    }
    let wordings = sorts.iter().filter(|sort| sort.class == class).count();
    if sorts.len() == MAX_SORTS || wordings == MAX_WORDINGS {
        return;
    }

    let mut text = format!("{} -> {}", op.function, response.unwrap_or(cause.label()));
    if let (Cause::Check, Some(reason)) = (cause, &done.reason) {
        text += &format!(" ({reason})");
    }
    sorts.push(Sort {
        class,
        wording,
        first: Event::new(Some(at), EventKind::ClientError, "clients", excerpt(&text)),
    });
}
