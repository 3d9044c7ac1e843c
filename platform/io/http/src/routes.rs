//! Every route, in one table that the router is built from and the OpenAPI document is compared with.

use std::sync::atomic::Ordering;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::middleware::{Next, from_fn, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, any, delete, get, post, put};

use crate::handle::{App, GatewayHandle};
use crate::problem::ApiError;
use crate::{functions, http_functions, inspect, read, streams, submit, unread};

/// Path, method in lower case, handler.
pub(crate) fn table() -> Vec<(&'static str, &'static str, MethodRouter<App>)> {
    vec![
        ("/", "get", get(inspect::root)),
        ("/openapi.json", "get", get(inspect::openapi)),
        ("/healthz", "get", get(inspect::healthz)),
        ("/readyz", "get", get(inspect::readyz)),
        ("/metrics", "get", get(inspect::metrics)),
        ("/v1/status", "get", without_query(get(inspect::status))),
        ("/v1/sets", "get", without_query(get(inspect::sets))),
        ("/v1/keys", "get", without_query(get(inspect::keys))),
        ("/v1/parse", "post", without_query(post(submit::parse))),
        ("/v1/expressions", "post", without_query(post(submit::submit))),
        ("/v1/expressions/{id}", "get", get(read::read)),
        (
            "/v1/expressions/{id}/events",
            "get",
            without_query(get(streams::events)),
        ),
        ("/v1/functions", "get", without_query(get(functions::list))),
        ("/v1/functions/{name}", "get", without_query(get(functions::get))),
        ("/v1/functions/{name}", "put", put(functions::deploy)),
        (
            "/v1/functions/{name}",
            "delete",
            without_query(delete(functions::remove)),
        ),
        (
            "/v1/functions/{name}",
            "post",
            without_query(post(functions::call)),
        ),
        (
            "/v1/functions/{name}/rollback",
            "post",
            without_query(post(functions::roll_back)),
        ),
        (
            "/v1/functions/{name}/log",
            "post",
            without_query(post(functions::log)),
        ),
        ("/v1/answers", "get", get(streams::answers)),
        ("/v1/observations", "get", get(streams::observations)),
    ]
}

/// Wraps a route that takes no query parameters. A request with any is rejected, because its author expects
/// them to have an effect.
fn without_query(handler: MethodRouter<App>) -> MethodRouter<App> {
    async fn refuse_parameters(request: Request, next: Next) -> Response {
        match read::query_parameters(request.uri()) {
            Ok(pairs) if pairs.is_empty() => next.run(request).await,
            Ok(pairs) => {
                let (first_name, _) = &pairs[0];
                // The name may be of any length, so only its start is quoted.
                let name: String = first_name.chars().take(40).collect();
                let message = format!(
                    "`{name}` is not a parameter of this path, which has none; `GET /v1/expressions/{{id}}?wait=5s` waits for an answer"
                );
                ApiError::bad_request(message).into_response()
            }
            Err(error) => error.into_response(),
        }
    }
    handler.layer(from_fn(refuse_parameters))
}

/// The router. It has no limits of its own: a `ConcurrencyLimitLayer` is cloned per connection, so each clone would count
/// for itself. The accept loop's semaphore is the limit.
pub(crate) fn router(app: App) -> Router {
    let routes = table()
        .into_iter()
        .fold(Router::new(), |router, (path, _, handler)| {
            router.route(path, handler)
        })
        // Functions define these paths and methods themselves, so OpenAPI cannot list them.
        .route("/fn/{*name_and_path}", any(http_functions::serve))
        .fallback(|| async {
            ApiError::new(
                StatusCode::NOT_FOUND,
                "not_found",
                "no such path; see /openapi.json",
            )
        })
        .method_not_allowed_fallback(|| async {
            let message = "this path does not know that method; see /openapi.json";
            ApiError::new(StatusCode::METHOD_NOT_ALLOWED, "method_not_allowed", message)
        })
        .with_state(app.clone());
    // The host is looked at before the path. A route that lacks the method would add its `Allow` to a function's response.
    Router::new()
        .fallback_service(routes)
        .layer(from_fn_with_state(app.clone(), http_functions::serve_own_host))
        .layer(from_fn(unread::close))
        .layer(from_fn_with_state(app, record_metrics))
}

/// Counts an active request until it is dropped, also when the client went away.
struct ActiveRequestGuard<'a>(&'a GatewayHandle);

impl Drop for ActiveRequestGuard<'_> {
    fn drop(&mut self) {
        self.0
            .inner
            .metrics
            .active_requests
            .fetch_sub(1, Ordering::AcqRel);
    }
}

async fn record_metrics(State(app): State<App>, request: Request, next: Next) -> Response {
    app.handle.inner.metrics.record_request_start();
    let _active = ActiveRequestGuard(&app.handle);
    let response = next.run(request).await.into_response();
    app.handle
        .inner
        .metrics
        .record_response(response.status().as_u16());
    response
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    /// The OpenAPI document and the router name the same paths and methods.
    #[test]
    fn the_document_and_the_router_agree() {
        let document: serde_json::Value = serde_json::from_str(crate::inspect::OPENAPI).unwrap();
        let documented: BTreeSet<(String, String)> = document["paths"]
            .as_object()
            .unwrap()
            .iter()
            .flat_map(|(path, methods)| {
                let methods = methods.as_object().unwrap();
                methods.keys().map(move |method| (path.clone(), method.clone()))
            })
            .collect();
        let routed: BTreeSet<(String, String)> = super::table()
            .into_iter()
            .map(|(path, method, _)| (path.into(), method.into()))
            .collect();
        assert_eq!(documented, routed);
    }
}
