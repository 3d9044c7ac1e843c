//! The cookies that one user sends to one server (RFC 6265). Only name, value, path and expiry are stored.
//!
//! The jar also takes a cookie that another server has set, on the same host or for a common domain
//! ([`CookieJar::store_borrowed`]). Unlike in a browser, that never replaces one of the server's own: two applications
//! that share `localhost` only for a test often both have a `session`.

use std::time::{Duration, SystemTime};

use cookie_store::{Cookie, CookieExpiration};
use serde::{Deserialize, Serialize};
use url::Url;

/// The most cookies of a user, and the most bytes of one. RFC 6265, section 6.1, asks for 50 and 4,096.
const MAX_COOKIES: usize = 180;
const MAX_BYTES: usize = 8_192;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct CookieJar {
    /// The oldest first.
    cookies: Vec<Stored>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Stored {
    name: Box<str>,
    value: Box<str>,
    path: Box<str>,
    expires: Expiry,
    #[serde(default)]
    is_borrowed: bool,
}

impl Stored {
    fn new(cookie: &Cookie<'_>, is_borrowed: bool) -> Self {
        Self {
            name: cookie.name().into(),
            value: cookie.value().into(),
            path: Box::from(&*cookie.path),
            expires: Expiry(match cookie.expires {
                CookieExpiration::AtUtc(at) => Some(at.into()),
                CookieExpiration::SessionEnd => None,
            }),
            is_borrowed,
        }
    }
}

/// None for a session cookie.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Expiry(Option<SystemTime>);

impl Expiry {
    fn is_expired(self) -> bool {
        self.0
            .is_some_and(|at| CookieExpiration::AtUtc(at.into()).is_expired())
    }
}

impl CookieJar {
    /// A jar without cookies.
    pub const EMPTY: Self = Self { cookies: Vec::new() };

    /// Applies a `Set-Cookie` header of the response to `request`, which is in HTTP/1.1 format. Like a browser, it ignores a cookie
    /// that is malformed, is for another domain, or is `Secure` on plain HTTP to another machine.
    pub fn store(&mut self, header: &str, request: &[u8], is_secure: bool) {
        let Some(cookie) = accepted(header, request, is_secure) else {
            return;
        };
        let is_borrowed_namesake = |old: &Stored| old.is_borrowed && *old.name == *cookie.name();
        // A server that only prolongs a borrowed cookie must still get the value of the next login.
        let is_prolonged = self
            .cookies
            .iter()
            .any(|old| is_borrowed_namesake(old) && *old.value == *cookie.value());
        self.cookies.retain(|old| !is_borrowed_namesake(old));
        self.insert(Stored::new(&cookie, is_prolonged));
    }

    /// Applies a `Set-Cookie` header of another server, if the cookie also covers `origin`, the URL of this jar's server. Cookies
    /// ignore the port (RFC 6265, section 8.5).
    pub fn store_borrowed(&mut self, header: &str, request: &[u8], is_secure: bool, origin: &str) {
        let Some(cookie) = accepted(header, request, is_secure) else {
            return;
        };
        let is_own_namesake =
            |old: &Stored| !old.is_borrowed && *old.name == *cookie.name() && !old.expires.is_expired();
        if Url::parse(origin).is_ok_and(|url| covers_server(&cookie, url))
            && !self.cookies.iter().any(is_own_namesake)
        {
            self.insert(Stored::new(&cookie, true));
        }
    }

    fn insert(&mut self, new: Stored) {
        match self
            .cookies
            .iter_mut()
            .find(|old| old.name == new.name && old.path == new.path)
        {
            Some(old) => *old = new,
            None => self.cookies.push(new),
        }
        self.cookies.retain(|cookie| !cookie.expires.is_expired());
        if self.cookies.len() > MAX_COOKIES {
            self.cookies.remove(0);
        }
    }

    /// Stores all cookies of the response to `request`, and updates those of the `next` request if it is a redirect.
    pub fn update<'a>(
        &mut self,
        headers: impl Iterator<Item = &'a str>,
        request: &[u8],
        is_secure: bool,
        next: Option<&mut Vec<u8>>,
    ) {
        let redirect = next.map(|next_request| (next_request, self.clone()));
        for header in headers {
            self.store(header, request, is_secure);
        }
        if let Some((next_request, jar_before)) = redirect {
            self.refresh(&jar_before, next_request);
        }
    }

    /// Adds the cookies to a `request` that has come from another server.
    pub fn add_to(&self, request: &mut Vec<u8>) {
        self.refresh(&Self::default(), request);
    }

    /// The values of all cookies.
    pub fn values(&self) -> impl Iterator<Item = &str> {
        self.cookies.iter().map(|cookie| &*cookie.value)
    }

    /// The name and the value of each cookie that has not expired, and for how much longer it lasts if it has an expiry.
    pub fn with_time_left(&self) -> impl Iterator<Item = (&str, &str, Option<Duration>)> {
        self.cookies.iter().filter_map(|cookie| {
            let left = cookie.expires.0.map(|at| at.duration_since(SystemTime::now()));
            Some((&*cookie.name, &*cookie.value, left.transpose().ok()?))
        })
    }

    /// The value of the newest cookie of this name.
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        let found = self
            .cookies
            .iter()
            .rfind(|cookie| *cookie.name == *name && !cookie.expires.is_expired());
        found.map(|cookie| &*cookie.value)
    }

    /// Replaces the cookies that `request` got from the jar `before` with those of this one, after a redirect. Its own cookies
    /// stay, unless the redirect has set them.
    pub fn refresh(&self, before: &Self, request: &mut Vec<u8>) {
        if self.cookies.is_empty() && before.cookies.is_empty() {
            return;
        }
        let mut head = head_of(request).to_owned();
        let old_head_length = head.len();
        self.merge(&mut head, |name, value| {
            let is_from_jar = |cookie: &Stored| *cookie.name == *name && *cookie.value == *value;
            let is_requests_own = !before.cookies.iter().any(is_from_jar);
            is_requests_own && self.get(name) == before.get(name)
        });
        request.splice(..old_head_length, head.bytes());
    }

    /// Adds the cookies to the `head` of a request, except those that it sets itself.
    pub(crate) fn write(&self, head: &mut String) {
        if !self.cookies.is_empty() {
            self.merge(head, |_, _| true);
        }
    }

    /// Rewrites `head` to have at most one `Cookie` header. It lists the cookies already in `head` whose name and value `keeps`
    /// accepts, then the jar's cookies with other names.
    fn merge(&self, head: &mut String, keeps: impl Fn(&str, &str) -> bool) {
        // The head begins with `GET /path?query HTTP/1.1`.
        let path = head.split([' ', '?']).nth(1).unwrap_or_default();
        // A cookie applies at and below its path, and longer paths are sent first (RFC 6265, sections 5.1.4 and 5.4).
        let applies = |cookie: &&Stored| {
            let below = path.strip_prefix(&*cookie.path);
            below.is_some_and(|rest| rest.is_empty() || rest.starts_with('/') || cookie.path.ends_with('/'))
                && !cookie.expires.is_expired()
        };
        let mut stored: Vec<&Stored> = self.cookies.iter().filter(applies).collect();
        stored.sort_by_key(|cookie| std::cmp::Reverse(cookie.path.len()));
        let mut pairs = String::with_capacity(128);
        while let Some((line, value)) = header(head, "cookie") {
            for pair in value.split(';').map(str::trim).filter(|pair| !pair.is_empty()) {
                let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
                if keeps(name, value) {
                    stored.retain(|cookie| *cookie.name != *name);
                    pairs.extend(["; ", pair]);
                }
            }
            head.replace_range(line, "");
        }
        for cookie in stored {
            pairs.extend(["; ", &cookie.name, "=", &cookie.value]);
        }
        if let Some(pairs) = pairs.strip_prefix("; ") {
            head.extend(["Cookie: ", pairs, "\r\n"]);
        }
    }
}

/// The cookie of a `Set-Cookie` header, unless a browser would ignore it in the response to `request`.
fn accepted<'a>(header: &'a str, request: &[u8], is_secure: bool) -> Option<Cookie<'a>> {
    let url = url_of(head_of(request), is_secure)?;
    let cookie = Cookie::parse(header, &url).ok()?;
    // Sent back, a control byte would make many servers reject the request (draft RFC 6265bis, section 5.6).
    let is_control = |c: char| c.is_ascii_control() && c != '\t';
    let is_well_formed = header.len() <= MAX_BYTES && !header.contains(is_control);
    (is_well_formed && covers_server(&cookie, url)).then_some(cookie)
}

/// Whether `cookie` is sent to some path of the server at `url`.
fn covers_server(cookie: &Cookie<'_>, mut url: Url) -> bool {
    url.set_path(&cookie.path);
    cookie.matches(&url)
}

/// The request line and the headers, each with its line break.
fn head_of(request: &[u8]) -> &str {
    let end = request.windows(4).position(|four| four == b"\r\n\r\n");
    str::from_utf8(&request[..end.map_or(0, |end| end + 2)]).unwrap_or_default()
}

/// The position of a header's line, and its value.
fn header<'a>(head: &'a str, name: &str) -> Option<(std::ops::Range<usize>, &'a str)> {
    let mut end = 0;
    head.split_inclusive('\n').find_map(|line| {
        end += line.len();
        let (line_name, rest) = line.split_at_checked(name.len())?;
        let value = rest.strip_prefix(':')?;
        if !line_name.eq_ignore_ascii_case(name) {
            return None;
        }
        Some((end - line.len()..end, value.trim()))
    })
}

fn url_of(head: &str, is_secure: bool) -> Option<Url> {
    let scheme = if is_secure { "https://" } else { "http://" };
    let (_, host) = header(head, "host")?;
    let target = head.split(' ').nth(1)?;
    Url::parse(&[scheme, host, target].concat()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn jar(headers: &[&str]) -> CookieJar {
        let mut jar = CookieJar::default();
        for header in headers {
            jar.store(
                header,
                b"GET /app/login HTTP/1.1\r\nHost: www.shop.test\r\n\r\n",
                false,
            );
        }
        jar
    }

    #[test]
    fn cookies_are_sent_as_a_browser_sends_them() {
        for (headers, path, sent) in [
            (&["a=1; Path=/", "b=2"][..], "/app/x?y", Some("b=2; a=1")),
            (&["a=1; Path=/", "b=2"], "/apple", Some("a=1")),
            (&["a=1", "a=\"x%20y\""], "/app", Some("a=\"x%20y\"")),
            (&["a=1", "a=; Max-Age=0"], "/app", None),
            (
                &["a=1", "a=; expires=Thu, 01 Jan 1970 00:00:00 GMT"],
                "/app",
                None,
            ),
            (
                &[
                    "a=1; Domain=.shop.test; HttpOnly",
                    "b=2; Domain=other.test",
                    "c=3; Secure",
                    "d",
                    "e=5\u{1}6",
                ],
                "/app",
                Some("a=1"),
            ),
            (&[&format!("a={}", "x".repeat(MAX_BYTES))], "/app", None),
        ] {
            let (jar, mut head) = (jar(headers), format!("GET {path} HTTP/1.1\r\n"));
            jar.write(&mut head);
            assert_eq!(
                header(&head, "cookie").map(|(_, value)| value),
                sent,
                "{headers:?}"
            );
        }
    }

    #[test]
    fn a_redirect_keeps_the_cookies_of_the_file_and_drops_deleted_ones() {
        let mut request = b"PUT /app HTTP/1.1\r\ncookie: own=1; old=2\r\nA: b\r\n\r\nbody".to_vec();
        jar(&["new=3"]).refresh(&jar(&["old=2"]), &mut request);
        assert_eq!(
            request,
            b"PUT /app HTTP/1.1\r\nA: b\r\nCookie: own=1; new=3\r\n\r\nbody"
        );
    }

    #[test]
    fn a_cookie_of_the_request_wins_until_a_redirect_sets_it() {
        let (before, mut head) = (
            jar(&["a=jar", "b=jar"]),
            "GET /app HTTP/1.1\r\ncookie: a=own\r\n".to_owned(),
        );
        before.write(&mut head);
        assert_eq!(head, "GET /app HTTP/1.1\r\nCookie: a=own; b=jar\r\n");
        for (set, sent) in [("b=new", "a=own; b=new"), ("a=new", "a=new; b=jar")] {
            let mut request = format!("{head}\r\n").into_bytes();
            jar(&["a=jar", "b=jar", set]).refresh(&before, &mut request);
            assert_eq!(header(head_of(&request), "cookie").unwrap().1, sent);
        }
    }

    #[test]
    fn a_full_jar_drops_its_oldest_cookie() {
        let headers: Vec<String> = (0..=MAX_COOKIES).map(|index| format!("c{index}=1")).collect();
        let jar = jar(&headers.iter().map(String::as_str).collect::<Vec<_>>());
        assert_eq!((jar.get("c0"), jar.get("c1")), (None, Some("1")));
    }

    const LOGIN: &[u8] = b"GET /app/login HTTP/1.1\r\nHost: www.shop.test:81\r\n\r\n";

    #[test]
    fn a_cookie_is_borrowed_only_where_a_browser_would_send_it() {
        for (header, origin, is_sent) in [
            ("a=1", "http://www.shop.test:82", true),
            ("a=1", "http://api.shop.test:81", false),
            ("a=1; Domain=shop.test", "http://api.shop.test", true),
            ("a=1; Domain=other.test", "http://other.test", false),
            ("a=1; Secure", "https://www.shop.test", true),
            ("a=1; Secure", "http://www.shop.test", false),
        ] {
            let mut jar = CookieJar::default();
            jar.store_borrowed(header, LOGIN, true, origin);
            assert_eq!(jar.get("a").is_some(), is_sent, "{header} at {origin}");
        }
    }

    #[test]
    fn another_server_changes_only_borrowed_cookies() {
        for (own, later, sent) in [
            ("a=own", "a=second", Some("own")),
            ("a=own", "a=; Max-Age=0", Some("own")),
            ("a=first; Max-Age=600", "a=second", Some("second")),
            ("b=own", "a=; Max-Age=0", None),
        ] {
            let mut jar = CookieJar::default();
            jar.store_borrowed("a=first", LOGIN, false, "http://www.shop.test");
            jar.store(
                own,
                b"GET /app/cart HTTP/1.1\r\nHost: www.shop.test\r\n\r\n",
                false,
            );
            jar.store_borrowed(later, LOGIN, false, "http://www.shop.test");
            assert_eq!(jar.get("a"), sent, "{own}, then {later}");
        }
    }
}
