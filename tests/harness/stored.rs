//! What the release build of commit c84a979a stored still opens. `tests/stored.py` opens larger archives, with platforms.

use std::process::Command;

use super::program::Sandbox;

/// Three runs, and two certified answers with their keys.
const ARCHIVE: &[u8] = include_bytes!("../stored/c84a979.tar.zst");

fn unpacked() -> Sandbox {
    let sandbox = Sandbox::new();
    let archive = sandbox.path("stored.tar");
    std::fs::write(&archive, zstd::decode_all(ARCHIVE).unwrap()).unwrap();
    let mut tar = Command::new("tar");
    tar.arg("-xf").arg(archive).current_dir(sandbox.path(""));
    assert!(tar.status().unwrap().success());
    sandbox
}

#[test]
fn stored_runs_check_and_render_as_they_did() {
    let sandbox = unpacked();
    for (name, code, verdict) in [
        ("notes", 0, "PASS"),
        ("forgetful", 4, "UNSAFE"),
        ("pool", 0, "PASS"),
    ] {
        let (run, page) = (format!("runs/{name}/latest"), format!("{name}.html"));
        sandbox.tally(&["check", &run]).expect(code);
        let summary = sandbox.tally(&["report", &run, "--out", &page]).expect(0).out;
        assert!(summary.contains(verdict), "{name}: {summary}");
        let page = std::fs::read_to_string(sandbox.path(&page)).unwrap();
        assert!(page.contains(verdict), "{name}");
    }
}

#[test]
fn stored_answers_verify() {
    let sandbox = unpacked();
    for answer in ["answer.json", "http-answer.json"] {
        sandbox
            .tally(&["verify", answer, "--keys", "keys.json"])
            .expect(0);
    }
}
