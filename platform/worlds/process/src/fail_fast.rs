//! Ends the process when one of its parts ends, so that its supervisor starts a new one.
//!
//! A task that panics ends alone: its work would not be done any more, while everything else continues as if nothing had
//! happened.

use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// The exit code after a panic, the same as for every command.
const PANICKED: i32 = 70;

/// Makes every panic end the process, after its message was printed to standard error.
pub fn end_with_a_panic() {
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        report(panic);
        std::process::exit(PANICKED);
    }));
}

/// Runs a part that must last as long as the process: if it ends before `shutdown`, it triggers `shutdown`.
pub fn keep(
    tasks: &TaskTracker,
    shutdown: &CancellationToken,
    what: &'static str,
    part: impl Future<Output = ()> + Send + 'static,
) {
    let shutdown = shutdown.clone();
    tasks.spawn(async move {
        part.await;
        if !shutdown.is_cancelled() {
            shutdown.cancel();
            tracing::error!("{what} ended, and with it this process");
        }
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A part that ends shuts down its process, unless the process is ending already.
    #[tokio::test]
    async fn the_end_of_a_part_is_the_end_of_all() {
        let (tasks, shutdown) = (TaskTracker::new(), CancellationToken::new());
        let (sender, part) = tokio::sync::oneshot::channel::<()>();
        keep(&tasks, &shutdown, "a part", async move { drop(part.await) });
        tokio::task::yield_now().await;
        assert!(!shutdown.is_cancelled());
        drop(sender);
        shutdown.cancelled().await;
    }
}
