//! Samples the platform several times a second: queues, sets, memory, and every version of every set record.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::Value;
use tally_history::SCHEMA_VERSION;
use tally_history::Sample;
use tally_model::{Epoch, Layer, SetId, SetRecord};
use tally_platform_config::PlatformExperiment;
use tally_platform_history::LayerSample;
use tally_platform_history::PlatformWriter as _;
use tally_platform_history::TrialKeys;
use tally_trial::{Memory, Trial};

use crate::gateway::Client;
use crate::world::{MemoryUsage, World};

/// Timeout of one request to the gateway.
const TIMEOUT: Duration = Duration::from_secs(1);

/// Samples one platform during one trial.
pub(crate) struct Sampler<'a> {
    trial: &'a Trial<'a>,
    cluster: String,
    client: Client,
    read_memory: Box<dyn FnMut() -> Option<MemoryUsage> + Send>,
    known: BTreeSet<(SetId, Epoch, String)>,
    records: Vec<SetRecord>,
}

impl<'a> Sampler<'a> {
    pub(crate) fn new(trial: &'a Trial<'a>, world: &dyn World) -> Self {
        Self {
            trial,
            cluster: world.cluster(),
            client: Client::new(world.http(), TIMEOUT),
            read_memory: world.memory(),
            known: BTreeSet::new(),
            records: Vec::new(),
        }
    }

    /// See [`tally_trial::Deployment::sample`]; none if the gateway does not respond.
    pub(crate) fn sample(&mut self, sample: Sample, peaks: &mut Memory) -> Option<Sample> {
        let mut sample = LayerSample::of(&sample);
        self.record_sets();
        let usage = (self.read_memory)();
        if let Some(usage) = usage {
            (sample.rss[0], sample.rss[1]) = (usage.control_plane, usage.member);
            peaks.observe("control plane", usage.control_plane_peak);
            peaks.observe("largest worker or replica", usage.member_peak);
        }
        let status: Value = serde_json::from_slice(&self.client.status().ok()?.body).ok()?;
        sample.at = self.trial.start().elapsed();
        sample.pending = status["pending"].as_u64().unwrap_or(0);
        for layer in status["layers"].as_array().into_iter().flatten() {
            let Some(operation) = layer["operation"].as_str().and_then(Layer::from_name) else {
                continue;
            };
            let index = LayerSample::position(operation);
            let number = |key: &str| layer[key].as_u64().unwrap_or(0);
            sample.visible[index] += number("visible");
            sample.in_flight[index] += number("in_flight");
            sample.ready[index] += number("ready") as u32;
            sample.starting[index] += number("starting") as u32;
        }
        Some(sample.with_cpu_time(usage.and_then(|usage| usage.cpu_time)))
    }

    /// Certificates name their epoch, so every version of every record is needed to check them.
    fn record_sets(&mut self) {
        let sets = self.client.get("/v1/sets").ok();
        let Some(sets) = sets.and_then(|r| serde_json::from_slice::<Vec<SetRecord>>(&r.body).ok()) else {
            return;
        };
        let before = self.records.len();
        for set in sets {
            let keys: String = set.members().map(|member| member.public_key.as_str()).collect();
            if self.known.insert((set.id, set.epoch, keys)) {
                self.records.push(set);
            }
        }
        if self.records.len() > before {
            let keys = TrialKeys {
                schema_version: SCHEMA_VERSION,
                cluster: self.cluster.clone(),
                config: self.trial.experiment.platform().clone(),
                sets: self.records.clone(),
            };
            self.trial.write(|writer| writer.keys(&keys));
        }
    }
}
