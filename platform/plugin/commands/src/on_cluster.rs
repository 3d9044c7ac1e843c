//! `up`, `down` and `status` for the targets `kind` and `kube`.

use serde_json::json;
use tally_base::Cause;
use tally_platform_cluster::{LOAD_NAMESPACE, Operator, PodSummary, SYSTEM_NAMESPACE, WORKERS_NAMESPACE};

use crate::args::{ClusterArgs, Down, Status, Up};
use crate::cluster_state::ClusterState;
use tally_output::{CommandError, Exit, Output};
use tally_platform_target::deploy::{self, Arm, Bundle, ClusterTarget, Deploy, Flags, install, start};

/// The cluster that the flags select.
pub(crate) fn selected_cluster(
    bundle: Bundle,
    target_name: &str,
    args: &ClusterArgs,
) -> Result<ClusterTarget, CommandError> {
    let flags = Flags {
        context: args.context.clone(),
        gateway: args.gateway,
        any_context: args.any_context,
    };
    let target = deploy::resolve(target_name, &flags, bundle)
        .map_err(|(problem, help)| CommandError::refusal(problem, help))?;
    let help = "there are local, kind and kube; `tally run` also has sim";
    target.ok_or_else(|| CommandError::refusal(format!("there is no target `{target_name}` for this"), help))
}

/// Creates or reuses the cluster, applies deploy/, and waits until the platform responds.
pub(super) fn up(bundle: Bundle, args: &Up, output: &Output) -> Result<Exit, CommandError> {
    let target = selected_cluster(bundle, &args.target, &args.cluster)?;
    let platform = crate::up::platform_config(args, output)?;
    let rebuild = true;
    if !args.no_build {
        require_image(&target, rebuild)?;
    }
    let progress = tally_trial::Foreground::new(output.progress());
    let started = deploy::reach(&target, &[], &progress)
        .and_then(|()| deploy::name_for_user(&target, &platform))
        .and_then(|name| {
            install(&target, &[], rebuild, !args.no_build, &progress)?;
            // Claimed only now, so that the settings of a platform that never started do not count as those of its data.
            let started = start(&target, platform, Arm::Own, Some(name), &progress)?;
            deploy::claim_for_user(&target).map(|()| started)
        });
    drop(progress);
    let platform = started.map_err(|error| {
        let help = format!(
            "`kubectl --context {} get pods -A` shows what runs",
            target.context
        );
        CommandError::setup(error).with_help(help.as_str())
    })?;
    let state = ClusterState {
        context: target.context.clone(),
        http: platform.gateway(),
        cluster: platform.id().to_owned(),
        deploy_token: platform.deploy_token().to_owned(),
    };
    if let Err(error) = state.save() {
        output.note(&format!(
            "other commands need --gateway, because the address was not saved: {error}"
        ));
    }

    output.line(&format!("http://{}", platform.gateway()));
    output.document(
        &json!({ "http": platform.gateway(), "context": target.context, "cluster": platform.id() }),
    );
    output.note(&format!("stop it with: {}", target.down_command()));
    Ok(Exit::Pass)
}

/// Prepares the cluster and the platform's objects for running experiments with these arms.
pub(crate) fn install_for_runs(
    bundle: Bundle,
    target_name: &str,
    cluster: &ClusterArgs,
    arms: &[Arm],
    output: &Output,
) -> Result<ClusterTarget, CommandError> {
    let target = selected_cluster(bundle, target_name, cluster)?;
    // Runs reuse the installed images, and build them only if they are missing or outdated.
    let rebuild = false;
    let build = true;
    require_image(&target, rebuild)?;
    let progress = tally_trial::Foreground::new(output.progress());
    let failure = |error| needs_doctor(CommandError::environment(error)).with_note(cleanup_hint(&target));
    deploy::reach(&target, arms, &progress).map_err(failure)?;
    deploy::require_disposable(&target).map_err(CommandError::environment)?;
    install(&target, arms, rebuild, build, &progress).map_err(failure)?;
    Ok(target)
}

/// Refuses, before anything is created, if there is no way to make the pods' image.
fn require_image(target: &ClusterTarget, rebuild: bool) -> Result<(), CommandError> {
    if deploy::can_make_image(target, rebuild).map_err(CommandError::environment)? {
        return Ok(());
    }
    let problem = "this tally cannot run in pods: it was built without the clients of SQS and etcd";
    Err(CommandError::environment(problem).with_help(deploy::INSTALL_WITH_ROLES))
}

/// How to remove what stays on the cluster.
pub(crate) fn cleanup_hint(target: &ClusterTarget) -> String {
    let down = target.down_command();
    if target.kind_cluster.is_none() {
        return format!("to remove the platform: {down}");
    }
    format!(
        "to remove the cluster and the images: {down} --delete-cluster && docker image rm {} {}",
        deploy::IMAGE,
        deploy::ETCD_IMAGE
    )
}

/// Stops the platform. Unless its data stays, this removes all of Tally's objects, and the cluster itself if asked to.
pub(super) fn down(bundle: Bundle, args: &Down, output: &Output) -> Result<Exit, CommandError> {
    let target = selected_cluster(bundle, &args.target, &args.cluster)?;
    let doomed_cluster = target.kind_cluster.as_ref().filter(|_| args.delete_cluster);
    let keeps_data = match (args.keep_data, args.delete_data) {
        (true, _) => Ok(true),
        (_, true) => Ok(false),
        _ if doomed_cluster.is_some_and(|name| !deploy::kind_cluster_exists(name)) => Ok(false),
        _ => deploy::is_disposable(&target).map(|is_disposable| !is_disposable),
    };
    match keeps_data {
        Ok(false) => remove(&target, doomed_cluster, args.dry_run, output),
        // A cluster that does not respond may hold data too.
        _ if doomed_cluster.is_some() => {
            let problem = format!(
                "the platform on {} may hold your functions and answers",
                target.context
            );
            Err(CommandError::refusal(
                problem,
                "add --delete-data to delete them with the cluster",
            ))
        }
        Ok(true) => stop(&target, args.dry_run, output),
        Err(error) => Err(not_cleaned_up(error)),
    }
}

fn stop(target: &ClusterTarget, is_dry_run: bool, output: &Output) -> Result<Exit, CommandError> {
    if is_dry_run {
        output.line("would stop the platform, and keep its functions and answers");
        output.document(&json!({ "would_remove": [] }));
        return Ok(Exit::Pass);
    }
    deploy::stop_and_keep_data(target).map_err(not_cleaned_up)?;
    forget_platform(target)?;
    output.line("stopped");
    output.note("its stores stay with its functions and answers; --delete-data removes them");
    output.document(&json!({ "stopped": true }));
    Ok(Exit::Pass)
}

/// The cluster's address outlives the gateway, so other commands would wait for one to come back.
fn forget_platform(target: &ClusterTarget) -> Result<(), CommandError> {
    ClusterState::forget(&target.context).map_err(not_cleaned_up)
}

/// Removes the platform with its data, or the whole kind `cluster`.
fn remove(
    target: &ClusterTarget,
    cluster: Option<&String>,
    is_dry_run: bool,
    output: &Output,
) -> Result<Exit, CommandError> {
    if is_dry_run {
        let leftovers = objects_of(target)?;
        for name in &leftovers {
            output.line(&format!("would remove {name}"));
        }
        output.document(&json!({ "would_remove": leftovers }));
        return Ok(Exit::Pass);
    }
    let progress = tally_trial::Foreground::new(output.progress());
    let removed = match cluster {
        Some(name) => Deploy::locate(target.bundle).and_then(|deploy| deploy.remove_cluster(name, &progress)),
        None => deploy::remove_with_data(target, &progress),
    };
    drop(progress);
    removed.map_err(not_cleaned_up)?;
    forget_platform(target)?;
    output.line("stopped");
    output.document(&json!({ "stopped": true }));
    Ok(Exit::Pass)
}

/// Shows the platform's pods, or with `--leaks` all of Tally's objects on the cluster.
pub(super) fn status(bundle: Bundle, args: &Status, output: &Output) -> Result<Exit, CommandError> {
    let target = selected_cluster(bundle, &args.target, &args.cluster)?;
    if args.leaks {
        return print_leaks(&target, output);
    }
    let operator =
        Operator::connect(&target.context).map_err(|error| needs_doctor(CommandError::environment(error)))?;
    print_pods(&operator.pods(), output);
    Ok(Exit::Pass)
}

fn print_pods(pods: &[PodSummary], output: &Output) {
    let platform_pods = pods.iter().filter(|pod| {
        [SYSTEM_NAMESPACE, WORKERS_NAMESPACE, LOAD_NAMESPACE].contains(&pod.namespace.as_str())
    });
    let mut entries = Vec::new();
    for pod in platform_pods {
        let state = if pod.gone {
            "going"
        } else if pod.ready {
            "ready"
        } else {
            "starting"
        };
        output.line(&format!(
            "{:<12}{:<32}{state:<10}{} restart(s) on {}",
            pod.component,
            pod.name,
            pod.restarts,
            pod.host.as_deref().unwrap_or("no node yet")
        ));
        entries.push(json!({
            "component": pod.component, "pod": pod.name, "state": state, "restarts": pod.restarts, "host": pod.host,
        }));
    }
    if entries.is_empty() {
        output.line("nothing runs");
    }
    output.document(&json!({ "running": !entries.is_empty(), "pods": entries }));
}

fn print_leaks(target: &ClusterTarget, output: &Output) -> Result<Exit, CommandError> {
    let leftovers = objects_of(target)?;
    for name in &leftovers {
        output.line(name);
    }
    output.document(&json!({ "leaks": leftovers }));
    if leftovers.is_empty() {
        output.line("nothing is left over");
        Ok(Exit::Pass)
    } else {
        Ok(Exit::Cleanup)
    }
}

fn objects_of(target: &ClusterTarget) -> Result<Vec<String>, CommandError> {
    deploy::cluster_scoped_objects(&target.context)
        .map_err(|error| needs_doctor(CommandError::environment(error)))
}

fn not_cleaned_up(cause: impl Into<Cause>) -> CommandError {
    needs_doctor(CommandError::cleanup(cause))
}

fn needs_doctor(error: CommandError) -> CommandError {
    error.with_help("`tally doctor` says what is missing here")
}
