//! Which crate may use which library.

const KUBERNETES: &[&str] = &[
    "tally-kubernetes",
    "tally-platform-kubernetes",
    "tally-kubernetes-target",
];

/// External crates with IO or an SDK, and the only crates of the workspace that may use each.
pub(crate) const FENCES: &[(&str, &[&str])] = &[
    ("fuser", &["tally-disk"]),
    ("netlink-packet-route", &["tally-network"]),
    ("axum", &["tally-http"]),
    ("hyper", &["tally-listen", "tally-sqs-server"]),
    // kube lets only a client that is built from these two set `TCP_NODELAY`.
    ("hyper-util", &["tally-listen", "tally-kubernetes"]),
    ("tower", &["tally-listen", "tally-sqs-server", "tally-kubernetes"]),
    ("aws-config", &["tally-sqs"]),
    ("aws-sdk-sqs", &["tally-sqs"]),
    ("aws-smithy-http-client", &["tally-sqs"]),
    ("rcgen", &["tally-listen"]),
    ("tokio-rustls", &["tally-listen"]),
    ("wasmtime", &["tally-wasm"]),
    ("wasmparser", &["tally-wasm"]),
    ("redb", &["tally-embedded"]),
    ("prost", &["tally-wire", "tally-etcd"]),
    (
        "tonic",
        &[
            "tally-wire",
            "tally-etcd",
            "tally-grpc",
            "tally-process",
            "tally-local",
            "tally-pods",
        ],
    ),
    (
        "tonic-health",
        &["tally-grpc", "tally-process", "tally-local", "tally-pods"],
    ),
    ("kube", KUBERNETES),
    ("k8s-openapi", KUBERNETES),
    ("tonic-prost", &["tally-wire", "tally-etcd"]),
    ("ed25519-dalek", &["tally-consensus"]),
    ("rsa", &["tally-consensus"]),
    // SQS identifies messages by MD5; it is not used for security.
    ("md-5", &["tally-consensus", "tally-sqs-server"]),
    ("plotters", &["tally-reports", "tally-platform-reports"]),
    ("minijinja", &["tally-reports"]),
    ("csv", &["tally-tables"]),
    // Files, and the bodies of responses.
    ("encoding_rs", &["tally-tables", "tally-request"]),
    ("postgres-protocol", &["tally-clients"]),
    ("h2", &["tally-clients", "tally-container-target"]),
    (
        "clap",
        &[
            "tally",
            "tally-benches",
            "tally-commands",
            "tally-platform-commands",
            "tally-output",
        ],
    ),
    ("clap_complete", &["tally-commands"]),
    ("clap_mangen", &["tally-commands"]),
    ("indicatif", &["tally-output"]),
    ("miette", &["tally-output"]),
    (
        "httparse",
        &["tally-clients", "tally-platform-target", "tally-proxy"],
    ),
    ("zstd", &["tally-clients", "tally-history", "tally-wasm"]),
    ("flate2", &["tally-clients"]),
    ("rustls", &["tally-clients"]),
    ("serde_json_path", &["tally-request"]),
    ("prost-reflect", &["tally-request"]),
    ("protox", &["tally-load"]),
    ("testcontainers", &["tally-containers"]),
];

/// External crates that pure logic may not depend on: each brings a clock, a socket, a thread or a runtime.
pub(crate) const IMPURE: &[&str] = &[
    "tokio",
    "tokio-util",
    "tokio-stream",
    "futures",
    "tracing",
    "rustix",
    "socket2",
    "thread-priority",
    "tempfile",
];

/// Crates that do no IO themselves: all logic, and the parts of the harness that only compute.
pub(crate) const PURE: &[&str] = &[
    "tally-base",
    "tally-condition",
    "tally-platform-config",
    "tally-model",
    "tally-expression",
    "tally-consensus",
    "tally-scaling",
    "tally-substrate",
    "tally-roles",
    "tally-simulated",
    "tally-request",
    "tally-openapi",
    "tally-config",
    "tally-workloads",
];
