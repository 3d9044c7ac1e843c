//! Turns an OpenAPI or Swagger description into an experiment, for `tally import`. This crate does no IO.
//!
//! Descriptions are often slightly invalid, so they are read as untyped trees, and a flaw costs only the operations
//! that need the flawed part.
//!
//! # Terms
//!
//! The terms of `tally-config` apply to the experiment.
//!
//! - An *operation* is one method of one path.
//! - A *resource* is a kind of *item* that one operation creates and another reads.
//! - The *key* of an item is what identifies it in the path of the read.
//! - The *mark* of an item is a value that no other item has.
//!
//! # Example
//!
//! `import` is given a description with `POST /orders` and `GET /orders/{id}`. `Resources::find` pairs them into a
//! resource. `Life::of` finds the key in the field `id` of the creation's response, and puts the mark into a text field
//! that the read returns. `Plan::new` makes a load of the resource. Its iteration creates the item's parents and the
//! item, and reads it; where there are such operations, it also updates the item and sometimes deletes it. A check
//! reads it back after the load. The result is `Imported`: the text of the experiment, and the reason for each
//! operation that is left out.
//!
//! Which field of a response is the key is only inferred. So an iteration goes on only if the read shows the mark. A
//! wrong guess then fails a step, and cannot change or delete somebody else's item.
//!
//! | step | file |
//! |---|---|
//! | parse, and follow references | `document`, `schema`, `operation` |
//! | pair operations into resources | `resource` |
//! | build requests | `request`, from `sample`, `pattern` and `security` |
//! | find the key and the mark of each resource, and its steps | `fields`, `life` |
//! | choose the loads, and write them | `choice`, `plan`, `render` |

mod choice;
mod document;
mod error;
mod fields;
mod life;
mod operation;
mod pattern;
mod plan;
mod render;
mod request;
mod resource;
mod sample;
mod schema;
mod security;
mod server;
mod settings;
mod words;

use std::collections::BTreeMap;

pub use document::{MAX_BYTES, ReadFile, is_description};
pub use error::{Error, LeftOut, Reason, Unreadable};
pub use settings::{Amount, Settings};

/// An experiment, and what its user should know.
#[derive(Clone, Debug)]
pub struct Imported {
    /// The experiment file.
    pub text: String,
    /// The loads that create items and read them back.
    pub resources: Vec<String>,
    /// How many operations it sends. With none, it only requests the base URL.
    pub operations: usize,
    /// The others, in the order of their paths.
    pub left_out: Vec<LeftOut>,
    /// The environment variables that it needs, and what each is for.
    pub variables: BTreeMap<String, String>,
    /// Whether nothing said where the service is, so that its `url` is a stand-in.
    pub lacks_url: bool,
}

/// Makes an experiment of the description `text`. `read_file` supplies the files beside it that it refers to.
///
/// # Errors
/// If it is no description, or the settings do not fit it.
pub fn import(text: &str, read_file: &ReadFile<'_>, settings: &Settings) -> Result<Imported, Error> {
    let document = document::Document::read(text, read_file)?;
    let server = server::Server::choose(document.root(), settings)?;
    let plan = plan::Plan::new(&document, settings, &server.base_path)?;
    let resources = plan.loads.iter().filter(|load| !load.read_backs.is_empty());
    Ok(Imported {
        text: render::experiment(&plan, &server, document.title(), settings),
        resources: resources.map(|load| load.name.clone()).collect(),
        operations: plan.operations,
        left_out: plan.left_out,
        variables: plan.variables,
        lacks_url: server.is_unknown,
    })
}
