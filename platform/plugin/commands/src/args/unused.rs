//! Rules that refuse a flag where it would have no effect.
//!
//! The arguments of `rule` are the command, the flags, the condition under which they have no effect, and the hint for
//! the user.

use clap::ArgMatches;
use tally_commands::unused_flags::{Rule, is_given, rule};

const CLUSTER_FLAGS: &[&str] = &["context", "gateway", "any_context"];
const NO_CLUSTER_HINT: &str = "it is about a cluster: add --target kind or kube, or leave it out";
const GATEWAY_UNUSED_HINT: &str = "the gateway is not asked here: leave it out";

pub(crate) const RULES: &[Rule] = &[
    rule(
        "run",
        CLUSTER_FLAGS,
        |matches| !is_on_cluster(matches),
        NO_CLUSTER_HINT,
    ),
    rule(
        "run",
        &["attach"],
        |matches| target(matches) != Some("local"),
        "elsewhere every trial starts a platform with its own settings; leave it out",
    ),
    rule(
        "evaluate",
        CLUSTER_FLAGS,
        |matches| !is_on_cluster(matches),
        NO_CLUSTER_HINT,
    ),
    rule(
        "up",
        CLUSTER_FLAGS,
        |matches| !is_on_cluster(matches),
        NO_CLUSTER_HINT,
    ),
    rule(
        "down",
        CLUSTER_FLAGS,
        |matches| !is_on_cluster(matches),
        NO_CLUSTER_HINT,
    ),
    rule(
        "status",
        CLUSTER_FLAGS,
        |matches| !is_on_cluster(matches),
        NO_CLUSTER_HINT,
    ),
    rule("down", &["gateway"], is_on_cluster, GATEWAY_UNUSED_HINT),
    rule("status", &["gateway"], is_on_cluster, GATEWAY_UNUSED_HINT),
    rule(
        "up",
        &["no_build"],
        |matches| target(matches) != Some("kind"),
        "images are built for --target kind alone",
    ),
    rule(
        "down",
        &["delete_cluster"],
        |matches| target(matches) != Some("kind"),
        "only a cluster that Tally made is removed: --target kind",
    ),
    rule(
        "up",
        &["port"],
        is_on_cluster,
        "on a cluster the gateway has the port of its service",
    ),
    rule("up", &["wait"], is_on_cluster, "pods are given four minutes"),
    rule(
        "calc",
        &["trace", "wait", "gateway"],
        |matches| matches.get_flag("reference"),
        "--reference computes at once and here, without tasks and certificates",
    ),
    rule(
        "explain",
        &["what"],
        |matches| is_given(matches, "expr"),
        "--expr explains an expression; ask for one thing at a time",
    ),
    rule(
        "init",
        &["deploy"],
        |matches| matches.get_flag("list"),
        "--list writes nothing",
    ),
    rule(
        "sim",
        &["protocols", "shrink", "trace", "coverage"],
        |matches| is_given(matches, "files"),
        "it is about a swarm, which has no files; `tally replay latest` prints what happened in a run",
    ),
    rule(
        "sim",
        &["set", "start_delay"],
        |matches| !is_given(matches, "files"),
        "it changes a file, and a swarm has none",
    ),
    rule(
        "sim",
        &["minutes", "protocols", "shrink", "trace", "coverage"],
        |matches| is_given(matches, "twins"),
        "--twins runs every scenario, however long that takes",
    ),
    rule(
        "replay",
        &["trial"],
        |matches| is_given(matches, "seed"),
        "a seed of a swarm is one trial",
    ),
    rule(
        "replay",
        &["protocols", "expect"],
        |matches| is_given(matches, "run"),
        "a run knows its protocol and its trace",
    ),
    rule(
        "serve",
        &["listen", "data", "health", "message_bytes"],
        |matches| {
            let role = matches.get_one::<super::serve::Role>("role");
            role != Some(&super::serve::Role::Queue)
        },
        "it is about `serve queue`",
    ),
];

fn target(matches: &ArgMatches) -> Option<&str> {
    matches.get_one::<String>("target").map(String::as_str)
}

fn is_on_cluster(matches: &ArgMatches) -> bool {
    matches!(target(matches), Some("kind" | "kube"))
}
