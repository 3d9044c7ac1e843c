//! Generates a trace in the Azure Functions format of 2019, with a few functions that behave as described by Shahrad
//! et al., "Serverless in the Wild".

use std::fmt::Write as _;

use crate::Stream;

const MINUTES_PER_DAY: u64 = 1_440;

/// Which percentiles the columns after `Maximum` are.
const PERCENTILES: [u8; 7] = [0, 1, 25, 50, 75, 99, 100];

/// The seed of the files in `workloads/traces`.
pub const SYNTHETIC_SEED: u64 = 2019;

struct LoadProfile {
    name: &'static str,
    trigger: &'static str,
    /// Mean invocations per minute at night.
    night_rate: u64,
    /// Mean invocations per minute at noon.
    noon_rate: u64,
    /// Additional invocations per minute during a burst.
    burst_rate: u64,
    /// Minutes between the starts of bursts, on average; 0 for none.
    burst_interval: u64,
    /// Median execution time in microseconds.
    median_micros: u64,
}

/// Steady by day and night, diurnal, a timer, bursts of minutes, rare, and a queue with a long tail.
const LOAD_PROFILES: [LoadProfile; 6] = [
    LoadProfile {
        name: "steady",
        trigger: "http",
        night_rate: 900,
        noon_rate: 1_100,
        burst_rate: 0,
        burst_interval: 0,
        median_micros: 12_000,
    },
    LoadProfile {
        name: "diurnal",
        trigger: "http",
        night_rate: 200,
        noon_rate: 2_400,
        burst_rate: 0,
        burst_interval: 0,
        median_micros: 18_000,
    },
    LoadProfile {
        name: "timer",
        trigger: "timer",
        night_rate: 0,
        noon_rate: 0,
        burst_rate: 600,
        burst_interval: 15,
        median_micros: 9_000,
    },
    LoadProfile {
        name: "bursty",
        trigger: "event",
        night_rate: 150,
        noon_rate: 300,
        burst_rate: 3_000,
        burst_interval: 90,
        median_micros: 20_000,
    },
    LoadProfile {
        name: "rare",
        trigger: "http",
        night_rate: 1,
        noon_rate: 4,
        burst_rate: 0,
        burst_interval: 0,
        median_micros: 45_000,
    },
    LoadProfile {
        name: "queue",
        trigger: "queue",
        night_rate: 400,
        noon_rate: 700,
        burst_rate: 1_800,
        burst_interval: 200,
        median_micros: 15_000,
    },
];

/// The texts of an invocation file and of a duration file; equal seeds give equal texts.
pub fn synthetic(seed: u64) -> (String, String) {
    let minutes: Vec<String> = (1..=MINUTES_PER_DAY).map(|minute| minute.to_string()).collect();
    let mut invocations = format!("HashOwner,HashApp,HashFunction,Trigger,{}\n", minutes.join(","));
    let columns = PERCENTILES.map(|percentile| format!("percentile_Average_{percentile}"));
    let mut durations = format!(
        "HashOwner,HashApp,HashFunction,Average,Count,Minimum,Maximum,{}\n",
        columns.join(",")
    );
    for profile in &LOAD_PROFILES {
        let counts = counts(profile, &mut Stream::new(seed, profile.name, "invocations"));
        let total: u64 = counts.iter().sum();
        let texts: Vec<String> = counts.iter().map(u64::to_string).collect();
        let labels = format!("owner,app,{}", profile.name);
        // Writing to a String cannot fail.
        let _ = writeln!(invocations, "{labels},{},{}", profile.trigger, texts.join(","));
        // The `PERCENTILES` of a log-normal distribution with sigma 0.8, roughly, in thousandths of its median.
        let percentiles = [80_u64, 156, 583, 1_000, 1_715, 6_430, 12_500]
            .map(|thousandths| profile.median_micros * thousandths / 1_000);
        let percentiles = percentiles.map(|micros| format!("{}.{:03}", micros / 1_000, micros % 1_000));
        let [minimum, .., maximum] = &percentiles;
        // The mean of that distribution is exp(0.8^2 / 2) = 1.377 times its median.
        let average = profile.median_micros * 1_377 / 1_000;
        let _ = writeln!(
            durations,
            "{labels},{}.{:03},{total},{},{},{}",
            average / 1_000,
            average % 1_000,
            minimum,
            maximum,
            percentiles.join(",")
        );
    }
    (invocations, durations)
}

/// A parabola over the day, with noise, and bursts of five to twenty minutes.
fn counts(profile: &LoadProfile, stream: &mut Stream) -> Vec<u64> {
    let day = MINUTES_PER_DAY;
    let mut burst_minutes_left = 0;
    let count_in_minute = |minute: u64| {
        // Divided by `day * day`, this is 0 at midnight and 1 at noon.
        let height = 4 * minute * (day - minute);
        let mean = profile.night_rate + (profile.noon_rate - profile.night_rate) * height / (day * day);
        // A tenth up or down.
        let noisy = mean * 9 / 10 + stream.below(mean / 5 + 1);
        if burst_minutes_left == 0 && profile.burst_interval > 0 && stream.below(profile.burst_interval) == 0
        {
            burst_minutes_left = 5 + stream.below(16);
        }
        if burst_minutes_left == 0 {
            return noisy;
        }
        burst_minutes_left -= 1;
        noisy + profile.burst_rate
    };
    (0..day).map(count_in_minute).collect()
}
