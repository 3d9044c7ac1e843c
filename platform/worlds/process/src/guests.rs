//! Decides when a call runs on a member: few run at a time, and slow ones do not hold up brief ones.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tally_expression::Call;
use tally_model::function::{CALLS_PER_MEMBER, CALLS_PER_MODULE};
use tally_roles::member::Execution;
use tally_roles::packet::CallOutput;
use tally_wasm::{Completion, Program};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// A compiled module.
pub(crate) struct Module {
    program: Program,
    /// Limits how many calls of this module run at a time.
    call_permits: Semaphore,
    /// Its share of the member's memory, which is free again once neither the cache nor a call has the module.
    _memory_permit: OwnedSemaphorePermit,
}

impl Module {
    pub(crate) fn new(program: Program, memory_permit: OwnedSemaphorePermit) -> Arc<Self> {
        Arc::new(Self {
            program,
            call_permits: Semaphore::new(CALLS_PER_MODULE),
            _memory_permit: memory_permit,
        })
    }
}

/// The limits on concurrent calls in one worker or replica.
pub(crate) struct Guests {
    /// Limits how many calls run at a time, across all modules.
    running_permits: Semaphore,
    /// Lets one more call start while all running permits are taken. That call is stopped unless it is brief.
    overtaking_permit: Semaphore,
    /// After how much CPU time a call is stopped.
    cpu_time_limit: Duration,
}

impl Guests {
    pub(crate) fn new(cpu_time_limit: Duration) -> Self {
        Self {
            running_permits: Semaphore::new(CALLS_PER_MEMBER),
            overtaking_permit: Semaphore::new(1),
            cpu_time_limit,
        }
    }

    /// Runs a call once the limits allow it. Returns none if this member cannot run the call.
    pub(crate) async fn run(&self, module: &Arc<Module>, call: Call) -> Option<Execution> {
        let _module_permit = module.call_permits.acquire().await;

        // All permits are taken, so try whether the call is brief enough to overtake the others. Calls have no side
        // effects, so one that turns out slow can start over below.
        if self.running_permits.available_permits() == 0 {
            let _overtaking = self.overtaking_permit.acquire().await;
            if let Some(execution) = run_on_blocking_thread(module, call.clone(), Program::call_briefly).await
            {
                return Some(execution);
            }
        }

        let _running = self.running_permits.acquire().await;
        let cpu_time_limit = self.cpu_time_limit;
        run_on_blocking_thread(module, call, move |program, call| {
            call_to_end(program, call, cpu_time_limit)
        })
        .await
    }
}

fn call_to_end(program: &Program, call: &Call, cpu_time_limit: Duration) -> Option<Completion> {
    program
        .call(call, cpu_time_limit)
        .inspect_err(|error| tracing::warn!(%error, "a call did not run"))
        .ok()
}

async fn run_on_blocking_thread(
    module: &Arc<Module>,
    call: Call,
    run: impl FnOnce(&Program, &Call) -> Option<Completion> + Send + 'static,
) -> Option<Execution> {
    let started = Instant::now();
    let module = Arc::clone(module);
    // Returns none if the thread panicked, or if `run` did not complete the call.
    let Completion {
        outcome,
        response,
        log,
    } = tokio::task::spawn_blocking(move || run(&module.program, &call))
        .await
        .ok()??;

    let has_output = response.is_some() || !log.is_empty();
    Some(Execution {
        outcome: Arc::new(outcome),
        worked: started.elapsed(),
        output: has_output.then(|| Arc::new(CallOutput { response, log })),
    })
}

#[cfg(test)]
mod tests {
    use tally_wasm::{ECHO_MODULE, version_of};

    use super::*;

    #[tokio::test]
    async fn a_brief_call_overtakes_slow_ones() {
        let guests = Guests::new(Duration::MAX);
        let _slow_calls = guests
            .running_permits
            .try_acquire_many(CALLS_PER_MEMBER as u32)
            .unwrap();
        let memory_permit = Arc::new(Semaphore::new(1)).try_acquire_owned().unwrap();
        let module = Module::new(Program::compile(ECHO_MODULE).unwrap(), memory_permit);
        let call = Call {
            name: "echo".to_owned(),
            version: version_of(ECHO_MODULE),
            arguments: vec!["7".to_owned()],
            request: None,
        };

        let finished = tokio::time::timeout(Duration::from_mins(1), guests.run(&module, call)).await;
        assert_eq!(finished.unwrap().unwrap().outcome.text(), "7");
    }
}
