//! Observes whether a kind cluster has lowered CPU weights, as those of earlier builds have. They can decide a result.

use tally_platform_history::KindConditions;

use super::ClusterTarget;
use super::script::Script;

/// None unless the target is a kind cluster whose nodes can be inspected.
pub(crate) fn kind_conditions(target: &ClusterTarget) -> Option<KindConditions> {
    let name = target.kind_cluster.as_ref()?;
    let docker = |arguments: &[&str]| {
        Script::new("docker".into())
            .args(arguments.iter().copied())
            .run_quietly()
            .ok()
    };
    let shares = docker(&[
        "inspect",
        "--format={{.HostConfig.CpuShares}}",
        &format!("{name}-control-plane"),
    ])?;
    let weight = docker(&[
        "exec",
        &format!("{name}-worker"),
        "systemctl",
        "show",
        "--property=CPUWeight",
        "--value",
        "system.slice",
    ]);
    Some(KindConditions {
        cpu_weights: is_lowered(&shares, 1_024) || weight.is_some_and(|weight| is_lowered(&weight, 100)),
    })
}

/// For a weight that was never set, Docker prints 0 and systemd `[not set]`.
fn is_lowered(printed: &str, default: u64) -> bool {
    printed
        .trim()
        .parse()
        .is_ok_and(|weight: u64| (1..default).contains(&weight))
}

#[cfg(test)]
mod tests {
    use super::is_lowered;

    #[test]
    fn a_weight_that_was_never_set_is_not_lowered() {
        let lowered = ["25\n", "0\n", "[not set]\n", "100\n"].map(|printed| is_lowered(printed, 100));
        assert_eq!(lowered, [true, false, false, false]);
    }
}
