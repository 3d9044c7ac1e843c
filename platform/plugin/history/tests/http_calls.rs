//! The rules for HTTP requests to functions, each on a history with one planted defect.

use tally_checkers::{CheckReport, Options, Safety};
use tally_history::{
    Cause, Completion, FrameWriter, Op, RequestRecord, Status, Timing, TrialReader, TrialTime,
};
use tally_model::{Failure, Outcome, RequestId};
use tally_platform_history::{
    Audit, CertificateCheck, Comparison, Found, HistoryLine, HttpCall, Obstacle, RequestOutcome, registry,
};

fn correct() -> Comparison {
    let outcome = Outcome::Text("http 200 aa".to_owned());
    Comparison {
        function: "api".to_owned(),
        computed: outcome.clone(),
        outcome,
        was_received: true,
        certificate: CertificateCheck::Valid,
    }
}

/// What the client saw of a request, and what the audit found if the response named a certificate.
type Request = (Result<u16, Cause>, Option<Found>);

fn check(requests: &[Request]) -> CheckReport {
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("http-functions.json"), "{}").unwrap();
    let trial = TrialReader::at(directory.path());
    let mut history = FrameWriter::create(&trial.history_path()).unwrap();
    for (n, (response, found)) in (0..).zip(requests) {
        let timing = Timing {
            sent: Some(TrialTime(1)),
            done: response.ok().map(|_| TrialTime(2)),
            ..Timing::default()
        };
        let (outcome, cause) = match *response {
            Ok(200) => (RequestOutcome::Ok, None),
            Ok(_) => (RequestOutcome::Unknown, Some(Cause::Status)),
            Err(cause) => (RequestOutcome::Unknown, Some(cause)),
        };
        let record = RequestRecord {
            op: Op::new(n, 0, "GET /fn/api", TrialTime::START),
            done: Completion {
                cause,
                ..Completion::new(outcome, response.ok().map(Status::Http), timing)
            },
        };
        history.line(&serde_json::json!({ "asked": record })).unwrap();
        if let (Ok(status), Some(found)) = (*response, found.clone()) {
            let id = RequestId(n.into());
            history
                .line(&HistoryLine::Call(HttpCall { n, id, status, found }))
                .unwrap();
        }
    }
    history.flush().unwrap();
    registry().check(&trial, &Options::default()).unwrap()
}

/// The verdict on `request` beside a correct one, and the names of the violations.
fn judge(request: Request) -> (Safety, Vec<String>) {
    let report = check(&[(Ok(200), Some(Found::Answer(correct()))), request]);
    let found = report.counts().filter(|(_, count)| *count > 0);
    (report.safety, found.map(|(name, _)| name.to_owned()).collect())
}

fn answer(change: impl FnOnce(&mut Comparison)) -> Found {
    let mut comparison = correct();
    change(&mut comparison);
    Found::Answer(comparison)
}

#[test]
fn each_defect_is_found_under_its_name() {
    let other_outcome = || answer(|found| found.outcome = Outcome::Text("http 200 bb".to_owned()));
    let forged = answer(|found| {
        found.certificate = CertificateCheck::Flawed {
            name: "signature".to_owned(),
            detail: String::new(),
        };
    });
    for (status, found, safety, name) in [
        (200, other_outcome(), Safety::Unsafe, "wrong"),
        // A wrong answer counts even if the client had stopped waiting for it.
        (504, other_outcome(), Safety::Unsafe, "wrong"),
        (
            200,
            answer(|found| found.was_received = false),
            Safety::Unsafe,
            "wrong",
        ),
        (
            502,
            answer(|found| found.was_received = false),
            Safety::Unsafe,
            "wrong",
        ),
        (
            200,
            Found::Failure(Failure::DeadLettered),
            Safety::Unsafe,
            "wrong",
        ),
        (504, Found::Nothing, Safety::Unsafe, "lost"),
        (200, forged, Safety::Unsafe, "uncertified"),
        (504, Found::Overdue, Safety::Broken, "overdue"),
        (200, Found::Nothing, Safety::Broken, "non_monotonic"),
    ] {
        let judged = judge((Ok(status), Some(found.clone())));
        assert_eq!(judged, (safety, vec![name.to_owned()]), "{status} {found:?}");
    }
}

#[test]
fn an_error_that_hides_no_answer_is_no_violation() {
    for request in [
        (Ok(504), Some(answer(|found| found.was_received = false))),
        (Ok(500), Some(Found::Failure(Failure::DeadLettered))),
        (Ok(429), None),
        (Err(Cause::Reset), None),
    ] {
        assert_eq!(judge(request.clone()), (Safety::Clean, vec![]), "{request:?}");
    }
}

#[test]
fn what_was_not_compared_is_never_a_pass() {
    for request in [
        (Ok(200), None),
        (Ok(200), Some(Found::Unknown(Obstacle::Expired))),
        (Ok(504), Some(Found::Unknown(Obstacle::Stopped))),
        (Err(Cause::Timeout), None),
        (Err(Cause::Stopped), None),
    ] {
        assert_eq!(
            judge(request.clone()),
            (Safety::Incomplete, vec![]),
            "{request:?}"
        );
    }
    assert_eq!(check(&[(Ok(429), None)]).safety, Safety::Incomplete);
}

#[test]
fn only_certificates_that_exist_count_as_verified() {
    let without = answer(|found| found.certificate = CertificateCheck::NotIssued);
    let report = check(&[
        (Ok(200), Some(without)),
        (Ok(200), Some(Found::Answer(correct()))),
    ]);
    let audit = Audit::of(&report.extra);
    assert_eq!(
        (report.reads, audit.certificates_audited, audit.uncertified),
        (2, 1, 1)
    );
}
