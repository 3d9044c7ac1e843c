//! What the set-up of a kind cluster asks of this machine. Every program that could change the machine is a stand-in.

use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;

use super::program::{Sandbox, skip};
use super::script::write_script;

const HARMLESS: [&str; 16] = [
    "awk", "bash", "cat", "date", "dirname", "grep", "head", "mkdir", "mktemp", "rm", "seq", "sort", "tail",
    "tee", "touch", "timeout",
];

/// Root on a machine with a working Docker that is not Debian's package, with kubectl, and without kind.
struct Machine(Sandbox);

impl Machine {
    fn new() -> Self {
        let machine = Self(Sandbox::new());
        machine.0.tally(&["init", "--deploy", "deploy"]).expect(0);

        let bin = machine.0.path("bin");
        std::fs::create_dir(&bin).unwrap();
        let path = std::env::var_os("PATH").unwrap();
        for name in HARMLESS {
            let mut places = std::env::split_paths(&path).map(|folder| folder.join(name));
            symlink(places.find(|place| place.is_file()).unwrap(), bin.join(name)).unwrap();
        }

        for (name, script) in [
            ("id", "echo 0"),
            ("docker", ""),
            ("kubectl", ""),
            ("sysctl", "echo 1000000"),
            ("dpkg-query", "exit 1"),
            ("apt-get", "case $* in *update*) ;; *) exit 1; esac"),
        ] {
            machine.stand_in(name, script);
        }
        machine
    }

    fn stand_in(&self, name: &str, script: &str) {
        let calls = self.0.path("calls");
        let script = format!(
            "#!/bin/sh\necho {name} \"$*\" >>'{}'\n{script}\n",
            calls.display()
        );
        write_script(&self.0.path(&format!("bin/{name}")), &script);
    }

    /// Whether `cluster.sh up` succeeds.
    fn script_up(&self) -> bool {
        self.script(&["up"]).is_ok()
    }

    /// Runs `cluster.sh`; the error is what it printed.
    fn script(&self, arguments: &[&str]) -> Result<(), String> {
        let mut script = Command::new(self.0.path("bin/bash"));
        script
            .arg("deploy/kind/cluster.sh")
            .args(arguments)
            .current_dir(self.0.path(""))
            .env_clear();
        script
            .env("PATH", self.0.path("bin"))
            .env("TALLY_KIND_CACHE", self.0.path("cache"));
        let done = script.output().unwrap();
        done.status
            .success()
            .then_some(())
            .ok_or_else(|| String::from_utf8(done.stderr).unwrap())
    }

    /// The error of `tally up`.
    fn tally_up(&self) -> String {
        let [bin, deploy, cache] = ["bin", "deploy", "cache"].map(|name| self.0.path(name));
        let environment = [
            ("PATH", &*bin),
            ("TALLY_DEPLOY_DIR", &deploy),
            ("TALLY_KIND_CACHE", &cache),
        ];
        let up = self
            .0
            .start_with(&["up", "--target", "kind", "--no-build"], &environment);
        up.wait().expect(6).err
    }

    fn calls(&self) -> String {
        std::fs::read_to_string(self.0.path("calls")).unwrap_or_default()
    }
}

#[test]
fn tally_installs_nothing_and_names_the_command_that_does() {
    let machine = Machine::new();
    let error = machine.tally_up();
    assert!(
        error.contains("missing: kind") && error.contains("deploy/kind/cluster.sh up"),
        "{error}"
    );

    machine.stand_in("kind", "echo 'ERROR: failed to pull image' >&2; exit 1");
    let error = machine.tally_up();
    assert!(
        error.contains("cannot be pulled") && error.contains("deploy/kind/cluster.sh up"),
        "{error}"
    );

    let calls = machine.calls();
    assert!(
        !calls.contains("apt-get") && !calls.contains("sysctl") && !calls.contains("kind delete"),
        "{calls}"
    );
}

#[test]
fn the_script_leaves_a_working_docker_alone() {
    if !Path::new("/etc/debian_version").exists() {
        return skip("the script installs only on Debian");
    }
    let machine = Machine::new();
    machine.script_up();

    let calls = machine.calls();
    assert!(
        calls.contains("apt-get indextargets"),
        "it did not look for kind: {calls}"
    );
    assert!(!calls.contains(" install "), "{calls}");
}

#[test]
fn a_wrapped_kind_creates_the_cluster_and_the_current_context_stays() {
    let machine = Machine::new();
    machine.0.write("context", "mine\n");
    machine.stand_in("kind", "[ $1 != create ] || { cat; echo kind-tally >context; }");
    machine.stand_in(
        "kubectl",
        "case $2 in current-context) cat context;; use-context) echo $3 >context; esac",
    );

    assert!(machine.script_up());
    assert!(machine.calls().contains("kind create cluster"));
    assert_eq!(
        std::fs::read_to_string(machine.0.path("context")).unwrap(),
        "mine\n"
    );
}

/// Results on kind are to hold for a stock cluster.
#[test]
fn a_cluster_keeps_the_default_cpu_weights() {
    let machine = Machine::new();
    machine.stand_in("kind", "[ $1 != create ] || cat");
    assert!(machine.script_up());
    let calls = machine.calls();
    assert!(
        !calls.contains("--cpu-shares") && !calls.contains("CPUWeight"),
        "{calls}"
    );
}

#[test]
fn metrics_server_goes_only_to_tallys_cluster_and_is_removed_if_its_image_is_missing() {
    let machine = Machine::new();
    machine.stand_in("kubectl", "case $* in *'get apiservice'*) exit 1; esac");
    machine.script(&["metrics", "--name", "mine"]).unwrap_err();
    assert!(!machine.calls().contains("apply"));
    machine.script(&["metrics"]).unwrap();
    assert!(machine.calls().contains("--kubelet-insecure-tls") && !machine.calls().contains("delete"));

    machine.stand_in(
        "kubectl",
        "case $* in *apiservice*) exit 1;; *pods*) echo ErrImagePull; esac",
    );
    assert!(
        machine
            .script(&["metrics"])
            .unwrap_err()
            .contains("cannot be pulled")
    );
    assert!(machine.calls().contains("delete"));
}

#[test]
fn the_scripts_of_another_project_are_not_run() {
    let machine = Machine::new();
    machine
        .0
        .write("deploy/base/namespaces.yaml", "kind: Namespace\n");

    assert!(machine.tally_up().contains("has no manifests"));
    assert_eq!(machine.calls(), "");
}
