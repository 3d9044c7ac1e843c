//! `up`, `down` and `status` for the targets `kind` and `kube`.

use serde_json::json;
use tally_platform_cluster::{LOAD_NAMESPACE, Operator, PodSummary, SYSTEM_NAMESPACE, WORKERS_NAMESPACE};

use crate::args::{ClusterArgs, Down, Status, Up};
use crate::cluster_state::ClusterState;
use tally_output::{Exit, Output};
use tally_platform_target::deploy::{self, Arm, Bundle, ClusterTarget, Deploy, Flags, install, start};

/// The cluster that the flags select, or the exit code after an error.
pub(crate) fn selected_cluster(
    bundle: Bundle,
    target_name: &str,
    args: &ClusterArgs,
    output: &Output,
) -> Result<ClusterTarget, Exit> {
    let flags = Flags {
        context: args.context.clone(),
        gateway: args.gateway,
        any_context: args.any_context,
    };
    match deploy::resolve(target_name, &flags, bundle) {
        Ok(Some(target)) => Ok(target),
        Ok(None) => {
            let help = "there are local, kind and kube; `tally run` also has sim";
            output.error(
                &format!("there is no target `{target_name}` for this"),
                Some(help),
            );
            Err(Exit::BadInput)
        }
        Err((problem, help)) => {
            output.error(&problem, Some(help));
            Err(Exit::BadInput)
        }
    }
}

/// Creates or reuses the cluster, applies deploy/, and waits until the platform responds.
pub(super) fn up(bundle: Bundle, args: &Up, output: &Output) -> Exit {
    let target = match selected_cluster(bundle, &args.target, &args.cluster, output) {
        Ok(target) => target,
        Err(exit) => return exit,
    };
    let platform = match crate::up::platform_config(args, output) {
        Ok(platform) => platform,
        Err(exit) => return exit,
    };
    let rebuild = true;
    if !args.no_build
        && let Err(exit) = require_image(&target, rebuild, output)
    {
        return exit;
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
    match started {
        Ok(platform) => {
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
            Exit::Pass
        }
        Err(problem) => {
            let help = format!(
                "`kubectl --context {} get pods -A` shows what runs",
                target.context
            );
            output.error(&problem, Some(&help));
            Exit::Setup
        }
    }
}

/// Prepares the cluster and the platform's objects for running experiments with these arms.
pub(crate) fn install_for_runs(
    bundle: Bundle,
    target_name: &str,
    cluster: &ClusterArgs,
    arms: &[Arm],
    output: &Output,
) -> Result<ClusterTarget, Exit> {
    let target = selected_cluster(bundle, target_name, cluster, output)?;
    // Runs reuse the installed images, and build them only if they are missing or outdated.
    let rebuild = false;
    let build = true;
    require_image(&target, rebuild, output)?;
    let progress = tally_trial::Foreground::new(output.progress());
    let reached = deploy::reach(&target, arms, &progress);
    if reached.is_ok()
        && let Err(problem) = deploy::require_disposable(&target)
    {
        drop(progress);
        output.error(&problem, None);
        return Err(Exit::Environment);
    }
    let installed = reached.and_then(|()| install(&target, arms, rebuild, build, &progress));
    drop(progress);
    if let Err(problem) = installed {
        let exit = report_error(&problem, Exit::Environment, output);
        print_cleanup_hint(&target, output);
        return Err(exit);
    }
    Ok(target)
}

/// Refuses, before anything is created, if there is no way to make the pods' image.
fn require_image(target: &ClusterTarget, rebuild: bool, output: &Output) -> Result<(), Exit> {
    match deploy::can_make_image(target, rebuild) {
        Ok(true) => return Ok(()),
        Ok(false) => output.error(
            "this tally cannot run in pods: it was built without the clients of SQS and etcd",
            Some(deploy::INSTALL_WITH_ROLES),
        ),
        Err(problem) => output.error(&problem, None),
    }
    Err(Exit::Environment)
}

/// Prints how to remove what stays on the cluster.
pub(crate) fn print_cleanup_hint(target: &ClusterTarget, output: &Output) {
    let down = target.down_command();
    if target.kind_cluster.is_none() {
        return output.note(&format!("to remove the platform: {down}"));
    }
    output.note(&format!(
        "to remove the cluster and the images: {down} --delete-cluster && docker image rm {} {}",
        deploy::IMAGE,
        deploy::ETCD_IMAGE
    ));
}

/// Stops the platform. Unless its data stays, this removes all of Tally's objects, and the cluster itself if asked to.
pub(super) fn down(bundle: Bundle, args: &Down, output: &Output) -> Exit {
    let target = match selected_cluster(bundle, &args.target, &args.cluster, output) {
        Ok(target) => target,
        Err(exit) => return exit,
    };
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
            output.error(
                &problem,
                Some("add --delete-data to delete them with the cluster"),
            );
            Exit::BadInput
        }
        Ok(true) => stop(&target, args.dry_run, output),
        Err(problem) => report_error(&problem, Exit::Cleanup, output),
    }
}

fn stop(target: &ClusterTarget, is_dry_run: bool, output: &Output) -> Exit {
    if is_dry_run {
        output.line("would stop the platform, and keep its functions and answers");
        output.document(&json!({ "would_remove": [] }));
        return Exit::Pass;
    }
    if let Err(problem) = deploy::stop_and_keep_data(target).and_then(|()| forget_platform(target)) {
        return report_error(&problem, Exit::Cleanup, output);
    }
    output.line("stopped");
    output.note("its stores stay with its functions and answers; --delete-data removes them");
    output.document(&json!({ "stopped": true }));
    Exit::Pass
}

/// The cluster's address outlives the gateway, so other commands would wait for one to come back.
fn forget_platform(target: &ClusterTarget) -> Result<(), String> {
    ClusterState::forget(&target.context).map_err(|error| error.to_string())
}

/// Removes the platform with its data, or the whole kind `cluster`.
fn remove(target: &ClusterTarget, cluster: Option<&String>, is_dry_run: bool, output: &Output) -> Exit {
    if is_dry_run {
        return match deploy::cluster_scoped_objects(&target.context) {
            Ok(leftovers) => {
                for name in &leftovers {
                    output.line(&format!("would remove {name}"));
                }
                output.document(&json!({ "would_remove": leftovers }));
                Exit::Pass
            }
            Err(problem) => report_error(&problem, Exit::Environment, output),
        };
    }
    let progress = tally_trial::Foreground::new(output.progress());
    let removed = match cluster {
        Some(name) => Deploy::locate(target.bundle).and_then(|deploy| deploy.remove_cluster(name, &progress)),
        None => deploy::remove_with_data(target, &progress),
    };
    drop(progress);
    match removed.and_then(|()| forget_platform(target)) {
        Ok(()) => {
            output.line("stopped");
            output.document(&json!({ "stopped": true }));
            Exit::Pass
        }
        Err(problem) => report_error(&problem, Exit::Cleanup, output),
    }
}

/// Shows the platform's pods, or with `--leaks` all of Tally's objects on the cluster.
pub(super) fn status(bundle: Bundle, args: &Status, output: &Output) -> Exit {
    let target = match selected_cluster(bundle, &args.target, &args.cluster, output) {
        Ok(target) => target,
        Err(exit) => return exit,
    };
    if args.leaks {
        return print_leaks(&target, output);
    }
    match Operator::connect(&target.context) {
        Ok(operator) => {
            let pods = operator.pods();
            print_pods(&pods, output);
            Exit::Pass
        }
        Err(error) => report_error(&error.to_string(), Exit::Environment, output),
    }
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

fn print_leaks(target: &ClusterTarget, output: &Output) -> Exit {
    match deploy::cluster_scoped_objects(&target.context) {
        Ok(leftovers) => {
            for name in &leftovers {
                output.line(name);
            }
            output.document(&json!({ "leaks": leftovers }));
            if leftovers.is_empty() {
                output.line("nothing is left over");
                Exit::Pass
            } else {
                Exit::Cleanup
            }
        }
        Err(problem) => report_error(&problem, Exit::Environment, output),
    }
}

fn report_error(problem: &str, exit: Exit, output: &Output) -> Exit {
    output.error(problem, Some("`tally doctor` says what is missing here"));
    exit
}
