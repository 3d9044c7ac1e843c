//! Tests the limits on the time that the users of a closed load spend waiting.

use tally_history::{InvalidReason, TrialValidity};
use tally_reports::Reason::{BusyMachine, Driver, SettingsChanged};

use super::Disturbance;
use super::recorded::{End, PROGRAM, Trial, assert_line, busy, load};

/// One user, who spends a quarter of the trial on one of 151 requests.
fn stalled(end: End) -> Trial {
    let mut requests = load(&[(100..101, end)]);
    requests.drain(101..150);
    Trial::new(
        &format!("{PROGRAM}users = 1\nthink = '100ms'\nrequest = 'GET /'"),
        &requests,
        &[],
    )
}

#[test]
#[rustfmt::skip]
fn a_percentile_also_limits_the_share_of_time_spent_on_slower_responses() {
    let mut trial = stalled(End::Takes(5_000));
    let waited = "25% of the time waiting for slower responses";
    for (that, disturbances, result, words) in [
        ("p90(latency) < 1s", vec![], Ok(false), waited),
        ("p76(latency) < 1s", vec![], Ok(false), waited),
        ("p75(latency) < 1s", vec![], Ok(true), "!waiting"),
        ("p90(latency) < 6s", vec![], Ok(true), "!waiting"),
        // A second without CPU can delay a fifth of the requests, by a second.
        ("p90(latency) < 4500ms", vec![busy(1_000, false)], Err(BusyMachine), "machine was busy"),
        ("p90(latency) < 3500ms", vec![busy(1_000, false)], Ok(false), waited),
        ("p90(latency) < 4900ms", vec![busy(200, false)], Ok(false), waited),
        ("max(latency) < 4s", vec![busy(1_250, false)], Err(BusyMachine), "machine was busy"),
    ] {
        trial.disturbances = disturbances;
        assert_line(&trial.judge(that, ""), result, words);
    }
}

#[test]
#[rustfmt::skip]
fn a_success_rate_also_limits_the_share_of_time_spent_on_failures() {
    let mut trial = stalled(End::TimesOut(5_000));
    let waited = "25% of the time waiting for requests that failed";
    for (that, disturbances, result, words) in [
        ("success_rate >= 76%", vec![], Ok(false), waited),
        ("success_rate >= 75%", vec![], Ok(true), "!waiting"),
        ("success_rate >= 90%", vec![busy(1_000, true)], Err(BusyMachine), "machine was busy"),
        ("success_rate >= 90%", vec![busy(1_000, false)], Ok(false), waited),
        ("success_rate >= 90%", vec![busy(200, true)], Ok(false), waited),
        // The reason is the disturbance that suffices alone.
        ("success_rate >= 90%", vec![busy(200, true), Disturbance::Driver], Err(Driver), "the driver"),
    ] {
        trial.disturbances = disturbances;
        assert_line(&trial.judge(that, ""), result, words);
    }
}

#[test]
fn waits_count_only_in_a_finished_valid_trial_and_for_all_statuses() {
    let that = "success_rate >= 90%";
    let mut trial = stalled(End::TimesOut(5_000));
    assert_eq!(
        stalled(End::Takes(5_000))
            .judge("p90(latency) < 1s", "status = '2xx'")
            .held,
        Some(true)
    );
    trial.is_running = true;
    assert_eq!(trial.judge(that, "").held, Some(true));
    trial.is_running = false;
    trial.validity = TrialValidity::with([InvalidReason::SettingsChanged]);
    assert_line(&trial.judge(that, ""), Err(SettingsChanged), "cannot tell");
}

#[test]
fn a_default_leaves_the_wait_for_outstanding_requests_to_the_checker() {
    let mut trial = stalled(End::TimesOut(5_000));
    for (is_default, outstanding, held) in [(true, 0, false), (true, 1, true), (false, 1, false)] {
        trial.is_default = is_default;
        trial.counts().outstanding = outstanding;
        assert_eq!(
            trial.judge("success_rate >= 90%", "").held,
            Some(held),
            "{is_default}, {outstanding}"
        );
    }
}
