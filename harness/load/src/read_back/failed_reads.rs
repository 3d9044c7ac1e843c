//! Counts the reads that show nothing about their write, because the reply is an error, is unreadable, or never came.

use tally_clients::Exchange;
use tally_history::{Found, Status};

use super::evidence::Evidence;
use super::redirects::is_redirected;
use super::{Pass, Reader, Subject, Writes, familiar};

/// The most failures that are kept until it shows whether their sessions had expired.
const MAX_DOUBTED: usize = 256;

/// The failed reads of a pass, or of an attempt at a streak.
#[derive(Debug, Default)]
pub(super) struct FailedReads {
    pub(super) count: usize,
    pub(super) writes: Writes,
    /// Those that count only if their user's session is seen to work afterwards.
    doubted: Vec<(u32, Exchange)>,
    pub(super) latest: Option<(u32, Exchange)>,
}

/// Whether a reply shows nothing about its write, although it does not ask the client to wait.
pub(super) fn has_failed(pass: &Pass<'_>, evidence: &Evidence<'_>, exchange: &Exchange) -> bool {
    let status = (exchange.response.as_ref()).map(|response| pass.check.request.status(response));
    let is_strange = || !evidence.holds_for_any() && familiar::strange_field(pass.check, exchange).is_some();
    !status.is_some_and(Status::asks_to_wait) && (evidence.own_row().found == Found::Unknown || is_strange())
}

/// Whether the reply is of a kind that an expired session gets. A sign-in page may be a plain success, which `or_success` includes.
pub(super) fn may_be_denial(
    pass: &Pass<'_>,
    subject: &Subject<'_>,
    exchange: &Exchange,
    or_success: bool,
) -> bool {
    let request = &pass.check.request;
    subject.load.has_login()
        && exchange.response.as_ref().is_some_and(|response| {
            let status = request.status(response);
            status.may_deny_access() || is_redirected(pass, exchange) || (or_success && !status.is_error())
        })
}

impl FailedReads {
    pub(super) fn add(&mut self, write: u32, exchange: &Exchange, is_doubted: bool) {
        if !is_doubted {
            self.count += 1;
            self.writes.insert(write);
            self.latest = Some((write, exchange.clone()));
        } else if self.doubted.len() < MAX_DOUBTED {
            self.doubted.push((write, exchange.clone()));
        }
    }

    /// Notes a failed read of a pass. Only the streak decides, so a sign-in page may count here.
    pub(super) fn note(
        &mut self,
        pass: &Pass<'_>,
        (subject, write): (&Subject<'_>, u32),
        exchange: &Exchange,
    ) {
        self.add(write, exchange, may_be_denial(pass, subject, exchange, false));
    }

    /// Counts the doubted failures of the sessions that have worked since.
    pub(super) fn confirm(&mut self, has_worked: impl Fn(u32, &Exchange) -> bool) {
        for (write, exchange) in std::mem::take(&mut self.doubted) {
            self.add(write, &exchange, !has_worked(write, &exchange));
        }
    }

    /// Decides on the doubted failures of a round, before new logins follow.
    pub(super) fn review(&mut self, reader: &Reader<'_>, pass: &Pass<'_>) {
        self.confirm(|write, exchange| reader.subject(pass.check, write).was_session_valid(exchange));
        self.doubted.clear();
    }
}
