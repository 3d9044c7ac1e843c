//! A kind of fault with a key is one module and one entry in the registry.

#![allow(clippy::unwrap_used, reason = "a set-up that fails must fail the test")]

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use serde_json::json;
use tally_config::{Experiment, FaultEntry, Format, Plan, explain, parse, schema};
use tally_core::{
    Built, Capabilities, Fault, FaultError, Injection, Injector, NetworkFailure, NetworkFault, Silent,
    run_faults,
};
use tally_history::{Effect, FaultRecord};

/// The whole of the new kind: a link with a cap on its bandwidth.
mod throttle {
    use std::time::Duration;

    use serde::{Deserialize, Serialize};
    use tally_config::{Diagnostics, FaultFamily, FaultTable, Key, Kind, keys};
    use tally_core::{Capability, Direction, FaultAction, KindInfo, NetworkFailure, NetworkFault, Primitive};

    keys! {
        #[derive(Serialize, Deserialize)]
        pub(crate) struct Throttle in "[[fault]]" {
            /// throttle: the bandwidth in kilobits per second.
            kbits: u64 = Kind::integer(1, 1_000_000);
        }
    }

    impl FaultFamily for Throttle {
        const KINDS: &[KindInfo] = &[KindInfo::new(
            "throttle",
            Capability::Traffic,
            "The bandwidth is capped.",
        )];
        const KEYS: &[Key] = Self::SECTION.keys;

        fn parse(fault: &FaultTable<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
            Self::read(fault, diagnostics)
        }
    }

    impl FaultAction for Throttle {
        fn info(&self) -> KindInfo {
            Self::KINDS[0]
        }

        fn primitive(&self) -> Option<Primitive> {
            let failure = NetworkFailure::Slow {
                delay: Duration::ZERO,
                jitter: Duration::ZERO,
                bandwidth: Some(self.kbits * 125),
                loss: 0,
                duplicate: 0,
                reorder: 0,
            };
            Some(Primitive::Network(NetworkFault {
                failure,
                direction: Direction::Both,
                ..NetworkFault::PARTITION
            }))
        }

        fn details(&self) -> String {
            format!("{} kbit/s", self.kbits)
        }
    }
}

fn format() -> Format {
    tally_faults::format()
        .clone()
        .with_faults(&[FaultEntry::of::<throttle::Throttle>()])
}

const URL: &str = "target = { url = \"http://127.0.0.1:81\" }";
const THROTTLE: &str = "kind = \"throttle\"\nkbits = 64";

fn read(target: &str, fault: &str) -> Result<Experiment, Vec<String>> {
    let text = format!(
        "version = 1\nname = \"x\"\nphases = {{ measure = \"1s\" }}\n{target}\n\
         [[load]]\nname = \"l\"\npattern = \"constant\"\nrate = \"5/s\"\nrequest = \"GET /\"\n\
         [[fault]]\nname = \"f\"\nat = \"0s\"\nfor = \"10ms\"\n{fault}\n"
    );
    parse(&text, &format()).map_err(|all| all.into_iter().map(|one| one.message).collect())
}

/// A deployment whose network notes what it was asked for.
#[derive(Default)]
struct Network(Mutex<Vec<NetworkFault>>);

impl Injector<NetworkFault> for Network {
    fn fault<'a>(&'a self, fault: &NetworkFault, injection: Injection<'a>) -> Built<'a> {
        self.0.lock().unwrap().push(fault.clone());
        Ok(Box::new(Confirmed(injection)))
    }
}

struct Confirmed<'a>(Injection<'a>);

impl Fault for Confirmed<'_> {
    fn set_up(&mut self) -> Result<String, FaultError> {
        Ok(self.0.selector.name().to_owned())
    }
    fn inject(&mut self) -> Result<(), FaultError> {
        self.0.begin();
        Ok(())
    }
    fn confirm_effect(&mut self) -> Result<Effect, FaultError> {
        Ok(self.0.effect("on".to_owned()))
    }
    fn recover(&mut self) -> Result<(), FaultError> {
        self.0.wait();
        Ok(())
    }
    fn confirm_recovery(&mut self) -> Result<Effect, FaultError> {
        Ok(self.0.recovery("off".to_owned()))
    }
    fn clean_up(&mut self) -> Result<(), FaultError> {
        Ok(())
    }
}

fn run(experiment: &Experiment, on: &Capabilities<'_>) -> FaultRecord {
    let (plan, start) = (Plan::expand(experiment, &format()), Instant::now());
    let cx = Silent(|| start.elapsed().as_nanos() as u64, || false);
    run_faults(&plan.faults, on, start, &cx, &|_| ()).remove(0)
}

#[test]
fn a_new_kind_is_parsed_stored_restored_and_run() {
    let parsed = read(URL, THROTTLE).unwrap();
    let stored = json!(parsed);
    assert_eq!(
        stored["faults"][0]["kind"],
        json!({ "throttle": { "kbits": 64 } })
    );
    let mut restored: Experiment = serde_json::from_value(stored).unwrap();
    assert!(
        tally_faults::format().restore(&mut restored).is_err(),
        "without its entry"
    );
    format().restore(&mut restored).unwrap();
    for experiment in [parsed, restored] {
        let network = Arc::new(Network::default());
        let on = Capabilities {
            network: Some(network.clone()),
            ..Capabilities::default()
        };
        let record = run(&experiment, &on);
        assert_eq!(
            (&*record.kind, &*record.target, &record.problem),
            ("throttle", "service", &None)
        );
        assert!(record.healed.unwrap().at.since(record.effective.unwrap().at) >= Duration::from_millis(10));
        let requested = network.0.lock().unwrap();
        assert!(
            matches!(
                requested[..],
                [NetworkFault {
                    failure: NetworkFailure::Slow {
                        bandwidth: Some(8_000),
                        ..
                    },
                    ..
                }]
            ),
            "{requested:?}"
        );
    }
}

#[test]
fn a_new_kind_has_diagnostics_a_schema_and_an_explanation() {
    let workload = "target = { workload = \"shop/deployment/a\" }\nsafety = { contexts = [\"kind-shop\"] }";
    for (target, fault, message) in [
        (URL, "kind = \"throttle\"", "`kbits` is missing in [[fault]]"),
        (URL, "kind = \"throttle\"\nkbits = 0", "`kbits` cannot be 0"),
        (URL, "kind = \"reset\"\nkbits = 64", "`kbits` has no effect here"),
    ] {
        assert_eq!(read(target, fault).unwrap_err(), [message]);
    }
    assert!(
        read(workload, THROTTLE).is_ok(),
        "every target with the capability has it"
    );
    let keys = &schema(&format())["properties"]["fault"]["items"]["properties"];
    assert_eq!(keys["kbits"]["maximum"], 1_000_000);
    assert!(
        keys["kind"]["enum"]
            .as_array()
            .unwrap()
            .contains(&json!("throttle"))
    );
    let experiment = read(URL, THROTTLE).unwrap();
    let explained = explain(&experiment, &format());
    assert!(
        explained.contains("f: throttle service (64 kbit/s)"),
        "{explained}"
    );
}

#[test]
fn a_fault_that_the_deployment_cannot_inject_is_not_confirmed() {
    let record = run(&read(URL, THROTTLE).unwrap(), &Capabilities::default());
    assert_eq!(
        record.problem.as_deref(),
        Some("this target does not support `throttle`")
    );
    assert_eq!((record.effective, record.healed), (None, None));
}
