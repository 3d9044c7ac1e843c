//! Collects the metrics that the steps and the scrapes of a file define.

use std::collections::BTreeMap;

use tally_history::{Custom, Metric};

use crate::diagnose::Diagnostics;
use crate::keys::Reader;
use crate::{Capture, Service};

/// The most custom metrics of a file.
const MAX_METRICS: usize = 200;

/// The custom metrics that the service's loads and scrapes record, sorted by name. `tables` has the `[[load]]` table of each load.
pub(super) fn collect(
    service: Option<&Service>,
    tables: &[Reader],
    diagnostics: &mut Diagnostics,
) -> Vec<Metric> {
    let scrapes = service.iter().flat_map(|service| &service.scrapes);
    let scraped = scrapes.flat_map(|scrape| scrape.metrics.keys());
    let mut kinds: BTreeMap<_, _> = scraped.map(|name| (name, Custom::Scraped)).collect();
    for (spec, table) in service.iter().flat_map(|service| &service.loads).zip(tables) {
        for Capture { name, from: source } in spec.samples() {
            let kind = if source.is_duration() {
                Custom::Durations
            } else if source.asks_duration() {
                // Not a duration itself, but it depends on the duration of the response.
                Custom::Timed
            } else {
                Custom::Numbers
            };
            // Several steps may record the same metric, but durations cannot be mixed with other values.
            let combined_kind = kinds.entry(name).or_insert(kind);
            if *combined_kind == Custom::Scraped {
                diagnostics.report_duplicate_name(&table.place_of("name"), "metric", name);
            } else if (*combined_kind == Custom::Durations) != source.is_duration() {
                table
                    .invalid(
                        "name",
                        "F0504",
                        format!("`metric.{name}` has both durations and numbers"),
                        diagnostics,
                    )
                    .label("in this load")
                    .help("use two metrics");
            }
            // `Timed` ranks above `Numbers`: if one sample depends on timing, the whole metric does.
            *combined_kind = kind.max(*combined_kind);

            if kinds.len() > MAX_METRICS {
                table
                    .invalid(
                        "name",
                        "F0205",
                        format!("a file has at most {MAX_METRICS} custom metrics"),
                        diagnostics,
                    )
                    .label("in this load")
                    .help("each step has its own latency and errors already");
                return Vec::new();
            }
        }
    }

    kinds
        .into_iter()
        .map(|(name, kind)| Metric::custom(name, kind))
        .collect()
}
