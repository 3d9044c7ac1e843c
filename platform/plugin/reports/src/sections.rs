//! Plugs the platform's sections into the reports.

use serde_json::Value;
use tally_history::{Extra, TrialReader, TrialTime};
use tally_platform_history::{PlatformFault as _, PlatformReader, view_changes};
use tally_reports::{
    Arm, ArmTrials, Attachment, ComparedRun, Comparison, Detail, Document, Sections, Slot, Subject,
    TrialReport, unit,
};

use crate::settings::StoredSettings;
use crate::simulation_error::{SimulationError, SimulationFacts};
use crate::{arms, calibration, correctness, layers, live_hpa, metrics, reaction};

/// The platform as the subject of reports.
#[derive(Clone, Copy, Debug)]
pub struct Platform;

/// The field of a trial's results that says whether it has loaded functions over HTTP.
const HAS_HTTP_LOAD: &str = "has_http_load";

static SUBJECT: Subject = Subject {
    name: "platform",
    detects_faults: true,
    needs_read_back: false,
    metrics: &metrics::SCALING,
    fault_metrics: &metrics::FAULTS,
    cost_metric: Some("set_seconds"),
    shared_settings: &[
        "platform.functions",
        "platform.limits",
        "platform.replicas_that_may_fail",
        "platform.timing",
        "platform.work",
    ],
    // These belong to a policy.
    varying_settings: &["platform.timing.scale_tick", "platform.timing.scale_down_after"],
    ignored_settings: &["platform.seed"],
    run_method: &[
        (
            "Detection and recovery",
            "A fault is detected when the platform's fault bus names its place. The platform has recovered when the replacement serves and the outage is over.",
        ),
        (
            "Scaling reaction",
            "Onset: the first task after the layer was last seen empty. Over threshold: the task that took its depth above the threshold. \
             Metric visible: the policy read that depth. Then follow its decision, the last accepted call for a member of the new set, \
             the start of its last process, the set becoming ready, its first certified answer, and the layer being empty again. All \
             times come from the clock of one machine.",
        ),
        (
            "Correctness",
            "A request is accepted when the client receives 202. It must then have exactly one outcome, equal to that of a reference \
             evaluator that shares no code with the platform.",
        ),
        (
            "Files of the platform",
            "trials/NNNN also has certificates.jsonl.zst, events.jsonl and, with live autoscalers, hpa.jsonl.",
        ),
    ],
    comparison_method: &[
        (
            "Shared settings",
            "All arms have the same bounds on sets, tolerated faults, service times, limits and timeouts.",
        ),
        (
            "Success rate",
            "The share of the requests sent in the measure phase that ended in a value or an arithmetic error.",
        ),
        (
            "Worker-set seconds",
            "The sets that are serving or starting, on all layers, integrated over the measure phase: what a bill would count.",
        ),
        (
            "Time with a backlog",
            "How long at least one layer that had passed the threshold had queued tasks in the measure phase.",
        ),
        (
            "Onset to first answer",
            "The median over the scale-ups of a trial that began in the measure phase and got that far.",
        ),
        (
            "Changes of direction",
            "How often a scale-up of a layer was followed by a scale-down, or the reverse.",
        ),
    ],
};

impl Sections for Platform {
    fn subject(&self) -> &'static Subject {
        &SUBJECT
    }

    /// A trial is the platform's unless it counts responses that failed a check, which a service's trial does, and
    /// of the platform's only one with an HTTP load.
    fn applies_to(&self, trial: &TrialReport) -> bool {
        trial.extra.get(HAS_HTTP_LOAD)
            || trial
                .correctness
                .as_ref()
                .is_none_or(|correctness| correctness.unmet.is_none())
    }

    fn caveat(&self, trial: &TrialReport) -> Option<String> {
        let error: Option<SimulationError> = trial.extra.get("simulation_error");
        let faults_with_idle_victim: Vec<String> = trial
            .faults
            .iter()
            .filter(|fault| fault.has_idle_victim())
            .map(|fault| format!("`{}`", fault.name))
            .collect();
        let mut sentences = Vec::new();
        if !faults_with_idle_victim.is_empty() {
            sentences.push(format!(
                "In at least one trial, no request was seen to need the victim of {}.",
                faults_with_idle_victim.join(" or ")
            ));
        }
        sentences.extend(error.map(|error| error.to_string()));
        (!sentences.is_empty()).then(|| sentences.join(" "))
    }

    fn trial(&self, doc: &mut Document, slot: Slot, trial: &TrialReport) {
        match slot {
            Slot::Load => layers::write_queues(doc, trial),
            Slot::BeforeFaults => {
                doc.section(Detail::Summary, "scaling reaction", |doc| {
                    layers::write_sets(doc, trial);
                    reaction::trial_section(doc, trial);
                });
                doc.section(Detail::Summary, "the live HPA and its model", |doc| {
                    live_hpa::section(doc, trial);
                });
            }
            Slot::Faults => {
                // An empty name means the window `always`.
                let changes = trial.summary.window("").map_or(0, view_changes);
                if changes > 0 && !trial.faults.is_empty() {
                    doc.paragraph(format!("view changes: {}", unit::count(changes)));
                }
            }
            Slot::Correctness => {
                if let Some(counts) = &trial.correctness {
                    correctness::section(doc, counts);
                }
                correctness::write_fallbacks(doc, trial);
            }
            Slot::AfterCorrectness => doc.section(Detail::Full, "where tasks spend their time", |doc| {
                layers::write_task_times(doc, trial);
            }),
        }
    }

    fn comparison(&self, doc: &mut Document, comparison: &Comparison, arms: &[ArmTrials<'_>]) {
        doc.section(Detail::Full, "workers", |doc| layers::write_workers(doc, arms));
        reaction::comparison_section(doc, comparison);
        calibration::section(doc, comparison);
    }

    fn ready_workers(&self, trial: &TrialReport, at: TrialTime) -> Option<f64> {
        layers::sample_at(trial, at).map(|sample| f64::from(sample.ready.iter().sum::<u32>()))
    }

    fn complete_trial(
        &self,
        trial: &mut TrialReport,
        reader: &TrialReader,
        check: &Extra,
    ) -> tally_history::Result<()> {
        if let Some(counts) = &mut trial.correctness {
            correctness::store_audit(counts, check);
        }
        if reader.http_functions()?.is_some() {
            trial.extra.set(HAS_HTTP_LOAD, &true);
        }
        let autoscalers = live_hpa::compare_with_model(&reader.autoscalers()?.0);
        if !autoscalers.is_empty() {
            trial.extra.set("autoscalers", &autoscalers);
        }
        // Only a simulated trial has this file.
        if let Ok(SimulationFacts { error: Some(error) }) = reader.simulation::<SimulationFacts>() {
            trial.extra.set("simulation_error", &error);
        }
        self.attach(trial, reader)
    }

    fn attach(&self, trial: &mut TrialReport, reader: &TrialReader) -> tally_history::Result<()> {
        trial.attachment = Attachment::new(reader.events()?.0);
        Ok(())
    }

    fn complete_comparison(&self, comparison: &mut Comparison, trials: &[ArmTrials<'_>]) {
        arms::label_scalers(comparison, trials);
        for (result, arm) in comparison.arms.iter_mut().zip(trials) {
            result.extra.set("reaction", &reaction::Reaction::of(arm));
        }
        let calibrations = calibration::calibrations(trials);
        if !calibrations.is_empty() {
            comparison.extra.set("calibrations", &calibrations);
        }
    }

    fn default_label(&self, run: &ComparedRun) -> Option<String> {
        let settings = StoredSettings::decode(&run.settings);
        if settings.is_service {
            None
        } else {
            Some(settings.scaler)
        }
    }

    fn normalize_settings(&self, settings: &mut Value, arm: Option<&Arm>) {
        if let Some(scaler) = settings.pointer_mut("/platform/scaler") {
            *scaler = arms::scaler_setting(scaler, arm).into();
        }
        // This list follows from `pools`, and would fill a row for each function.
        if let Some(Value::Object(platform)) = settings.get_mut("platform") {
            platform.remove("function_layers");
        }
        arms::add_tolerated_faults(settings);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_layers_of_functions_are_not_compared_as_settings() {
        let mut settings = json!({ "platform": { "pools": "per-function", "function_layers": ["a", "b"] } });
        Platform.normalize_settings(&mut settings, None);
        assert_eq!(settings, json!({ "platform": { "pools": "per-function" } }));
    }
}
