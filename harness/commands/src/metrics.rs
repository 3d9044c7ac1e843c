//! The flag `--metrics` of `run` and `load`.

use std::net::{Ipv4Addr, SocketAddr};

use tally_output::{CommandError, Output};
use tally_runner::metrics::Exporter;

/// A port alone is on loopback.
pub(crate) fn address(text: &str) -> Result<SocketAddr, &'static str> {
    match text.strip_prefix("localhost:").unwrap_or(text).parse::<u16>() {
        Ok(port) => Ok((Ipv4Addr::LOCALHOST, port).into()),
        Err(_) => text
            .parse()
            .map_err(|_| "expected a port such as 9464, or an IP address with a port"),
    }
}

/// Starts the server if the flag was given.
pub(crate) fn serve(address: Option<SocketAddr>, output: &Output) -> Result<Option<Exporter>, CommandError> {
    let Some(address) = address else { return Ok(None) };
    let exporter = Exporter::listen(address).map_err(|error| {
        CommandError::environment(error)
            .context(format!("--metrics cannot listen on {address}"))
            .with_help("choose another port")
    })?;

    output.note(&format!("metrics: http://{}/metrics", exporter.address));
    Ok(Some(exporter))
}
