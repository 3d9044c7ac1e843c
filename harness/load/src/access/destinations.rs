//! Where the redirects of a step end, and whether one such page was seen to be its sign-in page.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use tally_clients::Response;

use super::path_of;

/// Limits the extra requests and logins of a step whose redirects have nothing to do with logins.
const MAX_FAILED_INQUIRIES: u32 = 3;
/// The same for inquiries that got no response or a server error. A fault may break many at once.
const MAX_BROKEN_INQUIRIES: u32 = 100;

/// The page that a URL names: its path, without parameters such as `;jsessionid=...`.
pub(crate) fn page_of(url: &str) -> &str {
    path_of(url).split(';').next().unwrap_or_default()
}

/// The page of the last redirect, whether or not that was followed. None without a redirect.
pub(crate) fn destination(response: &Response) -> Option<&str> {
    let is_redirect = (300..400).contains(&response.status());
    let unfollowed = is_redirect.then(|| response.header("location")).flatten();
    unfollowed
        .or_else(|| response.trail().last().map(String::as_str))
        .map(page_of)
}

/// The segments of `page`, with none for those that have a digit: `/orders/7` is the same kind of page as `/orders/8`.
fn without_ids(page: &str) -> impl Iterator<Item = Option<&str>> {
    page.split('/')
        .map(|segment| (!segment.contains(char::is_numeric)).then_some(segment))
}

/// Whether `seen` is `page`, apart from ids. A sign-in page may have a new one for each visit.
pub(crate) fn is_page(seen: Option<&str>, page: &str) -> bool {
    seen.is_some_and(|seen| without_ids(seen).eq(without_ids(page)))
}

/// Whether `page` is the `requested` path itself, or that path under a prefix such as `/v2`.
pub(crate) fn is_same_resource(requested: &str, page: &str) -> bool {
    page == requested || (!requested.is_empty() && page.ends_with(requested))
}

/// What all users have seen of one step.
#[derive(Debug, Default)]
pub(crate) struct Destinations {
    /// The [`destination`] of its first response.
    first: OnceLock<Option<String>>,
    has_varied: AtomicBool,
    /// The [`destination`] of a request without cookies.
    of_visitors: OnceLock<Option<String>>,
    has_asked_ahead: AtomicBool,
    sign_in_page: OnceLock<String>,
    /// A page to which both visitors and new logins are sent. It is the sign-in page of a site whose logins do not work, or an
    /// ordinary one.
    ambiguous_page: OnceLock<String>,
    failed_inquiries: AtomicU32,
    broken_inquiries: AtomicU32,
}

impl Destinations {
    /// Notes the [`destination`] of a response that is no error.
    pub(crate) fn note(&self, page: Option<&str>) {
        let first = self.first.get_or_init(|| page.map(str::to_owned)).as_deref();
        let is_usual = page.map_or(first.is_none(), |page| is_page(first, page));
        if !is_usual {
            self.has_varied.store(true, Ordering::Relaxed);
        }
    }

    pub(crate) fn has_varied(&self) -> bool {
        self.has_varied.load(Ordering::Relaxed)
    }

    /// Whether the caller is the one to ask where visitors end, before any user is turned away.
    pub(crate) fn takes_question_ahead(&self) -> bool {
        !self.has_asked_ahead.load(Ordering::Relaxed) && !self.has_asked_ahead.swap(true, Ordering::Relaxed)
    }

    /// Whether `page` may yet turn out to be the sign-in page.
    pub(crate) fn is_suspect(&self, page: &str) -> bool {
        !self.is_ambiguous(page)
            && self.sign_in_page().is_none()
            && self
                .of_visitors
                .get()
                .is_none_or(|known| is_page(known.as_deref(), page))
            && self.failed_inquiries.load(Ordering::Relaxed) < MAX_FAILED_INQUIRIES
            && self.broken_inquiries.load(Ordering::Relaxed) < MAX_BROKEN_INQUIRIES
    }

    pub(crate) fn note_visitor(&self, page: Option<&str>) {
        self.of_visitors.get_or_init(|| page.map(str::to_owned));
    }

    /// Notes that `page` was not shown to be the sign-in page. That counts only if the question could come up again.
    pub(crate) fn note_failed_inquiry(&self, page: &str) {
        if self.is_suspect(page) {
            self.failed_inquiries.fetch_add(1, Ordering::Relaxed);
        }
    }

    pub(crate) fn note_broken_inquiry(&self) {
        self.broken_inquiries.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn note_sign_in_page(&self, page: &str) {
        self.sign_in_page.get_or_init(|| page.to_owned());
    }

    pub(crate) fn note_ambiguous_page(&self, page: &str) {
        self.ambiguous_page.get_or_init(|| page.to_owned());
    }

    pub(crate) fn is_ambiguous(&self, page: &str) -> bool {
        is_page(self.ambiguous_page.get().map(String::as_str), page)
    }

    pub(crate) fn sign_in_page(&self) -> Option<&str> {
        self.sign_in_page.get().map(String::as_str)
    }
}
