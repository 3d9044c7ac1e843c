//! Experiments with a service of the user's own.

use tally_config::{Plan, parse};

const ORDERS: &str = r#"
version = 1
name = "orders"
phases = { warmup = "1s", measure = "10s", drain = "10s" }
[target]
command = ["./orders", "--port", "{{ port }}"]
ready = "GET /healthz"
headers = { authorization = "Bearer {{ env.TOKEN }}" }
[[load]]
name = "create"
pattern = "constant"
rate = "20/s"
data = "users.csv"
request = "POST /orders"
body = '{"key": "{{ id }}", "user": "{{ row.user }}"}'
[[check]]
name = "created"
that = "status == 201 && json('$.key') == id"
[[check]]
name = "kept"
request = "GET /orders/{{ id }}"
that = "status == 200 && json('$.user') == row.user"
when = "after"
[[fault]]
name = "crash"
kind = "kill"
at = "2s"
for = "2s"
[[expect]]
that = "lost == 0 && success_rate >= 60% && answer_gap < 5s"
"#;

/// Everything that a service needs is read, and goes through JSON unchanged, as a stored run has it.
#[test]
fn a_service_is_read_whole() {
    let experiment = parse(ORDERS, tally_faults::format()).unwrap();
    let service = experiment.service().unwrap();
    assert_eq!(service.programs[0].name, "service");
    assert_eq!(service.loads[0].requests[0].line(), "POST /orders");
    assert_eq!(service.checks_of("create", false).count(), 1);
    assert_eq!(service.checks_of("create", true).count(), 1);
    assert_eq!(experiment.faults[0].selector.program.as_deref(), Some("service"));
    let plan = Plan::expand(&experiment, tally_faults::format());
    assert_eq!(plan.schedule.len(), 220);
    let text = serde_json::to_string(&experiment).unwrap();
    let again: tally_config::Experiment = serde_json::from_str(&text).unwrap();
    assert_eq!(again, experiment);
    let other = parse(
        &ORDERS.replace("POST /orders", "PUT /orders"),
        tally_faults::format(),
    )
    .unwrap();
    assert_ne!(
        Plan::expand(&other, tally_faults::format()).fingerprint,
        plan.fingerprint
    );
    let words = tally_config::explain(&experiment, tally_faults::format());
    assert!(
        words.contains("POST /orders, with the rows of users.csv in a cycle"),
        "{words}"
    );
}

/// Each conflict between values is reported once, at its place, with a remedy.
#[test]
fn what_does_not_fit_is_told_at_its_place() {
    for (old, new, place, help) in [
        ("json('$.key') == id", "json('$.key') = id", "=", "write `==`"),
        ("{{ row.user }}", "{{ rwo.user }}", "rwo", "did you mean `row`?"),
        (
            "request = \"POST /orders\"\n",
            "",
            "[[load]]",
            "add `request = \"GET /\"`: the method and path to send",
        ),
        (
            "kind = \"kill\"",
            "kind = \"kill\"\nselector = \"app=a\"",
            "selector",
            "name one of the programs",
        ),
        (
            "kind = \"kill\"",
            "kind = \"kill\"\nprogram = \"servce\"",
            "\"servce\"",
            "did you mean `service`?",
        ),
        (
            "command = [\"./orders\", \"--port\", \"{{ port }}\"]",
            "",
            "[target]",
            "add `url = ",
        ),
        (
            "when = \"after\"",
            "",
            "request",
            "add `when = \"after\"`, or remove it",
        ),
        (
            "rate = \"20/s\"",
            "rate = \"30000/s\"",
            "\"create\"",
            "at most 20000/s are allowed",
        ),
    ] {
        let text = ORDERS.replacen(old, new, 1);
        assert_ne!(text, ORDERS, "{old}");
        let diagnostics = parse(&text, tally_faults::format()).unwrap_err();
        let found = diagnostics.iter().find(|problem| {
            let span = problem.span.map_or_default(|span| &text[span.start..span.end]);
            span.starts_with(place) && problem.help.as_deref().unwrap_or_default().starts_with(help)
        });
        assert!(found.is_some(), "{new}: {diagnostics:#?}");
    }
}

/// A build without a plug-in says what a file without `[target]` lacks.
#[test]
fn without_a_plugin_a_file_needs_a_target() {
    let text = "version = 1\nname = 'x'\nphases = { measure = '1s' }\n\
                load = [{ name = 'a', pattern = 'constant', rate = '5/s', request = 'GET /' }]";
    let diagnostics = parse(text, tally_faults::format()).unwrap_err();
    let messages: Vec<&str> = diagnostics.iter().map(|found| found.message.as_str()).collect();
    assert_eq!(messages, ["`[target]` is missing in the file"]);
}

#[test]
fn requests_without_a_limit_on_errors_have_to_succeed_outside_the_faults() {
    let expected = |tables: &str| {
        let text = format!(
            "version = 1\nname = 'a'\nphases = {{ measure = '5s' }}\ntarget = {{ command = ['store', '{{{{ port }}}}'] }}\n\
             [[load]]\nname = 'page'\nrate = '9/s'\nrequest = 'GET /'\n{tables}"
        );
        let expectations = parse(&text, tally_faults::format()).unwrap().expectations;
        let texts: Vec<_> = expectations
            .iter()
            .map(|one| format!("{} ({})", one.text(), one.when))
            .collect();
        texts.join(", ")
    };
    assert_eq!(expected(""), "success_rate >= 99% (measure)");
    let fault = "[[fault]]\nname = 'crash'\nkind = 'kill'\nat = '1s'\nfor = '1s'";
    assert_eq!(expected(fault), "success_rate >= 99% (steady)");
    assert_eq!(
        expected("[[expect]]\nthat = 'error_rate < 50%'"),
        "error_rate < 50% (measure)"
    );
    let model = "[[load]]\nname = 'kv'\nrate = '9/s'\nmodel = 'counter'\nadd = 'POST /{{ key }}'\nread = 'GET /{{ key }}'\n\
                 [[expect]]\nthat = 'wrong == 0'";
    assert_eq!(
        expected(model),
        "wrong == 0 (measure), success_rate >= 99% [load page] (measure), success_rate >= 99% [load kv] (measure)"
    );
}
