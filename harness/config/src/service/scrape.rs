//! `[[scrape]]`: the Prometheus endpoints of a service, and the series that a run keeps of them.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tally_request::{Name, Request, Template};

use super::Service;
use super::scenario::Sampled;
use crate::diagnose::Diagnostics;
use crate::document::Node;
use crate::keys;
use crate::keys::{Kind, Table};

/// Each metric gets a panel of the timeline.
const MAX_METRICS: usize = 12;

keys! {
    pub(crate) struct ScrapeKeys in "[[scrape]]" {
        /// Where the metrics are, in Prometheus's text format: a path of the target, such as `/metrics`, or a URL, such as
        /// `http://127.0.0.1:{{ port.admin }}/metrics`. Only a path gets the headers of `[target]`.
        url: Option<String>, required;
        /// The headers of the request.
        headers: Vec<(String, Template)> = Kind::Headers;
        /// The time from one scrape to the next.
        every: Duration = Kind::duration(100, 60_000), default "1s";
        /// The series to keep, each under a name for expectations: `metric.queue = 'jobs_waiting{queue="mail"}'`. All series with
        /// these labels are added up. `rate(SERIES)` is a counter's increase per second.
        metric: Vec<Sampled> = Kind::Pairs;
    }
    @instead {
        "interval" | "scrape_interval" => "use `every`",
        "series" | "metrics" | "query" => "name each series: `metric.queue = \"jobs_waiting\"`",
    }
}

/// A Prometheus endpoint.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Scrape {
    /// The scheme, host and port of its server; none for the target.
    pub origin: Option<Template>,
    /// The request for its metrics.
    pub request: Request,
    /// The time between two of them.
    pub every: Duration,
    /// The series to keep, by the name of their metric.
    pub metrics: BTreeMap<String, Selector>,
}

/// Some series of an endpoint, as PromQL selects them: `rate(requests_total{code="500"})`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Selector {
    /// Their name.
    pub name: String,
    /// The labels that they must have. An empty value selects those without that label.
    pub labels: BTreeMap<String, String>,
    /// Whether their increase per second is kept instead of their value.
    pub is_rate: bool,
}

impl Selector {
    fn parse(text: &str) -> Option<Self> {
        let rated = text
            .trim()
            .strip_prefix("rate(")
            .and_then(|rest| rest.strip_suffix(')'));
        // A selector is the line of a sample without its value.
        let line = format!("{} 0", rated.unwrap_or(text));
        let mut parsed = prometheus_parse::Scrape::parse([Ok(line)].into_iter()).ok()?;
        let sample = parsed
            .samples
            .pop()
            .filter(|_| text.trim_end().ends_with([')', '}']) || !text.trim().contains(' '))?;
        Some(Self {
            labels: sample
                .labels
                .iter()
                .map(|(name, value)| (name.clone(), value.clone()))
                .collect(),
            name: sample.metric,
            is_rate: rated.is_some(),
        })
    }
}

pub(crate) fn read_scrapes(
    tables: &[Table<ScrapeKeys>],
    service: &Service,
    diagnostics: &mut Diagnostics,
) -> Vec<Scrape> {
    let mut names: Vec<&str> = Vec::new();
    let mut scrapes = Vec::new();
    for table in tables {
        let keys = &table.keys;
        if keys.metric.is_empty() {
            let help = "add `metric.queue = \"jobs_waiting\"`";
            table.report_incomplete("[[scrape]] names no series", help, diagnostics);
        }
        let mut metrics = BTreeMap::new();
        for Sampled {
            name,
            expression: (text, node),
        } in &keys.metric
        {
            if names.contains(&name.as_str()) {
                diagnostics.report_duplicate_name(&node.place, "metric", name);
            } else if names.len() == MAX_METRICS {
                let message = format!("a file scrapes at most {MAX_METRICS} metrics");
                diagnostics
                    .at(&node.place, "F0205", message)
                    .label("one too many")
                    .help("leave some out");
            }
            names.push(name);
            metrics.extend(selector(text, node, diagnostics).map(|selector| (name.clone(), selector)));
        }

        match keys.url.as_deref().map(|url| split_url(url, service)) {
            Some(Ok((origin, mut request))) => {
                request.headers.clone_from(&keys.headers);
                scrapes.push(Scrape {
                    origin,
                    request,
                    every: keys.every,
                    metrics,
                });
            }
            Some(Err(message)) => {
                table
                    .invalid("url", "F0204", message, diagnostics)
                    .label("here")
                    .help(
                        "write `/metrics` for an HTTP target, or `http://127.0.0.1:{{ port.admin }}/metrics`",
                    );
            }
            None => {}
        }
    }
    scrapes
}

fn selector(text: &str, node: &Node, diagnostics: &mut Diagnostics) -> Option<Selector> {
    Selector::parse(text).or_else(|| {
        diagnostics
            .at(&node.place, "F0204", format!("`{}` does not select a series", text.escape_debug()))
            .label("here")
            .help("write `NAME`, `NAME{LABEL=\"VALUE\"}` or `rate(NAME)`; the rest of PromQL is not available, and matching series are added up");
        None
    })
}

/// The origin of `url`, unless it is a path, and the request for it.
fn split_url(url: &str, service: &Service) -> Result<(Option<Template>, Request), String> {
    let host_start = ["http://", "https://"]
        .iter()
        .find(|scheme| url.starts_with(*scheme));
    let path_start = host_start.map_or(0, |scheme| {
        url[scheme.len()..]
            .find('/')
            .map_or(url.len(), |length| scheme.len() + length)
    });
    let (origin, path) = url.split_at(path_start);
    if origin.is_empty() && (!path.starts_with('/') || service.syntax().is_some()) {
        return Err("this is neither a URL nor a path of an HTTP target".to_owned());
    }
    if origin.contains('@') {
        return Err("a login goes into `headers`, not into the URL".to_owned());
    }
    let whole = Template::parse(url).map_err(|invalid| invalid.message)?;
    if !whole
        .names()
        .all(|name| matches!(name, Name::Environment(_) | Name::Port(_)))
    {
        return Err("the URL of a scrape knows only `port` and `env`".to_owned());
    }
    let request = Request::parse(&format!("GET /{}", path.trim_start_matches('/')));
    let origin = host_start.map(|_| Template::parse(origin)).transpose();
    origin
        .and_then(|origin| Ok((origin, request?)))
        .map_err(|invalid| invalid.message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_selector_has_a_name_and_exact_labels() {
        let selector = Selector::parse(r#" rate(a_total{code="5\"0", x=""}) "#).unwrap();
        assert_eq!((&*selector.name, selector.is_rate), ("a_total", true));
        assert_eq!(selector.labels.values().collect::<Vec<_>>(), ["5\"0", ""]);
        assert!(!Selector::parse("a:b").unwrap().is_rate);
        for promql in [
            "",
            "a 5",
            "a + b",
            "sum(a)",
            "rate(a[1m])",
            r#"a{b=~"c"}"#,
            r#"a{b!="c"}"#,
            "a{b=c}",
            "# a",
        ] {
            assert_eq!(Selector::parse(promql), None, "{promql}");
        }
    }
}
