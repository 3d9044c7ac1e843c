//! Turns the paths and variables of an experiment's functions into modules.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use tally_base::Cause;
use tally_config::Experiment;
use tally_model::function::{Variables, Version};
use tally_platform_config::{PlatformExperiment as _, Variable, listed_texts};
use tally_request::{Name, Scope};
use tally_secrets::{Secret, looks_generated};
use tally_trial::TrialError;
use tally_wasm::{
    BadModule, Deployment, Program, Salt, embed_variables, names_handler, read_function, version_of,
};

/// A shorter value keeps no secret, and masking `1` or `debug` would garble other text.
const MIN_MASKED_BYTES: usize = 6;
/// Begins the name of the environment variable that stands for a literal value in the stored experiment.
const LITERAL_PREFIX: &str = "TALLY_";

/// Why the functions of an experiment cannot be deployed as it says.
#[derive(Debug, thiserror::Error)]
pub enum FunctionError {
    /// A function's file cannot be read, or is no module or handler.
    #[error("function `{name}`: {}: {source}", path.display())]
    File {
        /// The function.
        name: String,
        /// Its file.
        path: PathBuf,
        /// The cause.
        source: Cause,
    },
    /// The built-in function does not compile.
    #[error(transparent)]
    BuiltIn(#[from] BadModule),
    /// A stored experiment lacks the value of the variable that this text describes.
    #[error("{0} is not stored")]
    NotStored(String),
    /// The value of a variable cannot be filled in.
    #[error(transparent)]
    Value(#[from] TrialError),
    /// A variable has an invalid name or exceeds a limit.
    #[error("function `{function}`: {source}")]
    Variable {
        function: String,
        /// The cause.
        source: Cause,
    },
    /// A load would store a secret.
    #[error(
        "`expr` of the load `{load}` contains the value of the variable `{variable}`, which a run must not store; \
         let the function read it from its environment, or send it in an HTTP `request`"
    )]
    SecretInExpression {
        load: String,
        /// The variable whose value is secret.
        variable: String,
    },
}

impl FunctionError {
    fn of_file(name: &str, path: &Path, source: impl Into<Cause>) -> Self {
        Self::File {
            name: name.to_owned(),
            path: path.to_owned(),
            source: source.into(),
        }
    }
}

impl From<FunctionError> for TrialError {
    fn from(error: FunctionError) -> Self {
        Self::Refused(error.to_string())
    }
}

/// A function as it is deployed.
#[derive(Debug)]
pub(crate) struct Module {
    /// Without the variables, which the gateway adds.
    pub(crate) bytes: Vec<u8>,
    pub(crate) is_http: bool,
    pub(crate) variables: Variables,
    /// For Tally's own runs of the function.
    pub(crate) program: Program,
    /// Its version if it has no variables. With them, the gateway's secret salt decides the version.
    pub(crate) unsalted_version: Version,
    /// The version that it got when this process first deployed it.
    pub(crate) first_deployed_version: OnceLock<Version>,
}

impl Module {
    pub(crate) fn new(bytes: Vec<u8>, is_http: bool, variables: Variables) -> Result<Self, BadModule> {
        // The salt is invisible to the function.
        let with_variables = embed_variables(bytes.clone(), &variables, &Salt::default());
        Ok(Self {
            program: Program::compile(&with_variables)?,
            unsalted_version: version_of(&bytes),
            first_deployed_version: OnceLock::new(),
            bytes,
            is_http,
            variables,
        })
    }

    fn read(name: &str, path: &Path, is_http: bool, variables: Variables) -> Result<Self, FunctionError> {
        let deployment = Deployment {
            name,
            is_http,
            variables: &variables,
        };
        let bytes =
            read_function(path, &deployment).map_err(|error| FunctionError::of_file(name, path, error))?;
        Self::new(bytes, is_http, variables).map_err(|error| FunctionError::of_file(name, path, error))
    }
}

/// The modules of a run. Each is read once, because loading a handler takes seconds. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Modules(Arc<Mutex<BTreeMap<(String, PathBuf), Vec<Arc<Module>>>>>);

impl Modules {
    /// The module of the function `name` at `path`.
    pub(crate) fn get(
        &self,
        experiment: &Experiment,
        name: &str,
        path: &Path,
    ) -> Result<Arc<Module>, FunctionError> {
        let (is_http, variables) = (experiment.serves_http(name), variables(experiment, name)?);
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        // The arms of a comparison may deploy one path in several ways.
        let variants = all.entry((name.to_owned(), path.to_owned())).or_default();
        let known = variants
            .iter()
            .find(|module| module.is_http == is_http && module.variables == variables);
        if let Some(module) = known {
            return Ok(Arc::clone(module));
        }
        let module = Arc::new(Module::read(name, path, is_http, variables)?);
        variants.push(Arc::clone(&module));
        Ok(module)
    }
}

/// Checks the paths of an experiment's functions, and compiles those that are modules. It loads no handler.
///
/// # Errors
/// The first that cannot be a function, or an expression that contains a secret.
pub fn check_function_files(experiment: &Experiment) -> Result<(), FunctionError> {
    refuse_secrets_in_expressions(experiment)?;
    for (name, path) in experiment.functions() {
        std::fs::metadata(path).map_err(|error| FunctionError::of_file(name, path, error))?;
        if !names_handler(path) {
            Module::read(name, path, experiment.serves_http(name), Variables::default())?;
        }
    }
    Ok(())
}

fn declared_variables<'a>(experiment: &'a Experiment, function: &str) -> &'a [Variable] {
    experiment
        .function_options(function)
        .map_or(&[], |options| &options.variables)
}

/// The variables of a function, with the values that they take from the environment.
fn variables(experiment: &Experiment, function: &str) -> Result<Variables, FunctionError> {
    let mut variables = Variables::default();
    for Variable { name, value } in declared_variables(experiment, function) {
        let place = format!("the variable `{name}` of the function `{function}`");
        let template = value
            .as_ref()
            .ok_or_else(|| FunctionError::NotStored(place.clone()))?;
        let scope = Scope {
            environment: environment_of(template.names()).collect(),
            ..Scope::default()
        };
        let value = tally_load::scope::render_word(template, &scope, &place)?;
        variables
            .set(name, &value)
            .map_err(|problem| FunctionError::Variable {
                function: function.to_owned(),
                source: problem.into(),
            })?;
    }
    Ok(variables)
}

/// Those of `names` that are set in this process's environment, with their values.
fn environment_of<'a>(names: impl Iterator<Item = &'a Name>) -> impl Iterator<Item = (String, String)> {
    names.filter_map(|name| match name {
        Name::Environment(name) => Some((name.clone(), std::env::var(name).ok()?)),
        _ => None,
    })
}

/// The values of the functions' variables that must not be stored or shown.
fn secret_values(experiment: &Experiment) -> Vec<Secret> {
    let mut secrets = Vec::new();
    for function in experiment.functions().keys() {
        for Variable { name, value } in declared_variables(experiment, function) {
            let Some(template) = value else { continue };
            secrets.extend(environment_of(template.names()).map(|(variable, value)| Secret {
                variable,
                value,
                typed: false,
            }));
            if template.names().next().is_none() {
                secrets.push(Secret {
                    variable: format!("{LITERAL_PREFIX}{}", name.to_ascii_uppercase()),
                    value: template.text().to_owned(),
                    typed: true,
                });
            }
        }
    }

    // A plain word that is also a name, a path or part of a check must stay, or the stored experiment could not run.
    let other_settings = serde_json::to_string(experiment).unwrap_or_default();
    secrets.retain(|Secret { value, .. }| {
        value.len() >= MIN_MASKED_BYTES && (looks_generated(value) || !other_settings.contains(value))
    });
    secrets
}

/// Refuses a load whose `expr` contains the secret value of a variable. The stored experiment would have a placeholder there,
/// which nothing expands, so the run could not be repeated.
pub(crate) fn refuse_secrets_in_expressions(experiment: &Experiment) -> Result<(), FunctionError> {
    let secrets = secret_values(experiment);
    if secrets.is_empty() {
        return Ok(());
    }
    for load in &experiment.loads {
        let texts = listed_texts(load);
        let is_contained = |secret: &&Secret| texts.iter().any(|text| text.contains(&secret.value));
        if let Some(Secret { variable, typed, .. }) = secrets.iter().find(is_contained) {
            let name = variable
                .strip_prefix(LITERAL_PREFIX)
                .filter(|_| *typed)
                .unwrap_or(variable);
            return Err(FunctionError::SecretInExpression {
                load: load.name.clone(),
                variable: name.to_owned(),
            });
        }
    }
    Ok(())
}

/// Keeps the values of the functions' variables out of all that is stored or shown. Returns the environment variables that
/// stand for literal values in the stored copy of the experiment.
pub fn register_variables(experiment: &Experiment) -> Vec<String> {
    let secrets = secret_values(experiment);
    tally_secrets::register(secrets.iter().cloned());
    let registered = tally_secrets::registered().into_iter();
    registered
        .filter(|known| known.typed && secrets.iter().any(|secret| secret.value == known.value))
        .map(|known| known.variable)
        .collect()
}
