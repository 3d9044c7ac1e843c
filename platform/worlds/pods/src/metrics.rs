//! The external metrics adapter: the metrics of the layers for Kubernetes' own autoscaler
//! (`external.metrics.k8s.io/v1beta1`).
//!
//! | metric | value, with label `operation` |
//! |---|---|
//! | `tally_layer_depth` | tasks that wait or are in flight on the layer, as the scheduler last told |
//! | `tally_layer_rate` | tasks per second enqueued in the last ten seconds |
//!
//! The API server finds it by an APIService (deploy/base/hpa/queue) and proxies to it; the types are those of
//! k8s.io/metrics/pkg/apis/external_metrics/v1beta1.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use serde_json::{Value, json};
use tally_listen::{Certificate, Page, Pages, serve_pages};
use tally_model::{ByLayer, Instant, Layer, Observation, Step};
use tally_ports::Clock;
use tally_process::{Error, RoleContext, World};
use tally_roles::autoscaler;
use tokio::sync::mpsc;

use crate::hints;
use crate::selector::Selector;
use crate::serving::bind;

/// The root path of the external metrics API.
const API_PATH: &str = "/apis/external.metrics.k8s.io/v1beta1";
const DEPTH_METRIC: &str = "tally_layer_depth";
const RATE_METRIC: &str = "tally_layer_rate";
/// The window over which rates are averaged.
const RATE_WINDOW: Duration = Duration::from_secs(10);
const CERTIFICATE_NAMES: [&str; 2] = ["metrics.tally-system.svc", "metrics"];
/// Capacity of the channel for enqueue hints.
const HINT_CAPACITY: usize = 1_024;

/// Serves the adapter on `address`.
pub(crate) async fn start<W: World>(
    context: &RoleContext<W>,
    address: std::net::SocketAddr,
) -> Result<(), Error> {
    let certificate =
        Certificate::generate(&CERTIFICATE_NAMES).map_err(|error| Error::Start(error.to_string()))?;
    let rates = Arc::new(Rates::default());
    let (sender, mut receiver) = mpsc::channel(HINT_CAPACITY);
    hints::forward_arrivals(context, sender);
    let shared_rates = Arc::clone(&rates);
    let clock = context.clock;
    context.tasks.spawn(async move {
        while let Some(event) = receiver.recv().await {
            if let autoscaler::Event::Enqueued { layer, count } = event {
                shared_rates.count(clock.now(), layer, count);
            }
        }
    });
    let adapter = Arc::new(Adapter {
        context: context.clone(),
        rates,
        over_threshold: Mutex::default(),
    });
    let pages: Pages = Arc::new(move |path, query| {
        let adapter = Arc::clone(&adapter);
        Box::pin(async move { adapter.page(&path, &query).await })
    });
    let listener = bind(address).await?;
    let shutdown = context.shutdown.clone().cancelled_owned();
    context
        .tasks
        .spawn(serve_pages(listener, certificate, pages, shutdown));
    Ok(())
}

struct Adapter<W: World> {
    context: RoleContext<W>,
    rates: Arc<Rates>,
    /// Layers that were above the threshold when they were last asked for.
    over_threshold: Mutex<ByLayer<bool>>,
}

impl<W: World> Adapter<W> {
    async fn page(&self, path: &str, query: &str) -> Page {
        if path == API_PATH {
            return (200, discovery_document().to_string());
        }
        let (metric, layers) = match parse_request(path, query, &self.context.platform.initial_layers()) {
            Ok(requested) => requested,
            Err((code, problem)) => return (code, failure_status(code, &problem).to_string()),
        };
        let mut items = Vec::new();
        for layer in layers {
            let value = self.value(metric, layer).await;
            self.observe_response(metric, layer, &value);
            match value {
                Ok(value) => items.push(item(metric, layer, &value, now_rfc3339())),
                Err(problem) => return (503, failure_status(503, &problem).to_string()),
            }
        }
        let list = json!({
            "kind": "ExternalMetricValueList", "apiVersion": "external.metrics.k8s.io/v1beta1", "metadata": {}, "items": items,
        });
        (200, list.to_string())
    }

    async fn value(&self, metric: &str, layer: Layer) -> Result<String, String> {
        if metric == RATE_METRIC {
            return Ok(self.rates.rate_quantity(self.context.clock.now(), layer));
        }
        let reply = self.context.layer_depth(layer).await;
        let depth = reply.map_err(|error| error.to_string())?;
        let depth = depth.visible + depth.in_flight;
        self.observe_threshold(layer, depth);
        Ok(depth.to_string())
    }

    /// Records every response: these and the current scale are the only inputs of a live autoscaler.
    fn observe_response(&self, metric: &str, layer: Layer, answer: &Result<String, String>) {
        let observation = Observation::new(self.context.clock.now(), Step::MetricServed)
            .with_layer(layer)
            .with_metric(metric);
        self.context.observe(&match answer {
            Ok(quantity) => match parse_quantity(quantity) {
                Some(value) => observation.with_value(value),
                None => observation.with_note(format!("{quantity} is not a number")),
            },
            Err(problem) => observation.with_note(problem),
        });
    }

    /// The metric counts as visible when its first value above the threshold is served.
    fn observe_threshold(&self, layer: Layer, depth: u64) {
        let is_above = depth > u64::from(self.context.platform.threshold);
        let was_above = {
            let mut over_threshold = self.over_threshold.lock().unwrap_or_else(PoisonError::into_inner);
            std::mem::replace(&mut over_threshold[layer], is_above)
        };
        if is_above && !was_above {
            let observation =
                Observation::new(self.context.clock.now(), Step::MetricVisible).with_layer(layer);
            self.context.observe(
                &observation
                    .with_value(depth as f64)
                    .with_note("external metric served"),
            );
        }
    }
}

/// For each layer, when tasks were recently enqueued and how many, oldest first.
#[derive(Debug, Default)]
struct Rates(Mutex<ByLayer<VecDeque<(Instant, u64)>>>);

impl Rates {
    fn count(&self, now: Instant, layer: Layer, count: u64) {
        let mut layers = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let arrivals = &mut layers[layer];
        evict_expired(arrivals, now);
        arrivals.push_back((now, count));
    }

    /// Tasks per second as a Kubernetes quantity in thousandths: 2.5 is `2500m`.
    fn rate_quantity(&self, now: Instant, layer: Layer) -> String {
        let mut layers = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let arrivals = &mut layers[layer];
        evict_expired(arrivals, now);
        let total: u64 = arrivals.iter().map(|(_, count)| count).sum();
        format!("{}m", total * 1000 / RATE_WINDOW.as_secs())
    }
}

fn evict_expired(arrivals: &mut VecDeque<(Instant, u64)>, now: Instant) {
    while arrivals
        .front()
        .is_some_and(|(at, _)| now.since(*at) > RATE_WINDOW)
    {
        arrivals.pop_front();
    }
}

/// An error response: HTTP status and message.
type Refusal = (u16, String);

/// The metric that a request asks for, and which of `layers`.
fn parse_request(path: &str, query: &str, layers: &[Layer]) -> Result<(&'static str, Vec<Layer>), Refusal> {
    // The path is `<API_PATH>/namespaces/<namespace>/<metric>`.
    let metric = path
        .strip_prefix(API_PATH)
        .and_then(|rest| rest.strip_prefix("/namespaces/")?.split_once('/'))
        .and_then(|(_namespace, metric)| {
            [DEPTH_METRIC, RATE_METRIC]
                .into_iter()
                .find(|known| *known == metric)
        })
        .ok_or_else(|| (404, "there is no such metric".to_owned()))?;
    let selector = Selector::from_query(query).map_err(|problem| (400, problem))?;
    let wanted = |layer: &Layer| selector.matches("operation", &layer.to_string());
    Ok((metric, layers.iter().copied().filter(wanted).collect()))
}

/// Parses a quantity that this adapter wrote: whole, or in thousandths.
fn parse_quantity(quantity: &str) -> Option<f64> {
    match quantity.strip_suffix('m') {
        Some(milli) => milli.parse::<f64>().ok().map(|milli| milli / 1000.0),
        None => quantity.parse().ok(),
    }
}

fn item(metric: &str, layer: Layer, value: &str, timestamp: String) -> Value {
    json!({
        "metricName": metric, "metricLabels": { "operation": layer.to_string() }, "timestamp": timestamp, "value": value,
    })
}

fn discovery_document() -> Value {
    let resource = |name: &str| {
        json!({
            "name": name, "singularName": "", "namespaced": true, "kind": "ExternalMetricValueList", "verbs": ["get"],
        })
    };
    json!({
        "kind": "APIResourceList", "apiVersion": "v1", "groupVersion": "external.metrics.k8s.io/v1beta1",
        "resources": [resource(DEPTH_METRIC), resource(RATE_METRIC)],
    })
}

fn failure_status(code: u16, message: &str) -> Value {
    json!({ "kind": "Status", "apiVersion": "v1", "status": "Failure", "message": message, "code": code })
}

fn now_rfc3339() -> String {
    jiff::Timestamp::now().to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A request names a metric and a layer as HorizontalPodAutoscalers do; anything else is not found.
    #[test]
    fn requests_are_read_as_kubernetes_writes_them() {
        let path = |metric: &str| format!("{API_PATH}/namespaces/tally-workers/{metric}");
        let parse_request = |path: &str, query: &str| parse_request(path, query, &Layer::OPERATORS);
        let depth = parse_request(&path(DEPTH_METRIC), "labelSelector=operation%3Dmul");
        assert_eq!(depth, Ok((DEPTH_METRIC, vec![Layer::Mul])));
        let all = parse_request(&path(RATE_METRIC), "");
        assert_eq!(all, Ok((RATE_METRIC, Layer::OPERATORS.to_vec())));
        let two = parse_request(&path(DEPTH_METRIC), "labelSelector=operation+in+%28add%2Cdiv%29");
        assert_eq!(two, Ok((DEPTH_METRIC, vec![Layer::Add, Layer::Div])));
        assert_eq!(
            parse_request(&path(DEPTH_METRIC), "labelSelector=operation%3Dpow"),
            Ok((DEPTH_METRIC, vec![]))
        );
        let refused = |path: &str, query| parse_request(path, query).map_err(|(code, _)| code);
        assert_eq!(refused(&path("cpu"), ""), Err(404));
        assert_eq!(refused("/apis", ""), Err(404));
        assert_eq!(
            refused(&path(DEPTH_METRIC), "labelSelector=operation%3E1"),
            Err(400)
        );
    }

    /// Rates count what came in the window, and only on their layer.
    #[test]
    fn a_rate_counts_only_its_window() {
        let rates = Rates::default();
        let at = |seconds| Instant::from_nanos(0) + Duration::from_secs(seconds);
        rates.count(at(1), Layer::Add, 40);
        rates.count(at(5), Layer::Add, 10);
        assert_eq!(rates.rate_quantity(at(6), Layer::Add), "5000m");
        assert_eq!(rates.rate_quantity(at(12), Layer::Add), "1000m");
        assert_eq!(rates.rate_quantity(at(12), Layer::Sub), "0m");
    }
}
