//! Reads the times of the tasks out of a line of certificates without parsing the certificates.
//!
//! Certificates are nine tenths of the text and are skipped by searching for the next field: a name in quotes followed by a
//! colon is always a field, because quotes inside a text are escaped. A line that is not written exactly like a
//! `CertificateLine` is parsed in full.

use std::borrow::Cow;
use std::path::Path;
use std::sync::LazyLock;

use memchr::memmem;
use serde::Deserialize;
use tally_history::{Frame, Result, parse_line};
use tally_model::Layer;

/// The times of one task, in nanoseconds by the platform's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TaskTimes {
    /// The task's number within its request.
    pub(crate) index: u16,
    pub(crate) layer: Layer,
    /// It was the whole expression (`dispatch = whole`).
    pub(crate) is_whole_expression: bool,
    pub(crate) ready: u64,
    pub(crate) dispatched: u64,
    pub(crate) done: u64,
}

impl TaskTimes {
    /// From when the operands are known until dispatch to a worker.
    pub(crate) const fn queue_wait(&self) -> u64 {
        self.dispatched.saturating_sub(self.ready)
    }

    /// From dispatch to the certified answer.
    pub(crate) const fn service_time(&self) -> u64 {
        self.done.saturating_sub(self.dispatched)
    }
}

/// The fields of a line that come before the tasks.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Head<'a> {
    /// When the request was due; none in older files.
    pub(crate) intended: Option<u64>,
    pub(crate) expression: Cow<'a, str>,
}

/// Reads one line; its tasks replace what is in `tasks`.
pub(crate) fn read_tasks<'a>(
    line: &'a [u8],
    tasks: &mut Vec<TaskTimes>,
    frame: &Frame,
    path: &Path,
) -> Result<Head<'a>> {
    tasks.clear();
    if let Some(head) = skim(line, tasks) {
        return Ok(head);
    }
    let parsed: ParsedLine<'_> = parse_line(line, frame, path)?;
    tasks.clear();
    tasks.extend(parsed.tasks.iter().map(ParsedTask::times));
    Ok(Head {
        intended: parsed.intended,
        expression: parsed.expression,
    })
}

/// The fast path; none if the line is not laid out as expected.
///
/// ```text
/// {..."intended":5,"expression":"1+2","tasks":[
///   {"job":{"task":"REQUEST.0","operation":"add"..."ready":6,"dispatched":7,"done":9}]}
/// ```
fn skim<'a>(line: &'a [u8], tasks: &mut Vec<TaskTimes>) -> Option<Head<'a>> {
    const INTENDED_KEY: &[u8] = b"\"intended\":";
    const READY_KEY: &[u8] = b"\"ready\":";
    static READY_FINDER: LazyLock<memmem::Finder<'static>> = LazyLock::new(|| memmem::Finder::new(READY_KEY));

    let intended_start = memmem::find(line, INTENDED_KEY)? + INTENDED_KEY.len();
    let (intended, rest) = leading_number(&line[intended_start..])?;
    let rest = rest.strip_prefix(b",\"expression\":\"")?;
    let expression = text_until_quote(rest)?;
    let mut rest = rest[expression.len()..].strip_prefix(b"\",\"tasks\":[")?;
    loop {
        rest = rest.strip_prefix(b"{\"job\":{\"task\":\"")?;
        let id = text_until_quote(rest)?;
        rest = rest[id.len()..].strip_prefix(b"\",\"operation\":\"")?;
        let layer = text_until_quote(rest)?;
        let whole = rest[layer.len()..].starts_with(b"\",\"expression\":");
        // Skips the rest of the job, and the certificate.
        rest = &rest[READY_FINDER.find(rest)? + READY_KEY.len()..];
        let (ready, after_number) = leading_number(rest)?;
        let (dispatched, after_number) = leading_number(after_number.strip_prefix(b",\"dispatched\":")?)?;
        let (done, after_number) = leading_number(after_number.strip_prefix(b",\"done\":")?)?;
        let (_, index) = id.rsplit_once('.')?;
        tasks.push(TaskTimes {
            index: index.parse().ok()?,
            layer: Layer::from_name(layer)?,
            is_whole_expression: whole,
            ready,
            dispatched,
            done,
        });
        rest = after_number.strip_prefix(b"}")?;
        match rest.strip_prefix(b",") {
            Some(next) => rest = next,
            None => break,
        }
    }
    (rest == b"]}").then_some(Head {
        intended: Some(intended),
        expression: Cow::Borrowed(expression),
    })
}

/// Parses a leading number; returns it and the remaining bytes.
fn leading_number(bytes: &[u8]) -> Option<(u64, &[u8])> {
    let length = bytes.iter().take_while(|byte| byte.is_ascii_digit()).count();
    let (digits, rest) = bytes.split_at(length);
    Some((std::str::from_utf8(digits).ok()?.parse().ok()?, rest))
}

/// A text up to its closing quote; none if anything in it is escaped.
fn text_until_quote(bytes: &[u8]) -> Option<&str> {
    let end = memchr::memchr2(b'"', b'\\', bytes)?;
    if bytes[end] != b'"' {
        return None;
    }
    std::str::from_utf8(&bytes[..end]).ok()
}

/// A line as the JSON parser reads it, where skimming fails.
#[derive(Deserialize)]
struct ParsedLine<'a> {
    #[serde(default)]
    intended: Option<u64>,
    #[serde(borrow, default)]
    expression: Cow<'a, str>,
    tasks: Vec<ParsedTask>,
}

#[derive(Deserialize)]
struct ParsedTask {
    job: ParsedJob,
    ready: u64,
    dispatched: u64,
    done: u64,
}

#[derive(Deserialize)]
struct ParsedJob {
    task: tally_model::TaskId,
    operation: Layer,
    #[serde(default)]
    expression: Option<serde::de::IgnoredAny>,
}

impl ParsedTask {
    fn times(&self) -> TaskTimes {
        TaskTimes {
            index: self.job.task.index,
            layer: self.job.operation,
            is_whole_expression: self.job.expression.is_some(),
            ready: self.ready,
            dispatched: self.dispatched,
            done: self.done,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: &str = "0123456789abcdef0123456789abcdef";

    fn task(index: u16, left: &str) -> String {
        format!(
            r#"{{"job":{{"task":"{ID}.{index}","operation":"mul","left":"{left}","right":"2"}},"outcome":"6","set":"mul-0","certificate":"00ff","ready":{index},"dispatched":20,"done":30}}"#
        )
    }

    fn whole(line: &str) -> (Option<u64>, String, Vec<TaskTimes>) {
        let whole: ParsedLine<'_> = serde_json::from_str(line).unwrap();
        let tasks = whole.tasks.iter().map(ParsedTask::times).collect();
        (whole.intended, whole.expression.into_owned(), tasks)
    }

    /// The fast reader gives the same as the parser, also where a text looks like a field.
    #[test]
    fn skimming_agrees_with_parsing() {
        let (one, two) = (task(0, "3"), task(1, r#"\"ready\":99,\"task\":\""#));
        let all = one.replace(
            r#""left":"3","right":"2""#,
            r#""expression":"3*2","left":"","right":"""#,
        );
        for line in [
            format!(r#"{{"n":7,"intended":5,"expression":"3*2","tasks":[{one}]}}"#),
            format!(r#"{{"n":7,"intended":5,"expression":"3*2","tasks":[{all}]}}"#),
            format!(r#"{{"n":7,"intended":5,"expression":"(3*2)*2","tasks":[{one},{two}]}}"#),
        ] {
            let mut tasks = Vec::new();
            let head = skim(line.as_bytes(), &mut tasks).unwrap();
            assert_eq!((head.intended, head.expression.into_owned(), tasks), whole(&line));
        }
    }

    /// What is not written as expected is left to the parser: fields in another order, escapes, no tasks, old files.
    #[test]
    fn other_layouts_fall_back_to_the_parser() {
        let one = task(0, "3");
        let reordered = one.replace(r#""ready":0,"dispatched":20"#, r#""dispatched":20,"ready":0"#);
        for line in [
            format!(r#"{{"n":7,"intended":5,"expression":"3*2","tasks":[{reordered}]}}"#),
            format!(r#"{{"n":7,"intended":5,"expression":"3\u002a2","tasks":[{one}]}}"#),
            r#"{"n":7,"intended":5,"expression":"3","tasks":[]}"#.to_owned(),
            format!(r#"{{"n":7,"tasks":[{one}]}}"#),
        ] {
            assert_eq!(skim(line.as_bytes(), &mut Vec::new()), None, "{line}");
            whole(&line);
        }
    }
}
