//! How many threads a server gets.

use tokio::runtime::Builder;

/// The runtime of a server. Handing work from one thread to another costs CPU time, so it has several threads only on a machine
/// with CPUs to spare.
pub fn server_runtime() -> Builder {
    runtime_for(rustix::thread::sched_getaffinity(None).map_or(1, |set| set.count()))
}

fn runtime_for(cpus: u32) -> Builder {
    if cpus <= 2 {
        Builder::new_current_thread()
    } else {
        Builder::new_multi_thread()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_servers_on_large_machines_get_a_second_thread() {
        let threads = |cpus| {
            let runtime = runtime_for(cpus).worker_threads(2).build().unwrap();
            runtime.metrics().num_workers()
        };
        assert_eq!([threads(2), threads(4)], [1, 2]);
    }
}
