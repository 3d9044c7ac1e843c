//! Users whose iterations are one request of a load without steps.

use tally_clients::{Exchange, Response};
use tally_request::{CookieJar, Values};
use tally_secrets::with_issued;

use super::behavior::{Behavior, Next, Turn};
use crate::outcome::{Completed, complete};
use crate::requests::BoundLoads;
use crate::trace::Entry;

pub(crate) struct Single<'a> {
    loads: &'a BoundLoads,
    load: u16,
    /// By user. Empty in an open loop, where each request is that of a new visitor.
    cookies: Vec<CookieJar>,
}

impl<'a> Single<'a> {
    pub(crate) fn new(loads: &'a BoundLoads, load: u16, users: u32) -> Self {
        Self {
            loads,
            load,
            cookies: vec![CookieJar::default(); users as usize],
        }
    }

    fn trace(&self, completed: &Completed, exchange: &Exchange) {
        let Some(trace) = &self.loads.trace else { return };
        let which = completed.which;
        let load = self.loads.load(which.load);

        self.loads.values(which, |values| {
            let mut entry = self.loads.masking_row(which, || {
                Entry::of(self.loads.request(which), &load.checks, values, exchange)
            });
            if !completed.captured.is_empty() {
                entry
                    .captures
                    .push(("captured".to_owned(), completed.captured.clone()));
            }
            trace.add(
                (&load.name, 0),
                entry.ended(&completed.record.done),
                load.credentials(values.row),
            );
        });
    }
}

impl Behavior for Single<'_> {
    fn write(&mut self, turn: Turn, out: &mut Vec<u8>) {
        let cookies = self.cookies.get(turn.user as usize);
        self.loads.values(turn.which, |values| {
            self.loads
                .request(turn.which)
                .write(&Values { cookies, ..*values }, out);
        });
    }

    fn observe(
        &mut self,
        (user, _): (u32, usize),
        request: &[u8],
        response: Option<&Response>,
        next: Option<&mut Vec<u8>>,
    ) {
        if let Some(trace) = &self.loads.trace {
            trace.observe((&self.loads.load(self.load).name, 0), request, response);
        }
        if let (Some(jar), Some(response)) = (self.cookies.get_mut(user as usize), response) {
            jar.update(response.set_cookies(), request, self.loads.is_secure, next);
        }
    }

    fn complete(&mut self, Turn { which, user, .. }: Turn, exchange: &Exchange) -> (Completed, Next) {
        let (mut record, captured) = complete(self.loads, which, exchange);
        if record.done.transcript.is_some()
            && let Some(jar) = self.cookies.get(user as usize)
            && jar.values().next().is_some()
        {
            // The evidence may quote a session.
            let secrets = jar.values().map(str::to_owned).collect();
            record = with_issued(secrets, || {
                let (mut record, _) = complete(self.loads, which, exchange);
                record.done.reason = record
                    .done
                    .reason
                    .map(|reason| tally_secrets::mask(&reason).into_owned());
                record
            });
        }

        let completed = Completed {
            which,
            record,
            captured,
        };
        self.trace(&completed, exchange);
        (completed, Next::End(None))
    }
}
