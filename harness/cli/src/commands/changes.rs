//! What a command line changes in an experiment, for the script that plays it again.

use tally_runner::run::sets;

use crate::args::{ClusterArgs, Run};

/// The flags that change what is played, as they would be typed; `pairs` are those of `--set`.
pub(super) fn changes(args: &Run, pairs: &[(String, String)]) -> Vec<String> {
    let mut flags = sets(pairs);
    flags.extend(of_cluster(&args.cluster));
    flags.extend(args.attach.then(|| "--attach".to_owned()));
    flags
}

/// The flags that choose a cluster, as they would be typed.
pub(super) fn of_cluster(args: &ClusterArgs) -> Vec<String> {
    let mut flags = Vec::new();
    flags.extend(
        args.context
            .iter()
            .flat_map(|name| ["--context".to_owned(), name.clone()]),
    );
    let gateway = args.gateway.iter();
    flags.extend(gateway.flat_map(|address| ["--gateway".to_owned(), address.to_string()]));
    flags.extend(args.any_context.then(|| "--any-context".to_owned()));
    flags
}
