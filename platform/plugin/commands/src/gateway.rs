//! Finds the gateway of a running platform, and reads its responses.

use std::net::SocketAddr;
use std::time::Duration;

use serde::Deserialize;
use serde::de::DeserializeOwned;
use tally_local::{State, StateFile};
use tally_model::function::TOKEN_VARIABLE;
use tally_output::{Exit, Output};
use tally_platform_target::gateway::{Client, ClientError, Reply};

use crate::args::GatewayArgs;
use crate::cluster_state::ClusterState;

/// Long enough for the largest write on a slow disk.
const TIMEOUT: Duration = Duration::from_mins(1);

/// The gateway that the flags name, or else that of `tally up`: on this machine, or on kind.
pub(crate) fn find_address(args: GatewayArgs) -> Option<SocketAddr> {
    args.gateway
        .or_else(|| Some(running_locally()?.http))
        .or_else(|| Some(ClusterState::load_if_running()?.http))
}

fn running_locally() -> Option<State> {
    let state = StateFile::locate().read().ok()??;
    crate::up::is_alive(state.supervisor).then_some(state)
}

/// The token for changing the functions of that gateway: the one that `tally up` made for it, or the user's. A saved token
/// is sent to no other gateway.
pub(crate) fn deploy_token(args: GatewayArgs) -> Option<String> {
    let address = find_address(args)?;
    let local = running_locally().filter(|state| state.http == address);
    let made_locally = local.and_then(|state| Some(state.deploy_token?.expose().to_owned()));
    made_locally
        .or_else(|| std::env::var(TOKEN_VARIABLE).ok())
        .or_else(|| {
            let state = ClusterState::load_if_running()?;
            (state.http == address).then_some(state.deploy_token)
        })
}

/// A client of that gateway. If there is none, it reports that with `help`.
pub(crate) fn connect(args: GatewayArgs, help: &str, output: &Output) -> Result<Client, Exit> {
    let Some(address) = find_address(args) else {
        output.error("no platform is running", Some(help));
        return Err(Exit::Setup);
    };
    Ok(Client::new(address, TIMEOUT))
}

/// Why the gateway refused a request.
#[derive(Deserialize)]
pub(crate) struct Refusal {
    pub(crate) message: String,
    #[serde(default)]
    diagnostics: Vec<RefusalDiagnostic>,
}

#[derive(Deserialize)]
struct RefusalDiagnostic {
    help: Option<String>,
}

impl Refusal {
    /// None if `body` is not a refusal.
    pub(crate) fn from_body(body: &[u8]) -> Option<Self> {
        #[derive(Deserialize)]
        struct ErrorBody {
            id: Option<String>,
            error: Refusal,
        }

        let ErrorBody { id, error } = serde_json::from_slice(body).ok()?;
        // The answer to an expression that failed has an `error` too, beside the id of its request.
        if id.is_some() {
            return None;
        }
        Some(error)
    }

    fn help(&self) -> Option<&str> {
        self.diagnostics.first()?.help.as_deref()
    }
}

/// The JSON body of a successful response. Anything else is reported.
pub(crate) fn parse_reply<T: DeserializeOwned>(
    reply: Result<Reply, ClientError>,
    output: &Output,
) -> Result<T, Exit> {
    let reply = reply.map_err(|error| {
        output.error(&error.to_string(), None);
        Exit::Setup
    })?;
    if reply.status < 300
        && let Ok(body) = serde_json::from_slice(&reply.body)
    {
        return Ok(body);
    }

    let Some(refusal) = Refusal::from_body(&reply.body) else {
        let problem = format!("unexpected response with status {}", reply.status);
        output.error(&problem, Some("is this the address of a Tally gateway?"));
        return Err(Exit::Setup);
    };
    output.error(&refusal.message, refusal.help());
    Err(if reply.status < 500 {
        Exit::BadInput
    } else {
        Exit::Setup
    })
}
