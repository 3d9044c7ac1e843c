//! `latency.hdr` and `lag.hdr`: HdrHistogram interval logs, one interval per second and a tagged one per fault.
//!
//! The histograms are deflated, because HdrHistogram's own readers accept no other form. Values are in nanoseconds,
//! but the log's column of maxima is in milliseconds.
//! A request is in the interval in which it was due.

use std::path::Path;
use std::time::Duration;

use hdrhistogram::serialization::V2DeflateSerializer;
use hdrhistogram::serialization::interval_log::{IntervalLogWriterBuilder, Tag};

use super::{Analysis, record_if_known};
use crate::durable::{stage_bytes, write_bytes};
use crate::error::{HistoryError, Result};
use crate::row::Row;
use crate::summary::histogram;
use crate::time::TrialTime;

impl Analysis {
    /// Writes `latency.hdr` and `lag.hdr` into a trial's directory.
    ///
    /// # Errors
    /// If writing to disk fails.
    pub fn write_interval_logs(&self, directory: &Path) -> Result<()> {
        let latency = self.interval_log("latency from due to answered", Row::latency)?;
        stage_bytes(directory, "latency.hdr", &latency)?;
        write_bytes(
            directory,
            "lag.hdr",
            &self.interval_log("lag from due to sent", Row::lag)?,
        )
    }

    fn interval_log(&self, title: &str, duration_of: impl Fn(&Row) -> Option<u64>) -> Result<Vec<u8>> {
        let write_error =
            |error: String| HistoryError::io("write", Path::new(title))(std::io::Error::other(error));
        let mut bytes = Vec::new();
        let mut serializer = V2DeflateSerializer::new();
        let mut log = IntervalLogWriterBuilder::new()
            .add_comment(&format!(
                "{title}, nanoseconds; intervals by the time a request was due"
            ))
            .with_max_value_divisor(1e6)
            .begin_log_with(&mut bytes, &mut serializer)
            .map_err(|error| write_error(error.to_string()))?;

        let mut values = histogram();
        // The callback cannot return an error, so the first one is kept here.
        let mut write_result = Ok(());
        self.rows.by_second(|second, rows| {
            values.reset();
            for row in rows {
                record_if_known(&mut values, duration_of(row));
            }
            if write_result.is_ok() {
                write_result =
                    log.write_histogram(&values, Duration::from_secs(second), Duration::from_secs(1), None);
            }
        });

        for fault in &self.faults {
            let window = self.impact(fault);
            let tag = format!("during:{}", fault.name);
            let [start, length] = [window.from.since(TrialTime::START), window.length()];
            values.reset();
            self.rows
                .scan(&[window], |row| record_if_known(&mut values, duration_of(row)));
            write_result =
                write_result.and_then(|()| log.write_histogram(&values, start, length, Tag::new(&tag)));
        }

        write_result.map_err(|error| write_error(format!("{error:?}")))?;
        drop(log);
        Ok(bytes)
    }
}
