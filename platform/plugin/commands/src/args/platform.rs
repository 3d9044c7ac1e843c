//! Flags of the commands for a long-running platform: `up`, `down`, `status`, and those that use it.

use std::path::PathBuf;

use clap::Args;
use clap::builder::{PossibleValue, PossibleValuesParser};
use tally_model::function::{NAME_RULE, is_function_name};
use tally_model::{Protocol, Suite};

/// How two platforms can run on one machine.
const STATE_DIR_HELP: &str = "\
A platform is known by the folder in which its state is kept: TALLY_STATE_DIR, which is ~/.local/state/tally unless it is set.
With another folder there is another platform beside the first:  TALLY_STATE_DIR=$PWD/.tally tally up";

/// The possible values of a flag, each with its help line.
fn one_of(words: &'static [(&'static str, &'static str)]) -> PossibleValuesParser {
    let to_value = |(name, help): &(&'static str, &'static str)| PossibleValue::new(*name).help(*help);
    PossibleValuesParser::new(words.iter().map(to_value))
}

/// Which cluster, for the targets `kind` and `kube`.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct ClusterArgs {
    /// The kubeconfig context [default for `kind`: that of the cluster that Tally creates].
    #[arg(long, value_name = "NAME", help_heading = "On a cluster")]
    pub(crate) context: Option<String>,
    /// Address of the gateway [default: discovered on the cluster's nodes].
    #[arg(long, value_name = "HOST:PORT", value_parser = super::serve::address, help_heading = "On a cluster")]
    pub(crate) gateway: Option<std::net::SocketAddr>,
    /// Allow a context that is not a kind cluster. Everything in its tally-* namespaces will be stopped.
    #[arg(long, help_heading = "On a cluster")]
    pub(crate) any_context: bool,
}

impl ClusterArgs {
    /// These flags as they would be typed.
    pub(crate) fn flags(&self) -> Vec<String> {
        let mut flags = Vec::new();
        if let Some(context) = &self.context {
            flags.extend(["--context".to_owned(), context.clone()]);
        }
        if let Some(gateway) = self.gateway {
            flags.extend(["--gateway".to_owned(), gateway.to_string()]);
        }
        if self.any_context {
            flags.push("--any-context".to_owned());
        }
        flags
    }
}

/// The flags that the platform adds to `tally run`.
#[derive(Debug, Args)]
#[group(skip)]
pub(crate) struct RunFlags {
    /// Where the platform runs: `local`, `sim` (virtual time), `kind` (a cluster on this machine), `kube` (any cluster).
    #[arg(long, default_value = "local")]
    pub(crate) target: String,
    /// Use the platform that `tally up EXPERIMENT` started.
    #[arg(long)]
    pub(crate) attach: bool,
    #[command(flatten)]
    pub(crate) cluster: ClusterArgs,
}

#[derive(Clone, Debug, Args)]
pub(crate) struct Demo {
    /// Random seed.
    #[arg(long)]
    pub(crate) seed: Option<u64>,
}

#[derive(Debug, Args)]
#[command(after_help = STATE_DIR_HELP)]
pub(crate) struct Up {
    /// Start the platform that this experiment needs (a file, or a name of the catalog), for `run --attach`.
    #[arg(value_name = "EXPERIMENT")]
    pub(crate) file: Option<PathBuf>,
    /// Where: `local`, `kind` (a cluster on this machine), or `kube` (any cluster, with --context).
    #[arg(long, default_value = "local")]
    pub(crate) target: String,
    #[command(flatten)]
    pub(crate) cluster: ClusterArgs,
    /// How replica sets agree [default: the experiment's, or pbft].
    #[arg(long, value_parser = one_of(Protocol::WORDS))]
    pub(crate) protocol: Option<String>,
    /// Digests and signatures [default: the experiment's, or modern].
    #[arg(long, value_parser = one_of(Suite::WORDS))]
    pub(crate) suite: Option<String>,
    /// Replicas per set: 4 or 7, with vote or direct 3, 5 or 7 [default: the experiment's, or for one fault].
    #[arg(long)]
    pub(crate) replicas: Option<u8>,
    /// Port of the gateway on loopback; 0 for any.
    #[arg(long, default_value_t = 0)]
    pub(crate) port: u16,
    /// How long to wait until it is ready, in seconds.
    #[arg(long, default_value_t = 30, value_name = "SECONDS")]
    pub(crate) wait: u64,
    /// `kind`: use the existing images instead of building them.
    #[arg(long, help_heading = "On a cluster")]
    pub(crate) no_build: bool,
}

#[derive(Debug, Args)]
#[command(after_help = STATE_DIR_HELP)]
pub(crate) struct Down {
    /// An experiment with a workload on Kubernetes: only restore what a killed run of it left changed.
    #[arg(value_name = "EXPERIMENT", conflicts_with_all = ["target", "delete_cluster", "keep_data", "delete_data", "dry_run"])]
    pub(crate) file: Option<PathBuf>,
    /// Where: `local`, `kind` (a cluster on this machine), or `kube` (any cluster, with --context).
    #[arg(long, default_value = "local")]
    pub(crate) target: String,
    #[command(flatten)]
    pub(crate) cluster: ClusterArgs,
    /// `kind`: remove the cluster as well.
    #[arg(long, help_heading = "On a cluster")]
    pub(crate) delete_cluster: bool,
    /// Delete the platform's functions, requests and answers. Otherwise the next `tally up` continues with them.
    #[arg(long)]
    pub(crate) delete_data: bool,
    /// Keep the data even of a cluster's platform that only runs have used, which is otherwise removed.
    #[arg(long, conflicts_with_all = ["delete_data", "delete_cluster"])]
    pub(crate) keep_data: bool,
    /// Only print what would be done.
    #[arg(long)]
    pub(crate) dry_run: bool,
}

#[derive(Debug, Args)]
#[command(after_help = STATE_DIR_HELP)]
pub(crate) struct Status {
    /// Where: `local`, `kind` (a cluster on this machine), or `kube` (any cluster, with --context).
    #[arg(long, default_value = "local")]
    pub(crate) target: String,
    #[command(flatten)]
    pub(crate) cluster: ClusterArgs,
    /// Look for leftovers of earlier runs; exit with 7 if there are any.
    #[arg(long)]
    pub(crate) leaks: bool,
}

#[derive(Debug, Args)]
#[command(after_help = STATE_DIR_HELP)]
pub(crate) struct Calc {
    /// The expression, such as `((3+5)*(4/2))` or `score("ann") / 2`.
    #[arg(allow_hyphen_values = true)]
    pub(crate) expression: String,
    /// Show the tasks, where they were computed and who certified them.
    #[arg(long)]
    pub(crate) trace: bool,
    /// Compute here, without a platform.
    #[arg(long)]
    pub(crate) reference: bool,
    #[command(flatten)]
    pub(crate) platform: GatewayArgs,
    /// How long to wait for the answer, in seconds.
    #[arg(long, default_value_t = 30, value_name = "SECONDS")]
    pub(crate) wait: u64,
}

/// Which running platform a command talks to.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct GatewayArgs {
    /// Address of the gateway [default: that of `tally up`].
    #[arg(long, value_name = "HOST:PORT", value_parser = super::serve::address)]
    pub(crate) gateway: Option<std::net::SocketAddr>,
}

#[derive(Debug, Args)]
pub(crate) struct Verify {
    /// The output of `calc --json`, or of `GET /v1/expressions/ID?certificate=true`, which `Tally-Certificate` names.
    #[arg(value_name = "ANSWER")]
    pub(crate) answer: PathBuf,
    /// Trust only these keys, saved from `GET /v1/keys`, and use no network [default: ask the platform of `tally up`].
    #[arg(long, value_name = "FILE")]
    pub(crate) keys: Option<PathBuf>,
    /// The expression that it must answer [default: the one in the file].
    #[arg(long, value_name = "EXPR", allow_hyphen_values = true)]
    pub(crate) expr: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct Deploy {
    /// The name by which expressions and URLs call it.
    #[arg(value_parser = parse_function_name)]
    pub(crate) name: String,
    /// A WebAssembly module for WASI preview 1, a .js or .py file, or a directory with handler.js or handler.py.
    pub(crate) module: PathBuf,
    /// Run it as a CGI program, for every request to /fn/NAME and below.
    #[arg(long)]
    pub(crate) http: bool,
    /// Give this version an environment variable. Without `=VALUE` it has the value that it has here.
    #[arg(long, value_name = "NAME[=VALUE]")]
    pub(crate) env: Vec<String>,
    #[command(flatten)]
    pub(crate) platform: GatewayArgs,
}

#[derive(Debug, Args)]
pub(crate) struct Functions {
    /// Remove this function. Requests that were accepted before still run.
    #[arg(long, value_name = "NAME", value_parser = parse_function_name)]
    pub(crate) remove: Option<String>,
    /// Go back to the previous version of this function, with its variables. A second time undoes that.
    #[arg(long, value_name = "NAME", value_parser = parse_function_name, conflicts_with = "remove")]
    pub(crate) rollback: Option<String>,
    /// Print the recent standard error of this function.
    #[arg(long, value_name = "NAME", value_parser = parse_function_name, conflicts_with_all = ["remove", "rollback"])]
    pub(crate) log: Option<String>,
    #[command(flatten)]
    pub(crate) platform: GatewayArgs,
}

fn parse_function_name(name: &str) -> Result<String, &'static str> {
    is_function_name(name).then(|| name.to_owned()).ok_or(NAME_RULE)
}
