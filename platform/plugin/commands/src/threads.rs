//! Many simulations on several threads.

use std::ops::ControlFlow;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::sync_channel;

/// The mutant that is active on every thread of a swarm.
#[cfg(feature = "mutants")]
pub(crate) static PLANTED: std::sync::OnceLock<tally_consensus::mutant::Mutant> = std::sync::OnceLock::new();

/// Plants a bug in all that is simulated from now on.
#[cfg(feature = "mutants")]
pub(crate) fn plant(mutant: tally_consensus::mutant::Mutant) {
    PLANTED.get_or_init(|| mutant);
}

/// Activates the planted bug on this thread; the choice is thread-local.
fn activate_mutant() {
    #[cfg(feature = "mutants")]
    tally_consensus::mutant::choose(PLANTED.get().copied());
}

/// Calls `work` for every number below `count` on several threads. `on_result` gets the results on this thread, as they are
/// finished. If it breaks, no new calls begin, but it still gets the results of running ones.
pub(crate) fn run_parallel<R: Send>(
    threads: usize,
    count: u64,
    work: impl Fn(u64) -> R + Sync,
    mut on_result: impl FnMut(u64, R) -> ControlFlow<()>,
) {
    let next_number = AtomicU64::new(0);
    std::thread::scope(|scope| {
        let (sender, results) = sync_channel(threads);
        for _ in 0..threads.max(1) {
            let (sender, next_number, work) = (sender.clone(), &next_number, &work);
            scope.spawn(move || {
                activate_mutant();
                loop {
                    let number = next_number.fetch_add(1, Ordering::Relaxed);
                    if number >= count || sender.send((number, work(number))).is_err() {
                        return;
                    }
                }
            });
        }
        // The loop below ends only once every sender is gone.
        drop(sender);
        while let Ok((number, result)) = results.recv() {
            if on_result(number, result).is_break() {
                // Each thread now finds that no numbers are left.
                next_number.store(count, Ordering::Relaxed);
            }
        }
    });
}
