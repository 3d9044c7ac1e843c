//! The metrics page, in OpenMetrics text.

use std::fmt::{Result, Write};
use std::sync::atomic::Ordering;

use crate::counters::{ACTIONS, Metrics, OUTCOMES};
use crate::service::Service;

/// The whole page; ends with `# EOF` as the format demands.
pub(crate) fn page(service: &Service) -> String {
    let mut text = String::with_capacity(4096);
    // Writing to a String cannot fail.
    let _infallible = write_action_counts(&mut text, &service.metrics)
        .and_then(|()| write_server_totals(&mut text, service))
        .and_then(|()| write_queue_depths(&mut text, service));
    text.push_str("# EOF\n");
    text
}

fn write_action_counts(text: &mut String, metrics: &Metrics) -> Result {
    writeln!(
        text,
        "# HELP tally_sqs_requests Actions by how they ended: ok, the sender's fault, the server's."
    )?;
    writeln!(text, "# TYPE tally_sqs_requests counter")?;
    for (action, counters) in ACTIONS.iter().zip(&metrics.actions) {
        for (outcome, count) in OUTCOMES.iter().zip(counters) {
            let count = count.load(Ordering::Relaxed);
            if count > 0 {
                writeln!(
                    text,
                    "tally_sqs_requests_total{{action=\"{action}\",end=\"{outcome}\"}} {count}"
                )?;
            }
        }
    }
    Ok(())
}

fn write_server_totals(text: &mut String, service: &Service) -> Result {
    let metrics = &service.metrics;
    for (name, help, counter) in [
        ("tally_sqs_messages_sent", "Messages stored.", &metrics.sent),
        (
            "tally_sqs_messages_received",
            "Messages handed out.",
            &metrics.received,
        ),
        (
            "tally_sqs_messages_deleted",
            "Messages deleted by receipt.",
            &metrics.deleted,
        ),
        (
            "tally_refused_connections",
            "Connections above the cap.",
            &metrics.connections.refused,
        ),
    ] {
        let count = counter.load(Ordering::Relaxed);
        writeln!(
            text,
            "# HELP {name} {help}\n# TYPE {name} counter\n{name}_total {count}"
        )?;
    }

    let open = metrics.connections.open.load(Ordering::Relaxed) as u64;
    let polls = metrics.polls.load(Ordering::Relaxed);
    for (name, help, value) in [
        ("tally_open_connections", "Client connections.", open),
        ("tally_sqs_polls", "Receives under way.", polls),
        (
            "tally_stored_bytes",
            "Bytes of all messages.",
            service.store.bytes() as u64,
        ),
    ] {
        writeln!(text, "# HELP {name} {help}\n# TYPE {name} gauge\n{name} {value}")?;
    }
    Ok(())
}

fn write_queue_depths(text: &mut String, service: &Service) -> Result {
    writeln!(
        text,
        "# HELP tally_queue_depth Messages of a queue.\n# TYPE tally_queue_depth gauge"
    )?;
    for name in service.registry.names("", None, usize::MAX) {
        // The queue may have been deleted since the names were listed.
        let Ok(entry) = service.registry.get(&name) else {
            continue;
        };
        let Ok(counts) = service.store.message_counts(entry.id()) else {
            continue;
        };
        for (state, count) in [
            ("visible", counts.visible),
            ("in_flight", counts.in_flight),
            ("delayed", counts.delayed),
        ] {
            writeln!(
                text,
                "tally_queue_depth{{queue=\"{name}\",state=\"{state}\"}} {count}"
            )?;
        }
    }
    Ok(())
}
