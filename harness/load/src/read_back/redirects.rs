//! Where a read was redirected to, and whether the rehearsal has met that page.

use tally_clients::{Exchange, Response};

use super::Pass;
use super::subject::Subject;

/// Whether a read was redirected, although the check has held without that.
pub(super) fn is_redirected(pass: &Pass<'_>, exchange: &Exchange) -> bool {
    exchange.response.iter().any(|reply| !reply.trail().is_empty())
        && pass.check.observed().holds_without_redirect
}

/// Whether a read was redirected to a page that the rehearsal did not meet. That may be a sign-in page. Whatever its status, it
/// shows neither the item nor whether reads work.
pub(super) fn leads_elsewhere(pass: &Pass<'_>, subject: &Subject<'_>, exchange: &Exchange) -> bool {
    other_page(pass, subject, exchange) == Some(Page::Unknown)
}

/// Whether the rehearsal has met a page.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Page {
    Known,
    Unknown,
}

/// Where a read [was redirected](is_redirected) to, unless that is the same path of another node.
pub(super) fn other_page(pass: &Pass<'_>, subject: &Subject<'_>, exchange: &Exchange) -> Option<Page> {
    let response = exchange
        .response
        .as_ref()
        .filter(|_| is_redirected(pass, exchange));
    let destination = response.and_then(Response::redirected_to)?;
    let mut request = Vec::new();
    subject.with_values(|values| pass.check.request.write(values, &mut request));
    // The request begins with `GET /path?query`.
    let path = request
        .split(|byte| b" ?".contains(byte))
        .nth(1)
        .unwrap_or_default();
    let is_same_path = destination.contains("://") && destination.as_bytes().ends_with(path);
    // A page may be named after the item, as when a wiki leads from `/wiki/NAME` to `/new/NAME`.
    let name = str::from_utf8(path).unwrap_or_default().rsplit('/').next();
    let folder = destination
        .rsplit_once('/')
        .filter(|(folder, last)| !folder.is_empty() && Some(*last) == name);
    let is_met = |known: &String| {
        known == destination
            || folder
                .zip(known.rsplit_once('/'))
                .is_some_and(|(own, other)| own.0 == other.0)
    };
    let is_known = pass.check.observed().destinations.iter().any(is_met);
    (!is_same_path).then_some(if is_known { Page::Known } else { Page::Unknown })
}
