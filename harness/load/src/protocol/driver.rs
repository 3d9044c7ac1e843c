//! The protocol for a driver. Its operations are sent over TCP to its host.

use std::sync::LazyLock;

use tally_clients::CodecFactory;
use tally_config::Scheme;

use super::commands::Commands;

/// The name of the port of a driver's host, if the driver is a client of the service. No program can have this name.
pub(crate) const DRIVER_PORT: &str = "(driver)";

/// The secret that every connection to a host must send first. Any local user can connect to the host's port, but
/// cannot read this key from its environment.
pub(crate) static DRIVER_KEY: LazyLock<String> = LazyLock::new(|| format!("{:032x}", rand::random::<u128>()));

pub(super) const DRIVER: Commands = Commands {
    scheme: Scheme::new(&[Scheme::DRIVER], 0),
    codec: |_, scope| {
        let host = scope.ports.iter().find(|(name, _)| name == DRIVER_PORT);
        CodecFactory::driver(host.map(|(_, port)| ([127, 0, 0, 1], *port).into()))
            .with_preamble(DRIVER_KEY.as_bytes())
    },
    probe: "ping",
    probe_denied_code: None,
    wrong_login_codes: &[],
};
