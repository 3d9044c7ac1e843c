//! Finds the protocol of a file from its `[target]`, before any request is read.

use tally_request::is_plain_text;

use crate::diagnose::Place;
use crate::document::{Node, Value};
use crate::keys::Reader;
use crate::scheme::Scheme;
use crate::service::database_url::{self, Problem, first_url};

/// The scheme that `[target]` chooses. It is looked up first, because it decides how other keys are read.
///
/// Fails if `url` has a placeholder without a value.
pub(super) fn scheme_of(file: &Reader, schemes: &[Scheme]) -> Result<Option<Scheme>, (Place, Problem)> {
    let Some(Value::Table(target)) = file.node("target").map(|target| &target.value) else {
        return Ok(None);
    };
    let node = |key: &str| {
        target
            .iter()
            .find(|entry| entry.key == key)
            .map(|entry| &entry.node)
    };
    let find = |name: &str| schemes.iter().find(|scheme| scheme.is_called(name)).copied();
    if node("driver").is_some() {
        return Ok(find(Scheme::DRIVER));
    }
    // Only the key `driver` selects a driver; no protocol or URL of that name does.
    let find_protocol = |name: &str| if name == Scheme::DRIVER { None } else { find(name) };
    // The key `protocol` decides only if there is no `url` with a scheme.
    let from_protocol_key = node("protocol").and_then(Node::text).and_then(find_protocol);
    let scheme_of_url = |url: &str| match url.split_once("://") {
        Some((name, _)) => find_protocol(name),
        None => from_protocol_key,
    };

    let Some(url) = node("url").map(first_url) else {
        return Ok(from_protocol_key);
    };
    let Some(written) = url.text() else {
        return Ok(from_protocol_key);
    };
    if is_plain_text(written) {
        return Ok(scheme_of_url(written));
    }
    let expanded = database_url::expand(written, &|name| file.environment.and_then(|lookup| lookup(name)))
        .map_err(|problem| (url.place.clone(), problem))?;
    Ok(scheme_of_url(&expanded))
}
