//! The defaults of a shared pool, and the settings that do not go with one.

use tally_config::parse;
use tally_model::{PlatformConfig, Scaler};
use tally_platform_config::{PlatformExperiment, format};

/// The platform with these keys, or the first problem.
fn platform(keys: &str) -> Result<PlatformConfig, String> {
    let text = format!(
        "version = 1\nname = 'x'\nphases = {{ measure = '20s', drain = '40s' }}\n[platform]\n{keys}\n\
         [[load]]\nname = 'a'\nrate = '50/s'\nexpr = {{ kind = 'flat' }}\n"
    );
    match parse(&text, format()) {
        Ok(experiment) => Ok(experiment.platform().clone()),
        Err(problems) => Err(problems[0].message.clone()),
    }
}

#[test]
fn a_shared_pool_has_the_slots_that_one_cpu_can_serve() {
    for (keys, slots, scaler) in [
        ("", 16, Scaler::Kalman),
        ("scaler = 'threshold'\nslots = 3", 3, Scaler::Threshold),
        ("work = { mean = '5ms', cpu = 25 }", 4, Scaler::Kalman),
        ("work = { mean = '5ms', kind = 'spin' }", 1, Scaler::Kalman),
        ("in_flight = 8", 8, Scaler::Kalman),
    ] {
        let config = platform(&format!("pools = 'shared'\n{keys}")).unwrap();
        assert_eq!((config.slots, config.scaler), (slots, scaler), "{keys}");
    }
}

#[test]
fn modules_and_synthetic_functions_get_their_layers_in_the_order_of_their_names() {
    let functions = "functions = { c = { mean = '1s' }, b = 'b.wasm', a = { mean = '1s' } }";
    let layers = |pools| {
        platform(&format!("pools = '{pools}'\n{functions}"))
            .unwrap()
            .function_layers
    };
    assert_eq!(layers("per-function"), ["a", "b", "c"]);
    assert!(layers("shared").is_empty());
}

#[test]
fn a_shared_pool_may_have_spares() {
    let config = platform("pools = 'shared'\nspares = 1").unwrap();
    assert_eq!(config.scaling.spares, Some(1));
}

#[test]
fn settings_that_would_be_ignored_or_misread_are_refused() {
    for (keys, cause) in [
        ("pools = 'shared'\npreset = 'report'", "polls a queue"),
        (
            "pools = 'per-function'\nfunctions.f.mean = '1s'\nscaler = 'clairvoyant'",
            "plans for each operation",
        ),
        ("slots = 2\nshadows = ['dc2-ps']", "as one slot"),
        ("pools = 'per-function'", "needs 1 to 250 `functions`"),
        ("slots = 65", "`in_flight` is 64"),
    ] {
        let problem = platform(keys).unwrap_err();
        assert!(problem.contains(cause), "{keys}: {problem}");
    }
}
