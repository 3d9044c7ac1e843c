//! Prefixes request paths with the base path, which is the path of the target's URL. With `url = "http://host/api"`,
//! `GET /orders` becomes `GET /api/orders`.

use tally_request::{Request, Template};

use super::Service;

/// Whether its path is relative to the target's URL. A whole URL and a captured one are not.
fn is_relative(request: &Request) -> bool {
    !request.is_absolute && !request.is_call() && request.path.text().starts_with('/')
}

fn begins_with(request: &Request, base: &str) -> bool {
    let rest = request.path.text().strip_prefix(base);
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(['/', '?', '{']))
}

impl Service {
    /// The path of an HTTP URL, without a final slash.
    fn base_path(&self) -> &str {
        let url = self.url.as_ref().filter(|url| url.scheme.is_none());
        url.and_then(|url| url.path.split('?').next())
            .unwrap_or_default()
            .trim_end_matches('/')
    }

    /// The readiness probe prefixed with the base path, if that makes it a different request. A service at `/api` may
    /// serve its health check at `/health` or at `/api/health`.
    pub fn ready_below_base_path(&self) -> Option<Request> {
        let (ready, base) = (self.ready.as_ref()?, self.base_path());
        if !is_relative(ready) || begins_with(ready, base) {
            return None;
        }
        let mut below = ready.clone();
        below.path = Template::parse(&format!("{base}{}", ready.path.text())).ok()?;
        Some(below)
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
                match Template::parse(&format!("{base}{}", request.path.text())) {
                    Ok(path) if !are_paths_complete => request.path = path,
                    _ => _ = self.outside_base_path.get_or_insert_with(|| request.line()),
                }
            }
            request.is_absolute = false;
        }
    }
}
