//! Refuses flags that have no effect beside others, so that nobody relies on them.

use clap::parser::ValueSource;
use clap::{ArgMatches, Command};

/// Flags of a command, and when they have no effect.
struct Rule {
    command: &'static str,
    /// The flags' clap ids.
    flags: &'static [&'static str],
    idle: fn(&ArgMatches) -> bool,
    why: &'static str,
}

const CLUSTER: &[&str] = &["context", "gateway", "any_context"];
const NO_CLUSTER: &str = "it is about a cluster: add --target kind or kube, or leave it out";
const NOT_ASKED: &str = "the gateway is not asked here: leave it out";

const fn rule(
    command: &'static str,
    flags: &'static [&'static str],
    idle: fn(&ArgMatches) -> bool,
    why: &'static str,
) -> Rule {
    Rule {
        command,
        flags,
        idle,
        why,
    }
}

const RULES: &[Rule] = &[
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
        &["place", "template", "from", "deploy", "force"],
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
        "--twins plays every scenario there is, whatever it takes",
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
            let role = given.get_one::<super::Role>("role");
            role != Some(&super::Role::Queue)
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

/// True for a flag on the command line. Environment variables do not count: they are set for many commands.
fn is_given(given: &ArgMatches, id: &str) -> bool {
    given.value_source(id) == Some(ValueSource::CommandLine)
}

/// The first flag without an effect, and why it has none.
pub(super) fn without(given: &ArgMatches, whole: &Command) -> Option<String> {
    let (name, given) = given.subcommand()?;
    let command = whole.find_subcommand(name)?;
    let mut rules = RULES
        .iter()
        .filter(|rule| rule.command == name && (rule.idle)(given));
    rules.find_map(|rule| {
        let id = rule.flags.iter().find(|id| is_given(given, id))?;
        let flag = command
            .get_arguments()
            .find(|argument| argument.get_id() == *id)?;
        let shown = match flag.get_long() {
            Some(long) => format!("--{long}"),
            None => flag.get_value_names()?.first()?.to_string(),
        };
        Some(format!("{shown} has no effect here: {}", rule.why))
    })
}
