//! Collects the flags of a curl command, or of its part between two `--next` flags, in a [`Call`], and builds a request for
//! each of its URLs.

use super::limits::{Budget, MAX_HEADERS, MAX_REQUEST_BYTES, request_too_large};
use super::secrets::Secrets;
use super::shell::Word;
use super::text::Text;
use super::url::{UrlProblem, parts};
use super::{Recorded, is_connection_header, merge_header, recorded};
use crate::error::ParseError;
use crate::location::normalize;
use crate::request::{Method, Request};
use crate::template::Template;

const FORM_MEDIA_TYPE: &str = "application/x-www-form-urlencoded";

/// The options of one call.
#[derive(Default)]
pub(super) struct Call {
    pub(super) urls: Vec<Word>,
    /// The value of `--proto-default`.
    pub(super) default_scheme: Option<String>,
    pub(super) method: Option<Word>,
    /// Whether `--head` was given.
    pub(super) head: bool,
    /// The body goes into the query.
    pub(super) data_in_query: bool,
    /// Braces and brackets in URLs are literal.
    pub(super) no_globbing: bool,
    pub(super) data: Option<Text>,
    pub(super) query: Vec<Text>,
    headers: Vec<(String, Text)>,
    /// Dot segments in URLs are sent as they are.
    pub(super) path_as_is: bool,
    /// Headers that flags other than `-H` imply. `-H` overrides them, wherever it is on the command line.
    implied_headers: Vec<(String, Text)>,
    /// Headers that are not to be sent.
    removed_headers: Vec<String>,
    data_and_query_bytes: usize,
}

impl Call {
    /// Counts what `flag` adds to the body or the query, and fails at the size limit before further files are read.
    pub(super) fn count_bytes(&mut self, addition: &Text, flag: &Word) -> Result<(), ParseError> {
        // One more byte for the separator.
        self.data_and_query_bytes += addition.len() + 1;
        if self.data_and_query_bytes > MAX_REQUEST_BYTES {
            return Err(request_too_large(flag.start, flag.end));
        }
        Ok(())
    }

    /// Adds to the body; parts of a form are joined by `&`.
    pub(super) fn add_data(&mut self, addition: Text, separator: &str) {
        match &mut self.data {
            None => self.data = Some(addition),
            Some(data) => {
                data.push_str(separator);
                data.append(addition);
            }
        }
    }

    /// Adds the cookies of `-b 'a=b'`, which may be repeated.
    pub(super) fn add_cookies(&mut self, cookies: Text) {
        merge_header(&mut self.headers, "Cookie", cookies);
    }

    /// Sets a header that a flag implies; the last flag wins.
    pub(super) fn imply_header(&mut self, name: &str, value: impl Into<Text>) {
        self.implied_headers.retain(|(known, _)| known != name);
        self.implied_headers.push((name.to_owned(), value.into()));
    }

    /// The headers to send: those of `-H`, then those that flags, the body and the URL's `login` imply.
    fn all_headers(&self, login: Option<Text>) -> Vec<(String, Text)> {
        let mut headers = self.headers.clone();
        let is_removed = |name: &str| {
            self.removed_headers
                .iter()
                .any(|known| known.eq_ignore_ascii_case(name))
        };
        // A removed header that Tally would add by default is kept with an empty value, which turns the default off.
        let disabled_defaults = Request::OPTIONAL_HEADERS
            .into_iter()
            .filter(|name| is_removed(name));
        let disabled_defaults = disabled_defaults.map(|name| (name.to_owned(), Text::default()));
        let form_content_type = self
            .data
            .as_ref()
            .map(|_| ("Content-Type".to_owned(), FORM_MEDIA_TYPE.into()));
        let login = login.map(|login| ("Authorization".to_owned(), login));
        let implied_headers = self
            .implied_headers
            .iter()
            .cloned()
            .chain(form_content_type)
            .chain(login);
        for (name, value) in implied_headers
            .filter(|(name, _)| !is_removed(name))
            .chain(disabled_defaults)
        {
            if !headers.iter().any(|(known, _)| known.eq_ignore_ascii_case(&name)) {
                headers.push((name, value));
            }
        }
        headers
    }

    /// Reads `Name: value`; `Name;` has no value, and `Name:` takes a header away.
    pub(super) fn add_header(&mut self, word: &Word) -> Result<(), ParseError> {
        let reject = |message: &str, help: &str| Err(word.error(message, help));
        if self.headers.len() + self.removed_headers.len() >= MAX_HEADERS {
            let message = format!("this request has more than {MAX_HEADERS} headers");
            return reject(&message, "check that each command starts on a new line");
        }
        if word.text.literal_prefix().starts_with('@') {
            return reject(
                "headers of a file are not read",
                "write each of them: `-H 'Name: value'`",
            );
        }
        let Some((name, value)) = word.text.split_once(':') else {
            return match word
                .text
                .as_literal()
                .and_then(|text| text.trim().strip_suffix(';'))
            {
                Some(name) => {
                    merge_header(&mut self.headers, name, Text::default());
                    Ok(())
                }
                None => reject("this is no header", "write `-H 'Accept: application/json'`"),
            };
        };
        let Some(name) = name.as_literal().map(|name| name.trim().to_owned()) else {
            return reject("the name of this header is a variable", "write its name");
        };
        let value = value.trim();
        if value.is_empty() {
            self.removed_headers.push(name);
        } else if name.eq_ignore_ascii_case("host") || !is_connection_header(&name) {
            // An explicit `Host` is kept, because it selects a virtual host.
            merge_header(&mut self.headers, &name, value);
        }
        Ok(())
    }

    fn effective_method(&self) -> Result<Method, ParseError> {
        if let Some(word) = &self.method {
            let method = word.text.as_literal().and_then(Method::new);
            return method.ok_or_else(|| word.error("this is no method", "write `-X POST`"));
        }
        Ok(if self.head {
            Method::head()
        } else if self.data.is_some() && !self.data_in_query {
            Method::post()
        } else {
            Method::get()
        })
    }

    /// A request for each URL; `program` is the word that began the command.
    pub(super) fn requests(
        mut self,
        program: &Word,
        secrets: &mut Secrets,
        budget: &mut Budget,
    ) -> Result<Vec<Recorded>, ParseError> {
        if self.urls.is_empty() {
            let help = "write where it goes: `curl http://127.0.0.1:8080/`";
            return Err(program.error("this command has no URL", help));
        }
        let method = self.effective_method()?;
        if self.data_in_query {
            self.query.extend(self.data.take());
        }
        let urls = std::mem::take(&mut self.urls);
        let headers = self.headers.iter().chain(&self.implied_headers);
        // Every URL gets its own copy of the body and the headers, so each is charged for them.
        let shared_bytes = self.data_and_query_bytes
            + self.removed_headers.len()
            + headers
                .map(|(name, value)| name.len() + value.len())
                .sum::<usize>();
        for url in &urls {
            budget.spend(shared_bytes + url.text.len(), url.start, url.end)?;
        }
        let request_for_url = |word: &Word| self.request(word, &method, secrets);
        urls.iter().map(request_for_url).collect()
    }

    fn request(&self, word: &Word, method: &Method, secrets: &mut Secrets) -> Result<Recorded, ParseError> {
        let url = if self.no_globbing {
            word.text.clone()
        } else {
            unglobbed(word)?
        };
        let default_scheme = self.default_scheme.as_deref().unwrap_or("http");
        let mut url = parts(&url, default_scheme).map_err(|problem| match problem {
            UrlProblem::Scheme => word.error("only http and https are spoken here", "leave this command out"),
            UrlProblem::Host => {
                let help = "write it out: `http://127.0.0.1:8080/`";
                word.error("the host of this URL is not there, or a variable", help)
            }
        })?;
        // The shell has put its variables in before curl sees the URL.
        url.path = url.path.unescaped();
        let query = url.path.split_once('?').map(|(_, query)| query.to_template());
        for (index, addition) in self.query.iter().enumerate() {
            url.path.push_str(match &query {
                None if index == 0 => "?",
                Some(query) if index == 0 && (query.is_empty() || query.ends_with('&')) => "",
                _ => "&",
            });
            url.path.append(addition.clone());
        }
        let login = url
            .login
            .take()
            .and_then(|login| secrets.basic_authorization(&login.as_str().into()));
        let mut recorded = recorded(
            method.clone(),
            url,
            self.all_headers(login),
            self.data.clone(),
            secrets,
        )?;
        let path = recorded.request.path.text();
        let mut segments = path.split('?').next().unwrap_or_default().split('/');
        if !self.path_as_is && segments.any(|segment| matches!(segment, "." | "..")) {
            recorded.request.path = Template::parse(&normalize(path))?;
        }
        // A command has no responses to take a token from.
        recorded.stale_tokens.clear();
        Ok(recorded)
    }
}

/// A URL with glob escapes removed. curl expands brackets and braces by default, so browsers put a backslash before each.
fn unglobbed(word: &Word) -> Result<Text, ParseError> {
    let literal_prefix = word.text.literal_prefix();
    let host_start = literal_prefix.find("://").map_or(0, |at| at + "://".len());
    let path_start = literal_prefix[host_start..]
        .find('/')
        .map_or(literal_prefix.len(), |at| host_start + at);
    let mut previous = ' ';
    for (offset, character) in literal_prefix.char_indices() {
        // Brackets before the path enclose an IPv6 address.
        let starts_glob = character == '{' || (character == '[' && offset > path_start);
        if starts_glob && previous != '\\' {
            return Err(word.error(
                "curl would make several URLs of this one",
                "write each of them, or `--globoff` if it means itself",
            ));
        }
        previous = character;
    }
    let unescape = |text: &str| {
        let brackets = ["[", "]", "{", "}"].iter();
        brackets.fold(text.to_owned(), |text, bracket| {
            text.replace(&format!("\\{bracket}"), bracket)
        })
    };
    Ok(word.text.map(unescape))
}
