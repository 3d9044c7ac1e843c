//! A service made of programs that Tally starts for each trial.

use std::net::SocketAddr;

use tally_config::Service;
use tally_core::{Capabilities, Context as _};
use tally_history::{DataAccess, FaultRecord, Sample};
use tally_programs::{NotReady, State};
use tally_trial::{Crash, Deployment, Load, Memory, Target, Trial, TrialError};

use crate::cluster::Cluster;
use crate::local::{LocalService, stayed_down};
use crate::{address, disks, scope};

/// A service that Tally starts from its commands.
#[derive(Clone, Copy, Debug)]
pub struct ProgramsTarget<'a>(pub &'a Service);

impl Target for ProgramsTarget<'_> {
    fn start<'a>(&'a self, trial: &'a Trial<'a>) -> Result<Box<dyn Deployment + 'a>, TrialError> {
        let (service, data) = (self.0, trial.run.data_directory(trial.number));
        let access = DataAccess::open(&data)?;
        disks::must_be_possible(trial.experiment)?;
        let scope = scope::of_trial(service)?;
        let (addresses, url) = match &service.url {
            Some(url) => (address::addresses(service, url)?, url.clone()),
            None => scope::own_url(service, &scope).map(|url| (address::own(url.port), url))?,
        };
        address::must_be_free(service, &addresses)?;
        let local = LocalService::new(trial, service, url, addresses, scope)?;
        Ok(Box::new(RunningPrograms {
            cluster: Cluster::new(&local.client, &local.routes, &data)?,
            service: local,
            _access: access,
        }))
    }
}

struct RunningPrograms<'a> {
    cluster: Cluster,
    service: LocalService<'a>,
    _access: DataAccess,
}

impl RunningPrograms<'_> {
    fn until_ready(&self) -> Result<(), NotReady> {
        let client = &self.service.client;
        let is_ready = |state: &State| self.cluster.is_ready(state, client, &self.service.routes);
        (self.cluster.programs).until_ready(client.service.ready_timeout, &is_ready, &|| {
            client.trial.is_cancelled() || client.check_driver().is_err()
        })
    }
}

impl Deployment for RunningPrograms<'_> {
    fn wait_until_ready(&mut self) -> Result<(), TrialError> {
        self.cluster.start(&self.service.client, &self.service.routes)?;
        self.service.client.on_ready()
    }

    fn endpoints(&self) -> Vec<SocketAddr> {
        self.service.client.endpoints()
    }

    fn load(&self) -> Result<Box<dyn Load + '_>, TrialError> {
        self.service.client.load()
    }

    fn on_start(&self) -> Result<(), TrialError> {
        self.cluster.observe(self.service.client.trial)
    }

    fn capabilities(&self) -> Capabilities<'_> {
        self.service.capabilities(Some(&self.cluster))
    }

    fn sample(&self, mut sample: Sample, peaks: &mut Memory) -> Option<Sample> {
        let states = self.cluster.programs.states();
        sample.rss[0] = states.iter().map(|state| state.resident).max().unwrap_or(0);
        peaks.observe("largest program", sample.rss[0]);
        for state in states {
            let usage = tally_history::UsageSample {
                at: sample.at,
                program: state.label,
                rss: state.resident,
                cpu: state.cpu.as_nanos() as u64,
            };
            self.service.client.trial.write(|writer| writer.usage(&usage));
        }
        Some(sample)
    }

    fn check_recovery(&self, faults: &[FaultRecord]) -> Option<Crash> {
        let timeout = self.service.client.service.ready_timeout;
        let wait = || match self.until_ready() {
            Err(NotReady::Silent {
                program, reason, log, ..
            }) => Some((format!("`{program}`"), reason, Some(log))),
            // A program that exited is reported by `crashes`.
            _ => None,
        };
        self.service.check_recovery(faults, timeout, wait)
    }

    fn crashes(&self, faults: &[FaultRecord]) -> Vec<Crash> {
        let crashes = self.cluster.programs.crashed().into_iter().map(|crash| {
            let is_cause = |fault: &&FaultRecord| {
                let is_victim = fault.target.split(", ").any(|victim| victim == crash.program);
                is_victim && fault.effective.is_some() && fault.healed.is_none()
            };
            match faults.iter().find(is_cause) {
                Some(fault) => stayed_down(&format!("`{}`", crash.program), fault, &crash.to_string()),
                None => Crash {
                    text: crash.to_string(),
                    stayed_down: None,
                },
            }
        });
        crashes.collect()
    }

    /// Their data stays until the verdict is known.
    fn stop(self: Box<Self>) -> Result<(), String> {
        self.cluster.stop()
    }
}
