//! Writes an experiment that replays a trace of serverless invocations on Tally's reference platform. The trace has a count
//! of invocations for each function and minute, and may have execution times.

use std::time::Duration;

use tally_workloads::{MAX_SEPARATE_FUNCTIONS, Recorded};

use super::{ALL_AS_ONE, Import};

/// The service time of a function whose trace has none, in milliseconds.
const DEFAULT_MEAN_MS: f64 = 20.0;
/// The longest mean that an experiment accepts, in milliseconds.
const MAX_MEAN_MS: f64 = 600_000.0;
/// Below this squared coefficient of variation, a fixed time is closer than the log-normal one, which has 1.
const STEADY_VARIATION: f64 = 0.25;
/// The shortest wait for the last answers, in seconds.
const MIN_DRAIN_SECONDS: f64 = 20.0;
/// A drawn service time is at most this multiple of its mean.
const MAX_TIME_TO_MEAN_RATIO: f64 = 20.0;

/// The text of the file. Each minute of the trace is replayed in `bucket`.
pub(super) fn write(args: &Import, recorded: &Recorded, bucket: Duration) -> String {
    let replay = Replay {
        args,
        recorded,
        bucket_seconds: bucket.as_secs_f64(),
    };
    match (args.function.as_deref(), recorded.functions.len()) {
        // A trace with too many functions keeps only their sum.
        (None, 0) => replay.as_one_operation(&format!(
            "the sum of the more than {MAX_SEPARATE_FUNCTIONS} functions"
        )),
        (None, 1) | (Some(ALL_AS_ONE), _) => replay.as_one_operation("all functions"),
        (None, _) => replay.as_functions(),
        (Some(name), _) => replay.as_one_operation(name),
    }
}

/// The counts times `scale`, as whole requests. Remainders are carried over to the next count.
pub(super) fn scaled(counts: &[u64], scale: f64) -> Vec<u64> {
    let (mut exact_total, mut rounded_total) = (0.0, 0);
    let scale_count = |count: &u64| {
        exact_total += *count as f64 * scale;
        let requests = (exact_total.round() as u64).saturating_sub(rounded_total);
        rounded_total += requests;
        requests
    };
    counts.iter().map(scale_count).collect()
}

struct Replay<'a> {
    args: &'a Import,
    recorded: &'a Recorded,
    /// Seconds for each minute of the trace.
    bucket_seconds: f64,
}

impl Replay<'_> {
    /// Replays all invocations as one load, for comparing scaling policies. Each request is a multiplication that is
    /// delayed by the trace's service time. `subject` describes the load in the file's first comment.
    fn as_one_operation(&self, subject: &str) -> String {
        let recorded = self.recorded;
        let mean = recorded.mean_millis.unwrap_or(DEFAULT_MEAN_MS);
        let header = self.header(subject, drain_for(mean));
        let work = service_time_keys(mean, recorded.variation);
        let load = self.load_table(
            "trace",
            &scaled(&recorded.counts, self.args.scale),
            r#"{ kind = "flat", ops = ["*"] }"#,
        );
        format!("{header}work = {{ kind = \"delay\", {work} }}\n{load}")
    }

    /// A synthetic function and a load for each function, on a shared pool.
    fn as_functions(&self) -> String {
        let functions = &self.recorded.functions;
        // Scaled as one list, so that rare functions together keep their share instead of each being rounded to nothing.
        let counts: Vec<u64> = functions
            .iter()
            .flat_map(|function| function.counts.clone())
            .collect();
        let counts = scaled(&counts, self.args.scale);
        let minutes = self.recorded.counts.len();
        let invoked = functions
            .iter()
            .zip(counts.chunks(minutes))
            .filter(|(_, counts)| counts.iter().any(|count| *count > 0));

        let (mut declarations, mut loads) = (String::new(), String::new());
        let mut drain = MIN_DRAIN_SECONDS;
        for (number, (function, counts)) in (1..).zip(invoked) {
            let recorded_mean = function.mean_millis.unwrap_or(DEFAULT_MEAN_MS);
            let mean = recorded_mean.min(MAX_MEAN_MS);
            let remark = match function.mean_millis {
                None => "; the trace has no duration",
                Some(_) if mean < recorded_mean => "; longer in the trace",
                Some(_) => "",
            };
            declarations += &format!(
                "functions.f{number} = {{ {} }} # {}{remark}\n",
                service_time_keys(mean, function.variation),
                function.name.escape_debug()
            );
            loads += &self.load_table(
                &format!("f{number}"),
                counts,
                &format!("[\"f{number}({number})\"]"),
            );
            drain = drain.max(drain_for(mean));
        }
        let header = self.header("the functions", drain);
        format!("{header}pools = \"shared\"\nmax = 64\n{declarations}{loads}")
    }

    /// The file up to the first key of `[platform]`.
    fn header(&self, subject: &str, drain: f64) -> String {
        let minutes = self.recorded.counts.len();
        // Rounded to microseconds, to keep floating-point noise out of the file.
        let measure = (self.bucket_seconds * minutes as f64 * 1e6).round() / 1e6;
        format!(
            "# {} of a recorded trace, minutes {} to {}; one minute is replayed in {} s.\n\
             version = 1\nname = \"trace\"\ntitle = \"A recorded trace\"\nseed = 1\n\
             phases = {{ warmup = \"2s\", measure = \"{measure}s\", drain = \"{drain}s\" }}\n\n\
             [platform]\nscaler = \"kalman\"\n",
            subject.escape_debug(),
            self.args.from,
            self.args.from + minutes,
            self.bucket_seconds,
        )
    }

    /// A `[[load]]` that replays `counts`. `expr` is the TOML value that says what its requests compute.
    fn load_table(&self, name: &str, counts: &[u64], expr: &str) -> String {
        format!(
            "\n[[load]]\nname = \"{name}\"\npattern = \"trace\"\nbucket = \"{}s\"\ncounts = {counts:?}\nexpr = {expr}\n",
            self.bucket_seconds
        )
    }
}

/// The drain phase in seconds for a mean service time in milliseconds.
fn drain_for(mean: f64) -> f64 {
    (mean.min(MAX_MEAN_MS) / 1e3 * MAX_TIME_TO_MEAN_RATIO)
        .ceil()
        .max(MIN_DRAIN_SECONDS)
}

/// The keys `mean` and `dist`.
fn service_time_keys(mean: f64, variation: Option<f64>) -> String {
    let distribution = match variation {
        Some(variation) if variation < STEADY_VARIATION => "fixed",
        Some(_) | None => "lognormal",
    };
    format!("mean = \"{:.3}ms\", dist = \"{distribution}\"", mean.max(0.001))
}
