//! gRPC services: where their methods are described, and the check that a file does not mix gRPC and HTTP requests.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use tally_request::Request;

use crate::Service;
use crate::diagnose::Diagnostics;
use crate::read::{Node, Reader, Value, target};

/// Where methods and messages are described.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proto {
    /// A `.proto` file, or a set of descriptors that `protoc` or `buf` wrote.
    pub file: PathBuf,
    /// Folders in which the file's imports are looked for, beside those above the file.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub folders: Vec<PathBuf>,
}

impl Service {
    /// Whether its methods are called by gRPC.
    pub fn is_called(&self) -> bool {
        let mut requests = self.asks.iter().flat_map(|ask| &ask.requests);
        requests.any(Request::is_call)
    }
}

/// The file's requests: `request` of every load and check, and `targets`, which are HTTP requests.
fn requests<'a>(top: &Reader<'a>) -> Vec<&'a Node> {
    let mut found = Vec::new();
    let mut open: Vec<&'a Node> = ["load", "check"]
        .into_iter()
        .filter_map(|key| top.node(key))
        .collect();
    while let Some(node) = open.pop() {
        match &node.value {
            Value::Array(items) => open.extend(items),
            Value::Table(entries) => {
                let of = |name: &'static str| entries.iter().filter(move |entry| entry.key == name);
                found.extend(of("request").chain(of("targets")).map(|entry| &entry.node));
                open.extend(of("requests").map(|entry| &entry.node));
            }
            _ => {}
        }
    }
    found
}

fn is_call(node: &Node) -> bool {
    let Value::Text { text, .. } = &node.value else {
        return false;
    };
    let method = text.split_whitespace().next().unwrap_or_default();
    method.eq_ignore_ascii_case("GRPC")
}

/// Whether the file makes gRPC calls instead of HTTP requests. It may not mix them.
pub(crate) fn is_called(top: &Reader<'_>, diagnostics: &mut Diagnostics) -> bool {
    let (calls, others): (Vec<_>, Vec<_>) = requests(top).into_iter().partition(|node| is_call(node));
    if let (Some(_), Some(other)) = (calls.first(), others.first()) {
        diagnostics
            .at(&other.place, "F0210", "this is no gRPC call, and others are")
            .label("asked by HTTP")
            .help("write `GRPC shop.Orders/Create`, or give it a file of its own");
    }
    !calls.is_empty()
}

/// Reads the keys of `[target]` that belong to a gRPC service.
pub(crate) fn read(table: &Reader<'_>, is_called: bool, diagnostics: &mut Diagnostics) -> Option<Proto> {
    if !is_called {
        let help = "nothing calls a method: write `request = \"GRPC shop.Orders/Create\"`, or leave it out";
        target::refuse(table, &["proto", "import_paths"], help, diagnostics);
        return None;
    }
    if table.has("http") && table.choice("http", diagnostics) == Some("1.1") {
        diagnostics
            .at(&table.place_of("http"), "F0210", "gRPC needs HTTP/2")
            .label("here")
            .help("leave it out");
    }
    if table.has("import_paths") && !table.has("proto") {
        target::without(table, "import_paths", "proto", diagnostics);
    }
    let folders = table.texts("import_paths", diagnostics);
    Some(Proto {
        file: table.text("proto", diagnostics).map(PathBuf::from)?,
        folders: folders
            .into_iter()
            .map(|(folder, _)| PathBuf::from(folder))
            .collect(),
    })
}
