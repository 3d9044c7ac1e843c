//! What a target lets faults do to it.

use std::any::Any;
use std::sync::Arc;

use crate::fault::{Fault, FaultError};
use crate::injection::Injection;
use crate::primitive::{CommandFault, DiskFault, NetworkFault, PodFault, Primitive, ProcessFault};
use crate::roles::RoleSource;
use crate::selector::Selector;

/// What a kind of fault needs. An experiment may use the kinds whose capability its target has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Capability {
    /// Killing and pausing processes.
    Processes,
    /// Leaving a node dead for the rest of the trial.
    Removal,
    /// Sending a request to one node, or running a command beside it.
    Steps,
    /// Asking processes to shut down.
    Shutdown,
    /// Limiting the memory of processes.
    Memory,
    /// Delaying and holding back traffic.
    Traffic,
    /// Cutting victims off from everybody else.
    Partition,
    /// Breaking TCP connections.
    Connections,
    /// Answering and delaying the HTTP requests that nodes send each other.
    Requests,
    /// Making a disk fail.
    Disk,
    /// Competing for the CPUs of the host that Tally runs on.
    Host,
    /// Running the user's commands.
    Commands,
    /// Deleting Kubernetes pods.
    Pods,
    /// Killing the machines of a Kubernetes cluster.
    Machines,
    /// Evicting and rolling out the pods of a Kubernetes workload.
    Workload,
    /// A capability that a plug-in defines, by name.
    Plugin(&'static str),
}

/// A fault that is ready to run, or why the target cannot inject it.
pub type Built<'a> = Result<Box<dyn Fault + 'a>, FaultError>;

/// Implemented by a target that can inject faults of type `F`.
pub trait Injector<F: ?Sized>: Send + Sync {
    /// Builds the fault; nothing is done to the target yet.
    ///
    /// # Errors
    /// If the target cannot inject it.
    fn fault<'a>(&'a self, fault: &F, injection: Injection<'a>) -> Built<'a>;
}

/// What a running deployment offers to faults. The default offers nothing.
#[derive(Clone, Default)]
pub struct Capabilities<'a> {
    /// Process control.
    pub processes: Option<Arc<dyn Injector<ProcessFault> + 'a>>,
    pub network: Option<Arc<dyn Injector<NetworkFault> + 'a>>,
    pub disk: Option<Arc<dyn Injector<DiskFault> + 'a>>,
    /// Kubernetes pods.
    pub pods: Option<Arc<dyn Injector<PodFault> + 'a>>,
    /// The user's commands.
    pub commands: Option<Arc<dyn Injector<CommandFault> + 'a>>,
    /// The faults of the plug-in that the deployment belongs to, which it downcasts.
    pub plugin: Option<Arc<dyn Injector<dyn Any> + 'a>>,
    /// The roles of its nodes.
    pub role_source: Option<Arc<dyn RoleSource + 'a>>,
    /// Whether the deployment shares this host's CPUs.
    pub shares_host_cpus: bool,
    /// What the fault log calls the victims of a selector that a plug-in resolves.
    pub role_name_of: Option<fn(&Selector) -> String>,
}

impl std::fmt::Debug for Capabilities<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Capabilities").finish_non_exhaustive()
    }
}

impl Capabilities<'_> {
    /// Builds a basic fault.
    ///
    /// # Errors
    /// If the deployment cannot inject it.
    pub fn build_primitive<'a>(&'a self, primitive: &Primitive, injection: Injection<'a>) -> Built<'a> {
        match primitive {
            Primitive::Process(fault) => build(self.processes.as_deref(), fault, injection),
            Primitive::Network(fault) => build(self.network.as_deref(), fault, injection),
            Primitive::Disk(fault) => build(self.disk.as_deref(), fault, injection),
            Primitive::Pod(fault) => build(self.pods.as_deref(), fault, injection),
            Primitive::Command(fault) => build(self.commands.as_deref(), fault, injection),
        }
    }

    /// Builds a fault of the deployment's own plug-in.
    ///
    /// # Errors
    /// If the deployment cannot inject it.
    pub fn build_plugin_fault<'a>(&'a self, fault: &dyn Any, injection: Injection<'a>) -> Built<'a> {
        build(self.plugin.as_deref(), fault, injection)
    }
}

fn build<'a, F: ?Sized>(
    injector: Option<&'a (dyn Injector<F> + '_)>,
    fault: &F,
    injection: Injection<'a>,
) -> Built<'a> {
    injector
        .ok_or_else(|| injection.unsupported())?
        .fault(fault, injection)
}
