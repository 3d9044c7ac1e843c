//! Finds out when received bytes arrived, from the kernel's receive timestamp. A latency then excludes the time that
//! the response waited in the socket for the sending thread to read it.
//!
//! A timestamp can be too early for two reasons, and either would make the service look faster than it is. It belongs
//! to the last TCP segment, which may have been unreadable until an earlier segment was retransmitted. And it is
//! wall-clock time, which can jump. [`Arrivals`] bounds both errors.

use std::io::IoSliceMut;
use std::net::TcpStream;
use std::os::fd::{AsRawFd as _, OwnedFd};

use nix::sys::socket::{ControlMessageOwned, MsgFlags, recvmsg, setsockopt, sockopt};
use nix::sys::time::TimeValLike as _;
use rustix::io::Errno;

/// A thread that gets a CPU at once wakes within this many nanoseconds.
const WAKE_UP_NS: u64 = 200_000;

/// Room for one control message with a `timespec`, aligned as its header must be.
#[repr(align(8))]
struct ControlBuffer([u8; 32]);

/// Asks the kernel to timestamp what `socket` receives.
pub(crate) fn request_timestamps(socket: &OwnedFd) {
    // Without them, a response is timed when it is read.
    let _ = setsockopt(socket, sockopt::ReceiveTimestampns, &true);
}

/// Reads into `buffer`. Returns the number of bytes and, if the kernel gave one, their timestamp in nanoseconds of the wall clock.
pub(crate) fn read_timestamped(stream: &TcpStream, buffer: &mut [u8]) -> Result<(usize, Option<i64>), Errno> {
    let mut control = ControlBuffer([0; _]);
    let mut buffers = [IoSliceMut::new(buffer)];
    let message = recvmsg::<()>(
        stream.as_raw_fd(),
        &mut buffers,
        Some(&mut control.0),
        MsgFlags::empty(),
    )
    .map_err(|error| Errno::from_raw_os_error(error as i32))?;
    let timestamp = match message.cmsgs().ok().and_then(|mut all| all.next()) {
        Some(ControlMessageOwned::ScmTimestampns(time)) => Some(time.num_nanoseconds()),
        _ => None,
    };
    Ok((message.bytes, timestamp))
}

/// A reading of the run's clock, with the wall-clock time of that clock's zero.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Moment {
    /// Nanoseconds since the start of the run.
    pub(crate) at: u64,
    /// The start of the run, in nanoseconds since the Unix epoch.
    pub(crate) wall_origin: i64,
}

/// The last two polls of a thread's sockets. The bytes that the latest poll reported became readable between the two.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Polls {
    previous: Moment,
    latest: Moment,
    /// How many nanoseconds the latest poll blocked.
    blocked_ns: u64,
}

impl Polls {
    /// Records a poll that returned at `now`, after blocking for `blocked_ns`.
    pub(crate) const fn push(&mut self, now: Moment, blocked_ns: u64) {
        *self = Self {
            previous: self.latest,
            latest: now,
            blocked_ns,
        };
    }
}

/// Turns timestamps into times of the run's clock.
#[derive(Debug, Default)]
pub(crate) struct Arrivals {
    pub(crate) polls: Polls,
    /// A recent total of the time that the thread has waited for a CPU.
    pub(crate) run_delay: u64,
}

impl Arrivals {
    /// When the bytes with this kernel `timestamp`, read at `now`, became readable. `run_delay` returns how long the
    /// thread has waited for a CPU in total; it costs a system call, so it is called only if needed.
    pub(crate) fn readable_at(&self, timestamp: i64, now: Moment, run_delay: impl FnOnce() -> u64) -> u64 {
        let Polls {
            previous,
            latest,
            blocked_ns,
        } = self.polls;
        // If the wall clock was set meanwhile, this is the later of the two possible times.
        let stamped = (timestamp - previous.wall_origin.min(now.wall_origin)).max(0) as u64;

        let mut earliest = previous.at;
        let has_slept = blocked_ns > WAKE_UP_NS;
        let is_stamped_before_wake_up = stamped + WAKE_UP_NS < latest.at;
        if has_slept && is_stamped_before_wake_up {
            // Readable bytes wake the poll at once, so they cannot have been readable while it slept. The sleep is the time
            // that the poll blocked, minus the time that the thread waited for a CPU.
            let cpu_wait_ns = run_delay().saturating_sub(self.run_delay);
            earliest += blocked_ns.saturating_sub(cpu_wait_ns);
        }
        stamped.max(earliest).min(now.at)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const ORIGIN: i64 = 1 << 60;
    const START: u64 = 1_000_000_000;

    /// The arrival of bytes that were `stamped` then, for a thread that polls at [`START`], sleeps until the bytes are
    /// readable and waits for a CPU. The wall clock is set by `step` meanwhile.
    fn arrival(stamped: i64, slept: u64, run_delay: u64, step: i64) -> u64 {
        let mut arrivals = Arrivals {
            run_delay: 7_000_000,
            ..Arrivals::default()
        };
        let now = Moment {
            at: START + slept + run_delay,
            wall_origin: ORIGIN + step,
        };
        arrivals.polls.push(
            Moment {
                at: START,
                wall_origin: ORIGIN,
            },
            0,
        );
        arrivals.polls.push(now, slept + run_delay);
        arrivals.readable_at(ORIGIN + stamped, now, || 7_000_000 + run_delay)
    }

    fn durations() -> impl Strategy<Value = u64> {
        (0..START, 0..20_u32).prop_map(|(nanos, shift)| nanos >> shift)
    }

    proptest! {
        #[test]
        fn waiting_for_a_cpu_is_no_latency(slept in durations(), run_delay in durations()) {
            prop_assert_eq!(arrival((START + slept) as i64, slept, run_delay, 0), START + slept);
        }

        #[test]
        fn waiting_for_a_retransmission_is_latency(slept in durations(), run_delay in durations(), early in durations()) {
            let readable = START + slept;
            let found = arrival((readable - early) as i64, slept, run_delay, 0);
            prop_assert!((readable - WAKE_UP_NS..=readable).contains(&found));
        }

        #[test]
        fn setting_the_wall_clock_shortens_no_latency(
            slept in durations(), run_delay in durations(), step in durations(), is_back: bool, is_stamped_after: bool,
        ) {
            let readable = START + slept;
            let step = if is_back { -(step as i64) } else { step as i64 };
            let stamped = readable as i64 + if is_stamped_after { step } else { 0 };
            prop_assert!((readable..=readable + run_delay).contains(&arrival(stamped, slept, run_delay, step)));
        }
    }
}
