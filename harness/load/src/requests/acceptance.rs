//! Which evidence makes the redirect of a request a success.

use tally_config::Scenario;

/// What accepts a redirect of a load or a step. A check of the page does so everywhere.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Acceptance {
    /// Nothing else. The step follows a login, whose expiry may give the same status, and values to capture too.
    Page,
    /// Also a check that expects the redirect's status.
    #[default]
    Status,
    /// The step takes values from the page, and fails without them.
    Capture,
    /// The step is a part of the setup, the login or the teardown. The iterations show whether it has worked.
    Always,
}

impl Acceptance {
    pub(crate) fn of_step(spec: &Scenario, index: usize) -> Self {
        if !(spec.login.end..spec.teardown).contains(&index) {
            Self::Always
        } else if !spec.login.is_empty() {
            Self::Page
        } else if spec.steps[index].captures.is_empty() {
            Self::Status
        } else {
            Self::Capture
        }
    }
}
