//! Follows the redirects of a request. A script may set its own limit on them.

use super::Sender;
use crate::codec::{Message, joined};
use crate::redirect::{self, Addressed, Hop, RedirectCookies};
use crate::response::Response;
use crate::supply::Supply;

#[derive(Debug, Default)]
pub(super) struct Redirected {
    /// The request to the latest location, which is sent instead of the original.
    pub(super) request: Vec<u8>,
    /// The index in [`crate::Origins`] of the server that gets `request`; none for the target.
    pub(super) origin: Option<usize>,
    /// The destination of each redirect so far; see [`Response::trail`].
    pub(super) trail: Vec<String>,
    /// The cookies set along this chain of redirects. None with a script, whose users have their own cookies.
    pub(super) cookies: Option<Box<dyn RedirectCookies>>,
}

impl Sender<'_> {
    /// The index in [`crate::Origins`] of the server that gets the next attempt of request `id`; none for the target.
    pub(super) fn origin(&self, id: u32) -> Option<usize> {
        match self.redirects.get(&id) {
            Some(redirected) => redirected.origin,
            None => self.supply.origin(id),
        }
    }

    fn max_redirects(&self, id: u32) -> u8 {
        if let Supply::Scripted(scripted) = &self.supply
            && let Some(script_limit) = scripted.script.max_redirects(id)
        {
            return script_limit;
        }
        self.options.max_redirects
    }

    /// Prepares the next request if `message` is a redirect to follow, and returns whether it is.
    pub(super) fn follow_redirect(&mut self, id: u32, message: &Message, bytes: &[u8]) -> bool {
        let redirects_followed = self.supply.slot(id).sent.redirects;
        if !matches!(message.status, 301 | 302 | 303 | 307 | 308)
            || redirects_followed >= self.max_redirects(id)
        {
            return false;
        }

        let response = Response::new(bytes.to_vec(), message);
        let Some((_, location)) = response
            .headers()
            .find(|(name, _)| name.eq_ignore_ascii_case("location"))
        else {
            return false;
        };
        let whole = joined(self.supply.bytes(id), self.supply.upload(id));
        let original = Addressed {
            bytes: &whole,
            origin: self.supply.origin(id),
        };
        let latest = self.redirects.get(&id).map_or(original, |redirected| Addressed {
            bytes: &redirected.request,
            origin: redirected.origin,
        });
        let is_secure = self.options.server(latest.origin).security.is_some();
        let response_head = &bytes[message.start..message.body_start];
        let next = redirect::follow(
            [original, latest],
            is_secure,
            message.status,
            &redirect::escaped(location, response_head),
            &self.options.origins,
        );
        let Some(mut next) = next else { return false };

        let mut redirected = self.redirects.remove(&id).unwrap_or_else(|| Redirected {
            request: whole,
            origin: self.supply.origin(id),
            ..Redirected::default()
        });
        let hop = Hop {
            request: &redirected.request,
            response: &response,
            from: redirected.origin,
            is_secure,
            to: next.origin,
            next: &mut next.request,
            origins: &self.options.origins,
        };
        // Whichever keeps the cookies sees the hop, so that it can add them to the next request.
        if let Supply::Scripted(scripted) = &mut self.supply {
            scripted.script.on_redirect(id, hop);
        } else if let Some(new_cookie_jar) = self.options.redirect_cookies {
            redirected.cookies.get_or_insert_with(new_cookie_jar).follow(hop);
        }
        redirected.request = next.request;
        redirected.origin = next.origin;
        redirected.trail.push(next.destination);
        self.redirects.insert(id, redirected);

        // A redirect shows that the server has processed the original request.
        let request_state = self.supply.slot_mut(id);
        request_state.may_have_reached_server = true;
        request_state.continues_attempt = true;
        request_state.sent.redirects = redirects_followed + 1;
        true
    }
}
