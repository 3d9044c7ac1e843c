//! The causes of a window's errors, each with the start of one response.

use tally_history::WindowSummary;

use crate::document::Detail::Full;
use crate::document::Document;
use crate::table::{Layout, Table, Text};
use crate::{row, unit};

/// A terminal shows the responses of this many causes, the most frequent ones.
const MAX_RESPONSES: usize = 5;

pub(super) fn causes(doc: &mut Document, window: &WindowSummary) {
    let causes = window.failures.iter();
    let causes_with_response = causes.clone().filter(|cause| !cause.response.is_empty());
    if doc.shows(Full) {
        let has_responses = causes_with_response.count() > 0;
        let rows = causes.map(|cause| {
            let mut row = row![
                cause.label(),
                unit::count(cause.count),
                unit::share(cause.count, window.counts.offered)
            ];
            if has_responses {
                row.push(match cause.response.as_str() {
                    "" => Text::from("none"),
                    response => Text::code(response),
                });
            }
            row
        });

        let head = ["cause of error", "requests", "share"]
            .into_iter()
            .chain(has_responses.then_some("one response"));
        let mut table = Table::new(head, rows);
        if has_responses {
            table = table.layout(Layout::Details);
        }
        doc.short_table(table, "causes");
    } else if !window.failures.is_empty() {
        let counted: Vec<_> = causes
            .map(|cause| format!("{}: {}", cause.label(), unit::count(cause.count)))
            .collect();
        doc.paragraph(format!("errors: {}", counted.join(", ")));
        // A bare status adds nothing to the cause.
        let causes_with_response = causes_with_response
            .filter(|cause| cause.response != cause.detail)
            .take(MAX_RESPONSES);
        doc.lines(causes_with_response.map(|cause| format!("{} -> {}", cause.label(), cause.response)));
    }
}
