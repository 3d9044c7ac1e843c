//! What Redis, PostgreSQL and drivers share: a request is a list of commands, and the codec decides the outcome and
//! gives the result as JSON.

use std::time::Duration;

use tally_clients::{CodecFactory, CommandError, Login, Response, end_command, error_code, push_argument};
use tally_config::{Scheme, Service};
use tally_request::{
    BoundRequest, Headers, Meaning, ParseError, Request, ResponseView, Scope, Status, Values, Within,
};

use super::Protocol;
use crate::transcript::excerpt;

#[derive(Debug)]
pub(super) struct Commands {
    pub(super) scheme: Scheme,
    pub(super) codec: fn(Login, &Scope) -> CodecFactory,
    /// The default readiness probe.
    pub(super) probe: &'static str,
    /// The error for a user who may not send that probe. It shows that the server is up and has accepted the login.
    pub(super) probe_denied_code: Option<&'static str>,
    /// The error codes which mean that the login is wrong, and not that the server is still starting.
    pub(super) wrong_login_codes: &'static [&'static str],
}

fn login(service: &Service, scope: &Scope) -> Result<Login, ParseError> {
    let setting = |key: &str| -> Result<Option<String>, ParseError> {
        let found = service.client.login.iter().find(|(name, _)| name == key);
        let bound = found
            .map(|(_, value)| value.bind(scope, Within::Text))
            .transpose()?;
        Ok(bound.and_then(|bound| bound.fixed().map(str::to_owned)))
    };
    let mut parameters = Vec::new();
    for name in ["application_name", "options"] {
        parameters.extend(setting(name)?.map(|value| (name.to_owned(), value)));
    }
    Ok(Login {
        parameters,
        username: setting("username")?,
        password: setting("password")?.or_else(|| service.client.url_password(scope)),
        database: setting("database")?,
    })
}

impl Protocol for Commands {
    fn codec(&self, service: &Service, scope: &Scope) -> Result<CodecFactory, ParseError> {
        Ok((self.codec)(login(service, scope)?, scope))
    }

    fn scheme(&self) -> Option<Scheme> {
        Some(self.scheme)
    }

    fn probe(&self) -> Result<Request, ParseError> {
        Request::command(self.probe, self.scheme.syntax)
    }

    fn write(&self, request: &BoundRequest, values: &Values<'_>, out: &mut Vec<u8>) {
        let mut buffer = String::with_capacity(64);
        for command in request.commands() {
            for argument in command {
                push_argument(argument.argument(values, &mut buffer), out);
            }
            end_command(out);
        }
    }

    fn status(&self, response: &Response) -> Status {
        let meaning = match response.command_error() {
            None => return Status::OK,
            Some(CommandError::Definite) => Meaning::Refused,
            Some(CommandError::Indefinite) => Meaning::Unknown,
        };
        Status::named(error_code(response).unwrap_or_default(), meaning)
    }

    fn error(&self, response: &Response) -> (Option<String>, String) {
        if error_code(response).is_none() {
            return (None, String::new());
        }
        let message = serde_json::from_slice(response.body().unwrap_or_default());
        (
            Some(self.status(response).to_string()),
            message.unwrap_or_default(),
        )
    }

    fn decode(
        &self,
        _: &BoundRequest,
        response: &Response,
        took: Duration,
        inspect: &mut dyn FnMut(&ResponseView<'_>),
    ) -> Result<(), String> {
        let body = response.body().map_err(|error| error.to_string())?;
        let headers: &Headers<'_> = &|_| None;
        let parsed = || response.parsed();
        inspect(&ResponseView::of_commands(self.status(response), headers, body, took).sharing(&parsed));
        Ok(())
    }

    /// These servers accept connections long before they have recovered, so only a success counts.
    fn is_ready(&self, _: &BoundRequest, response: &Response, is_default: bool) -> Result<(), String> {
        // The message must quote the probe, as in `'ping'`, since another command may have been denied.
        let is_probe_denied = |code: &str, message: &str| {
            self.probe_denied_code == Some(code)
                && message.to_uppercase().contains(&format!("'{}'", self.probe))
        };
        match self.error(response) {
            (None, _) => Ok(()),
            (Some(code), message) if is_default && is_probe_denied(&code, &message) => Ok(()),
            (Some(code), message) if self.rejects_login(response) => Err(format!(
                "it rejects the login with {code}: {}; check `username`, `password` and `database` in [target]",
                excerpt(&message).trim_end_matches('.')
            )),
            (Some(code), message) => Err(format!("it responds with {code}: {}", excerpt(&message))),
        }
    }

    fn rejects_login(&self, response: &Response) -> bool {
        error_code(response).is_some_and(|code| self.wrong_login_codes.contains(&code))
    }
}
