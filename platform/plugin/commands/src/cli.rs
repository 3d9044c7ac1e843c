//! The list of the platform's commands, and of the flags that it adds to those of the harness.

use std::path::PathBuf;

use clap::{Arg, ArgMatches, Args, FromArgMatches, Subcommand, value_parser};
use tally_commands::unused_flags::Rule;
use tally_commands::{CommandPlugin, Global};
use tally_output::{CommandError, Exit, Output};
use tally_platform_target::deploy::Bundle;

use crate::args::{
    Calc, Demo, Deploy, Down, Evaluate, Functions, RULES, Replay, RunFlags, Serve, Sim, Status, Up, Verify,
};
use crate::{
    calc, demo, doctor, down, evaluate, explain, functions, hpa_replay, init, on_cluster, replay, run, serve,
    sim, status, up, verify,
};

#[derive(Debug, Subcommand)]
enum Command {
    /// Load the platform, kill parts of it, and check every answer.
    ///
    /// Writes a report, and needs nothing else installed.
    Demo(Demo),
    /// Start the platform and leave it running.
    ///
    /// If the last platform crashed, the new one continues with the requests that it had accepted, provided that
    /// --protocol, --suite and --replicas are the same.
    Up(Up),
    /// Show the state of the running platform.
    Status(Status),
    /// Compute one expression on the platform.
    Calc(Calc),
    /// Deploy a WASI command as a function, or replace it.
    ///
    /// Requests that were accepted before keep their version. For a gateway that your `tally up` did not start, set TALLY_DEPLOY_TOKEN.
    Deploy(Deploy),
    /// List deployed functions; show a log, roll back or remove one.
    Functions(Functions),
    /// Check an answer's certificates against the platform's public keys.
    ///
    /// Exits with 0 if they prove the answer, 1 if they do not, and 3 if the keys cannot tell.
    Verify(Verify),
    /// Run the platform's experiments in virtual time, repeatably.
    Sim(Sim),
    /// Repeat a simulated trial or seed, and compare it with its record.
    Replay(Replay),
    /// Compare the platform with Kubernetes, and write one report.
    ///
    /// Its topics are bursts, dependent expressions, scaling and faults.
    ///
    /// Prints an estimate of its duration first. After an interruption, the same command continues with the missing trials.
    Evaluate(Evaluate),
}

/// The platform's part of the command line.
#[derive(Clone, Copy, Debug)]
pub struct PlatformCommands {
    /// The copy of deploy/ embedded in the binary.
    pub bundle: Bundle,
}

impl CommandPlugin for PlatformCommands {
    fn extend(&self, cli: clap::Command) -> clap::Command {
        let expr = Arg::new("expr")
            .long("expr")
            .value_name("EXPR")
            .allow_hyphen_values(true)
            .help("Show how the platform splits an expression into tasks");
        let deploy = Arg::new("deploy")
            .long("deploy")
            .value_name("DIR")
            .value_parser(value_parser!(PathBuf))
            .conflicts_with_all(["place", "template", "from"])
            .help("Write the platform's Kubernetes manifests and scripts to DIR instead, to adapt them for EKS or another cluster");
        let down = Down::augment_args(clap::Command::new("down"))
            .about("Stop the platform, and remove or restore what dead runs left")
            .long_about("Stop the platform that `up` started, keep its data, and remove what dead runs left here and in Docker, or restore the workload of a killed run");
        let serve = Serve::augment_args(clap::Command::new("serve"))
            .about("Run a role of the platform or a helper process (started by other commands, not by hand)")
            .hide(true);
        let add_run_flags = |run: clap::Command| {
            // `augment_args` overwrites the description with the doc comment of `RunFlags`, so it is put back.
            let about = run.get_about().cloned().unwrap_or_default();
            RunFlags::augment_args(run).about(about).long_about(None)
        };
        Command::augment_subcommands(cli)
            .mut_subcommand("run", add_run_flags)
            .mut_subcommand("explain", |explain| explain.arg(expr))
            .mut_subcommand("init", |init| init.arg(deploy))
            .mut_subcommand("down", |original| {
                down.display_order(original.get_display_order())
            })
            .mut_subcommand("serve", |_| serve)
    }

    fn rules(&self) -> &'static [Rule] {
        RULES
    }

    fn run(
        &self,
        matches: &ArgMatches,
        global: &Global,
        output: &Output,
    ) -> Result<Option<Exit>, CommandError> {
        let bundle = self.bundle;
        let Some((name, flags)) = matches.subcommand() else {
            return Ok(None);
        };
        // `Ok(None)` leaves the command to the harness, as for `explain` without `--expr`.
        let exit = match name {
            "run" => {
                let harness_flags = parse_args(flags)?;
                let platform_flags = parse_args(flags)?;
                run::run(bundle, &harness_flags, &platform_flags, global, output)
            }
            "doctor" => {
                tally_commands::doctor::run(&parse_args(flags)?, &|| doctor::findings(bundle), global, output)
            }
            "hpa-replay" => {
                tally_commands::hpa_replay::run(&parse_args(flags)?, hpa_replay::replay, global, output)
            }
            "serve" => Ok(serve::run(&parse_args(flags)?)),
            "explain" => {
                let explain = |text: &String| explain::run(text, output);
                return flags.get_one("expr").map(explain).transpose();
            }
            "init" => {
                let write = |dir: &PathBuf| init::write_deploy(bundle, dir, flags.get_flag("force"), output);
                return flags.get_one("deploy").map(write).transpose();
            }
            "down" => match parse_args(flags)? {
                Down { file: Some(file), .. } => tally_commands::restore(&file, output),
                args if args.target == "local" => down::run(&args, output),
                args => on_cluster::down(bundle, &args, output),
            },
            _ if !Command::has_subcommand(name) => return Ok(None),
            _ => match parse_args(matches)? {
                Command::Demo(args) => demo::run(&args, global, output),
                Command::Up(args) if args.target == "local" => up::run(&args, output),
                Command::Up(args) => on_cluster::up(bundle, &args, output),
                Command::Status(args) if args.target == "local" => status::run(&args, output),
                Command::Status(args) => on_cluster::status(bundle, &args, output),
                Command::Calc(args) => calc::run(&args, output),
                Command::Verify(args) => verify::run(&args, output),
                Command::Deploy(args) => functions::deploy(&args, output),
                Command::Functions(args) => functions::run(&args, output),
                Command::Sim(args) => sim::run(&args, global, output),
                Command::Replay(args) => replay::run(&args, global, output),
                Command::Evaluate(args) => evaluate::run(bundle, &args, global, output),
            },
        };
        exit.map(Some)
    }
}

fn parse_args<T: FromArgMatches>(matches: &ArgMatches) -> Result<T, clap::Error> {
    T::from_arg_matches(matches)
}
