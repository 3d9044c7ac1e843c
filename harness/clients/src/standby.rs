//! A standby thread on another core, which sends the requests that the sending thread is late for.
//!
//! A core can stall: a hypervisor deschedules it, it wakes late from sleep, or an interrupt takes long. Two cores
//! rarely stall at the same moment. So while the sending thread sleeps or spins, the standby sleeps until shortly after
//! the next due time, and sends the request if it is still unsent.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, OnceLock, TryLockError};
use std::thread::{self, Thread};
use std::time::Duration;

use crate::clock::{Clock, thread_cpu};
use crate::realtime;
use crate::sender::Sender;

/// The lag at which the standby thread takes over; a thread that was spinning is late by less than a microsecond.
pub(crate) const TAKEOVER_LAG_NS: u64 = 20_000;
/// The takeover lag if the server runs on this machine. A fast server has responded by then, so the check does not
/// interrupt it.
pub(crate) const SHARED_MACHINE_TAKEOVER_LAG_NS: u64 = 200_000;
/// The least time between two checks that find nothing to do, so that the cost of standing by does not grow with the rate.
/// It keeps the lag below [what invalidates a trial](crate::LAG_FLOOR).
const CHECK_INTERVAL_NS: u64 = 3_500_000;
/// The shorter interval used for [`ALERT_PERIOD_NS`] after the sending thread was late, because stalls come in series.
const ALERT_CHECK_INTERVAL_NS: u64 = 800_000;
const ALERT_PERIOD_NS: u64 = 100_000_000;
/// While the sending thread is busy, the standby thread backs off between checks, up to this interval.
const MAX_BACKOFF_NS: u64 = 1_000_000;
/// No request is to be sent.
const NOTHING_DUE: u64 = u64::MAX;
/// No request will be sent any more.
const RUN_OVER: u64 = u64::MAX - 1;

/// What the standby thread did.
#[derive(Debug, Default)]
pub(crate) struct StandbyReport {
    /// Requests it sent.
    pub(crate) sent: u64,
    /// Its CPU time.
    pub(crate) cpu_ns: u64,
}

/// The due time that the standby thread watches.
#[derive(Debug)]
pub(crate) struct Watch {
    /// Nanoseconds since the start of the run, or [`NOTHING_DUE`] or [`RUN_OVER`].
    due: AtomicU64,
    thread: OnceLock<Thread>,
}

impl Default for Watch {
    fn default() -> Self {
        Self {
            due: AtomicU64::new(NOTHING_DUE),
            thread: OnceLock::new(),
        }
    }
}

/// Stops the standby thread when dropped, also if the sending thread panics.
pub(crate) struct StandbyGuard<'a>(&'a Watch);

impl Drop for StandbyGuard<'_> {
    fn drop(&mut self) {
        self.0.set_due(RUN_OVER);
    }
}

impl Watch {
    /// Registers `thread` as the standby thread until the returned guard is dropped.
    pub(crate) fn register_standby(&self, thread: Thread) -> StandbyGuard<'_> {
        self.thread.get_or_init(|| thread);
        StandbyGuard(self)
    }

    /// Publishes the next due time; call it while holding the lock on the state.
    pub(crate) fn publish_next_due(&self, due: Option<u64>) {
        self.set_due(due.unwrap_or(NOTHING_DUE));
    }

    /// Due times only increase, so a thread that sleeps until one need not be woken for the next. `RUN_OVER` is final.
    fn set_due(&self, new_due: u64) {
        let unless_over = |old_due| (old_due != RUN_OVER).then_some(new_due);
        let Ok(old_due) = self
            .due
            .try_update(Ordering::AcqRel, Ordering::Acquire, unless_over)
        else {
            return;
        };
        let has_work_again = old_due == NOTHING_DUE && new_due != NOTHING_DUE;
        if (has_work_again || new_due == RUN_OVER)
            && let Some(thread) = self.thread.get()
        {
            thread.unpark();
        }
    }
}

/// The standby thread's main loop, pinned to `core`; it sends what is `takeover_lag` nanoseconds late.
pub(crate) fn stand_by(
    core: usize,
    shared: &Mutex<Sender<'_>>,
    watch: &Watch,
    clock: Clock,
    takeover_lag: u64,
) -> StandbyReport {
    // The scheduling class is that of the sending thread, which started this one.
    realtime::tighten_timers();
    realtime::pin_to_core(core);

    let mut sent = 0;
    let mut last_due = NOTHING_DUE;
    let mut backoff = TAKEOVER_LAG_NS;
    let mut earliest_check = 0;
    let mut alert_until = 0;
    loop {
        let due = watch.due.load(Ordering::Acquire);
        if due == RUN_OVER {
            break;
        }
        if due == NOTHING_DUE {
            thread::park();
            continue;
        }
        if due != last_due {
            last_due = due;
            backoff = TAKEOVER_LAG_NS;
        }

        let now = clock.now();
        let check_at = earliest_check.max(due.saturating_add(takeover_lag));
        if now < check_at {
            thread::park_timeout(Duration::from_nanos(check_at - now));
            let woke = clock.now();
            // No request is overdue, so the sending thread is keeping up and the next check can wait.
            if watch.due.load(Ordering::Acquire).saturating_add(takeover_lag) > woke {
                let interval = if woke < alert_until {
                    ALERT_CHECK_INTERVAL_NS
                } else {
                    CHECK_INTERVAL_NS
                };
                earliest_check = woke + interval;
            }
            continue;
        }

        alert_until = now + ALERT_PERIOD_NS;
        // Never block on the lock: if the sending thread holds it, that thread is running.
        match shared.try_lock() {
            Ok(mut sender) if !sender.control.is_stopped() => {
                sent += sender.send_due();
                watch.publish_next_due(sender.next_due());
            }
            Ok(_) | Err(TryLockError::WouldBlock) => backoff = (backoff * 2).min(MAX_BACKOFF_NS),
            Err(TryLockError::Poisoned(_)) => break,
        }

        // It rests at least as long as it worked, so that it cannot starve a server on its core.
        let finished_at = clock.now();
        earliest_check = finished_at + backoff.max(finished_at - now);
    }

    StandbyReport {
        sent,
        cpu_ns: thread_cpu(),
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;
    use std::time::Instant;

    use rustix::net::sockopt::{Timeout, set_socket_timeout};

    use super::*;
    use crate::control::Control;
    use crate::options::Options;
    use crate::prefetch::prefetch;
    use crate::sender::SenderChannels;
    use crate::source::RequestList;

    const REQUESTS: u64 = 40;

    /// Runs `first` as the sending thread of a run whose requests are all due. Returns what the standby thread did, and the total
    /// sent.
    fn relieved(first: impl FnOnce(&Mutex<Sender<'_>>, &TcpListener, &Watch)) -> (StandbyReport, u64) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        // Bounds `accept`, so that a standby thread that sends nothing fails the test.
        set_socket_timeout(&listener, Timeout::Recv, Some(Duration::from_secs(10))).unwrap();
        let options = Options {
            start: Instant::now(),
            ..Options::to(listener.local_addr().unwrap())
        };
        let mut requests = RequestList::new();
        for n in 0..REQUESTS {
            requests.push(n, Duration::ZERO, |bytes| {
                bytes.extend_from_slice(b"GET / HTTP/1.1\r\n\r\n");
            });
        }
        let control = Control::new(0).unwrap();
        let (supply, preparing) = prefetch(&options, &requests, &control);
        thread::scope(|scope| {
            scope.spawn(|| preparing.run());
            let supply = crate::supply::Supply::planned(supply, &options);
            let sender = Sender::new(&options, &control, supply, SenderChannels::default()).unwrap();
            let clock = sender.clock;
            let shared = Mutex::new(sender);
            let watch = Watch::default();
            let relief = thread::scope(|scope| {
                let second = scope.spawn(|| stand_by(0, &shared, &watch, clock, TAKEOVER_LAG_NS));
                let standby_guard = watch.register_standby(second.thread().clone());
                first(&shared, &listener, &watch);
                drop(standby_guard);
                second.join().unwrap()
            });
            let mut sender = shared.into_inner().unwrap();
            let sent = sender.counters.report.lag.len();
            sender.abandon();
            sender.close();
            (relief, sent)
        })
    }

    /// If the sending thread stalls, the standby thread sends everything that is due.
    #[test]
    fn what_the_first_thread_does_not_send_the_second_does() {
        let (relief, sent) = relieved(|_, listener, watch| {
            watch.publish_next_due(Some(0));
            for _ in 0..REQUESTS {
                listener.accept().unwrap();
            }
        });
        assert_eq!((relief.sent, sent), (REQUESTS, REQUESTS));
    }

    /// While the sending thread holds the lock, the standby thread sends nothing, however late it is, and does not poll constantly.
    #[test]
    fn a_first_thread_at_work_is_not_disturbed() {
        let (relief, sent) = relieved(|shared, _, watch| {
            let _at_work = shared.lock().unwrap();
            watch.publish_next_due(Some(0));
            thread::sleep(Duration::from_millis(100));
            watch.set_due(RUN_OVER);
        });
        assert_eq!((relief.sent, sent), (0, 0));
        assert!(relief.cpu_ns < 50_000_000, "{relief:?}");
    }

    /// Nothing is sent unless something is due.
    #[test]
    fn a_watch_without_a_due_time_sends_nothing() {
        let (relief, sent) = relieved(|_, _, _| thread::sleep(Duration::from_millis(3)));
        assert_eq!((relief.sent, sent), (0, 0));
    }

    /// Nothing is sent after a stop.
    #[test]
    fn a_run_that_is_stopped_is_not_relieved() {
        let (relief, sent) = relieved(|shared, _, watch| {
            let sender = shared.lock().unwrap();
            sender.control.stop();
            watch.publish_next_due(Some(0));
            drop(sender);
            thread::sleep(Duration::from_millis(3));
        });
        assert_eq!((relief.sent, sent), (0, 0));
    }

    /// A due time that the standby thread posts after the first has finished does not restart the watch.
    #[test]
    fn what_is_over_stays_over() {
        let watch = Watch::default();
        watch.publish_next_due(Some(1));
        drop(watch.register_standby(thread::current()));
        watch.publish_next_due(None);
        watch.publish_next_due(Some(2));
        assert_eq!(watch.due.into_inner(), RUN_OVER);
    }
}
