//! Turns the faults of a plan into what `tally_core` runs.

use serde_json::json;
use tally_core::{
    Built, Capabilities, Capability, CpuLoad, FaultAction, FaultSpec, Injection, KindInfo, Primitive,
    ProcessFault,
};

use crate::{FaultKind, Neighbour, Plan};

impl FaultAction for FaultKind {
    fn info(&self) -> KindInfo {
        KindInfo::new(self.name(), Capability::Host, "")
    }

    fn primitive(&self) -> Option<Primitive> {
        match self {
            Self::Kill => Some(Primitive::Process(ProcessFault::Kill)),
            Self::Pause => Some(Primitive::Process(ProcessFault::Pause)),
            Self::Neighbour(Neighbour::Memory(most)) => {
                Some(Primitive::Process(ProcessFault::LimitMemory(*most)))
            }
            Self::Network(own) => serde_json::from_value(json!(own)).ok().map(Primitive::Network),
            Self::Disk(own) => serde_json::from_value(json!(own)).ok().map(Primitive::Disk),
            Self::Command(own) => serde_json::from_value(json!(own)).ok().map(Primitive::Command),
            other => serde_json::from_value(json!(other)).ok().map(Primitive::Pod),
        }
    }

    fn build<'a>(&self, on: &'a Capabilities<'_>, injection: Injection<'a>) -> Built<'a> {
        match (self, self.primitive()) {
            (Self::Neighbour(Neighbour::Busy(cores)), _) => Ok(Box::new(CpuLoad::new(*cores, injection))),
            (_, Some(primitive)) => on.primitive(&primitive, injection),
            (_, None) => on.of_plugin(self, injection),
        }
    }
}

impl Plan {
    /// Its faults, ready to run.
    pub fn fault_specs(&self) -> Vec<FaultSpec> {
        let specs = self.faults.iter().filter_map(|fault| {
            let kind = tally_core::FaultKind::new(fault.kind.clone(), json!(fault.kind));
            let spec = serde_json::from_value(json!(fault)).ok()?;
            Some(FaultSpec { kind, ..spec })
        });
        specs.collect()
    }
}
