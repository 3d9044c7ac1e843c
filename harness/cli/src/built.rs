//! What the build script put into this binary.

use tally_history::Build;
use tally_platform_target::deploy::Bundle;

/// The folder deploy/, and whether this binary can run in its pods.
pub(crate) const BUNDLE: Bundle = Bundle {
    files: include!(concat!(env!("OUT_DIR"), "/deploy.rs")),
    has_roles: cfg!(feature = "cluster"),
};

/// The compiler and the commit that this binary was built from.
pub fn build() -> Build {
    Build {
        rustc: option_env!("TALLY_BUILD_RUSTC"),
        commit: option_env!("TALLY_BUILD_COMMIT"),
        modified: option_env!("TALLY_BUILD_MODIFIED").map(|modified| modified == "true"),
    }
}
