//! The autoscaler: decides how many worker sets each layer should have.
//!
//! The autoscaler reads the depth of the layers on every tick, and as soon as the scheduler reports enqueued tasks.
//! The decision is written to `scale/<layer>`, which the fleet carries out. A restarted autoscaler
//! continues with the number it finds there.

mod layer;
mod starts;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use tally_consensus::mutant::{self, Mutant};
use tally_model::{
    Change, Deadline, Instant, Layer, Machine, Observation, Operation, PlatformConfig, Put, QueueName,
    Scaler, SetId, SetRecord, SetState,
};
use tally_scaling::{ExternalScaler, NoExternalScaler, PolicySet, ProgramPolicy, Rules, SignalError};

use crate::fleet::{SCALE_PREFIX, SETS_PREFIX, ScaleTarget, scale_key};
use crate::load::{LOAD_KEY, LOAD_PREFIX, LoadReport};
use crate::port::{PortCommand, PortError, PortEvent, Token};
use layer::LayerScaler;

/// The shortest time between two depth queries of one layer.
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The events that an [`Autoscaler`] handles.
#[derive(Clone, Debug, PartialEq)]
pub enum Event {
    /// Responses to its queries and writes, and changes of `sets/` and `scale/`.
    Port(PortEvent),
    /// The scheduler enqueued `count` tasks.
    Enqueued {
        /// On which layer.
        layer: Layer,
        /// The number of tasks.
        count: u64,
    },
    /// Whether the layer of calls has to keep a set, because a new one would first compile for long.
    KeepCallSet(bool),
}

/// The commands that an [`Autoscaler`] issues.
#[derive(Clone, Debug, PartialEq)]
pub enum Command {
    /// Depth queries, writes of `scale/`, watches.
    Port(PortCommand),
    /// Record an observation.
    Observe(Observation),
}

/// Makes the external scaler of each layer.
#[derive(Clone)]
pub struct ExternalScalers(Arc<dyn Fn(Layer) -> Box<dyn ExternalScaler> + Send + Sync>);

impl ExternalScalers {
    /// From a function that starts the program for one layer.
    pub fn new(make: impl Fn(Layer) -> Box<dyn ExternalScaler> + Send + Sync + 'static) -> Self {
        Self(Arc::new(make))
    }

    /// The external scaler of one layer.
    pub fn of(&self, layer: Layer) -> Box<dyn ExternalScaler> {
        (self.0)(layer)
    }
}

impl Default for ExternalScalers {
    /// For a platform without a scaling program.
    fn default() -> Self {
        Self::new(|_| Box::new(NoExternalScaler))
    }
}

impl fmt::Debug for ExternalScalers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ExternalScalers")
    }
}

/// The state machine. It first wakes at once to open its watches, and decides once it has read what exists.
#[derive(Debug)]
pub struct Autoscaler {
    rules: Rules,
    tick_interval: Duration,
    /// The layer that takes the calls of deployed functions.
    call_layer: Layer,
    has_opened_watches: bool,
    next_tick: Instant,
    /// The layers that are being scaled.
    active_scalers: Vec<LayerScaler>,
    /// The layers that have had no task yet, and about which nothing is decided or recorded.
    dormant_scalers: Vec<LayerScaler>,
    /// The state of each set; none until the store has been read.
    set_states: Option<BTreeMap<SetId, SetState>>,
    last_load_report: Option<LoadReport>,
    /// The decisions of an earlier process, once they have been read.
    inherited_targets: Option<BTreeMap<Layer, u32>>,
    /// True once both the sets and the inherited targets have been read.
    is_deciding: bool,
    last_token: Token,
}

impl Autoscaler {
    /// With the policy, bounds and timeouts of `config`. Its shadow policies see every signal too; their decisions are only
    /// recorded.
    pub fn new(config: &PlatformConfig) -> Self {
        Self::with_external_scalers(config, &config.scaling.shadows, &ExternalScalers::default())
    }

    /// As `new`, with these shadow policies. `external_scalers` starts the user's program if that is the policy.
    pub fn with_external_scalers(
        config: &PlatformConfig,
        shadows: &[Scaler],
        external_scalers: &ExternalScalers,
    ) -> Self {
        let mut config = config.clone();
        if mutant::is(Mutant::NoCap) {
            config.bounds.max = 64;
        }

        let mut active_scalers = Vec::new();
        let mut dormant_scalers = Vec::new();
        for layer in config.layers() {
            let layer_config = config.for_layer(layer);
            if config.on_demand_layers().contains(&layer) {
                dormant_scalers.push(new_scaler(&layer_config, layer, &[], external_scalers));
            } else {
                active_scalers.push(new_scaler(&layer_config, layer, shadows, external_scalers));
            }
        }

        Self {
            rules: config.scaling_rules(),
            tick_interval: config.timing.scale_tick.max(Duration::from_millis(1)),
            call_layer: config.layer_of(Operation::Call),
            has_opened_watches: false,
            next_tick: Instant::ZERO,
            active_scalers,
            dormant_scalers,
            set_states: None,
            last_load_report: None,
            inherited_targets: None,
            is_deciding: false,
            last_token: 0,
        }
    }

    fn open_watches_once(&mut self, out: &mut Vec<Command>) {
        if !self.has_opened_watches {
            self.has_opened_watches = true;
            for prefix in [SCALE_PREFIX, SETS_PREFIX, LOAD_PREFIX] {
                out.push(Command::Port(PortCommand::Watch {
                    prefix: prefix.to_owned(),
                }));
            }
        }
    }

    /// Begins to decide once sets and earlier decisions have been read.
    fn begin_deciding(&mut self, now: Instant, out: &mut Vec<Command>) {
        let Some(inherited_targets) = self.inherited_targets.clone() else {
            return;
        };
        if self.set_states.is_none() || self.is_deciding {
            return;
        }

        for &layer in inherited_targets.keys() {
            self.activate(layer, now, out);
        }

        self.is_deciding = true;
        self.next_tick = now + self.tick_interval;
        for scaler in &mut self.active_scalers {
            scaler.begin(now, inherited_targets.get(&scaler.layer()).copied(), out);
            scaler.poll_depth(now, out);
        }
        self.write_decisions(out);
    }

    fn scaler_mut(&mut self, layer: Layer) -> Option<&mut LayerScaler> {
        self.active_scalers
            .iter_mut()
            .find(|scaler| scaler.layer() == layer)
    }

    /// Begins to scale a layer, if it is dormant.
    fn activate(&mut self, layer: Layer, now: Instant, out: &mut Vec<Command>) {
        let Some(position) = self
            .dormant_scalers
            .iter()
            .position(|scaler| scaler.layer() == layer)
        else {
            return;
        };
        let mut scaler = self.dormant_scalers.remove(position);
        if self.is_deciding {
            scaler.begin(now, None, out);
        }
        self.active_scalers.push(scaler);
    }

    fn write_decisions(&mut self, out: &mut Vec<Command>) {
        for scaler in &mut self.active_scalers {
            scaler.write_decision(&mut self.last_token, out);
        }
    }

    /// Tells each layer how many sets are ready or starting, and how long each newly ready set took to start.
    fn on_sets_changed(&mut self, changes: Vec<Change>) {
        let sets = self.set_states.get_or_insert_default();
        for change in changes {
            let name = change.key.strip_prefix(SETS_PREFIX);
            let Some(id) = name.and_then(|name| name.parse::<SetId>().ok()) else {
                continue;
            };
            let record = change
                .value
                .and_then(|stored| serde_json::from_str::<SetRecord>(&stored.value).ok());
            let Some(record) = record else {
                sets.remove(&id);
                continue;
            };

            let previous_state = sets.insert(id, record.state);
            let was_new_or_starting = matches!(previous_state, None | Some(SetState::Starting));
            if was_new_or_starting
                && let Some(ready_at) = record.ready
                && let Some(scaler) = self
                    .active_scalers
                    .iter_mut()
                    .find(|scaler| scaler.layer() == id.layer)
            {
                scaler.record_startup(ready_at.since(record.created));
            }
        }

        for scaler in self.active_scalers.iter_mut().chain(&mut self.dormant_scalers) {
            let states = || sets.iter().filter(|(id, _)| id.layer == scaler.layer());
            let ready = states().filter(|(_, state)| **state == SetState::Ready).count();
            // Like a starting set, a fenced one takes no tasks now but is expected to soon.
            let starting = states()
                .filter(|(_, state)| matches!(state, SetState::Starting | SetState::Fenced))
                .count();
            scaler.set_capacity(ready as u32, starting as u32);
        }
    }

    /// Passes each layer its load since the last report. The first report only serves as the baseline.
    fn on_load_changed(&mut self, changes: Vec<Change>) {
        let Some(stored) = changes
            .into_iter()
            .filter(|change| change.key == LOAD_KEY)
            .find_map(|change| change.value)
        else {
            return;
        };

        let intervals = match serde_json::from_str::<LoadReport>(&stored.value) {
            Ok(report) => {
                let Some(earlier) = self.last_load_report.replace(report.clone()) else {
                    return;
                };
                let layers: Vec<Layer> = self.active_scalers.iter().map(LayerScaler::layer).collect();
                report.intervals_since(&earlier, &layers)
            }
            Err(error) => Err(SignalError::Unreadable(error.to_string())),
        };

        for scaler in &mut self.active_scalers {
            scaler.on_load_report(&intervals);
        }
    }

    fn inherit_targets(&mut self, changes: &[Change]) {
        // Only decisions of an earlier process count here; nobody else writes these keys.
        if self.inherited_targets.is_some() {
            return;
        }
        let target = |change: &Change| {
            let layer = Layer::from_name(change.key.strip_prefix(SCALE_PREFIX)?)?;
            let target: ScaleTarget = serde_json::from_str(&change.value.as_ref()?.value).ok()?;
            Some((layer, target.wanted))
        };
        self.inherited_targets = Some(changes.iter().filter_map(target).collect());
    }

    /// Activates each dormant layer that has had tasks according to the load report, in case its `Enqueued` event was lost.
    fn activate_reported(&mut self, now: Instant, out: &mut Vec<Command>) {
        let Some(report) = &self.last_load_report else {
            return;
        };
        let dormant = self.dormant_scalers.iter().map(LayerScaler::layer);
        let layers_with_tasks: Vec<Layer> = dormant
            .filter(|layer| report.layers[*layer].arrivals > 0)
            .collect();
        for layer in layers_with_tasks {
            self.activate(layer, now, out);
        }
    }

    fn on_port_event(&mut self, now: Instant, event: PortEvent, out: &mut Vec<Command>) {
        match event {
            PortEvent::Depth(QueueName::Layer(layer), result) if self.is_deciding => {
                if let Some(scaler) = self.scaler_mut(layer) {
                    scaler.on_depth(now, result.ok(), out);
                }
                self.write_decisions(out);
            }
            PortEvent::Changed(prefix, changes) if prefix == SCALE_PREFIX => {
                self.inherit_targets(&changes);
                self.begin_deciding(now, out);
            }
            PortEvent::Changed(prefix, changes) if prefix == SETS_PREFIX => {
                self.on_sets_changed(changes);
                self.begin_deciding(now, out);
            }
            PortEvent::Changed(prefix, changes) if prefix == LOAD_PREFIX => {
                self.on_load_changed(changes);
                self.activate_reported(now, out);
            }
            PortEvent::PutDone(token, result) => self.put_done(token, &result, out),
            _ => {}
        }
    }

    fn put_done(&mut self, token: Token, result: &Result<Put, PortError>, out: &mut Vec<Command>) {
        let written = matches!(result, Ok(Put::Written(_)));
        for scaler in &mut self.active_scalers {
            scaler.on_put_done(token, written);
        }
        // A failed write is repeated at the next tick; a newer decision is written at once.
        if written {
            self.write_decisions(out);
        }
    }
}

/// A layer with its policies; `config` is that of the layer.
fn new_scaler(
    config: &PlatformConfig,
    layer: Layer,
    shadows: &[Scaler],
    external_scalers: &ExternalScalers,
) -> LayerScaler {
    let rules = config.scaling_rules();
    let forecast = config.load_forecast(layer);
    let policies = if config.scaler == Scaler::Program {
        let program = ProgramPolicy::new(rules, &layer.to_string(), external_scalers.of(layer));
        PolicySet::with_active(Box::new(program), shadows, rules, &forecast)
    } else {
        PolicySet::new(config.scaler, shadows, rules, &forecast)
    };
    LayerScaler::new(layer, policies, rules)
}

impl Machine for Autoscaler {
    type Event = Event;
    type Command = Command;

    fn handle(&mut self, now: Instant, event: Event, out: &mut Vec<Command>) {
        self.open_watches_once(out);
        match event {
            Event::Enqueued { layer, count } => {
                self.activate(layer, now, out);
                let is_deciding = self.is_deciding;
                let Some(scaler) = self.scaler_mut(layer) else {
                    return;
                };
                scaler.on_enqueued(now, count);
                if is_deciding {
                    scaler.poll_if_due(now, out);
                }
            }
            Event::KeepCallSet(keeps_set) => {
                if keeps_set {
                    self.activate(self.call_layer, now, out);
                }
                let is_deciding = self.is_deciding;
                if let Some(scaler) = self.scaler_mut(self.call_layer) {
                    scaler.keeps_set = keeps_set;
                    if is_deciding {
                        scaler.poll_depth(now, out);
                    }
                }
            }
            Event::Port(event) => self.on_port_event(now, event, out),
        }
    }

    fn wake(&mut self, now: Instant, out: &mut Vec<Command>) {
        self.open_watches_once(out);
        if !self.is_deciding {
            return;
        }
        let is_tick_due = now >= self.next_tick;
        if is_tick_due {
            self.next_tick = now + self.tick_interval;
        }
        for scaler in &mut self.active_scalers {
            if is_tick_due {
                scaler.time_out_poll(now, self.rules.stale_after, out);
                scaler.tick(now, out);
            }
            scaler.poll_if_due(now, out);
        }
        if is_tick_due {
            self.write_decisions(out);
        }
    }

    fn deadline(&self) -> Option<Deadline> {
        if !self.has_opened_watches {
            return Some(Deadline {
                at: Instant::ZERO,
                reason: "start",
            });
        }
        if !self.is_deciding {
            return None;
        }

        let tick = Some(Deadline {
            at: self.next_tick,
            reason: "scale tick",
        });
        let early_polls = self
            .active_scalers
            .iter()
            .filter_map(LayerScaler::next_early_poll);
        early_polls
            .map(|at| Deadline {
                at,
                reason: "enqueued",
            })
            .fold(tick, |earliest, poll| Deadline::earlier(earliest, Some(poll)))
    }
}
