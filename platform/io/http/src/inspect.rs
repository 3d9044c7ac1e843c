//! Endpoints for operators and tools.

use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::IntoResponse;
use serde_json::{Value, json};
use tally_model::{PublicKeys, RequestId, SetRecord};
use tally_roles::gateway::Response;

use crate::handle::App;
use crate::metrics;
use crate::problem::ApiError;

/// Timeout of the readiness check of gateway and store.
const READINESS_TIMEOUT: Duration = Duration::from_secs(1);
/// An id that no request has.
const PROBE_ID: RequestId = RequestId(0);
/// The description of this interface.
pub(crate) const OPENAPI: &str = include_str!("../openapi.json");

/// `GET /`.
pub(crate) async fn root() -> &'static str {
    "Tally computes arithmetic expressions; the interface is described in /openapi.json\n"
}

/// `GET /openapi.json`.
pub(crate) async fn openapi() -> impl IntoResponse {
    ([(header::CONTENT_TYPE, "application/json")], OPENAPI)
}

/// `GET /healthz`: the process serves.
pub(crate) async fn healthz() -> &'static str {
    "ok\n"
}

/// `GET /readyz`: checks that gateway and store respond, by looking up a request that does not exist.
pub(crate) async fn readyz(State(app): State<App>) -> Result<&'static str, ApiError> {
    let message = if let Some(reason) = app.handle.closed_reason() {
        reason
    } else if app.handle.gauge().ready {
        match tokio::time::timeout(READINESS_TIMEOUT, app.handle.lookup(PROBE_ID)).await {
            Ok(Ok(Response::Unavailable { message, .. })) => message,
            Ok(Ok(_)) => return Ok("ready\n"),
            Ok(Err(_)) | Err(_) => "the gateway does not answer".to_owned(),
        }
    } else {
        "queue and store have not answered yet".to_owned()
    };
    Err(
        ApiError::new(StatusCode::SERVICE_UNAVAILABLE, "not_ready", message)
            .with_retry_after(Duration::from_secs(1)),
    )
}

/// `GET /metrics`.
pub(crate) async fn metrics(State(app): State<App>, headers: HeaderMap) -> impl IntoResponse {
    app.handle.inner.status_source.refresh().await;
    let (media_type, page) = tally_listen::exposition(&headers, metrics::page(&app.handle));
    ([(header::CONTENT_TYPE, media_type)], page)
}

/// `GET /v1/status`.
pub(crate) async fn status(State(app): State<App>) -> Json<Value> {
    app.handle.inner.status_source.refresh().await;
    let gauge = app.handle.gauge();
    let status = app.handle.inner.status_source.status();
    // Leave out the forecast that some policies get: it is as long as the experiment.
    let config = status.config.map(|mut config| {
        config.scaling.forecast = None;
        config
    });

    Json(json!({
        "ready": gauge.ready,
        "pending": gauge.pending,
        "waiting": gauge.waiting,
        "accepted": gauge.accepted,
        "answered": gauge.answered,
        "duplicates": gauge.duplicates,
        "conflicts": gauge.conflicts,
        "layers": status.layers,
        "sets": status.sets,
        "faults": status.faults,
        "dead": status.dead,
        "rss_bytes": status.rss_bytes,
        "config": config,
    }))
}

/// `GET /v1/sets`.
pub(crate) async fn sets(State(app): State<App>) -> Json<Vec<SetRecord>> {
    Json(app.handle.inner.status_source.sets())
}

/// `GET /v1/keys`.
pub(crate) async fn keys(State(app): State<App>) -> Json<PublicKeys> {
    let source = &app.handle.inner.status_source;
    let status = source.status();
    let mut config = status.config.unwrap_or_default();
    // The forecast is as long as the experiment, and verifying a signature does not need it.
    config.scaling.forecast = None;

    Json(PublicKeys {
        cluster: format!("{:032x}", u128::from_be_bytes(status.cluster)),
        config,
        sets: source.sets(),
    })
}
