//! The cookies of one user: a jar for the target, and one for each other origin.
//!
//! A cookie is also offered to the jars of the origins that the user wrote. An origin that only a response names gets none
//! but its own.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tally_clients::{Exchange, Hop, Origins, RedirectCookies, Response};
use tally_request::CookieJar;

/// The jars in the order of [`jar_index`], allocated on first use. A clone is a snapshot, which shares the jars until
/// one of them changes.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(from = "Vec<CookieJar>", into = "Vec<CookieJar>")]
pub(crate) struct Jars(Option<Arc<Vec<CookieJar>>>);

impl From<Vec<CookieJar>> for Jars {
    fn from(jars: Vec<CookieJar>) -> Self {
        Self(Some(Arc::new(jars)))
    }
}

impl From<Jars> for Vec<CookieJar> {
    fn from(jars: Jars) -> Self {
        jars.0.map_or_default(Arc::unwrap_or_clone)
    }
}

static EMPTY: CookieJar = CookieJar::EMPTY;

/// `origin` is the index of another origin, or `None` for the target, whose jar comes first.
fn jar_index(origin: Option<usize>) -> usize {
    origin.map_or(0, |index| index + 1)
}

impl Jars {
    /// The jar for the redirects of a request that has no user.
    pub(crate) fn for_redirects() -> Box<dyn RedirectCookies> {
        Box::<Self>::default()
    }

    /// The jar of another origin, or of the target.
    pub(crate) fn of(&self, origin: Option<usize>) -> &CookieJar {
        let jar = self.0.as_ref().and_then(|jars| jars.get(jar_index(origin)));
        jar.unwrap_or(&EMPTY)
    }

    fn of_mut(&mut self, origin: Option<usize>) -> &mut CookieJar {
        let jars = Arc::make_mut(self.0.get_or_insert_default());
        let index = jar_index(origin);
        if index >= jars.len() {
            jars.resize_with(index + 1, CookieJar::default);
        }
        &mut jars[index]
    }

    /// Stores the cookies of the final response to `request`, or of the `partial` one that stands in for it.
    pub(crate) fn store(
        &mut self,
        origins: Option<&Origins>,
        is_secure_at: impl Fn(Option<usize>) -> bool,
        request: &[u8],
        exchange: &Exchange,
        partial: Option<&Response>,
    ) {
        let origin = exchange.sent.origin.map(usize::from);
        let Some(response) = exchange.response.as_ref().or(partial) else {
            return;
        };
        let is_secure = is_secure_at(origin);
        for header in response.set_cookies() {
            self.of_mut(origin).store(header, request, is_secure);
        }
        if let Some(origins) = origins {
            self.lend(origins, origin, request, response, is_secure);
        }
    }

    /// Offers the cookies of a `response` of the origin `from` to the other stated origins.
    fn lend(
        &mut self,
        origins: &Origins,
        from: Option<usize>,
        request: &[u8],
        response: &Response,
        is_secure: bool,
    ) {
        for (index, origin) in origins.stated().filter(|(index, _)| *index != from) {
            for header in response.set_cookies() {
                self.of_mut(index)
                    .store_borrowed(header, request, is_secure, &origin.to_string());
            }
        }
    }

    /// [`CookieJar::with_time_left`] of all jars, each with the index of its jar.
    pub(crate) fn with_time_left(&self) -> impl Iterator<Item = (usize, (&str, &str, Option<Duration>))> {
        let jars = self.0.iter().flat_map(|jars| jars.iter().enumerate());
        jars.flat_map(|(index, jar)| jar.with_time_left().map(move |cookie| (index, cookie)))
    }

    /// The values of all cookies.
    pub(crate) fn values(&self) -> impl Iterator<Item = &str> {
        self.0
            .iter()
            .flat_map(|jars| jars.iter())
            .flat_map(CookieJar::values)
    }
}

impl RedirectCookies for Jars {
    /// Stores the cookies that a redirect sets. The next request gets the cookies in its own origin's jar.
    fn follow(&mut self, hop: Hop<'_>) {
        self.lend(hop.origins, hop.from, hop.request, hop.response, hop.is_secure);
        let cookies = hop.response.set_cookies();
        let jar = self.of_mut(hop.from);
        if hop.to == hop.from {
            jar.update(cookies, hop.request, hop.is_secure, Some(hop.next));
        } else {
            jar.update(cookies, hop.request, hop.is_secure, None);
            self.of(hop.to).add_to(hop.next);
        }
    }
}
