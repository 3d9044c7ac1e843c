//! Finds the owner of a file, for messages about platforms of other users.

use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// Names and numbers of the users of this host (passwd(5)).
const PASSWD: &str = "/etc/passwd";

/// The owner of a file, or of the nearest accessible folder above it; none if that is this user.
pub(crate) fn other_owner(file: &Path) -> Option<String> {
    let metadata = file.ancestors().find_map(|path| path.symlink_metadata().ok())?;
    (metadata.uid() != rustix::process::geteuid().as_raw()).then(|| user_name(metadata.uid()))
}

/// A user's name; the number if it is not known here.
fn user_name(user: u32) -> String {
    let users = std::fs::read_to_string(PASSWD).unwrap_or_default();
    let named = users.lines().find_map(|line| {
        let mut fields = line.split(':');
        let name = fields.next()?;
        let number = fields.nth(1)?;
        (number.parse() == Ok(user)).then(|| name.to_owned())
    });
    named.unwrap_or_else(|| format!("user {user}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Root has a name everywhere, an unknown user id stays a number, and one's own files have no other owner.
    #[test]
    fn user_ids_resolve_to_names() {
        assert_eq!(user_name(0), "root");
        assert_eq!(user_name(4_000_000_017), "user 4000000017");
        let own = tempfile::tempdir().unwrap();
        assert_eq!(other_owner(&own.path().join("not/there")), None);
    }
}
