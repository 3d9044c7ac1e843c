//! A durable queue server that speaks the JSON protocol of SQS, over the embedded queues.
//!
//! It implements what the AWS SDKs and the AWS command line need of standard queues. Acknowledged messages survive `kill -9`;
//! leases and delays end with the process. It checks no signatures and has no access policies, so it belongs on a trusted
//! network. Unsupported features (FIFO queues, encryption, policies, tags) are refused by name.
//!
//! Source of every name, limit and error: the Amazon SQS API reference, version 2012-11-05, and the AWS JSON 1.0 protocol
//! with query-compatible errors (Smithy 2.0, `aws.protocols#awsQueryCompatible`).
//!
//! # Terms
//!
//! The terms of `tally-ports` apply.
//!
//! - An *action* is one operation of the SQS API, such as `SendMessage`.
//! - The *registry* lists the queues that exist, with their attributes.
//!
//! # Example
//!
//! `tally serve queue` calls `serve`, which runs a `Server`. A client posts JSON with the header
//! `X-Amz-Target: AmazonSQS.SendMessage`. `http.rs` passes it to `Call::perform`, and that to `messages::send_one`,
//! which finds the queue in the registry and checks the message. The body is stored with its `Envelope` by
//! `Embedded::send_to`. Once that is durable, the client gets the message's id and the MD5 digest of its body.

mod act;
mod attributes;
mod batch;
mod config;
mod counters;
mod digest;
mod envelope;
mod fault;
mod first;
mod http;
mod input;
mod metrics;
mod number;
mod process;
mod registry;
mod serve;
mod service;

pub use config::ServerConfig;
pub use process::serve;
pub use serve::{Error, Server};
