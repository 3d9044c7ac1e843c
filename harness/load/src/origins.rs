//! The servers beside the target that steps send to. They get load only under the same rules, and none of the target's credentials.

use std::net::{SocketAddr, TcpStream};

use tally_clients::Endpoint;
use tally_config::{Connection, Service, Url};
use tally_request::Scope;
use tally_trial::TrialError;

use crate::address;

/// `service` without the settings that are only for the target.
fn foreign(service: &Service) -> Service {
    Service {
        connection: Connection {
            connect_to: None,
            identity: None,
            http2: false,
            ..service.connection.clone()
        },
        ..service.clone()
    }
}

/// Fails unless load may go to all of `urls`.
pub(crate) fn check(service: &Service, urls: &[Url]) -> Result<(), TrialError> {
    urls.iter()
        .try_for_each(|url| address::addresses(&foreign(service), url).map(drop))
}

/// The first address of each that accepts a connection. One that is down is not the fault of the service under test.
pub(crate) fn endpoints(service: &Service, urls: &[Url]) -> Result<Vec<Endpoint>, TrialError> {
    let endpoint = |url| {
        let service = &foreign(service);
        let accepts =
            |address: &SocketAddr| TcpStream::connect_timeout(address, service.connection.deadline()).is_ok();
        let found = address::addresses(service, url)?.into_iter().find(accepts);
        let found = found.ok_or_else(|| {
            TrialError::Setup(format!("{url}, which a step sends to, accepts no connection"))
        })?;
        address::endpoint(service, url, found, &Scope::default())
    };
    urls.iter().map(endpoint).collect()
}
