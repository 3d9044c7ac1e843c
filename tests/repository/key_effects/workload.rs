//! Keys of experiments with a workload on Kubernetes: for each, what is changed in the file.

/// A file with every key, as far as they go together.
pub(crate) const FILE: &str = r#"
version = 1
name = "checkout"
phases = { warmup = "1s", measure = "10s", drain = "10s" }
[target]
workload = "shop/deployment/checkout"
service = "front"
port = "http"
manifest = "fast.yaml"
[[load]]
name = "look"
pattern = "constant"
rate = "20/s"
request = "GET /"
[[fault]]
name = "lose-one"
kind = "pod-delete"
selector = "app=checkout"
at = "2s"
for = "2s"
[safety]
contexts = ["kind-shop"]
min_ready = 2
"#;

/// Each row has a key, and the text replacement in the file that changes it.
pub(crate) const KEYS: &[(&str, &str, &str)] = &[
    ("target.workload", "deployment", "statefulset"),
    ("target.service", "\"front\"", "\"back\""),
    ("target.port", "\"http\"", "\"8080\""),
    ("target.manifest", "fast.yaml", "slow.yaml"),
    (
        "target.scaler",
        "manifest = \"fast.yaml\"",
        "scaler = \"./mine.py\"",
    ),
    (
        "target.patch",
        "manifest = \"fast.yaml\"",
        "patch = \"spec: {maxReplicas: 9}\"",
    ),
    (
        "target.agent_image",
        "[target]",
        "[target]\nagent_image = \"tally:1\"",
    ),
    (
        "target.agent_pod",
        "[target]",
        "[target]\nagent_pod = \"spec: {}\"",
    ),
    (
        "safety.recreate_autoscaler",
        "[safety]",
        "[safety]\nrecreate_autoscaler = true",
    ),
    ("fault.selector", "selector = \"app=checkout\"\n", ""),
    ("safety.contexts", "kind-shop", "kind-other"),
    ("safety.min_ready", "min_ready = 2", "min_ready = 3"),
];

/// `port_forward` cannot be combined with faults, so it has its own file.
pub(crate) fn port_forward() -> (&'static str, String, String) {
    let file = [
        &FILE[..FILE.find("[[fault]]").unwrap()],
        &FILE[FILE.find("[safety]").unwrap()..],
    ]
    .concat();
    (
        "target.port_forward",
        file.replace("[target]", "[target]\nport_forward = true"),
        file,
    )
}
