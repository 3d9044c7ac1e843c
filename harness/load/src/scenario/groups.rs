//! Times the passes of a user through groups of steps, for `group_duration`.

use std::ops::Range;

use tally_clients::Sent;
use tally_config::Group;
use tally_history::group_sample;

/// What follows a step of the iteration.
#[derive(Clone, Debug)]
pub(super) enum Sequel {
    /// Other requests beside it, or a new login and its repetition.
    Pending,
    /// The step with this index, on the way to which a loop over these steps began another pass.
    Step(usize, Range<usize>),
    End,
}

/// The passes that a user is in.
#[derive(Debug, Default)]
pub(super) struct Passes {
    /// By group.
    open: Vec<Option<OpenPass>>,
}

#[derive(Clone, Copy, Debug)]
struct OpenPass {
    /// When its first request was due.
    began: u64,
    has_failed: bool,
}

impl Passes {
    /// Adds the request of a step, and a sample for each pass that it ends without a failure.
    pub(super) fn add(
        &mut self,
        groups: &[Group],
        (step, sent, has_failed): (usize, &Sent, bool),
        sequel: &Sequel,
        samples: &mut Vec<(String, serde_json::Number)>,
    ) {
        self.open.resize(groups.len(), None);
        for (group, pass) in groups.iter().zip(&mut self.open) {
            if !group.steps.contains(&step) {
                continue;
            }
            let mut current = pass.unwrap_or(OpenPass {
                began: sent.intended_ns,
                has_failed: false,
            });
            current.began = current.began.min(sent.intended_ns);
            current.has_failed |= has_failed;
            *pass = Some(current);

            if ends_pass(group, sequel) {
                *pass = None;
                if !current.has_failed {
                    let took = sent.last_byte_ns.saturating_sub(current.began);
                    samples.push((group_sample(&group.name), took.into()));
                }
            }
        }
    }
}

fn ends_pass(group: &Group, sequel: &Sequel) -> bool {
    match sequel {
        Sequel::Pending => false,
        Sequel::End => true,
        Sequel::Step(next, repeated) => {
            // A loop that is all of a group belongs to a pass, unless it is the group's own or is around it.
            let is_around = repeated.start <= group.steps.start && group.steps.end <= repeated.end;
            !group.steps.contains(next) || (is_around && group.is_repeated)
        }
    }
}
