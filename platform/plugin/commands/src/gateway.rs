//! Finds the gateway of a running platform, and reads its responses.

use std::net::SocketAddr;
use std::time::Duration;

use serde::Deserialize;
use serde::de::DeserializeOwned;
use tally_local::{State, StateFile};
use tally_model::function::TOKEN_VARIABLE;
use tally_output::CommandError;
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

/// A client of that gateway. `help` is the remedy if there is none.
pub(crate) fn connect(args: GatewayArgs, help: &str) -> Result<Client, CommandError> {
    connect_with_timeout(args, help, TIMEOUT)
}

pub(crate) fn connect_with_timeout(
    args: GatewayArgs,
    help: &str,
    timeout: Duration,
) -> Result<Client, CommandError> {
    let address =
        find_address(args).ok_or_else(|| CommandError::setup("no platform is running").with_help(help))?;
    Ok(Client::new(address, timeout))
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

/// The JSON body of a successful response.
pub(crate) fn parse_reply<T: DeserializeOwned>(reply: Result<Reply, ClientError>) -> Result<T, CommandError> {
    let reply = reply.map_err(CommandError::setup)?;
    if reply.status < 300
        && let Ok(body) = serde_json::from_slice(&reply.body)
    {
        return Ok(body);
    }

    let Some(refusal) = Refusal::from_body(&reply.body) else {
        let problem = format!("unexpected response with status {}", reply.status);
        return Err(CommandError::setup(problem).with_help("is this the address of a Tally gateway?"));
    };
    let error = if reply.status < 500 {
        CommandError::bad_input(refusal.message.as_str())
    } else {
        CommandError::setup(refusal.message.as_str())
    };
    Err(error.with_help(refusal.help()))
}
