//! Prints command-line errors and help: as text in the requested colour mode, or as JSON where that was promised.

use clap::ValueEnum;
use serde_json::json;
use tally_secrets::gate::Content;

use super::{Color, Colors, Exit, conceal, sanitize, shorten, write_err, write_out};

/// Prints the error or help text, and returns the exit code.
pub fn refuse(error: &clap::Error) -> Exit {
    let arguments: Vec<String> = std::env::args_os()
        .map(|argument| argument.to_string_lossy().into_owned())
        .collect();
    let colors = Colors::of_this_process(color(&arguments));
    // Clap also returns the text of `--help` and `--version` as an "error".
    let is_error = error.use_stderr();
    let text = error.render();
    let shown = |colored: bool| {
        let text = if colored {
            text.ansi().to_string()
        } else {
            text.to_string()
        };
        if is_error {
            sanitize(&shorten(&conceal(text.trim_end(), "")), colored)
        } else {
            sanitize(text.trim_end(), colored)
        }
    };
    if !is_error {
        write_out(Content::Text, &shown(colors.results));
        return Exit::Pass;
    }
    write_err(&shown(colors.problems));
    if arguments.iter().any(|argument| argument == "--json") {
        let plain = shorten(&conceal(&text.to_string(), ""));
        // The first paragraph is the error itself; tips and usage follow it.
        let message = plain.split("\n\n").next().unwrap_or_default();
        let message = message.trim_start_matches("error: ");
        let exit = Exit::BadInput;
        let errors = [json!({ "message": message, "help": "tally --help" })];
        let document = json!({ "exit_code": exit.code(), "verdict": exit.word(), "errors": errors });
        write_out(Content::Json, &format!("{document:#}"));
    }
    Exit::BadInput
}

/// What `--color` says in a command line that could not be read as a whole.
fn color(arguments: &[String]) -> Color {
    let mut from_flag = arguments
        .iter()
        .skip_while(|argument| !argument.starts_with("--color"));
    let value = from_flag.next().and_then(|flag| match flag.split_once('=') {
        Some((_, value)) => Some(value),
        None => from_flag.next().map(String::as_str),
    });
    value
        .and_then(|value| Color::from_str(value, false).ok())
        .unwrap_or(Color::Auto)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `--color` is honoured even if the rest of the command line is invalid.
    #[test]
    fn colour_is_as_asked_for_in_any_line() {
        let of = |line: &str| color(&line.split(' ').map(str::to_owned).collect::<Vec<_>>());
        assert_eq!(of("tally --color never frobnicate"), Color::Never);
        assert_eq!(of("tally frobnicate --color=always"), Color::Always);
        assert_eq!(of("tally frobnicate --color"), Color::Auto);
        assert_eq!(of("tally frobnicate"), Color::Auto);
    }
}
