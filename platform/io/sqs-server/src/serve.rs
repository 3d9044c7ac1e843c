//! Opening the store and serving until stopped.

use std::net::SocketAddr;
use std::sync::Arc;

use tally_embedded::{Embedded, Settings};
use tally_listen::Listen;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use crate::config::ServerConfig;
use crate::counters::Metrics;
use crate::first::FirstReceives;
use crate::http::{App, ambiguous};
use crate::registry::Registry;
use crate::service::Service;

/// The response to a connection above the cap.
const TOO_MANY_CONNECTIONS: &[u8] =
    b"HTTP/1.1 503 Service Unavailable\r\ncontent-type: text/plain\r\nretry-after: 1\r\n\
connection: close\r\ncontent-length: 30\r\n\r\nthe connection cap is reached\n";

/// Why the server cannot start, or had to stop.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A limit is invalid.
    #[error("{0}")]
    Config(String),
    /// The operating system refused something.
    #[error("{0}")]
    System(String),
    /// The store cannot be opened, or broke.
    #[error("{0}")]
    Store(#[from] tally_embedded::Error),
    /// An address cannot be listened on.
    #[error("cannot listen on {address}: {source}; choose another address, or port 0 for any")]
    Listen {
        address: SocketAddr,
        /// The cause.
        source: std::io::Error,
    },
}

/// A server that is bound but not serving yet.
#[derive(Debug)]
pub struct Server {
    listener: TcpListener,
    /// A second listener, for probes and metrics only.
    health: Option<TcpListener>,
    address: SocketAddr,
    app: App,
}

impl Server {
    /// Opens the file, reads the queues and listens.
    ///
    /// # Errors
    /// [`Error`], with its remedy.
    pub async fn bind(config: ServerConfig) -> Result<Self, Error> {
        if !(1024..=ServerConfig::MAX_MESSAGE_BYTES).contains(&config.message_bytes) {
            return Err(Error::Config(format!(
                "a message limit of {} bytes is not between 1024 and {}",
                config.message_bytes,
                ServerConfig::MAX_MESSAGE_BYTES
            )));
        }
        // The store's built-in queues stay empty: this server uses only queues that clients create.
        let path = config.data.clone();
        let opened = tokio::task::spawn_blocking(move || Embedded::open(path, Settings::default())).await;
        let store = opened.map_err(|error| Error::Config(format!("opening the store ended: {error}")))??;
        let registry = Registry::open(&store, config.queues).await?;
        let listener = listen(config.listen).await?;
        let address = listener.local_addr().unwrap_or(config.listen);
        let health = match config.health {
            Some(address) => Some(listen(address).await?),
            None => None,
        };
        let service = Service {
            store,
            registry,
            config,
            metrics: Metrics::default(),
            first_receives: FirstReceives::default(),
            stop: CancellationToken::new(),
        };
        Ok(Self {
            listener,
            health,
            address,
            app: App::new(Arc::new(service)),
        })
    }

    /// Where it listens.
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// Serves until `shutdown` resolves, then drains in-flight requests for at most five seconds; long polls
    /// return empty.
    ///
    /// # Errors
    /// [`Error::Store`] when a write failed: nothing was acknowledged that is not durable, and the process must be started
    /// again.
    pub async fn run(self, shutdown: impl Future<Output = ()>) -> Result<(), Error> {
        let service = Arc::clone(&self.app.service);
        let stop = service.stop.clone();
        let probes = self.app.probes_only();
        let serve_actions = tally_listen::serve(self.listener, listen_config(self.app), stop.cancelled());
        let serve_probes = async {
            if let Some(listener) = self.health {
                tally_listen::serve(listener, listen_config(probes), stop.cancelled()).await;
            }
        };
        let wait_for_stop = async {
            let stop_reason = tokio::select! {
                () = shutdown => Ok(()),
                error = service.store.broken() => Err(Error::Store(error)),
            };
            stop.cancel();
            stop_reason
        };
        let ((), (), result) = tokio::join!(serve_actions, serve_probes, wait_for_stop);
        result
    }
}

async fn listen(address: SocketAddr) -> Result<TcpListener, Error> {
    TcpListener::bind(address)
        .await
        .map_err(|source| Error::Listen { address, source })
}

fn listen_config(app: App) -> Listen<App, http_body_util::Full<bytes::Bytes>> {
    let service = Arc::clone(&app.service);
    Listen {
        service: app,
        limits: service.config.limits,
        connections: Arc::clone(&service.metrics.connections),
        at_cap_response: TOO_MANY_CONNECTIONS,
        ambiguous_length_response: ambiguous,
        stop: service.stop.clone(),
    }
}
