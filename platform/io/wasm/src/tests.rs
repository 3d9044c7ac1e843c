//! Guests that behave, and guests that reach each limit.

mod agreement;
mod cache;
mod guest;
mod handlers;

use std::time::Duration;

use tally_expression::Call;
use tally_model::function::{Variables, Version};
use tally_model::http::HttpRequest;
use tally_model::{Failure, Instant, Outcome};

use crate::{Completion, Program, embed_variables};
use guest::{CGI_ENVIRONMENT, ECHO, endless_loop, guest, slow_loop};

fn call_with(arguments: &[&str]) -> Call {
    Call {
        name: "f".into(),
        version: Version([0; 32]),
        arguments: arguments.iter().map(ToString::to_string).collect(),
        request: None,
    }
}

/// The outcome as text, which must be the same in a second call.
fn run(data: &str, body: &str, arguments: &[&str]) -> String {
    let program = Program::compile(&guest(data, body)).unwrap();
    let call = call_with(arguments);
    let outcome = program.call(&call, Duration::MAX).unwrap().outcome;

    assert_eq!(program.call(&call, Duration::MAX).unwrap().outcome, outcome);
    assert_eq!(Outcome::try_from(outcome.to_string()).unwrap(), outcome);
    outcome.to_string()
}

#[test]
fn output_is_a_number_or_text_and_never_a_failure() {
    assert_eq!(run("", ECHO, &["-1/3\n"]), "-1/3");
    assert_eq!(run("", ECHO, &["a", "b"]), "text:a\nb");
    assert_eq!(run("", ECHO, &[]), "text:");
    assert_eq!(run("", ECHO, &["error:trap"]), "text:error:trap");
    assert_eq!(
        run("", &format!("{ECHO} (call $exit (i32.const 0))"), &["7"]),
        "7"
    );

    let longest = "x".repeat(16 << 10);
    assert_eq!(run("", ECHO, &[&longest]), format!("text:{longest}"));
}

#[test]
fn each_limit_ends_in_a_named_failure() {
    let write = "(call $write (i32.const 1) (i32.const 3))";
    for (data, body, expected) in [
        ("", endless_loop().as_str(), "error:out_of_fuel:"),
        (
            "",
            "(loop (call $write (i32.const 2) (i32.const 500000)) (br 0))",
            "error:out_of_fuel:",
        ),
        ("", "(call $main)", "error:trap:`f` trapped: call stack exhausted"),
        (
            "",
            "(drop (memory.grow (i32.const 1017))) unreachable",
            "more than 64 MiB",
        ),
        (
            "abc",
            &format!("(loop {write} (br 0))"),
            "error:bad_output:`f` wrote more than 16 KiB",
        ),
        (r"ab\ff", write, "error:bad_output:"),
        (r"\ef\bf\bf", write, "error:bad_output:"),
        (
            "why",
            "(call $write (i32.const 2) (i32.const 3)) (call $exit (i32.const 4))",
            "status 4; standard error: why",
        ),
    ] {
        let outcome = run(data, body, &[]);
        assert!(
            outcome.contains(expected) && outcome.len() < 8 << 10,
            "{body}: {outcome}"
        );
    }
}

#[test]
fn a_guest_sees_nothing_of_its_host() {
    let nan = "(i32.reinterpret_f32 (f32.div (f32.load (i32.const 64)) (f32.load (i32.const 64))))";
    let seconds = "(drop (call $time (i32.const 0) (i64.const 0) (i32.const 64)))
        (i32.wrap_i64 (i64.div_u (i64.load (i32.const 64)) (i64.const 1000000000)))";
    for (value, expected) in [
        (nan, 0x7fc0_0000),
        (seconds, 946_684_800),
        ("(call $prestat (i32.const 3) (i32.const 64))", 8),
        ("(call $random (i32.const -1) (i32.const -1))", 21),
    ] {
        let outcome = run("", &format!("{value} (call $exit)"), &[]);
        assert_eq!(outcome, format!("error:exit:`f` exited with status {expected}"));
    }

    let random = "(drop (call $random (i32.const 64) (i32.const 4))) (call $exit (i32.load (i32.const 64)))";
    assert_ne!(run("", random, &["a"]), run("", random, &["b"]));
}

#[test]
fn only_wasi_commands_compile() {
    for (text, expected) in [
        ("(module)", "not a WASI command"),
        (r#"(module (import "env" "f" (func)))"#, "imports `env.f`"),
        (
            r#"(module (memory (export "memory") 1025) (func (export "_start")))"#,
            "64 MiB",
        ),
        ("(module (func (result i32)))", "invalid"),
    ] {
        let error = Program::compile(&wat::parse_str(text).unwrap()).unwrap_err();
        assert!(error.to_string().contains(expected), "{error}");
    }
}

#[test]
fn a_brief_call_gives_the_full_outcome_or_none() {
    let call = call_with(&["7"]);
    let briefly = |body: &str| Program::compile(&guest("", body)).unwrap().call_briefly(&call);

    assert_eq!(briefly(ECHO).unwrap().outcome, Outcome::Value("7".into()));
    assert_eq!(briefly(&endless_loop()), None);
}

#[test]
fn a_call_whose_fuel_lasts_too_long_is_stopped_without_a_certifiable_outcome() {
    // The second never uses up a portion of its fuel between two WASI calls.
    for body in [&slow_loop(), "(loop (drop (call $read)) (br 0))"] {
        let program = Program::compile(&guest("", body)).unwrap();
        let completion = program.call(&call_with(&[]), Duration::from_millis(20)).unwrap();
        assert_eq!(completion.outcome, Outcome::Error(Failure::Deadline));
    }
}

#[test]
fn growth_beyond_a_limit_fails_for_the_guest_and_is_no_failure_of_the_host() {
    for (definitions, growth) in [
        ("", "(memory.grow (i32.const -1))"),
        ("", "(memory.grow (i32.const 65528))"),
        (
            "(table 1 2 funcref)",
            "(table.grow (ref.null func) (i32.const 2))",
        ),
        (
            "(table 1 funcref)",
            "(table.grow (ref.null func) (i32.const 200000))",
        ),
    ] {
        let module = guest::guest_with(definitions, "", &format!("(call $exit {growth})"));
        let completion = Program::compile(&module)
            .unwrap()
            .call(&call_with(&[]), Duration::MAX);
        assert!(completion.unwrap().log.contains("status -1"), "{growth}");
    }
    let bounded = r#"(module (memory (export "memory") 1 2) (func (export "_start") (drop (memory.grow (i32.const 2)))))"#;
    let program = Program::compile(&wat::parse_str(bounded).unwrap()).unwrap();
    assert!(program.call(&call_with(&[]), Duration::MAX).is_ok());
}

#[test]
fn no_call_sees_what_another_left_in_its_memory_or_table() {
    // Exits with the sum of what it finds in its data, in a grown page, and in the table, and then changes all three.
    let body = "(drop (memory.grow (i32.const 100)))
        (i32.add (i32.load (i32.const 64)) (i32.load (i32.const 6000000))) (i32.add (ref.is_null (table.get (i32.const 0))))
        (memory.fill (i32.const 64) (i32.const 9) (i32.const 7000000)) (table.set (i32.const 0) (ref.func $main))
        (call $exit)";
    let engine = crate::engine::Engine::new(None).unwrap();
    let programs = [r"\07", r"\02"].map(|data| {
        Program::compile_in(&engine, &guest::guest_with("(table 1 funcref)", data, body)).unwrap()
    });
    for index in [0, 0, 1, 0, 1, 1] {
        let log = programs[index].call(&call_with(&[]), Duration::MAX).unwrap().log;
        assert!(log.ends_with(["status 8", "status 3"][index]), "{log}");
    }
}

#[test]
fn a_module_that_is_cut_short_is_refused() {
    let module = [crate::ECHO_MODULE, b"\0\x09\x04name"].concat();
    for length in [module.len(), module.len() - 6, module.len() - 10] {
        let error = Program::compile(&module[..length]).unwrap_err();
        assert!(matches!(error, crate::BadModule::Invalid(_)), "{length}: {error}");
    }
}

#[test]
fn a_start_section_runs_once_and_first_with_the_fuel_and_the_time_of_its_call() {
    let outcome = |start: &str, cpu_time| {
        let text = format!(
            r#"(module (memory (export "memory") 1) (global $count (mut i32) (i32.const 0))
                (func (export "_start") (if (i32.ne (global.get $count) (i32.const 3000000)) (then unreachable)))
                (func $first {start}) (start $first))"#
        );
        let program = Program::compile(&wat::parse_str(text).unwrap()).unwrap();
        program.call(&call_with(&[]), cpu_time).unwrap().outcome
    };
    let count = "(loop (global.set $count (i32.add (global.get $count) (i32.const 1)))
        (br_if 0 (i32.lt_u (global.get $count) (i32.const 3000000))))";

    assert_eq!(
        outcome(count, Duration::MAX),
        tally_expression::outcome_of_result("")
    );
    assert!(matches!(
        outcome(&endless_loop(), Duration::MAX),
        Outcome::FailedCall(Failure::OutOfFuel, _)
    ));
    assert_eq!(
        outcome(&slow_loop(), Duration::from_millis(20)),
        Outcome::Error(Failure::Deadline)
    );
}

/// Each of these instructions needs more fuel than there is between two pauses.
#[test]
fn a_pause_repeats_no_instruction() {
    let body = "(drop (memory.grow (i32.const 500)))
        (memory.fill (i32.const 0) (i32.const 1) (i32.const 30000000))
        (call $exit (i32.add (memory.size) (i32.load8_u (i32.const 29999999))))";
    assert_eq!(run("", body, &[]), "error:exit:`f` exited with status 509");
}

fn serve(data: &str, body: &str, seed: &str) -> Completion {
    let mut variables = Variables::default();
    variables.set("HTTP_TIMEOUT", "ours=secret").unwrap();
    let module = embed_variables(guest(data, body), &variables, &[7; 32]);

    let headers = [
        ("host", "[::1]:81"),
        ("cookie", "a=1"),
        ("cookie", "b=2"),
        ("timeout", "theirs"),
    ];
    let request = HttpRequest {
        method: "PUT".into(),
        target: "/fn/f/a%20b%00?c=%20".into(),
        headers: headers.map(|(name, value)| (name.into(), value.into())).into(),
        client: "::1".into(),
        time: Instant::from_nanos(77_000_000_000),
        seed: seed.into(),
        body: b"abc".to_vec(),
    };
    let call = Call {
        request: Some(request),
        ..call_with(&[])
    };
    Program::compile(&module)
        .unwrap()
        .call(&call, Duration::MAX)
        .unwrap()
}

#[test]
fn a_cgi_program_sees_its_request_and_its_variables() {
    let completion = serve(r"Status: 200\n\n", CGI_ENVIRONMENT, "");
    let response = completion.response.unwrap();
    assert_eq!(completion.outcome, response.outcome(""));
    assert_eq!(
        String::from_utf8(response.body).unwrap().replace('\0', "|"),
        "CONTENT_LENGTH=3|GATEWAY_INTERFACE=CGI/1.1|HTTP_CONTENT_LENGTH=3|HTTP_COOKIE=a=1; b=2|\
         HTTP_HOST=[::1]:81|HTTP_TIMEOUT=ours=secret|\
         PATH_INFO=/a b\u{fffd}|QUERY_STRING=c=%20|REMOTE_ADDR=::1|REQUEST_METHOD=PUT|REQUEST_URI=/fn/f/a%20b%00?c=%20|\
         SCRIPT_NAME=/fn/f|SERVER_NAME=[::1]|SERVER_PORT=81|SERVER_PROTOCOL=HTTP/1.1|SERVER_SOFTWARE=tally|"
    );
    assert!(completion.log.contains("HTTP_TIMEOUT=***"), "{}", completion.log);
}

#[test]
fn equal_responses_to_two_requests_have_different_digests() {
    let [first, second] = ["a", "b"].map(|seed| serve(r"Status: 200\n\n", CGI_ENVIRONMENT, seed));
    assert_eq!(first.response.unwrap(), second.response.unwrap());
    assert_ne!(first.outcome, second.outcome);
}

#[test]
fn a_request_decides_time_and_randomness() {
    let seconds = "(drop (call $time (i32.const 0) (i64.const 0) (i32.const 64)))
        (call $exit (i32.wrap_i64 (i64.div_u (i64.load (i32.const 64)) (i64.const 1000000000))))";
    assert_eq!(serve("", seconds, "").log, "tally: `f` exited with status 77");

    let random = "(drop (call $random (i32.const 64) (i32.const 4))) (call $exit (i32.load (i32.const 64)))";
    assert_eq!(serve("", random, "a"), serve("", random, "a"));
    assert_ne!(serve("", random, "a"), serve("", random, "b"));
}

#[test]
fn the_standard_error_of_a_failed_cgi_program_is_only_logged() {
    let completion = serve(
        "why",
        "(call $write (i32.const 2) (i32.const 3)) (call $exit (i32.const 4))",
        "",
    );
    assert_eq!(completion.outcome.text(), "error:exit:`f` exited with status 4");
    assert_eq!(completion.log, "why\ntally: `f` exited with status 4");
}
