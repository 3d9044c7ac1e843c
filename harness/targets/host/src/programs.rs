//! A service made of programs that Tally starts for each trial.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, OnceLock, PoisonError};

use tally_base::Cause;
use tally_config::Service;
use tally_core::{Capabilities, Context as _, FaultSpec};
use tally_history::{DataAccess, Doubt, FaultRecord, Sample, remove_data};
use tally_load::{address, scope, startup_fault};
use tally_programs::{GuardedAccess, NotReady, Restarts, State};
use tally_trial::{Crash, Deployment, Load, Memory, Target, Trial, TrialError};

use crate::cluster::Cluster;
use crate::local::{LocalService, stayed_down};
use crate::threads::ThreadTimes;
use crate::{disks, other_server, switched};

/// A service that Tally starts from its commands.
#[derive(Clone, Copy, Debug)]
pub struct ProgramsTarget<'a>(pub &'a Service);

impl Target for ProgramsTarget<'_> {
    fn start<'a>(&'a self, trial: &'a Trial<'a>) -> Result<Box<dyn Deployment + 'a>, TrialError> {
        if startup_fault(trial.experiment).is_some() {
            // A power loss is planned during start-up. First start once without faults, so that a service that cannot
            // start at all is not blamed on the fault.
            let mut fault_free = self.deploy(trial, &[])?;
            fault_free
                .cluster
                .start(&fault_free.service.client, &fault_free.service.routes)?;
            fault_free.stop().map_err(TrialError::setup)?;
            remove_data(&trial.run.data_directory(trial.number))?;
            trial.step("the service starts without a power loss; starting it afresh");
        }
        Ok(self.deploy(trial, &trial.plan.faults)?)
    }
}

impl ProgramsTarget<'_> {
    fn deploy<'a>(
        &'a self,
        trial: &'a Trial<'a>,
        faults: &[FaultSpec],
    ) -> Result<Box<RunningPrograms<'a>>, TrialError> {
        let service = self.0;
        let data = trial.run.data_directory(trial.number);
        let access = GuardedAccess::new(DataAccess::open(&data)?)
            .map_err(|error| TrialError::Setup(format!("cannot start a supervisor: {error}")))?;
        disks::require_fuse(trial.experiment)?;
        let scope = scope::of_trial(service)?;
        let (addresses, url) = match &service.url {
            Some(url) => (address::addresses(service, url)?, url.clone()),
            None => {
                scope::own_url(service, &scope).map(|url| (address::loopback_addresses(url.port), url))?
            }
        };
        require_free_ports(service)?;
        let other_server = other_server::find(service, &addresses)?;
        // Listed before Tally opens ports of its own.
        let host_ports = tally_programs::loopback_listeners();
        let local = LocalService::new(trial, service, url, addresses, scope)?;
        Ok(Box::new(RunningPrograms {
            cluster: Cluster::new(&local.client, &local.routes, &data, faults)?,
            other_server,
            may_be_bypassed: AtomicBool::new(false),
            host_ports,
            start_failure: None,
            drops_before_load: 0,
            has_stopped_victims: AtomicBool::new(false),
            restarts_at_recovery: OnceLock::new(),
            thread_times: Mutex::default(),
            service: local,
            _data_access: access,
        }))
    }
}

struct RunningPrograms<'a> {
    cluster: Cluster,
    service: LocalService<'a>,
    /// The address of the URL, if a server listened there before any program was started.
    other_server: Option<SocketAddr>,
    /// Whether the load has gone to that server, and no fault has shown that it reached the programs.
    may_be_bypassed: AtomicBool,
    /// The ports of the servers that ran on this host before the trial.
    host_ports: BTreeSet<u16>,
    /// Why the service did not come up after a power loss during its start.
    start_failure: Option<String>,
    /// Packets that the switch dropped before the load began. They affect no timing.
    drops_before_load: u64,
    /// Whether programs were stopped to locate their data, when none had crashed. Others may have exited over that.
    has_stopped_victims: AtomicBool,
    /// What the restart policies had done when the service had come back after the load.
    restarts_at_recovery: OnceLock<Vec<Restarts>>,
    thread_times: Mutex<ThreadTimes>,
    /// Keeps the data directory accessible to the programs until this is dropped.
    _data_access: GuardedAccess,
}

impl RunningPrograms<'_> {
    /// Holds the load back while the server at the URL may still turn out to occupy the program's own port.
    fn rule_out_port_conflict(&self) -> Result<(), TrialError> {
        let Some(address) = self.other_server else {
            return Ok(());
        };
        let client = &self.service.client;
        let conflict = format!("another program already listens on {address}");
        client
            .trial
            .status(&format!("{conflict}; waiting for the started one to open a port"));
        self.cluster.await_own_ports(client).map_err(|error| match error {
            TrialError::Setup(why) => TrialError::Setup(format!("{conflict}, and {why}")),
            other => other,
        })
    }

    /// Ends the programs that are meant to take the load, to see whether the other server at the URL needs them.
    fn bypassing_server(&self) -> Option<Doubt> {
        let client = &self.service.client;
        // A crash is the program's failure, wherever the load went.
        let is_open = self.may_be_bypassed.load(Ordering::Relaxed)
            && !client.trial.is_cancelled()
            && self.cluster.programs.crashed().is_empty();
        let address = self.other_server.filter(|_| is_open)?;
        other_server::doubt(
            address,
            || client.probe.is_served(),
            || self.cluster.end_targets(),
        )
    }

    /// The programs that have failed at least `times` under their restart policy since the service came back after the load.
    fn failing_programs(&self, times: u32) -> impl Iterator<Item = Restarts> {
        let earlier = self.restarts_at_recovery.get().map_or(&[][..], Vec::as_slice);
        self.cluster.programs.restarts().into_iter().filter(move |now| {
            let then = earlier.iter().find(|then| then.program == now.program);
            now.failures >= then.map_or(0, |then| then.failures) + times
        })
    }

    fn cut_off_servers(&self) -> Option<Doubt> {
        switched::cut_off_servers(self.service.routes.network.as_ref()?, &self.host_ports)
    }

    fn until_ready(&self) -> Result<(), NotReady> {
        let client = &self.service.client;
        let is_ready = |state: &State| self.cluster.check_ready(state, client, &self.service.routes);
        let should_give_up = || client.trial.is_cancelled() || client.check_driver().is_err();
        self.cluster
            .programs
            .until_ready(client.service.ready_timeout, &is_ready, &should_give_up)
    }
}

impl Deployment for RunningPrograms<'_> {
    fn wait_until_ready(&mut self) -> Result<(), TrialError> {
        match self.cluster.start(&self.service.client, &self.service.routes) {
            // The trial goes on, so that its report shows the fault and the damaged files.
            Err(TrialError::Setup(why))
                if self.cluster.programs.has_lost_power() && !self.service.client.trial.is_cancelled() =>
            {
                self.start_failure = Some(why);
                Ok(())
            }
            Err(TrialError::Setup(why)) => Err(TrialError::Setup(match self.cut_off_servers() {
                Some(doubt) => format!("{} ({}), and {why}", doubt.cause, doubt.remedy),
                None => why,
            })),
            started => {
                let started = started.and_then(|()| self.rule_out_port_conflict());
                self.drops_before_load = self.service.routes.overflows();
                started.and_then(|()| self.service.client.on_ready())
            }
        }
    }

    fn endpoints(&self) -> Vec<SocketAddr> {
        self.service.client.endpoints()
    }

    fn load(&self) -> Result<Box<dyn Load + '_>, TrialError> {
        self.service.client.load()
    }

    /// A server in production has been up for a while, so what it wrote at its first start has reached the disk. Only a
    /// trial that strikes that start is about a young server.
    fn settle(&self) -> Result<(), TrialError> {
        if startup_fault(self.service.client.trial.experiment).is_some() {
            return Ok(());
        }
        let written = self.cluster.programs.write_back();
        written.map_err(|error| TrialError::Environment(format!("cannot write back {error}")))
    }

    fn on_start(&self) -> Result<(), TrialError> {
        self.cluster.programs.load_begins();
        self.cluster.observe(self.service.client.trial)
    }

    fn is_descendant(&self) -> bool {
        true
    }

    fn capabilities(&self) -> Capabilities<'_> {
        self.service.capabilities(Some(&self.cluster))
    }

    fn sample(&self, mut sample: Sample, peaks: &mut Memory) -> Option<Sample> {
        let states = self.cluster.programs.states();
        sample.set_primary_rss(states.iter().map(|state| state.resident_bytes).max().unwrap_or(0));
        peaks.observe(Sample::LARGEST_PROGRAM_LABEL, sample.primary_rss());
        let processes = states.iter().map(|state| &state.processes[..]);
        let threads = (self.thread_times.lock().unwrap_or_else(PoisonError::into_inner)).sample(processes);
        for (state, threads) in states.into_iter().zip(threads) {
            let usage = tally_history::UsageSample {
                at: sample.at,
                program: state.label,
                rss: state.resident_bytes,
                cpu: state.cpu.as_nanos() as u64,
                threads,
                limits: tally_history::ContainerLimits::default(),
            };
            self.service.client.trial.write(|writer| writer.usage(&usage));
        }
        Some(sample)
    }

    fn review_faults(&self, faults: &mut [FaultRecord]) {
        if let Some(address) = self.other_server {
            let is_noticed = other_server::review_faults(address, faults);
            self.may_be_bypassed.store(!is_noticed, Ordering::Relaxed);
        }
    }

    fn check_recovery(&self, faults: &[FaultRecord]) -> Option<Crash> {
        if let Some(why) = self.start_failure.as_ref()
            && self.cluster.programs.crashed().is_empty()
        {
            let name = startup_fault(self.service.client.trial.experiment)?;
            return Some(stayed_down(
                "the service",
                faults.iter().find(|fault| fault.name == name)?,
                why,
            ));
        }
        let timeout = self.service.client.service.ready_timeout;
        let wait = || match self.until_ready() {
            Err(NotReady::Silent {
                program, reason, log, ..
            }) => Some((format!("`{program}`"), reason, Some(log))),
            // A program that exited is reported by `crashes`.
            _ => None,
        };
        let stayed_down = self.service.check_recovery(faults, timeout, wait);
        self.restarts_at_recovery
            .get_or_init(|| self.cluster.programs.restarts());
        stayed_down
    }

    fn locate_data(&self, faults: &[FaultRecord], load: &dyn Load) -> Result<(), TrialError> {
        let LocalService { client, routes, .. } = &self.service;
        let victims = self.cluster.power_loss_victims(faults);
        // A trial that cannot pass needs no control.
        if victims.is_empty()
            || client.trial.is_cancelled()
            || !self.crashes(faults).is_empty()
            || !load.leave_data()?
        {
            return Ok(());
        }
        self.has_stopped_victims.store(true, Ordering::Relaxed);
        self.cluster.locate_data(&victims, load, client, routes)
    }

    fn dead_nodes(&self) -> Vec<String> {
        let crashed = self
            .cluster
            .programs
            .crashed()
            .into_iter()
            .map(|crash| crash.program);
        crashed
            .chain(self.failing_programs(1).map(|failing| failing.program))
            .collect()
    }

    fn restarts(&self) -> Vec<String> {
        self.cluster
            .programs
            .restarts()
            .iter()
            .map(ToString::to_string)
            .collect()
    }

    fn crashes(&self, faults: &[FaultRecord]) -> Vec<Crash> {
        if self.has_stopped_victims.load(Ordering::Relaxed) {
            return Vec::new();
        }
        let crashes = self.cluster.programs.crashed().into_iter().map(|crash| {
            let is_cause = |fault: &&FaultRecord| {
                let is_victim = fault.targets().any(|victim| victim == crash.program);
                // A slowdown takes no program down, so there is nothing to come back from.
                let is_slowdown = fault.recorded_kind().is_slowdown();
                is_victim && !is_slowdown && fault.effective.is_some() && fault.healed.is_none()
            };
            match crate::local::most_disruptive(faults.iter().filter(is_cause)) {
                Some(fault) => Crash {
                    has_exited: true,
                    ..stayed_down(&format!("`{}`", crash.program), fault, &crash.to_string())
                },
                None => Crash {
                    text: crash.to_string(),
                    has_exited: true,
                    stayed_down: None,
                },
            }
        });
        let exits = self.cluster.programs.driver_exits().into_iter();
        // A driver may exit when its disk fails, so `warnings` reports those exits instead.
        let exits = exits.filter(|exits| !exits.on_faulty_disk).map(|exits| Crash {
            text: exits.to_string(),
            has_exited: true,
            stayed_down: None,
        });
        // One more failure may be a late effect of the last fault.
        let loops = self.failing_programs(2).map(|failing| Crash {
            text: format!(
                "`{}` keeps exiting after the load: {}",
                failing.program, failing.last_exit
            ),
            has_exited: true,
            stayed_down: None,
        });
        crashes.chain(exits).chain(loops).collect()
    }

    fn dropped_packets(&self) -> u64 {
        self.service
            .routes
            .overflows()
            .saturating_sub(self.drops_before_load)
    }

    fn warnings(&self) -> Vec<(String, String)> {
        let exits = self.cluster.programs.driver_exits().into_iter();
        let remedy = "exiting is a correct reaction to a failing disk, so it was started again";
        let mut warnings: Vec<_> = exits
            .filter(|exits| exits.on_faulty_disk)
            .map(|exits| exits.to_string())
            .chain(self.cluster.programs.excused_exits())
            .map(|exit| (exit, remedy.to_owned()))
            .collect();
        warnings.extend(switched::warning(self.dropped_packets()));
        warnings
    }

    /// Stops the programs. Their data stays until the verdict is known.
    fn stop(self: Box<Self>) -> Result<(), Cause> {
        let LocalService { client, routes, .. } = &self.service;
        let doubt = (self.cut_off_servers())
            .or_else(|| self.bypassing_server())
            .or_else(|| {
                let shares_server = |one: &str, other: &str| routes.have_reached_same_server(one, other);
                let faults = &client.trial.plan.faults;
                switched::unformed_cluster(&client.service, faults, routes.network.as_ref()?, &shares_server)
            });
        let stopped = self.cluster.stop();
        // Recorded last, so that no supervisor replaces it.
        self.service.record_interference(doubt)?;
        stopped
    }
}

/// Refuses to start a program on a port where another one listens, which would get the load.
fn require_free_ports(service: &Service) -> Result<(), TrialError> {
    for node in service.programs.iter().filter(|node| !node.shares_ports()) {
        for port in node.ports.iter().filter_map(|port| port.fixed) {
            if std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, port))
                .is_err_and(|error| error.kind() == std::io::ErrorKind::AddrInUse)
            {
                return Err(TrialError::Setup(format!(
                    "port {port} of `{}` is in use: stop that server, or list it in `dependencies` of [target] instead of starting one",
                    node.name
                )));
            }
        }
    }
    Ok(())
}
