//! What the user says about an import, beside the description.

use std::time::Duration;

/// The choices of an import.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// The name of the experiment.
    pub name: String,
    /// Take only these operations: tags, ids, methods, paths with all below them, or `METHOD /path`. Empty for all.
    pub only: Vec<String>,
    /// Never send these, written in the same way.
    pub skip: Vec<String>,
    /// Where the service is. A path in it replaces the description's base path.
    pub url: Option<String>,
    /// The origin that served the description, such as `http://127.0.0.1:8000`.
    pub served_by: Option<String>,
    /// Headers of every request. Their values are templates.
    pub headers: Vec<(String, String)>,
    /// Other machines that may be loaded.
    pub allowed_hosts: Vec<String>,
    /// The command that starts the server, or nothing.
    pub command: Vec<String>,
    /// Where it runs, if not beside the experiment.
    pub working_dir: Option<String>,
    /// How much load is sent.
    pub amount: Amount,
    /// How long the load lasts.
    pub length: Duration,
}

/// How much load is sent.
#[derive(Clone, Copy, Debug, Default)]
pub enum Amount {
    /// A few users for each load. They wait for their responses, so that even a slow service is not overloaded.
    #[default]
    FewUsers,
    /// About this many requests a second, of all loads together.
    Rate(f64),
}
