//! Simulated clients. They send each request when it is due, and retry it with the same idempotency key if the
//! connection fails. `responses.rs` handles what comes back.

use std::time::Duration;

use tally_roles::gateway::{CallId, GatewayEvent, Submission};

use crate::state::{CallPurpose, Clients, OpenRequest, UserGroup};
use crate::timeline::{Missing, Request, Timeline, TimelineRequest};
use crate::world::World;
use crate::world_event::{ClientCall, ClientEvent, WorldEvent};

/// Maximum attempts per request, the same as in the real load generator.
const MAX_ATTEMPTS: u32 = 64;
/// An attempt without a response is given up after this long.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);
/// Backoff before the second attempt; doubles up to [`BACKOFF_MAX`].
const BACKOFF_MIN: Duration = Duration::from_millis(10);
const BACKOFF_MAX: Duration = Duration::from_millis(500);
/// How often clients poll for outstanding answers once something was lost.
pub(crate) const ANSWER_POLL_INTERVAL: Duration = Duration::from_secs(1);

impl World {
    /// Begins a timeline now.
    pub fn submit_timeline(&mut self, timeline: Timeline) {
        let Timeline {
            mut schedule,
            users,
            closed_loop_end: closed_end,
            drain_start: drain,
            tag,
            timeout,
        } = timeline;
        let now = self.now;
        let next = schedule.next();
        if let Some(scheduled) = &next {
            self.schedule_client_event(scheduled.due, ClientEvent::Due);
        }
        for (index, group) in users.iter().enumerate() {
            for _ in 0..group.users {
                self.schedule_client_event(group.think_time, ClientEvent::Thought(index));
            }
        }
        self.schedule_client_event(drain, ClientEvent::Resolve);
        self.clients = Clients {
            timeline_start: now,
            tag,
            timeout,
            closed_loop_end: now + closed_end,
            schedule,
            next_request: next,
            groups: users
                .into_iter()
                .map(|group| UserGroup {
                    think_time: group.think_time,
                    requests: group.requests,
                })
                .collect(),
            ..Clients::default()
        };
    }

    /// Stops starting new requests; those in flight continue.
    pub fn stop_requests(&mut self) {
        self.clients.closed_loop_end = self.clients.closed_loop_end.min(self.now);
        self.clients.schedule = Box::new(std::iter::empty());
        self.clients.next_request = None;
    }

    pub(crate) fn schedule_client_event(&mut self, after: Duration, event: ClientEvent) {
        self.event_queue.push(self.now + after, WorldEvent::Client(event));
    }

    pub(crate) fn on_client_event(&mut self, event: ClientEvent) {
        match event {
            ClientEvent::Due => self.on_request_due(),
            ClientEvent::Thought(group) => self.on_think_time_elapsed(group),
            ClientEvent::Retry(n) => self.send_attempt(n),
            ClientEvent::Reset(call, reached) => self.on_connection_reset(call, reached),
            ClientEvent::Answer(answer) => self.on_answer(answer, true),
            ClientEvent::Reread => self.poll_for_answers(),
            ClientEvent::Resolve => self.start_draining(),
        }
    }

    fn on_request_due(&mut self) {
        let Some(scheduled) = self.clients.next_request.take() else {
            return;
        };
        self.clients.next_request = self.clients.schedule.next();
        if let Some(next) = &self.clients.next_request {
            let at = self.clients.timeline_start + next.due;
            self.event_queue
                .push(at.max(self.now), WorldEvent::Client(ClientEvent::Due));
        }
        self.start_request(scheduled, None);
    }

    /// A closed-loop user of `group` sends its next request, unless the closed-loop phase has ended.
    pub(crate) fn on_think_time_elapsed(&mut self, group: usize) {
        if self.now >= self.clients.closed_loop_end {
            return;
        }
        match self.clients.groups[group].requests.next() {
            Some(scheduled) => self.start_request(scheduled, Some(group)),
            None => self.clients.requests_exhausted = true,
        }
    }

    /// `group` is the group of the closed-loop user who sends the request; none for a request of the schedule.
    pub(crate) fn start_request(&mut self, scheduled: TimelineRequest, group: Option<usize>) {
        let request = Request {
            n: scheduled.n,
            due_at: self.now,
            sent: self.now,
            first_byte: None,
            answered_at: None,
            status: 0,
            missing: None,
            accepted: false,
            is_forgotten: false,
            id: None,
            other_ids: Vec::new(),
            attempts: 0,
            expression: scheduled.expression,
            answer: None,
        };
        let open = OpenRequest {
            request,
            work_key: scheduled.work_key,
            group,
            reached_platform: false,
        };
        self.clients.open.insert(scheduled.n, open);
        self.send_attempt(scheduled.n);
    }

    /// Sends or retries a request. A retry is identical in every byte that the platform compares.
    pub(crate) fn send_attempt(&mut self, n: u64) {
        let entropy = self.random_u128();
        let call = self.clients.register_call(n, CallPurpose::Submit);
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
            functions: Default::default(),
            http: None,
        };
        self.call_gateway(n, GatewayEvent::Submit(submission));
    }

    /// Sends a call about request `n` to the gateway.
    pub(crate) fn call_gateway(&mut self, n: u64, event: GatewayEvent) {
        let at = self.now + self.costs.client_hop;
        self.event_queue
            .push(at, WorldEvent::ClientCall(ClientCall { n, event }));
    }

    /// A call reaches the gateway.
    pub(crate) fn on_client_call(&mut self, client_call: ClientCall) {
        let call = match &client_call.event {
            GatewayEvent::Submit(submission) => submission.call,
            GatewayEvent::Lookup { call, .. } => *call,
            _ => return,
        };
        if let Some(generation) = self.balance_call(call, client_call.n) {
            let event = crate::world_event::RoleEvent::Gateway(client_call.event);
            self.event_queue
                .push(self.now, WorldEvent::Role(generation, event));
            return;
        }
        if !self.control.up {
            // The connection is refused, so the call has certainly not reached the platform.
            self.schedule_client_event(self.costs.client_hop, ClientEvent::Reset(call, false));
            return;
        }
        if self.control.paused {
            // The client times out, but the gateway still gets the call if it resumes.
            self.schedule_client_event(ATTEMPT_TIMEOUT, ClientEvent::Reset(call, true));
            self.control.held_events.push(WorldEvent::ClientCall(client_call));
            return;
        }
        self.control.request_by_call.insert(call, client_call.n);
        self.send_to_role(crate::world_event::RoleEvent::Gateway(client_call.event));
    }

    /// Connections to a control plane that died break; those to a paused one time out.
    pub(crate) fn break_connections(&mut self) {
        let has_died = !self.control.up;
        let after = if has_died {
            self.costs.client_hop
        } else {
            ATTEMPT_TIMEOUT
        };
        let calls: Vec<CallId> = self.control.request_by_call.keys().copied().collect();
        for call in calls {
            self.schedule_client_event(after, ClientEvent::Reset(call, true));
        }
        // The stream of answers broke too, so clients poll from now on.
        if has_died && !self.clients.is_polling {
            self.clients.is_polling = true;
            self.schedule_client_event(ANSWER_POLL_INTERVAL, ClientEvent::Reread);
        }
    }

    /// Retries a failed submission with backoff, or gives up. `reached` is true if the call may have reached the
    /// platform.
    pub(crate) fn on_connection_reset(&mut self, call: CallId, reached: bool) {
        let Some((n, purpose)) = self.clients.calls.remove(&call) else {
            return;
        };
        self.control.request_by_call.remove(&call);
        if purpose != CallPurpose::Submit {
            return;
        }
        let Some(open) = self.clients.open.get_mut(&n) else {
            return;
        };
        open.reached_platform |= reached;
        let request = &mut open.request;
        let within_timeout = self.now.since(request.sent) < self.clients.timeout;
        if request.attempts < MAX_ATTEMPTS && within_timeout {
            // The cap keeps the shift from overflowing.
            let doublings = request.attempts.saturating_sub(1).min(20);
            let backoff = BACKOFF_MIN.saturating_mul(1 << doublings).min(BACKOFF_MAX);
            // Wait between 0.5 and 1.5 times the backoff.
            let jitter = self.random_u64() % backoff.as_nanos().max(1) as u64;
            self.schedule_client_event(backoff / 2 + Duration::from_nanos(jitter), ClientEvent::Retry(n));
            return;
        }
        // A request that may have been accepted stays open, and is sent again when the run drains.
        if open.reached_platform {
            request.missing = Some(Missing::Unknown);
        } else {
            request.missing = Some(Missing::Refused);
            self.finish_request(n);
        }
    }
}
