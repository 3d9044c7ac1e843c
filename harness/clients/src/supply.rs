//! Where a sending thread gets its requests: prepared ahead from a source, or from a script when they are due.

use bytes::Bytes;

use crate::codec::Message;
use crate::options::Options;
use crate::prefetch::{ClaimedRequests, Slot};
use crate::response::Response;
use crate::schedule::Schedule;
use crate::script::Script;
use crate::sent::{Exchange, Sent};

/// The requests of a sending thread, by id. Under a script, a request's id is its user.
pub(crate) enum Supply<'a> {
    Planned(Box<Planned>),
    Scripted(Scripted<'a>),
}

/// Requests that were fixed before the run.
pub(crate) struct Planned {
    pub(crate) requests: ClaimedRequests,
    pub(crate) schedule: Schedule,
    /// How many requests have no outcome yet, including those that are not sent yet.
    pub(crate) unresolved: u32,
}

/// Requests that a script builds when they are due.
pub(crate) struct Scripted<'a> {
    pub(crate) script: &'a mut dyn Script,
    /// Indexed by user.
    users: Vec<UserRequest>,
    /// The emptied buffers of resolved requests, for reuse.
    spare_buffers: Vec<Vec<u8>>,
    /// How many requests were taken from the script and have no outcome yet.
    unresolved: u32,
}

/// The current request of a script's user.
#[derive(Clone)]
struct UserRequest {
    slot: Slot,
    /// Empty unless the request is in flight.
    bytes: Vec<u8>,
    upload: Vec<Bytes>,
}

impl UserRequest {
    fn vacant() -> Self {
        Self {
            slot: Slot::new(Sent::scheduled(0, 0)),
            bytes: Vec::new(),
            upload: Vec::new(),
        }
    }
}

impl<'a> Supply<'a> {
    /// Waits until the first requests are prepared, so that they are ready before the start.
    pub(crate) fn planned(mut requests: ClaimedRequests, options: &Options) -> Self {
        if requests.len() > 0 {
            requests.claim_up_to(0);
        }
        Self::Planned(Box::new(Planned {
            schedule: Schedule::new(&mut requests, options),
            unresolved: requests.len(),
            requests,
        }))
    }

    pub(crate) fn scripted(script: &'a mut dyn Script) -> Self {
        Self::Scripted(Scripted {
            script,
            users: Vec::new(),
            spare_buffers: Vec::new(),
            unresolved: 0,
        })
    }

    pub(crate) const fn is_scripted(&self) -> bool {
        matches!(self, Self::Scripted(_))
    }

    /// The due time and id of the next request, if one is known.
    #[inline]
    pub(crate) fn peek(&mut self) -> Option<(u64, u32)> {
        match self {
            Self::Planned(planned) => planned.schedule.peek(&mut planned.requests),
            Self::Scripted(Scripted { script, users, .. }) => {
                let (due, user) = script.peek()?;
                if users.len() <= user as usize {
                    users.resize(user as usize + 1, UserRequest::vacant());
                }
                Some((due, user))
            }
        }
    }

    /// See [`Script::prepare`].
    pub(crate) fn prepare(&mut self, held_until: u64) -> bool {
        match self {
            Self::Planned(planned) => {
                planned.schedule.prepare();
                true
            }
            Self::Scripted(scripted) => scripted.script.prepare(held_until),
        }
    }

    /// See [`Script::origin`].
    pub(crate) fn origin(&self, id: u32) -> Option<usize> {
        match self {
            Self::Planned(_) => None,
            Self::Scripted(scripted) => scripted.script.origin(id),
        }
    }

    /// See [`Script::follows_url`].
    pub(crate) fn follows_url(&self, id: u32) -> bool {
        matches!(self, Self::Scripted(scripted) if scripted.script.follows_url(id))
    }

    /// Takes the request `id`, which `peek` showed.
    pub(crate) fn pop(&mut self, id: u32) {
        match self {
            Self::Planned(planned) => planned.schedule.pop(),
            Self::Scripted(scripted) => {
                let UserRequest { slot, bytes, upload } = &mut scripted.users[id as usize];
                *bytes = scripted.spare_buffers.pop().unwrap_or_default();
                (slot.sent.n, *upload) = scripted.script.take_sharing(bytes);
                scripted.unresolved += 1;
            }
        }
    }

    /// The state of request `id`.
    #[inline]
    pub(crate) fn slot(&self, id: u32) -> &Slot {
        match self {
            Self::Planned(planned) => planned.requests.slot(id),
            Self::Scripted(scripted) => &scripted.users[id as usize].slot,
        }
    }

    #[inline]
    pub(crate) fn slot_mut(&mut self, id: u32) -> &mut Slot {
        match self {
            Self::Planned(planned) => planned.requests.slot_mut(id),
            Self::Scripted(scripted) => &mut scripted.users[id as usize].slot,
        }
    }

    /// The request `id`, up to its upload.
    pub(crate) fn bytes(&self, id: u32) -> &[u8] {
        match self {
            Self::Planned(planned) => planned.requests.bytes(id),
            Self::Scripted(scripted) => &scripted.users[id as usize].bytes,
        }
    }

    /// See [`Source::write_sharing`](crate::Source::write_sharing).
    pub(crate) fn upload(&self, id: u32) -> &[Bytes] {
        match self {
            Self::Planned(planned) => planned.requests.upload(id),
            Self::Scripted(scripted) => &scripted.users[id as usize].upload,
        }
    }

    /// Releases the resolved request `id`. After redirects, `redirected` holds the last request sent and the destinations
    /// visited. If the response gave a ticket, the user waits for its result until `result_deadline`.
    pub(crate) fn on_resolved(
        &mut self,
        id: u32,
        redirected: Option<(Vec<u8>, Vec<String>)>,
        response: Option<(Message, Vec<u8>)>,
        result_deadline: u64,
        now: u64,
    ) {
        match self {
            Self::Planned(planned) => {
                let ticket = planned.requests.slot(id).sent.id;
                planned.unresolved -= 1;
                planned.requests.mark_resolved(id);
                planned
                    .schedule
                    .on_resolved(&mut planned.requests, ticket, result_deadline, now);
            }
            Self::Scripted(scripted) => {
                let vacant = UserRequest::vacant();
                let UserRequest {
                    slot: Slot { sent, .. },
                    mut bytes,
                    ..
                } = std::mem::replace(&mut scripted.users[id as usize], vacant);
                let (last_request, trail) = redirected.unzip();
                let response =
                    response.map(|(message, bytes)| Response::new(bytes, &message).with_trail(trail));
                scripted.script.on_resolved(
                    id,
                    last_request.as_ref().unwrap_or(&bytes),
                    Exchange { sent, response },
                );
                scripted.unresolved -= 1;
                bytes.clear();
                scripted.spare_buffers.push(bytes);
            }
        }
    }

    /// Whether no further request will be due. Unlike with [`Self::is_over`], some may still be in flight.
    pub(crate) fn is_exhausted(&self) -> bool {
        match self {
            Self::Planned(planned) => planned.schedule.is_exhausted(),
            Self::Scripted(scripted) => scripted.unresolved == 0 && scripted.script.peek().is_none(),
        }
    }

    /// Whether every request is resolved and none is to come.
    pub(crate) fn is_over(&self) -> bool {
        match self {
            Self::Planned(planned) => self.is_exhausted() && planned.unresolved == 0,
            Self::Scripted(_) => self.is_exhausted(),
        }
    }

    /// The earliest time at which a user stops waiting for a ticket's result.
    pub(crate) fn earliest_expiry(&self) -> Option<u64> {
        match self {
            Self::Planned(planned) => planned.schedule.earliest_expiry(),
            Self::Scripted(_) => None,
        }
    }
}
