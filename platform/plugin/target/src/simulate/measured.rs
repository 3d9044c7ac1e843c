//! Repeats a local trial in virtual time, for a calibration.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tally_config::Plan;
use tally_history::{Quantiles, histogram_of};
use tally_model::{Layer, PlatformConfig, Suite};
use tally_simulated::Costs;

use super::fault::{Fault, HeldProcesses};
use super::record::TrialStart;
use super::start::{StartError, start_platform, world_options};
use super::timeline::timeline;

/// One local trial.
#[derive(Debug)]
pub struct Measured {
    /// The name of its experiment.
    pub experiment: String,
    /// What was sent, and when.
    pub plan: Arc<Plan>,
    /// The platform under test.
    pub platform: PlatformConfig,
    /// The layers to which the loads may send tasks.
    pub loaded_layers: BTreeSet<Layer>,
    /// That of the measure phase.
    pub latency: Quantiles,
}

impl Measured {
    /// The latency of the same trial in virtual time. A request without an answer waits until the end.
    ///
    /// # Errors
    /// See [`StartError`].
    pub fn simulate(&self, costs: Costs) -> Result<Quantiles, StartError> {
        let plan = &self.plan;
        // Simulated signatures are quicker to compute, and cost the same virtual time as real ones.
        let platform = PlatformConfig {
            suite: Suite::Simulation,
            ..self.platform.clone()
        };
        let mut world = start_platform(world_options(plan, &platform, &[], costs))?;
        let start = TrialStart(world.now());
        world.submit_timeline(timeline(plan, "fit"));
        let mut faults: Vec<Fault> = plan
            .faults
            .iter()
            .map(|spec| Fault::new(spec.clone(), &platform, &self.loaded_layers))
            .collect();
        let mut holds = HeldProcesses::default();
        while start.nanos_until(world.now()) < plan.end()
            && (world.has_more_requests() || world.open_requests() > 0)
        {
            Fault::advance_all(&mut faults, &mut holds, &mut world, start);
            world.advance(Duration::from_millis(5));
        }
        world.abandon_open_requests();
        let measure_phase = plan.measure_start()..plan.measure_end();
        let end = world.now();
        let requests = world
            .take_finished()
            .into_iter()
            .filter(|request| request.accepted && measure_phase.contains(&start.nanos_until(request.due_at)));
        Ok(Quantiles::of(&histogram_of(requests.map(|request| {
            tally_base::nanos(request.answered_at.unwrap_or(end).since(request.due_at))
        }))))
    }
}
