//! Recognizes formats that users try to import and that are not supported, so that the error can name them.

const FROM_CURL: &str = "export the requests as curl commands or record them as a HAR file, and import that";

/// The name of the format that a text begins in, and what to do instead; none if it is not a known unsupported one.
pub fn unsupported_format(start: &str) -> Option<(&'static str, &'static str)> {
    let is_json_with =
        |marks: &[&str]| start.trim_start().starts_with('{') && marks.iter().any(|mark| start.contains(mark));
    let has_line_starting = |marks: &[&str]| {
        start
            .lines()
            .any(|line| marks.iter().any(|mark| line.starts_with(mark)))
    };

    // A recording or a curl command may carry any of these as a body.
    let is_har = super::is_har(start) && start.contains("\"entries\"");
    Some(if is_har {
        return None;
    } else if is_json_with(&["\"openapi\"", "\"swagger\""]) || has_line_starting(&["openapi:", "swagger:"]) {
        ("an OpenAPI description", FROM_CURL)
    } else if is_json_with(&["\"_postman_id\"", "schema.getpostman.com", "schema.postman.com"]) {
        ("a Postman collection", FROM_CURL)
    } else if is_json_with(&["\"__export_format\""]) || has_line_starting(&["type: collection.insomnia.rest"])
    {
        ("an Insomnia export", FROM_CURL)
    } else if super::is_curl(start) {
        return None;
    } else if ["from 'k6", "from \"k6"].iter().any(|mark| start.contains(mark)) {
        ("a k6 script", FROM_CURL)
    } else if has_line_starting(&["<jmeterTestPlan"]) {
        ("a JMeter test plan", FROM_CURL)
    } else if has_line_starting(&["from locust", "import locust"]) {
        ("a Locust file", FROM_CURL)
    } else if has_line_starting(&["fetch(", "await fetch(", "Invoke-WebRequest", "Invoke-RestMethod"]) {
        (
            "a request in JavaScript or PowerShell",
            "in the browser, choose `Copy as cURL`",
        )
    } else if has_line_starting(&["GET ", "POST ", "PUT ", "PATCH ", "DELETE "])
        || is_json_with(&["\"method\""]) && is_json_with(&["\"url\""])
    {
        (
            "a list of requests",
            "vegeta targets need no import: `tally load URL --targets FILE`",
        )
    } else {
        return None;
    })
}
