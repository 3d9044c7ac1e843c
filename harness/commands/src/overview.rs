//! `tally --help`: every command with its description, in groups.

use clap::Command;

/// The commands of the harness. Any further command is the platform's.
const GROUPS: [(&str, &[&str]); 4] = [
    (
        "Test a service",
        &["load", "run", "init", "import", "validate", "hunt"],
    ),
    (
        "Understand the results",
        &["report", "compare", "explain", "check", "export"],
    ),
    ("Study Kubernetes' autoscaler", &["hpa-replay", "hpa-cases"]),
    (
        "Set up and clean up",
        &["doctor", "down", "schema", "completions", "manual"],
    ),
];

pub(crate) fn overview(cli: &Command) -> String {
    let is_grouped = |name: &str| GROUPS.iter().any(|(_, names)| names.contains(&name));
    let visible = cli.get_subcommands().filter(|command| !command.is_hide_set());
    let platform_commands: Vec<&str> = visible
        .map(Command::get_name)
        .filter(|name| !is_grouped(name))
        .collect();

    let mut groups: Vec<(&str, &[&str])> = GROUPS.to_vec();
    if !platform_commands.is_empty() {
        groups.push(("Use the reference platform", &platform_commands));
    }

    let mut lines = vec![description(cli), "\nUsage: tally <COMMAND> [OPTIONS]".to_owned()];
    for (heading, names) in groups {
        lines.push(format!("\n{heading}:"));
        for command in names.iter().filter_map(|name| cli.find_subcommand(name)) {
            lines.push(format!("  {:<12}{}", command.get_name(), description(command)));
        }
    }
    lines.push("\nSee `tally help COMMAND`, or `tally help` for global options and exit codes.".to_owned());
    lines.join("\n")
}

fn description(command: &Command) -> String {
    command.get_about().map_or_default(ToString::to_string)
}
