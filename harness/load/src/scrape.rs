//! Scrapes the service's Prometheus endpoints during the load.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use prometheus_parse::{Sample, Value};
use tally_base::nanos;
use tally_clients::Endpoint;
use tally_config::{Scrape, Selector};
use tally_core::Context as _;
use tally_history::{SCRAPES, TrialTime};
use tally_request::Scope;
use tally_supervisor::poll_until;
use tally_trial::{Trial, TrialError};

use crate::client::ServiceClient;
use crate::protocol::PreparedRequest;
use crate::requests::{self, flawed};
use crate::{address, origins};

/// A scrape that takes longer has failed.
const TIMEOUT: Duration = Duration::from_secs(5);
/// So many nanoseconds before the load's end, a scrape that is a little late still counts as one of the load.
const LAST_SCRAPE_LEAD: u64 = 50_000_000;
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// One endpoint.
#[derive(Debug)]
pub(crate) struct Scraper<'a> {
    spec: &'a Scrape,
    /// The addresses that it may have. The first scrape leaves the one that responded.
    endpoints: Mutex<Vec<Endpoint>>,
    request: PreparedRequest,
    /// The metrics that some series has matched.
    matched: Mutex<BTreeSet<&'a str>>,
}

/// The values of the series that one selector matches, by their labels.
type Matches = BTreeMap<String, f64>;

impl<'a> Scraper<'a> {
    /// Another server than the target must be allowed like it, and gets none of its credentials.
    pub(crate) fn new(client: &ServiceClient<'_>, spec: &'a Scrape) -> Result<Self, TrialError> {
        let (service, scope) = (&client.service, &client.scope);
        let (endpoints, request) = if let Some(origin) = &spec.origin {
            let url = requests::origins::url(origin, scope)?;
            let mut foreign = origins::without_target_settings(service);
            (foreign.client, foreign.loads) = Default::default();
            let addresses = address::addresses(&foreign, &url)?.into_iter();
            let endpoints =
                addresses.map(|address| address::endpoint(&foreign, &url, address, &Scope::default()));
            (
                endpoints.collect::<Result<_, _>>()?,
                PreparedRequest::to_origin(&spec.request, scope, url.secure, &url.authority()),
            )
        } else {
            (
                vec![client.options().endpoint],
                PreparedRequest::new(&spec.request, service, scope, &client.url.authority()),
            )
        };
        Ok(Self {
            spec,
            endpoints: Mutex::new(endpoints),
            request: request.map_err(|invalid| flawed("[[scrape]]", invalid))?,
            matched: Mutex::default(),
        })
    }

    /// The URL as the experiment has it.
    fn url(&self) -> String {
        let origin = self.spec.origin.as_ref().map_or("", |origin| origin.text());
        format!("{origin}{}", self.spec.request.path.text())
    }

    /// Waits up to `timeout` for the first metrics, so that a wrong URL does not cost a whole run.
    pub(crate) fn await_metrics(&self, timeout: Duration, trial: &Trial<'_>) -> Result<(), TrialError> {
        let until = Instant::now() + timeout;
        let give_up = || Instant::now() >= until || trial.is_cancelled();
        let scraped = poll_until(RETRY_INTERVAL, give_up, || self.scrape().map(drop));
        scraped.map_err(|why| TrialError::Setup(format!("`{}` cannot be scraped: {why}", self.url())))
    }

    /// The samples that the endpoint shows now.
    fn scrape(&self) -> Result<Vec<Sample>, String> {
        let mut endpoints = self.endpoints.lock().unwrap_or_else(PoisonError::into_inner);
        let mut fetched = Err("it has no address".to_owned());
        for endpoint in endpoints.clone() {
            fetched = (self.request.fetch(&endpoint, "", TIMEOUT)).map_err(|error| error.to_string());
            if fetched.is_ok() {
                *endpoints = vec![endpoint];
                break;
            }
        }
        let response = fetched?;
        if response.status() != 200 {
            return Err(format!("it responds with status {}", response.status()));
        }
        samples(&String::from_utf8_lossy(
            response.body().map_err(|error| error.to_string())?,
        ))
    }

    /// Scrapes on schedule until `is_over`.
    pub(crate) fn run(&self, trial: &Trial<'_>, is_over: &dyn Fn() -> bool) {
        let (start, every) = (trial.start().instant, nanos(self.spec.every));
        let mut previous: Option<(u64, Vec<Matches>)> = None;
        let mut due = 0;
        loop {
            tally_core::sleep_until(start + Duration::from_nanos(due), is_over);
            if is_over() {
                return;
            }
            let sent = trial.now();
            let scraped = self.scrape();
            let at = trial.now();
            let selectors = self.spec.metrics.values();
            let matches = (scraped.as_ref().ok()).map(|samples| {
                selectors
                    .map(|selector| select(selector, samples))
                    .collect::<Vec<_>>()
            });

            let mut values = BTreeMap::new();
            for (index, (name, selector)) in self.spec.metrics.iter().enumerate() {
                let now = matches
                    .as_ref()
                    .map(|all| &all[index])
                    .filter(|now| !now.is_empty());
                if now.is_some() {
                    self.matched
                        .lock()
                        .unwrap_or_else(PoisonError::into_inner)
                        .insert(name);
                }
                let value = now.and_then(|now| match &previous {
                    _ if !selector.is_rate => Some(now.values().sum()),
                    Some((then, before)) => Some(increase(&before[index], now)? * 1e9 / (at - then) as f64),
                    None => None,
                });
                values.insert(name.clone(), value.filter(|value: &f64| value.is_finite()));
            }
            let line = tally_history::Scrape {
                sent: TrialTime(sent),
                at: TrialTime(at),
                values,
                error: scraped.err(),
            };
            trial.write(|writer| writer.lines(SCRAPES)?.line(&line));
            previous = matches.map(|matches| (at, matches));
            due = next_due(at, every, trial.plan.measure_end());
        }
    }

    /// A warning with its remedy for each metric that no series has matched.
    pub(crate) fn warnings(&self) -> Vec<(String, String)> {
        let matched = self.matched.lock().unwrap_or_else(PoisonError::into_inner);
        let unmatched = self
            .spec
            .metrics
            .iter()
            .filter(|(name, _)| !matched.contains(name.as_str()));
        let warning = |(name, selector): (&String, &Selector)| {
            (
                format!("`metric.{name}` has no data: `{}` showed no series `{}` with these labels", self.url(), selector.name),
                "compare it with what the endpoint shows; many libraries show a series only after its first event".to_owned(),
            )
        };
        unmatched.map(warning).collect()
    }
}

/// When the first scrape after `now` is due. The schedule counts back from just before `load_end`, when a growing value is highest.
/// No two scrapes are closer than half of `every`, which keeps a rate meaningful.
fn next_due(now: u64, every: u64, load_end: u64) -> u64 {
    let (earliest, offset) = (now + every / 2, load_end.saturating_sub(LAST_SCRAPE_LEAD) % every);
    earliest.saturating_sub(offset).next_multiple_of(every) + offset
}

/// Without the `# TYPE` lines, a histogram's buckets and a summary's quantiles are series like any other.
fn samples(text: &str) -> Result<Vec<Sample>, String> {
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    let parsed = prometheus_parse::Scrape::parse(lines.clone().map(|line| Ok(line.to_owned())));
    let samples = parsed.map_err(|error| error.to_string())?.samples;
    // The parser skips what it cannot read, and a sum would then lack that series.
    match lines.filter(|line| !line.trim().is_empty()).count() - samples.len() {
        0 => Ok(samples),
        invalid => Err(format!(
            "{invalid} line(s) of its response are not in Prometheus's text format"
        )),
    }
}

fn select(selector: &Selector, samples: &[Sample]) -> Matches {
    let has_labels = |sample: &Sample| {
        (selector.labels.iter()).all(|(name, value)| sample.labels.get(name).unwrap_or_default() == value)
    };
    let selected = samples
        .iter()
        .filter(|sample| sample.metric == selector.name && has_labels(sample));
    let valued = selected.filter_map(|sample| match sample.value {
        Value::Untyped(value) => Some((sample.labels.to_string(), value)),
        _ => None,
    });
    valued.collect()
}

/// By how much counters have grown. A new one began at zero. None if one fell or went: the program was restarted, and what
/// it had counted before that is unknown.
fn increase(before: &Matches, now: &Matches) -> Option<f64> {
    let has_grown =
        |(labels, earlier): (&String, &f64)| now.get(labels).is_some_and(|value| value >= earlier);
    (before.iter().all(has_grown)).then(|| now.values().sum::<f64>() - before.values().sum::<f64>())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn matches(text: &str, name: &str, labels: &[(&str, &str)]) -> Matches {
        let labels = labels
            .iter()
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        let selector = Selector {
            name: name.to_owned(),
            labels: labels.collect(),
            is_rate: false,
        };
        select(&selector, &samples(text).unwrap())
    }

    #[test]
    fn series_are_selected_by_name_and_labels() {
        let text = "# TYPE t histogram\nt_bucket{le=\"1\",p=\"a\"} 2\nt_bucket{le=\"1\",p=\"b\"} 3e0 17\n\
                    t_bucket{le=\"+Inf\"} 9\r\n\nt_bucket_other 100\n";
        let sum = |labels| matches(text, "t_bucket", labels).values().sum::<f64>() as u32;
        assert_eq!([sum(&[]), sum(&[("le", "1")]), sum(&[("p", "")])], [14, 5, 9]);
        assert!(matches(text, "t", &[]).is_empty());
        assert!(
            samples("<html>\nup 1\n</html>")
                .unwrap_err()
                .starts_with("2 line(s)")
        );
    }

    #[test]
    fn the_end_of_the_load_is_scraped() {
        let next = |now: &u64| Some(next_due(now + 1, 1_000_000_000, 3_200_000_000));
        let due = std::iter::successors(Some(0), next).map(|nanos| nanos / 1_000_000);
        assert_eq!(due.take(4).collect::<Vec<_>>(), [0, 1_150, 2_150, 3_150]);
    }

    #[test]
    fn a_counter_that_was_reset_has_no_increase() {
        let of = |text| matches(text, "c", &[]);
        let before = of("c{a=\"1\"} 5");
        assert_eq!(increase(&before, &of("c{a=\"1\"} 7\nc{a=\"2\"} 1")), Some(3.0));
        assert_eq!(increase(&before, &of("c{a=\"1\"} 4\nc{a=\"2\"} 9")), None);
        assert_eq!(increase(&before, &of("c{a=\"2\"} 9")), None);
        assert_eq!(increase(&of(""), &before), Some(5.0));
    }
}
