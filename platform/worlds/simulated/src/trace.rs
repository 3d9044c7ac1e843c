//! A hash of all events, and the events as text if asked for.

use std::fmt::Write as _;

use tally_model::{Instant, Observation};

use crate::timeline::Request;
use crate::world_event::{RoleEvent, WakeTarget, WorldEvent};

/// Maximum number of buffered lines; further ones are dropped.
const LINES_MAX: usize = 2_000_000;

/// The fingerprint so far.
#[derive(Debug)]
pub(crate) struct Trace {
    halves: [u64; 2],
    lines: Option<Vec<String>>,
}

impl Trace {
    pub(crate) fn new(keep_lines: bool) -> Self {
        Self {
            // Arbitrary non-zero start values: the first hexadecimal digits of the fraction of pi.
            halves: [0x243f_6a88_85a3_08d3, 0x1319_8a2e_0370_7344],
            lines: keep_lines.then(Vec::new),
        }
    }

    /// Mixes in one word (multiply and rotate, as in FxHash, in two halves); not secure against deliberate collisions.
    pub(crate) fn mix(&mut self, word: u64) {
        let [a, b] = &mut self.halves;
        *a = (a.rotate_left(5) ^ word).wrapping_mul(0x517c_c1b7_2722_0a95);
        *b = (b.rotate_left(23) ^ *a).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    }

    fn mix_bytes(&mut self, bytes: &[u8]) {
        for chunk in bytes.chunks(8) {
            let mut word = [0; 8];
            word[..chunk.len()].copy_from_slice(chunk);
            self.mix(u64::from_le_bytes(word));
        }
        self.mix(bytes.len() as u64);
    }

    pub(crate) fn record_event(&mut self, now: Instant, event: &WorldEvent) {
        self.mix(now.as_nanos());
        self.mix(event_code(event));
        if let Some(lines) = self.lines.as_mut().filter(|lines| lines.len() < LINES_MAX) {
            lines.push(format_event(now, event));
        }
    }

    /// Records a finished request.
    pub(crate) fn record_outcome(&mut self, request: &Request) {
        self.mix(request.n);
        self.mix(u64::from(request.status));
        if let Some(answer) = &request.answer {
            self.mix_bytes(answer.outcome.to_string().as_bytes());
            self.mix(answer.folded.as_nanos());
        }
    }

    pub(crate) fn record_observation(&mut self, observation: &Observation) {
        self.mix(observation.at.as_nanos());
        self.mix(observation.step as u64);
        if let Some(lines) = self.lines.as_mut().filter(|lines| lines.len() < LINES_MAX) {
            let text = serde_json::to_string(observation).unwrap_or_default();
            lines.push(format!("{} observed {text}", format_timestamp(observation.at)));
        }
    }

    /// 32 hexadecimal digits.
    pub(crate) fn hash(&self) -> String {
        format!("{:016x}{:016x}", self.halves[0], self.halves[1])
    }

    /// Takes the lines so far.
    pub(crate) fn take_lines(&mut self) -> Vec<String> {
        self.lines.as_mut().map_or_default(std::mem::take)
    }
}

/// A number that distinguishes events in the hash: the kind in the lowest byte, and its details above.
fn event_code(event: &WorldEvent) -> u64 {
    match event {
        WorldEvent::Role(generation, event) => {
            0x01 | u64::from(*generation) << 8 | (event.role() as u64) << 40
        }
        WorldEvent::Inward { packet, .. } => 0x02 | packet_kind(packet) << 8,
        WorldEvent::Packet { to, packet, .. } => 0x03 | packet_kind(packet) << 8 | u64::from(to.0) << 16,
        WorldEvent::Wake(WakeTarget::Role(role)) => 0x04 | (*role as u64) << 8,
        WorldEvent::Wake(WakeTarget::Queue(queue)) => 0x05 | (queue.index() as u64) << 8,
        WorldEvent::Wake(WakeTarget::Pod(pod)) => 0x06 | u64::from(pod.0) << 8,
        WorldEvent::Wake(WakeTarget::Cpus) => 0x19,
        WorldEvent::Port(generation, role, _) => 0x07 | u64::from(*generation) << 8 | (*role as u64) << 40,
        WorldEvent::Serve(queue) => 0x08 | (queue.index() as u64) << 8,
        WorldEvent::Feed(_, watch) => 0x09 | (*watch as u64) << 8,
        WorldEvent::PodFeed(_) => 0x0a,
        WorldEvent::PodRuns(pod) => 0x0b | u64::from(pod.0) << 8,
        WorldEvent::Dial(_, _, serial) => 0x0c | serial << 8,
        WorldEvent::Lost(_, _, serial) => 0x0d | serial << 8,
        WorldEvent::Probe(..) => 0x0e,
        WorldEvent::Describe(..) => 0x0f,
        WorldEvent::SpinDone(pod, _) => 0x10 | u64::from(pod.0) << 8,
        WorldEvent::ControlUp(generation) => 0x11 | u64::from(*generation) << 8,
        WorldEvent::DeposedTick(_) => 0x1a,
        WorldEvent::Client(_) => 0x12,
        WorldEvent::ClientCall(client_call) => 0x13 | client_call.n << 8,
        WorldEvent::Reply(call, _) => 0x14 | call << 8,
        WorldEvent::Late(queue, _) => 0x16 | (queue.index() as u64) << 8,
        WorldEvent::Written(_, serial) => 0x17 | serial << 8,
        WorldEvent::Flush(_, serial) => 0x18 | serial << 8,
        WorldEvent::Hangup { to, .. } => 0x15 | u64::from(to.0) << 8,
    }
}

const fn packet_kind(packet: &tally_roles::packet::Packet) -> u64 {
    use tally_roles::packet::Packet;
    match packet {
        Packet::Configure(_) => 1,
        Packet::Assign(_) => 2,
        Packet::Busy(_) => 3,
        Packet::Done(_) => 4,
        Packet::Suspect(_) => 5,
        Packet::Set(_) => 6,
        Packet::Led(_) => 7,
        Packet::Module(_) => 8,
        Packet::Query(_) => 9,
        Packet::Status(_) => 10,
        Packet::Preload(_) => 11,
    }
}

fn format_timestamp(at: Instant) -> String {
    let nanos = at.as_nanos();
    format!(
        "{:>6}.{:06}",
        nanos / 1_000_000_000,
        nanos % 1_000_000_000 / 1_000
    )
}

/// One line: when, who, what; long contents are cut.
fn format_event(now: Instant, event: &WorldEvent) -> String {
    const LINE_BYTES_MAX: usize = 240;
    let who = match event {
        WorldEvent::Role(_, event) => event.role().name().to_owned(),
        WorldEvent::Wake(WakeTarget::Role(role)) | WorldEvent::Port(_, role, _) => role.name().to_owned(),
        WorldEvent::Inward { from, .. } => format!("{from} -> control"),
        WorldEvent::Packet { to, from, .. } => format!("{from} -> pod {}", to.0),
        _ => String::new(),
    };
    let mut text = format!("{} {who}: ", format_timestamp(now));
    let written = match event {
        WorldEvent::Role(_, RoleEvent::Gateway(event)) => write!(text, "{event:?}"),
        WorldEvent::Role(_, RoleEvent::Scheduler(event)) => write!(text, "{event:?}"),
        WorldEvent::Role(_, RoleEvent::Fleet(event)) => write!(text, "{event:?}"),
        WorldEvent::Role(_, RoleEvent::Admin(event)) => write!(text, "{event:?}"),
        WorldEvent::Role(_, RoleEvent::Autoscaler(event)) => write!(text, "{event:?}"),
        WorldEvent::Inward { packet, .. } | WorldEvent::Packet { packet, .. } => write!(text, "{packet:?}"),
        other => write!(text, "{other:?}"),
    };
    // Writing into a string does not fail.
    let _ = written;
    if text.len() > LINE_BYTES_MAX {
        let end = (0..=LINE_BYTES_MAX)
            .rev()
            .find(|&at| text.is_char_boundary(at))
            .unwrap_or(0);
        text.truncate(end);
        text.push_str(" ...");
    }
    text
}
