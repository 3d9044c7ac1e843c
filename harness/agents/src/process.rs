//! One agent, as a child process with pipes. It sends a heartbeat when idle, so a long silence means that it is lost.

use std::collections::VecDeque;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tally_supervisor::Poller;

use super::error::GroupError;
use super::message::{Frame, Instruction, Status};
use super::outbox::FrameChecksum;

/// The most frames that wait to be recorded. After that the pipe fills up, and the agent keeps the rest in its outbox.
const FRAME_QUEUE_CAPACITY: usize = 1_024;
/// Instructions that may wait to be written.
const INSTRUCTION_QUEUE_CAPACITY: usize = 16;
/// The size of the buffer for the pipe that carries the frames.
const BUFFER_BYTES: usize = 256 * 1024;
/// How long an agent may be silent.
const MAX_SILENCE: Duration = Duration::from_secs(20);
/// Lines of standard error that are shown after a failure.
const STDERR_LINES: usize = 3;
/// How long a dismissed agent may take to exit.
const EXIT_TIMEOUT: Duration = Duration::from_secs(2);
/// How often to poll whether the agent has exited.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// A frame, or the reason why no more can be read.
type Received = Result<Frame, String>;
type StderrTail = Arc<Mutex<VecDeque<String>>>;

/// The harness's handle to one agent process.
pub(super) struct AgentProcess {
    /// The display name: `agent 1 (agent-1-x7k2p)`.
    pub(super) name: String,
    child: Mutex<Child>,
    /// The queue of lines for the agent's standard input. Dropping the sender closes that input.
    instructions: Mutex<Option<SyncSender<Vec<u8>>>>,
    frames: Mutex<Receiver<Received>>,
    stderr_tail: StderrTail,
}

impl AgentProcess {
    pub(super) fn start(name: String, command: &mut Command) -> Result<Self, GroupError> {
        // In its own process group, because Ctrl-C should reach only the harness, which still needs the agent's reports.
        let command = command.process_group(0);
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command
            .stderr(Stdio::piped())
            .spawn()
            .map_err(|source| GroupError::NotStarted {
                agent: name.clone(),
                source,
            })?;
        let (frame_sender, frames) = sync_channel(FRAME_QUEUE_CAPACITY);
        let stderr_tail = StderrTail::default();
        if let Some(pipe) = child.stdout.take() {
            std::thread::spawn(move || {
                forward_frames(BufReader::with_capacity(BUFFER_BYTES, pipe), &frame_sender);
            });
        }
        if let Some(pipe) = child.stderr.take() {
            let lines = Arc::clone(&stderr_tail);
            std::thread::spawn(move || {
                for line in BufReader::new(pipe).lines().map_while(Result::ok) {
                    let mut lines = lines.lock().unwrap_or_else(PoisonError::into_inner);
                    lines.push_back(line);
                    if lines.len() > STDERR_LINES {
                        lines.pop_front();
                    }
                }
            });
        }
        // Instructions are written on a separate thread: an assignment with tables exceeds the pipe's buffer, and `kubectl` may stop
        // reading.
        let (instructions, queue) = sync_channel::<Vec<u8>>(INSTRUCTION_QUEUE_CAPACITY);
        if let Some(mut pipe) = child.stdin.take() {
            std::thread::spawn(move || queue.iter().try_for_each(|line| pipe.write_all(&line)));
        }
        Ok(Self {
            name,
            instructions: Mutex::new(Some(instructions)),
            child: Mutex::new(child),
            frames: Mutex::new(frames),
            stderr_tail,
        })
    }

    /// Sends an instruction without blocking.
    pub(super) fn send(&self, instruction: &Instruction) -> Result<(), String> {
        let mut line = serde_json::to_vec(instruction).map_err(|error| error.to_string())?;
        line.push(b'\n');
        let instructions = self.instructions.lock().unwrap_or_else(PoisonError::into_inner);
        let queue = instructions.as_ref().ok_or("its input is closed")?;
        queue
            .try_send(line)
            .map_err(|error| self.with_stderr(&format!("it does not read its input: {error}")))
    }

    /// The next frame that is not a heartbeat.
    pub(super) fn next_frame(&self) -> Result<Frame, String> {
        let frames = self.frames.lock().unwrap_or_else(PoisonError::into_inner);
        loop {
            match frames.recv_timeout(MAX_SILENCE) {
                Ok(Ok(Frame::Status(Status::Alive))) => {}
                Ok(Ok(frame)) => return Ok(frame),
                Ok(Err(reason)) => return Err(self.with_stderr(&reason)),
                Err(RecvTimeoutError::Timeout) => {
                    return Err(self.with_stderr(&format!("it was silent for {MAX_SILENCE:?}")));
                }
                Err(RecvTimeoutError::Disconnected) => return Err(self.with_stderr("it exited")),
            }
        }
    }

    fn with_stderr(&self, reason: &str) -> String {
        let lines = self.stderr_tail.lock().unwrap_or_else(PoisonError::into_inner);
        if lines.is_empty() {
            return reason.to_owned();
        }
        let lines: Vec<&str> = lines.iter().map(String::as_str).collect();
        format!("{reason} ({})", lines.join("; "))
    }
}

impl Drop for AgentProcess {
    /// Closes its input, and kills it if it does not exit.
    fn drop(&mut self) {
        *self.instructions.lock().unwrap_or_else(PoisonError::into_inner) = None;
        let mut child = self.child.lock().unwrap_or_else(PoisonError::into_inner);
        let poller = Poller::new(EXIT_TIMEOUT, POLL_INTERVAL);
        while matches!(child.try_wait(), Ok(None)) {
            if !poller.again() {
                // It may have exited by itself.
                let _ = child.kill();
                let _ = child.wait();
                return;
            }
        }
    }
}

/// Passes on the messages of an agent, until it is finished or something is wrong.
fn forward_frames(mut pipe: impl std::io::Read, frame_sender: &SyncSender<Received>) {
    let mut seen = FrameChecksum::default();
    loop {
        let next = match Frame::read_from(&mut pipe) {
            Ok(Some((frame, bytes))) => verify_checksum(frame, &bytes, &mut seen),
            Ok(None) => Err("it exited before it was done".to_owned()),
            Err(error) => Err(format!("its output broke off: {error}")),
        };
        let is_last = matches!(next, Err(_) | Ok(Frame::Status(Status::Done { .. })));
        if frame_sender.send(next).is_err() || is_last {
            return;
        }
    }
}

/// Verifies the frame count and checksum in the last frame against all frames before it.
fn verify_checksum(frame: Frame, bytes: &[u8], seen: &mut FrameChecksum) -> Received {
    if let Frame::Status(Status::Done { frames, hash, .. }) = &frame {
        if *frames != seen.frames || *hash != seen.hash() {
            return Err(format!(
                "its output does not match its checksum: {} of {frames} frames arrived",
                seen.frames
            ));
        }
    } else {
        seen.add(bytes);
    }
    Ok(frame)
}

#[cfg(test)]
mod tests {
    use std::io::Cursor;

    use super::super::outbox::Outbox;
    use super::*;

    #[derive(Clone, Default)]
    struct Pipe(Arc<Mutex<Vec<u8>>>);

    impl Write for Pipe {
        fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
            self.0.lock().unwrap().extend_from_slice(bytes);
            Ok(bytes.len())
        }

        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }

    fn output() -> Vec<u8> {
        let pipe = Pipe::default();
        let outbox = Outbox::new(pipe.clone());
        outbox.emit_status(Status::Ready("plan".into()));
        outbox.emit_status(Status::Sent);
        outbox.close();
        pipe.0.lock().unwrap().clone()
    }

    fn received(bytes: Vec<u8>) -> Vec<Received> {
        let (frame_sender, frames) = sync_channel(64);
        forward_frames(Cursor::new(bytes), &frame_sender);
        drop(frame_sender);
        frames.iter().collect()
    }

    /// The last frame has a checksum over all others, so changed bytes, missing frames and an early end are noticed.
    #[test]
    fn damaged_output_is_detected() {
        let output = output();
        let whole = received(output.clone());
        assert!(whole.iter().all(Result::is_ok), "{whole:?}");
        assert!(matches!(
            whole.last(),
            Some(Ok(Frame::Status(Status::Done { .. })))
        ));
        for end in 0..output.len() {
            assert!(
                received(output[..end].to_vec()).last().unwrap().is_err(),
                "cut at {end}"
            );
        }
        let first = 5 + output[1] as usize;
        assert!(received(output[first..].to_vec()).last().unwrap().is_err());
        let text = output.windows(4).position(|part| part == b"plan").unwrap();
        let mut other = output;
        other[text] = b'b';
        assert!(received(other).last().unwrap().is_err());
    }
}
