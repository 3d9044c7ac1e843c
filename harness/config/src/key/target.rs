//! Keys of `[target]`, `[[program]]` and `[[check]]`: a service of the user's own.

use super::HOUR;
use crate::runtime;
use crate::section::{Key, Kind, Section, Word, join, optional, required};

/// Versions of HTTP.
const HTTP: &[Word] = &[
    ("1.1", "HTTP/1.1, a request at a time on each connection."),
    ("2", "HTTP/2, by ALPN with https and at once with http."),
];

const MOMENTS: &[Word] = &[
    ("answer", "Every answer to the load."),
    (
        "after",
        "What was acknowledged is asked for again with `request`: the latest after each fault, all of it after the load.",
    ),
];

pub(crate) static TARGET: Section = Section {
    title: "[target]",
    keys: &KEYS,
    instead: &[
        ("base_url", "`url` says where the service is"),
        (
            "host",
            "`url` says where the service is: `url = \"http://127.0.0.1:8080\"`",
        ),
        (
            "cmd",
            "`command` is the program with its arguments: `command = [\"./orders\", \"--port\", \"{{ port }}\"]`",
        ),
        (
            "args",
            "`command` is the program with its arguments: `command = [\"./orders\", \"--port\", \"{{ port }}\"]`",
        ),
        ("env", "`environment` has the variables of the program"),
        ("cwd", "`folder` says where the program runs"),
    ],
};

const KEYS: [Key; OWN.len() + runtime::KEYS.len()] = join(&[OWN, &runtime::KEYS]);

/// Keys of `[target]` that belong to no runtime.
const OWN: &[Key] = &[
    optional(
        "url",
        Kind::Text,
        "Where the service is: `http://127.0.0.1:8080`.",
    ),
    optional(
        "workload",
        Kind::Text,
        "Which Deployment or StatefulSet on Kubernetes it is: `shop/deployment/checkout`. Its Service and autoscaler are found.",
    ),
    optional(
        "service",
        Kind::Text,
        "workload: which Service leads to it, if several do.",
    ),
    optional(
        "port",
        Kind::Text,
        "workload: name or number of the Service's port, if it has several.",
    ),
    optional(
        "manifest",
        Kind::Text,
        "workload: file of a HorizontalPodAutoscaler, or a ScaledObject of KEDA, that replaces its autoscaler during a trial.",
    ),
    optional(
        "patch",
        Kind::Text,
        "workload: a merge patch or JSON patch that changes its autoscaler during a trial: `spec: {maxReplicas: 9}`.",
    ),
    optional(
        "port_forward",
        Kind::Flag,
        "workload: send the load to its pods through the API server. Slow, for a first look. Default false.",
    ),
    optional(
        "agent_image",
        Kind::Text,
        "workload: the image of Tally that sends the load with `--in-cluster`. Default tally:dev.",
    ),
    optional(
        "scaler",
        Kind::Text,
        "workload: [a program of your own](../guides/custom-autoscaler.md#a-workload-on-kubernetes) that takes the place of its autoscaler during a trial: `./mine.py`.",
    ),
    optional(
        "command",
        Kind::Texts,
        "Program and arguments that Tally starts and stops: `[\"./orders\", \"--port\", \"{{ port }}\"]`.",
    ),
    optional(
        "environment",
        Kind::Pairs,
        "Variables for `command`, beside those of Tally's own environment.",
    ),
    optional(
        "folder",
        Kind::Text,
        "Where `command` runs. Default the folder of this file.",
    ),
    optional(
        "ready",
        Kind::Text,
        "Asked until the answer's status is below 400: `GET /healthz`. Default: until `GET /` gets any answer.",
    ),
    optional(
        "patience",
        Kind::Duration { min: 1, max: HOUR },
        "How long the service may take until it is ready; the last question gets its full `timeout`. Default 30s for one that Tally starts and for a `workload`, 2s for any other.",
    ),
    optional(
        "headers",
        Kind::Headers,
        "Of every request: `{ authorization = \"Bearer {{ env.TOKEN }}\" }`.",
    ),
    optional(
        "proto",
        Kind::Text,
        "gRPC: the `.proto` file of the service, or a set of descriptors as `buf build -o` and `protoc --descriptor_set_out` write it.",
    ),
    optional(
        "import_paths",
        Kind::Texts,
        "gRPC: folders with what that file imports, unless it lies beside or above it.",
    ),
    optional(
        "http",
        Kind::Choice {
            of: HTTP,
            instead: &[],
        },
        "Version of HTTP. Default 1.1, and 2 for gRPC.",
    ),
    optional(
        "ca",
        Kind::Text,
        "File of certificate authorities in PEM, instead of the system's.",
    ),
    optional(
        "cert",
        Kind::Text,
        "File with a client certificate in PEM; needs `key`.",
    ),
    optional("key", Kind::Text, "File with its key in PEM."),
    optional("insecure", Kind::Flag, "Believe any certificate. Default false."),
    optional(
        "timeout",
        Kind::Duration { min: 1, max: HOUR },
        "How long an answer may take; what became of the request is unknown after that. Default 10s.",
    ),
    optional(
        "attempts",
        Kind::Integer { min: 1, max: 64 },
        "How often a request is sent at most. More than 1 doubles what a service does unless it honours the id. Default 1.",
    ),
    optional(
        "connections",
        Kind::Integer { min: 1, max: 20_000 },
        "The most open connections, of all loads and the read-back together. Waiting for one counts as latency; at the default of 1024 it voids the trial instead.",
    ),
    optional(
        "preconnect",
        Kind::Integer { min: 0, max: 20_000 },
        "Connections to open before the first request, so that latency leaves out handshakes; a few spare ones are then kept open too. They block a server that serves one connection at a time. Default 0.",
    ),
    optional(
        "connect_to",
        Kind::Text,
        "Where connections go instead of to the host of `url`, which stays the name that is asked for: `127.0.0.1:8443`.",
    ),
    optional(
        "redirects",
        Kind::Integer { min: 0, max: 50 },
        "How often an answer may send a request on to another place of the same server. Default 0: a redirect is the answer.",
    ),
    optional(
        "max_answer",
        Kind::Size {
            min: 1 << 10,
            max: 1 << 30,
        },
        "The longest answer that is read, head and body as they are sent. Default 1MiB.",
    ),
];

pub(crate) static PROGRAM: Section = Section {
    title: "[[program]]",
    keys: &[
        required("name", Kind::Name, "What faults and `{{ port.NAME }}` call it."),
        required(
            "command",
            Kind::Texts,
            "Program and arguments: `[\"redis-server\", \"--port\", \"{{ port.redis }}\", \"--dir\", \"{{ folder }}\"]`.",
        ),
        optional(
            "environment",
            Kind::Pairs,
            "Variables for it, beside those of Tally's own environment.",
        ),
        optional(
            "folder",
            Kind::Text,
            "Where it runs. Default the folder of this file.",
        ),
    ],
    instead: &[],
};

pub(crate) static CHECK: Section = Section {
    title: "[[check]]",
    keys: &[
        required("name", Kind::Name, "Name of the check; reports use it."),
        required(
            "that",
            Kind::Text,
            "A condition on an answer: `status == 201 && json('$.key') == id`.",
        ),
        optional(
            "load",
            Kind::Name,
            "Only answers to this load. Default all loads.",
        ),
        optional(
            "when",
            Kind::Choice {
                of: MOMENTS,
                instead: &[],
            },
            "What is checked. Default answer.",
        ),
        optional(
            "request",
            Kind::Text,
            "after: what is asked, with the values of the request that was acknowledged: `GET /orders/{{ id }}`.",
        ),
        optional("headers", Kind::Headers, "after: headers of that request."),
        optional("body", Kind::Text, "after: its body."),
        optional(
            "count",
            Kind::Text,
            "after: how many there are, `count('$.items')`; none is a loss, more than one a duplicate.",
        ),
        optional(
            "within",
            Kind::Duration { min: 0, max: HOUR },
            "after: how long a missing write is read again before it counts as lost. Default the drain phase.",
        ),
        optional(
            "read_your_writes",
            Kind::Flag,
            "after: a write that is missing at first and appears later fails the run. Default false: it is reported as late.",
        ),
    ],
    instead: &[
        (
            "status",
            "`that` has the whole condition: `that = \"status == 200\"`",
        ),
        (
            "expect",
            "`that` has the whole condition: `that = \"status == 200\"`",
        ),
    ],
};
