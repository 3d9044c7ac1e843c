//! Writes and reads the platform's part of a trial.

use std::path::PathBuf;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tally_history::{Result, Tail, TrialReader, TrialWriter, read_json};
use tally_model::Observation;
use tally_model::function::Versions;

use crate::audit_result::AuditResult;
use crate::hpa::HpaLine;
use crate::http_call::HttpCall;
use crate::oracle::Oracle;
use crate::record::{CertificateLine, HistoryLine, Operation, Read, Stray, TrialKeys};

pub(crate) const CERTIFICATES: &str = "certificates.jsonl.zst";
pub(crate) const EVENTS: &str = "events.jsonl";
const SIMULATION: &str = "simulation.json";
const KEYS: &str = "keys.json";
const CALLS: &str = "calls.json";
const MASKED_AUDIT: &str = "masked-audit.json";
const HTTP_FUNCTIONS: &str = "http-functions.json";
const HPA: &str = "hpa.jsonl";
const KIND: &str = "kind.json";

/// `kind.json`: the settings of a kind cluster that affect results, as they were observed before the trial.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KindConditions {
    /// Whether Kubernetes' own processes had less than the default CPU weight, which favours running pods over starting ones.
    pub cpu_weights: bool,
}

/// The platform's methods of a [`TrialWriter`]. Each fails if its file cannot be written.
#[expect(clippy::missing_errors_doc, reason = "stated once, on the trait")]
pub trait PlatformWriter {
    /// Records a request that has ended; its tasks go to the certificates.
    fn operation(&mut self, operation: Operation) -> Result<()>;
    /// Records a later read or delivery of an outcome.
    fn read(&mut self, read: Read) -> Result<()>;
    /// Records an answer under an id that no request is known to have.
    fn stray(&mut self, stray: Stray) -> Result<()>;
    /// Records what became of an accepted HTTP request.
    fn http_call(&mut self, call: HttpCall) -> Result<()>;
    /// Writes `http-functions.json`: the version of each function that is deployed for HTTP, in a trial that loads them.
    fn http_functions(&self, versions: &Versions) -> Result<()>;
    /// Records an observation of the platform.
    fn event(&mut self, event: &Observation) -> Result<()>;
    /// Replaces `keys.json`. Call it whenever a set record is new, so that the certificates can be verified even after a crash.
    fn keys(&self, keys: &TrialKeys) -> Result<()>;
    /// Writes `calls.json`, without the expressions that involve a secret.
    fn oracle(&self, oracle: &Oracle) -> Result<()>;
    /// Writes `masked-audit.json`: the result of [`AnswerMasker::audit`](crate::AnswerMasker::audit).
    fn masked_audit(&self, audit: &AuditResult) -> Result<()>;
    /// Records the inputs and decisions of live autoscalers.
    fn autoscalers(&mut self, lines: &[HpaLine]) -> Result<()>;
    /// Writes `kind.json`.
    fn kind_conditions(&self, conditions: KindConditions) -> Result<()>;
    /// Writes the simulation's own statistics.
    fn simulation(&self, facts: &impl Serialize) -> Result<()>;
}

impl PlatformWriter for TrialWriter {
    fn operation(&mut self, mut operation: Operation) -> Result<()> {
        let tasks = std::mem::take(&mut operation.tasks);
        if !tasks.is_empty() {
            let line = CertificateLine {
                n: operation.n,
                intended: Some(operation.intended),
                expression: operation.expression,
                tasks,
            };
            self.frames(CERTIFICATES)?.line(&line)?;
            // The expression was only lent to the line, to avoid a copy.
            operation.expression = line.expression;
        }
        self.plugin_line(&HistoryLine::Op(operation))
    }

    fn read(&mut self, read: Read) -> Result<()> {
        self.plugin_line(&HistoryLine::Read(read))
    }

    fn stray(&mut self, stray: Stray) -> Result<()> {
        self.plugin_line(&HistoryLine::Stray(stray))
    }

    fn http_call(&mut self, call: HttpCall) -> Result<()> {
        self.plugin_line(&HistoryLine::Call(call))
    }

    fn http_functions(&self, versions: &Versions) -> Result<()> {
        self.document(HTTP_FUNCTIONS, versions)
    }

    fn event(&mut self, event: &Observation) -> Result<()> {
        self.lines(EVENTS)?.line(event)
    }

    fn keys(&self, keys: &TrialKeys) -> Result<()> {
        self.document(KEYS, keys)
    }

    fn oracle(&self, oracle: &Oracle) -> Result<()> {
        self.document(CALLS, &oracle.without_secrets())
    }

    fn masked_audit(&self, audit: &AuditResult) -> Result<()> {
        self.document(MASKED_AUDIT, audit)
    }

    fn autoscalers(&mut self, lines: &[HpaLine]) -> Result<()> {
        lines.iter().try_for_each(|line| self.lines(HPA)?.line(line))
    }

    fn kind_conditions(&self, conditions: KindConditions) -> Result<()> {
        self.document(KIND, &conditions)
    }

    fn simulation(&self, facts: &impl Serialize) -> Result<()> {
        self.document(SIMULATION, facts)
    }
}

/// The platform's methods of a [`TrialReader`]. Each fails if its file is damaged; a missing file counts as empty.
#[expect(clippy::missing_errors_doc, reason = "stated once, on the trait")]
pub trait PlatformReader {
    fn certificates_path(&self) -> PathBuf;
    /// The platform's observations.
    fn events(&self) -> Result<(Vec<Observation>, Tail)>;
    /// `keys.json`.
    fn keys(&self) -> Result<Option<TrialKeys>>;
    /// `calls.json`.
    fn oracle(&self) -> Result<Oracle>;
    /// `masked-audit.json`.
    fn masked_audit(&self) -> Result<AuditResult>;
    /// `http-functions.json`; none unless the trial has an HTTP load.
    fn http_functions(&self) -> Result<Option<Versions>>;
    /// The inputs and decisions of live autoscalers.
    fn autoscalers(&self) -> Result<(Vec<HpaLine>, Tail)>;
    /// `kind.json`.
    fn kind_conditions(&self) -> Result<Option<KindConditions>>;
    /// `simulation.json`, which must exist.
    fn simulation<T: DeserializeOwned>(&self) -> Result<T>;
}

impl PlatformReader for TrialReader {
    fn certificates_path(&self) -> PathBuf {
        self.directory().join(CERTIFICATES)
    }

    fn events(&self) -> Result<(Vec<Observation>, Tail)> {
        self.lines(EVENTS)
    }

    fn keys(&self) -> Result<Option<TrialKeys>> {
        self.document(KEYS)
    }

    fn oracle(&self) -> Result<Oracle> {
        Ok(self.document(CALLS)?.unwrap_or_default())
    }

    fn masked_audit(&self) -> Result<AuditResult> {
        Ok(self.document(MASKED_AUDIT)?.unwrap_or_default())
    }

    fn http_functions(&self) -> Result<Option<Versions>> {
        self.document(HTTP_FUNCTIONS)
    }

    fn autoscalers(&self) -> Result<(Vec<HpaLine>, Tail)> {
        self.lines(HPA)
    }

    fn kind_conditions(&self) -> Result<Option<KindConditions>> {
        self.document(KIND)
    }

    fn simulation<T: DeserializeOwned>(&self) -> Result<T> {
        read_json(&self.directory().join(SIMULATION))
    }
}
