//! Explains the service of an experiment: where it is, what is started, requested and checked.

use std::fmt::Write as _;
use std::time::Duration;

use tally_request::Template;

use crate::units::format_duration;
use crate::{Explanation, MAX_CLOSED_SERVICE, NodeCall, Program, RequestSpec, RowOrder, Service};

/// The default stabilization window of a HorizontalPodAutoscaler, plus the reconciles that it needs after
/// that.
const STABILIZATION_TIME: Duration = Duration::from_mins(6);
/// How long a recreated autoscaler takes to reconcile twice.
const RECREATE_TIME: Duration = Duration::from_secs(80);

/// Explains a service. `trials` counts the trials of all arms, and `total_duration` is their total length.
pub(super) fn explain(
    service: &Service,
    trials: u32,
    total_duration: Duration,
) -> Result<Explanation, std::fmt::Error> {
    let mut target = String::new();
    write_service(service, trials, total_duration, &mut target)?;
    let loads = service.loads.iter().map(describe_requests).collect();
    Ok(Explanation {
        target_section: target,
        loads,
        max_closed_requests: MAX_CLOSED_SERVICE.into(),
        inconclusive_reasons: Vec::new(),
    })
}

fn write_service(
    service: &Service,
    trials: u32,
    total_duration: Duration,
    out: &mut String,
) -> std::fmt::Result {
    writeln!(out, "Service")?;
    for program in &service.programs {
        write_program(program, out)?;
    }
    for node in &service.running {
        if let Some(url) = &node.url {
            writeln!(out, "  {} is at {url}", node.name)?;
        }
    }
    write_destination(service, out)?;

    if let Some(compose) = &service.compose {
        let nodes: Vec<&str> = service.nodes().map(|node| node.name.as_str()).collect();
        writeln!(
            out,
            "  {} has the nodes {}",
            compose.file.display(),
            nodes.join(", ")
        )?;
    }
    if let Some(container) = &service.managed {
        writeln!(out, "  it is the Docker container {}", container.name)?;
    }
    if let Some(workload) = &service.workload {
        let contexts = workload.contexts.join(" or ");
        writeln!(out, "  it is {} on {contexts}", workload.object)?;
        let time_with_recreation = format_duration(
            RECREATE_TIME
                .saturating_mul(trials)
                .saturating_add(total_duration),
        );
        if workload.recreate_autoscaler {
            writeln!(
                out,
                "  before each trial its autoscaler is deleted and created again, so the run takes about {time_with_recreation}"
            )?;
        } else if trials > 1 && !service.has_containers() {
            writeln!(
                out,
                "  between trials its autoscaler's stabilization window must pass, so the run takes about {}: less with a shorter \
                 scaleDown.stabilizationWindowSeconds, and {time_with_recreation} with `recreate_autoscaler = true` in [safety]",
                format_duration(
                    STABILIZATION_TIME
                        .saturating_mul(trials - 1)
                        .saturating_add(total_duration)
                )
            )?;
        }
        if let Some(patch) = &workload.patch {
            writeln!(
                out,
                "  its autoscaler is patched for each trial: {}",
                patch.trim()
            )?;
        }
        if let Some(manifest) = &workload.manifest {
            writeln!(
                out,
                "  {} is applied for each trial and reverted after it",
                manifest.display()
            )?;
        }
    }

    for check in &service.checks {
        let about = match (&check.after, &check.load) {
            (Some(after), _) => format!("read back with `{}`", after.request.line()),
            (None, Some(load)) => format!("every response to {load}"),
            (None, None) => "every response".to_owned(),
        };
        writeln!(out, "  {}: {} ({about})", check.name, check.that.text())?;
    }
    if service.checks.iter().any(|check| check.after.is_some()) {
        writeln!(
            out,
            "  rehearsal: each load with a read-back first sends up to {} extra iterations ({} requests), and reads their items",
            crate::REHEARSED_ITERATIONS,
            crate::REHEARSED_REQUESTS
        )?;
    }
    Ok(())
}

/// Says where the requests go.
fn write_destination(service: &Service, out: &mut String) -> std::fmt::Result {
    let balanced_workload = if service.is_balanced() {
        service.workload.as_ref()
    } else {
        None
    };
    if let Some(url) = &service.url
        && service.running.len() < 2
    {
        return writeln!(out, "  requests go to {url}");
    }
    match balanced_workload {
        Some(workload) if workload.port_forward => {
            writeln!(out, "  requests go through a port-forward to its pods")?;
        }
        Some(_) if service.has_containers() => writeln!(out, "  requests go to its Service")?,
        Some(_) => writeln!(out, "  requests go to the node port of its Service")?,
        None if service.managed.is_some() => {
            writeln!(out, "  its address is looked up when a trial begins")?;
        }
        None if service.nodes().count() > 1 => {
            let nodes: Vec<&str> = service.targets().iter().map(|node| node.name.as_str()).collect();
            let role = service
                .client
                .follow
                .as_ref()
                .map(|role| format!("the {role} among "));
            writeln!(
                out,
                "  requests go to {}{}",
                role.unwrap_or_default(),
                nodes.join(", ")
            )?;
        }
        None => writeln!(out, "  requests go to the port that Tally assigns to it")?,
    }
    Ok(())
}

fn write_program(program: &Program, out: &mut String) -> std::fmt::Result {
    let line = |words: &[Template]| words.iter().map(Template::text).collect::<Vec<_>>().join(" ");
    writeln!(out, "  {} is started: {}", program.name, line(&program.command))?;
    // All nodes of a cluster have the same steps, so they are shown only for the first, `NAME-0`.
    if program.cluster.is_some() && !program.name.ends_with("-0") {
        return Ok(());
    }
    for command in &program.init {
        writeln!(out, "    init: {}", line(command))?;
    }
    let ready = program.ready.iter().map(|probe| ("ready".to_owned(), probe));
    let setup = program.setup.iter().map(|step| ("setup".to_owned(), step));
    let roles = program
        .roles
        .iter()
        .map(|(role, probe)| (format!("role {role}"), probe));
    for (purpose, action) in ready.chain(setup).chain(roles) {
        let call = match &action.call {
            NodeCall::Request(request) | NodeCall::Http(request) => request.line(),
            NodeCall::Command(words) => line(words),
            NodeCall::Label(label) => label.clone(),
        };
        let condition = action
            .that
            .as_ref()
            .map(|that| format!(", where {}", that.text()));
        writeln!(out, "    {purpose}: {call}{}", condition.unwrap_or_default())?;
    }
    Ok(())
}

/// Describes the requests of a load.
pub(super) fn describe_requests(spec: &RequestSpec) -> String {
    let mut description = if let Some(model) = &spec.model {
        format!("operations of the model {}", model.model)
    } else if spec.scenario.is_some() {
        format!("a scenario of the steps {}", spec.step_names().join(", "))
    } else if let Some(file) = &spec.targets {
        format!("the requests of {}", file.display())
    } else if let [request] = &spec.requests[..] {
        request.line()
    } else {
        format!("{} requests in rotation", spec.requests.len())
    };
    if let Some(think) = spec.think {
        description = format!("{description}, thinking for {think}");
    }
    match &spec.data {
        None => description,
        Some(data) => {
            let order = match data.order {
                RowOrder::Circular => "in a cycle",
                RowOrder::Queue => "each once",
                RowOrder::Random => "at random",
            };
            format!("{description}, with the rows of {} {order}", data.file.display())
        }
    }
}
