//! Decides where the requests go.

use http::Uri;
use serde_json::Value;

use crate::document::{elements, entries};
use crate::error::Error;
use crate::settings::Settings;

/// Stands for an address that nothing states. A run refuses it, where a guess such as port 8080 could hit another service.
const NO_URL: &str = "http://your-service.invalid";

/// The address of the service.
pub(crate) struct Server {
    /// The `url` in `[target]`: an origin. None if the program gets its port from Tally.
    pub(crate) url: Option<String>,
    /// What precedes every path, without a final slash.
    pub(crate) base_path: String,
    /// Whether `url` is a stand-in that the user has to replace.
    pub(crate) is_unknown: bool,
}

impl Server {
    pub(crate) fn choose(root: &Value, settings: &Settings) -> Result<Self, Error> {
        let stated = stated_urls(root);
        let local = stated.iter().find(|url| is_local(split(url).0));
        let (stated_origin, stated_path) = split(local.or(stated.first()).map_or("", String::as_str));
        let (given_origin, given_path) = split(settings.url.as_deref().unwrap_or_default());

        let takes_port = settings
            .command
            .iter()
            .any(|word| word.replace(' ', "").contains("{{port}}"));
        // A description often names the production server even where a test server hands it out.
        let origin = match &settings.served_by {
            _ if settings.url.is_some() => Some(given_origin),
            _ if takes_port => None,
            Some(origin) => Some(origin.as_str()),
            None if !settings.command.is_empty() && local.is_none() => return Err(Error::NoPort),
            None => Some(stated_origin),
        };
        let is_unknown = origin == Some("");
        let path = if given_path.is_empty() {
            stated_path
        } else {
            given_path
        }
        .trim_matches(['/', '.']);
        Ok(Self {
            url: origin.map(|origin| if is_unknown { NO_URL } else { origin }.to_owned()),
            base_path: if path.is_empty() {
                String::new()
            } else {
                format!("/{path}")
            },
            is_unknown,
        })
    }
}

/// The URLs of the description's servers, with the defaults of their variables. They may be relative.
fn stated_urls(root: &Value) -> Vec<String> {
    let text = |node: &Value| node.as_str().map_or_else(|| node.to_string(), str::to_owned);
    if root.get("swagger").is_some() {
        let path = root["basePath"]
            .as_str()
            .unwrap_or_default()
            .trim_start_matches('/');
        let schemes = elements(&root["schemes"]);
        let scheme = if schemes.iter().any(|scheme| scheme == "https") {
            "https"
        } else {
            "http"
        };
        let origin = root["host"].as_str().map(|host| format!("{scheme}://{host}"));
        return vec![format!("{}/{path}", origin.unwrap_or_default())];
    }
    let with_defaults = |server: &Value| {
        let mut url = server["url"].as_str()?.to_owned();
        for (name, variable) in entries(&server["variables"]).take(16) {
            url = url.replacen(&format!("{{{name}}}"), &text(&variable["default"]), 1);
        }
        Some(url)
    };
    elements(&root["servers"])
        .iter()
        .filter_map(with_defaults)
        .collect()
}

/// The origin and the path of a URL. The origin is empty if there is none, or it is not that of a plain HTTP server.
fn split(url: &str) -> (&str, &str) {
    let Some((_, rest)) = url.split_once("//") else {
        return ("", url);
    };
    let (origin, path) = url.split_at(url.len() - rest.len() + rest.find('/').unwrap_or(rest.len()));
    let is_http = |uri: Uri| matches!(uri.scheme_str(), Some("http" | "https"));
    let is_plain = !origin.contains('@') && origin.parse().is_ok_and(is_http);
    (if is_plain { origin } else { "" }, path)
}

/// Only chooses among the servers. The run decides where load may go.
fn is_local(origin: &str) -> bool {
    (origin.parse()).is_ok_and(|uri: Uri| matches!(uri.host(), Some("localhost" | "127.0.0.1" | "[::1]")))
}
