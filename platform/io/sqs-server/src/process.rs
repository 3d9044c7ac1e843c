//! The server as a process of its own: what `tally serve queue` runs.

use std::io::Write;

use tokio::signal::unix::{SignalKind, signal};

use crate::{Error, Server, ServerConfig};

/// Serves until SIGTERM or SIGINT. Prints its address with one line of JSON on standard output: `{"http":"127.0.0.1:9324"}`.
/// Must not be called inside a runtime.
///
/// # Errors
/// Those of [`Server::bind`] and [`Server::run`], and failures of the operating system.
pub fn serve(config: ServerConfig) -> Result<(), Error> {
    let runtime = tally_listen::server_runtime()
        .enable_all()
        .build()
        .map_err(system("cannot start a runtime"))?;
    runtime.block_on(async {
        // Install the handlers before the address is announced, so that no signal ends the process abruptly.
        let mut terminate = signal(SignalKind::terminate()).map_err(system("cannot handle SIGTERM"))?;
        let mut interrupt = signal(SignalKind::interrupt()).map_err(system("cannot handle SIGINT"))?;
        let server = Server::bind(config).await?;
        let line = format!("{}\n", serde_json::json!({ "http": server.address() }));
        let mut out = std::io::stdout();
        out.write_all(line.as_bytes())
            .and_then(|()| out.flush())
            .map_err(system("cannot report the address of this process"))?;
        server
            .run(async {
                tokio::select! { _ = terminate.recv() => {}, _ = interrupt.recv() => {} }
            })
            .await
    })
}

fn system(what: &'static str) -> impl FnOnce(std::io::Error) -> Error {
    move |error| Error::System(format!("{what}: {error}"))
}
