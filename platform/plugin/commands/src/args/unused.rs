//! When the platform's flags have no effect.

use clap::ArgMatches;
use tally_commands::unused_flags::{Rule, is_given, rule};

const CLUSTER: &[&str] = &["context", "gateway", "any_context"];
const NO_CLUSTER: &str = "it is about a cluster: add --target kind or kube, or leave it out";
const NOT_ASKED: &str = "the gateway is not asked here: leave it out";

pub(crate) const RULES: &[Rule] = &[
    rule("run", CLUSTER, |given| !is_on_cluster(given), NO_CLUSTER),
    rule(
        "run",
        &["attach"],
        |given| target(given) != Some("local"),
        "elsewhere every trial starts a platform with its own settings; leave it out",
    ),
    rule("evaluate", CLUSTER, |given| !is_on_cluster(given), NO_CLUSTER),
    rule("up", CLUSTER, |given| !is_on_cluster(given), NO_CLUSTER),
    rule("down", CLUSTER, |given| !is_on_cluster(given), NO_CLUSTER),
    rule("status", CLUSTER, |given| !is_on_cluster(given), NO_CLUSTER),
    rule("down", &["gateway"], is_on_cluster, NOT_ASKED),
    rule("status", &["gateway"], is_on_cluster, NOT_ASKED),
    rule(
        "up",
        &["no_build"],
        |given| target(given) != Some("kind"),
        "images are built for --target kind alone",
    ),
    rule(
        "down",
        &["delete_cluster"],
        |given| target(given) != Some("kind"),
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
        &["trace", "wait"],
        |given| given.get_flag("reference"),
        "--reference computes at once and here, without tasks and certificates",
    ),
    rule(
        "explain",
        &["what"],
        |given| is_given(given, "expr"),
        "--expr explains an expression; ask for one thing at a time",
    ),
    rule(
        "init",
        &["deploy"],
        |given| given.get_flag("list"),
        "--list writes nothing",
    ),
    rule(
        "sim",
        &["protocols", "shrink", "trace", "coverage"],
        |given| is_given(given, "files"),
        "it is about a swarm, which has no files; `tally replay latest` prints what happened in a run",
    ),
    rule(
        "sim",
        &["set", "start_delay"],
        |given| !is_given(given, "files"),
        "it changes a file, and a swarm has none",
    ),
    rule(
        "sim",
        &["minutes", "protocols", "shrink", "trace", "coverage"],
        |given| is_given(given, "twins"),
        "--twins runs every scenario, however long that takes",
    ),
    rule(
        "replay",
        &["trial"],
        |given| is_given(given, "seed"),
        "a seed of a swarm is one trial",
    ),
    rule(
        "replay",
        &["protocols", "expect"],
        |given| is_given(given, "run"),
        "a run knows its protocol and its trace",
    ),
    rule(
        "serve",
        &["listen", "data", "health", "message_bytes"],
        |given| {
            let role = given.get_one::<super::serve::Role>("role");
            role != Some(&super::serve::Role::Queue)
        },
        "it is about `serve queue`",
    ),
];

fn target(given: &ArgMatches) -> Option<&str> {
    given.get_one::<String>("target").map(String::as_str)
}

fn is_on_cluster(given: &ArgMatches) -> bool {
    matches!(target(given), Some("kind" | "kube"))
}
