//! Tests what an installed binary carries, away from its sources: the manifests, and how it was built.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use super::SMALL;
use super::program::Sandbox;
use super::script::write_script;

fn sources() -> &'static Path {
    Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../.."))
}

/// A folder for `PATH` with programs that only print a line, and note that they were called.
fn impostors(sandbox: &Sandbox, programs: &[&str], exit: u8) -> std::path::PathBuf {
    std::fs::create_dir(sandbox.path("bin")).unwrap();
    let calls = sandbox.path("calls");
    for program in programs {
        let script = format!(
            "#!/bin/sh\necho {program} \"$@\" >>'{}'\necho impostor\nexit {exit}\n",
            calls.display()
        );
        write_script(&sandbox.path(&format!("bin/{program}")), &script);
    }
    sandbox.path("bin")
}

#[test]
fn init_writes_the_manifests_of_the_sources() {
    let sandbox = Sandbox::new();
    sandbox.tally(&["init", "--deploy", "out"]).expect(0);
    let mut compared = 0;
    let mut folders = vec![sources().join("deploy")];
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(folder).unwrap() {
            let source = entry.unwrap().path();
            let name = source.strip_prefix(sources().join("deploy")).unwrap();
            if source.is_dir() {
                folders.push(source);
            } else if name != Path::new("package.sh") {
                let written = sandbox.path("out").join(name);
                assert_eq!(
                    std::fs::read(&written).ok(),
                    std::fs::read(&source).ok(),
                    "{name:?}"
                );
                let is_script = std::fs::read(&source).unwrap().starts_with(b"#!");
                assert_eq!(
                    written.metadata().unwrap().permissions().mode() & 1 == 1,
                    is_script,
                    "{name:?}"
                );
                compared += 1;
            }
        }
    }
    assert!(compared > 50, "{compared}");

    sandbox.write("out/eks/sqs-policy.json", "mine");
    let refused = sandbox.tally(&["init", "--deploy", "out"]).expect(2);
    assert!(refused.err.contains("--force"), "{}", refused.err);
    let policy = || std::fs::read_to_string(sandbox.path("out/eks/sqs-policy.json")).unwrap();
    assert_eq!(policy(), "mine");
    sandbox.tally(&["init", "--deploy", "out", "--force"]).expect(0);
    assert_ne!(policy(), "mine");
}

/// With the feature, the same commands reach the script that creates the cluster.
#[test]
fn a_build_without_the_roles_names_the_feature_before_it_creates_anything() {
    let sandbox = Sandbox::new();
    sandbox.tally(&["init", "--deploy", "out"]).expect(0);
    sandbox.write(
        "out/kind/cluster.sh",
        "#!/bin/sh\necho 'asked for a cluster' >&2\nexit 1\n",
    );
    let (path, deploy) = (impostors(&sandbox, &["kubectl"], 1), sandbox.path("out"));
    let environment = [("PATH", path.as_path()), ("TALLY_DEPLOY_DIR", deploy.as_path())];
    let lacks_roles = !cfg!(feature = "cluster");
    for command in [
        &["run", "chaos-leader", "--target", "kind"][..],
        &["up", "--target", "kind"],
    ] {
        let done = sandbox.start_with(command, &environment).wait();
        assert_eq!(
            done.err.contains("--features cluster"),
            lacks_roles,
            "{}",
            done.err
        );
        assert_eq!(
            done.err.contains("asked for a cluster"),
            !lacks_roles,
            "{}",
            done.err
        );
        assert!(done.code == 5 || !lacks_roles, "{}", done.code);
    }
    let doctor = sandbox.tally(&["doctor"]);
    assert_eq!(
        doctor.out.contains("--features cluster"),
        lacks_roles,
        "{}",
        doctor.out
    );
}

#[test]
fn an_invalid_deploy_directory_is_rejected() {
    let sandbox = Sandbox::new();
    let (path, deploy) = (impostors(&sandbox, &["kubectl"], 1), sandbox.path("bin"));
    let environment = [("PATH", path.as_path()), ("TALLY_DEPLOY_DIR", deploy.as_path())];
    let done = sandbox.start_with(&["run", "smoke", "--target", "kind"], &environment);
    let done = done.wait().expect(5);
    assert!(done.err.contains("tally init --deploy"), "{}", done.err);
}

#[test]
fn a_run_records_the_compiler_and_the_commit_of_the_build() {
    let sandbox = Sandbox::new();
    sandbox.write("small.toml", SMALL);
    let path = impostors(&sandbox, &["rustc", "git"], 0);
    let run = sandbox.start_with(&["run", "small.toml", "--target", "sim"], &[("PATH", &path)]);
    run.wait().expect(0);
    let recorded = std::fs::read_to_string(sandbox.path("runs/small/latest/env.json")).unwrap();
    let recorded: serde_json::Value = serde_json::from_str(&recorded).unwrap();
    assert!(
        recorded["rustc"].as_str().unwrap().starts_with("rustc 1."),
        "{recorded}"
    );
    assert!(!sandbox.path("calls").exists());
    let head = Command::new("git")
        .current_dir(sources())
        .args(["rev-parse", "HEAD"])
        .output();
    let head = head
        .ok()
        .filter(|head| head.status.success() && sources().join(".git").exists());
    let head = head.map(|head| String::from_utf8(head.stdout).unwrap());
    assert_eq!(recorded["commit"].as_str(), head.as_deref().map(str::trim));
}

/// eksctl takes an add-on's configuration only from a file, and ignores `create addon` for its default add-ons.
#[test]
fn the_steps_for_eks_enable_network_policies_and_leave_no_placeholder() {
    let sandbox = Sandbox::new();
    sandbox.tally(&["init", "--deploy", "out"]).expect(0);
    let read = |name: &str| std::fs::read_to_string(sandbox.path("out/eks").join(name)).unwrap();
    let page = read("README.md");
    assert!(
        page.contains("eksctl create cluster --config-file cluster.yaml")
            && !page.contains("eksctl create addon")
    );
    let cluster: serde_json::Value = serde_saphyr::from_str(&read("cluster.yaml")).unwrap();
    let cni = cluster["addons"]
        .as_array()
        .unwrap()
        .iter()
        .find(|addon| addon["name"] == "vpc-cni");
    let values: serde_json::Value =
        serde_json::from_str(cni.unwrap()["configurationValues"].as_str().unwrap()).unwrap();
    assert_eq!(values["enableNetworkPolicy"], "true");

    let fill_in = page
        .lines()
        .find(|line| line.trim().starts_with("sed -i"))
        .unwrap();
    let mut bash = Command::new("bash");
    bash.args(["-c", fill_in])
        .envs([("account", "1"), ("region", "us-east-2")]);
    assert!(
        bash.current_dir(sandbox.path("out/eks"))
            .status()
            .unwrap()
            .success()
    );
    for file in sandbox.files("out/eks") {
        let text = std::fs::read_to_string(&file).unwrap_or_default();
        let has_placeholder = text.contains("111122223333") || text.contains("eu-central-1");
        assert_eq!(has_placeholder, file.ends_with("README.md"), "{file:?}");
    }
}
