//! The agent's output: a thread writes frames in order, counts and hashes them.

use std::io::{BufWriter, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, TryRecvError, TrySendError, sync_channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use super::message::{Frame, Status};

/// The most frames that may wait; with certificates, each has a few KiB.
const QUEUE_CAPACITY: usize = 16_384;
/// The size of the buffer for the pipe that carries the frames.
const BUFFER_BYTES: usize = 256 * 1024;
/// A heartbeat is sent after this much silence.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);

/// A queue of outgoing frames, with the thread that writes them.
#[derive(Debug)]
pub(super) struct Outbox {
    frames: SyncSender<Vec<u8>>,
    /// The longest time that a sender waited for space, in nanoseconds.
    longest_wait_ns: Arc<AtomicU64>,
    writer_thread: JoinHandle<()>,
}

impl Outbox {
    /// Starts a thread that writes frames to `output`.
    pub(super) fn new(output: impl Write + Send + 'static) -> Self {
        let (frames, queue) = sync_channel(QUEUE_CAPACITY);
        let longest_wait_ns = Arc::new(AtomicU64::new(0));
        let longest_wait = Arc::clone(&longest_wait_ns);
        let writer_thread = std::thread::spawn(move || {
            // If nobody reads the output, the harness is gone; its instructions end as well, and so does this process.
            let _ = write_frames(
                &queue,
                BufWriter::with_capacity(BUFFER_BYTES, output),
                &longest_wait,
            );
        });
        Self {
            frames,
            longest_wait_ns,
            writer_thread,
        }
    }

    /// Queues a frame; blocks while the queue is full.
    pub(super) fn emit(&self, frame: &Frame) {
        if let Err(TrySendError::Full(bytes)) = self.frames.try_send(frame.encode()) {
            let blocked_since = Instant::now();
            // This fails only if the writer thread has exited because nobody reads the output.
            let _ = self.frames.send(bytes);
            let waited_ns = blocked_since.elapsed().as_nanos() as u64;
            self.longest_wait_ns.fetch_max(waited_ns, Ordering::AcqRel);
        }
    }

    pub(super) fn emit_status(&self, status: Status) {
        self.emit(&Frame::Status(status));
    }

    /// Flushes the queue and sends the final frame.
    pub(super) fn close(self) {
        drop(self.frames);
        let _ = self.writer_thread.join();
    }
}

/// The count and hash of the frames so far. The agent sends them in its final frame, and the harness compares them with
/// its own.
#[derive(Debug, Default)]
pub(super) struct FrameChecksum {
    pub(super) frames: u64,
    hasher: blake3::Hasher,
}

impl FrameChecksum {
    pub(super) fn add(&mut self, bytes: &[u8]) {
        self.frames += 1;
        self.hasher.update(bytes);
    }

    pub(super) fn hash(&self) -> String {
        self.hasher.finalize().to_hex().to_string()
    }
}

fn write_frames(
    queue: &Receiver<Vec<u8>>,
    mut output: impl Write,
    longest_wait_ns: &AtomicU64,
) -> std::io::Result<()> {
    let mut checksum = FrameChecksum::default();
    let mut write_frame = |output: &mut dyn Write, bytes: &[u8]| {
        checksum.add(bytes);
        output.write_all(bytes)
    };
    loop {
        let next = match queue.try_recv() {
            Err(TryRecvError::Empty) => {
                // Flushing only when the queue is empty lets a burst of frames share one write.
                output.flush()?;
                queue.recv_timeout(HEARTBEAT_INTERVAL)
            }
            Ok(bytes) => Ok(bytes),
            Err(TryRecvError::Disconnected) => Err(RecvTimeoutError::Disconnected),
        };
        match next {
            Ok(bytes) => write_frame(&mut output, &bytes)?,
            Err(RecvTimeoutError::Timeout) => {
                write_frame(&mut output, &Frame::Status(Status::Alive).encode())?;
            }
            Err(RecvTimeoutError::Disconnected) => break,
        }
    }
    let done = Status::Done {
        frames: checksum.frames,
        hash: checksum.hash(),
        held: longest_wait_ns.load(Ordering::Acquire),
    };
    output.write_all(&Frame::Status(done).encode())?;
    output.flush()
}
