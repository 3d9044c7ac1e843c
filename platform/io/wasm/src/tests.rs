//! Guests that behave, and guests that reach each limit.

mod guest;

use tally_expression::Call;
use tally_model::Outcome;
use tally_model::function::Version;

use crate::Program;
use guest::{ECHO, endless_loop, guest};

/// The outcome as text, which must be the same in a second call.
fn run(data: &str, body: &str, arguments: &[&str]) -> String {
    let program = Program::compile(&guest(data, body)).unwrap();
    let call = Call {
        name: "f".into(),
        version: Version([0; 32]),
        arguments: arguments.iter().map(ToString::to_string).collect(),
    };
    let outcome = program.call(&call).unwrap();

    assert_eq!(program.call(&call).unwrap(), outcome);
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
    let call = Call {
        name: "f".into(),
        version: Version([0; 32]),
        arguments: vec!["7".into()],
    };
    let briefly = |body: &str| Program::compile(&guest("", body)).unwrap().call_briefly(&call);

    assert_eq!(briefly(ECHO), Some(Outcome::Value("7".into())));
    assert_eq!(briefly(&endless_loop()), None);
}
