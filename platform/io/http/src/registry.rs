//! Where the HTTP handlers keep users' functions.

use futures::future::BoxFuture;
use tally_model::function::{Function, Variables};

/// The eventual result of a call to a [`Registry`].
pub type RegistryFuture<'a, T> = BoxFuture<'a, Result<T, RegistryError>>;

/// Why a [`Registry`] failed, for the client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RegistryError {
    /// The bytes are not a module that can run.
    BadModule(String),
    /// There is no room for another module or name.
    Full(String),
    /// The function has no version to go back to.
    NoPrevious(String),
    /// The store failed; a change may have taken effect.
    Unavailable(String),
}

/// What a function is made of.
#[derive(Clone, Debug)]
pub struct Deployment {
    /// As it was uploaded.
    pub module: Vec<u8>,
    /// See [`Function::http`].
    pub http: bool,
    /// Its environment.
    pub variables: Variables,
}

/// The deployed functions. Changes are durable when they return.
pub trait Registry: Send + Sync + 'static {
    /// The function of this name.
    fn get<'a>(&'a self, name: &'a str) -> RegistryFuture<'a, Option<Function>>;
    /// All functions, by name.
    fn list(&self) -> RegistryFuture<'_, Vec<Function>>;
    /// Creates or replaces a function.
    fn deploy<'a>(&'a self, name: &'a str, deployment: Deployment) -> RegistryFuture<'a, Function>;
    /// Swaps a function with its previous version, and returns that; none if there is no such function.
    fn roll_back<'a>(&'a self, name: &'a str) -> RegistryFuture<'a, Option<Function>>;
    /// Removes a function and returns it. Accepted requests can still call it.
    fn remove<'a>(&'a self, name: &'a str) -> RegistryFuture<'a, Option<Function>>;
}
