//! A network fault on all traffic of one pod, whoever is at the other end.
//!
//! The node agent applies it with a tap.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use tally_core::{Direction, Fault, FaultError, Injection, NetworkFault};
use tally_history::Effect;
use tally_network::{Action, Counts, Rule, TapReport, TapSpec};

use super::EXPIRY_MARGIN;
use crate::agent::{Agent, Call};
use crate::fleet::Fleet;

// The two parties of the packet rules: the pod, and every other address.
const POD: usize = 0;
const OTHERS: usize = 1;

pub(crate) struct InterfaceFault<'a> {
    /// A fleet whose only node is the pod, at index `POD`.
    pub(crate) fleet: &'a Fleet,
    pub(crate) network: NetworkFault,
    /// The port on which the pod serves.
    pub(crate) port: u16,
    pub(crate) injection: Injection<'a>,
    /// While the fault is active: the agent that applies it, and the fault's id in that agent.
    pub(crate) tap: Option<(Arc<Agent>, u64)>,
}

impl InterfaceFault<'_> {
    fn tap_spec(&self, pod_addresses: &[IpAddr]) -> TapSpec {
        let action = tally_host::packet_action(&self.network);
        let inward = self.network.direction != Direction::Downstream;
        let outward = self.network.direction != Direction::Upstream;

        let mut rules = vec![Rule {
            client: OTHERS,
            server: POD,
            ports: Vec::new(),
            upstream: inward,
            downstream: outward,
        }];
        // `refuse` affects only connections to the pod. Other faults also affect the connections that the pod opens.
        if action != Action::Refuse {
            rules.push(Rule {
                client: POD,
                server: OTHERS,
                ports: Vec::new(),
                upstream: outward,
                downstream: inward,
            });
        }

        // The unspecified addresses stand for every address that is not listed.
        let mut addresses = vec![
            (Ipv4Addr::UNSPECIFIED.into(), OTHERS),
            (Ipv6Addr::UNSPECIFIED.into(), OTHERS),
        ];
        addresses.extend(pod_addresses.iter().map(|address| (*address, POD)));
        TapSpec {
            node: POD,
            addresses,
            ports: vec![self.port],
            action,
            rules,
            seed: self.injection.seed,
        }
    }

    fn close_tap(&mut self) -> Result<TapReport, FaultError> {
        let Some((agent, id)) = self.tap.take() else {
            return Ok(TapReport::default());
        };

        let report: TapReport = agent.call(&Call::End(id))?;
        self.fleet
            .overflows
            .fetch_add(report.overflows, Ordering::Relaxed);
        Ok(report)
    }
}

impl Fault for InterfaceFault<'_> {
    fn set_up(&mut self) -> Result<String, FaultError> {
        Ok(self.fleet.names[POD].clone())
    }

    fn inject(&mut self) -> Result<(), FaultError> {
        let pod = self.fleet.live_instance(POD).filter(|pod| !pod.shares_network);
        let pod = pod.ok_or("the pod has no network of its own any more")?;
        let agent = self.fleet.agent(&pod, &|| false)?;
        let id = self.fleet.next_id();

        self.injection.begin();
        let is_open: bool = agent.call(&Call::Tap {
            id,
            spec: self.tap_spec(&pod.addresses),
            sandbox: pod.sandbox,
            limit: self.injection.duration + EXPIRY_MARGIN,
        })?;
        if !is_open {
            return Err(FaultError(format!(
                "the agent cannot enter the network of pod {}",
                pod.name
            )));
        }
        self.injection.restart_duration();
        self.tap = Some((agent, id));
        Ok(())
    }

    /// The packets are counted when the rules are removed, so this lasts as long as the fault.
    fn confirm_effect(&mut self) -> Result<Effect, FaultError> {
        self.injection.wait();
        let report = self.close_tap()?;

        let total = |counter: fn(&Counts) -> u64| {
            report
                .counts
                .iter()
                .map(|(_, counts)| counter(counts))
                .sum::<u64>()
        };
        let totals = [
            (total(|counts| counts.delayed), "packet(s) were held up"),
            (total(|counts| counts.dropped), "packet(s) were dropped"),
            (total(|counts| counts.broken), "connection(s) were broken"),
        ];
        let effects: Vec<_> = totals
            .iter()
            .filter(|(count, _)| *count > 0)
            .map(|(count, what)| format!("{count} {what}"))
            .collect();

        let name = &self.fleet.names[POD];
        if effects.is_empty() {
            return Err(FaultError(format!(
                "pod {name} had no traffic meanwhile, so nobody felt it"
            )));
        }
        Ok(self
            .injection
            .effect(format!("{} for pod {name}", effects.join(" and "))))
    }

    /// `confirm_effect` has already removed the rules.
    fn recover(&mut self) -> Result<(), FaultError> {
        Ok(())
    }

    fn confirm_recovery(&mut self) -> Result<Effect, FaultError> {
        Ok(self.injection.recovery("the rules are removed".to_owned()))
    }

    fn clean_up(&mut self) -> Result<(), FaultError> {
        self.close_tap().map(drop)
    }
}
