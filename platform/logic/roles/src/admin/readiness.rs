//! Publishes which member is unready. As with Kubernetes' readiness probes, that only diverts work and is undone by the next
//! response, so it needs far less evidence than a replacement.
//!
//! The fleet diverts the tasks of one set at a time, and never those of the last ready set of an operation.

use tally_model::Precondition;

use crate::fleet::{UNREADY_KEY, Unready};
use crate::port::{PortCommand, Token};

/// Keeps [`UNREADY_KEY`] up to date, with one write in flight at a time.
#[derive(Debug, Default)]
pub(super) struct Readiness {
    /// The member that is unready now.
    pub(super) unready: Option<Unready>,
    /// The value of the latest write, whether or not it is confirmed.
    written: Option<Unready>,
    /// False at the start, when the key may have the value of an earlier process, and after a failed write.
    is_stored: bool,
    in_flight: Option<Token>,
}

impl Readiness {
    /// The write that is needed, if any.
    pub(super) fn write(&mut self, last_token: &mut Token) -> Option<PortCommand> {
        if self.in_flight.is_some() || (self.is_stored && self.written == self.unready) {
            return None;
        }
        let value = serde_json::to_string(&self.unready).ok()?;
        *last_token += 1;
        (self.in_flight, self.written) = (Some(*last_token), self.unready);
        Some(PortCommand::Put {
            token: *last_token,
            key: UNREADY_KEY.to_owned(),
            value,
            when: Precondition::Any,
        })
    }

    pub(super) fn on_written(&mut self, token: Token, ok: bool) {
        if self.in_flight.take_if(|sent| *sent == token).is_some() {
            self.is_stored = ok;
        }
    }
}
