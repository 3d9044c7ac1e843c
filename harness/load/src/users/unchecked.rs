//! A response to a load without steps. Its checks decide nothing that the user does next, so any thread can apply them.

use tally_clients::Exchange;
use tally_history::Iteration;
use tally_request::BoundCheck;
use tally_secrets::with_issued;

use super::behavior::ending_after;
use crate::outcome::{Completed, complete};
use crate::requests::{BoundLoad, BoundLoads, RequestPosition};

/// A smaller response is cheaper to check than to hand to another thread.
const MIN_DEFERRED_BYTES: usize = 4 << 10;

/// A response that waits for the recording thread.
#[derive(Debug)]
pub(super) struct Unchecked {
    pub(super) position: RequestPosition,
    pub(super) exchange: Exchange,
    /// The values of the user's cookies.
    pub(super) cookies: Vec<String>,
    /// With an ending that the checks have yet to decide.
    pub(super) iteration: Option<Iteration>,
}

impl Unchecked {
    /// The bytes that the response of `exchange` holds, if the checks of `load` cost more than handing it over. That
    /// takes its buffer out of the cache, and costs about as much as a search of it.
    pub(super) fn size(exchange: &Exchange, load: &BoundLoad) -> Option<usize> {
        let response = exchange.response.as_ref()?;
        let any = |is_so: fn(&BoundCheck) -> bool| load.checks.iter().any(|(_, check)| is_so(check));
        let is_costly = (response.is_encoded() && any(BoundCheck::asks_body))
            || (response.body_len() >= MIN_DEFERRED_BYTES && any(BoundCheck::parses));
        is_costly.then(|| response.head().len() + response.body_len())
    }

    pub(super) fn check(self, loads: &BoundLoads) -> Completed {
        let mut completed = check(loads, self.position, &self.exchange, || self.cookies);
        let done = &mut completed.record.done;
        let ending = ending_after(done);
        done.iteration = self.iteration.map(|iteration| Iteration { ending, ..iteration });
        completed
    }
}

/// Applies the checks to the response of a user with these `cookies`.
pub(super) fn check(
    loads: &BoundLoads,
    position: RequestPosition,
    exchange: &Exchange,
    cookies: impl FnOnce() -> Vec<String>,
) -> Completed {
    let mut record = complete(loads, position, exchange);
    let secrets = record.done.transcript.as_ref().map(|_| cookies());
    if let Some(secrets) = secrets.filter(|secrets| !secrets.is_empty()) {
        // The transcript or the reason may quote a cookie, so build the record again with the cookies masked.
        record = with_issued(secrets, || {
            let mut record = complete(loads, position, exchange);
            let reason = record.done.reason.take();
            record.done.reason = reason.map(|reason| tally_secrets::mask(&reason).into_owned());
            record
        });
    }
    Completed {
        position,
        record,
        new_connections: exchange.sent.new_connections,
        early_expiry: None,
        reply_form: None,
    }
}
