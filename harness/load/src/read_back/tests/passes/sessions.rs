//! An item may be hidden from a login or a credential that has expired, which is no loss.

use super::{Call, Case, MILLISECOND, Outcome, READ, Reply, kill, loses, not_found, sound, tables};

const PUT: &str = "{ effect = 'write', request = 'PUT /items/{{ id }}', body.key = '{{ id }}' }";
const SIGN_IN: &str = "{ request = 'POST /login', capture.token = \"json('$.token')\" }";
const EXPIRY: &str = "credentials may have expired";

fn read_with_token() -> String {
    format!("{READ}\nheaders.authorization = 'Bearer {{{{ token }}}}'\nwithin = '0s'")
}

/// The number of the login whose token or cookie the request has.
fn session(call: &Call) -> Option<usize> {
    let (_, rest) = call.request.text.split_once("session-")?;
    rest.split('-').next()?.parse().ok()
}

/// A trial whose user logs in, and the number of the last login of its load.
fn with_login(writes: u64) -> (Case, usize) {
    let case = Case::new(
        &tables(
            &format!("login = [{SIGN_IN}]\nsteps = [{PUT}]"),
            &read_with_token(),
        ),
        writes,
    );
    let logins = case.store.borrow().logins;
    (case, logins)
}

/// Reads back from a service that answers the logins of the load with `denial`, and `changes` its other replies.
fn read_expired(writes: u64, denial: &Reply, changes: impl Fn(&Call, Reply) -> Reply) -> Outcome {
    let (case, last_login) = with_login(writes);
    case.read_all(|call, reply| match session(call) {
        Some(login) if login <= last_login => denial.clone(),
        _ => changes(call, reply),
    })
}

fn sign_in_page() -> Reply {
    Reply::new(200, "Sign in").redirected_to("/sign-in")
}

#[test]
fn a_read_that_an_expired_login_spoils_is_repeated_at_once_after_a_new_one() {
    for denial in [
        Reply::new(401, ""),
        Reply::new(403, ""),
        not_found(),
        sign_in_page(),
    ] {
        let outcome = read_expired(2, &denial, sound);
        assert_eq!(outcome.stories(), ["unknown kept"; 2], "{denial:?}");
        assert_eq!(
            (outcome.count("POST /login"), outcome.read_times(0)),
            (1, vec![1, 4])
        );
        assert!(outcome.lines.iter().all(|line| line.streak == 0));
        outcome.assert_doubts(&[]);
    }
}

#[test]
fn eight_denials_in_a_row_end_a_round_which_then_goes_on_where_it_stopped() {
    let outcome = read_expired(10, &Reply::new(401, ""), sound);
    let items = Vec::from_iter(outcome.calls.iter().map(|call| call.item));
    assert_eq!(items[7..12], [Some(2), None, Some(1), Some(0), Some(9)]);
    assert!(outcome.stories().iter().all(|story| story.ends_with("kept")));
}

#[test]
fn a_miss_counts_after_a_new_login() {
    let outcome = read_expired(2, &not_found(), loses(0));
    assert_eq!(outcome.stories(), ["unknown gone", "unknown kept"]);
}

#[test]
fn a_miss_counts_without_a_new_login_if_its_session_finds_another_item_afterwards() {
    let outcome = with_login(3).0.read_all(loses(1));
    assert_eq!(outcome.stories(), ["kept", "unknown gone", "kept"]);
    assert_eq!(outcome.read_times(1), [1]);
}

#[test]
fn nothing_is_lost_if_the_user_cannot_log_in_again() {
    let outcome = read_expired(1, &not_found(), |_, _| Reply::new(503, ""));
    assert_eq!(outcome.stories(), ["unknown unknown"]);
    assert!(outcome.of(0)[1].detail.contains("could not log in again"));
}

#[test]
fn an_early_pass_logs_nobody_in_and_leaves_what_a_login_may_hide_to_the_final_one() {
    for (denial, reads) in [(Reply::new(401, ""), 8), (not_found(), 10), (sign_in_page(), 10)] {
        let outcome = with_login(10).0.read_recent(5000, |_, _| denial.clone());
        assert_eq!((outcome.lines.len(), outcome.calls.len()), (0, reads));
    }
}

#[test]
fn a_denial_is_a_failed_read_only_if_its_session_works_afterwards() {
    for (denied_item, streaks) in [(1, 1), (0, 0)] {
        let outcome = with_login(2).0.read_all(|call, reply| {
            if call.reads(denied_item) && call.repeats == 0 {
                Reply::new(401, "")
            } else {
                reply
            }
        });
        assert_eq!(
            outcome.lines.iter().filter(|line| line.streak > 0).count(),
            streaks
        );
    }
}

#[test]
fn an_expired_login_only_interrupts_a_streak() {
    for denial in [Reply::new(401, ""), not_found(), sign_in_page()] {
        let (case, last_login) = with_login(1);
        let outcome = case.read_all(|call, reply| match (call.item, call.repeats) {
            (Some(0), 0) => Reply::new(500, ""),
            (Some(0), 12..) if session(call) <= Some(last_login) => denial.clone(),
            _ => reply,
        });
        let line = outcome.lines.last().unwrap();
        assert_eq!((line.streak, line.server_errors), (64, 0));
        // The pass reads twice, and eight denials end the first attempt.
        assert_eq!(
            (outcome.read_times(0).len(), outcome.count("POST /login")),
            (2 + 8 + 64, 1)
        );
    }
}

/// Trials in which each of three iterations signs in with a step: one for a token, and one for a cookie. Each comes with
/// the number of its first login.
fn with_credentials() -> [(Case, usize); 2] {
    let by_cookie = "{ request = 'POST /login?cookie' }";
    [
        (SIGN_IN, read_with_token()),
        (by_cookie, format!("{READ}\nwithin = '0s'")),
    ]
    .map(|(sign_in, check)| {
        let case = Case::new(&tables(&format!("steps = [{sign_in}, {PUT}]"), &check), 3);
        let first_login = case.store.borrow().logins - 2;
        (case, first_login)
    })
}

#[test]
fn an_absence_counts_at_once_if_its_credential_or_an_older_one_shows_an_item() {
    for lost in [0, 1] {
        for (case, first_login) in with_credentials() {
            let outcome = case.read_all(|call, reply| {
                // Only the oldest credential shows the items of others.
                let is_allowed =
                    [Some(first_login), call.item.map(|item| first_login + item)].contains(&session(call));
                if is_allowed {
                    loses(lost)(call, reply)
                } else {
                    not_found()
                }
            });
            assert_eq!(outcome.stories()[lost], "gone? gone");
            assert!(outcome.calls.last().unwrap().at < 1000);
            outcome.assert_doubts(&[]);
        }
    }
}

#[test]
fn otherwise_it_counts_if_a_younger_credential_reaches_the_same_age_through_the_same_faults() {
    // The first two writes are `gap` apart, and the wait is a second longer.
    for (gap, younger_lasts, fault_at, doubts) in [
        (100, 1200, 5000, &[][..]),
        (100, 1100, 5000, &[EXPIRY]),
        (100, u64::MAX, 50, &[EXPIRY]),
        (29_000, u64::MAX, 0, &[]),
        (29_001, u64::MAX, 0, &[EXPIRY]),
    ] {
        for (mut case, first_login) in with_credentials() {
            case.trial.faults = vec![kill("crash", fault_at, fault_at)];
            let first = case.trial.recorder.acked(0).acked_at;
            (case.trial.recorder).update(1, |write| write.acked_at = first + gap * MILLISECOND);
            let outcome = case.read_all(|call, reply| {
                let has_expired = session(call) == Some(first_login) || call.at >= younger_lasts;
                if has_expired { not_found() } else { reply }
            });
            outcome.assert_doubts(doubts);
            assert_eq!(outcome.is_lost(0), doubts.is_empty());
        }
    }
}

#[test]
fn a_token_that_the_read_does_not_send_casts_no_doubt() {
    let case = Case::new(
        &tables(
            &format!("steps = [{SIGN_IN}, {PUT}]"),
            &format!("{READ}\nwithin = '0s'"),
        ),
        2,
    );
    assert_eq!(case.read_all(loses(0)).stories(), ["gone", "kept"]);
}
