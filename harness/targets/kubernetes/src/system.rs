//! A workload on a cluster as a system under test: found and prepared, loaded like any service, and restored.

use std::sync::Arc;

use tally_agents::Agents;
use tally_config::Service;
use tally_trial::{Ended, Stage, System, Trial};

use crate::Deployed;

/// A workload that runs on a cluster, and the load agents, if any.
#[derive(Clone, Copy, Debug)]
pub struct Workload<'a>(pub &'a Service, pub Option<Agents>);

impl System for Workload<'_> {
    fn play(&self, trial: &Trial<'_>, stage: &dyn Stage) -> Ended {
        let faults = &trial.experiment.faults;
        let (deployed, told) =
            match Deployed::find(self.0, faults, self.1.is_some_and(|agents| agents.in_cluster)) {
                Ok(found) => found,
                Err(problem) => return problem.into(),
            };
        for line in &told {
            stage.step(line);
        }
        let prepared = deployed.prepare(&|| stage.is_ended(), &mut |line| stage.step(line));
        let service = match prepared.and_then(|()| deployed.reached(self.0)) {
            Ok(service) => service,
            Err(problem) => {
                return Ended {
                    played: Err(problem),
                    left: deployed.finish(),
                };
            }
        };
        let deployed = Arc::new(deployed);
        let ended = tally_service::play(&service, Some(Arc::clone(&deployed) as _), self.1, trial, stage);
        Ended {
            left: ended.left.and(deployed.finish()),
            ..ended
        }
    }
}
