//! Reads the arms of `--against hpa,protocol=none`.

use std::path::Path;

use tally_config::Experiment;
use tally_history::ArmRecord;
use tally_model::Scaler;
use tally_platform_target::Target;

/// A named baseline that is not a scaler.
struct Baseline {
    name: &'static str,
    /// Values of the experiment that it changes, as for `--set`. Baselines are plain pods.
    changes: &'static [(&'static str, &'static str)],
    /// For arms that need a cluster: which objects they use, and what to use instead elsewhere.
    cluster: Option<(&'static str, &'static str)>,
    /// The reason why other arms have no replicas unless they ask for them; none if they may have them.
    plain: Option<&'static str>,
}

const HPA: (&str, &str) = (
    "a live HorizontalPodAutoscaler",
    "or compare with `hpa`, its model",
);
const HPA_IS_PLAIN: &str = "the pods of a live HorizontalPodAutoscaler have no replicas";
const PLAIN_PODS: (&str, &str) = ("platform.protocol", "none");
/// Plain pods that a live autoscaler scales. The platform's own policy is only recorded.
const LIVE: &[(&str, &str)] = &[PLAIN_PODS, ("platform.scaler", "fixed-1")];

const BASELINES: [Baseline; 4] = [
    Baseline {
        name: "hpa-cpu",
        changes: LIVE,
        cluster: Some(HPA),
        plain: Some(HPA_IS_PLAIN),
    },
    Baseline {
        name: "hpa-queue",
        changes: LIVE,
        cluster: Some(HPA),
        plain: Some(HPA_IS_PLAIN),
    },
    Baseline {
        name: "kubelet",
        changes: LIVE,
        cluster: Some((
            "recovery by the kubelet's restarts",
            "nothing stands in for it here",
        )),
        plain: None,
    },
    Baseline {
        name: "whole",
        changes: &[PLAIN_PODS, ("platform.dispatch", "whole")],
        cluster: None,
        plain: Some("one worker computes a whole expression, without replicas"),
    },
];
/// The most arms of one comparison.
const MOST: usize = 20;
/// The longest label.
const LONGEST: usize = 40;

/// One arm.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Arm {
    /// As it was written; the file's own settings have the name of their scaler.
    pub label: String,
    /// Values of the experiment that are changed, as for `--set`; none for the file's own settings.
    pub changes: Vec<(String, String)>,
    /// Played in virtual time, also if the other arms are not.
    pub is_simulated: bool,
}

impl Arm {
    /// The file's own settings, known by their scaler.
    pub const fn own(scaler: String) -> Self {
        Self {
            label: scaler,
            changes: Vec::new(),
            is_simulated: false,
        }
    }

    /// `hpa` changes the scaler, `whole` and other baselines change several values, `protocol=none` changes that value,
    /// `sim` plays the arm in virtual time, and `+` joins several. The values are checked later, with the experiment.
    fn parse(text: &str, target: &str) -> Result<Self, Problem> {
        let label = text.trim().to_owned();
        if label.is_empty() || label.chars().count() > LONGEST {
            let help = format!(
                "write names of 1 to {LONGEST} letters with a comma between them: `--against hpa,fixed-4`"
            );
            return Err(Problem::new(
                format!("`{}` is not an arm", label.escape_debug()),
                help,
            ));
        }
        let (mut changes, mut is_simulated) = (Vec::new(), false);
        for part in label.split('+').map(str::trim) {
            if let Some(baseline) = baseline(part) {
                baseline.must_fit(target)?;
                let changed = baseline.changes.iter();
                changes.extend(changed.map(|(key, value)| ((*key).to_owned(), (*value).to_owned())));
                continue;
            }
            if part == Target::Sim.name() {
                is_simulated = true;
                continue;
            }
            changes.push(match part.split_once('=') {
                Some((key, value)) => (format!("platform.{}", key.trim()), value.trim().to_owned()),
                None => ("platform.scaler".to_owned(), part.to_owned()),
            });
        }
        Ok(Self {
            label,
            changes,
            is_simulated,
        })
    }

    /// Parses an arm of a user's service: `old=./orders-1.4` is a named program, `target.attempts=2` changes a value of the file.
    fn of_service(text: &str, own: &Experiment) -> Result<Self, Problem> {
        let help = "name each program: `--against old=./orders-1.4,new=./orders-1.5`";
        let wrong = |text: &str| {
            Problem::new(
                format!("`{}` is not an arm", text.escape_debug()),
                help.to_owned(),
            )
        };
        let text = text.trim();
        let (name, value) = text.split_once('=').ok_or_else(|| wrong(text))?;
        let (name, value) = (name.trim(), value.trim());
        if name.is_empty() || value.is_empty() || name.chars().count() > LONGEST {
            return Err(wrong(text));
        }
        let is_key = name.contains('.');
        let key = if is_key {
            name.to_owned()
        } else {
            format!("target.command.{}", place(value, own))
        };
        Ok(Self {
            label: if is_key { text } else { name }.to_owned(),
            changes: vec![(key, value.to_owned())],
            is_simulated: false,
        })
    }

    /// Removes replicas, unless the arm itself names a protocol.
    pub fn without_replicas(mut self) -> Self {
        let (key, value) = PLAIN_PODS;
        if self.changes.iter().all(|(changed, _)| changed != key) {
            self.changes.push((key.to_owned(), value.to_owned()));
        }
        self
    }

    /// Gives the `kubelet` arm as many pods as the fixed policy of the experiment.
    pub fn keeping(mut self, own: Scaler) -> Self {
        let is_kept = self.label.split('+').any(|part| part.trim() == "kubelet");
        if is_kept && matches!(own, Scaler::Fixed(_)) {
            let scaler = self.changes.iter_mut().filter(|(key, _)| key == LIVE[1].0);
            scaler.for_each(|(_, value)| *value = own.to_string());
        }
        self
    }

    /// The reason why other arms have no replicas, if this arm is a baseline of plain pods.
    pub fn plain(&self) -> Option<&'static str> {
        let parts = self.label.split('+').map(str::trim);
        parts.filter_map(baseline).find_map(|baseline| baseline.plain)
    }

    /// Whether a live HorizontalPodAutoscaler scales it.
    pub fn is_live(&self) -> bool {
        let mut baselines = self.label.split('+').map(str::trim).filter_map(baseline);
        baselines.any(|baseline| baseline.cluster == Some(HPA))
    }

    /// The arm for which the file has a table of this name.
    fn of_file(text: &str, own: &Experiment) -> Option<Self> {
        let compare = own.compare.as_ref()?;
        let label = text.trim();
        let place = compare.arms.iter().position(|name| name == label)?;
        Some(Self {
            label: label.to_owned(),
            changes: compare.changes.get(place)?.clone(),
            is_simulated: false,
        })
    }

    /// All arms of a list in order, from `--against` or the file's `[compare]`. `own` has the file's settings without them.
    ///
    /// # Errors
    /// All problems of the list.
    pub fn parse_all(list: &[String], target: &str, own: &Experiment) -> Result<Vec<Self>, Vec<Problem>> {
        let (mut arms, mut problems) = (Vec::<Self>::new(), Vec::new());
        for text in list {
            let arm = match Self::of_file(text, own) {
                Some(arm) => Ok(arm),
                None if own.service.is_some() => Self::of_service(text, own),
                None => Self::parse(text, target),
            };
            match arm {
                Ok(arm) if arms.iter().any(|known| known.label == arm.label) => problems.push(Problem::new(
                    format!("arm `{}` is named twice", arm.label),
                    "an arm against itself needs two names; leave one out".to_owned(),
                )),
                Ok(arm) => arms.push(arm),
                Err(problem) => problems.push(problem),
            }
        }
        if arms.len() > MOST {
            problems.push(Problem::new(
                format!("{} arms are too many to be played side by side", arms.len()),
                format!("name at most {MOST}; `tally compare` takes any number of stored runs"),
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
        let plain = |c: char| {
            if c.is_ascii_alphanumeric() {
                c.to_ascii_lowercase()
            } else {
                '-'
            }
        };
        let base: String = self.label.chars().map(plain).take(32).collect();
        let base = match base.trim_matches('-') {
            "" | "latest" => "arm",
            name => name,
        };
        let free = |folder: &String| taken.iter().all(|arm| arm.folder != *folder);
        let numbered = (2..).map(|number| format!("{base}-{number}"));
        let folder = std::iter::once(base.to_owned()).chain(numbered).find(free);
        ArmRecord {
            label: self.label.clone(),
            folder: folder.unwrap_or_default(),
            changes: self.changes.clone(),
        }
    }
}

/// The index of the word in the service's command that another program replaces: the first, or the script that an interpreter
/// runs, as in `python3 orders.py`.
fn place(program: &str, own: &Experiment) -> usize {
    let kind = |word: &str| {
        let end = Path::new(word).extension()?.to_str()?.to_owned();
        let is_script = !word.starts_with('-') && end.starts_with(|c: char| c.is_ascii_alphabetic());
        is_script.then_some(end)
    };
    let service = own.service.as_ref().and_then(|service| service.programs.last());
    let mut words = service.into_iter().flat_map(|service| &service.command);
    let script =
        kind(program).and_then(|end| words.position(|word| kind(word.text()).as_ref() == Some(&end)));
    script.unwrap_or(0)
}

fn baseline(name: &str) -> Option<&'static Baseline> {
    BASELINES.iter().find(|baseline| baseline.name == name)
}

impl Baseline {
    /// Rejects an arm that cannot be played on `target`.
    fn must_fit(&self, target: &str) -> Result<(), Problem> {
        match self.cluster {
            Some((what, instead)) if !matches!(target, "kind" | "kube") => Err(Problem::new(
                format!(
                    "arm `{}` is {what} and needs a cluster; the target is `{target}`",
                    self.name
                ),
                format!("run it with `--target kind`, {instead}"),
            )),
            _ => Ok(()),
        }
    }
}

/// What is wrong with a list of arms, and the remedy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    pub message: String,
    pub help: String,
}

impl Problem {
    const fn new(message: String, help: String) -> Self {
        Self { message, help }
    }
}

#[cfg(test)]
mod tests;
