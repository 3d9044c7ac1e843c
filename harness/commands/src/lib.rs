//! The commands of `tally`, each in one file with its flags. `cli.rs` lists them.

mod check;
mod cli;
mod closing;
mod compare;
mod completions;
pub mod doctor;
mod explain;
mod global;
mod hpa_cases;
pub mod hpa_replay;
mod import;
mod init;
mod latest;
mod load;
mod manual;
mod report;
pub mod run;
mod schema;
pub mod serve;
mod source;
pub mod unused_flags;
mod validate;
mod workload;
mod writing;

pub use cli::{CommandPlugin, main, parse};
pub use closing::Entry;
pub use global::Global;
pub use validate::load;
pub use workload::put_back;
