//! Clients: they send requests when due, repeat them under the same key when a connection fails, and receive answers on a
//! stream.

use std::time::Duration;

use tally_roles::gateway::{CallId, GatewayEvent, Submission};

use crate::state::{Clients, Group, Open, Purpose};
use crate::timeline::{Missing, Request, Timeline, TimelineRequest};
use crate::world::World;
use crate::world_event::{ClientCall, ClientEvent, WorldEvent};

/// Attempts of one request (as the generator of real runs).
const ATTEMPTS: u32 = 64;
/// An attempt without a response is given up after this long.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);
/// Pause before the second attempt; doubles up to the longest.
const PAUSE: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_millis(500);
/// How often outstanding answers are asked for once something was lost.
pub(crate) const REREAD: Duration = Duration::from_secs(1);

impl World {
    /// Begins a timeline now.
    pub fn submit_timeline(&mut self, timeline: Timeline) {
        let Timeline {
            mut schedule,
            users,
            closed_end,
            drain,
            tag,
            timeout,
        } = timeline;
        let now = self.now;
        let next = schedule.next();
        if let Some(scheduled) = &next {
            self.client_in(scheduled.due, ClientEvent::Due);
        }
        for (group, users) in users.iter().enumerate() {
            for _ in 0..users.users {
                self.client_in(users.think, ClientEvent::Thought(group));
            }
        }
        self.client_in(drain, ClientEvent::Resolve);
        self.clients = Clients {
            origin: now,
            tag,
            timeout,
            closed_end: now + closed_end,
            schedule,
            next,
            groups: users
                .into_iter()
                .map(|users| Group {
                    think: users.think,
                    requests: users.requests,
                })
                .collect(),
            ..Clients::default()
        };
    }

    /// Clients begin no more requests from now on; what is open goes on.
    pub fn stop_requests(&mut self) {
        self.clients.closed_end = self.clients.closed_end.min(self.now);
        self.clients.schedule = Box::new(std::iter::empty());
        self.clients.next = None;
    }

    pub(crate) fn client_in(&mut self, after: Duration, event: ClientEvent) {
        self.agenda.push(self.now + after, WorldEvent::Client(event));
    }

    pub(crate) fn client(&mut self, event: ClientEvent) {
        match event {
            ClientEvent::Due => self.due(),
            ClientEvent::Thought(group) => self.thought(group),
            ClientEvent::Retry(n) => self.attempt(n),
            ClientEvent::Reset(call, reached) => self.reset(call, reached),
            ClientEvent::Answer(answer) => self.answer(answer, true),
            ClientEvent::Reread => self.reread(),
            ClientEvent::Resolve => self.resolve(),
        }
    }

    fn due(&mut self) {
        let Some(scheduled) = self.clients.next.take() else {
            return;
        };
        self.clients.next = self.clients.schedule.next();
        if let Some(next) = &self.clients.next {
            let at = self.clients.origin + next.due;
            self.agenda
                .push(at.max(self.now), WorldEvent::Client(ClientEvent::Due));
        }
        self.begin(scheduled, None);
    }

    pub(crate) fn thought(&mut self, group: usize) {
        if self.now >= self.clients.closed_end {
            return;
        }
        match self.clients.groups[group].requests.next() {
            Some(scheduled) => self.begin(scheduled, Some(group)),
            None => self.clients.ran_dry = true,
        }
    }

    pub(crate) fn begin(&mut self, scheduled: TimelineRequest, group: Option<usize>) {
        let request = Request {
            n: scheduled.n,
            intended: self.now,
            sent: self.now,
            first_byte: None,
            done: None,
            status: 0,
            missing: None,
            accepted: false,
            id: None,
            other_ids: Vec::new(),
            attempts: 0,
            expression: scheduled.expression,
            answer: None,
        };
        let open = Open {
            request,
            work_key: scheduled.work_key,
            group,
            reached: false,
        };
        self.clients.open.insert(scheduled.n, open);
        self.attempt(scheduled.n);
    }

    /// Sends a request, the first time or again: equal in every byte that the platform compares.
    pub(crate) fn attempt(&mut self, n: u64) {
        let entropy = self.entropy();
        let call = self.clients.call(n, Purpose::Submit);
        let Some(open) = self.clients.open.get_mut(&n) else {
            return;
        };
        open.request.attempts += 1;
        let submission = Submission {
            call,
            expression: open.request.expression.clone(),
            key: Some(format!("{}-{n}", self.clients.tag)),
            tag: Some(self.clients.tag.clone()),
            work_key: Some(open.work_key),
            entropy,
        };
        self.client_call(n, GatewayEvent::Submit(submission));
    }

    pub(crate) fn client_call(&mut self, n: u64, event: GatewayEvent) {
        let at = self.now + self.costs.client_hop;
        self.agenda
            .push(at, WorldEvent::ClientCall(ClientCall { n, event }));
    }

    /// A call reaches the gateway.
    pub(crate) fn client_called(&mut self, client_call: ClientCall) {
        let call = match &client_call.event {
            GatewayEvent::Submit(submission) => submission.call,
            GatewayEvent::Lookup { call, .. } => *call,
            _ => return,
        };
        if !self.control.up {
            self.client_in(self.costs.client_hop, ClientEvent::Reset(call, false));
            return;
        }
        if self.control.paused {
            self.client_in(ATTEMPT_TIMEOUT, ClientEvent::Reset(call, true));
            self.control.held.push(WorldEvent::ClientCall(client_call));
            return;
        }
        self.control.calls.insert(call, client_call.n);
        self.tell(crate::world_event::RoleEvent::Gateway(client_call.event));
    }

    /// Connections to a control plane that died break; those to a paused one time out.
    pub(crate) fn break_connections(&mut self, gone: bool) {
        let after = if gone {
            self.costs.client_hop
        } else {
            ATTEMPT_TIMEOUT
        };
        let calls: Vec<CallId> = self.control.calls.keys().copied().collect();
        for call in calls {
            self.client_in(after, ClientEvent::Reset(call, true));
        }
        if gone && !std::mem::replace(&mut self.clients.rereading, true) {
            self.client_in(REREAD, ClientEvent::Reread);
        }
    }

    pub(crate) fn reset(&mut self, call: CallId, reached: bool) {
        let Some((n, purpose)) = self.clients.calls.remove(&call) else {
            return;
        };
        self.control.calls.remove(&call);
        if purpose != Purpose::Submit {
            return;
        }
        let Some(open) = self.clients.open.get_mut(&n) else {
            return;
        };
        open.reached |= reached;
        let request = &mut open.request;
        let patient = self.now.since(request.sent) < self.clients.timeout;
        if request.attempts < ATTEMPTS && patient {
            let doublings = request.attempts.saturating_sub(1).min(20);
            let pause = PAUSE.saturating_mul(1 << doublings).min(PAUSE_MAX);
            let drawn = self.draw() % pause.as_nanos().max(1) as u64;
            self.client_in(pause / 2 + Duration::from_nanos(drawn), ClientEvent::Retry(n));
            return;
        }
        if open.reached {
            request.missing = Some(Missing::Unknown);
        } else {
            request.missing = Some(Missing::Refused);
            self.over(n);
        }
    }
}
