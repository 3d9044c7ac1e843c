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
    let started = install(&target, &[], rebuild, !args.no_build, &progress)
        .and_then(|()| deploy::keep_data(&target))
        .and_then(|()| start(&target, platform, Arm::Own, &progress));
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
            output.note(&format!(
                "stop it and delete its data with: tally down --target {}",
                args.target
            ));
            Exit::Pass
        }
        Err(problem) => {
            let help = format!(
                "`tally down --target {}` deletes the platform with its functions and answers; `kubectl --context {} get pods -A` shows it",
                args.target, target.context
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
    let installed = install(&target, arms, rebuild, build, &progress);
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
    let context = &target.context;
    let Some(name) = &target.kind_cluster else {
        return output.note(&format!(
            "to remove the platform: tally down --target kube --context {context} --any-context"
        ));
    };
    // The default cluster needs no `--context`.
    let context_flag = if name == "tally" {
        String::new()
    } else {
        format!(" --context {context}")
    };
    output.note(&format!(
        "to remove the cluster and the images: tally down --target kind{context_flag} --delete-cluster && docker image rm {} {}",
        deploy::IMAGE,
        deploy::ETCD_IMAGE
    ));
}

/// Removes all of Tally's objects, and the cluster itself if asked to.
pub(super) fn down(bundle: Bundle, args: &Down, output: &Output) -> Exit {
    let target = match selected_cluster(bundle, &args.target, &args.cluster, output) {
        Ok(target) => target,
        Err(exit) => return exit,
    };
    if args.dry_run {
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
    let removed = match &target.kind_cluster {
        Some(name) if args.delete_cluster => {
            Deploy::locate(target.bundle).and_then(|deploy| deploy.remove_cluster(name, &progress))
        }
        _ => deploy::remove_with_data(&target, &progress),
    };
    drop(progress);
    match removed.and_then(|()| ClusterState::forget(&target.context).map_err(|error| error.to_string())) {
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
