//! The network and the clock for requests outside the measured load, such as those that read writes back. It is a trait
//! so that a simulation can replace both.

use std::time::Duration;

use tally_clients::{Exchange, Script};
use tally_trial::TrialError;

/// The pace of reading back.
#[derive(Clone, Copy, Debug)]
pub struct Pace {
    /// Number of concurrent readers.
    pub readers: u32,
    /// The pause between a response and the next request of the same reader.
    pub think: Duration,
    /// The node to read from; none to route the reads like the load.
    pub node: Option<u16>,
}

impl Pace {
    /// The pace when no other load is running.
    pub(crate) const ALONE: Self = Self {
        readers: 32,
        node: None,
        think: Duration::ZERO,
    };
}

/// Appends the bytes of the request with the given index to the buffer.
pub type WriteRequest<'a> = dyn Fn(usize, &mut Vec<u8>) + Sync + 'a;

/// The connection to the service, and the trial's clock.
pub trait Transport {
    /// Nanoseconds since the start of the trial.
    fn now(&self) -> u64;

    /// Whether each key is served by one node only.
    fn is_sharded(&self) -> bool {
        false
    }

    /// Waits for `duration`, or until `stop` returns true.
    fn sleep(&self, duration: Duration, stop: &dyn Fn() -> bool);

    /// Sends `count` requests, each once, until `stop` returns true. `on_response` gets each exchange with its index as `sent.n`, and
    /// with times on the trial's clock.
    ///
    /// # Errors
    /// If requests cannot be sent at all.
    fn send(
        &self,
        count: usize,
        write: &WriteRequest<'_>,
        pace: Pace,
        on_response: &mut dyn FnMut(&Exchange),
        stop: &dyn Fn() -> bool,
    ) -> Result<(), TrialError>;

    /// Sends the requests of a `script` with this many `users`. By default they are sent one after another, and without their pauses.
    ///
    /// # Errors
    /// If requests cannot be sent at all.
    fn run_script(&self, _users: u32, script: &mut dyn Script) -> Result<(), TrialError> {
        while let Some((_, user)) = script.peek() {
            let mut request = Vec::new();
            script.take(&mut request);
            self.send(
                1,
                &|_, bytes| bytes.extend_from_slice(&request),
                Pace::ALONE,
                &mut |exchange| script.on_resolved(user, &request, exchange.clone()),
                &|| false,
            )?;
        }
        Ok(())
    }
}
