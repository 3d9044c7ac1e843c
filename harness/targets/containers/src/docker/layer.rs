//! Looks for the load's writes in the files that a container has written outside its volumes, which Docker keeps in its
//! writable layer.
//!
//! Docker restarts a container with its layer, so a kill loses none of it. The next deploy loses all of it.

use std::path::Path;

use crate::command::{docker, inspect, output, run_with_timeout};
use crate::error::EngineError;
use crate::json::text;

/// The most files and directories that are searched. Each takes a call of `docker cp`.
const MAX_ROOTS: usize = 100;

/// A file or directory in the layer of `container` that has one of `texts`, in its content or its names.
pub(super) fn find(container: &str, texts: &[String]) -> Result<Option<String>, EngineError> {
    let inspected = inspect("container", [container])?;
    let mounts = inspected.iter().filter_map(|found| found["Mounts"].as_array());
    let mounts: Vec<&str> = mounts
        .flatten()
        .map(|mount| text(&mount["Destination"]))
        .collect();
    let changes = output(&mut docker(&["diff", container]))?;

    for root in roots(&changes, &mounts).into_iter().take(MAX_ROOTS) {
        // This prints an uncompressed archive, or nothing if the file is gone by now.
        let archive = run_with_timeout(&mut docker(&["cp", &format!("{container}:{root}"), "-"]))?.stdout;
        if texts
            .iter()
            .any(|text| memchr::memmem::find(&archive, text.as_bytes()).is_some())
        {
            return Ok(Some(root.to_owned()));
        }
    }
    Ok(None)
}

/// The fewest paths that cover what `docker diff` lists as added (`A`) or changed (`C`). They leave out the directories
/// that are or contain one of `mounts`, whose content `docker cp` would include.
fn roots<'a>(changes: &'a str, mounts: &[&str]) -> Vec<&'a str> {
    let mut changes: Vec<(&str, &str)> = changes.lines().filter_map(|line| line.split_once(' ')).collect();
    // In this order, the content of a directory directly follows it.
    changes.sort_by_key(|(_, path)| Path::new(*path));
    let is_within = |inner: &str, outer: &str| Path::new(inner).starts_with(outer);

    let mut roots: Vec<&str> = Vec::new();
    for (index, &(kind, path)) in changes.iter().enumerate() {
        let has_listed_content = changes
            .get(index + 1)
            .is_some_and(|(_, next)| is_within(next, path));
        if (kind == "A" || (kind == "C" && !has_listed_content))
            && roots.last().is_none_or(|root| !is_within(path, root))
            && mounts
                .iter()
                .all(|mount| !is_within(mount, path) && !is_within(path, mount))
        {
            roots.push(path);
        }
    }
    roots
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_lies_outside_the_volumes_is_searched() {
        let changes = "C /app\nC /app/shop.db\nD /app/old\nA /db/pg/base\nA /db\nA /db-wal\nA /db/pg\n\
            A /srv\nA /srv/data\nA /srv/cache\nA /volume\n";
        assert_eq!(
            roots(changes, &["/srv/data", "/volume"]),
            ["/app/shop.db", "/db", "/db-wal", "/srv/cache"]
        );
    }
}
