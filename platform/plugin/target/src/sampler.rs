//! Samples the platform several times a second: queues, sets, memory, and every version of every set record.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use tally_core::Context as _;
use tally_history::{SCHEMA_VERSION, Sample, TrialTime};
use tally_model::{Epoch, SetId, SetRecord};
use tally_platform_config::PlatformExperiment;
use tally_platform_history::LayerSample;
use tally_platform_history::PlatformWriter as _;
use tally_platform_history::TrialKeys;
use tally_trial::{Memory, Trial};

use crate::gateway::{Client, Status};
use crate::world::{MemoryUsage, World};

/// Timeout of one request to the gateway.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);
/// The timeout of each attempt to fetch the records for an audit, which cannot do without them.
const AUDIT_TIMEOUT: Duration = Duration::from_secs(10);
const AUDIT_ATTEMPTS: u32 = 3;

/// Samples one platform during one trial.
pub(crate) struct Sampler<'a> {
    trial: &'a Trial<'a>,
    platform_id: String,
    gateway: SocketAddr,
    client: Client,
    read_memory: Box<dyn FnMut() -> Option<MemoryUsage> + Send>,
    /// Identifies each of `records`: its set, its epoch, and its members' public keys, concatenated.
    seen_versions: BTreeSet<(SetId, Epoch, String)>,
    /// Every version of every set record so far, in the order of arrival.
    records: Vec<SetRecord>,
    /// See [`TrialKeys::stale`].
    is_stale: bool,
}

impl<'a> Sampler<'a> {
    pub(crate) fn new(trial: &'a Trial<'a>, world: &dyn World) -> Self {
        Self {
            trial,
            platform_id: world.cluster(),
            gateway: world.http(),
            client: Client::new(world.http(), REQUEST_TIMEOUT),
            read_memory: world.memory(),
            seen_versions: BTreeSet::new(),
            records: Vec::new(),
            is_stale: false,
        }
    }

    /// See [`tally_trial::Deployment::sample`]; none if the gateway does not respond.
    pub(crate) fn sample(&mut self, sample: Sample, peaks: &mut Memory) -> Option<Sample> {
        let mut sample = LayerSample::of(&sample);
        if let Some(sets) = fetch_sets(&mut self.client) {
            self.record_sets(sets);
        }
        let usage = (self.read_memory)();
        if let Some(usage) = usage {
            let [_, _, harness] = sample.rss;
            sample.rss = [usage.control_plane, usage.largest_member, harness];
            peaks.observe("control plane", usage.control_plane_peak);
            peaks.observe("largest worker or replica", usage.member_peak);
        }

        let status = Status::fetch(&mut self.client)?;
        // The requests above take time, so the sample is dated when the status has arrived.
        sample.at = TrialTime(self.trial.start().elapsed());
        sample.pending = status.pending;
        for layer in status.layers {
            // The layers of all functions share one position, so their counts are added up.
            let index = LayerSample::index_of(layer.operation);
            sample.visible[index] += layer.visible;
            sample.in_flight[index] += layer.in_flight;
            sample.ready[index] += layer.ready;
            sample.starting[index] += layer.starting;
        }
        Some(sample.with_cpu_time(usage.and_then(|usage| usage.cpu_time)))
    }

    /// Adds set records, and writes all of them again if one is new.
    ///
    /// Certificates name their epoch, so every version of every record is needed to check them.
    fn record_sets(&mut self, sets: Vec<SetRecord>) {
        let count_before = self.records.len();
        for set in sets {
            let keys: String = set.members().map(|member| member.public_key.as_str()).collect();
            if self.seen_versions.insert((set.id, set.epoch, keys)) {
                self.records.push(set);
            }
        }
        if self.records.len() > count_before {
            let keys = self.keys();
            self.trial.write(|writer| writer.keys(&keys));
        }
    }

    /// The keys of all sets so far, including any that are newer than the last sample.
    pub(crate) fn current_keys(&mut self) -> TrialKeys {
        let sets = if self.trial.is_cancelled() {
            fetch_sets(&mut self.client)
        } else {
            (0..AUDIT_ATTEMPTS).find_map(|_| fetch_sets(&mut Client::new(self.gateway, AUDIT_TIMEOUT)))
        };
        if let Some(sets) = sets {
            self.record_sets(sets);
        } else {
            self.is_stale = true;
            let keys = self.keys();
            self.trial.write(|writer| writer.keys(&keys));
        }
        self.keys()
    }

    fn keys(&self) -> TrialKeys {
        TrialKeys {
            schema_version: SCHEMA_VERSION,
            cluster: self.platform_id.clone(),
            config: self.trial.experiment.platform().clone(),
            sets: self.records.clone(),
            stale: self.is_stale,
        }
    }
}

fn fetch_sets(client: &mut Client) -> Option<Vec<SetRecord>> {
    serde_json::from_slice(&client.get("/v1/sets").ok()?.body).ok()
}
