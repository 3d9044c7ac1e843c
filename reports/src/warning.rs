//! The warnings of a run.

use serde::{Deserialize, Serialize};

use crate::claim::Reason;

/// Something to know before trusting the numbers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Warning {
    /// Where it comes from.
    pub code: WarningCode,
    /// What it is about.
    #[serde(default)]
    pub kind: Reason,
    /// What was observed and what the limit is.
    pub text: String,
    /// What to do about it.
    pub remedy: String,
}

/// Where a warning comes from. It is stored by its name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum WarningCode {
    /// The assessment of a trial.
    Trial,
    /// A trial has no result.
    NotPlayed,
    /// TCP held responses back.
    HeldBack,
    /// The run's files were edited after it ended.
    Changed,
    /// A code that another version of Tally stored.
    #[serde(untagged)]
    Other(String),
}

impl WarningCode {
    /// What a report shows beside the warning; nothing for the usual code.
    pub(crate) fn label(&self) -> &str {
        match self {
            Self::Trial => "",
            Self::NotPlayed => "not-played",
            Self::HeldBack => "held-back",
            Self::Changed => "changed",
            Self::Other(name) => name,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::WarningCode;

    #[test]
    fn known_and_unknown_codes_are_stored_by_name() {
        for (code, name) in [
            (WarningCode::Trial, "trial"),
            (WarningCode::NotPlayed, "not-played"),
            (WarningCode::HeldBack, "held-back"),
            (WarningCode::Changed, "changed"),
            (WarningCode::Other("few-trials".into()), "few-trials"),
        ] {
            assert_eq!(json!(code), json!(name));
            assert_eq!(from_value::<WarningCode>(json!(name)).unwrap(), code);
        }
    }
}
