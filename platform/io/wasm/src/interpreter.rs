//! The languages of handlers, and where their interpreters are installed.
//!
//! `platform/interpreters/build` makes a directory for each language, with `interpreter.wasm` and its library `lib/`.

use std::path::{Path, PathBuf};

/// The environment variable that names the directory of the interpreters.
const DIRECTORY_VARIABLE: &str = "TALLY_INTERPRETERS";
/// An interpreter's module, in the directory of its language.
pub(crate) const MODULE_FILE: &str = "interpreter.wasm";

/// A language whose source Tally deploys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Language {
    /// Runs in QuickJS.
    JavaScript,
    /// Runs in CPython.
    Python,
}

impl Language {
    /// The language of a source file, by its extension.
    pub(crate) fn of(path: &Path) -> Option<Self> {
        match path.extension()?.to_str()?.to_ascii_lowercase().as_str() {
            "js" | "mjs" => Some(Self::JavaScript),
            "py" => Some(Self::Python),
            _ => None,
        }
    }

    const fn directory_name(self) -> &'static str {
        match self {
            Self::JavaScript => "javascript",
            Self::Python => "python",
        }
    }
}

impl std::fmt::Display for Language {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::JavaScript => "JavaScript",
            Self::Python => "Python",
        })
    }
}

/// None of the directories has the language's interpreter.
#[derive(Debug, thiserror::Error)]
#[error(
    "the {language} interpreter is not in {}. The release archive includes it, and `platform/interpreters/build` in Tally's source \
     builds it; {DIRECTORY_VARIABLE} names another directory",
    .searched.iter().map(|path| path.display().to_string()).collect::<Vec<_>>().join(" or ")
)]
pub struct MissingInterpreter {
    language: Language,
    searched: Vec<PathBuf>,
}

/// The directories that may hold interpreters: the one that the environment names, or else the release archive's and the user's.
pub(crate) fn search_path() -> Vec<PathBuf> {
    let path_from_env = |name: &str| {
        std::env::var_os(name)
            .filter(|value| !value.is_empty())
            .map(PathBuf::from)
    };
    if let Some(named) = path_from_env(DIRECTORY_VARIABLE) {
        return vec![named];
    }
    let executable = std::env::current_exe().ok();
    let beside_executable = executable.and_then(|path| Some(path.parent()?.parent()?.join("share")));
    let of_user =
        path_from_env("XDG_DATA_HOME").or_else(|| Some(path_from_env("HOME")?.join(".local/share")));
    [beside_executable, of_user]
        .into_iter()
        .flatten()
        .map(|share| share.join("tally/interpreters"))
        .collect()
}

/// The directory of a language's interpreter.
pub(crate) fn find(language: Language, search_path: &[PathBuf]) -> Result<PathBuf, MissingInterpreter> {
    search_path
        .iter()
        .map(|directory| directory.join(language.directory_name()))
        .find(|directory| directory.join(MODULE_FILE).is_file())
        .ok_or_else(|| MissingInterpreter {
            language,
            searched: search_path.to_vec(),
        })
}
