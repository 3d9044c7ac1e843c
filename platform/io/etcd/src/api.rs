//! etcd's gRPC interface, generated from `proto/etcd.proto`.

#![allow(
    unreachable_pub,
    missing_debug_implementations,
    unused_imports,
    unused_qualifications,
    dead_code,
    clippy::all,
    clippy::pedantic,
    clippy::allow_attributes_without_reason,
    reason = "generated code"
)]

include!("../generated/etcdserverpb.rs");
