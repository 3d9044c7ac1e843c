//! A set that lost more replicas than it tolerates answers nothing until the platform records its repair.

use serde_json::Value;
use tally_history::{FrameDecoder, FrameReader, parse_line, split_lines};
use tally_platform_history::HistoryLine;

use super::program::{Sandbox, turn_alone};
use super::{MS, close, judged};

/// One set of four replicas, of which two are killed at once.
const TWO_OF_FOUR: &str = r#"
version = 1
name = "outage"
seed = 2
phases = { warmup = "500ms", measure = "5s", drain = "60s" }

[platform]
protocol = "pbft"
scaler = "fixed-1"
task-timeout = "1s"

[[load]]
name = "sums"
pattern = "constant"
rate = "50/s"
expr = { kind = "flat", ops = ["+"] }

[[fault]]
name = "leader"
kind = "kill"
role = "leader"
operation = "add"
at = "1s"
for = "2s"

[[fault]]
name = "follower"
kind = "kill"
role = "follower"
operation = "add"
at = "1s"
for = "2s"
"#;

/// When the platform put answers together, by its own clock, and when clients had them, each in nanoseconds and in order.
fn answers(sandbox: &Sandbox) -> (Vec<u64>, Vec<u64>) {
    let path = sandbox.path("runs/outage/latest/trials/0001/history.jsonl.zst");
    let mut frames = FrameReader::open(&path).unwrap();
    let mut decoder = FrameDecoder::new().unwrap();
    let (mut folded, mut done) = (Vec::new(), Vec::new());
    while let Some(frame) = frames.next_frame().unwrap() {
        for line in split_lines(decoder.text(&frame, &path).unwrap()) {
            if let HistoryLine::Op(operation) = parse_line(line, &frame, &path).unwrap() {
                folded.extend(operation.folded);
                done.extend(operation.done);
            }
        }
    }
    folded.sort_unstable();
    done.sort_unstable();
    (folded, done)
}

/// The longest time between two answers, and when it ended, in milliseconds.
fn longest_gap(times: &[u64]) -> (f64, f64) {
    let gaps = times.windows(2).map(|pair| (pair[1] - pair[0], pair[1]));
    let (gap, end) = gaps.max().unwrap();
    (gap as f64 / MS, end as f64 / MS)
}

/// When the platform last recorded the repair of a set before `end`: it is ready, has new members, or answers for the first
/// time.
fn repaired(sandbox: &Sandbox, end: f64) -> f64 {
    let events =
        std::fs::read_to_string(sandbox.path("runs/outage/latest/trials/0001/events.jsonl")).unwrap();
    let events = events
        .lines()
        .map(|line| serde_json::from_str::<Value>(line).unwrap());
    let repairs = events.filter(|event| {
        let step = event["step"].as_str().unwrap();
        event["operation"] == "add" && ["set_ready", "epoch_changed", "first_answer"].contains(&step)
    });
    let times = repairs.map(|event| event["at"].as_f64().unwrap() / MS);
    times.filter(|at| *at <= end).fold(0.0, f64::max)
}

/// The outage that clients see is as long as the gap in the platform's own answers, and ends when the platform records that a
/// set serves again.
#[test]
fn losing_two_of_four_replicas_is_an_outage_until_repaired() {
    let _turn = turn_alone();
    judged(
        "outage",
        |_| TWO_OF_FOUR.to_owned(),
        |sandbox, trial| {
            let (folded, done) = answers(sandbox);
            let (truth, _) = longest_gap(&folded);
            let (_, end) = longest_gap(&done);
            let faults = trial["summary"]["faults"].as_array().unwrap();
            let gap = |fault: &Value| fault["answer_gap"].as_f64().unwrap_or(0.0);
            let gap = faults.iter().map(gap).fold(0.0, f64::max) / MS;
            close("`answer_gap`", gap, truth, truth / 20.0)?;
            close("the end of the outage", end, repaired(sandbox, end), 250.0)?;
            let recovered = trial["faults"].as_array().unwrap().iter();
            let recovered = recovered.filter_map(|fault| fault["recovered"]["at"].as_f64());
            close("the recovery", recovered.fold(0.0, f64::max) / MS, end, 1.0)
        },
    );
}
