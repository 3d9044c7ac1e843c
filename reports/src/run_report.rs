//! The results of one run, as `results.json` stores them.

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tally_history::{
    CheckCounts, CheckResult, Draw, Extra, FaultRecord, InvalidReason, Loss, Outage, Sample, Step, Summary,
    TrialValidity, Validity, Window, WorkloadSummary, independent, is_default,
};

use crate::claim::{Claim, ClaimState, Reason};
use crate::incident::Incident;
use crate::table::{Text, Tone};
use crate::unit;
use crate::warning::Warning;

/// The results of a run. Durations are in nanoseconds; times are nanoseconds since the start of the trial.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RunReport {
    /// `tally_history::SCHEMA_VERSION`.
    pub schema_version: u32,
    /// Name of the experiment: `burst`.
    pub name: String,
    /// Its title; empty if it has none.
    pub title: String,
    /// `NAME/STAMP`.
    pub run_id: String,
    /// Seed of the whole run.
    pub seed: u64,
    /// Where it ran: `local`, `kind`, `kube`, `sim`.
    pub target: String,
    /// Fingerprint of the plan.
    pub plan: String,
    /// `PASS`, `FAIL`, `UNSAFE`, `INCONCLUSIVE`, `INTERRUPTED`, or another word that the exit code has.
    pub verdict: String,
    /// The process's exit code.
    pub exit_code: u8,
    /// What happened, in one or two plain sentences.
    pub sentence: String,
    /// The claims of all trials, of which the worst gives the verdict. Empty in older reports.
    #[serde(default)]
    pub claims: Vec<Claim>,
    /// The expectations, in the order of the file.
    pub expectations: Vec<ExpectationLine>,
    /// The trials, in order.
    pub trials: Vec<TrialReport>,
    /// What to know before trusting the numbers.
    pub warnings: Vec<Warning>,
    /// The machine and the program: name and value.
    pub environment: Vec<(String, String)>,
    /// The data directories of programs that were kept: those of trials that did not pass, or all with `--keep-data`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub data: Vec<String>,
    /// Suggested next commands.
    pub next: Vec<String>,
    /// The command that repeats this run.
    pub repro: String,
}

/// One expectation and its result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExpectationLine {
    /// As written: `p99(latency) < 800ms`.
    pub text: String,
    /// The window it is about: `always`, `steady`, `during:kill-leader`; empty is `always`.
    pub when: String,
    /// Whether it held; none if it could not be evaluated.
    pub held: Option<bool>,
    /// What was measured: `911 ms`, `0 of 12,031`, or why nothing was.
    pub shown: String,
    /// Why `held` is none. It is known only while the trial is judged.
    #[serde(skip)]
    pub reason: Reason,
}

/// One trial.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct TrialReport {
    /// Its number, from 1.
    pub number: u32,
    /// The trial's seed and plan; none in older reports, where those of the run apply.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub draw: Option<Draw>,
    /// Why it is invalid, apart from a late generator; see [`TrialReport::validity`].
    #[serde(default, skip_serializing_if = "TrialValidity::is_valid")]
    pub void: TrialValidity,
    /// Its time zero, in nanoseconds since the Unix epoch; none in a simulation and in older reports.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started: Option<u64>,
    /// The latencies that expectations name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub expected_latency: Vec<ExpectedLatency>,
    /// Counts and latencies, per window and per second.
    pub summary: Summary,
    /// Samples over time. They are stored only in `series.jsonl`; see [`RunReport::attach`].
    #[serde(default, skip_serializing)]
    pub samples: Vec<Sample>,
    /// What a plug-in has read from other files of the trial.
    #[serde(skip)]
    pub attachment: Attachment,
    /// The fault log.
    pub faults: Vec<FaultRecord>,
    /// What the checker found; none if it did not run.
    pub correctness: Option<Correctness>,
    /// For a service: what happened around each outage, loss or other failure. The decisive ones come first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub incidents: Vec<Incident>,
    /// How a Kubernetes workload scaled; none if something else was tested.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub workload: Option<WorkloadSummary>,
    /// How well the generator kept its schedule.
    pub generator: GeneratorFacts,
    /// What else used the machine; none in a simulation and in older reports.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<tally_history::HostLoad>,
    /// Peak resident memory, per kind of process.
    pub memory: Vec<Memory>,
    /// The fields of plug-ins.
    #[serde(flatten)]
    pub extra: Extra,
}

/// A function of latency that expectations name, over time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExpectedLatency {
    /// The function and its requests: `p95`, `p99 [load shop.pay]`.
    pub name: String,
    /// The name of a window, and the limit within it.
    pub limits: Vec<(String, u64)>,
    /// Its value in each second of the trial; 0 without a success.
    pub per_second: Vec<u64>,
}

impl ExpectedLatency {
    /// The maximum number of these series in a trial; more would crowd its timeline.
    pub const MAX: usize = 3;
}

/// A value of a plug-in's own type. It is not part of the results, so it never makes two reports unequal.
#[derive(Clone, Debug, Default)]
pub struct Attachment(Option<Arc<dyn Any + Send + Sync>>);

impl Attachment {
    /// Holds `value`.
    pub fn new(value: impl Any + Send + Sync) -> Self {
        Self(Some(Arc::new(value)))
    }

    /// The value, if it has this type.
    pub fn get<T: Any>(&self) -> Option<&T> {
        self.0.as_deref()?.downcast_ref()
    }
}

impl PartialEq for Attachment {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

/// What the checker found.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Correctness {
    /// Requests known to be accepted.
    pub accepted: u64,
    /// Requests with an outcome.
    pub answered: u64,
    /// Accepted, and no outcome.
    pub lost: u64,
    /// Accepted, and still being worked on when the harness stopped waiting.
    #[serde(default)]
    pub overdue: u64,
    /// One request with two ids or two outcome records, or one id for two requests.
    pub duplicated: u64,
    /// Not the expected value.
    pub wrong: u64,
    /// Two different outcomes.
    pub conflicting: u64,
    /// An outcome for a request that was refused or never sent.
    pub unexpected: u64,
    /// A later read that shows nothing or something else.
    pub non_monotonic: u64,
    /// For a user's service: responses that failed a check. None for the system of a plug-in.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unmet: Option<u64>,
    /// Outcomes that were read again and compared. For a service: read-backs of acknowledged requests, and reads of keys.
    #[serde(default)]
    pub reads: u64,
    /// For a service: acknowledged requests that were lost or corrupted, by the fault that is blamed.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub by_fault: BTreeMap<String, u64>,
    /// For a service: those that several faults may have lost or corrupted, counted for each of them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub maybe_by_fault: BTreeMap<String, u64>,
    /// For a service: the lost or corrupted writes, by node and fault.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub losses: Vec<Loss>,
    /// For a service: its outages, in order of time.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub outages: Vec<Outage>,
    /// The results of each check with `when = "after"`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub read_backs: Vec<CheckCounts>,
    /// Gaps in the record itself, in words.
    #[serde(default)]
    pub gaps: Vec<String>,
    /// Descriptions of the first few violations.
    #[serde(default)]
    pub examples: Vec<String>,
    /// For a service: acknowledged writes that a read-back missed, and a later one found.
    #[serde(default, skip_serializing_if = "is_default")]
    pub late: u64,
    /// For a service: the result of each checker that the experiment calls for.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub checkers: Vec<CheckResult>,
    /// For a service: the first of `examples` again, with their evidence.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub violations: Vec<Violation>,
    /// The fields of plug-ins.
    #[serde(flatten)]
    pub extra: Extra,
}

/// One violation, and the operations that prove it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Violation {
    /// `lost`, `conflicting`, `failed a check`.
    pub kind: String,
    /// The request that shows it.
    pub request: Option<u64>,
    /// What is wrong.
    pub detail: String,
    /// In time order.
    pub evidence: Vec<Step>,
}

impl std::fmt::Display for Violation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.request {
            Some(request) => write!(f, "{}: request {request}: {}", self.kind, self.detail),
            None => write!(f, "{}: {}", self.kind, self.detail),
        }
    }
}

impl Correctness {
    /// The faults that lost or corrupted a write, or may have. A name may repeat.
    pub fn suspected_faults(&self) -> impl Iterator<Item = &String> {
        self.by_fault.keys().chain(self.maybe_by_fault.keys())
    }

    /// What goes beside a count of lost writes if not all were read back.
    pub(crate) fn unread_note(&self) -> Option<String> {
        let unread = self.read_backs.iter().map(|check| check.not_evaluated).max()?;
        (unread > 0).then(|| format!("{} not read back", unit::count(unread)))
    }

    /// Requests that were lost, wrong, duplicated or conflicting.
    pub const fn lost_or_corrupted(&self) -> u64 {
        self.lost + self.wrong + self.duplicated + self.conflicting
    }

    /// Whether the history proves any violation.
    pub(crate) fn is_violated(&self) -> bool {
        // For a plug-in's system (`unmet` is none), every example is a violation. That is not so for a service.
        let has_plugin_violation = self.unmet.is_none() && !self.examples.is_empty();
        self.lost_or_corrupted() + self.overdue + self.unexpected + self.non_monotonic > 0
            || !self.violations.is_empty()
            || self
                .checkers
                .iter()
                .any(|result| result.validity == Validity::Violated)
            || has_plugin_violation
    }

    /// Whether a checker found no violation, but could not test its promise.
    pub fn cannot_tell(&self) -> bool {
        self.checkers
            .iter()
            .any(|result| result.validity == Validity::CannotTell)
    }

    /// The result in one line: `clean: of 30 that succeeded, 0 lost, 0 wrong`. There, `qualifier` is
    /// `that succeeded`, and `counts` holds the number and name of each kind of violation.
    pub fn summary_line<'a>(
        &self,
        violations: u64,
        qualifier: &str,
        counts: impl Iterator<Item = (u64, &'a str)>,
    ) -> Text {
        let mut checkers = self.checkers.iter();
        let badge = if violations > 0 || checkers.any(|result| result.validity == Validity::Violated) {
            Text::badge(Tone::Bad, "violated")
        } else if self.cannot_tell() {
            Text::badge(Tone::Doubtful, "cannot tell")
        } else {
            Text::badge(Tone::Good, "clean")
        };
        let counts: Vec<String> = counts
            .map(|(count, name)| format!("{} {name}", unit::count(count)))
            .collect();
        if counts.is_empty() {
            return badge.then(format!("{} {qualifier}", unit::count(self.accepted)));
        }
        badge.then(format!(
            "of {} {qualifier}, {}",
            unit::count(self.accepted),
            counts.join(", ")
        ))
    }
}

/// How well the generator kept its schedule.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct GeneratorFacts {
    /// Median lag: from the scheduled time until the request was handed to the kernel.
    pub lag_p50: u64,
    /// 99th percentile.
    pub lag_p99: u64,
    /// 99.9th percentile, which is compared with the limit.
    pub lag_p999: u64,
    /// Maximum.
    pub lag_max: u64,
    /// The limit for the 99.9th percentile: the larger of 5 ms and 10 % of the measured p99.
    pub bound: u64,
    /// Whether the lag was within `bound`.
    pub valid: bool,
    /// Whether the generator ran with realtime priority.
    pub realtime: bool,
    /// Whether it ran out of CPU, or took CPU that the service needed.
    #[serde(default, skip_serializing_if = "is_default")]
    pub crowded: bool,
    /// Whether requests were late because they had to wait for a connection.
    #[serde(default, skip_serializing_if = "is_default")]
    pub lacked_connections: bool,
    /// Requests sent by the generator's second thread, because the first was delayed.
    #[serde(default)]
    pub relieved: u64,
    /// CPU time of the generator, in seconds.
    pub cpu_seconds: f64,
    /// Each agent on its own; none if the harness sent everything itself. The figures above are of all together.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub agents: Vec<AgentFacts>,
}

/// How well one agent kept its share of the schedule. Times in nanoseconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AgentFacts {
    /// The agent's index, from 0.
    pub agent: u32,
    /// Requests that it sent.
    pub sent: u64,
    /// Median lag.
    pub lag_p50: u64,
    /// 99th percentile.
    pub lag_p99: u64,
    /// 99.9th percentile.
    pub lag_p999: u64,
    /// Maximum.
    pub lag_max: u64,
}

/// Memory of one kind of process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Memory {
    /// The kind of process: `control plane`.
    pub label: String,
    /// Peak resident bytes.
    pub bytes: u64,
}

/// The target name of a run in virtual time, which is fully determined by its seed and plan.
pub(crate) const SIMULATED: &str = "sim";

impl TrialReport {
    /// A sort key that puts the worst trial first. Its elements say, in order: no data was lost or corrupted, there
    /// is no violation, every checker could decide, every fault took effect and was healed, and the timings are
    /// valid.
    pub(crate) fn soundness(&self) -> [bool; 5] {
        let lacks = |flaw: fn(&Correctness) -> bool| !self.correctness.as_ref().is_some_and(flaw);
        [
            lacks(|found| found.lost_or_corrupted() > 0),
            lacks(Correctness::is_violated),
            lacks(Correctness::cannot_tell),
            self.faults
                .iter()
                .all(|fault| fault.effective.is_some() && fault.healed.is_some()),
            self.validity().is_valid(),
        ]
    }

    /// The measure phase, which the summary stores as the window with the empty name.
    pub fn measure_phase(&self) -> Option<Window> {
        self.summary.window("")?.spans.first().copied()
    }

    /// Whether it is valid, and if not, why.
    pub fn validity(&self) -> TrialValidity {
        let late = (!self.generator.valid).then_some(InvalidReason::GeneratorLate);
        TrialValidity::with(self.void.reasons().iter().copied().chain(late))
    }
}

impl RunReport {
    /// How `sentence` begins if the verdict rests on an unknown claim. Stored reports have this text.
    pub const CANNOT_TELL: &str = "Cannot tell: ";

    /// The first of the trials that went worst.
    pub(crate) fn worst_trial(&self) -> Option<&TrialReport> {
        self.trials.iter().min_by_key(|trial| {
            let mut claims = self.claims.iter().filter(|claim| claim.trial == trial.number);
            let has_failed = claims.any(|claim| matches!(claim.state, ClaimState::Violated(_)));
            let [is_safe, is_correct, rest @ ..] = trial.soundness();
            // `false` sorts first. A failed claim ranks after a violation, but before any doubt.
            (is_safe, is_correct, !has_failed, rest)
        })
    }

    /// The trials whose times may be reported: the valid ones; simulated trials with the same seed and plan count once.
    pub fn valid_trials(&self) -> Vec<&TrialReport> {
        let valid_trials = self.trials.iter().filter(|trial| trial.validity().is_valid());
        independent(valid_trials.collect(), |trial| {
            (self.target == SIMULATED).then_some(&trial.draw)
        })
    }
}
