//! Whole runs in virtual time whose truth is known.

use std::ops::Range;

use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;

/// Times in a case are milliseconds since the start of the trial.
pub(super) const WARMUP: u64 = 2_000;
pub(super) const TIMEOUT: u64 = 2_000;
pub(super) const FOREVER: u64 = 1_000_000;
/// No expectation of a case gives the service longer than this after a fault.
pub(super) const DEADLINE: u64 = 10_000;

/// How a request goes wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Symptom {
    Status(u16),
    Reset,
    /// It times out.
    Hang,
    /// It times out only after the load has ended.
    Stuck,
    /// It hangs until the next fault begins, and then has that fault's symptom.
    HangUntilFault,
    /// It succeeds after 1.5 s.
    Slow,
    /// It succeeds at this time.
    HeldUntil(u64),
    /// It gets a 429, which a check allows.
    AllowedRefusal,
}

pub(super) const FAILURES: [Symptom; 4] = [
    Symptom::Status(503),
    Symptom::Status(500),
    Symptom::Reset,
    Symptom::Hang,
];

/// A time in which a share of the requests goes wrong, on one node or on all.
#[derive(Clone, Debug)]
pub(super) struct Trouble {
    pub(super) during: Range<u64>,
    pub(super) share: f64,
    pub(super) node: Option<u16>,
    pub(super) symptom: Symptom,
}

impl Trouble {
    pub(super) const fn total(during: Range<u64>, symptom: Symptom) -> Self {
        Self {
            during,
            share: 1.0,
            node: None,
            symptom,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Arrivals {
    Constant,
    Poisson,
    /// This many users on each node, whose pauses give about the same rate.
    Users(u64),
}

/// What the file expects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Expects {
    Default,
    /// `time_to_recover < 8s`.
    Recovery,
    /// `time_to_recover < 2s`, and `max(latency) < 60s`.
    RecoveryAndLatency,
    /// The same, with the limit on latency only before the faults.
    RecoveryAndEarlierLatency,
    /// `p90(latency) < 500ms && success_rate >= 95%`, outside the faults.
    Latency,
    /// `success_rate >= 99%`, during the faults.
    During,
    /// Each response has `status == 200`.
    Check,
    /// Nothing about availability, as in a file that only checks data.
    Nothing,
}

#[derive(Clone, Debug)]
pub(super) struct Case {
    pub(super) seed: u64,
    pub(super) arrivals: Arrivals,
    pub(super) rate: u64,
    pub(super) nodes: u16,
    pub(super) expects: Expects,
    pub(super) end: u64,
    pub(super) faults: Vec<Range<u64>>,
    /// Further faults, each with its kind, that change no response. They hit a program that takes no load.
    pub(super) harmless_faults: Vec<(Range<u64>, &'static str)>,
    /// Whether the nodes are judged together, as when clients follow a leader. The faults then hit only the first node, and
    /// the harmless ones the last.
    pub(super) has_leader: bool,
    /// Whether the target says which processes take the load. A Kubernetes workload does not.
    pub(super) names_servers: bool,
    /// Whether the last fault is a restart. The others are pauses.
    pub(super) ends_with_restart: bool,
    /// Whether the faults were seen to have an effect.
    pub(super) have_faults_struck: bool,
    /// The first that applies to a request decides.
    pub(super) troubles: Vec<Trouble>,
    /// How much longer every success takes. A fault that begins in that time gives the request its symptom.
    pub(super) service_time: u64,
    /// The share of requests that fail at any time.
    pub(super) routine_errors: f64,
    /// If set, one request in so many goes to another endpoint, and only those meet the troubles.
    pub(super) rare_endpoint: Option<usize>,
    /// Whether the file allows a fifth of the requests to fail outside the faults.
    pub(super) allows_errors: bool,
    /// Whether it allows half of all requests to fail, counting those during the faults.
    pub(super) allows_for_faults: bool,
    /// Whether a second load is always served.
    pub(super) has_healthy_load: bool,
    /// Whether the file lets most requests of that load fail.
    pub(super) has_loose_budget: bool,
    /// Whether every other read-back of the first load gets a server error.
    pub(super) has_failing_reads: bool,
    /// Whether a read after the load succeeds, as it would on a service that has become read-only too.
    pub(super) is_read_back: bool,
    /// Whether the load goes on while an outage is open, as a real one does.
    pub(super) has_overtime: bool,
    /// For how long other processes kept the machine busy.
    pub(super) busy: u64,
    /// When the generator stood still.
    pub(super) frozen: Range<u64>,
    /// The truth: whether the service clearly broke a promise. Otherwise it clearly kept them all.
    pub(super) is_broken: bool,
}

pub(super) fn pick<T: Copy>(random: &mut ChaCha8Rng, among: &[T]) -> T {
    *among.choose(random).unwrap()
}

impl Case {
    pub(super) fn draw(seed: u64) -> Self {
        use Arrivals::{Constant, Poisson, Users};
        use Expects::{Check, Default, Latency, Nothing, Recovery};
        let random = &mut ChaCha8Rng::seed_from_u64(seed);
        let faults = random.random_range(0..=4);
        let expects = match faults {
            0 => pick(random, &[Default, Latency]),
            _ => pick(random, &[Default, Recovery, Recovery, Latency, Check, Nothing]),
        };
        let mut case = Self {
            seed,
            arrivals: pick(random, &[Constant, Poisson, Users(1), Users(4)]),
            rate: pick(random, &[2, 5, 5, 10, 10, 20, 60]),
            nodes: pick(random, &[1, 1, 3]),
            expects,
            end: 0,
            faults: Vec::new(),
            harmless_faults: Vec::new(),
            has_leader: false,
            names_servers: true,
            ends_with_restart: false,
            have_faults_struck: true,
            troubles: Vec::new(),
            service_time: 0,
            routine_errors: 0.0,
            rare_endpoint: None,
            allows_errors: false,
            allows_for_faults: false,
            has_healthy_load: false,
            has_loose_budget: false,
            has_failing_reads: false,
            is_read_back: false,
            has_overtime: true,
            busy: 0,
            frozen: 0..0,
            is_broken: random.random_bool(0.5),
        };
        // With a limit near their share, chance would decide whether they break it.
        if matches!(expects, Recovery | Nothing) {
            case.routine_errors = pick(random, &[0.0, 0.0, 0.0045, 0.045]);
            case.allows_errors = case.routine_errors > 0.0;
        }
        if expects != Check && random.random_bool(0.3) {
            let cold_start = pick(random, &[Symptom::Slow, Symptom::Status(503)]);
            case.troubles.push(Trouble::total(0..WARMUP / 4, cold_start));
        }

        case.end = WARMUP + case.time_of(30) + random.random_range(2_000..6_000);
        for _ in 0..faults {
            case.add_fault(random);
        }
        if case.is_broken {
            case.add_defect(random);
        } else {
            case.end += random.random_range(0..15_000);
        }
        case
    }

    /// The same service under a load that ends long before the deadline of its last fault, or even before that fault does. None if
    /// that load could not show the truth, because it ends before the service begins to fail.
    pub(super) fn shortened(&self, random: &mut ChaCha8Rng) -> Option<Self> {
        let healed = self.healed()?;
        let last_start = self.faults.iter().map(|fault| fault.start).max()?;
        if self.is_broken && self.troubles.iter().all(|trouble| trouble.during.start != healed) {
            return None;
        }

        let mut case = self.clone();
        case.rate = case.rate.max(20);
        case.is_read_back = true;
        case.end = healed + random.random_range(1_000..5_000);
        if random.random_bool(0.3) {
            // A slow restart: the service is down when the load ends.
            for trouble in &mut case.troubles {
                if trouble.during.start >= healed {
                    trouble.during = trouble.during.start + 3_000..trouble.during.end + 3_000;
                }
            }
            let healed = healed + 3_000;
            case.faults.last_mut()?.end = healed;
            case.troubles
                .insert(0, Trouble::total(last_start..healed, Symptom::Reset));
            case.end = healed - random.random_range(0..2_000);
        }
        Some(case)
    }

    /// How long the load takes for so many requests.
    pub(super) const fn time_of(&self, requests: u64) -> u64 {
        requests * 1_000 / self.rate
    }

    /// The time and the kind of every fault, harmless or not.
    pub(super) fn all_faults(&self) -> impl Iterator<Item = (Range<u64>, &'static str)> {
        let faults = self.faults.iter().enumerate().map(|(number, fault)| {
            let is_restart = self.ends_with_restart && number + 1 == self.faults.len();
            (fault.clone(), if is_restart { "kill" } else { "pause" })
        });
        faults.chain(self.harmless_faults.iter().cloned())
    }

    /// When the last fault ended that may do harm.
    pub(super) fn healed(&self) -> Option<u64> {
        self.faults.iter().map(|fault| fault.end).max()
    }

    /// Adds a fault from which the service recovers in time.
    fn add_fault(&mut self, random: &mut ChaCha8Rng) {
        let start = match &self.faults[..] {
            [only] if random.random_bool(0.3) => only.start.midpoint(only.end),
            _ => self.end,
        };
        let end = start + random.random_range(100..2_000);
        self.faults.push(start..end);

        let symptom = pick(random, &[&FAILURES[..], &[Symptom::Slow]].concat());
        self.troubles.push(Trouble {
            share: pick(random, &[0.0, 0.5, 1.0, 1.0, 1.0]),
            node: pick(random, &[None, Some(0)]),
            ..Trouble::total(start..end + random.random_range(0..1_500), symptom)
        });
        self.end = self.end.max(end + 5_000 + self.time_of(15));
    }

    /// Makes the service miss its promises by far, after the last fault.
    pub(super) fn add_defect(&mut self, random: &mut ChaCha8Rng) {
        let from = self.healed().unwrap_or(self.end);
        let until = from + DEADLINE + 12_000 + self.time_of(60);
        let dead = Trouble::total(from..FOREVER, pick(random, &FAILURES));
        self.end = until + random.random_range(0..4_000);

        match random.random_range(0..7) {
            0 => self.troubles.push(Trouble {
                share: pick(random, &[0.6, 0.9]),
                ..dead
            }),
            1 => self.troubles.push(Trouble {
                node: Some(0),
                ..dead
            }),
            2 => {
                let period = pick(random, &[1_730, 4_610, 7_370]);
                let starts = (from..2 * until).step_by(period as usize);
                let relapses =
                    starts.map(|start| Trouble::total(start..start + period * 2 / 3, dead.symptom));
                self.troubles.extend(relapses);
            }
            3 => {
                let collapse = from + random.random_range(3_000..DEADLINE + 2_000);
                self.troubles
                    .push(Trouble::total(collapse..FOREVER, dead.symptom));
            }
            4 => self
                .troubles
                .push(Trouble::total(from..until - 4_000, dead.symptom)),
            5 if matches!(self.expects, Expects::Recovery | Expects::Latency) => {
                self.troubles.push(Trouble::total(from..FOREVER, Symptom::Slow));
            }
            _ => self.troubles.push(dead),
        }
    }

    /// What goes wrong with a request. It depends on nothing else, so that a changed case keeps its other responses.
    pub(super) fn symptom(&self, sent: u64, node: u16) -> Option<Symptom> {
        // The finaliser of SplitMix64.
        let mut bits = (self.seed << 24 | sent << 2 | u64::from(node)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        bits = (bits ^ bits >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        bits = (bits ^ bits >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        let chance = (bits >> 11) as f64 / (1_u64 << 53) as f64;

        if chance < self.routine_errors {
            return Some(Symptom::Status(503));
        }
        let trouble = self.troubles.iter().find(|trouble| {
            trouble.during.contains(&sent)
                && chance < trouble.share
                && trouble.node.is_none_or(|only| only == node)
        });
        trouble.map(|trouble| trouble.symptom)
    }
}
