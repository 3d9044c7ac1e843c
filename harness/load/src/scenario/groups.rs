//! Measures `group_duration`: how long a user takes for a named group of steps.
//!
//! Each time through a group lasts from when its first request was due until its last response has arrived.

use std::ops::Range;

use tally_clients::Sent;
use tally_config::Group;
use tally_history::group_sample;

/// What follows a step of the iteration.
#[derive(Clone, Debug)]
pub(super) enum Sequel {
    /// Not known yet: parallel requests are still running, or the step will be sent again.
    Pending,
    /// The step with the index `next`. If a loop started over on the way there, `repeated` has the steps of that
    /// loop.
    Step {
        next: usize,
        repeated: Range<usize>,
    },
    End,
}

/// The passes that a user is in.
#[derive(Debug, Default)]
pub(super) struct Passes {
    /// The pass in progress for each timed group, by the group's index.
    open: Vec<Option<OpenPass>>,
}

#[derive(Clone, Copy, Debug)]
struct OpenPass {
    /// When its first request was due.
    began_ns: u64,
    has_failed: bool,
}

impl Passes {
    /// Adds the request of a step, and a sample for each pass that it ends without a failure.
    pub(super) fn add(
        &mut self,
        groups: &[Group],
        step: usize,
        sent: &Sent,
        has_failed: bool,
        sequel: &Sequel,
        samples: &mut Vec<(String, serde_json::Number)>,
    ) {
        self.open.resize(groups.len(), None);
        for (group, pass) in groups.iter().zip(&mut self.open) {
            if !group.steps.contains(&step) {
                continue;
            }
            let mut current = pass.unwrap_or(OpenPass {
                began_ns: sent.intended_ns,
                has_failed: false,
            });
            current.began_ns = current.began_ns.min(sent.intended_ns);
            current.has_failed |= has_failed;
            *pass = Some(current);

            if ends_pass(group, sequel) {
                *pass = None;
                if !current.has_failed {
                    let duration_ns = sent.last_byte_ns.saturating_sub(current.began_ns);
                    samples.push((group_sample(&group.name), duration_ns.into()));
                }
            }
        }
    }
}

fn ends_pass(group: &Group, sequel: &Sequel) -> bool {
    match sequel {
        Sequel::Pending => false,
        Sequel::End => true,
        Sequel::Step { next, repeated } => {
            // A loop on or around the group starts a new pass. A loop inside the group does not, even if it covers
            // all the group's steps.
            let loop_covers_group = repeated.start <= group.steps.start && group.steps.end <= repeated.end;
            !group.steps.contains(next) || (loop_covers_group && group.is_repeated)
        }
    }
}
