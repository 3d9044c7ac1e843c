//! WASI preview 1 with three streams, an environment, a virtual clock, seeded randomness and read-only files. Numbers and layouts
//! are those of `wasi/api.h` in wasi-libc.

mod file_system;

use std::collections::BTreeMap;
use std::sync::Arc;

use tally_expression::Call;
use tally_model::function::{MAX_OUTPUT_BYTES, Variables};
use tally_model::http::{MAX_BODY_BYTES, MAX_HEAD_BYTES};

use crate::cgi::meta_variables;
use crate::files::Files;
use crate::memory::{Memory, OutOfBounds};
use crate::variables::MAX_SPELLING_BYTES;
use file_system::{FileSyscall, FileSystem};

/// Where the clocks of a call without an HTTP request start: 2000-01-01 in nanoseconds since 1970. Go refuses a clock that reads 0.
const START_TIME: u64 = 946_684_800_000_000_000;
/// Each reading advances the clock by so many nanoseconds, so that busy waiting ends.
const TICK_NANOS: u64 = 1_000;
/// Realtime, monotonic, and the CPU time of process and thread. All read the same.
const CLOCK_COUNT: usize = 4;
/// The most buffers or subscriptions in one call, as `IOV_MAX`.
const MAX_ELEMENTS: usize = 1_024;

const STDIN: usize = 0;
const STDOUT: usize = 1;
const STDERR: usize = 2;

// The sizes of WASI's structures.
const FILESTAT_BYTES: usize = 64;
const SUBSCRIPTION_BYTES: usize = 48;
const EVENT_BYTES: usize = 32;

// Error numbers, named as in POSIX without the leading `E`.
const BADF: Stop = Stop::Errno(8);
const FAULT: Stop = Stop::Errno(21);
const INVAL: Stop = Stop::Errno(28);
const NOSYS: Stop = Stop::Errno(52);
const NOTSOCK: Stop = Stop::Errno(57);
const SPIPE: Stop = Stop::Errno(70);

/// Why a WASI call does not succeed.
pub(crate) enum Stop {
    /// It returns this error to the guest.
    Errno(i32),
    /// The guest ends with this status.
    Exit(i32),
    /// The guest is ended, because its output exceeds so many bytes.
    OutputTooLarge(usize),
}

impl From<OutOfBounds> for Stop {
    fn from(_: OutOfBounds) -> Self {
        FAULT
    }
}

/// As many as `path_open` has. More would make a WASI call take longer than its fuel pays for.
pub(crate) const MAX_PARAMETERS: usize = 9;

/// The parameters of a call, each in 32 bits.
pub(crate) type Parameters = [usize; MAX_PARAMETERS];

type ProcessSyscall = fn(&mut Process, &mut Memory<'_>, Parameters) -> Result<(), Stop>;

/// The implementation of an import. A guest may import anything of WASI, and gets an error from what is not supported.
#[derive(Clone, Copy)]
pub(crate) struct Syscall {
    on_file: Option<FileSyscall>,
    otherwise: ProcessSyscall,
}

impl Syscall {
    pub(crate) fn named(name: &str) -> Self {
        Self {
            on_file: FileSystem::find_syscall(name),
            otherwise: find_syscall(name),
        }
    }

    pub(crate) fn run(
        self,
        process: &mut Process,
        memory: &mut Memory<'_>,
        parameters @ [fd, ..]: Parameters,
    ) -> Result<(), Stop> {
        match (self.on_file, &mut process.file_system) {
            (Some(on_file), Some(file_system)) if fd >= file_system::ROOT => {
                on_file(file_system, memory, parameters)
            }
            _ => (self.otherwise)(process, memory, parameters),
        }
    }
}

fn find_syscall(name: &str) -> ProcessSyscall {
    match name {
        "args_sizes_get" => |process, memory, parameters| write_sizes(&process.argv, memory, parameters),
        "args_get" => |process, memory, parameters| write_strings(&process.argv, memory, parameters),
        "environ_sizes_get" => {
            |process, memory, parameters| write_sizes(&process.environment, memory, parameters)
        }
        "environ_get" => {
            |process, memory, parameters| write_strings(&process.environment, memory, parameters)
        }
        "sched_yield" => |_, _, _| Ok(()),
        "clock_res_get" => {
            |_, memory, [clock, result_address, ..]| write_time(memory, clock, result_address, TICK_NANOS)
        }
        "clock_time_get" => |process, memory, [clock, _, result_address, ..]| {
            process.now = process.now.saturating_add(TICK_NANOS);
            write_time(memory, clock, result_address, process.now)
        },
        "random_get" => |process, memory, [address, length, ..]| {
            process.random.fill(memory.slice(address, length)?);
            Ok(())
        },
        "poll_oneoff" => Process::poll_oneoff,
        "proc_exit" => |_, _, [status, ..]| Err(Stop::Exit(status as i32)),
        "fd_read" => Process::fd_read,
        "fd_write" => Process::fd_write,
        "fd_fdstat_get" => Process::fd_fdstat_get,
        "fd_filestat_get" => |process, memory, [fd, result_address, ..]| {
            process.check_open(fd)?;
            Ok(memory.write(result_address, &[0; FILESTAT_BYTES])?)
        },
        "fd_fdstat_set_flags" => |process, _, [fd, ..]| process.check_open(fd),
        "fd_close" => |process, _, [fd, ..]| {
            process.check_open(fd)?;
            process.is_open[fd] = false;
            Ok(())
        },
        "fd_seek" | "fd_tell" => |process, _, [fd, ..]| process.check_open(fd).and(Err(SPIPE)),
        _ if name.starts_with("sock_") => |process, _, [fd, ..]| process.check_open(fd).and(Err(NOTSOCK)),
        _ if name.starts_with("fd_") || name.starts_with("path_") => |_, _, _| Err(BADF),
        _ => |_, _, _| Err(NOSYS),
    }
}

fn write_time(memory: &mut Memory<'_>, clock: usize, address: usize, time: u64) -> Result<(), Stop> {
    if clock >= CLOCK_COUNT {
        return Err(INVAL);
    }
    Ok(memory.write(address, &time.to_le_bytes())?)
}

/// Writes the number of strings, and their bytes in all.
fn write_sizes(
    strings: &[String],
    memory: &mut Memory<'_>,
    [count_address, size_address, ..]: Parameters,
) -> Result<(), Stop> {
    memory.write_size(count_address, strings.len())?;
    Ok(memory.write_size(size_address, strings.iter().map(String::len).sum())?)
}

/// Writes strings one after the other, and an array of their addresses.
fn write_strings(
    strings: &[String],
    memory: &mut Memory<'_>,
    [pointers_address, mut address, ..]: Parameters,
) -> Result<(), Stop> {
    for (index, string) in strings.iter().enumerate() {
        memory.write_size(pointers_address + 4 * index, address)?;
        memory.write(address, string.as_bytes())?;
        address += string.len();
    }
    Ok(())
}

/// All that a guest can see or change outside its own memory.
pub(crate) struct Process {
    /// The name and the arguments, each ended by NUL.
    argv: Vec<String>,
    /// `NAME=VALUE`, each ended by NUL.
    environment: Vec<String>,
    stdin: Vec<u8>,
    stdin_position: usize,
    pub(crate) stdout: Vec<u8>,
    max_stdout_bytes: usize,
    /// Standard error. It may exceed `max_stderr_bytes`, so that a variable's value that straddles the limit can
    /// still be masked.
    pub(crate) stderr: Vec<u8>,
    pub(crate) max_stderr_bytes: usize,
    /// By file descriptor: standard input, output and error.
    is_open: [bool; 3],
    /// Only a module with an image has files.
    file_system: Option<FileSystem>,
    /// The virtual clock, in nanoseconds since 1970.
    now: u64,
    random: blake3::OutputReader,
}

impl Process {
    pub(crate) fn new(
        call: &Call,
        variables: &Variables,
        files: Option<Arc<Files>>,
        max_stderr_bytes: usize,
    ) -> Self {
        let argv: Vec<String> = std::iter::once(&call.name)
            .chain(&call.arguments)
            .map(|word| format!("{word}\0"))
            .collect();
        // Random bytes depend only on the call, so every replica gets the same ones.
        let mut seed = blake3::Hasher::new_keyed(&call.version.0);
        seed.update(argv.concat().as_bytes());

        let (mut environment, stdin, max_stdout_bytes, now) = match &call.request {
            Some(request) => {
                seed.update(request.seed.as_bytes());
                (
                    meta_variables(&call.name, request),
                    request.body.clone(),
                    MAX_HEAD_BYTES + MAX_BODY_BYTES,
                    request.time.as_nanos(),
                )
            }
            None => {
                let stdin = call.arguments.join("\n").into_bytes();
                (BTreeMap::new(), stdin, MAX_OUTPUT_BYTES, START_TIME)
            }
        };
        // The function's own variables come last, so that no header can replace a variable such as `HTTP_TIMEOUT`.
        environment.extend(
            variables
                .iter()
                .map(|(name, value)| (name.to_owned(), value.to_owned())),
        );

        Self {
            argv,
            environment: environment
                .iter()
                .map(|(name, value)| format!("{name}={value}\0"))
                .collect(),
            stdin,
            stdin_position: 0,
            stdout: Vec::new(),
            max_stdout_bytes,
            stderr: Vec::new(),
            max_stderr_bytes,
            is_open: [true; 3],
            file_system: files.map(|files| FileSystem::new(files, now)),
            now,
            random: seed.finalize_xof(),
        }
    }

    fn check_open(&self, fd: usize) -> Result<(), Stop> {
        if self.is_open.get(fd) == Some(&true) {
            Ok(())
        } else {
            Err(BADF)
        }
    }

    fn fd_read(
        &mut self,
        memory: &mut Memory<'_>,
        [fd, iovecs_address, count, result_address, ..]: Parameters,
    ) -> Result<(), Stop> {
        self.check_open(fd)?;
        if fd != STDIN {
            return Err(BADF);
        }

        let rest = &self.stdin[self.stdin_position..];
        let read = memory.scatter(iovecs_address, count.min(MAX_ELEMENTS), rest)?;
        self.stdin_position += read;
        Ok(memory.write_size(result_address, read)?)
    }

    fn fd_write(
        &mut self,
        memory: &mut Memory<'_>,
        [fd, iovecs_address, count, result_address, ..]: Parameters,
    ) -> Result<(), Stop> {
        self.check_open(fd)?;
        let (stream, limit) = match fd {
            STDOUT => (&mut self.stdout, self.max_stdout_bytes),
            STDERR => (&mut self.stderr, self.max_stderr_bytes + MAX_SPELLING_BYTES),
            _ => return Err(BADF),
        };

        let mut written = 0;
        for index in 0..count.min(MAX_ELEMENTS) {
            let (address, length) = memory.read_iovec(iovecs_address, index)?;
            let kept = length.min(limit - stream.len());
            stream.extend_from_slice(&memory.slice(address, length)?[..kept]);
            // Excess standard error is just dropped, but truncated output would be a wrong result.
            if fd == STDOUT && kept < length {
                return Err(Stop::OutputTooLarge(limit));
            }
            written += length;
        }
        Ok(memory.write_size(result_address, written)?)
    }

    /// The streams are of an unknown file type, like pipes, so that no guest takes them for a terminal.
    fn fd_fdstat_get(
        &mut self,
        memory: &mut Memory<'_>,
        [fd, result_address, ..]: Parameters,
    ) -> Result<(), Stop> {
        const READ: u64 = 1 << 1;
        const WRITE: u64 = 1 << 6;
        const POLL: u64 = 1 << 27;
        self.check_open(fd)?;

        // An `fdstat` is three 8-byte words: file type and flags, rights, and inheritable rights.
        let rights = POLL | if fd == STDIN { READ } else { WRITE };
        Ok(memory.write(
            result_address,
            [0, rights, 0].map(u64::to_le_bytes).as_flattened(),
        )?)
    }

    /// Streams are always ready. If the guest waits for none, the clock jumps to its first timeout.
    fn poll_oneoff(
        &mut self,
        memory: &mut Memory<'_>,
        [subscriptions_address, events_address, count, result_address, ..]: Parameters,
    ) -> Result<(), Stop> {
        if count > MAX_ELEMENTS {
            return Err(INVAL);
        }
        let mut events = Vec::with_capacity(count);
        for index in 0..count {
            events.push(self.read_subscription(memory, subscriptions_address + SUBSCRIPTION_BYTES * index)?);
        }

        // Only the earliest events are reported. A call without subscriptions is invalid.
        self.now = events.iter().map(|(due, _)| *due).min().ok_or(INVAL)?;
        events.retain(|(due, _)| *due == self.now);
        for (index, (_, event)) in events.iter().enumerate() {
            memory.write(events_address + EVENT_BYTES * index, event)?;
        }
        Ok(memory.write_size(result_address, events.len())?)
    }

    /// When a subscription is due, and the event that reports it.
    fn read_subscription(
        &self,
        memory: &mut Memory<'_>,
        subscription: usize,
    ) -> Result<(u64, [u8; EVENT_BYTES]), Stop> {
        const CLOCK: u64 = 0;
        // Offsets in a subscription: user data 0, kind 8, file descriptor 16, timeout 24, flags 40.
        // Offsets in an event: user data 0, kind 10.
        let kind = memory.read_uint(subscription + 8, 1)?;
        let mut event = [0; EVENT_BYTES];
        event[..8].copy_from_slice(memory.slice(subscription, 8)?);
        event[10] = kind as u8;

        if kind != CLOCK {
            self.check_open(memory.read_uint(subscription + 16, 4)? as usize)?;
            return Ok((self.now, event));
        }
        let timeout = memory.read_uint(subscription + 24, 8)?;
        let is_absolute = memory.read_uint(subscription + 40, 2)? & 1 == 1;
        let due = if is_absolute {
            timeout.max(self.now)
        } else {
            timeout.saturating_add(self.now)
        };
        Ok((due, event))
    }
}
