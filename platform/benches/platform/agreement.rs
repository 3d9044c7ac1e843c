//! Measures how close PBFT with four replicas comes to the limit that its cryptography and its messages set, and compares
//! it with another implementation.
//!
//! `cargo bench agreement -- [--millis N]`. `process`:
//! all machines in one thread, with messages in a queue. `gRPC`: every machine in a thread of its own, with streams to all
//! others on loopback. The limit is the counted work (signatures, verifications, MACs and messages) times the time of each,
//! measured just before and after. The share is the rate divided by the lower of both limits. `hotstuff_rs`: four
//! replicas of that crate, with `--features peer`.

use std::sync::Once;
use std::time::Duration;

use tally_benches::{Args, Benchmark};
use tally_model::Suite;

mod loopback;
#[cfg(feature = "peer")]
mod peer;
mod primitives;
mod set;

use primitives::Primitives;
use set::Measurement;

/// One line of the table.
#[derive(Debug)]
struct Line {
    variant: Variant,
    suite: Suite,
    batch: u32,
    measurement: Measurement,
    before: Primitives,
    after: Primitives,
}

/// How machines are connected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Variant {
    Process,
    Grpc,
}

impl Variant {
    const fn name(self) -> &'static str {
        match self {
            Self::Process => "process",
            Self::Grpc => "gRPC",
        }
    }

    fn run(self, suite: Suite, batch: u32, length: Duration) -> Measurement {
        match self {
            Self::Process => set::Set::new(suite).run(batch, length),
            Self::Grpc => loopback::run(suite, batch, length),
        }
    }

    /// CPUs that can share the work.
    fn cores(self) -> f64 {
        match self {
            Self::Process => 1.0,
            Self::Grpc => cores(),
        }
    }
}

impl Line {
    fn print(&self) {
        let primitives = self.before.fastest(&self.after);
        let (operations, cores) = (self.measurement.operations as f64, self.variant.cores());
        let rate = operations / self.measurement.time.as_secs_f64();
        let crypto = cores * operations / self.measurement.crypto(self.suite, &primitives).as_secs_f64();
        let each = match self.variant {
            Variant::Grpc => primitives.packet,
            Variant::Process => primitives.hop,
        };
        let messages = cores * operations / (each.as_secs_f64() * self.measurement.messages as f64);
        println!(
            "| PBFT, {} | `{}` | {} | {:.0} | {rate:.0} | {:.0} % |",
            self.variant.name(),
            self.suite,
            self.batch,
            operations / self.measurement.cpu.as_secs_f64(),
            100.0 * rate / crypto.min(messages),
        );
    }
}

/// The cores of this machine, capped at two: a set has more threads, but the limits are computed for two.
fn cores() -> f64 {
    std::thread::available_parallelism().map_or(1.0, |count| count.get().min(2) as f64)
}

/// CPU time of all threads of this process.
fn cpu_time() -> Duration {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::ProcessCPUTime);
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

/// The length of one measurement. Prints the table's header before the first one.
fn begin(args: &Args) -> Duration {
    static HEADER: Once = Once::new();
    let millis = args.millis.unwrap_or(if args.measures() { 2_000 } else { 100 });
    HEADER.call_once(|| {
        println!(
            "pbft, n = 4; {millis} ms per line; limits of 1 core in process, of {} over gRPC\n",
            cores()
        );
        println!(
            "| implementation | suite | jobs per request | operations per CPU-second | operations/s | share of the limit |"
        );
        println!("|---|---|---|---|---|---|");
    });
    Duration::from_millis(millis)
}

fn measure(variant: Variant, suite: Suite, batch: u32, length: Duration) -> Line {
    let before = Primitives::measure(suite, loopback::round_trip());
    let measurement = variant.run(suite, batch, length);
    Line {
        variant,
        suite,
        batch,
        measurement,
        before,
        after: Primitives::measure(suite, loopback::round_trip()),
    }
}

pub(crate) fn benchmarks() -> Vec<Benchmark<'static>> {
    let mut all = Vec::new();
    for suite in [Suite::Modern, Suite::Report] {
        for batch in [1, 64] {
            for variant in [Variant::Process, Variant::Grpc] {
                let name = format!("agreement/{}/{suite}/{batch}", variant.name());
                all.push(Benchmark::new(name, move |args| {
                    measure(variant, suite, batch, begin(args)).print();
                }));
            }
            #[cfg(feature = "peer")]
            if suite == Suite::Modern {
                let name = format!("agreement/hotstuff_rs/{batch}");
                all.push(Benchmark::new(name, move |args| peer::print(batch, begin(args))));
            }
        }
    }
    all.push(Benchmark::new("agreement/ed25519", |_| {
        primitives::print_ed25519();
    }));
    all
}
