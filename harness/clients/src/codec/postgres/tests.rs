//! Outcomes, lost statements and cancellations, on scripted replies.

use super::*;
use crate::codec::commands::testing::{request, respond};

/// A login, and the result of the query for standbys: none, or one.
const LOGIN: &str = "R|||| K|||a|||b ZI D|\x01|||| CSHOW| ZI";
const LOGIN_WITH_STANDBY: &str = "R|||| K|||a|||b ZI D|\x01|||\x01* CSHOW| ZI";
const EMPTY: &str = r#"ok {"rows":[],"value":null,"count":0}"#;

/// Each word is a message: its type and its body, with `|` for NUL.
fn messages(text: &str) -> Vec<u8> {
    let frame = |word: &str| {
        [
            &word.as_bytes()[..1],
            &(word.len() as u32 + 3).to_be_bytes(),
            &word.as_bytes()[1..],
        ]
        .concat()
    };
    text.replace('|', "\0").split(' ').flat_map(frame).collect()
}

fn connection() -> Postgres {
    Postgres::new(100, Arc::default(), Arc::default())
}

/// The response to `statements`, and what was sent for them.
fn exchange(codec: &mut Postgres, statements: &str, replies: &str) -> (String, String) {
    let mut out = Vec::new();
    codec.encode(0, &request(statements), &mut out).unwrap();
    let response = respond(codec, &messages(&replies.replace("LOGIN", LOGIN)), &mut out);
    (response, String::from_utf8_lossy(&out).into_owned())
}

#[test]
fn an_error_is_definite_only_if_nothing_can_have_been_committed() {
    let long = format!("LOGIN C{}|", "x".repeat(200));
    for (statements, replies, expected) in [
        ("X", "LOGIN 3 1 n 2 CX| ZI", EMPTY),
        ("X", "R|||| ZI ESERROR|C42704|| ZI 3 1 n 2 CX| ZI", EMPTY),
        ("X", "LOGIN 3 1 n 2 CX|", "no response"),
        ("X", "LOGIN 3 1 n 2 CX| ESERROR|C40001|| ZI", "fail 40001"),
        ("X", "LOGIN ESERROR|C40003|| ZI", "unknown 40003"),
        ("X", "LOGIN ESPANIC|C53100||", "unknown 53100"),
        ("X", "ESFATAL|C57P03||", "fail 57P03"),
        ("X", "R|||| ZI ESFATAL|C08P01||", "fail 08P01"),
        ("call", "LOGIN ESERROR|C23505|| ZI", "unknown 23505"),
        (
            "BEGIN; X; COMMIT",
            "LOGIN CBEGIN| ESERROR|C23505|| ZE CROLLBACK| ZI",
            "fail 23505",
        ),
        (
            "X; COMMIT; Y",
            "LOGIN CX| CCOMMIT| ESERROR|C23505|| ZI",
            "unknown 23505",
        ),
        ("BEGIN", "LOGIN CBEGIN| ZT CROLLBACK| ZI", "no response"),
        (
            "X",
            "LOGIN CX| NVWARNING|RSyncRepWaitForLSN|| ZI",
            "unknown UNCONFIRMED",
        ),
        ("X", "LOGIN CX| NVWARNING|Rexec_stmt_raise|| ZI", EMPTY),
        ("X", &long, DecodeError::TooLarge.reason()),
    ] {
        assert_eq!(
            exchange(&mut connection(), statements, replies).0,
            expected,
            "{replies}"
        );
    }
}

#[test]
fn a_request_whose_prepared_statement_is_lost_starts_over_without_names() {
    let codec = &mut connection();
    let name = codec.server.statement_name(b"X");
    assert_ne!(name, codec.server.statement_name(b"Y"));
    assert!(exchange(codec, "X", "LOGIN 3 1 n 2 CX| ZI").1.contains(&name));
    // The error of a statement that was found is the user's own.
    assert_eq!(exchange(codec, "X", "2 ESERROR|C26000|| ZI").0, "fail 26000");
    assert_eq!(exchange(codec, "X", "ESERROR|C26000|| ZI 1 n 2 CX| ZI").0, EMPTY);
    let (response, sent) = exchange(codec, "X", "ESERROR|C26000|| ZI");
    assert_eq!((response.as_str(), sent.contains(&name)), ("fail 26000", false));
}

#[test]
fn only_a_commit_that_may_wait_for_a_standby_is_not_cancelled() {
    for (login, statements, is_cancelled) in [
        (LOGIN, "X", true),
        (LOGIN_WITH_STANDBY, "X; COMMIT", true),
        (LOGIN_WITH_STANDBY, "X", false),
        (LOGIN_WITH_STANDBY, "commit; X", false),
        ("R|||| K|||a|||b ZI", "X", false),
    ] {
        let mut codec = connection();
        exchange(&mut codec, statements, login);
        let expected = is_cancelled.then_some(&b"\0\0\0\x10\x04\xd2\x16\x2e\0\0\0a\0\0\0b"[..]);
        assert_eq!(codec.cancellation().as_deref(), expected, "{login}: {statements}");
    }
}
