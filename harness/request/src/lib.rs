//! Requests to a service, and checks of its responses.
//!
//! `tally-config` parses them with the experiment file, and `tally-load` evaluates them during a trial. Only
//! `{{ now }}` and the expiry of cookies read a clock; the rest is pure. The module `import` makes requests from HAR
//! files and curl commands.
//!
//! # Terms
//!
//! The terms of `tally-core` and `tally-history` apply.
//!
//! - A *template* ([`Template`]) is a text with *placeholders* for values, such as `{{ row.user }}`. A [`Request`] is
//!   made of templates. It is an HTTP request, a gRPC *call*, or a list of *commands* such as SQL statements.
//! - A *check* ([`Check`]) is a condition on one response, in the syntax of `tally-condition`.
//! - A *capture* is an expression, such as `json('$.token')`, that extracts a value from a response for later requests.
//! - To *bind* a template or a check is to resolve its names, once, in what a trial knows before its first request
//!   ([`Scope`]).
//! - A *slot* is a bound placeholder whose value differs from one request to the next ([`Values`]).
//! - A *mark* is a value so unlikely to repeat that it identifies the write that sent it.
//! - In an import, a token or an id is *issued* if the server sent it in an earlier response of the recording.
//!
//! # Example
//!
//! ```toml
//! request = "POST /orders"
//! body = '{"key": "{{ id }}", "user": "{{ row.user }}"}'
//! that = "status == 201 && json('$.key') == id"
//! ```
//!
//! `Request::parse`, `Template::parse` and `Check::parse` read these three texts once. A mistake is a [`ParseError`]
//! with its position.
//!
//! Before the load, `Request::bind` and `Check::bind` give a `BoundRequest` and a `BoundCheck`, in which `row.user` is
//! the index of a column. For each request, `BoundRequest::write` takes the `Values` with its id and its row, escapes
//! them for JSON, and appends the request as HTTP/1.1.
//!
//! `BoundCheck::judge` takes the same values and a `ResponseView`, and returns a `CheckOutcome`. It is `Passed` for a
//! 201 that repeats the id, and `Failed` for a 500. For a 201 whose body Tally cannot decode it is `Undecided`, because
//! the service is not to blame.

#![allow(
    unexpected_cfgs,
    reason = "the macro that registers a JSONPath function names a target of newer compilers"
)]

mod cell;
mod charset;
mod check;
mod command;
mod cookies;
mod decode;
mod error;
mod events;
mod generated;
pub mod import;
mod json;
mod location;
mod number;
mod path;
mod patterns;
mod piece;
mod request;
mod response;
mod schema;
mod scope;
mod standard_error;
mod targets;
mod template;

pub use cell::{Cell, CellType};
pub use check::{BoundCheck, Check, CheckOutcome, Clause, JsonField, Presence};
pub use command::{Syntax, separate_lines};
pub use cookies::CookieJar;
pub use decode::url_decode;
pub use error::{EvaluationError, MessageError, ParseError, Undecodable};
pub use generated::{Draws, Generator, Random, TimeFormat};
pub use location::{absolute_url, split_url};
pub use number::canonical;
pub use path::Path;
pub use piece::{Piece, is_plain_text, pieces, replace_placeholders, split_at_placeholder};
pub use request::{
    Binary, BoundRequest, MAX_BODY, Method, Part, Request, RowFiles, body_text, has_placeholder, media_type,
};
pub use response::{BodySource, HasUrl, Headers, ParsedBody, ResponseView};
pub use schema::{Call, Files, Schema, SchemaError, SchemaLimit, SchemaSize};
pub use scope::{Name, Scope, Values};
pub use tally_history::{Code, Meaning, Status, StatusName};
pub use targets::{Target, TargetsError, targets};
pub use template::{BoundTemplate, Template, Within};
