//! Which layers a platform has, which tasks each of them takes, and the settings that differ between them.

use std::borrow::Cow;
use std::time::Duration;

use tally_scaling::Scaler;

use crate::function::MIN_CALL_TIME_LIMIT;
use crate::{Job, Layer, Operation, PlatformConfig, Pools, Timing};

/// What a member requests of a Kubernetes node, with the manifests of deploy/.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ResourceRequests {
    /// CPU in millicores. It is the pod's weight on a busy node, but it also limits how many pods fit there.
    pub cpu_millis: u32,
    pub memory_mib: u32,
}

impl ResourceRequests {
    /// The requests in the pod template, which are sized for a member with one slot.
    pub const TEMPLATE: Self = Self {
        cpu_millis: 10,
        memory_mib: 16,
    };
    /// On a `kind` cluster, the workers use about this much CPU for each slot that is busy with tasks of 70 ms.
    const MILLICORES_PER_SLOT: u32 = 6;
    /// The millicores of a member in a set with a worker and replicas. A set of five then requests a little more CPU
    /// than the gateway.
    const CONSENSUS_MEMBER_MILLICORES: u32 = 25;
    /// What all members together may request, so that they fit on a two-core node beside the control plane.
    const BUDGET_MILLICORES: u32 = 1_000;
}

impl PlatformConfig {
    /// The layers that get their first sets at the start, and are sized by `scaler` within `bounds`.
    pub fn initial_layers(&self) -> Vec<Layer> {
        match self.pools {
            Pools::PerOperation => Layer::OPERATORS.into(),
            Pools::Shared => vec![Layer::Shared],
            Pools::PerFunction => (0..self.function_layers.len())
                .map_while(Layer::of_function)
                .collect(),
        }
    }

    /// The layers for all other tasks. They have no sets until their first task, and are sized by their work.
    pub const fn on_demand_layers(&self) -> &'static [Layer] {
        match self.pools {
            Pools::PerOperation => &[Layer::Call],
            Pools::Shared => &[],
            Pools::PerFunction => &Layer::PER_OPERATION,
        }
    }

    /// All layers, the initial ones first.
    pub fn layers(&self) -> Vec<Layer> {
        [self.initial_layers().as_slice(), self.on_demand_layers()].concat()
    }

    /// The layer that takes an operation, apart from the calls of functions with a layer of their own.
    pub fn layer_of(&self, operation: Operation) -> Layer {
        match self.pools {
            Pools::PerOperation | Pools::PerFunction => operation.into(),
            Pools::Shared => Layer::Shared,
        }
    }

    /// The layer that takes the calls of a function.
    pub fn layer_of_function(&self, name: &str) -> Layer {
        let number = self
            .function_layers
            .binary_search_by(|other| other.as_str().cmp(name));
        let own_layer = number.ok().and_then(Layer::of_function);
        own_layer.unwrap_or_else(|| self.layer_of(Operation::Call))
    }

    /// The layer that takes a job.
    pub fn layer_of_job(&self, job: &Job) -> Layer {
        // The left operand of a call is its function, as `NAME@VERSION`.
        if job.operation == Operation::Call
            && let Some((name, _version)) = job.left.split_once('@')
        {
            return self.layer_of_function(name);
        }
        self.layer_of(job.operation)
    }

    /// The fewest sets that a layer keeps.
    pub fn min_sets(&self, layer: Layer) -> u32 {
        if self.on_demand_layers().contains(&layer) {
            0
        } else {
            self.bounds.min
        }
    }

    /// The timeouts of one layer. One that runs functions waits four times as long for its members, which do not finish a
    /// long call at the same time.
    pub fn timing_of(&self, layer: Layer) -> Timing {
        let mut timing = self.timing;
        if layer.serves(Operation::Call) {
            timing.quorum_timeout *= 4;
            timing.task_timeout *= 4;
        }
        timing
    }

    /// The CPU time after which a call is stopped: twice `task_timeout`, which is half of what its layer waits for it.
    pub fn call_time_limit(&self) -> Duration {
        self.timing
            .task_timeout
            .saturating_mul(2)
            .max(MIN_CALL_TIME_LIMIT)
    }

    /// The configuration as it applies to one layer.
    pub fn for_layer(&self, layer: Layer) -> Cow<'_, Self> {
        let mut config = Cow::Borrowed(self);
        if self.timing_of(layer) != self.timing {
            config.to_mut().timing = self.timing_of(layer);
        }

        if self.on_demand_layers().contains(&layer) {
            // Such a layer scales from zero with its load, whatever the policy. A fixed number of sets only caps it.
            let config = config.to_mut();
            config.bounds.min = 0;
            if let Scaler::Fixed(sets) = self.scaler {
                config.bounds.max = self.bounds.max.min(sets);
            }
            config.scaler = Scaler::Kalman;
        }
        config
    }

    /// What each member requests. More slots and consensus raise its CPU request, but only so far that the
    /// platform at its largest still fits on a small node.
    pub fn member_resource_requests(&self) -> ResourceRequests {
        let template = ResourceRequests::TEMPLATE;
        let mut wanted_millicores =
            template.cpu_millis + self.slots.saturating_sub(1) * ResourceRequests::MILLICORES_PER_SLOT;
        let runs_consensus = self.replicas_per_set() > 0 && self.protocol.has_worker();
        if runs_consensus {
            wanted_millicores = wanted_millicores.max(ResourceRequests::CONSENSUS_MEMBER_MILLICORES);
        }

        let max_sets_per_layer = match self.scaler {
            Scaler::Fixed(sets) => sets,
            _ => self.bounds.max,
        };
        let max_pods = max_sets_per_layer * self.initial_layers().len() as u32 * self.members_per_set()
            + self.scaling.spares.unwrap_or(0);
        let affordable_millicores = ResourceRequests::BUDGET_MILLICORES / max_pods.max(1);
        ResourceRequests {
            cpu_millis: wanted_millicores
                .min(affordable_millicores)
                .max(template.cpu_millis),
            ..template
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Protocol;

    #[test]
    fn a_function_without_a_layer_of_its_own_is_served_on_demand() {
        let config = PlatformConfig {
            pools: Pools::PerFunction,
            function_layers: vec!["invoice".into(), "resize".into()],
            ..PlatformConfig::default()
        };
        assert_eq!(config.initial_layers(), [Layer::Function(0), Layer::Function(1)]);

        for (name, layer, min, scaler) in [
            ("resize", Layer::Function(1), 1, Scaler::Threshold),
            ("echo", Layer::Call, 0, Scaler::Kalman),
        ] {
            assert_eq!(config.layer_of_function(name), layer);
            let own = config.for_layer(layer);
            assert_eq!((own.bounds.min, own.scaler), (min, scaler), "{name}");
        }
    }

    #[test]
    fn a_task_timeout_raises_the_time_limit_of_calls_and_never_lowers_it() {
        let mut config = PlatformConfig::default();
        assert_eq!(config.call_time_limit().as_secs(), 10);
        for (timeout, limit) in [(1, 10), (60, 120)] {
            config.timing.task_timeout = Duration::from_secs(timeout);
            assert_eq!(config.call_time_limit().as_secs(), limit);
        }
    }

    #[test]
    fn members_request_more_only_while_all_of_them_fit() {
        let (layers, shared) = (PlatformConfig::default(), PlatformConfig::shared_pool());
        for (pools, protocol, scaler, millis) in [
            (&layers, Protocol::Pbft, Scaler::Fixed(1), 25),
            (&layers, Protocol::Pbft, Scaler::Fixed(4), 12),
            (&layers, Protocol::Pbft, Scaler::Threshold, 10),
            (&layers, Protocol::Direct, Scaler::Fixed(1), 10),
            (&layers, Protocol::None, Scaler::Fixed(1), 10),
            (&shared, Protocol::None, Scaler::Kalman, 100),
            (&shared, Protocol::Pbft, Scaler::Kalman, 25),
        ] {
            let config = PlatformConfig {
                protocol,
                scaler,
                ..pools.clone()
            };
            assert_eq!(
                config.member_resource_requests().cpu_millis,
                millis,
                "{protocol} {scaler}"
            );
        }
    }
}
