//! The whole check: certificates are sampled, the history is read once, pairs are compared, the sample is audited.

use std::collections::BTreeMap;
use std::path::PathBuf;

use tally_history::{Contract, FaultRecord, HistoryError, SCHEMA_VERSION, Tail, TrialKeys, TrialReader};
use tally_model::Observation;

use crate::finding::Finding;
use crate::history;
use crate::options::Options;
use crate::platform::audit::{self, certifies, verifier};
use crate::platform::relation::relate;
use crate::platform::sample::{self, Sample};
use crate::report::{Audit, CheckReport, Gaps, Safety};
use crate::service;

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
    /// For a service: what is to be examined, and what may be assumed.
    pub contract: Contract,
    /// For a service: the faults that its writes have to survive.
    pub faults: Vec<FaultRecord>,
}

impl Input {
    /// The files of a trial.
    ///
    /// # Errors
    /// If one of its small files cannot be read.
    pub fn of(trial: &TrialReader) -> Result<Self, HistoryError> {
        let certificates = trial.certificates_path();
        let contract = trial.contract()?;
        Ok(Self {
            history: trial.history_path(),
            certificates: certificates.exists().then_some(certificates),
            keys: trial.keys()?,
            events: trial.events()?.0,
            faults: if contract.is_some() {
                trial.faults()?.0
            } else {
                Vec::new()
            },
            contract: contract.unwrap_or_default(),
        })
    }
}

/// Checks a trial.
///
/// # Errors
/// If a file is missing or damaged. A torn tail is no error; the report says so.
pub fn check_trial(trial: &TrialReader, options: &Options) -> Result<CheckReport, HistoryError> {
    check(&Input::of(trial)?, options)
}

/// Checks a history with its certificates. Equal inputs give equal reports, whatever the number of threads.
///
/// # Errors
/// If a file is missing or damaged. A torn tail is no error; the report says so.
pub fn check(input: &Input, options: &Options) -> Result<CheckReport, HistoryError> {
    let (mut sample, certificates_tail) = match &input.certificates {
        Some(path) => sample::read(path, options)?,
        None => (Sample::default(), Tail::Clean),
    };
    let mut checkers = service::checkers();
    let is_sampled = |n| sample.lines.contains_key(&n);
    let (mut lines, tail) = history::read(&input.history, options, is_sampled, &mut checkers)?;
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
    let usable = input.keys.as_ref().and_then(verifier).is_some();
    let mut report = CheckReport {
        schema_version: SCHEMA_VERSION,
        safety: Safety::Clean,
        checkers: Vec::new(),
        requests: relations.requests,
        accepted: lines.accepted,
        answered: lines.answered,
        refused: lines.refused,
        unknown: lines.unknown,
        reads: lines.seen.len() as u64,
        lost: lines.lost.finish(),
        overdue: lines.overdue.finish(),
        duplicated: lines.duplicated.finish(),
        wrong: lines.wrong.finish(),
        conflicting: relations.conflicting.finish(),
        unmet: Finding::default(),
        too_slow: 0,
        undecided: Finding::default(),
        late: Finding::default(),
        unexpected: lines.unexpected.finish(),
        non_monotonic: relations.non_monotonic.finish(),
        failed: lines.failed.finish(),
        declined: Finding::default(),
        recovered: lines.recovered.finish(),
        by_fault: BTreeMap::new(),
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
            unread: 0,
            missing_keys: !sample.answers.is_empty() && !usable,
            unrecorded: 0,
            malformed: lines.malformed.finish(),
        },
    };
    let trial = service::Trial {
        contract: &input.contract,
        faults: &input.faults,
        history: &input.history,
        threads: options.threads,
    };
    for checker in checkers {
        let result = checker.finish(&trial, &mut report)?;
        report.checkers.extend(result);
    }
    report.gaps.unrecorded = options.planned.unwrap_or(0).saturating_sub(report.requests);
    report.safety = report.judge();
    Ok(report)
}
