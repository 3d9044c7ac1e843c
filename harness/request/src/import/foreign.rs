//! Recognizes formats that users try to import and that are not supported, so that the error can name them.

const EXPORT_ADVICE: &str =
    "export the requests as curl commands or record them as a HAR file, and import that";

/// The name of the format that a text begins in, and what to do instead; none if it is not a known unsupported one.
pub fn unsupported_format(file_start: &str) -> Option<(&'static str, &'static str)> {
    let is_json_with = |markers: &[&str]| {
        file_start.trim_start().starts_with('{') && markers.iter().any(|marker| file_start.contains(marker))
    };
    let has_line_starting = |markers: &[&str]| {
        file_start
            .lines()
            .any(|line| markers.iter().any(|marker| line.starts_with(marker)))
    };

    // A HAR file may contain any of the markers below in a request body.
    if super::is_har(file_start) && file_start.contains("\"entries\"") {
        return None;
    }
    // Playwright saves a recording as `.har.zip`.
    let name_and_advice = if file_start.starts_with("PK\x03\x04") {
        (
            "a workbook or a ZIP archive",
            "unpack it, or save the sheet as `CSV UTF-8`",
        )
    } else if is_json_with(&["\"_postman_id\"", "schema.getpostman.com", "schema.postman.com"]) {
        ("a Postman collection", EXPORT_ADVICE)
    } else if is_json_with(&["\"__export_format\""]) || has_line_starting(&["type: collection.insomnia.rest"])
    {
        ("an Insomnia export", EXPORT_ADVICE)
    } else if super::is_curl(file_start) {
        // The remaining markers may occur in the body of a curl command.
        return None;
    } else if ["from 'k6", "from \"k6"]
        .iter()
        .any(|marker| file_start.contains(marker))
    {
        ("a k6 script", EXPORT_ADVICE)
    } else if has_line_starting(&["<jmeterTestPlan"]) {
        ("a JMeter test plan", EXPORT_ADVICE)
    } else if has_line_starting(&["from locust", "import locust"]) {
        ("a Locust file", EXPORT_ADVICE)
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
    };
    Some(name_and_advice)
}
