//! The Docker target: a Compose file that Tally starts, a project that already runs, or a single container.

use tally_config::Service;
use tally_trial::{Deployment, Target, Trial, TrialError};

use crate::container;
use crate::deployment::deploy;
use crate::docker::{Docker, Selection};

/// The containers that `compose` or `container` names.
#[derive(Clone, Copy, Debug)]
pub struct DockerTarget<'a>(pub &'a Service);

impl Target for DockerTarget<'_> {
    fn start<'a>(&'a self, trial: &'a Trial<'a>) -> Result<Box<dyn Deployment + 'a>, TrialError> {
        let mut service = self.0.clone();
        let engine = match (&self.0.compose, &self.0.managed) {
            (Some(compose), _) => crate::compose::start(&mut service, compose, trial)?,
            (None, Some(managed)) => {
                let (id, url) = container::find(managed, service.url.as_ref(), trial)?;
                service.url = Some(url);
                Docker::attach(Selection::Container(id), &[String::new()]).map_err(TrialError::environment)?
            }
            (None, None) => {
                return Err(TrialError::input(
                    "[target] names no container",
                    "add `compose` or `container`",
                ));
            }
        };
        deploy(trial, &service, Box::new(engine))
    }
}
