//! Runs iterations of a scenario without the generator, for a service that is simulated.

use tally_clients::Exchange;

use super::{ScenarioUsers, Steps};
use crate::recorder::Recorder;
use crate::requests::{BoundLoads, RequestPosition};
use crate::users::{Behavior as _, Next, Start, Turn};

/// Takes one user through the iteration that begins with request `first`, and records it. `send` gets the number and the bytes of
/// each request. Returns the next unused number.
pub fn iterate(
    loads: &BoundLoads,
    first: RequestPosition,
    recorder: &Recorder,
    send: &mut dyn FnMut(u32, &[u8]) -> Exchange,
) -> u32 {
    iterate_while(loads, first, recorder, send, &|| false)
}

/// Like [`iterate`], but the user begins another iteration as long as `goes_on` says so.
pub fn iterate_while(
    loads: &BoundLoads,
    first: RequestPosition,
    recorder: &Recorder,
    send: &mut dyn FnMut(u32, &[u8]) -> Exchange,
    goes_on: &dyn Fn() -> bool,
) -> u32 {
    let Some(steps) = Steps::of(loads, first.load) else {
        return first.n;
    };
    let mut users = ScenarioUsers::new(steps, tally_config::Think::NONE);

    let (mut position, mut is_first) = (first, true);
    loop {
        let turn = Turn {
            position,
            user: 0,
            strand: 0,
            global_user: 0,
            due: 0,
            is_first,
            draw: position.ordinal.into(),
        };
        if is_first && matches!(users.begin(turn), Start::Never(_)) {
            return position.n;
        }

        let mut bytes = Vec::new();
        users.write(turn, &mut bytes);
        let exchange = send(position.n, &bytes);
        position.n += 1;
        users.observe((turn.user, turn.strand), &bytes, &exchange, None);
        let (completed, next) = users.complete(turn, &exchange);
        recorder.request(completed.position, completed.record);

        is_first = matches!(next, Next::End(_));
        if is_first {
            users.end(turn.user);
            position.ordinal += 1;
            if !goes_on() {
                return position.n;
            }
        }
    }
}
