//! `env.json`: the host and the program that made a run. Only facts about hardware and build, nothing of the user's.

use std::sync::OnceLock;

use procfs::{Current as _, LoadAverage, Meminfo};
use serde::{Deserialize, Serialize};

use crate::record::SCHEMA_VERSION;

/// How the running binary was built. Only the top crate knows that, so that a new commit rebuilds no other.
#[derive(Clone, Copy, Debug, Default)]
pub struct Build {
    /// `rustc --version` of its compiler.
    pub rustc: Option<&'static str>,
    /// The commit of its sources; none if they were no git checkout.
    pub commit: Option<&'static str>,
    /// Whether its sources differed from that commit.
    pub modified: Option<bool>,
}

static BUILD: OnceLock<Build> = OnceLock::new();

impl Build {
    /// Makes this the build that [`Environment::observe`] records.
    pub fn register(self) {
        BUILD.get_or_init(|| self);
    }
}

/// What could change a measurement without changing the experiment. Unknown facts are none, never guesses.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Environment {
    /// See [`SCHEMA_VERSION`].
    pub schema_version: u32,
    /// Version of the program.
    pub tally: String,
    /// The commit that the program was built from.
    pub commit: Option<String>,
    /// True if its sources differed from that commit.
    pub modified: Option<bool>,
    /// The compiler that built it.
    pub rustc: Option<String>,
    /// `debug` or `release`.
    pub profile: String,
    /// `Linux 6.12.1`.
    pub kernel: Option<String>,
    /// CPU model.
    pub cpu: Option<String>,
    /// Logical CPUs this process may use.
    pub cores: usize,
    /// Physical memory in bytes.
    pub memory: Option<u64>,
    /// Frequency governor of the first CPU.
    pub governor: Option<String>,
    /// Load averages over 1, 5 and 15 minutes when the run began.
    pub load_before: Option<[f64; 3]>,
    /// The same load averages when the run ended.
    pub load_after: Option<[f64; 3]>,
}

impl Environment {
    /// Collects the facts about this host. `profile` is the caller's build profile.
    pub fn observe(profile: &str) -> Self {
        let build = BUILD.get().copied().unwrap_or_default();
        Self {
            schema_version: SCHEMA_VERSION,
            tally: env!("CARGO_PKG_VERSION").into(),
            commit: build.commit.map(str::to_owned),
            modified: build.modified,
            rustc: build.rustc.map(str::to_owned),
            profile: profile.into(),
            kernel: read_trimmed("/proc/sys/kernel/osrelease").map(|release| format!("Linux {release}")),
            cpu: read_trimmed("/proc/cpuinfo").and_then(|text| cpu_model(&text)),
            cores: std::thread::available_parallelism().map_or(1, std::num::NonZero::get),
            memory: Meminfo::current().ok().map(|memory| memory.mem_total),
            governor: read_trimmed("/sys/devices/system/cpu/cpu0/cpufreq/scaling_governor"),
            load_before: load_average(),
            load_after: None,
        }
    }
}

/// The load averages over 1, 5 and 15 minutes.
pub fn load_average() -> Option<[f64; 3]> {
    let load = LoadAverage::current().ok()?;
    // The kernel gives two decimals, which a widened `f32` would not keep.
    Some([load.one, load.five, load.fifteen].map(|value| (f64::from(value) * 100.0).round() / 100.0))
}

fn read_trimmed(path: &str) -> Option<String> {
    std::fs::read_to_string(path)
        .ok()
        .map(|text| text.trim().to_owned())
}

/// The first value for `name` in a text of `name : value` lines.
fn field_of_text(text: &str, name: &str) -> Option<String> {
    let mut pairs = text.lines().filter_map(|line| line.split_once(':'));
    let (_, value) = pairs.find(|(key, _)| key.trim() == name)?;
    Some(value.trim().to_owned())
}

/// The CPU model from /proc/cpuinfo. Only some architectures give a name there; ARM gives implementer and part numbers,
/// whose names are in `lscpu` and in the register reference (MIDR_EL1).
fn cpu_model(text: &str) -> Option<String> {
    let model_keys = ["model name", "uarch", "cpu", "cpu model"];
    model_keys
        .iter()
        .find_map(|name| field_of_text(text, name))
        .or_else(|| {
            let maker = field_of_text(text, "CPU implementer")?;
            let part = field_of_text(text, "CPU part")?;
            Some(format!("ARM, implementer {maker}, part {part}"))
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The CPU is identified from the /proc/cpuinfo format of every architecture.
    #[test]
    fn the_cpu_is_identified() {
        for (text, expected) in [
            (
                "processor\t: 0\nvendor_id\t: GenuineIntel\ncpu family\t: 6\nmodel name\t: Intel(R) Xeon(R) Processor\n",
                Some("Intel(R) Xeon(R) Processor"),
            ),
            (
                "processor\t: 0\nBogoMIPS\t: 243.75\nCPU implementer\t: 0x41\nCPU architecture: 8\nCPU variant\t: 0x3\nCPU part\t: 0xd0c\n",
                Some("ARM, implementer 0x41, part 0xd0c"),
            ),
            (
                "processor\t: 0\nhart\t: 1\nisa\t: rv64imafdc\nuarch\t: sifive,u74-mc\n",
                Some("sifive,u74-mc"),
            ),
            (
                "processor\t: 0\ncpu\t\t: POWER9, altivec supported\n",
                Some("POWER9, altivec supported"),
            ),
            ("", None),
        ] {
            assert_eq!(cpu_model(text).as_deref(), expected, "{text}");
        }
    }
}
