//! `tally deploy` and `tally functions`: the life cycle of users' functions.

use serde_json::json;
use tally_model::function::Function;
use tally_output::{Exit, Output};

use crate::args::{Deploy, Functions};
use crate::gateway;

const NO_PLATFORM_HELP: &str = "start one with `tally up`, or name one with --gateway";

pub(crate) fn deploy(args: &Deploy, output: &Output) -> Result<Exit, Exit> {
    let module = tally_wasm::read_module(&args.module).map_err(|error| {
        output.error(&format!("{}: {error}", args.module.display()), None);
        Exit::BadInput
    })?;
    let mut client = gateway::connect(args.platform, NO_PLATFORM_HELP, output)?;

    let token = gateway::deploy_token(args.platform);
    let path = format!("/v1/functions/{}", args.name);
    let mut reply = client.change("PUT", &path, token.as_deref(), &module);
    // A gateway that refuses the token closes the connection during a large upload. An empty one gets its reason.
    if reply.is_err()
        && let Ok(refusal) = client.change("PUT", &path, token.as_deref(), &[])
        && matches!(refusal.status, 401 | 403)
    {
        reply = Ok(refusal);
    }
    let function: Function = gateway::read(reply, output)?;

    output.line(&format!("{}@{}", function.name, function.version));
    output.document(&function);
    output.note(&format!("next: tally calc '{}(\"ARGUMENT\")'", function.name));
    Ok(Exit::Pass)
}

pub(crate) fn run(args: &Functions, output: &Output) -> Result<Exit, Exit> {
    let mut client = gateway::connect(args.platform, NO_PLATFORM_HELP, output)?;
    if let Some(name) = &args.remove {
        let reply = client.change(
            "DELETE",
            &format!("/v1/functions/{name}"),
            gateway::deploy_token(args.platform).as_deref(),
            &[],
        );
        let function: Function = gateway::read(reply, output)?;
        output.line(&format!("removed {name}"));
        output.document(&json!({ "removed": function }));
        return Ok(Exit::Pass);
    }

    let functions: Vec<Function> = gateway::read(client.get("/v1/functions"), output)?;
    let width = functions
        .iter()
        .map(|function| function.name.len())
        .max()
        .unwrap_or(0);
    for Function {
        name, version, bytes, ..
    } in &functions
    {
        output.line(&format!("{name:<width$}  {bytes:>8} bytes  {version}"));
    }
    if functions.is_empty() {
        output.note("no function is deployed; add one with: tally deploy NAME MODULE");
    }
    output.document(&json!({ "functions": functions }));
    Ok(Exit::Pass)
}
