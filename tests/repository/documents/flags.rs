//! Generates the command reference from the parser of the command line.

use clap::{Arg, Command};

use super::assert_generated;

fn row(flag: &Arg) -> String {
    let takes_value = flag.get_action().takes_values();
    let value = flag
        .get_value_names()
        .and_then(<[_]>::first)
        .filter(|_| takes_value);
    let name = [
        flag.get_short().map(|short| format!("-{short},")),
        flag.get_long().map(|long| format!("--{long}")),
        value.map(ToString::to_string),
    ];
    let name = name.into_iter().flatten().collect::<Vec<_>>().join(" ");
    let help = flag.get_long_help().or(flag.get_help()).unwrap().to_string();
    let mut help = help
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ")
        .trim_end_matches('.')
        .to_owned();
    let values: Vec<String> = flag
        .get_possible_values()
        .iter()
        .map(|value| value.get_name().to_owned())
        .collect();
    let text = |value: &std::ffi::OsStr| value.to_string_lossy().into_owned();
    for (label, words) in [
        ("One of", values),
        (
            "Default:",
            flag.get_default_values()
                .iter()
                .map(|value| text(value))
                .collect(),
        ),
        ("Environment:", flag.get_env().into_iter().map(text).collect()),
    ] {
        if takes_value && !words.is_empty() {
            help += &format!(". {label} `{}`", words.join("`, `"));
        }
    }
    format!("| `{name}` | {}. |\n", help.replace('|', "\\|"))
}

fn table(command: &Command, global: bool) -> String {
    // Only builds with planted bugs have `--mutant`.
    let is_shown = |flag: &&Arg| {
        !flag.is_hide_set() && flag.is_global_set() == global && flag.get_long() != Some("mutant")
    };
    let mut flags: Vec<&Arg> = command.get_arguments().filter(is_shown).collect();
    flags.sort_by_key(|flag| (!flag.is_positional(), flag.get_help_heading().is_some()));
    let head = if flags.is_empty() {
        ""
    } else {
        "\n| argument | meaning |\n|---|---|\n"
    };
    flags
        .into_iter()
        .fold(head.to_owned(), |text, flag| text + &row(flag))
}

#[test]
fn every_command_and_flag_is_on_its_page() {
    let (mut cli, harness) = (tally::command_line(), tally_commands::definition(None));
    cli.build();
    let mut commands: Vec<Command> = cli.get_subcommands().cloned().collect();
    commands.retain(|command| !command.is_hide_set() && command.get_name() != "help");
    commands.sort_by_key(Command::get_display_order);
    let mut pages = [
        format!("\n## Global options\n{}", table(&cli, true)),
        String::new(),
    ];
    for mut command in commands {
        let usage = command.render_usage().to_string().replace("Usage: ", "");
        let (name, about) = (command.get_name(), command.get_about().unwrap());
        pages[usize::from(harness.find_subcommand(name).is_none())] += &format!(
            "\n## tally {name}\n\n{about}.\n\n```text\n{usage}\n```\n{}",
            table(&command, false)
        );
    }
    for (directory, text) in ["reference", "platform"].into_iter().zip(pages) {
        assert_generated(&format!("docs/{directory}/commands.md"), &(text + "\n"));
    }
}
