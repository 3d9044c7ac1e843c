//! All programs of a trial: starts a supervisor for each, and receives what the supervisors report.
//!
//! One thread per instance applies the supervisor's events to a [`View`], which other threads read or wait on.

mod state;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use tally_core::Holds;
use tally_core::Unready;
use tally_supervisor::{Process, child};

pub use state::{Left, NotReady, Phase, State};

use crate::crash::Crash;
use crate::driver::{DRIVER_COMMAND, DriverExits};
use crate::listening::is_listening;
use crate::message::{Assignment, Config, Event, Instruction};
use crate::program::{Program, StartError};
use crate::restart::Restarts;
use crate::supervisor;
pub(crate) use state::{ShutdownView, View};

/// Interval for polling whether a program is ready.
const READY_INTERVAL: Duration = Duration::from_millis(20);
/// A driver that exits this often before it is ready is not awaited any longer.
const MAX_DRIVER_EXITS: u32 = 5;

/// Running programs. [`stop`](Self::stop), or dropping this value, ends them and waits until they are gone.
#[derive(Debug, Default)]
pub struct Programs {
    instances: Vec<Instance>,
    shared: Arc<Shared>,
    holds: Mutex<Holds<Held>>,
}

/// What a fault holds, by the index of the instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Held {
    /// The instance, through all its restarts.
    Instance(usize),
    /// The processes of its start with this number.
    Start(usize, u32),
}

#[derive(Debug)]
struct Instance {
    label: String,
    program: Program,
    supervisor_pid: u32,
    log: PathBuf,
    /// The supervisor's standard input; closing it ends the program and the supervisor.
    input: Mutex<Option<ChildStdin>>,
    /// The thread that receives the supervisor's events. It ends when the supervisor has exited.
    listener: Option<JoinHandle<()>>,
}

/// What the supervisors reported, in the order of the instances.
#[derive(Debug, Default)]
struct Shared {
    views: Mutex<Vec<View>>,
    changed: Condvar,
    /// Set during shutdown, when the exit of a supervisor is expected.
    is_ending: AtomicBool,
}

/// A handle through which other threads see which instances are running; see [`Programs::phases`].
#[derive(Clone, Debug)]
pub struct Phases(Arc<Shared>);

impl Phases {
    /// Notes that the instance with this index stays down, so that [`Programs::until_ready`] does not wait for it.
    pub fn retire(&self, index: usize) {
        if let Some(view) = self.0.views().get_mut(index) {
            view.is_retired = true;
        }
    }

    /// Whether a fault has killed the instance with this index, and it has not been started again.
    pub fn is_killed(&self, index: usize) -> bool {
        self.0
            .views()
            .get(index)
            .is_some_and(|view| view.phase == Phase::Killed)
    }

    /// Whether the instance with this index has started, and is neither paused nor gone.
    pub fn is_running(&self, index: usize) -> bool {
        self.0
            .views()
            .get(index)
            .is_some_and(|view| view.phase == Phase::Running)
    }
}

impl Shared {
    fn views(&self) -> MutexGuard<'_, Vec<View>> {
        self.views.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until `inspect` finds something in the instance's reported state; none after `limit`.
    fn wait<T>(
        &self,
        index: usize,
        limit: Duration,
        mut inspect: impl FnMut(&View) -> Option<T>,
    ) -> Option<T> {
        let begun = Instant::now();
        let mut views = self.views();
        loop {
            if let Some(found) = inspect(&views[index]) {
                return Some(found);
            }
            let remaining = limit.checked_sub(begun.elapsed())?;
            views = self
                .changed
                .wait_timeout(views, remaining)
                .unwrap_or_else(PoisonError::into_inner)
                .0;
        }
    }
}

impl Programs {
    /// Starts the programs in order and returns once each runs; [`until_ready`](Self::until_ready) checks that they answer.
    /// Output goes to `NAME.log` in `logs`, or to `NAME-0.log` and so on for several instances, each at most twice
    /// [`tally_log::LOG_BYTES`].
    ///
    /// # Errors
    /// If one cannot be started; then none is left.
    pub fn start(programs: &[Program], logs: &Path) -> Result<Self, StartError> {
        let mut all = Self::default();
        all.add(programs, logs)?;
        Ok(all)
    }

    /// A view of the instances for other threads, including those that are added later.
    pub fn phases(&self) -> Phases {
        Phases(Arc::clone(&self.shared))
    }

    /// Starts more programs, like [`start`](Self::start).
    ///
    /// # Errors
    /// If one cannot be started.
    pub fn add(&mut self, programs: &[Program], logs: &Path) -> Result<(), StartError> {
        let commands = programs
            .iter()
            .map(Program::command_line)
            .collect::<Result<Vec<_>, _>>()?;
        let labels = labels(programs)?;
        let to_start_error = |source| StartError::Logs {
            folder: logs.to_owned(),
            source,
        };
        std::fs::create_dir_all(logs).map_err(to_start_error)?;
        let logs = logs.canonicalize().map_err(to_start_error)?;
        for ((program, command), label) in programs.iter().zip(commands).zip(labels) {
            let log = logs.join(format!("{label}.log"));
            tracing::info!(
                "starting `{label}`: {}",
                tally_secrets::redact(&tally_secrets::mask(&program.command.join(" ")))
            );
            tracing::debug!("`{label}` logs to {}", log.display());

            let config = Config {
                command,
                data: program.data.clone().map(Into::into),
                breakable_disk: program.breakable_disk,
                // The port of a program in a namespace is always open on the host, where Tally relays it.
                port: program.port.filter(|port| {
                    has_single_listener(programs, *port) && program.sandbox.namespace.is_none()
                }),
                power: program.power.clone(),
                restart: program.restart,
                hosts_driver: hosts_driver(program),
                log: log.clone().into(),
            };
            let to_start_error = |source| StartError::Supervisor {
                program: label.clone(),
                source,
            };
            let mut child = supervisor::start(&Assignment::Program(config), &log).map_err(to_start_error)?;
            self.shared.views().push(View::default());
            let instance = Instance {
                program: program.clone(),
                supervisor_pid: child.id(),
                log,
                input: Mutex::new(child.stdin.take()),
                listener: Some(receive_events(child, program, self.instances.len(), &self.shared)),
                label,
            };
            self.instances.push(instance);
            self.await_start(self.instances.len() - 1)?;
        }
        Ok(())
    }

    fn await_start(&self, index: usize) -> Result<(), StartError> {
        let program = self.instances[index].label.clone();
        // A supervisor that exits without a message also changes the phase.
        let refusal_once_known =
            |view: &View| (view.phase != Phase::Starting).then(|| view.start_error.clone());
        match self
            .shared
            .wait(index, Duration::MAX, refusal_once_known)
            .flatten()
        {
            None => Ok(()),
            Some(reason) => Err(StartError::Refused { program, reason }),
        }
    }

    /// The current state of each instance.
    pub fn states(&self) -> Vec<State> {
        // The supervisors are children of this process.
        let all = Process::with_descendants(std::process::id());
        (0..self.instances.len())
            .map(|index| self.state(index, &all))
            .collect()
    }

    /// Memory and CPU time are summed from `processes`; a caller that needs neither passes none.
    fn state(&self, index: usize, processes: &[Process]) -> State {
        let instance = &self.instances[index];
        let view = self.shared.views()[index].clone();
        let tree = Process::descendants(instance.supervisor_pid, processes);
        let reaped_children_cpu = processes
            .iter()
            .find(|process| process.id == instance.supervisor_pid)
            .map(|supervisor| {
                let [_own, reaped_children] = supervisor.cpu_times();
                reaped_children
            });
        State {
            label: instance.label.clone(),
            program: instance.program.name.clone(),
            port: instance.program.port,
            phase: view.phase,
            process: view.process,
            ended: view.ended,
            restarts: view.starts.saturating_sub(1),
            resident_bytes: tree.iter().map(Process::resident_bytes).sum(),
            cpu: tree
                .iter()
                .flat_map(Process::cpu_times)
                .chain(reaped_children_cpu)
                .sum(),
            processes: tree,
        }
    }

    /// The instances that ended by themselves or failed to restart.
    pub fn crashed(&self) -> Vec<Crash> {
        let views = self.shared.views();
        let crashed = self.instances.iter().zip(views.iter());
        crashed
            .filter_map(|(instance, view)| instance.crash(view))
            .collect()
    }

    /// A sentence for each instance that exited after an error of its disk, which is no crash.
    pub fn excused_exits(&self) -> Vec<String> {
        let views = self.shared.views();
        let exits = self
            .instances
            .iter()
            .zip(views.iter())
            .filter_map(|(instance, view)| {
                let (how, count) = view.excused_exits.as_ref()?;
                let label = &instance.label;
                Some(match count {
                    1 => format!("`{label}` exited after an error of its disk ({how})"),
                    _ => {
                        format!("`{label}` exited {count} times after errors of its disk (first with {how})")
                    }
                })
            });
        exits.collect()
    }

    /// The instances that their restart policy has started again.
    pub fn restarts(&self) -> Vec<Restarts> {
        let views = self.shared.views();
        let all = self.instances.iter().zip(views.iter());
        all.filter(|(_, view)| view.restarts.exits > 0)
            .map(|(instance, view)| Restarts {
                program: instance.label.clone(),
                ..view.restarts.clone()
            })
            .collect()
    }

    /// The exits of the drivers that instances host.
    pub fn driver_exits(&self) -> Vec<DriverExits> {
        let mut all = Vec::new();
        for (instance, view) in self.instances.iter().zip(self.shared.views().iter()) {
            for (on_faulty_disk, exits) in view.driver_exits.clone() {
                let program = instance.label.clone();
                let log = instance.log.clone();
                let first = Crash {
                    program,
                    ended: exits.first_status,
                    lines: exits.first_lines,
                    is_port_taken: false,
                    log,
                };
                all.push(DriverExits {
                    first,
                    count: exits.count,
                    on_faulty_disk,
                });
            }
        }
        all
    }

    /// Whether a power loss has struck any instance.
    pub fn has_lost_power(&self) -> bool {
        self.shared.views().iter().any(|view| view.power.strikes > 0)
    }

    /// Whether a process of the program with this name is seen to listen on a TCP port.
    pub fn is_listening(&self, name: &str) -> bool {
        let states = self.states().into_iter().enumerate();
        states
            .filter(|(_, state)| state.program == name)
            .flat_map(|(index, _)| self.tree(index))
            .any(|process| is_listening(process.id))
    }

    /// Polls every instance until it is ready. `ready` returns why an instance is not; it may block, but not forever.
    ///
    /// # Errors
    /// If an instance is not ready within `limit` or before `is_cancelled` returns true, or if it exits, which is reported at once.
    pub fn until_ready(
        &self,
        limit: Duration,
        ready: &dyn Fn(&State) -> Result<(), Unready>,
        is_cancelled: &dyn Fn() -> bool,
    ) -> Result<(), NotReady> {
        let deadline = Instant::now() + limit;
        (0..self.instances.len())
            .filter(|index| !self.view(*index).is_retired)
            .try_for_each(|index| self.await_instance_ready(index, &|| deadline, is_cancelled, ready))
    }

    /// Makes all that the programs have written durable, and returns when it is.
    ///
    /// # Errors
    /// If the real disk fails.
    pub fn write_back(&self) -> std::io::Result<()> {
        for (index, instance) in self.instances.iter().enumerate() {
            if !instance.program.breakable_disk {
                continue;
            }
            self.tell_disk(index, Instruction::WriteBack);
            // A lost supervisor is reported as a crash.
            let result = |view: &View| {
                view.write_back
                    .clone()
                    .or(view.is_supervisor_gone.then_some(Ok(())))
            };
            if let Some(Err(why)) = self.shared.wait(index, Duration::MAX, result) {
                return Err(std::io::Error::other(format!(
                    "the disk of `{}`: {why}",
                    instance.label
                )));
            }
        }
        Ok(())
    }

    /// Notes that the load begins, so that disks can tell its calls from those of the start, and restart policies apply.
    pub fn load_begins(&self) {
        for index in 0..self.instances.len() {
            let _reported_as_a_crash = self.send(index, Instruction::Load);
        }
    }

    /// Sends `instruction` only to an instance with a breakable disk; no other has a use for it.
    fn tell_disk(&self, index: usize, instruction: Instruction) {
        if self.instances[index].program.breakable_disk {
            let _reported_as_a_crash = self.send(index, instruction);
        }
    }

    /// Sends an instruction to the supervisor of an instance.
    pub(crate) fn send(&self, index: usize, instruction: Instruction) -> Result<(), String> {
        let instance = &self.instances[index];
        let sent = instance
            .input()
            .as_mut()
            .map(|input| child::send(input, &instruction));
        match sent {
            Some(Ok(())) => Ok(()),
            Some(Err(error)) => Err(format!("the supervisor of `{}` is gone: {error}", instance.label)),
            None => Err(format!("`{}` is being ended", instance.label)),
        }
    }

    /// Which instances are held by which faults.
    pub(crate) fn holds(&self) -> MutexGuard<'_, Holds<Held>> {
        self.holds.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// What is known of an instance.
    pub(crate) fn view(&self, index: usize) -> View {
        self.shared.views()[index].clone()
    }

    /// Waits until `condition` holds of an instance, or it has ended by itself; none if neither comes within `limit`.
    pub(crate) fn await_view(
        &self,
        index: usize,
        limit: Duration,
        condition: &dyn Fn(&View) -> bool,
    ) -> Option<Result<View, Crash>> {
        let instance = &self.instances[index];
        self.shared.wait(index, limit, |view| {
            if condition(view) {
                return Some(Ok(view.clone()));
            }
            instance.crash(view).map(Err)
        })
    }

    /// All live processes of an instance.
    pub(crate) fn tree(&self, index: usize) -> Vec<Process> {
        Process::descendants(self.instances[index].supervisor_pid, &Process::all())
    }

    /// Polls one instance until it is ready. Fails if it ends, its driver keeps exiting, the `deadline` passes or the
    /// trial is cancelled.
    pub(crate) fn await_instance_ready(
        &self,
        index: usize,
        deadline: &dyn Fn() -> Instant,
        is_cancelled: &dyn Fn() -> bool,
        ready: &dyn Fn(&State) -> Result<(), Unready>,
    ) -> Result<(), NotReady> {
        let instance = &self.instances[index];
        let crashed = |view: &View| instance.crash(view);
        let mut tries = 0;
        let max_exits = self.view(index).unexplained_driver_exits() + MAX_DRIVER_EXITS;
        loop {
            // Checked first: if the program is gone, any answer comes from another process.
            if let Some(crash) = self.shared.wait(index, Duration::ZERO, crashed) {
                return Err(NotReady::Ended(crash));
            }

            tries += 1;
            let view = self.view(index);
            let answer = self.probe_readiness(index, &view, ready);

            let pause = if answer.is_ok() {
                Duration::ZERO
            } else {
                READY_INTERVAL
            };
            if let Some(crash) = self.shared.wait(index, pause, crashed) {
                return Err(NotReady::Ended(crash));
            }
            let Err(Unready(reason)) = answer else {
                self.tell_disk(index, Instruction::Ready(self.view(index).starts));
                return Ok(());
            };
            if Instant::now() >= deadline() || view.unexplained_driver_exits() >= max_exits || is_cancelled()
            {
                return Err(NotReady::Silent {
                    program: instance.label.clone(),
                    tries,
                    reason: supervisor::interference::explain(&instance.log, reason),
                    log: instance.log.clone(),
                });
            }
        }
    }

    /// Probes an instance once. It does not count as ready while a power loss that is planned for its startup has neither
    /// happened nor timed out.
    fn probe_readiness(
        &self,
        index: usize,
        view: &View,
        ready: &dyn Fn(&State) -> Result<(), Unready>,
    ) -> Result<(), Unready> {
        let program = &self.instances[index].program;
        let awaits_power_loss = program.power.hits_startup() && view.kills == 0 && view.power.misses == 0;
        if !awaits_power_loss {
            return ready(&self.state(index, &[]));
        }
        if hosts_driver(program) {
            // A driver starts only with its first operation.
            let _too_early = ready(&self.state(index, &[]));
        }
        let why = "its fault still waits for its call; `ready_timeout` must be longer than `within`";
        Err(Unready(why.to_owned()))
    }

    /// Ends all of them: SIGTERM to all that each started, and after [`GRACE`](crate::GRACE) SIGKILL.
    ///
    /// # Errors
    /// What could not be ended, by name.
    pub fn stop(mut self) -> Result<(), Left> {
        self.stop_from(0);
        let views = self.shared.views();
        let left: Vec<(u32, String)> = views
            .iter()
            .flat_map(|view| view.leftover_processes.clone())
            .collect();
        if left.is_empty() { Ok(()) } else { Err(Left(left)) }
    }

    /// Ends the instances with these indices for good, together, and waits until they are gone and their disks unmounted.
    /// [`stop`](Self::stop) must follow.
    pub fn end(&self, indices: &[usize]) {
        self.shared.is_ending.store(true, Ordering::Release);
        for index in indices {
            drop(self.instances[*index].input().take());
        }
        for index in indices {
            // A supervisor limits the time that its program takes.
            (self.shared).wait(*index, Duration::MAX, |view| {
                view.is_supervisor_gone.then_some(())
            });
        }
    }

    /// Ends the instances from the index `first` on, together, and waits until they are gone. [`stop`](Self::stop) must follow.
    pub fn stop_from(&mut self, first: usize) {
        self.shared.is_ending.store(true, Ordering::Release);
        let instances = self.instances.get_mut(first..).unwrap_or_default();
        for instance in &*instances {
            drop(instance.input().take());
        }
        for listener in instances
            .iter_mut()
            .filter_map(|instance| instance.listener.take())
        {
            // The thread does not panic; if it did, the supervisor would still end everything.
            let _ended = listener.join();
        }
    }
}

impl Drop for Programs {
    fn drop(&mut self) {
        self.stop_from(0);
    }
}

impl Instance {
    fn input(&self) -> MutexGuard<'_, Option<ChildStdin>> {
        self.input.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn crash(&self, view: &View) -> Option<Crash> {
        let is_over = view.phase == Phase::Ended;
        is_over.then(|| Crash {
            program: self.label.clone(),
            ended: view.ended.clone().unwrap_or_default(),
            // The supervisor does not know the tokens of logins.
            lines: view
                .last_lines
                .iter()
                .map(|line| tally_secrets::quote(line, usize::MAX).into_owned())
                .collect(),
            is_port_taken: view.is_port_taken,
            log: self.log.clone(),
        })
    }
}

fn hosts_driver(program: &Program) -> bool {
    program.environment.iter().any(|(name, _)| name == DRIVER_COMMAND)
}

/// Whether only one program listens on `port`; several may share a port.
fn has_single_listener(programs: &[Program], port: u16) -> bool {
    programs
        .iter()
        .filter(|program| program.port == Some(port))
        .count()
        == 1
}

/// What the instances are called: after their program, with a number if there are several.
fn labels(programs: &[Program]) -> Result<Vec<String>, StartError> {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    let mut labels = Vec::new();
    for Program { name, .. } in programs {
        let has_several = programs.iter().filter(|other| other.name == *name).count() > 1;
        let number = counts.entry(name).or_default();
        let label = if has_several {
            format!("{name}-{number}")
        } else {
            name.clone()
        };
        *number += 1;
        if labels.contains(&label) {
            return Err(StartError::Twice(label));
        }
        labels.push(label);
    }
    Ok(labels)
}

/// Receives a supervisor's events until it exits.
fn receive_events(mut child: Child, program: &Program, index: usize, shared: &Arc<Shared>) -> JoinHandle<()> {
    let shared = Arc::clone(shared);
    let mount = if program.breakable_disk {
        program.data.clone()
    } else {
        None
    };
    let name = program.name.clone();
    std::thread::spawn(move || {
        for event in child::messages::<Event>(&mut child) {
            let view = &mut shared.views()[index];
            let before = view.phase;
            view.on_event(event);
            if view.phase != before {
                tracing::debug!(pid = view.process, "`{name}` is {:?}", view.phase);
            }
            shared.changed.notify_all();
        }

        let ended = child.wait();
        let exited_cleanly = ended.as_ref().is_ok_and(std::process::ExitStatus::success);
        if !exited_cleanly {
            // The supervisor may not have cleaned up after itself.
            tally_supervisor::kill_leftovers(child.id());
            if let Some(mount) = &mount {
                tally_disk::detach(mount);
            }
        }
        if !exited_cleanly || !shared.is_ending.load(Ordering::Acquire) {
            let text = ended.map_or_else(|error| error.to_string(), |status| status.to_string());
            shared.views()[index].on_supervisor_lost(&text);
        }
        shared.views()[index].is_supervisor_gone = true;
        shared.changed.notify_all();
    })
}
