//! Builds a recorded trial of 20 s without a warm-up, and judges expectations on it.

use std::ops::Range;
use std::time::Duration;

use tally_checkers::CheckReport;
use tally_config::{Experiment, Plan};
use tally_history::{
    Analysis, Cause, Contract, Counts, FaultRecord, LoadContract, Outcome, RequestRecord, Summary,
    TrialReader, TrialValidity, TrialWriter, Window,
};
use tally_reports::{ExpectationLine, Reason};

use super::{Disturbance, Evaluator, MILLI, ms};
use crate::run::fixtures::{experiment, request};

/// Whether an expectation held, or why that is unknown.
pub(super) type Judged = Result<bool, Reason>;

/// A program and the start of its load `a`.
pub(super) const PROGRAM: &str = "[target]\ncommand = ['store', '{{ port }}']\n[[load]]\nname = 'a'\n";

pub(super) struct Trial {
    _root: tempfile::TempDir,
    tables: String,
    analysis: Analysis,
    summary: Summary,
    pub(super) check: CheckReport,
    pub(super) validity: TrialValidity,
    pub(super) disturbances: Vec<Disturbance>,
    pub(super) is_running: bool,
    /// Whether the stated expectation is judged as a default one.
    pub(super) is_default: bool,
}

impl Trial {
    pub(super) fn new(tables: &str, requests: &[RequestRecord], faults: &[FaultRecord]) -> Self {
        Self::with(tables, &[], requests, |writer| {
            for fault in faults {
                writer.fault(fault).unwrap();
            }
        })
    }

    /// A trial whose load has `steps`, and to whose record `write` adds.
    pub(super) fn with(
        tables: &str,
        steps: &[&str],
        requests: &[RequestRecord],
        write: impl FnOnce(&mut TrialWriter),
    ) -> Self {
        let root = tempfile::tempdir().unwrap();
        let mut writer = TrialWriter::create(root.path()).unwrap();
        let load = LoadContract {
            name: "a".into(),
            steps: steps.iter().map(ToString::to_string).collect(),
            ..LoadContract::default()
        };
        writer
            .contract(&Contract {
                loads: vec![load],
                ..Contract::default()
            })
            .unwrap();
        for record in requests {
            writer.request(record).unwrap();
        }
        write(&mut writer);
        let reader = TrialReader::at(writer.directory());
        writer.flush().unwrap();

        let mut analysis = Analysis::read(&reader, &[], 1).unwrap();
        analysis.set_load_end(ms(20_000));
        Self {
            _root: root,
            tables: tables.to_owned(),
            summary: analysis.summary(Window {
                from: ms(0),
                to: ms(20_000),
            }),
            analysis,
            check: CheckReport::default(),
            validity: TrialValidity::default(),
            disturbances: Vec::new(),
            is_running: false,
            is_default: false,
        }
    }

    /// The counts of the measure phase, to set those that only a plug-in or a protocol records.
    pub(super) fn counts(&mut self) -> &mut Counts {
        &mut self.summary.windows[0].counts
    }

    pub(super) fn evaluator(&self) -> Evaluator<'_> {
        Evaluator {
            analysis: &self.analysis,
            summary: &self.summary,
            check: Some(&self.check),
            is_running: self.is_running,
            validity: &self.validity,
            disturbances: &self.disturbances,
        }
    }

    pub(super) fn experiment(&self, more_tables: &str) -> (Experiment, Plan) {
        experiment("0s", &format!("{}\n{more_tables}", self.tables))
    }

    /// Judges the expectation `that`, which has the further `keys`.
    pub(super) fn judge(&self, that: &str, keys: &str) -> ExpectationLine {
        let (mut experiment, plan) = self.experiment(&format!("[[expect]]\nthat = '{that}'\n{keys}"));
        experiment.expectations.truncate(1);
        experiment.expectations[0].is_default = self.is_default;
        self.evaluator().judge(&experiment, &plan).remove(0)
    }
}

/// Asserts the result, and that its text has `words`. With a leading `!`, it must lack them.
#[track_caller]
pub(super) fn assert_line(line: &ExpectationLine, result: Judged, words: &str) {
    assert_eq!(line.held.ok_or(line.reason), result, "{line:?}, {words}");
    let has_words = line.shown.contains(words.trim_start_matches('!'));
    assert_eq!(has_words, !words.starts_with('!'), "{line:?}, {words}");
}

/// How a request ends.
#[derive(Clone, Copy, Debug)]
pub(super) enum End {
    /// With a success, after so many milliseconds.
    Takes(u64),
    /// Without a response, after so many milliseconds.
    TimesOut(u64),
    Fails,
    /// With a response that cannot be evaluated.
    Undecided,
}

/// The request that is due after `tenths` of a second.
pub(super) fn due(tenths: u64, end: End) -> RequestRecord {
    let millis = match end {
        End::Takes(millis) | End::TimesOut(millis) => millis,
        End::Fails | End::Undecided => 1,
    };
    let mut record = request(tenths, tenths * 100 * MILLI, 0, millis * MILLI);
    let done = &mut record.done;
    (done.cause, done.status) = match end {
        End::Takes(_) => return record,
        End::TimesOut(_) => {
            done.timing.first_byte = None;
            done.timing.gave_up = done.timing.done.take();
            (Some(Cause::Timeout), None)
        }
        End::Fails => (Some(Cause::Status), Some(503.into())),
        End::Undecided => (Some(Cause::Undecided), Some(200.into())),
    };
    done.outcome = Outcome::Unknown;
    record
}

/// 200 requests, ten a second, which succeed after 1 ms unless their numbers are in `exceptions`.
pub(super) fn load(exceptions: &[(Range<u64>, End)]) -> Vec<RequestRecord> {
    let end = |number| exceptions.iter().find(|(numbers, _)| numbers.contains(&number));
    (0..200)
        .map(|number| due(number, end(number).map_or(End::Takes(1), |(_, end)| *end)))
        .collect()
}

pub(super) const fn busy(millis: u64, may_time_out: bool) -> Disturbance {
    Disturbance::Busy {
        length: Duration::from_millis(millis),
        may_time_out,
    }
}

pub(super) const fn crowded(millis: u64) -> Disturbance {
    Disturbance::Crowded {
        length: Duration::from_millis(millis),
    }
}

pub(super) const fn late(count: u64, lag_millis: u64, kept_up: bool) -> Disturbance {
    Disturbance::Late {
        count,
        lag: lag_millis * MILLI,
        kept_up,
    }
}
