//! The list of commands: parses a command line and runs the command that it names.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::error::ErrorKind;
use clap::{ArgMatches, Args, FromArgMatches, Subcommand};
use tally_output::{CommandError, Exit, Output};

use crate::global::Global;
use crate::unused_flags::{self, Rule};
use crate::{
    check, compare, completions, doctor, explain, export, hpa_cases, hpa_replay, hunt, import, init, latest,
    load, manual, report, run, schema, serve, validate, workload,
};

/// What a plug-in adds to the command line.
pub trait CommandPlugin {
    /// Adds commands, and flags of existing ones.
    fn extend(&self, cli: clap::Command) -> clap::Command;

    /// The rules that say when one of the plug-in's flags has no effect, and is therefore refused.
    fn rules(&self) -> &'static [Rule];

    /// Runs the command in `matches`. Returns none if the built-in command should run instead.
    ///
    /// # Errors
    /// Why the command could not do its work.
    fn run(
        &self,
        matches: &ArgMatches,
        global: &Global,
        output: &Output,
    ) -> Result<Option<Exit>, CommandError>;
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Load-test one URL: `tally load URL --rate 200/s --for 30s`.
    Load(Box<load::Load>),
    /// Run experiment files: load, faults, checks and a verdict.
    Run(run::Run),
    /// Vary the faults until something breaks, then shrink the case.
    Hunt(hunt::Hunt),
    /// Write an experiment file to start from.
    Init(init::Init),
    /// Create an experiment from OpenAPI, HAR, curl commands or a trace.
    Import(import::Import),
    /// Check experiment files without running anything.
    Validate(validate::Validate),
    /// Describe an experiment, a key, a metric or an exit code.
    Explain(explain::Explain),
    /// Show a stored run again, or print it in another format.
    Report(report::Report),
    /// Compare stored runs, with confidence intervals.
    Compare(compare::Compare),
    /// Check stored runs again, or with --model Jepsen's histories.
    Check(check::Check),
    /// Print a run's history for Jepsen's checkers, as EDN or --json.
    Export(export::Export),
    /// Check this machine: what works, what is missing and how to get it.
    Doctor(doctor::Doctor),
    /// Remove what dead runs left in Docker, or restore the Kubernetes workload that one left changed.
    Down {
        /// The experiment of that run, if it has a workload.
        #[arg(value_name = "EXPERIMENT")]
        file: Option<PathBuf>,
    },
    /// Replay the metrics of stored runs through the model of the HPA.
    ///
    /// It takes the recorded settings, or others.
    HpaReplay(hpa_replay::HpaReplay),
    /// Compare the model of the HPA with a table of cases.
    HpaCases(hpa_cases::HpaCases),
    /// Print the JSON schema of experiment files, for editors.
    Schema,
    /// Print a shell completion script.
    Completions(completions::Completions),
    /// Write man pages into a directory like ~/.local/share/man/man1.
    Manual(manual::Manual),
    /// Run a helper process (started by other commands, not by hand).
    #[command(hide = true)]
    Serve(serve::Serve),
}

/// Every command, with its flags and help.
pub fn definition(plugin: Option<&dyn CommandPlugin>) -> clap::Command {
    let cli = Command::augment_subcommands(Global::augment_args(clap::Command::new("tally")))
        .about("Load a service, inject faults, check every response and get a verdict")
        .long_about(None)
        .version(env!("CARGO_PKG_VERSION"))
        .after_help(tally_output::table())
        .max_term_width(110)
        .disable_help_flag(true)
        .subcommand_required(true)
        .arg_required_else_help(true);
    match plugin {
        Some(plugin) => plugin.extend(cli),
        None => cli,
    }
}

/// Parses a command line, whose first word is the program's name.
///
/// # Errors
/// Invalid arguments, and flags that have no effect beside the others. Also a request for help, whose text is to be printed.
pub fn parse(
    words: impl IntoIterator<Item = OsString>,
    plugin: Option<&dyn CommandPlugin>,
) -> Result<ArgMatches, clap::Error> {
    let mut cli = definition(plugin);
    let words = Vec::from_iter(words);
    // `tally --help` prints a short overview, while `tally help` keeps clap's full text.
    if !words.iter().any(|word| word == "help") {
        let overview = crate::overview::overview(&cli);
        cli = cli.override_help(overview);
    }
    let matches = cli
        .try_get_matches_from_mut(words)
        .map_err(crate::habits::with_flag_hint)?;
    match unused_flags::first_unused(&matches, &cli, plugin.map_or(&[], CommandPlugin::rules)) {
        Some(problem) => Err(cli.error(ErrorKind::ArgumentConflict, problem)),
        None => Ok(matches),
    }
}

/// Runs the command line of this process.
pub fn main(plugin: Option<&dyn CommandPlugin>) -> Exit {
    tally_secrets::gate::mask_panics();
    let run = || {
        let matches = parse(std::env::args_os(), plugin)?;
        let global = Global::from_arg_matches(&matches)?;
        let output = Output::new(global.style());
        let exit = dispatch(&matches, plugin, &global, &output).unwrap_or_else(|error| output.report(error));
        output.finish(exit);
        Ok(exit)
    };
    // A panic has been printed already; only the exit code is left to set.
    let exit = std::panic::catch_unwind(std::panic::AssertUnwindSafe(run)).unwrap_or(Ok(Exit::Bug));
    tally_output::with_write_errors(exit.unwrap_or_else(|error| tally_output::refuse(&error)))
}

fn dispatch(
    matches: &ArgMatches,
    plugin: Option<&dyn CommandPlugin>,
    global: &Global,
    output: &Output,
) -> Result<Exit, CommandError> {
    if let Some(dir) = &global.dir {
        std::env::set_current_dir(dir).map_err(|error| {
            CommandError::bad_input(error).context(format!("cannot work in {}", dir.display()))
        })?;
    }

    if let Some(plugin) = plugin
        && let Some(exit) = plugin.run(matches, global, output)?
    {
        return Ok(exit);
    }

    match Command::from_arg_matches(matches)? {
        Command::Load(args) => load::run(&args, global, output),
        Command::Run(args) => run::run(&args, None, global, output),
        Command::Hunt(args) => hunt::run(&args, global, output),
        Command::Init(args) => init::run(&args, output),
        Command::Import(args) => {
            let given = matches.subcommand_matches("import").unwrap_or(matches);
            import::run(&args, given, output)
        }
        Command::Validate(args) => Ok(validate::run(&args, output)),
        Command::Explain(args) => explain::run(&args, output),
        Command::Report(mut args) => {
            args.runs = latest::resolve_runs(&global.runs_dir, &args.runs, output);
            report::run(&args, global, output)
        }
        Command::Compare(mut args) => {
            args.runs = latest::resolve_compare_arguments(&global.runs_dir, &args.runs, output);
            compare::run(&args, global, output)
        }
        Command::Export(args) => export::run(&args, global, output),
        // With `--model`, the arguments are files and not names of runs.
        Command::Check(args) if args.history.model.is_some() => check::run(&args, global, output),
        Command::Check(mut args) => {
            args.runs = latest::resolve_runs(&global.runs_dir, &args.runs, output);
            check::run(&args, global, output)
        }
        Command::Doctor(args) => {
            let no_extra_checks = Vec::new;
            doctor::run(&args, &no_extra_checks, global, output)
        }
        Command::Down { file: Some(file) } => workload::restore(&file, output),
        Command::Down { file: None } => crate::leftovers::down(output),
        Command::HpaReplay(args) => {
            let no_plugin_replay: hpa_replay::ReplayTrial = |_, _, _, _| Ok(None);
            hpa_replay::run(&args, no_plugin_replay, global, output)
        }
        Command::HpaCases(args) => Ok(hpa_cases::run(&args, output)),
        Command::Schema => schema::run(output),
        Command::Completions(args) => Ok(completions::run(&args, definition(plugin), output)),
        Command::Manual(args) => manual::run(&args, definition(plugin), output),
        Command::Serve(args) => Ok(serve::run(&args)),
    }
}
