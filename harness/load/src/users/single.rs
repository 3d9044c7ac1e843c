//! Users whose iterations are one request of a load without steps.

use bytes::Bytes;
use tally_clients::{Exchange, Hop, RedirectCookies as _, Response};
use tally_request::Values;

use super::behavior::{Behavior, Next, Start, Turn};
use super::unchecked;
use crate::jars::Jars;
use crate::outcome::Completed;
use crate::requests::BoundLoads;
use crate::trace::Entry;

/// The step index under which a load without steps is traced.
const ONLY_STEP: usize = 0;

pub(crate) struct Single<'a> {
    loads: &'a BoundLoads,
    load: u16,
    /// Whether each request is that of a new visitor, whose cookies last only for its redirects.
    is_open_loop: bool,
    /// By user.
    cookies: Vec<Jars>,
}

impl<'a> Single<'a> {
    pub(crate) const fn new(loads: &'a BoundLoads, load: u16, is_open_loop: bool) -> Self {
        Self {
            loads,
            load,
            is_open_loop,
            cookies: Vec::new(),
        }
    }

    fn cookie_values(&self, user: u32) -> Vec<String> {
        self.cookies[user as usize].values().map(str::to_owned).collect()
    }

    fn trace_exchange(&self, request: &[u8], response: Option<&Response>) {
        if let Some(trace) = &self.loads.trace {
            trace.observe((&self.loads.load(self.load).name, ONLY_STEP), request, response);
        }
    }

    fn trace_result(&self, completed: &Completed, exchange: &Exchange) {
        let Some(trace) = &self.loads.trace else { return };
        let position = completed.position;
        let load = self.loads.load(position.load);

        self.loads.values(position, |values| {
            let entry = self.loads.with_row_masked(position, || {
                Entry::of(self.loads.request(position), &load.checks, values, exchange)
            });
            trace.add(
                (&load.name, ONLY_STEP),
                entry.with_outcome(&completed.record.done),
                load.credentials(values.row),
            );
        });
    }
}

impl Behavior for Single<'_> {
    fn begin(&mut self, turn: Turn) -> Start {
        let user = turn.user as usize;
        if self.cookies.len() <= user {
            self.cookies.resize_with(user + 1, Jars::default);
        } else if self.is_open_loop {
            self.cookies[user] = Jars::default();
        }
        Start::After(0)
    }

    fn write(&mut self, turn: Turn, out: &mut Vec<u8>) -> Vec<Bytes> {
        // `None` selects the jar of the service under test.
        let cookies = Some(self.cookies[turn.user as usize].of(None));
        self.loads.values(turn.position, |values| {
            self.loads
                .request(turn.position)
                .write_sharing(&Values { cookies, ..*values }, out)
        })
    }

    fn on_redirect(&mut self, (user, _): (u32, usize), hop: Hop<'_>) {
        self.trace_exchange(hop.request, Some(hop.response));
        self.cookies[user as usize].follow(hop);
    }

    fn observe(
        &mut self,
        (user, _): (u32, usize),
        request: &[u8],
        exchange: &Exchange,
        partial: Option<&Response>,
    ) {
        self.trace_exchange(request, exchange.response.as_ref().or(partial));
        let is_secure_at = |origin| self.loads.is_secure_at(origin);
        self.cookies[user as usize].store(
            self.loads.reachable_origins(),
            is_secure_at,
            request,
            exchange,
            partial,
        );
    }

    fn defer_checks(&self, user: u32) -> Option<Vec<String>> {
        // A trace pairs each result with the exchange that it saw last.
        self.loads.trace.is_none().then(|| self.cookie_values(user))
    }

    fn complete(&mut self, Turn { position, user, .. }: Turn, exchange: &Exchange) -> (Completed, Next) {
        let completed = unchecked::check(self.loads, position, exchange, || self.cookie_values(user));
        self.trace_result(&completed, exchange);
        (completed, Next::End(None))
    }
}
