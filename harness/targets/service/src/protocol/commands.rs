//! RESP, PostgreSQL and drivers. Their requests are commands, and their codecs decide the outcome and give the result as JSON.

use std::time::Duration;

use tally_clients::{CodecFactory, Login, Response, end_command, error_code, push_argument};
use tally_config::Service;
use tally_request::{
    BoundRequest, Headers, ParseError, Request, ResponseView, Scope, Status, Syntax, Values, Within,
};

use super::Protocol;
use crate::transcript::excerpt;

/// The name of the port of a driver's host, if the driver is a client of the service. No program can have this name.
pub(crate) const DRIVER_PORT: &str = "(driver)";
/// The errors of a login that is wrong, rather than early.
const WRONG_LOGIN: [&str; 5] = ["WRONGPASS", "NOAUTH", "28000", "28P01", "3D000"];

#[derive(Debug)]
pub(super) struct Commands(pub(super) Syntax);

fn login(service: &Service, scope: &Scope) -> Result<Login, ParseError> {
    let value = |key: &str| -> Result<Option<String>, ParseError> {
        let found = service.client.login.iter().find(|(name, _)| name == key);
        let bound = found
            .map(|(_, value)| value.bind(scope, Within::Text))
            .transpose()?;
        Ok(bound.and_then(|bound| bound.fixed().map(str::to_owned)))
    };
    Ok(Login {
        username: value("username")?,
        password: value("password")?,
        database: value("database")?,
    })
}

impl Protocol for Commands {
    fn codec(&self, service: &Service, scope: &Scope) -> Result<CodecFactory, ParseError> {
        Ok(match self.0 {
            Syntax::Resp => CodecFactory::resp(login(service, scope)?),
            Syntax::Sql => CodecFactory::postgres(login(service, scope)?),
            Syntax::Driver => {
                let host = scope.ports.iter().find(|(name, _)| name == DRIVER_PORT);
                CodecFactory::driver(host.map(|(_, port)| ([127, 0, 0, 1], *port).into()))
            }
        })
    }

    fn probe(&self) -> Result<Request, ParseError> {
        Request::command(if self.0 == Syntax::Sql { "SELECT 1" } else { "ping" }, self.0)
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
        Status::named(error_code(response).unwrap_or("OK"), response.status())
    }

    fn error(&self, response: &Response) -> (Option<String>, String) {
        if error_code(response).is_none() {
            return (None, String::new());
        }
        let message = serde_json::from_slice(&response.body().unwrap_or_default());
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
        with: &mut dyn FnMut(&ResponseView<'_>),
    ) -> Result<(), String> {
        let body = response.body().map_err(|error| error.to_string())?;
        let headers: &Headers<'_> = &|_| None;
        with(&ResponseView::of_commands(
            self.status(response),
            headers,
            &body,
            took,
        ));
        Ok(())
    }

    /// These servers accept connections long before they have recovered, so only a success counts.
    fn is_ready(&self, _: &BoundRequest, response: &Response, _: bool) -> Result<(), String> {
        match self.error(response) {
            (None, _) => Ok(()),
            (Some(code), message) if self.rejects_login(response) => Err(format!(
                "it rejects the login with {code}: {}; check `username`, `password` and `database` in [target]",
                excerpt(&message).trim_end_matches('.')
            )),
            (Some(code), message) => Err(format!("it responds with {code}: {}", excerpt(&message))),
        }
    }

    fn rejects_login(&self, response: &Response) -> bool {
        self.0 != Syntax::Driver && error_code(response).is_some_and(|code| WRONG_LOGIN.contains(&code))
    }
}
