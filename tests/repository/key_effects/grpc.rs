//! Keys of experiments with a gRPC service: for each, what is changed in the file.

/// A file that calls a method.
pub(crate) const FILE: &str = r#"
version = 1
name = "orders"
phases = { measure = "10s" }
[target]
url = "grpc://127.0.0.1:50051"
proto = "orders.proto"
import_paths = ["third_party"]
[[load]]
name = "create"
pattern = "constant"
rate = "20/s"
request = "GRPC shop.Orders/Create"
"#;

/// Each row has a key, and the text replacement in the file that changes it.
pub(crate) const KEYS: &[(&str, &str, &str)] = &[
    ("target.proto", "orders.proto", "orders.binpb"),
    ("target.import_paths", "third_party", "vendor"),
];
