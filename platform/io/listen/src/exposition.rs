//! Content negotiation for metrics: OpenMetrics, or the older Prometheus text format.

use std::collections::HashSet;

use hyper::HeaderMap;
use hyper::header::ACCEPT;

/// The media type of OpenMetrics.
const OPENMETRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";
/// The media type of the older text.
const PROMETHEUS: &str = "text/plain; version=0.0.4; charset=utf-8";

/// A page of metrics in the format that the request prefers, with its media type. `page` is OpenMetrics; a request that does not care gets
/// it as it is.
pub fn exposition(headers: &HeaderMap, page: String) -> (&'static str, String) {
    let accepted: Vec<&str> = headers
        .get_all(ACCEPT)
        .iter()
        .filter_map(|value| value.to_str().ok())
        .collect();
    let accepted = accepted.join(",");
    if quality(&accepted, "text/plain") > quality(&accepted, "application/openmetrics-text") {
        (PROMETHEUS, to_prometheus(&page))
    } else {
        (OPENMETRICS, page)
    }
}

/// The client's preference for a media type, from 0 to 1 (RFC 9110, 12.5.1): an exact match takes precedence over a wildcard.
fn quality(accepted: &str, wanted: &str) -> f64 {
    let top_level_type = wanted.split('/').next().unwrap_or(wanted);
    let mut best_specificity = 0;
    let mut best_weight = 0.0;
    // A range looks like `text/plain;version=0.0.4;q=0.5`.
    for range in accepted.split(',') {
        let mut parts = range.split(';').map(str::trim);
        let name = parts.next().unwrap_or_default().to_ascii_lowercase();
        let specificity = match name.split_once('/') {
            _ if name == wanted => 3,
            Some((kind, "*")) if kind == top_level_type => 2,
            Some(("*", "*")) => 1,
            _ => continue,
        };
        let weight = parts.find_map(|part| part.strip_prefix("q=").or_else(|| part.strip_prefix("Q=")));
        let weight = weight.map_or(1.0, |text| text.parse().unwrap_or(0.0));
        // One type may be named several times with different versions; the highest weight counts.
        if specificity > best_specificity || (specificity == best_specificity && weight > best_weight) {
            best_specificity = specificity;
            best_weight = weight;
        }
    }
    best_weight
}

/// Converts a page to the older text format, which describes a counter under the name of its samples and has no end marker.
fn to_prometheus(page: &str) -> String {
    let counters: HashSet<&str> = page
        .lines()
        .filter_map(|line| line.strip_prefix("# TYPE ")?.strip_suffix(" counter"))
        .collect();
    let mut text = String::with_capacity(page.len() + 8 * counters.len());
    for line in page.lines().filter(|line| *line != "# EOF") {
        // `# TYPE calls counter` becomes `# TYPE calls_total counter`.
        let counter_description = ["# HELP ", "# TYPE "].into_iter().find_map(|prefix| {
            let (name, rest) = line.strip_prefix(prefix)?.split_once(' ')?;
            counters.contains(name).then_some((prefix, name, rest))
        });
        match counter_description {
            Some((prefix, name, rest)) => text.extend([prefix, name, "_total ", rest]),
            None => text.push_str(line),
        }
        text.push('\n');
    }
    text
}

#[cfg(test)]
mod tests {
    use hyper::header::HeaderValue;

    use super::*;

    const PAGE: &str = "# HELP a Things.\n# TYPE a counter\na_total{b=\"c\"} 1\n# HELP d Level.\n# TYPE d gauge\nd 2\n# EOF\n";

    fn negotiate(accept: &str) -> (&'static str, String) {
        let mut headers = HeaderMap::new();
        headers.insert(ACCEPT, HeaderValue::from_str(accept).unwrap());
        exposition(&headers, PAGE.to_owned())
    }

    /// A scraper gets the format it asks for, and OpenMetrics if it has no preference.
    #[test]
    fn the_format_follows_the_accept_header() {
        let newest = "application/openmetrics-text;version=1.0.0;q=0.5,application/openmetrics-text;version=0.0.1;q=0.4,\
                      text/plain;version=1.0.0;q=0.3,text/plain;version=0.0.4;q=0.2,*/*;q=0.1";
        for (accept, kind) in [
            ("text/plain; version=0.0.4", PROMETHEUS),
            ("text/plain;version=0.0.4;q=1,*/*;q=0.1", PROMETHEUS),
            ("TEXT/*", PROMETHEUS),
            ("application/openmetrics-text;q=0.2, text/plain;q=0.7", PROMETHEUS),
            ("application/openmetrics-text;q=0, */*", PROMETHEUS),
            (newest, OPENMETRICS),
            ("*/*", OPENMETRICS),
            ("text/html,application/xhtml+xml,*/*;q=0.8", OPENMETRICS),
            ("application/json", OPENMETRICS),
        ] {
            assert_eq!(negotiate(accept).0, kind, "{accept}");
        }
        assert_eq!(
            exposition(&HeaderMap::new(), PAGE.to_owned()),
            (OPENMETRICS, PAGE.to_owned())
        );
    }

    /// In the older text a counter is described under the name that its samples have.
    #[test]
    fn counter_metadata_gets_the_total_suffix() {
        let expected = "# HELP a_total Things.\n# TYPE a_total counter\na_total{b=\"c\"} 1\n# HELP d Level.\n# TYPE d gauge\nd 2\n";
        assert_eq!(negotiate("text/plain").1, expected);
    }
}
