//! Kill and pause have proof of their effect and of their end.

use std::path::Path;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use tally_core::Unready;
use tally_core::{Fault, FaultError, Injection, Pick, ProcessFault, Selector, Silent, Stop, StopSignal};
use tally_history::{FaultRecord, TrialTime};
use tally_programs::{Phase, Program, ProgramFault, Programs, State, reserve_port};
use tempfile::tempdir;

use super::desk::{LONG, fetch, is_alive, numbers, one, serves, shell, start, started};

fn kill(
    programs: &Programs,
    victims: &Selector,
    ready: &(dyn Fn(&State) -> Result<(), Unready> + Sync),
) -> FaultRecord {
    let begun = Instant::now();
    let cx = Silent(|| begun.elapsed().as_nanos() as u64, || false);
    let injection = Injection::new("kill", victims, SHORT, &cx);
    injection.run(&mut ProgramFault::new(
        programs,
        ProcessFault::Kill,
        injection,
        ready,
    ))
}

/// A server of files behind a shell, as `npm start` and many scripts have it.
fn wrapped(folder: &Path) -> Program {
    std::fs::write(folder.join("page"), "kept").unwrap();
    let port = reserve_port().unwrap();
    let script = format!("python3 -m http.server {port} --bind 127.0.0.1; echo the wrapper goes on");
    Program {
        data: None,
        port: Some(port),
        ..shell("front", &script, folder)
    }
}

const SHORT: Duration = Duration::from_millis(50);

/// `kill -9` reaches the server behind its shell; both come back, to the same port and folder.
pub(crate) fn a_wrapper_does_not_save_its_server() {
    let folder = tempdir().unwrap();
    let program = wrapped(folder.path());
    let port = program.port.unwrap();
    let programs = start(&[program], folder.path());
    programs.until_ready(LONG, &serves, &|| false).unwrap();
    let before = programs.states().remove(0);
    for restarts in 1..=3 {
        let record = kill(&programs, &one("front"), &serves);
        assert_eq!(record.problem, None);
        assert_eq!((record.role.as_str(), record.target.as_str()), ("front", "front"));
        let effect = record.effective.unwrap();
        assert!(
            effect.evidence.ends_with("of `front` gone"),
            "{}",
            effect.evidence
        );
        assert!(record.healed.unwrap().at >= effect.at + SHORT);
        let after = programs.states().remove(0);
        assert_eq!(
            (after.phase, after.restarts, after.port),
            (Phase::Running, restarts, Some(port))
        );
        assert_ne!(after.process, before.process);
        assert_eq!(fetch(port, "page").unwrap(), "kept");
    }
    programs.stop().unwrap();
    assert!(fetch(port, "page").is_err());
}

/// A paused server is stopped according to the kernel, does not answer, and works again as soon as it is healed.
pub(crate) fn a_paused_server_is_silent_until_it_is_resumed() {
    let folder = tempdir().unwrap();
    let program = wrapped(folder.path());
    let port = program.port.unwrap();
    let programs = start(&[program], folder.path());
    programs.until_ready(LONG, &serves, &|| false).unwrap();
    let process = programs.states()[0].process;
    // Longer than the test may take: it is the clean-up that ends it.
    let (front, cx) = (one("front"), Silent(|| 0, || false));
    let injection = Injection::new("pause", &front, Duration::from_hours(1), &cx);
    let mut fault = ProgramFault::new(&programs, ProcessFault::Pause, injection, &serves);
    fault.set_up().unwrap();
    fault.inject().unwrap();
    assert!(fault.confirm_effect().unwrap().evidence.contains("stopped"));
    assert_eq!(programs.states()[0].phase, Phase::Paused);
    std::thread::scope(|scope| {
        let requested = scope.spawn(|| fetch(port, "page"));
        fault.clean_up().unwrap();
        assert_eq!(requested.join().unwrap().unwrap(), "kept");
    });
    assert_eq!(programs.states()[0].phase, Phase::Running);
    assert_eq!(programs.states()[0].process, process);
    programs.stop().unwrap();
}

pub(crate) fn a_pause_that_something_else_ends_is_not_confirmed() {
    for is_woken in [true, false] {
        let folder = tempdir().unwrap();
        let programs = started("echo $$ > ready; exec sleep 1000", folder.path());
        let ready = |_: &State| Ok::<(), Unready>(());
        // The trial counts as cancelled, so the pause ends as soon as its end is awaited.
        let (store, cx) = (one("store"), Silent(|| 0, || true));
        let injection = Injection::new("freeze", &store, Duration::from_hours(1), &cx);
        let mut pause = ProgramFault::new(&programs, ProcessFault::Pause, injection, &ready);
        pause.set_up().unwrap();
        pause.inject().unwrap();
        injection
            .poll(LONG, || {
                Ok((programs.states()[0].phase == Phase::Paused).then(String::new))
            })
            .unwrap();
        if is_woken {
            let process = numbers(folder.path()).unwrap()[0];
            tally_supervisor::signal(process, tally_supervisor::Signal::CONT);
        }
        pause.recover().unwrap();
        let problem = pause.confirm_recovery().err();
        assert_eq!(problem, is_woken.then(|| FaultError::woken("store")));
        programs.stop().unwrap();
    }
}

/// The program is ended for its memory between the choice of the victim and the kill.
pub(crate) fn a_kill_does_not_take_another_end_as_its_effect() {
    let folder = tempdir().unwrap();
    let programs = started("echo $$ > ready; exec sleep 1000", folder.path());
    let ready = |_: &State| Ok::<(), Unready>(());
    let (store, cx) = (one("store"), Silent(|| 0, || false));
    let injection = Injection::new("overlapping", &store, LONG, &cx);
    let [mut crash, mut limit] = [ProcessFault::Kill, ProcessFault::LimitMemory(1)]
        .map(|kind| ProgramFault::new(&programs, kind, injection, &ready));
    crash.set_up().unwrap();
    limit.set_up().unwrap();
    limit.inject().unwrap();
    limit.confirm_effect().unwrap();

    let problem = crash.confirm_effect().unwrap_err().0;
    assert!(problem.contains("another fault ended `store`"), "{problem}");
    programs.stop().unwrap();
}

/// A program that only called a server elsewhere is killed without effect, and that is said.
pub(crate) fn a_server_that_outlives_its_program_is_reported() {
    let folder = tempdir().unwrap();
    let behind = wrapped(folder.path());
    let port = behind.port;
    let real = start(&[behind], folder.path());
    real.until_ready(LONG, &serves, &|| false).unwrap();
    let client = Program {
        port,
        ..shell("client", "sleep 1000", folder.path())
    };
    let programs = start(&[client], folder.path());
    let record = kill(&programs, &one("client"), &serves);
    let problem = record.problem.unwrap();
    assert!(problem.contains("somebody still answers"), "{problem}");
    assert_eq!(record.effective, None);
    assert_eq!(
        programs.states()[0].phase,
        Phase::Running,
        "it was brought back all the same"
    );
}

/// A process cannot escape the kill by starting its own session or by being orphaned.
pub(crate) fn whoever_leaves_the_session_dies_too() {
    let folder = tempdir().unwrap();
    let script = "setsid sh -c 'sleep 1000 & echo $$ $! > half; wait' &
        until [ -s half ]; do :; done
        (setsid sleep 1000 & echo $! >> half)
        cat half | tr '\\n' ' ' > whole; echo >> whole; mv whole ready; rm half; wait";
    let programs = started(script, folder.path());
    let family = numbers(folder.path()).unwrap();
    assert!(family.len() == 3 && family.iter().all(|process| is_alive(*process)));
    std::fs::remove_file(folder.path().join("ready")).unwrap();
    let ready = |_: &State| numbers(folder.path()).map(drop).map_err(Unready);
    let record = kill(&programs, &one("store"), &ready);
    assert_eq!(record.problem, None);
    assert!(!family.iter().any(|process| is_alive(*process)));
    let family = numbers(folder.path()).unwrap();
    assert!(
        family.iter().all(|process| is_alive(*process)),
        "all of it came back"
    );
    programs.stop().unwrap();
    assert!(!family.iter().any(|process| is_alive(*process)));
}

/// An order for one hits one, the same with the same seed; an order for all hits all.
pub(crate) fn one_or_all_instances_are_hit() {
    let folder = tempdir().unwrap();
    let sleeper = shell("store", "exec sleep 1000", folder.path());
    let programs = start(&vec![sleeper; 3], folder.path());
    let restarts = || {
        programs
            .states()
            .iter()
            .map(|state| state.restarts)
            .collect::<Vec<_>>()
    };
    let ready = |_: &State| Ok(());
    let first = kill(&programs, &one("store"), &ready);
    assert_eq!(first.problem, None);
    assert_eq!(restarts().iter().sum::<u32>(), 1);
    let again = kill(&programs, &one("store"), &ready);
    assert_eq!(first.target, again.target);
    let all = Selector::among(vec!["store".into()], Pick::All);
    let all = kill(&programs, &all, &ready);
    assert_eq!(all.target, "store-0, store-1, store-2");
    assert_eq!(restarts().iter().sum::<u32>(), 5);
    let none = kill(&programs, &one("absent"), &ready);
    assert_eq!(none.problem.unwrap(), "there is no program `absent`");
    programs.stop().unwrap();
}

/// Whatever the seed, a kill leaves an overlapping pause alone if it has another candidate.
pub(crate) fn a_kill_prefers_a_victim_that_is_not_paused() {
    let folder = tempdir().unwrap();
    let both = ["paused", "running"].map(|name| shell(name, "exec sleep 1000", folder.path()));
    let programs = start(&both, folder.path());
    let ready = |_: &State| Ok::<(), Unready>(());
    let (paused, cx) = (one("paused"), Silent(|| 0, || false));
    let injection = Injection::new("pause", &paused, Duration::from_hours(1), &cx);
    let mut fault = ProgramFault::new(&programs, ProcessFault::Pause, injection, &ready);
    fault.set_up().unwrap();
    fault.inject().unwrap();
    fault.confirm_effect().unwrap();

    let either = Selector::among(vec!["paused".to_owned(), "running".to_owned()], Pick::One);
    for seed in 0..16 {
        let mut injection = Injection::new("kill", &either, SHORT, &cx);
        injection.seed = seed;
        let mut overlapping = ProgramFault::new(&programs, ProcessFault::Kill, injection, &ready);
        assert_eq!(overlapping.set_up().unwrap(), "running", "seed {seed}");
    }
    fault.clean_up().unwrap();
    programs.stop().unwrap();
}

/// Faults with different roles can choose one node. The second must not take the first's effect as its own.
pub(crate) fn a_second_fault_of_one_kind_is_refused_on_the_same_victim() {
    for kind in [ProcessFault::Kill, ProcessFault::LimitMemory(1 << 30)] {
        let folder = tempdir().unwrap();
        let both = ["store", "cache"].map(|name| shell(name, "exec sleep 1000", folder.path()));
        let programs = start(&both, folder.path());
        let ready = |_: &State| Ok::<(), Unready>(());
        let (store, cache, cx) = (one("store"), one("cache"), Silent(|| 0, || false));
        let faults = [("first", &store), ("second", &store), ("elsewhere", &cache)];
        let [mut first, mut second, mut elsewhere] = faults.map(|(name, victims)| {
            let injection = Injection::new(name, victims, Duration::from_hours(1), &cx);
            let mut fault = ProgramFault::new(&programs, kind, injection, &ready);
            fault.set_up().unwrap();
            fault
        });
        first.inject().unwrap();
        let problem = second.inject().unwrap_err().0;
        assert!(
            problem.contains("`store` cannot be hit while `first`"),
            "{problem}"
        );
        elsewhere.inject().unwrap();

        first.clean_up().unwrap();
        second.set_up().unwrap();
        second.inject().unwrap();
        programs.stop().unwrap();
    }
}

pub(crate) fn a_fault_waits_for_a_restart_that_is_due() {
    for (downtime, finds_victim) in [
        (Duration::from_millis(900), true),
        (Duration::from_hours(1), false),
    ] {
        let folder = tempdir().unwrap();
        let programs = started("echo $$ > ready; exec sleep 1000", folder.path());
        let ready = |_: &State| Ok::<(), Unready>(());
        let (store, cx) = (one("store"), Silent(|| 0, || false));
        let injection = Injection::new("first", &store, downtime, &cx);
        let mut first = ProgramFault::new(&programs, ProcessFault::Kill, injection, &ready);
        first.set_up().unwrap();
        first.inject().unwrap();
        first.confirm_effect().unwrap();

        let problem = kill(&programs, &store, &ready).problem;
        assert_eq!(problem.is_none(), finds_victim, "{problem:?}");
        programs.stop().unwrap();
    }
}

/// The first limit has only just killed the program, and has an hour left.
pub(crate) fn a_fault_waits_for_the_restart_after_a_kill_for_memory() {
    let folder = tempdir().unwrap();
    // Only its first start is greedy.
    let script = "[ -e ready ] && exec sleep 1000; echo $$ > ready
        exec python3 -c \"held = b'x' * (64 << 20); import time; time.sleep(3600)\"";
    let programs = started(script, folder.path());
    let ready = |_: &State| Ok::<(), Unready>(());
    let (store, cx) = (one("store"), Silent(|| 0, || false));
    let [mut first, mut second] = ["first", "second"].map(|name| {
        let injection = Injection::new(name, &store, Duration::from_hours(1), &cx);
        ProgramFault::new(&programs, ProcessFault::LimitMemory(32 << 20), injection, &ready)
    });
    first.set_up().unwrap();
    first.inject().unwrap();
    first.confirm_effect().unwrap();

    assert_eq!(second.set_up().unwrap(), "store");
    programs.stop().unwrap();
}

/// A pause keeps both limits from being enforced until the first has been cleaned up.
pub(crate) fn the_end_of_a_memory_fault_leaves_the_limit_of_the_next() {
    let folder = tempdir().unwrap();
    let programs = started("echo $$ > ready; exec sleep 1000", folder.path());
    let ready = |_: &State| Ok::<(), Unready>(());
    let (store, cx) = (one("store"), Silent(|| 0, || false));
    let begin = |name, kind: ProcessFault, planned: Duration| {
        let mut injection = Injection::new(name, &store, LONG, &cx);
        injection.planned = TrialTime::START + planned;
        let mut fault = ProgramFault::new(&programs, kind, injection, &ready);
        fault.set_up().unwrap();
        fault.inject().unwrap();
        fault
    };
    let mut first = begin("first", ProcessFault::LimitMemory(1 << 30), Duration::ZERO);
    let mut pause = begin("pause", ProcessFault::Pause, Duration::ZERO);
    pause.confirm_effect().unwrap();
    let mut second = begin("second", ProcessFault::LimitMemory(1), LONG);
    first.clean_up().unwrap();
    pause.clean_up().unwrap();

    assert!(second.confirm_effect().unwrap().evidence.contains("was killed"));
    programs.stop().unwrap();
}

/// With no time to become ready, the first failed probe is final, unless another fault has paused the victim.
pub(crate) fn a_pause_does_not_use_up_the_time_to_become_ready() {
    for is_paused in [false, true] {
        let folder = tempdir().unwrap();
        let programs = started("echo $$ > ready; exec sleep 1000", folder.path());
        let probes = AtomicU32::new(0);
        let ready = |_: &State| match probes.fetch_add(1, Ordering::Relaxed) {
            0 => Err("no answer".into()),
            _ => Ok(()),
        };
        let (store, cx) = (one("store"), Silent(|| 0, || false));
        let injection = Injection::new("crash", &store, Duration::ZERO, &cx);
        let mut crash =
            ProgramFault::new(&programs, ProcessFault::Kill, injection, &ready).ready_within(Duration::ZERO);
        crash.set_up().unwrap();
        crash.inject().unwrap();
        crash.recover().unwrap();
        if is_paused {
            let injection = Injection::new("pause", &store, Duration::from_hours(1), &cx);
            let mut pause = ProgramFault::new(&programs, ProcessFault::Pause, injection, &ready);
            pause.set_up().unwrap();
            pause.inject().unwrap();
            pause.confirm_effect().unwrap();
        }
        assert_eq!(crash.confirm_recovery().is_ok(), is_paused);
        programs.stop().unwrap();
    }
}

/// After Ctrl-C an hour-long fault ends at once, and its victim is brought back.
pub(crate) fn a_fault_that_is_called_off_ends_at_once() {
    let folder = tempdir().unwrap();
    let programs = start(&[shell("store", "exec sleep 1000", folder.path())], folder.path());
    let (store, cx) = (one("store"), Silent(|| 0, || true));
    for kind in [ProcessFault::Kill, ProcessFault::Pause] {
        let injection = Injection::new("cancelled", &store, Duration::from_hours(1), &cx);
        let record = injection.run(&mut ProgramFault::new(&programs, kind, injection, &|_| Ok(())));
        assert_eq!(record.problem, None);
        assert!(record.effective.is_some() && record.healed.is_some());
    }
    assert_eq!(programs.states()[0].restarts, 1);
    programs.stop().unwrap();
}

/// The limit is set and healed while the program is paused, so it must not apply once the program runs again.
pub(crate) fn a_memory_limit_that_is_healed_during_a_pause_kills_nothing() {
    let folder = tempdir().unwrap();
    let script = "mkfifo go; echo $$ > ready; read word < go; echo $word; exec sleep 1000";
    let programs = started(script, folder.path());
    let ready = |_: &State| Ok::<(), Unready>(());
    let (store, cx) = (one("store"), Silent(|| 0, || false));
    let injection = Injection::new("overlapping", &store, Duration::from_hours(1), &cx);
    let mut limit = ProgramFault::new(&programs, ProcessFault::LimitMemory(1), injection, &ready);
    let mut pause = ProgramFault::new(&programs, ProcessFault::Pause, injection, &ready);
    limit.set_up().unwrap();
    pause.set_up().unwrap();
    pause.inject().unwrap();
    pause.confirm_effect().unwrap();
    limit.inject().unwrap();
    limit.clean_up().unwrap();
    assert_eq!(programs.states()[0].phase, Phase::Paused, "the pause goes on");
    pause.clean_up().unwrap();

    // The supervisor enforces a limit right after it has copied output, before it takes the instruction to stop.
    std::fs::write(folder.path().join("go"), "awake\n").unwrap();
    let log = || std::fs::read_to_string(folder.path().join("logs/store.log")).unwrap();
    injection
        .poll(LONG, || Ok(log().contains("awake").then(String::new)))
        .unwrap();
    programs.stop().unwrap();
    assert!(!log().contains("bytes, of 1"), "{}", log());
}

/// The program grows only after a pause and a kill were healed, and the limit from before them still applies.
pub(crate) fn healing_a_fault_leaves_an_overlapping_one_in_effect() {
    let folder = tempdir().unwrap();
    let script = "echo $$ > ready; until [ -e go ]; do sleep 0.05; done
        exec python3 -c \"held = b'x' * (64 << 20); import time; time.sleep(3600)\"";
    let programs = started(script, folder.path());
    let ready = |_: &State| Ok::<(), Unready>(());
    let (store, cx) = (one("store"), Silent(|| 0, || false));
    let injection = Injection::new("overlapping", &store, LONG, &cx);
    let mut limit = ProgramFault::new(&programs, ProcessFault::LimitMemory(32 << 20), injection, &ready);
    limit.set_up().unwrap();
    limit.inject().unwrap();
    for kind in [ProcessFault::Pause, ProcessFault::Kill] {
        let mut other = ProgramFault::new(&programs, kind, injection, &ready);
        other.set_up().unwrap();
        other.inject().unwrap();
        other.confirm_effect().unwrap();
        other.clean_up().unwrap();
    }

    std::fs::write(folder.path().join("go"), "").unwrap();
    let evidence = limit.confirm_effect().unwrap().evidence;
    assert!(evidence.contains("more than 32.0 MiB"), "{evidence}");
    programs.stop().unwrap();
}

/// The other fault outlasts the five seconds that a victim has to come back.
pub(crate) fn a_memory_fault_allows_for_a_longer_pause_or_kill() {
    for kind in [ProcessFault::Pause, ProcessFault::Kill] {
        let folder = tempdir().unwrap();
        let programs = started("echo $$ > ready; exec sleep 1000", folder.path());
        let ready = |_: &State| Ok::<(), Unready>(());
        let begun = Instant::now();
        let cx = Silent(|| begun.elapsed().as_nanos() as u64, || false);
        let store = one("store");
        let short = Injection::new("short", &store, SHORT, &cx);
        let long = Injection::new("long", &store, Duration::from_secs(6), &cx);
        let mut limit = ProgramFault::new(&programs, ProcessFault::LimitMemory(1 << 30), short, &ready);
        let mut other = ProgramFault::new(&programs, kind, long, &ready);
        limit.set_up().unwrap();
        other.set_up().unwrap();
        limit.inject().unwrap();
        other.inject().unwrap();
        other.confirm_effect().unwrap();

        // Neither way of ending the limit may report that the victim was not brought back.
        limit.clean_up().unwrap();
        limit.recover().unwrap();
        assert_eq!(programs.states()[0].phase, Phase::Running);
        programs.stop().unwrap();
    }
}

/// The pause outlasts the grace period and the five seconds that an effect may take.
pub(crate) fn a_stop_waits_for_the_end_of_a_pause() {
    let folder = tempdir().unwrap();
    let programs = started("echo $$ > ready; exec sleep 1000", folder.path());
    let ready = |_: &State| Ok::<(), Unready>(());
    let begun = Instant::now();
    let cx = Silent(|| begun.elapsed().as_nanos() as u64, || false);
    let (store, length) = (one("store"), Duration::from_secs(8));
    let injection = Injection::new("freeze", &store, length, &cx);
    let mut pause = ProgramFault::new(&programs, ProcessFault::Pause, injection, &ready);
    pause.set_up().unwrap();
    pause.inject().unwrap();
    pause.confirm_effect().unwrap();

    let stop = ProcessFault::Stop(Stop {
        signal: StopSignal::Term,
        prefers_own_signal: false,
        grace: Duration::from_secs(2),
        rolling: None,
    });
    let injection = Injection::new("deploy", &store, SHORT, &cx);
    let record = injection.run(&mut ProgramFault::new(&programs, stop, injection, &ready));
    assert_eq!(record.problem, None);
    let shutdown = &record.aftermath.shutdowns[0];
    assert!(!shutdown.killed, "{record:?}");
    assert!(shutdown.signalled >= TrialTime::START + length, "{record:?}");
    pause.recover().unwrap();
    programs.stop().unwrap();
}

/// A program that fails to restart after a crash is reported with its output.
pub(crate) fn who_does_not_come_back_is_reported() {
    let folder = tempdir().unwrap();
    let script =
        "if [ -e ready ]; then echo the lock is still there; exit 7; fi; echo $$ > ready; exec sleep 1000";
    let programs = started(script, folder.path());
    let ready = |_: &State| Err("no answer".into());
    let record = kill(&programs, &one("store"), &ready);
    assert!(record.effective.is_some() && record.healed.is_none());
    let problem = record.problem.unwrap();
    for expected in ["exit code 7", "the lock is still there"] {
        assert!(problem.contains(expected), "{problem}");
    }
    assert_eq!(programs.crashed()[0].lines, ["the lock is still there"]);
    programs.stop().unwrap();
}

/// A program above the memory limit is killed, with its size as evidence, and restarted. One below it is left alone, and no
/// effect is claimed.
pub(crate) fn a_greedy_program_is_killed_for_its_memory() {
    let folder = tempdir().unwrap();
    let script = "exec python3 -c \"held = b'x' * (64 << 20); open('ready', 'w').write('1\\n'); import time; time.sleep(3600)\"";
    let programs = started(script, folder.path());
    let ready = |state: &State| match state.phase {
        Phase::Running => Ok(()),
        other => Err(other.name().into()),
    };
    let (store, cx) = (one("store"), Silent(|| 0, || false));
    let injection = Injection::new("memory", &store, Duration::from_millis(100), &cx);
    let limited = |limit| {
        let kind = ProcessFault::LimitMemory(limit);
        injection.run(&mut ProgramFault::new(&programs, kind, injection, &ready))
    };
    let record = limited(32 << 20);
    assert_eq!(record.problem, None);
    let evidence = record.effective.unwrap().evidence;
    assert!(
        evidence.contains("more than 32.0 MiB, and was killed"),
        "{evidence}"
    );
    assert!(record.healed.is_some() && programs.states()[0].restarts > 0);
    // The kill for a later, lower limit is no effect of this one.
    let problem = std::thread::scope(|scope| {
        let mut generous =
            ProgramFault::new(&programs, ProcessFault::LimitMemory(1 << 30), injection, &ready);
        generous.set_up().unwrap();
        generous.inject().unwrap();
        let waiting = scope.spawn(move || generous.confirm_effect());
        let mut later = Injection::new("later", &store, injection.duration, &cx);
        later.planned = TrialTime::START + injection.duration;
        later.run(&mut ProgramFault::new(
            &programs,
            ProcessFault::LimitMemory(1 << 20),
            later,
            &ready,
        ));
        waiting.join().unwrap().unwrap_err().0
    });
    assert!(
        problem.contains("`store` holds") && problem.contains("1024.0 MiB"),
        "{problem}"
    );
    assert_eq!(programs.states()[0].phase, Phase::Running);
    programs.stop().unwrap();
}
