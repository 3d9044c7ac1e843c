//! Builds the histories of models from the records of a trial.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::Deserialize;
use serde_json::Value;
use tally_base::nanos;
use tally_consistency::{Entry, History, Outcome as ModelOutcome};
use tally_history::{
    Contract, Doubt, FINAL_READS, ModelInput, ModelOutput, Outcome, RequestRecord, Result, TrialReader,
    doubtful_replies,
};

use crate::model_time::model_time;

/// How many doubtful replies a message quotes.
const MAX_EXAMPLES: usize = 3;

/// The history of one load.
pub(super) struct Recorded {
    pub(super) load: String,
    pub(super) history: History,
    pub(super) final_reads: Vec<RequestRecord>,
    /// Why operations are missing.
    pub(super) doubt: Option<Doubt>,
    /// Operations are missing or misread, so correct results would look wrong.
    pub(super) is_misread: bool,
    /// The longest that an operation can take.
    deadline: Duration,
    /// For each function with a response, whether it ever took effect.
    was_ever_applied: BTreeMap<String, bool>,
    cautious: Option<Cautious>,
}

/// The history in which the operations whose replies may be errors have an unknown outcome.
struct Cautious {
    history: History,
    /// The numbers of those requests.
    doubtful: BTreeSet<u64>,
    /// The first few different ones, each as its function and its reply.
    examples: BTreeSet<String>,
}

impl Cautious {
    fn add(
        &mut self,
        record: &RequestRecord,
        input: ModelInput,
        output: Option<ModelOutput>,
    ) -> std::result::Result<(), String> {
        let is_doubtful = self.doubtful.contains(&record.op.id);
        if is_doubtful
            && self.examples.len() < MAX_EXAMPLES
            && let Some(transcript) = &record.done.transcript
        {
            self.examples
                .insert(format!("`{}` -> {}", input.f, transcript.response));
        }
        if input.is_open {
            self.history.allow_held_elements();
        }
        push(
            &mut self.history,
            record,
            input.key.into(),
            input,
            output.filter(|_| !is_doubtful),
        )
    }
}

impl Recorded {
    fn add(&mut self, record: &RequestRecord, input: &Value) -> std::result::Result<(), String> {
        let input = ModelInput::deserialize(input).map_err(|error| error.to_string())?;
        let output = record
            .done
            .output
            .as_deref()
            .map(ModelOutput::deserialize)
            .transpose();
        let output = output.map_err(|error| error.to_string())?;
        if let Some(output) = &output {
            let is_applied = *output != ModelOutput::NotApplied;
            *self.was_ever_applied.entry(input.f.clone()).or_default() |= is_applied;
        }
        if input.is_open {
            self.history.allow_held_elements();
        }
        if let Some(cautious) = &mut self.cautious {
            cautious.add(record, input.clone(), output.clone())?;
        }
        push(&mut self.history, record, input.key.into(), input, output)
    }

    /// If some replies may be errors: gives their operations an unknown outcome, and returns the doubt for the case that no
    /// violation is then left.
    pub(super) fn discount_doubtful_replies(&mut self) -> Option<Doubt> {
        let cautious = self.cautious.take().filter(|_| self.doubt.is_none())?;
        self.history = cautious.history;
        self.history.sort();
        Some(Doubt::new(
            format!(
                "the load `{}` violates its model only if replies such as these are results, and they may be errors: {}",
                self.load,
                Vec::from_iter(cautious.examples).join("; ")
            ),
            "if they have the status 200, say how the service reports an error with `error` in [target], as in `error = \"json('$.ok') == false\"`, or give the operation an `applied`",
        ))
    }

    /// A mistake in the experiment's `applied` or `value` would make a correct service look as if it lost or invented every write.
    fn misreading_doubt(&self) -> Option<Doubt> {
        let load = &self.load;
        let history = &self.history;
        let has_plausible_reads = history.model().has_plausible_reads(history);
        let (cause, suspect_setting) =
            match self.was_ever_applied.iter().find(|(_, is_applied)| !**is_applied) {
                Some((function, _)) => (
                    format!("no `{function}` of the load `{load}` was applied"),
                    "applied",
                ),
                None if !has_plausible_reads => (
                    format!("no read of the load `{load}` returned a value that reflects its writes"),
                    "value",
                ),
                None => return None,
            };
        Some(Doubt::new(
            cause,
            format!("check the requests, the causes of their failures, and `{suspect_setting}`"),
        ))
    }
}

/// The histories of all loads that have a model.
pub(super) struct Recordings {
    by_load: BTreeMap<u16, Recorded>,
    /// The reads after the load; none if the trial has not finished.
    final_reads: Option<Vec<RequestRecord>>,
}

impl Recordings {
    pub(super) fn open(reader: &TrialReader, contract: &Contract) -> Result<Self> {
        let mut by_load = BTreeMap::new();
        for (load, index) in contract.loads.iter().zip(0..) {
            let Some(contract) = load.model else { continue };
            let doubtful = reader.document(&doubtful_replies(index))?;
            let recorded = Recorded {
                load: load.name.clone(),
                history: History::new(contract.model),
                final_reads: Vec::new(),
                doubt: None,
                is_misread: false,
                was_ever_applied: BTreeMap::new(),
                deadline: contract.deadline,
                cautious: doubtful.map(|doubtful| Cautious {
                    history: History::new(contract.model),
                    doubtful,
                    examples: BTreeSet::new(),
                }),
            };
            by_load.insert(index, recorded);
        }
        Ok(Self {
            by_load,
            final_reads: reader.document(FINAL_READS)?,
        })
    }

    pub(super) fn add(&mut self, record: &RequestRecord) {
        if let Some(input) = &record.op.input
            && let Some(recorded) = self.by_load.get_mut(&record.op.load)
            && let Err(why) = recorded.add(record, input)
        {
            recorded.doubt.get_or_insert(Doubt::new(
                format!("the record of request {} cannot be decoded: {why}", record.op.id),
                "check that the run is unchanged, and of this version of Tally",
            ));
        }
    }

    /// Adds the final reads and returns the sorted histories. `is_torn` says that the history file ends in the middle
    /// of a frame.
    pub(super) fn close(mut self, is_torn: bool) -> Vec<Recorded> {
        // A torn record may lack some of the final reads, so none of them counts.
        if is_torn {
            self.final_reads = None;
        }
        let final_reads = self.final_reads.take();
        let is_finished = final_reads.is_some();
        for record in final_reads.into_iter().flatten() {
            self.add(&record);
            if let Some(recorded) = self.by_load.get_mut(&record.op.load) {
                recorded.final_reads.push(record);
            }
        }

        for recorded in self.by_load.values_mut() {
            recorded.doubt = recorded.doubt.take().or_else(|| recorded.misreading_doubt());
            if recorded.doubt.is_some() {
                recorded.is_misread = true;
            } else if !is_finished {
                // An operation is recorded when it ends, so only those that began a deadline earlier are certain to be there.
                let latest_start = recorded.history.operations().iter().map(|op| op.start).max();
                recorded
                    .history
                    .truncate(latest_start.unwrap_or(0) - nanos(recorded.deadline) as i64);
                recorded.doubt = Some(Doubt::new(
                    format!(
                        "the history of the load `{}` is unfinished, so its end was not checked",
                        recorded.load
                    ),
                    "let the run finish",
                ));
            }
            recorded.history.sort();
        }
        self.by_load.into_values().collect()
    }
}

/// Adds a request to `history`. If it may have taken effect more than once, each earlier attempt is added too, with an
/// unknown outcome.
fn push(
    history: &mut History,
    record: &RequestRecord,
    key: Value,
    input: ModelInput,
    output: Option<ModelOutput>,
) -> std::result::Result<(), String> {
    let RequestRecord { op, done } = record;
    let start = done.timing.sent.unwrap_or(op.intended);
    let end = input.until.or(done.timing.done).or(done.timing.gave_up);
    let mut entry = Entry {
        id: op.id,
        client: input.client,
        start: model_time(input.since.unwrap_or(start)),
        end: model_time(end.unwrap_or(start)),
        outcome: ModelOutcome::Unknown,
        function: &input.f,
        key,
        value: input.value,
        is_final: input.is_final,
    };

    if done.may_repeat {
        for _ in 1..done.attempts {
            history.push(&entry).map_err(|error| error.to_string())?;
        }
    }

    match output {
        Some(ModelOutput::Value(value)) => {
            entry.outcome = ModelOutcome::Ok;
            entry.value = value;
        }
        Some(ModelOutput::Applied) => entry.outcome = ModelOutcome::Ok,
        Some(ModelOutput::NotApplied) => entry.outcome = ModelOutcome::Mismatch,
        None if done.outcome == Outcome::Fail => entry.outcome = ModelOutcome::Fail,
        None => {}
    }
    history.push(&entry).map_err(|error| error.to_string())
}
