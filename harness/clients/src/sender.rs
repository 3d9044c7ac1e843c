//! The state machine of a sending thread, which [`crate::dispatch`] drives: when to send, when to read, and how each attempt ends.
//!
//! Its [`Supply`] says what is due. Reading stops while a send is near, so a response cannot delay a request.

mod admission;
mod expiry;
mod outcome;
mod redirects;
mod slots;
mod sockets;
mod websockets;

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use crate::arrival::Arrivals;
use crate::cancel::Cancellations;
use crate::clock::Clock;
use crate::codec::Decoded;
use crate::connection::PLAIN_TEXT_BYTES;
use crate::control::{CONTROL_TOKEN, Control};
use crate::crowding::Crowding;
use crate::delivery::Delivery;
use crate::inbox::Inbox;
use crate::options::{Loop, Options};
use crate::pool::Pool;
use crate::realtime;
use crate::report::Counters;
use crate::retry::Retries;
use crate::spin::Window;
use crate::stalls::Stalls;
use crate::supply::Supply;
use crate::tls::handshake::{HANDSHAKE_DONE, Handshakes};
use crate::urgency::Urgency;

/// The most consecutive sends before responses are read, when the thread is behind.
const MAX_BURST: u64 = 16;
/// About how long a read takes. None begins if the next send is nearer than this.
const READ_COST_NS: u64 = 12_000;
/// The thread spins only if the gap between two requests is at least this many spin windows.
const MIN_GAP_TO_SPIN_RATIO: u64 = 10;
/// Idle connections kept in reserve if [`Options::connections_min`] asks for any, opened when there is time.
const SPARE_CONNECTIONS: usize = 4;
/// A spare connection is opened only if the next send is further away than this.
const SPARE_MIN_GAP_NS: u64 = 300_000;
/// No spare connection is opened for this long after a connection failed.
const SPARE_HOLDOFF_NS: u64 = 50_000_000;
/// How often attempts are checked for having taken too long.
const SWEEP_INTERVAL_NS: u64 = 20_000_000;
/// The same while nothing can time out. It is shorter than a [stall](Stalls).
const IDLE_SWEEP_INTERVAL_NS: u64 = 200_000_000;
/// How much longer than asked a coarse sleep may take.
const COARSE_SLEEP_SLACK_NS: u64 = 2_000_000;
/// The longest sleep during which responses stay unread.
const MAX_READ_DEFERRAL_NS: u64 = 1_000_000;
/// This many requests can wait for a retry before the sending thread has to allocate.
const RETRY_QUEUE_CAPACITY: usize = 1 << 16;

/// How a sending thread waits until it is needed again. Waiting does not need the lock on the state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IdleWait {
    /// No waiting: there is more to do.
    No,
    /// Polling for events.
    Poll,
    /// Spinning until the time given.
    Spin(u64),
    /// Waiting for events until the time given.
    Sleep(u64),
    /// Like `Sleep`, but with a coarser timer: no request is due around that time, so waking late does no harm.
    CoarseSleep(u64),
    /// Sleeping until the time given, whatever arrives. That saves a wake-up for each response.
    SleepThrough(u64),
}

/// The sending thread's channels to its auxiliary threads.
#[derive(Debug, Default)]
pub(crate) struct SenderChannels {
    /// Passes responses on for checking.
    pub(crate) delivery: Option<Delivery>,
    /// For https.
    pub(crate) handshakes: Option<Handshakes>,
    /// For a protocol that cancels requests on another connection.
    pub(crate) cancellations: Option<Cancellations>,
}

/// The state of a sending thread.
pub(crate) struct Sender<'a> {
    pub(crate) options: &'a Options,
    pub(crate) control: &'a Control,
    pub(crate) clock: Clock,
    supply: Supply<'a>,
    /// See [`Script::has_websockets`](crate::Script::has_websockets).
    has_websockets: bool,
    /// Requests that are started and not resolved.
    pub(crate) in_flight: u32,
    retries: Retries,
    /// What is sent in place of each redirected request, by id.
    redirects: BTreeMap<u32, redirects::Redirected>,
    /// The requests that a Redis Cluster has sent to another node, by id.
    cluster_redirects: BTreeMap<u32, slots::Moved>,
    pub(crate) pool: Pool,
    /// Passes responses on for checking.
    delivery: Option<Delivery>,
    cancellations: Option<Cancellations>,
    pub(crate) counters: Counters,
    /// The bytes of the last read from a socket.
    read_buffer: Box<[u8]>,
    /// The decrypted content of `read_buffer`, for TLS connections.
    plain_text: Box<[u8]>,
    /// A reused buffer for what a codec decodes from one read.
    decoded: Decoded,
    /// The connection whose output is held back, so that the requests of one burst share a system call.
    unflushed_slot: Option<u32>,
    /// When a connection last failed to open; 0 if none has.
    last_connect_failure: u64,
    /// Whether the warm-up is over and the run has begun.
    pub(crate) started: bool,
    /// Since when due requests have been waiting for connections without a break.
    blocked_since: Option<u64>,
    /// Until when the rate limit last held back the users of a closed loop.
    users_held_until: u64,
    /// The same for retries and redirects.
    follow_ups_held_until: u64,
    last_start: u64,
    /// No scheduled request is sent before this time, so that the next ones go in one batch.
    sends_held_until: u64,
    /// Watches the CPU use of Tally if the server runs on the same machine.
    crowding: Option<Crowding>,
    /// Whether the thread has given up its real-time priority for now.
    demoted: bool,
    spin_window: Window,
    /// Turns the kernel's timestamps into the times at which responses arrived.
    arrivals: Arrivals,
    /// Decides whether reads may be deferred, and whether spinning is worth its cost.
    urgency: Urgency,
    stalls: Stalls,
    /// When to check next for attempts that have timed out.
    next_sweep: u64,
    /// A reused buffer for the tickets that [`Control::on_result`] reports.
    results: Vec<u128>,
}

impl<'a> Sender<'a> {
    pub(crate) fn new(
        options: &'a Options,
        control: &'a Control,
        supply: Supply<'a>,
        channels: SenderChannels,
    ) -> io::Result<Self> {
        let pool = Pool::new(
            options,
            options.limits.register_pool(control),
            channels.handshakes,
        )?;
        control.register(&pool.epoll)?;
        Ok(Self {
            options,
            control,
            clock: Clock::starting_at(options.start),
            in_flight: 0,
            retries: Retries::new(RETRY_QUEUE_CAPACITY, options.seed),
            redirects: BTreeMap::new(),
            cluster_redirects: BTreeMap::new(),
            has_websockets: matches!(&supply, Supply::Scripted(scripted) if scripted.script.has_websockets()),
            supply,
            pool,
            delivery: channels.delivery,
            cancellations: channels.cancellations,
            counters: Counters::default(),
            read_buffer: vec![0; 64 * 1024].into_boxed_slice(),
            plain_text: vec![0; if options.has_tls() { PLAIN_TEXT_BYTES } else { 0 }].into_boxed_slice(),
            decoded: Decoded::default(),
            unflushed_slot: None,
            last_connect_failure: 0,
            started: false,
            blocked_since: None,
            users_held_until: 0,
            follow_ups_held_until: 0,
            last_start: 0,
            sends_held_until: 0,
            crowding: options.shares_machine.then(Crowding::new),
            demoted: false,
            spin_window: Window::new(options.spin),
            arrivals: Arrivals::default(),
            urgency: Urgency::new(),
            stalls: Stalls::starting_at(Clock::starting_at(options.start).now()),
            next_sweep: SWEEP_INTERVAL_NS,
            results: Vec::with_capacity(64),
        })
    }

    pub(crate) fn open_initial_connections(&mut self) {
        for _ in 0..self.options.connections_min.min(self.options.connections_max) {
            if !self.pool.open_ahead(0) {
                break;
            }
        }
    }

    /// Whether a connection opened before the start is not ready yet.
    pub(crate) fn is_warming(&self) -> bool {
        self.pool.connecting > 0 || self.pool.slots.iter().any(|slot| !slot.in_flight.is_empty())
    }

    /// Whether every request is resolved and none is to come.
    pub(crate) fn is_over(&self) -> bool {
        self.supply.is_over()
    }

    /// Whether no new request may be started. A script decides for itself when it ends.
    pub(crate) fn is_finishing(&self) -> bool {
        self.control.is_finishing() && !self.supply.is_scripted()
    }

    /// When the next request is to be sent, if one is known and a connection is available for it.
    pub(crate) fn next_due(&mut self) -> Option<u64> {
        let can_send = self.can_send();
        let (due, _) = self.next_request()?;
        if !can_send {
            return None;
        }
        Some(due.max(self.sends_held_until))
    }

    fn can_send(&self) -> bool {
        // A request for an open WebSocket needs no connection of the pool.
        self.can_deliver() && (self.has_connection() || self.has_websockets)
    }

    fn has_connection(&self) -> bool {
        self.pool.spare_capacity() > 0 || self.pool.may_grow()
    }

    /// Whether there is room to buffer more responses.
    fn can_deliver(&self) -> bool {
        self.delivery.as_ref().is_none_or(Delivery::has_room)
    }

    /// Sends what is due, reads if there is time for it, and returns how to wait before the next call.
    pub(crate) fn send_and_read(&mut self, inbox: &mut Inbox) -> IdleWait {
        self.free_connections(inbox);
        self.admit();
        self.read_until_next_send(inbox)
    }

    /// Before a request opens a connection, reads the responses that have arrived. A thread that is behind would otherwise open
    /// ever more connections, which puts it further behind and floods the server.
    fn free_connections(&mut self, inbox: &mut Inbox) {
        if self.pool.spare_capacity() == 0 && self.next_due().is_some_and(|due| due <= self.clock.now()) {
            if inbox.is_empty() {
                inbox.poll(0);
            }
            self.handle_events(inbox, None);
        }
    }

    /// Reads until a send is near or nothing is left to be read.
    fn read_until_next_send(&mut self, inbox: &mut Inbox) -> IdleWait {
        let due = self.next_due();
        let now = self.clock.now();
        let upcoming = due.filter(|due| now <= *due);
        if let Some(due) = upcoming
            && due <= now + READ_COST_NS
        {
            return IdleWait::Spin(due);
        }
        if !inbox.is_empty() {
            self.handle_events(inbox, due);
            return IdleWait::No;
        }

        // Spinning is worth its CPU time only if the service is fast and the spin is a small part of the gap between
        // sends.
        let gap = due.map_or(0, |due| due.saturating_sub(self.last_start));
        let window = self.spin_window.nanos();
        let spin = if self.urgency.is_service_fast() && window * MIN_GAP_TO_SPIN_RATIO <= gap {
            window
        } else {
            0
        };
        if upcoming.is_some_and(|due| due <= now.saturating_add(spin)) {
            return IdleWait::Poll;
        }
        if due.is_some() && upcoming.is_none() {
            // Behind schedule.
            inbox.poll(0);
            self.handle_events(inbox, due);
            return IdleWait::No;
        }

        // No send is near: use the time for housekeeping, then choose the cheapest way to wait.
        let has_due_request = false;
        self.pool.yield_connections(has_due_request);
        self.open_spare_connection(due, now);
        let next_handover = self.delivery.as_mut().and_then(|delivery| delivery.on_idle(now));
        let spin_start = due.map(|due| due - spin);
        let next_follow_up = if self.can_deliver() && self.has_connection() {
            self.next_follow_up()
        } else {
            None
        };
        // A user that stops waiting for a result goes on to its next request, so an expiry counts as a send.
        let sends = [spin_start, next_follow_up, self.supply.earliest_expiry()];
        let next_send = sends.into_iter().flatten().min().unwrap_or(u64::MAX);
        let next_sweep = if self.in_flight == 0 && self.pool.connecting == 0 {
            // A sweep that is put off still comes well before the next send, which it would delay.
            let before_send = next_send.saturating_sub(SWEEP_INTERVAL_NS / 2);
            self.next_sweep.max(before_send.min(now + IDLE_SWEEP_INTERVAL_NS))
        } else {
            self.next_sweep
        };
        let next_housekeeping = next_handover.map_or(next_sweep, |at| at.min(next_sweep));
        let is_short_sleep = now < next_send && next_send <= now + MAX_READ_DEFERRAL_NS;
        if is_short_sleep && self.may_defer_reads() {
            return IdleWait::SleepThrough(next_send);
        }
        if let Some(gathering) = self.gathering_ns().filter(|_| inbox.had_events())
            && now + gathering < next_send
        {
            return IdleWait::SleepThrough(now + gathering);
        }
        if now < next_housekeeping && next_housekeeping + COARSE_SLEEP_SLACK_NS < next_send {
            return IdleWait::CoarseSleep(next_housekeeping);
        }
        if now < next_housekeeping.min(next_send) {
            return IdleWait::Sleep(next_housekeeping.min(next_send));
        }

        inbox.poll(0);
        self.handle_events(inbox, due);
        IdleWait::No
    }

    /// Whether responses may stay unread during a short sleep. They may not if a virtual user, a connection attempt or
    /// a partly transferred request could be waiting for a socket event.
    fn may_defer_reads(&self) -> bool {
        self.urgency.may_defer_reads()
            && self.options.mode == Loop::Open
            && !self.supply.is_scripted()
            && self.pool.connecting == 0
            && self.can_send()
    }

    /// For how long responses may gather. In an open loop they wait for the next send instead.
    fn gathering_ns(&self) -> Option<u64> {
        let may_gather = self.options.mode != Loop::Open && self.pool.connecting == 0;
        self.urgency.gathering_ns(self.in_flight).filter(|_| may_gather)
    }

    /// Reads what arrived during [`IdleWait::SleepThrough`]. Call it before sending, or connections with an unread
    /// response would still look busy.
    pub(crate) fn read_deferred(&mut self, inbox: &mut Inbox) {
        inbox.poll(0);
        // A due time in the past limits the number of reads, so that a flood of responses cannot delay the send much.
        self.handle_events(inbox, Some(0));
    }

    /// Called after a sleep that began at `slept_at`.
    pub(crate) fn on_wake(&mut self, inbox: &Inbox, slept_at: u64, sleep: IdleWait) {
        let now = self.clock.now();
        let overshoot = match sleep {
            IdleWait::Sleep(wake) | IdleWait::SleepThrough(wake) if inbox.is_empty() => now.checked_sub(wake),
            _ => None,
        };
        self.spin_window.on_wake(now - slept_at, overshoot);
    }

    /// Reads what has arrived if there is time.
    pub(crate) fn read_arrived(&mut self, inbox: &mut Inbox) {
        let due = self.next_due();
        self.handle_events(inbox, due);
    }

    /// Opens a connection ahead of need when there is time and the server was not refusing just now.
    fn open_spare_connection(&mut self, due: Option<u64>, now: u64) {
        let has_time = due.is_none_or(|due| due > now + SPARE_MIN_GAP_NS);
        let is_accepting =
            self.last_connect_failure == 0 || now > self.last_connect_failure + SPARE_HOLDOFF_NS;
        let wanted = SPARE_CONNECTIONS.min(self.options.connections_min);
        let may_open = has_time && is_accepting && self.pool.may_grow();
        if !may_open || self.supply.is_exhausted() {
            return;
        }
        let enough = self.pool.spare_capacity() >= wanted || self.pool.connecting >= wanted;
        if !enough && !self.pool.open_ahead(now) {
            self.last_connect_failure = now;
        }
    }

    /// Handles events until none is left or a send is near; what is left is handled in the next turn.
    pub(crate) fn handle_events(&mut self, inbox: &mut Inbox, due: Option<u64>) {
        self.arrivals.polls = inbox.polls;
        let (mut handled, mut now) = (0, 0);
        while !inbox.is_empty() {
            if let Some(due) = due {
                if now < due {
                    now = self.clock.now();
                }
                let has_time = now + READ_COST_NS <= due;
                // Behind schedule, some responses are read all the same: they free the connections that sends need.
                let must_free_connections = now >= due && handled < MAX_BURST / 2;
                if !has_time && !must_free_connections {
                    return;
                }
            }
            let Some(event) = inbox.next() else { return };
            handled += 1;
            match event.data.u64() {
                CONTROL_TOKEN => self.take_ticket_results(),
                HANDSHAKE_DONE => self.take_finished_handshakes(),
                token => self.on_event(token, event.flags),
            }
        }
    }

    fn take_ticket_results(&mut self) {
        let mut results = std::mem::take(&mut self.results);
        self.control.take_results(&mut results);
        let now = self.clock.now();
        for ticket in results.drain(..) {
            if let Supply::Planned(planned) = &mut self.supply {
                planned.schedule.on_result(&mut planned.requests, ticket, now);
            }
        }
        self.results = results;
    }

    /// Enforces attempt timeouts and the limit on real-time CPU. Returns the nanoseconds that the thread must sleep for the
    /// latter, if any.
    pub(crate) fn enforce_limits(&mut self) -> Option<u64> {
        let now = self.clock.now();
        self.stalls.note_activity(now);
        if now >= self.next_sweep {
            self.next_sweep = now + SWEEP_INTERVAL_NS;
            self.expire_attempts(now);
            self.share_cpu(now);
            self.arrivals.run_delay = realtime::run_delay();
        }
        if let Some(expiry) = self.supply.earliest_expiry()
            && expiry <= now
            && let Supply::Planned(planned) = &mut self.supply
        {
            self.counters.report.unanswered += planned.schedule.expire(&mut planned.requests, now);
        }
        let nap = self.spin_window.end_slice(now)?;
        // The kernel throttles only real-time threads, so no other needs the nap.
        if !self.counters.report.realtime || self.demoted {
            return None;
        }
        self.counters.report.naps += Duration::from_nanos(nap);
        Some(nap)
    }

    /// Gives up real-time priority while the thread is busy enough to starve a server on the same machine.
    fn share_cpu(&mut self, now: u64) {
        let Some(crowding) = &mut self.crowding else {
            return;
        };
        crowding.measure(now);
        let demoted = crowding.is_demoted(now);
        self.counters.report.crowded = Duration::from_nanos(crowding.crowded_ns());
        if self.counters.report.realtime && demoted != self.demoted {
            self.demoted = demoted;
            if demoted {
                realtime::leave_fifo();
            } else {
                realtime::request_fifo();
            }
        }
    }

    /// Hands over what is left, and returns the counts. This may block, so call it only after sending has ended.
    pub(crate) fn close(mut self) -> Counters {
        self.counters.report.elapsed = Duration::from_nanos(self.clock.now());
        self.park_websockets();
        if let Supply::Planned(planned) = self.supply {
            self.counters.report.stalled = planned.requests.stalled;
            planned.requests.close();
        }
        if let Some(delivery) = self.delivery {
            delivery.close();
        }
        self.counters
    }
}
