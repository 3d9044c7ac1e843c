//! Parses the arms of `--against old=./orders-1.4,new=./orders-1.5`.

use std::path::Path;

use tally_config::Experiment;
use tally_history::ArmRecord;
use tally_output::CommandError;

/// The most arms of one comparison.
const MAX_ARMS: usize = 20;

/// One variant of the experiment in a comparison.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Arm {
    /// Its name in reports, as the user wrote it.
    pub label: String,
    /// Values of the experiment that are changed, as for `--set`; none for the file's own settings.
    pub changes: Vec<(String, String)>,
    /// Run in virtual time, also if the other arms are not.
    pub is_simulated: bool,
}

impl Arm {
    /// The longest label, in characters.
    pub const MAX_LABEL: usize = 40;

    /// The file's own settings, under this label.
    pub const fn unchanged(label: String) -> Self {
        Self {
            label,
            changes: Vec::new(),
            is_simulated: false,
        }
    }

    /// Parses an arm of a user's service: `old=./orders-1.4` is a named program, `target.attempts=2` changes a value of the file.
    ///
    /// # Errors
    /// If it is neither.
    pub fn of_service(text: &str, experiment: &Experiment) -> Result<Self, CommandError> {
        let help = "name each program: `--against old=./orders-1.4,new=./orders-1.5`";
        let not_an_arm =
            |text: &str| CommandError::refusal(format!("`{}` is not an arm", text.escape_debug()), help);
        let text = text.trim();
        let (name, value) = text.split_once('=').ok_or_else(|| not_an_arm(text))?;
        let (name, value) = (name.trim(), value.trim());
        if name.is_empty() || value.is_empty() || name.chars().count() > Self::MAX_LABEL {
            return Err(not_an_arm(text));
        }
        let is_key = name.contains('.');
        let key = if is_key {
            name.to_owned()
        } else {
            format!("target.command.{}", replaced_word_index(value, experiment))
        };
        Ok(Self {
            label: if is_key { text } else { name }.to_owned(),
            changes: vec![(key, value.to_owned())],
            is_simulated: false,
        })
    }

    /// The arm for which the file has a table of this name.
    fn of_file(text: &str, experiment: &Experiment) -> Option<Self> {
        let compare = experiment.compare.as_ref()?;
        let label = text.trim();
        let index = compare.arms.iter().position(|name| name == label)?;
        Some(Self {
            label: label.to_owned(),
            changes: compare.changes.get(index)?.clone(),
            is_simulated: false,
        })
    }

    /// All arms of a list in order, from `--against` or the file's `[compare]`. `experiment` has the file's settings without them, and
    /// `parse` reads an arm that the file does not define.
    ///
    /// # Errors
    /// All problems of the list.
    pub fn parse_all(
        list: &[String],
        experiment: &Experiment,
        parse: &dyn Fn(&str) -> Result<Self, CommandError>,
    ) -> Result<Vec<Self>, Vec<CommandError>> {
        let (mut arms, mut problems) = (Vec::<Self>::new(), Vec::new());
        for text in list {
            let arm = match Self::of_file(text, experiment) {
                Some(arm) => Ok(arm),
                None => parse(text),
            };
            match arm {
                Ok(arm) if arms.iter().any(|known| known.label == arm.label) => {
                    problems.push(CommandError::refusal(
                        format!("arm `{}` is named twice", arm.label),
                        "an arm against itself needs two names; leave one out",
                    ));
                }
                Ok(arm) => arms.push(arm),
                Err(problem) => problems.push(problem),
            }
        }
        if arms.len() > MAX_ARMS {
            problems.push(CommandError::refusal(
                format!("{} arms are too many to run side by side", arms.len()),
                format!("name at most {MAX_ARMS}; `tally compare` takes any number of stored runs"),
            ));
        }
        if problems.is_empty() {
            Ok(arms)
        } else {
            Err(problems)
        }
    }

    /// Its entry in the record, with a folder that no arm in `taken` has.
    pub fn record(&self, taken: &[ArmRecord]) -> ArmRecord {
        let folder_char = |c: char| {
            if c.is_ascii_alphanumeric() {
                c.to_ascii_lowercase()
            } else {
                '-'
            }
        };
        let base: String = self.label.chars().map(folder_char).take(32).collect();
        let base = match base.trim_matches('-') {
            // `latest` is reserved for the newest run.
            "" | "latest" => "arm",
            name => name,
        };
        let is_free = |folder: &String| taken.iter().all(|arm| arm.folder != *folder);
        let numbered = (2..).map(|number| format!("{base}-{number}"));
        let folder = std::iter::once(base.to_owned()).chain(numbered).find(is_free);
        ArmRecord {
            label: self.label.clone(),
            folder: folder.unwrap_or_default(),
            changes: self.changes.clone(),
        }
    }
}

/// The index of the word in the service's command that another program replaces: the first, or the script that an interpreter
/// runs, as in `python3 orders.py`.
fn replaced_word_index(program: &str, experiment: &Experiment) -> usize {
    let script_extension = |word: &str| {
        let extension = Path::new(word).extension()?.to_str()?.to_owned();
        // Neither a flag nor a version, as in `orders-1.4`, is a script.
        let is_script = !word.starts_with('-') && extension.starts_with(|c: char| c.is_ascii_alphabetic());
        is_script.then_some(extension)
    };
    let service = experiment.service().and_then(|service| service.targets().pop());
    let mut words = service.into_iter().flat_map(|service| &service.command);
    let script_index = script_extension(program).and_then(|extension| {
        words.position(|word| script_extension(word.text()).as_ref() == Some(&extension))
    });
    script_index.unwrap_or(0)
}

#[cfg(test)]
mod tests;
