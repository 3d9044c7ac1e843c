//! The fields of HAR 1.2 that an import reads. Writers differ in types and in what they leave out, so most are optional.

use std::fmt;
use std::marker::PhantomData;

use serde::de::{Error as _, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

use crate::import::limits::{MAX_HEADERS, MAX_REQUESTS};

/// The most fields of a form that was recorded without its text.
const MAX_FIELDS: usize = 100_000;
/// How the error for a list beyond its limit begins.
pub(super) const TOO_LONG: &str = "a list has more than";

#[derive(Deserialize)]
#[serde(expecting = "an object with `log`")]
pub(super) struct File<'a> {
    #[serde(borrow)]
    pub(super) log: Log<'a>,
}

#[derive(Deserialize)]
#[serde(expecting = "an object with `entries`")]
pub(super) struct Log<'a> {
    #[serde(borrow)]
    pub(super) entries: List<Entry<'a>, MAX_REQUESTS>,
    /// The program that wrote the file.
    #[serde(borrow)]
    pub(super) creator: Option<&'a RawValue>,
}

#[derive(Deserialize)]
#[serde(expecting = "an entry with `request`")]
pub(super) struct Entry<'a> {
    pub(super) request: Request,
    #[serde(borrow)]
    pub(super) response: Option<Response<'a>>,
    #[serde(default, rename = "startedDateTime")]
    pub(super) started: Scalar,
    /// How long the request took, in milliseconds.
    #[serde(default)]
    pub(super) time: Scalar,
    /// Chromium: `memory` or `disk`.
    #[serde(default, rename = "_fromCache")]
    pub(super) from_cache: Scalar,
    /// Safari: `Memory Cache`, `Disk Cache`, `Network Load` or `Service Worker`.
    #[serde(default, rename = "_fetchType")]
    pub(super) fetch_type: Scalar,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", expecting = "a request with `method` and `url`")]
pub(super) struct Request {
    pub(super) method: String,
    pub(super) url: String,
    #[serde(default)]
    pub(super) headers: List<Pair, MAX_HEADERS>,
    pub(super) post_data: Option<Body>,
}

impl Request {
    /// The value of its first header of this name.
    pub(super) fn header(&self, name: &str) -> Option<&str> {
        let found = self
            .headers
            .0
            .iter()
            .find(|header| header.name.eq_ignore_ascii_case(name));
        found.map(|header| header.value.0.trim())
    }
}

/// A recorded response. Its headers, cookies and content stay raw JSON until they are needed.
#[derive(Deserialize)]
#[serde(expecting = "a response with `status`")]
pub(super) struct Response<'a> {
    #[serde(default)]
    pub(super) status: Scalar,
    #[serde(borrow)]
    pub(super) headers: Option<&'a RawValue>,
    #[serde(borrow)]
    pub(super) cookies: Option<&'a RawValue>,
    #[serde(borrow)]
    pub(super) content: Option<&'a RawValue>,
    /// Chromium, Safari and Playwright: the bytes that came over the network, with the headers.
    #[serde(default, rename = "_transferSize")]
    pub(super) transfer_size: Scalar,
    /// Chromium: `network` if a service worker passed the request on.
    #[serde(default, rename = "_serviceWorkerResponseSource")]
    pub(super) worker_source: Scalar,
}

#[derive(Deserialize)]
#[serde(expecting = "an object with `name` and `value`")]
pub(super) struct Pair {
    pub(super) name: String,
    #[serde(default)]
    pub(super) value: Scalar,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", expecting = "a body with `text` or `params`")]
pub(super) struct Body {
    #[serde(default)]
    pub(super) mime_type: Scalar,
    pub(super) text: Option<String>,
    #[serde(default)]
    pub(super) params: List<Pair, MAX_FIELDS>,
    /// `base64`, or empty.
    #[serde(default)]
    pub(super) encoding: Scalar,
}

/// A body without its text.
#[derive(Deserialize)]
pub(super) struct MediaType {
    #[serde(rename = "mimeType")]
    pub(super) name: Scalar,
}

/// A string, number or boolean as text; empty for anything else.
#[derive(Default)]
pub(super) struct Scalar(pub(super) String);

impl Scalar {
    /// The value as a number, with any fraction cut off.
    pub(super) fn integer(&self) -> Option<i64> {
        self.0.trim().parse::<f64>().ok().map(|number| number as i64)
    }
}

impl<'de> Deserialize<'de> for Scalar {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let raw = <&RawValue>::deserialize(deserializer)?.get();
        Ok(Self(match raw.as_bytes().first() {
            Some(b'"') => serde_json::from_str(raw).map_err(D::Error::custom)?,
            // An array, an object or `null`.
            Some(b'[' | b'{' | b'n') => String::new(),
            _ => raw.to_owned(),
        }))
    }
}

/// An array of at most `MAX` elements; `null` is an empty one.
pub(super) struct List<T, const MAX: usize>(pub(super) Vec<T>);

impl<T, const MAX: usize> Default for List<T, MAX> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<'de, T: Deserialize<'de>, const MAX: usize> Deserialize<'de> for List<T, MAX> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(ListVisitor::<T, MAX>(PhantomData))
    }
}

struct ListVisitor<T, const MAX: usize>(PhantomData<T>);

impl<'de, T: Deserialize<'de>, const MAX: usize> Visitor<'de> for ListVisitor<T, MAX> {
    type Value = List<T, MAX>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list")
    }

    fn visit_unit<E>(self) -> Result<Self::Value, E> {
        Ok(List::default())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut sequence: A) -> Result<Self::Value, A::Error> {
        let mut items = Vec::new();
        while let Some(item) = sequence.next_element()? {
            if items.len() == MAX {
                return Err(A::Error::custom(format!("{TOO_LONG} {MAX} elements")));
            }
            items.push(item);
        }
        Ok(List(items))
    }
}
