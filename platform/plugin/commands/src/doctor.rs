//! What `tally doctor` checks for the platform.

use tally_commands::doctor::{Finding, State};
use tally_platform_target::deploy::Bundle;

pub(crate) fn findings(bundle: Bundle) -> Vec<Finding> {
    vec![check_leftovers(), check_pod_image(bundle), check_inotify_limit()]
}

/// The nodes of kind share this limit, and each pod takes from it. kind's "Known Issues" recommends 512.
fn check_inotify_limit() -> Finding {
    let limit = std::fs::read_to_string("/proc/sys/fs/inotify/max_user_instances").unwrap_or_default();
    let limit: Option<u32> = limit.trim().parse().ok();
    Finding {
        check: "inotify instances",
        state: if limit.is_some_and(|limit| limit >= 512) {
            State::Ok
        } else {
            State::Limited
        },
        found: limit.map_or_else(|| "unknown".to_owned(), |limit| limit.to_string()),
        needed_for: "dozens of pods on kind",
        fix: "sysctl -w fs.inotify.max_user_instances=1024",
    }
}

fn check_leftovers() -> Finding {
    let orphans = crate::status::orphan_processes().len();
    Finding {
        check: "left-over processes",
        state: if orphans == 0 { State::Ok } else { State::Limited },
        found: orphans.to_string(),
        needed_for: "a quiet machine",
        fix: "tally status --leaks names them; tally down stops a platform that `up` started, and the programs of dead runs",
    }
}

fn check_pod_image(bundle: Bundle) -> Finding {
    let (state, found) = if bundle.has_roles {
        (State::Ok, "this binary can run in pods")
    } else {
        (State::Limited, "built without feature `cluster`")
    };
    Finding {
        check: "image of the platform",
        state,
        found: found.to_owned(),
        needed_for: "--target kind outside a checkout",
        fix: tally_platform_target::deploy::INSTALL_WITH_ROLES,
    }
}
