//! Requests that depend on earlier responses.

use bytes::Bytes;

use crate::codec::events::StreamEnd;
use crate::redirect::Hop;
use crate::response::Response;
use crate::sent::Exchange;
use crate::websocket::WebSocket;

/// Virtual users, each with at most one request in flight. They are numbered densely from 0.
///
/// A script runs on the sending thread, so that no hand-over between threads delays a user's next request. It must not block; the
/// time that it takes shows as lag.
pub trait Script: Send {
    /// The due time and the user of the next request. The run ends when there is none and nothing is in flight.
    fn peek(&self) -> Option<(u64, u32)>;

    /// Called when the request that `peek` returned is due. Returns false if its user turns out to have nothing to send
    /// yet; `peek` must then return something else. The rate limit has held the users of a closed loop back until `held_until`.
    fn prepare(&mut self, _held_until: u64) -> bool {
        true
    }

    /// The index in [`Options::origins`](crate::Options::origins) of the server that gets the current or next request of `user`.
    fn origin(&self, _user: u32) -> Option<usize> {
        None
    }

    /// Whether the next request of `user` goes to a URL from a response, so that [`Self::origin`] is known only once it is taken.
    fn follows_url(&self, _user: u32) -> bool {
        false
    }

    /// With [`Options::connects_per_user`](crate::Options::connects_per_user): whose connections the requests of `user` take.
    /// Owners are numbered densely from 0.
    fn connection_owner(&self, user: u32) -> u32 {
        user
    }

    /// Takes an owner whose connections are no longer needed, so that they are closed. Called after each finished
    /// request.
    fn take_departed(&mut self) -> Option<u32> {
        None
    }

    /// Under [`Routing::Spread`](crate::Routing::Spread), the current or next request of `user` goes to the node with this
    /// number, modulo the number of nodes.
    fn client(&self, user: u32) -> u64 {
        user.into()
    }

    /// Appends the request that `peek` showed, and returns its number. If nothing is appended, the request fails as malformed.
    fn take(&mut self, bytes: &mut Vec<u8>) -> u64;

    /// Like [`Self::take`], and also returns the [upload](crate::Source::write_sharing) that it has not appended.
    fn take_sharing(&mut self, bytes: &mut Vec<u8>) -> (u64, Vec<Bytes>) {
        (self.take(bytes), Vec::new())
    }

    /// Where the response to the current request of `user` ends, if it is a stream of events.
    fn stream_end(&self, _user: u32) -> Option<StreamEnd> {
        None
    }

    /// How many redirects the current request of `user` may follow; none to use the limit in the options.
    fn max_redirects(&self, _user: u32) -> Option<u8> {
        None
    }

    /// Whether any of its users has a [`Self::websocket`].
    fn has_websockets(&self) -> bool {
        false
    }

    /// The WebSocket of `user`, open or not.
    fn websocket(&mut self, _user: u32) -> Option<&mut WebSocket> {
        None
    }

    /// Whether `message` is the one that the current request of `user` waits for.
    fn is_awaited(&self, _user: u32, _message: &Response) -> bool {
        true
    }

    /// Called when an attempt of `user` fails, with the part of the response that had arrived.
    fn on_partial(&mut self, _user: u32, _response: Response) {}

    /// The request of `user` was redirected.
    fn on_redirect(&mut self, user: u32, hop: Hop<'_>);

    /// The request of `user` is resolved; `request` is the last one that was sent for it, and may lack its upload.
    fn on_resolved(&mut self, user: u32, request: &[u8], exchange: Exchange);
}
