//! The secret that seeds a handler's random numbers while it loads.
//!
//! Its top level may draw a key, as for Flask's sessions, so knowing the source must not be enough to repeat that. The secret is
//! kept, so that deploying the same source again gives the same version.

use std::io::{self, Write as _};
use std::path::Path;

/// The secret in `directory`, which is made at the first use. Without a place for it, each load has another.
pub(crate) fn secret(directory: Option<&Path>) -> [u8; 32] {
    let fresh = rand::random();
    directory
        .and_then(|directory| kept(directory, fresh).ok())
        .unwrap_or(fresh)
}

fn kept(directory: &Path, fresh: [u8; 32]) -> io::Result<[u8; 32]> {
    let path = directory.join("seed");
    if !path.exists() {
        // Only its owner can read such a file. If another process is faster, its secret counts.
        let mut file = tempfile::NamedTempFile::new_in(directory)?;
        file.write_all(&fresh)?;
        let _exists = file.persist_noclobber(&path);
    }
    std::fs::read(path)?
        .try_into()
        .map_err(|_| io::ErrorKind::InvalidData.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_keeps_a_secret_that_no_other_has() {
        let [one, other] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        assert_eq!(secret(Some(one.path())), secret(Some(one.path())));
        assert_ne!(secret(Some(one.path())), secret(Some(other.path())));
        assert_ne!(secret(None), secret(None));
    }
}
