//! Sends the requests of [WebSockets](crate::codec::websocket::request), and gives each message to the request that awaits it.
//!
//! An `id` names a user and its request.

use super::Sender;
use crate::codec::Message;
use crate::codec::websocket::request::{SWITCHED, Verb};
use crate::codec::websocket::{Framer, message};
use crate::pool::Choice;
use crate::response::Response;
use crate::sent::Failure;
use crate::supply::Supply;
use crate::websocket::WebSocket;

impl Supply<'_> {
    fn websocket(&mut self, id: u32) -> Option<&mut WebSocket> {
        match self {
            Self::Scripted(scripted) => scripted.script.websocket(id),
            Self::Planned(_) => None,
        }
    }

    fn is_awaited(&self, id: u32, body: &[u8]) -> bool {
        let response = || Response::new(body.to_vec(), &message(SWITCHED, body.len()));
        matches!(self, Self::Scripted(scripted) if scripted.script.is_awaited(id, &response()))
    }
}

impl Sender<'_> {
    /// What request `id`, which has been taken, does with its user's WebSocket; none if it is HTTP.
    pub(super) fn verb(&self, id: u32) -> Option<Verb> {
        let request = self.has_websockets.then(|| self.supply.bytes(id))?;
        Verb::of(request).map(|(verb, _)| verb)
    }

    /// Carries out an attempt of `id` if it needs the user's WebSocket, and returns whether it does.
    pub(super) fn send_on_websocket(&mut self, id: u32, now: u64) -> bool {
        let Some(verb) = self.verb(id) else {
            return false;
        };
        if verb == Verb::Open {
            self.hang_up(id);
            return false;
        }
        let slot = self.websocket_slot(id);
        if verb == Verb::Wait
            && let Some((arrived, body)) = self.claim_awaited(id)
        {
            // It came before the wait began, or while the request was overdue.
            let at = arrived.max(now);
            self.on_response(id, message(SWITCHED, body.len()), body, at..at, now);
        } else if let Some(slot) = slot {
            self.send_on(Choice::Open(slot), id, now);
        } else if let Some((code, reason)) = self.supply.websocket(id).and_then(|own| own.closed_with.take())
        {
            self.on_response(id, message(code, reason.len()), reason, now..now, now);
        } else {
            // No retry could open it again.
            self.give_up(id, Failure::Reset, now);
        }
        true
    }

    /// The slot of the user's WebSocket, if that is open.
    fn websocket_slot(&mut self, id: u32) -> Option<u32> {
        let own = self.supply.websocket(id)?;
        if let Some(parked) = own.parked.take() {
            own.token = self.pool.adopt(*parked, id).ok();
        }
        let slot = self.pool.slot_of(own.token?)?;
        Some(slot).filter(|slot| !self.pool.slots[*slot as usize].is_spent())
    }

    /// Takes the oldest message that request `id` awaits, if one has already arrived.
    fn claim_awaited(&mut self, id: u32) -> Option<(u64, Vec<u8>)> {
        let unclaimed = std::mem::take(&mut self.supply.websocket(id)?.unclaimed);
        let index = unclaimed
            .iter()
            .position(|(_, body)| self.supply.is_awaited(id, body));
        let own = self.supply.websocket(id)?;
        own.unclaimed = unclaimed;
        own.claim(index?)
    }

    /// Makes the connection in `slot` the WebSocket of `id`, whose handshake it is about to send.
    pub(super) fn begin_websocket(&mut self, slot: u32, id: u32) {
        if let Some(own) = self.supply.websocket(id) {
            own.open(self.pool.dedicate(slot, id));
            let framer = Framer::new(own.rules.clone(), self.options.response_limit);
            self.pool.slots[slot as usize].codec = Some(Box::new(framer));
        }
    }

    /// Handles a message or a close from the server. Returns the id of the request whose response it is, if any.
    pub(super) fn on_incoming(
        &mut self,
        slot: u32,
        message: &Message,
        bytes: &[u8],
        arrived: u64,
    ) -> Option<u32> {
        let connection = &self.pool.slots[slot as usize];
        let (id, is_in_flight) = (connection.websocket_of?, !connection.in_flight.is_empty());
        let body = &bytes[message.body_start..message.end];
        if message.status != SWITCHED {
            self.supply.websocket(id)?.closed_with = Some((message.status, body.to_vec()));
            return is_in_flight.then_some(id);
        }
        let is_awaited =
            is_in_flight && self.verb(id).is_some_and(Verb::waits) && self.supply.is_awaited(id, body);
        self.supply.websocket(id)?.receive(body, arrived, is_awaited);
        is_awaited.then_some(id)
    }

    /// Closes the WebSocket of `id` if its user has given it up.
    pub(super) fn close_abandoned(&mut self, id: u32) {
        if self.has_websockets && self.supply.websocket(id).is_some_and(|own| own.is_abandoned) {
            self.hang_up(id);
        }
    }

    fn hang_up(&mut self, id: u32) {
        if let Some(own) = self.supply.websocket(id) {
            own.parked = None;
            if let Some(token) = own.token.take() {
                self.pool.hang_up(token);
            }
        }
    }

    /// Leaves the open WebSockets with their users, who may go on in another run of the engine.
    pub(super) fn park_websockets(&mut self) {
        for slot in 0..self.pool.slots.len() as u32 {
            let id = self.pool.slots[slot as usize].websocket_of;
            if let Some(own) = id.and_then(|id| self.supply.websocket(id)) {
                own.token = None;
                own.parked = Some(Box::new(self.pool.park(slot)));
            }
        }
    }
}
