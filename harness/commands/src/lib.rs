//! The commands of `tally`, each in one file with its flags. `cli.rs` lists them.

mod check;
mod cli;
mod compare;
mod completions;
pub mod doctor;
mod experiment_file;
mod explain;
mod export;
mod find_rate;
mod global;
mod habits;
mod hpa_cases;
pub mod hpa_replay;
mod hunt;
mod import;
mod init;
mod latest;
mod load;
mod manual;
mod metrics;
mod overview;
pub mod overwrite;
mod report;
pub mod run;
mod schema;
pub mod serve;
mod source;
mod summary;
pub mod unused_flags;
mod validate;
mod workload;

pub use cli::{CommandPlugin, definition, main, parse};
pub use global::Global;
pub use summary::Entry;
pub use validate::load;
pub use workload::restore;
