//! Lets a target see the responses to its load, for checks that only it can make.

use std::fmt::Debug;

use tally_clients::{Exchange, Response};

/// Sees every request of the load and of its overtime once, when it has ended. Set-up steps and read-backs are left out.
pub trait ExchangeObserver: Debug + Send + Sync {
    /// Called on the thread that receives responses, so it must not block. `request` has the bytes of HTTP/1.1.
    fn observe(&self, request: &[u8], exchange: &Exchange);

    /// Whether the request alone decides `response`, whatever faults there are.
    fn is_deterministic(&self, response: &Response) -> bool;
}
