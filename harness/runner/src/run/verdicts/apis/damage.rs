//! Damages replies during the read-back, although every write is stored.

use tally_clients::{Exchange, Failure, Response, SendError};

/// What takes the place of a reply.
#[derive(Clone, Copy, Debug)]
pub(super) enum Reply {
    CutShort,
    Page,
    Status(u16),
    Reset,
    /// The item has a name that nobody wrote.
    OtherValue,
}

/// Which reads can be hit.
#[derive(Clone, Copy, Debug)]
pub(super) enum Extent {
    All,
    /// Those that are sent beside others.
    Bursts,
    /// So many of the first.
    First(u32),
}

/// What happens to one read in `every` after the load.
#[derive(Clone, Copy, Debug)]
pub(super) struct Damage {
    pub(super) reply: Reply,
    pub(super) every: u32,
    pub(super) extent: Extent,
}

impl Damage {
    /// Damages the read with this `number`, if it is its turn. `body` is that of its intact reply.
    pub(super) fn apply(self, exchange: &mut Exchange, body: &str, number: u32, is_burst: bool) {
        let is_exposed = match self.extent {
            Extent::All => true,
            Extent::Bursts => is_burst,
            Extent::First(count) => number <= count,
        };
        if !is_exposed || !number.is_multiple_of(self.every) {
            return;
        }
        let (status, body) = match self.reply {
            Reply::CutShort => (exchange.sent.status, body[..body.len() / 2].to_owned()),
            Reply::Page => (200, "<html>Something went wrong</html>".to_owned()),
            Reply::Status(status) => (status, "{}".to_owned()),
            Reply::OtherValue => (exchange.sent.status, body.replace("\"name\":\"", "\"name\":\"x")),
            Reply::Reset => {
                (exchange.sent.error, exchange.sent.failure) =
                    (Some(SendError::Unknown), Some(Failure::Reset));
                exchange.response = None;
                return;
            }
        };
        exchange.sent.status = status;
        exchange.response = Response::parse(format!("HTTP/1.1 {status} X\r\n\r\n{body}").as_bytes());
    }
}
