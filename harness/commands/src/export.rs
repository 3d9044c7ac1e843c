//! `tally export RUN`: prints a history in Jepsen's format, for other checkers.

use clap::Args;
use tally_checkers::Exported;
use tally_consistency::jepsen::{self, Format};
use tally_history::RunReader;
use tally_output::{CommandError, Exit, Output};

use crate::global::Global;

/// The flags of `tally export`.
#[derive(Debug, Args)]
pub(crate) struct Export {
    /// The run: `latest`, `kv/latest`, a path, or an id.
    #[arg(default_value = "latest")]
    run: String,
    /// The load, if several have a model.
    #[arg(long, value_name = "NAME")]
    load: Option<String>,
    /// The number of the trial. Default: the first.
    #[arg(long, value_name = "N")]
    trial: Option<u32>,
}

/// Prints EDN, or JSON with `--json`.
pub(crate) fn run(args: &Export, global: &Global, output: &Output) -> Result<Exit, CommandError> {
    let format = if output.is_json() {
        Format::Json
    } else {
        Format::Edn
    };

    let run = RunReader::open(&global.runs_dir, &args.run).map_err(CommandError::bad_input)?;
    let refusal = |why: &str| CommandError::bad_input(format!("{} {why}", run.id()));

    let trials = run.trials().map_err(CommandError::environment)?;
    let trial = trials
        .iter()
        .find(|trial| args.trial.is_none_or(|number| trial.number() == number));
    let trial = trial.ok_or_else(|| refusal(&format!("has no such trial; it has {}", trials.len())))?;

    let histories = tally_checkers::exports(trial, &tally_runner::registry().history)
        .map_err(CommandError::environment)?;
    let mut matching = histories
        .iter()
        .filter(|exported| args.load.as_ref().is_none_or(|load| *load == exported.load));
    let only_match = matching.next().filter(|_| matching.next().is_none());
    let Some(Exported { load, history, doubt }) = only_match else {
        let flags: Vec<_> = histories
            .iter()
            .map(|exported| format!("`--load {}`", exported.load))
            .collect();
        return Err(if flags.is_empty() {
            refusal("has no load with a `model`")
        } else {
            refusal(&format!("needs {}", flags.join(" or ")))
        });
    };

    if history.operations().is_empty() {
        let why = doubt
            .as_ref()
            .map_or(String::new(), |doubt| format!(": {}", doubt.cause));
        return Err(CommandError::inconclusive(format!(
            "the load `{load}` has no operations to export{why}"
        )));
    }
    if let Some(doubt) = doubt {
        output.note(&format!(
            "the run cannot tell, and other checkers will not know why: {}",
            doubt.cause
        ));
    }

    // Jepsen records faults as operations of a process called the nemesis, such as `start-kill` and `stop-kill`.
    let mut nemesis = Vec::new();
    let faults = trial.faults().map_err(CommandError::environment)?.0;
    for fault in faults {
        for (verb, effect) in [("start", fault.effective), ("stop", fault.healed)] {
            nemesis.extend(effect.map(|effect| (effect.at.0 as i64, format!("{verb}-{}", fault.kind))));
        }
    }

    let mut text = Vec::new();
    jepsen::write(history, &nemesis, doubt.clone(), format, &mut text).map_err(CommandError::environment)?;
    output.raw(&String::from_utf8_lossy(&text));
    Ok(Exit::Pass)
}
