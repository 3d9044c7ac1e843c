//! `latency.hdr` and `lag.hdr`: HdrHistogram interval logs, one interval per second and a tagged one per fault.
//!
//! Histograms in them are deflated, the only form that readers of the format (HdrHistogram's own, in every language) take. Values are nanoseconds; maxima in the log's own column are
//! milliseconds. A request is in the interval in which it was due.

use std::path::Path;
use std::time::Duration;

use hdrhistogram::serialization::V2DeflateSerializer;
use hdrhistogram::serialization::interval_log::{IntervalLogWriterBuilder, Tag};

use super::{Analysis, record_if_known};
use crate::durable::write_bytes;
use crate::error::{HistoryError, Result};
use crate::row::Row;
use crate::summary::histogram;

impl Analysis {
    /// Writes `latency.hdr` and `lag.hdr` into a trial's directory.
    ///
    /// # Errors
    /// If writing to disk fails.
    pub fn write_interval_logs(&self, directory: &Path) -> Result<()> {
        let latency = self.interval_log("latency from due to answered", Row::latency)?;
        write_bytes(directory, "latency.hdr", &latency)?;
        write_bytes(
            directory,
            "lag.hdr",
            &self.interval_log("lag from due to sent", Row::lag)?,
        )
    }

    fn interval_log(&self, what: &str, time: impl Fn(&Row) -> Option<u64>) -> Result<Vec<u8>> {
        let failed = |error: String| HistoryError::io("write", Path::new(what))(std::io::Error::other(error));
        let mut bytes = Vec::new();
        let mut serializer = V2DeflateSerializer::new();
        let mut log = IntervalLogWriterBuilder::new()
            .add_comment(&format!(
                "{what}, nanoseconds; intervals by the time a request was due"
            ))
            .with_max_value_divisor(1e6)
            .begin_log_with(&mut bytes, &mut serializer)
            .map_err(|error| failed(error.to_string()))?;

        let mut values = histogram();
        let mut written = Ok(());
        self.rows.by_second(|second, rows| {
            values.reset();
            for row in rows {
                record_if_known(&mut values, time(row));
            }
            if written.is_ok() {
                written =
                    log.write_histogram(&values, Duration::from_secs(second), Duration::from_secs(1), None);
            }
        });

        for fault in &self.faults {
            let window = self.impact(fault);
            let tag = format!("during:{}", fault.name);
            let [start, length] = [window.from, window.length()].map(Duration::from_nanos);
            values.reset();
            self.rows
                .scan(&[window], |row| record_if_known(&mut values, time(row)));
            written = written.and_then(|()| log.write_histogram(&values, start, length, Tag::new(&tag)));
        }

        written.map_err(|error| failed(format!("{error:?}")))?;
        drop(log);
        Ok(bytes)
    }
}
