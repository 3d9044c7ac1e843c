//! A redirect that no check accepts is a denial, like a 401.
//!
//! Web frameworks use the same statuses to confirm a form and to turn a user away, and the page at which they do so may
//! have any name. Only the experiment can say which page is the right one.
//!
//! A check accepts a redirect if it reads the destination or the body. In a load without a login, a capture or a check
//! that names the redirect's status is enough too.

use tally_clients::Response;
use tally_history::{Cause, Completion, Outcome, REDIRECTED};
use tally_request::BoundCheck;

use crate::protocol::PreparedRequest;
use crate::requests::{Acceptance, BoundLoad};
use crate::transcript::url_excerpt;

/// The last redirect of a request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Redirect<'a> {
    location: &'a str,
    /// Its status, unless it was followed.
    unfollowed: Option<u16>,
}

impl<'a> Redirect<'a> {
    /// None if the request was not redirected, or if its redirects are not judged.
    pub(crate) fn of(load: &BoundLoad, response: &'a Response) -> Option<Self> {
        let (location, unfollowed) = match response.status() {
            status @ (301..=303 | 307 | 308) => {
                (response.header("location").unwrap_or_default(), Some(status))
            }
            _ => (response.redirect_target()?, None),
        };
        (load.accepts_redirect != Acceptance::Always).then_some(Self { location, unfollowed })
    }

    /// Whether checks that it has passed accept it. `is_expected` says that one of them names its status.
    pub(super) fn is_accepted(load: &BoundLoad, is_expected: bool) -> bool {
        let reads_page = |(_, check): &(String, BoundCheck)| check.asks_destination() || check.asks_body();
        match load.accepts_redirect {
            Acceptance::Always | Acceptance::Capture => true,
            Acceptance::Status if is_expected => true,
            Acceptance::Status | Acceptance::Page => load.checks.iter().any(reads_page),
        }
    }

    /// Whether it is an error although it fails no check. If not, Tally cannot tell: a request that is always redirected may be meant
    /// to be, and without a login so may one that is sent on to the leader of a cluster, for example.
    pub(super) fn is_error_unchecked(self, load: &BoundLoad, request: &PreparedRequest) -> bool {
        request.was_served.get() && (self.unfollowed.is_some() || load.accepts_redirect == Acceptance::Page)
    }

    /// Says that no check accepts it, and which one would.
    pub(super) fn describe_unchecked(self) -> String {
        let url = self.location.split(['?', '#']).next().unwrap_or_default();
        let (page, shared) = (url_excerpt(url), url_excerpt(part_without_id(url)));
        let check = match self.unfollowed {
            Some(status) => format!("status == {status} && header('location') contains '{shared}'"),
            None => format!("response.url contains '{shared}'"),
        };
        format!(
            "no check accepts its redirect to `{page}`; if that is the right page, check `{check}`, without any part that changes"
        )
    }

    /// Marks the unsuccessful `done` as a denial. Only a read has certainly had no effect: of a write, it may be the confirmation
    /// that was denied.
    pub(crate) fn deny(load: &BoundLoad, request: &PreparedRequest, done: &mut Completion) {
        done.code = Some(REDIRECTED.to_owned());
        if request.is_safe && load.read_backs.is_empty() {
            done.outcome = Outcome::Fail;
        }
        // As for a 401, a fault excuses the check that it has failed.
        if done.cause == Some(Cause::Check) {
            done.cause = Some(Cause::Status);
        }
    }
}

/// The path of `url`, up to a segment that may be an id because it has a digit. The next redirect may lead to another item or port.
fn part_without_id(url: &str) -> &str {
    let path = match url.split_once("://") {
        Some((_, rest)) => rest.find('/').map_or(url, |start| &rest[start..]),
        None => url,
    };
    // A version such as `v1` is no id.
    let is_id = |segment: &str| {
        segment.contains(|c: char| c.is_ascii_digit()) && !(segment.starts_with('v') && segment.len() <= 3)
    };
    let segments = path.split_inclusive('/').take_while(|segment| !is_id(segment));
    match &path[..segments.map(str::len).sum()] {
        "" | "/" => url,
        shared => shared,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_suggested_check_holds_for_other_items_too() {
        for (url, shared) in [
            ("http://127.0.0.1:8000/ticket/2", "/ticket/"),
            ("/api/v1/orders/9f3c/receipt", "/api/v1/orders/"),
            ("/welcome", "/welcome"),
            ("/17", "/17"),
            ("http://127.0.0.1:8000/", "http://127.0.0.1:8000/"),
        ] {
            assert_eq!(part_without_id(url), shared);
        }
    }
}
