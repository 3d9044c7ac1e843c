//! `tally sim --calibrate`, and what simulated reports say about their error.

use super::program::{Sandbox, skip, turn};

const EXPERIMENT: &str = r#"
version = 1
name = "small"
phases = { measure = "1s", drain = "10s" }
platform = { protocol = "none", scaler = "fixed-1" }
load = [{ name = "flat", rate = "20/s", expr = { kind = "flat" } }]
expect = [{ that = "lost == 0" }]
"#;

#[test]
fn a_calibration_is_used_stated_and_replayed() {
    let _turn = turn();
    let sandbox = Sandbox::new();
    let file = sandbox.write("small.toml", EXPERIMENT);
    let simulate = || sandbox.tally(&["run", &file, "--target", "sim"]);
    assert!(simulate().expect(0).out.contains("Simulated with built-in costs"));
    let stored = sandbox.path("runs/calibration.json");
    std::fs::write(&stored, "{").unwrap();
    assert!(simulate().expect(2).err.contains("calibration.json"));

    let result = sandbox.tally(&["sim", "--calibrate", &file, "--seeds", "2", "--json"]);
    if result.err.contains("fewer than two local runs were valid") {
        return skip("the machine is too busy for a calibration");
    }
    let result = result.json();
    let predictions = result["calibration"]["predictions"].as_array().unwrap();
    let ratios = predictions
        .iter()
        .map(|one| one["simulated"].as_f64().unwrap() / one["measured"].as_f64().unwrap());
    let lowest = ratios.reduce(f64::min).unwrap();
    let report = simulate().expect(0).out;
    assert!(
        report.contains(&format!("calibrated costs, which predicted {lowest:.2} to")),
        "{report}"
    );
    std::fs::remove_file(stored).unwrap();
    sandbox.tally(&["replay", "small/latest"]).expect(0);
}
