//! What else used the machine during a trial.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The CPU time that the trial could not use, from time zero to the end of the drain. CPU times are in nanoseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostLoad {
    /// For how long the machine was observed.
    #[serde(with = "crate::time::nanoseconds")]
    pub length: Duration,
    /// The number of CPUs that Tally may use.
    pub cpus: u32,
    /// The CPU time of other processes than Tally and the service.
    pub other_cpu: u64,
    /// Whether that may include the service, because Tally did not start it.
    pub may_include_service: bool,
    /// The CPU time that the hypervisor gave to other machines.
    pub steal: u64,
    /// For how long other processes kept the CPUs full.
    #[serde(with = "crate::time::nanoseconds")]
    pub contended: Duration,
    /// For how long, apart from that, steal time was high.
    #[serde(with = "crate::time::nanoseconds")]
    pub throttled: Duration,
    /// The CPU time of Tally's own process; 0 in older runs.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub own_cpu: u64,
    /// The time that the CPUs were idle, summed over them; 0 in older runs.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub idle: u64,
}

impl HostLoad {
    /// For how long the machine was short of CPU for a reason that was certainly not the service.
    pub fn disturbed_time(&self) -> Duration {
        if self.may_include_service {
            self.throttled
        } else {
            self.throttled + self.contended
        }
    }

    /// The share of all CPUs that this much CPU time is, from 0 to 1.
    pub fn share(&self, nanos: u64) -> f64 {
        let capacity = (self.length.as_nanos() as f64 * f64::from(self.cpus)).max(1.0);
        (nanos as f64 / capacity).min(1.0)
    }

    /// `other processes used 85 % of this machine's CPU time, and the hypervisor took 2 %`.
    pub fn describe(&self) -> String {
        let percent = |nanos: u64| (100.0 * self.share(nanos)).round();
        let who = if self.may_include_service {
            "processes other than Tally"
        } else {
            "unrelated processes"
        };
        let text = format!(
            "{who} used {} % of this machine's CPU time",
            percent(self.other_cpu)
        );
        match percent(self.steal) {
            0.0 => text,
            steal => format!("{text}, and its hypervisor took {steal} %"),
        }
    }
}
