//! `tally explain --expr EXPR`.

use serde_json::json;
use tally_expression::Operand;
use tally_model::Operation;
use tally_output::{CommandError, Exit, Output};

/// Prints the tasks into which an expression is split.
pub(crate) fn run(text: &str, output: &Output) -> Result<Exit, CommandError> {
    let expression = crate::calc::parse_expression(text)?;

    let remarks = tally_expression::lint(&expression);
    if !output.is_json() {
        output.diagnostics("expression", text, &remarks);
    }

    let dag = expression.dag();
    // Tasks are shown as f1, f2 and so on.
    let format_operand = |operand: &Operand| match operand {
        Operand::Literal(value) => value.clone(),
        Operand::Task { index, negated } => format!("{}f{}", if *negated { "-" } else { "" }, index + 1),
    };
    for task in &dag.tasks {
        let left = format_operand(&task.left);
        let right = format_operand(&task.right);
        let level = task.level;
        if task.operation == Operation::Call {
            // The left operand of a call is the function's name.
            let arguments: Vec<String> = task.arguments.iter().map(format_operand).collect();
            output.line(&format!(
                "f{} = {left}({})    level {level}",
                task.index + 1,
                arguments.join(", ")
            ));
            continue;
        }
        output.line(&format!(
            "f{} = {left} {} {right}    level {level}",
            task.index + 1,
            task.operation.symbol()
        ));
    }

    // Only a running platform can compute the result of a call.
    let has_calls = expression.calls().next().is_some();
    let answer = if has_calls {
        None
    } else {
        Some(expression.evaluate())
    };
    let value = answer.as_ref().map_or_default(|answer| format!(" = {answer}"));
    output.line(&format!("answer = {}{value}", format_operand(&dag.root)));
    let levels = dag.tasks.iter().map(|task| task.level).max().unwrap_or(0);
    output.line(&format!("{} task(s) in {levels} level(s)", dag.tasks.len()));

    let tasks: Vec<_> = dag
        .tasks
        .iter()
        .map(|task| {
            let mut value = json!({
                "index": task.index, "operation": task.operation, "left": format_operand(&task.left),
                "right": format_operand(&task.right), "level": task.level,
            });
            if task.operation == Operation::Call {
                value["arguments"] = task.arguments.iter().map(format_operand).collect();
            }
            value
        })
        .collect();
    output.document(&json!({ "tasks": tasks, "answer": answer, "remarks": remarks }));
    Ok(Exit::Pass)
}
