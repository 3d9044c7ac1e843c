//! `tally hpa-cases FILE`: checks Tally's model of Kubernetes' horizontal pod autoscaler against cases with known results.

use std::path::{Path, PathBuf};

use clap::Args;
use serde_json::json;
use tally_scaling::hpa::cases::{CaseError, Evaluated, evaluate};

use tally_output::{CommandError, Exit, Output};
use tally_tables::TableError;

/// The flags of `tally hpa-cases`.
#[derive(Debug, Args)]
pub(crate) struct HpaCases {
    /// A JSON array of cases. Each has a `kind`, the inputs of that kind, and Kubernetes' result in `exp`;
    /// libs/scaling/tests/hpa_cases.json in Tally's source has examples.
    pub(crate) file: PathBuf,
}

/// The maximum file size in bytes; a row takes a few hundred.
const MAX_FILE_BYTES: u64 = 16 << 20;
/// Even an empty row takes memory for its errors.
const MAX_ROWS: usize = 200_000;

/// Evaluates every row with the model of the HorizontalPodAutoscaler and prints where the results differ.
pub(crate) fn run(args: &HpaCases, output: &Output) -> Exit {
    let text = match read(&args.file) {
        Ok(text) => text,
        Err(error) => {
            let document =
                json!({ "problems": [{ "row": "file", "field": "", "message": error.to_string() }] });
            let exit = output.report(CommandError::refusal(
                error,
                "give a JSON array of rows, as in hpa_cases.json",
            ));
            output.document(&document);
            return exit;
        }
    };
    match evaluate(&text) {
        Ok(rows) => print_differences(&rows, output),
        Err(problems) => report_invalid_cases(&args.file, &problems, output),
    }
}

fn read(file: &Path) -> Result<String, TableError> {
    let text = tally_tables::read_text(file, MAX_FILE_BYTES)?;
    if serde_json::from_str::<Vec<serde::de::IgnoredAny>>(&text).is_ok_and(|rows| rows.len() > MAX_ROWS) {
        return Err(TableError::new(format!("has more than {MAX_ROWS} rows"), "").in_file(file.to_str()));
    }
    Ok(text)
}

fn print_differences(rows: &[Evaluated], output: &Output) -> Exit {
    for row in rows {
        for name in &row.ignored {
            output.note(&format!(
                "{}: `{name}` is not a field of kind `{}` and was ignored",
                row.row, row.kind
            ));
        }
        for difference in &row.differences {
            let (field, expected, got) = (difference.field, &difference.expected, &difference.got);
            output.line(&format!(
                "differs  {}  {field}: expected {expected}, got {got}",
                row.row
            ));
        }
    }
    let differing: Vec<&Evaluated> = rows.iter().filter(|row| !row.differences.is_empty()).collect();
    let equal = rows.len() - differing.len();
    output.line(&format!(
        "{} row(s): {equal} equal, {} differ",
        rows.len(),
        differing.len()
    ));
    let ignored = rows.iter().filter(|row| !row.ignored.is_empty());
    let ignored: Vec<_> = ignored
        .map(|row| json!({ "row": row.row, "fields": row.ignored }))
        .collect();
    output.document(&json!({
        "rows": rows.len(), "equal": equal, "differ": differing.len(), "differing": differing, "ignored": ignored,
    }));
    if differing.is_empty() {
        Exit::Pass
    } else {
        Exit::Fail
    }
}

fn report_invalid_cases(file: &Path, problems: &[CaseError], output: &Output) -> Exit {
    let errors = problems
        .iter()
        .map(|problem| CommandError::bad_input(problem.to_string()));
    let note = format!(
        "{} problem(s) in {}. No row was evaluated.",
        problems.len(),
        file.display()
    );
    let exit = output.report(CommandError::Several(errors.collect()).with_note(note));
    output.document(&json!({ "problems": problems }));
    exit
}
