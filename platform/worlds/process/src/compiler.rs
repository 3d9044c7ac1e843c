//! Compiles a module that is being deployed, in a process of its own.
//!
//! A compilation cannot be interrupted, and its time and memory depend on the module. So a module that exceeds a limit
//! ends that process, and is refused. The code stays in the machine's cache, where its members find it. A pod has no cache to
//! write to, so there the members have to preload a large module.

use std::io::{self, Read as _, Write as _};
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Command, Stdio};
use std::time::Duration;

use rustix::process::{Resource, Rlimit, Signal, setrlimit};
use tally_http::RegistryError;
use tally_wasm::{BadModule, Program, unkept_code_bytes};

/// Less than clients wait for a deployment, and than a set may be silent while its members compile for themselves.
const MAX_CPU_SECONDS: u64 = 45;
/// The pods of a gateway and of a member have room for this.
const MAX_COMPILER_BYTES: usize = 512 << 20;
const MEMORY_CHECK_INTERVAL: Duration = Duration::from_millis(10);
/// So much code takes about half a second to compile, which is too long for a call to wait.
const PRELOAD_FROM_BYTES: usize = 256 << 10;
/// What the child prints for a good module that has to be preloaded.
const PRELOAD: &str = "preload";

/// Checks that `module` can run, with `tally serve compiler`. Returns whether it has to be preloaded.
pub(crate) fn check_in_child(module: &[u8]) -> Result<bool, RegistryError> {
    let command = tally_supervisor::child::command("compiler").map_err(unavailable)?;
    check_with(command, module)
}

fn check_with(mut command: Command, module: &[u8]) -> Result<bool, RegistryError> {
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .map_err(unavailable)?;
    // If it does not take the module, its exit tells why.
    let _closed = child.stdin.take().map(|mut input| input.write_all(module));
    let output = child.wait_with_output().map_err(unavailable)?;

    let refusal = String::from_utf8_lossy(&output.stdout);
    match output.status.signal() {
        Some(signal) if signal == Signal::XCPU.as_raw() => Err(RegistryError::BadModule(format!(
            "compiling the module takes more than {MAX_CPU_SECONDS} CPU-seconds; make it smaller, or use an optimised build of Tally"
        ))),
        _ if !output.status.success() => Err(unavailable(tally_supervisor::describe_exit(output.status))),
        _ if refusal.is_empty() || refusal == PRELOAD => Ok(refusal == PRELOAD),
        _ => Err(RegistryError::BadModule(refusal.into_owned())),
    }
}

fn unavailable(cause: impl std::fmt::Display) -> RegistryError {
    RegistryError::Unavailable(format!("the compiler failed: {cause}"))
}

/// The child's part: compiles the module on standard input. Prints why it is refused, `preload`, or nothing.
///
/// # Errors
/// If this host is at fault, and not the module.
pub fn serve() -> io::Result<()> {
    // The soft limit sends `SIGXCPU`, which would dump the core, with the module in it. A lower limit from outside stays.
    for (resource, limit) in [(Resource::Cpu, MAX_CPU_SECONDS), (Resource::Core, 0)] {
        let old = rustix::process::getrlimit(resource);
        let current = Some(old.current.map_or(limit, |current| current.min(limit)));
        setrlimit(resource, Rlimit { current, ..old })?;
    }
    let mut module = Vec::new();
    io::stdin().read_to_end(&mut module)?;
    // The kernel could limit only the addresses, of which the engine reserves gigabytes.
    let compiling = std::thread::spawn(move || Program::compile(&module));
    while !compiling.is_finished() {
        if tally_supervisor::own_resident_bytes() > MAX_COMPILER_BYTES as u64 {
            let limit = MAX_COMPILER_BYTES >> 20;
            return write!(
                io::stdout(),
                "compiling the module takes more than {limit} MiB of memory; make it smaller"
            );
        }
        std::thread::sleep(MEMORY_CHECK_INTERVAL);
    }
    match compiling
        .join()
        .map_err(|_| io::Error::other("the compiler panicked"))?
    {
        Ok(_) if unkept_code_bytes() >= PRELOAD_FROM_BYTES => write!(io::stdout(), "{PRELOAD}"),
        Ok(_) => Ok(()),
        Err(BadModule::Host(error)) => Err(io::Error::other(error)),
        Err(refusal) => write!(io::stdout(), "{refusal}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_refusal_or_the_cpu_limit_is_the_modules_fault() {
        let check = |script: &str| {
            let mut command = Command::new("sh");
            command.args(["-c", script]);
            check_with(command, &vec![0; 1 << 20])
        };
        assert_eq!(check("cat >/dev/null"), Ok(false));
        assert_eq!(check("printf preload"), Ok(true));
        assert_eq!(
            check("printf why"),
            Err(RegistryError::BadModule("why".to_owned()))
        );
        let limited = check("ulimit -c 0; kill -XCPU $$");
        assert!(matches!(limited, Err(RegistryError::BadModule(why)) if why.contains("45 CPU-seconds")));
        for script in ["kill -KILL $$", "exit 6"] {
            assert!(
                matches!(check(script), Err(RegistryError::Unavailable(_))),
                "{script}"
            );
        }
    }
}
