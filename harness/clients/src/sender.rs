//! What is sent when, and what is read in between: the state that [`crate::dispatch`] drives.
//!
//! It never looks at an answer to decide when to send. Reading stops while a send is near, so an answer cannot delay a request.

use std::io;

use crate::agenda::Agenda;
use crate::clock::Clock;
use crate::control::Control;
use crate::crowding::Crowding;
use crate::delivery::Delivery;
use crate::handshake::{Handshakes, SHAKEN};
use crate::http2::request::translate;
use crate::inbox::Inbox;
use crate::pool::{Phase, Pool};
use crate::redirect::Redirects;
use crate::retry::Retries;
use crate::secure::PLAIN;
use crate::supply::ClaimedRequests;
use crate::tally::Tally;
use crate::window::Window;
use crate::{Options, Protocol, Source, realtime};

/// The most consecutive sends before answers are read, when the thread is behind.
pub(crate) const BURST: u64 = 16;
/// A read begins only if the next send is further away than one takes.
pub(crate) const READ_COST: u64 = 12_000;
/// The thread spins only if the gap between two requests is this many times as long.
const SPIN_SHARE: u64 = 10;
/// Idle connections kept in reserve if [`Options::connections_min`] asks for any, opened when there is time.
const SPARE: usize = 4;
const SPARE_GAP: u64 = 300_000;
const SPARE_HOLDOFF: u64 = 50_000_000;
/// How often attempts are checked for having taken too long.
const SWEEP: u64 = 20_000_000;

/// How a sending thread waits until it is needed again. Waiting does not need the lock on the state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IdleWait {
    /// No waiting: there is more to do.
    No,
    /// Polling for events.
    Look,
    /// Spinning until the time given.
    Spin(u64),
    /// Waiting for events until the time given.
    Sleep(u64),
}

/// The sending thread's channels to its auxiliary threads.
#[derive(Debug, Default)]
pub(crate) struct SenderChannels {
    /// Passes answers on for checking.
    pub(crate) delivery: Option<Delivery>,
    /// For https.
    pub(crate) handshakes: Option<Handshakes>,
}

/// The state of a sending thread.
pub(crate) struct Sender<'a> {
    pub(crate) options: &'a Options,
    pub(crate) control: &'a Control,
    pub(crate) source: &'a dyn Source,
    pub(crate) clock: Clock,
    pub(crate) supply: ClaimedRequests,
    pub(crate) unresolved: u32,
    /// Requests that are started and not resolved.
    pub(crate) in_flight: u32,
    pub(crate) agenda: Agenda,
    pub(crate) retries: Retries,
    pub(crate) redirects: Redirects,
    pub(crate) pool: Pool,
    /// Passes answers on for checking.
    pub(crate) delivery: Option<Delivery>,
    pub(crate) tally: Tally,
    pub(crate) scratch: Box<[u8]>,
    /// The decrypted content of `scratch`, for TLS connections.
    pub(crate) plain: Box<[u8]>,
    /// [`Options::warm_up`] as it is sent.
    pub(crate) warm_up: Vec<u8>,
    pub(crate) last_refused: u64,
    pub(crate) started: bool,
    /// Since when due requests have been waiting for connections without a break.
    pub(crate) blocked_since: Option<u64>,
    /// Until when the rate limit last held back the users of a closed loop.
    pub(crate) users_held_until: u64,
    /// The same for retries and redirects.
    pub(crate) follow_ups_held_until: u64,
    /// When the last request was started.
    pub(crate) last_start: u64,
    /// No scheduled request is sent before this time, so that the next ones go in one batch.
    pub(crate) next_batch: u64,
    pub(crate) crowding: Option<Crowding>,
    /// Whether the thread has given up its real-time priority for now.
    demoted: bool,
    window: Window,
    next_sweep: u64,
    answered: Vec<u128>,
}

impl<'a> Sender<'a> {
    pub(crate) fn new(
        options: &'a Options,
        control: &'a Control,
        source: &'a dyn Source,
        mut supply: ClaimedRequests,
        beside: SenderChannels,
    ) -> io::Result<Self> {
        let pool = Pool::new(
            &options.endpoint,
            options.connections_max.max(1),
            options.limits.quota(control),
            beside.handshakes,
        )?;
        control.register(&pool.epoll)?;
        Ok(Self {
            options,
            control,
            source,
            clock: Clock::starting_at(options.start),
            unresolved: supply.len(),
            in_flight: 0,
            agenda: {
                // Waits until the first requests are prepared, so that they are ready before the start.
                if supply.len() > 0 {
                    supply.ensure(0);
                }
                Agenda::new(&mut supply, options.mode)
            },
            retries: Retries::new(supply.len() as usize, options.seed),
            redirects: Redirects::default(),
            supply,
            pool,
            delivery: beside.delivery,
            tally: Tally::new(),
            scratch: vec![0; 64 * 1024].into_boxed_slice(),
            plain: match options.endpoint.security {
                Some(_) => vec![0; PLAIN].into_boxed_slice(),
                None => Box::default(),
            },
            warm_up: match (&options.warm_up, options.endpoint.protocol) {
                (None, _) => Vec::new(),
                (Some(request), Protocol::Http1) => request.clone(),
                (Some(request), Protocol::Http2) => {
                    let mut frames = Vec::new();
                    translate(request, options.endpoint.security.is_some(), &mut frames);
                    frames
                }
            },
            last_refused: 0,
            started: false,
            blocked_since: None,
            users_held_until: 0,
            follow_ups_held_until: 0,
            last_start: 0,
            next_batch: 0,
            crowding: options.shares_machine.then(Crowding::new),
            demoted: false,
            window: Window::new(options.spin),
            next_sweep: SWEEP,
            answered: Vec::with_capacity(64),
        })
    }

    /// Opens the first connections.
    pub(crate) fn open_first(&mut self) {
        for _ in 0..self.options.connections_min.min(self.options.connections_max) {
            if !self.pool.open_ahead(0) {
                break;
            }
        }
    }

    /// Whether a connection opened before the start is not ready yet.
    pub(crate) fn is_warming(&self) -> bool {
        let is_warming = |phase| matches!(phase, Phase::Connecting | Phase::Writing | Phase::Awaiting);
        self.pool.slots.iter().any(|slot| is_warming(slot.phase))
    }

    /// Whether every request is resolved and none is to come.
    pub(crate) fn is_over(&self) -> bool {
        self.agenda.finished() && self.unresolved == 0
    }

    /// When the next request is to be sent, if one is known and a connection is to be had for it.
    pub(crate) fn next_due(&mut self) -> Option<u64> {
        let can_send = self.can_send();
        let next = self.next_request().filter(|_| can_send);
        next.map(|(due, _)| due.max(self.next_batch))
    }

    fn can_send(&self) -> bool {
        self.has_room() && (self.pool.idle_count() > 0 || self.pool.may_grow())
    }

    /// Whether there is room to buffer more answers.
    pub(crate) fn has_room(&self) -> bool {
        self.delivery.as_ref().is_none_or(Delivery::has_room)
    }

    /// One turn: sends what is due, reads if there is time for it, and says what to do until the next one.
    pub(crate) fn turn(&mut self, inbox: &mut Inbox) -> IdleWait {
        self.free_connections(inbox);
        self.admit();
        self.read_between(inbox)
    }

    /// Before a request opens a connection, reads the responses that have arrived. A thread that is behind would otherwise open
    /// ever more connections, which puts it further behind and floods the server.
    fn free_connections(&mut self, inbox: &mut Inbox) {
        let now = self.clock.now();
        if self.pool.idle_count() == 0 && self.next_due().is_some_and(|due| due <= now) {
            if inbox.is_empty() {
                inbox.poll(0);
            }
            self.handle_events(inbox, None);
        }
    }

    /// Reads until a send is near or nothing is left to be read.
    fn read_between(&mut self, inbox: &mut Inbox) -> IdleWait {
        let due = self.next_due();
        let now = self.clock.now();
        let to_come = due.filter(|due| now <= *due);
        if let Some(due) = to_come
            && due <= now + READ_COST
        {
            return IdleWait::Spin(due);
        }
        if !inbox.is_empty() {
            self.handle_events(inbox, due);
            return IdleWait::No;
        }
        let gap = due.map_or(0, |due| due.saturating_sub(self.last_start));
        let spin = Some(self.window.nanos()).filter(|spin| spin * SPIN_SHARE <= gap);
        let spin = spin.unwrap_or(0);
        if to_come.is_some_and(|due| due <= now.saturating_add(spin)) {
            return IdleWait::Look;
        }
        if due.is_some() && to_come.is_none() {
            // Behind schedule.
            inbox.poll(0);
            self.handle_events(inbox, due);
            return IdleWait::No;
        }
        self.pool.yield_idle(false);
        self.add_spare(due, now);
        let parcel = self.delivery.as_mut().and_then(|delivery| delivery.rest(now));
        let wake = [
            due.map(|due| due - spin),
            self.next_follow_up().filter(|_| self.can_send()),
            self.agenda.earliest_expiry(),
            parcel,
            Some(self.next_sweep),
        ];
        let wake = wake.into_iter().flatten().min().unwrap_or(self.next_sweep);
        if wake > now {
            return IdleWait::Sleep(wake);
        }
        inbox.poll(0);
        self.handle_events(inbox, due);
        IdleWait::No
    }

    /// Called after a sleep that began at `slept_at` and was to end at `wake`.
    pub(crate) fn woke(&mut self, inbox: &Inbox, slept_at: u64, wake: u64) {
        let now = self.clock.now();
        let by_timer = inbox.is_empty() && now >= wake;
        self.window.woke(now - slept_at, by_timer.then(|| now - wake));
    }

    /// Reads what has arrived if there is time.
    pub(crate) fn read_arrived(&mut self, inbox: &mut Inbox) {
        let due = self.next_due();
        self.handle_events(inbox, due);
    }

    /// Opens a connection ahead of need when there is time and the server was not refusing just now.
    fn add_spare(&mut self, due: Option<u64>, now: u64) {
        let has_time = due.is_none_or(|due| due > now + SPARE_GAP);
        let calm = self.last_refused == 0 || now > self.last_refused + SPARE_HOLDOFF;
        let wanted = SPARE.min(self.options.connections_min);
        if !(has_time && calm && self.pool.may_grow()) || self.agenda.finished() {
            return;
        }
        let enough = self.pool.idle_count() >= wanted || self.pool.connecting >= wanted;
        if !enough && !self.pool.open_ahead(now) {
            self.last_refused = now;
        }
    }

    /// Handles events until none is left or a send is near; what is left is handled in the next turn.
    pub(crate) fn handle_events(&mut self, inbox: &mut Inbox, due: Option<u64>) {
        let mut handled = 0;
        while !inbox.is_empty() {
            if let Some(due) = due {
                // Behind schedule, some answers are read all the same: they free the connections that sends need.
                let now = self.clock.now();
                if now + READ_COST > due && (now < due || handled >= BURST / 2) {
                    return;
                }
            }
            let Some(event) = inbox.next() else { return };
            handled += 1;
            match event.data.u64() {
                crate::control::CONTROL => self.take_answers(),
                SHAKEN => self.take_shaken(),
                token => self.on_event(token, event.flags),
            }
        }
    }

    fn take_answers(&mut self) {
        let mut answered = std::mem::take(&mut self.answered);
        self.control.take(&mut answered);
        let now = self.clock.now();
        for id in answered.drain(..) {
            self.agenda.answered(&mut self.supply, id, now);
        }
        self.answered = answered;
    }

    /// Enforces attempt timeouts and the limit on real-time CPU. Returns the nanoseconds that the thread must sleep for the
    /// latter, if any.
    pub(crate) fn keep_limits(&mut self) -> Option<u64> {
        let now = self.clock.now();
        if now >= self.next_sweep {
            self.next_sweep = now + SWEEP;
            self.sweep(now);
            self.share_cpu(now);
        }
        if let Some(expiry) = self.agenda.earliest_expiry()
            && expiry <= now
        {
            self.tally.unanswered += self.agenda.expire(&mut self.supply, now);
        }
        let nap = self
            .window
            .settle(now)
            .filter(|_| self.tally.realtime && !self.demoted)?;
        self.tally.naps_ns += nap;
        Some(nap)
    }

    /// Gives up real-time priority while the thread is busy enough to starve a server on the same machine.
    fn share_cpu(&mut self, now: u64) {
        let Some(crowding) = &mut self.crowding else {
            return;
        };
        crowding.measure(now);
        let demoted = crowding.is_demoted(now);
        self.tally.crowded_ns = crowding.crowded_ns();
        if self.tally.realtime && demoted != self.demoted {
            self.demoted = demoted;
            if demoted {
                realtime::leave_fifo();
            } else {
                realtime::request_fifo();
            }
        }
    }
}
