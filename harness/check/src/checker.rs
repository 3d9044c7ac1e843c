//! The whole check: certificates are sampled, the history is read once, pairs are compared, the sample is audited.

use std::path::PathBuf;

use tally_capture::{CaptureError, SCHEMA_VERSION, Tail, TrialKeys, TrialReader};
use tally_model::Observation;

use crate::history;
use crate::options::Options;
use crate::platform::audit::{self, certifies, verifier};
use crate::platform::relation::relate;
use crate::platform::sample::{self, Sample};
use crate::report::{Audit, CheckReport, Gaps, Safety};

/// The inputs of a check.
#[derive(Clone, Debug)]
pub struct Input {
    /// A `history.jsonl.zst`.
    pub history: PathBuf,
    /// A `certificates.jsonl.zst`, if there is one.
    pub certificates: Option<PathBuf>,
    /// The keys for verifying certificates.
    pub keys: Option<TrialKeys>,
    /// What the platform reported.
    pub events: Vec<Observation>,
}

impl Input {
    /// The files of a trial.
    ///
    /// # Errors
    /// If keys or events cannot be read.
    pub fn of(trial: &TrialReader) -> Result<Self, CaptureError> {
        let certificates = trial.certificates_path();
        Ok(Self {
            history: trial.history_path(),
            certificates: certificates.exists().then_some(certificates),
            keys: trial.keys()?,
            events: trial.events()?.0,
        })
    }
}

/// Checks a trial.
///
/// # Errors
/// If a file is missing or damaged. A torn tail is no error; the report says so.
pub fn check_trial(trial: &TrialReader, options: &Options) -> Result<CheckReport, CaptureError> {
    check(&Input::of(trial)?, options)
}

/// Checks a history with its certificates. Equal inputs give equal reports, whatever the number of threads.
///
/// # Errors
/// If a file is missing or damaged. A torn tail is no error; the report says so.
pub fn check(input: &Input, options: &Options) -> Result<CheckReport, CaptureError> {
    let (mut sample, certificates_tail) = match &input.certificates {
        Some(path) => sample::read(path, options)?,
        None => (Sample::default(), Tail::Clean),
    };
    let (mut lines, tail) = history::read(&input.history, options, |n| sample.lines.contains_key(&n))?;
    if tail != Tail::Clean {
        // The certificates are in another file, which may have lines whose history line was lost in a crash.
        sample.lines.retain(|n, _| lines.chosen.contains_key(n));
    }
    let mut relations = relate(&lines.entries, &lines.seen, &input.events);
    std::mem::take(&mut lines.strays).relate(&mut relations.unexpected, &mut relations.conflicting);
    let mut audited = audit::audit(&sample, &lines.chosen, input.keys.as_ref(), options);
    if certifies(input.keys.as_ref()) && certificates_tail == Tail::Clean {
        audit::without_line(&lines.entries, &sample.answers, &mut audited);
    }
    lines.duplicated.merge(relations.duplicated);
    lines.unexpected.merge(relations.unexpected);
    lines.malformed.merge(relations.malformed);
    let service = std::mem::take(&mut lines.service).finish();
    lines.lost.merge(service.lost);
    lines.wrong.merge(service.wrong);
    lines.duplicated.merge(service.duplicated);
    relations.conflicting.merge(service.conflicting);
    relations.non_monotonic.merge(service.non_monotonic);
    lines.recovered.merge(service.recovered);
    lines.failed.merge(service.failed);
    lines.malformed.merge(service.malformed);
    let requests = relations.requests + service.requests;
    let usable = input.keys.as_ref().and_then(verifier).is_some();
    let mut report = CheckReport {
        schema_version: SCHEMA_VERSION,
        safety: Safety::Clean,
        requests,
        accepted: lines.accepted + service.acknowledged,
        answered: lines.answered + service.acknowledged,
        refused: lines.refused + service.refused,
        unknown: lines.unknown + service.unknown,
        reads: lines.seen.len() as u64 + service.reads,
        lost: lines.lost.finish(),
        overdue: lines.overdue.finish(),
        duplicated: lines.duplicated.finish(),
        wrong: lines.wrong.finish(),
        conflicting: relations.conflicting.finish(),
        unmet: service.unmet.finish(),
        unexpected: lines.unexpected.finish(),
        non_monotonic: relations.non_monotonic.finish(),
        failed: lines.failed.finish(),
        declined: service.declined.finish(),
        recovered: lines.recovered.finish(),
        by_fault: service.by_fault,
        audit: Audit {
            answers: sample.answers.len() as u64,
            answers_audited: audited.answers,
            certificates_audited: audited.certificates,
            uncertified: audited.uncertified,
            flaws: audited
                .flaws
                .into_iter()
                .map(|(name, found)| (name.to_owned(), found.finish()))
                .collect(),
        },
        gaps: Gaps {
            torn_history: tail != Tail::Clean,
            torn_certificates: certificates_tail != Tail::Clean,
            unread: service.unread,
            missing_keys: !sample.answers.is_empty() && !usable,
            unrecorded: options
                .planned
                .map_or(0, |planned| planned.saturating_sub(requests)),
            malformed: lines.malformed.finish(),
        },
    };
    report.safety = report.judge();
    Ok(report)
}
