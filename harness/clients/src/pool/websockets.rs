//! Connections that have become the WebSocket of a user. No other request gets one, and none is closed to make room.

use std::io;

use super::Pool;
use crate::connection::{Connection, Phase};
use crate::websocket::Parked;

impl Pool {
    /// Makes a connection that is in no list the WebSocket of the user `id`. Returns its token.
    pub(crate) fn dedicate(&mut self, slot: u32, id: u32) -> u64 {
        let connection = &mut self.slots[slot as usize];
        if let Some(owner) = connection.owner.take() {
            self.owned.release(slot, owner);
        }
        connection.websocket_of = Some(id);
        connection.token(slot)
    }

    /// Closes a WebSocket that has no request in flight.
    pub(crate) fn hang_up(&mut self, token: u64) {
        if let Some(slot) = self.slot_of(token) {
            self.slots[slot as usize].say_goodbye();
            self.close(slot);
        }
    }

    /// Takes a WebSocket out of the pool, and leaves it open.
    pub(crate) fn park(&mut self, slot: u32) -> Parked {
        let stream = self.slots[slot as usize].stream.take();
        let mut connection = self.close(slot);
        connection.stream = stream;
        Parked(connection)
    }

    /// Takes a WebSocket of an earlier run in, for the user `id`. Returns its token.
    pub(crate) fn adopt(&mut self, mut parked: Parked, id: u32) -> io::Result<u64> {
        let full = || io::Error::other("the connection pool is full");
        let stream = parked
            .0
            .stream
            .take()
            .filter(|_| self.make_room())
            .ok_or_else(full)?;
        let slot = self.occupy(&stream).inspect_err(|_| self.quota.release())?;
        let connection = &mut self.slots[slot as usize];
        let earlier: Connection = std::mem::take(&mut parked.0);
        connection.phase = Phase::Open;
        connection.stream = Some(stream);
        (connection.tls, connection.codec, connection.is_used) = (earlier.tls, earlier.codec, true);
        Ok(self.dedicate(slot, id))
    }
}
