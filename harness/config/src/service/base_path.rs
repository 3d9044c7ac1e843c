//! Prefixes request paths with the base path, which is the path of the target's URL. With `url = "http://host/api"`,
//! `GET /orders` becomes `GET /api/orders`.

use tally_request::{Request, Template};

use super::Service;

/// Whether its path is relative to the target's URL. A whole URL and a captured one are not.
fn is_relative(request: &Request) -> bool {
    let is_grpc = request.is_grpc();
    !request.is_absolute && !is_grpc && request.path.text().starts_with('/')
}

/// Whether the path begins with the whole of `base`: `/api/orders` begins with `/api`, but `/apiary` does not. A
/// placeholder, as in `/api{{ row.path }}`, counts as a boundary because its value may supply the slash.
fn begins_with(request: &Request, base: &str) -> bool {
    let rest = request.path.text().strip_prefix(base);
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(['/', '?', '{']))
}

impl Service {
    /// The path of an HTTP URL, without a final slash.
    fn base_path(&self) -> &str {
        let Some(url) = &self.url else { return "" };
        // A `Url` stores its scheme only for other protocols, such as Redis.
        let is_http = url.scheme.is_none();
        if !is_http {
            return "";
        }
        let without_query = url.path.split('?').next().unwrap_or_default();
        without_query.trim_end_matches('/')
    }

    /// The readiness probe prefixed with the base path, if that makes it a different request. A service at `/api` may
    /// serve its health check at `/health` or at `/api/health`.
    pub fn ready_below_base_path(&self) -> Option<Request> {
        let (ready, base) = (self.ready.as_ref()?, self.base_path());
        if !is_relative(ready) || begins_with(ready, base) {
            return None;
        }
        let mut prefixed = ready.clone();
        prefixed.path = Template::parse(&format!("{base}{}", ready.path.text())).ok()?;
        Some(prefixed)
    }

    /// Prefixes the relative paths of loads and read-backs with the base path. If a request of a load already begins
    /// with the base path, all paths are taken to be complete and none is changed.
    pub(crate) fn apply_base_path(&mut self) {
        let base = self.base_path().to_owned();
        let mut requests = self.loads.iter().flat_map(|spec| &spec.requests);
        let are_paths_complete = requests.any(|request| is_relative(request) && begins_with(request, &base));

        let requests = self.loads.iter_mut().flat_map(|spec| &mut spec.requests);
        let read_backs = self
            .checks
            .iter_mut()
            .filter_map(|check| Some(&mut check.after.as_mut()?.request));
        for request in requests.chain(read_backs) {
            if is_relative(request) && !begins_with(request, &base) {
                let prefixed = Template::parse(&format!("{base}{}", request.path.text()));
                if !are_paths_complete && let Ok(path) = prefixed {
                    request.path = path;
                } else if self.outside_base_path.is_none() {
                    self.outside_base_path = Some(request.line());
                }
            }
            // The flag is needed only up to here and is not stored. Clearing it makes the request equal to its stored copy.
            request.is_absolute = false;
        }
    }
}
