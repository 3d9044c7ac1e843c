//! How many iterations a rehearsal sends, and when it refuses the trial.

use std::time::Duration;

use super::{
    CREATE, Case, DELETE, EXISTS, INSERT, LOOK, NAMED, PAID, PAY, PRICE, PRICED, Reply, acknowledged, check,
    flow, flow_with, listing, load, single, undeclared,
};

const TIMEOUT: Duration = Duration::from_secs(3);

fn put() -> String {
    single("PUT /{{ id }}?name={{ id }}", "/{{ id }}", NAMED)
}

#[test]
fn a_write_that_works_is_sent_once_between_two_reads() {
    let case = Case::new(&put()).rehearsed();
    assert_eq!(case.refusal, None);
    assert_eq!(case.methods(), "GET PUT GET");
    assert_eq!(case.changes(), "request=Write");
    let table = case.table();
    assert!(table.has_seen_absence && table.has_seen_content && table.holds_without_redirect);
    assert!(!table.has_failing_content && !table.may_know_numbers && table.slow_steps.is_empty());
    case.assert_doubts(&[]);
}

#[test]
fn iterations_count_down_from_below_the_two_reserved_numbers() {
    let case = Case::failing(&put(), "PUT", 0..1, Reply::new(503, "")).rehearsed();
    let requests = case.service.requests.borrow();
    for (request, number) in [(1, i32::MAX - 2), (3, i32::MAX - 3)] {
        assert!(
            requests[request]
                .path()
                .starts_with(&format!("/case-{number}-1?"))
        );
    }
}

#[test]
fn only_a_failure_that_may_pass_is_retried_and_at_most_four_times() {
    for (reply, writes) in [
        (Reply::new(400, ""), 1),
        (Reply::TIMEOUT, 1),
        (Reply::new(401, ""), 5),
        (Reply::new(429, ""), 5),
        (Reply::new(503, ""), 5),
    ] {
        for tables in [put(), flow(&[CREATE, PRICE], PRICED)] {
            let case = Case::failing(&tables, "PUT", 0..99, reply.clone()).rehearsed();
            assert_eq!(case.methods(), ["GET PUT"].repeat(writes).join(" "), "{reply:?}");
            assert_eq!(
                case.elapsed_ms() / 200,
                writes as u64 - 1,
                "a pause before each retry"
            );
            assert_eq!(case.refusal, None);
        }
    }
}

#[test]
fn a_check_is_refused_only_if_it_holds_in_none_of_five_iterations() {
    for (dropped, writes, is_refused) in [(1, 2, false), (4, 5, false), (5, 5, true)] {
        let case = Case::failing(&put(), "PUT", 0..dropped, acknowledged()).rehearsed();
        assert_eq!((case.count("PUT"), case.refusal.is_some()), (writes, is_refused));
        case.assert_doubts(if is_refused {
            &["`kept` never held before the load `shop` began: after PUT /case-"]
        } else {
            &[]
        });
    }
}

#[test]
fn a_check_is_not_refused_while_a_write_has_not_had_its_chance() {
    let tables = flow(&[CREATE, &format!("{PAY}, if = 'status == 299'")], PAID);
    assert_eq!(Case::new(&tables).rehearsed().refusal, None);
    assert!(
        Case::new(&flow(&[CREATE, LOOK], PAID))
            .rehearsed()
            .refusal
            .is_some()
    );
}

#[test]
fn an_ignored_update_is_tried_again_and_doubted_if_it_never_shows() {
    let tables = flow(&[CREATE, PRICE], PRICED);
    let once = Case::failing(&tables, "PATCH", 0..1, acknowledged()).rehearsed();
    assert_eq!(
        (once.count("PATCH"), once.changes().as_str()),
        (2, "create=Write price=Update")
    );
    once.assert_doubts(&[]);

    let always = Case::failing(&tables, "PATCH", 0..99, acknowledged()).rehearsed();
    assert_eq!((always.count("PATCH"), &always.refusal), (5, &None));
    always.assert_doubts(&["no check sees the effect of the step `shop.price`", "after PATCH"]);
    assert!(always.table().has_failing_content);

    let tables = flow(&[CREATE, &undeclared(PRICE)], PRICED);
    assert_eq!(
        Case::failing(&tables, "PATCH", 0..2, acknowledged())
            .rehearsed()
            .count("PATCH"),
        3
    );
}

#[test]
fn each_request_of_a_rotation_is_tried_up_to_eight_iterations() {
    for (requests, writes) in [(2, 2), (3, 3), (9, 8)] {
        let lines: Vec<_> = (0..requests)
            .map(|kind| format!("{{ request = 'PUT /{{{{ id }}}}?name={{{{ id }}}}&kind={kind}' }}"))
            .collect();
        let tables =
            load("shop", &format!("requests = [{}]", lines.join(", "))) + &check("kept", "/{{ id }}", NAMED);
        let case = Case::new(&tables).rehearsed();
        assert_eq!((case.count("PUT"), case.table().steps.len()), (writes, writes));
    }
}

#[test]
fn a_rare_step_is_both_taken_and_skipped() {
    let case = Case::new(&flow(&[CREATE, &format!("{DELETE}, chance = 0.01")], NAMED)).rehearsed();
    assert_eq!((case.count("PUT"), case.count("DELETE")), (2, 1));
    assert_eq!(case.changes(), "create=Write delete=Delete");
}

#[test]
fn a_rehearsal_ends_after_a_hundred_steps() {
    for (logins, writes) in [(99, 1), (100, 0)] {
        let idle = format!("name = 'idle', request = 'POST /login', repeat = {logins}");
        let case = Case::new(&flow(&[&idle, CREATE], NAMED)).rehearsed();
        assert_eq!((case.count("POST"), case.count("PUT")), (logins, writes));
        assert_eq!(
            case.count("GET"),
            2 * writes,
            "nothing is read before the first write is due"
        );
    }
}

#[test]
fn a_load_is_skipped_without_a_check_or_after_a_refusal() {
    let other = load("other", "request = 'POST /?name={{ id }}'");
    let unchecked = Case::new(&(put() + "load = 'shop'\n" + &other)).rehearsed();
    assert_eq!(unchecked.methods(), "GET PUT GET");

    let later = Case::failing(&(put() + &other), "PUT", 0..99, acknowledged()).rehearsed();
    assert_eq!((later.refusal.is_some(), later.count("POST")), (true, 0));
}

#[test]
fn only_an_inferred_step_that_never_works_refuses_the_trial() {
    let steps = [CREATE, "name = 'guess', request = 'POST /login'", DELETE];
    for (keys, status, failures, is_refused) in [
        ("inferred = true", 400, 0, false),
        ("inferred = true", 400, 99, true),
        ("inferred = true", 503, 1, false),
        ("", 400, 99, false),
    ] {
        let case = Case::failing(
            &flow_with(keys, &steps, NAMED),
            "POST",
            0..failures,
            Reply::new(status, ""),
        );
        let cause = case.rehearsed().refusal.map(|doubt| doubt.cause);
        assert_eq!(
            cause.is_some(),
            is_refused,
            "{keys} {status} {failures}: {cause:?}"
        );
        assert!(
            cause.is_none_or(
                |cause| cause.contains("1 inferred") && cause.contains("`shop.guess`: POST /login")
            )
        );
    }
}

#[test]
fn an_assigned_key_needs_a_mark_in_the_reply() {
    let marked = Case::new(&flow(&[INSERT], EXISTS)).rehearsed();
    assert_eq!(
        (&marked.refusal, marked.table().returns_marks),
        (&None, Some(true))
    );
    assert_eq!(
        marked.methods(),
        "POST GET GET GET",
        "a second read for the mark, and one of a made-up item"
    );
    assert_eq!(marked.table().absent_replies.len(), 1);

    let compared = Case::new(&flow(&[INSERT], NAMED)).rehearsed();
    assert_eq!(
        (&compared.refusal, compared.methods().as_str()),
        (&None, "POST GET GET")
    );

    let unmarked = Case::new(&flow(&[&INSERT.replace("name={{ id }}&", "")], EXISTS)).rehearsed();
    let passing_notice = Case::failing(&flow(&[INSERT], EXISTS), "GET", 1..99, acknowledged()).rehearsed();
    for case in [unmarked, passing_notice] {
        assert!(
            case.refusal
                .unwrap()
                .cause
                .contains("knows an item only by its id")
        );
    }
}

#[test]
fn a_miss_that_the_large_numbers_may_explain_refuses_nothing_and_teaches_nothing() {
    let numbered = "PUT /{{ id }}?name={{ id }}&price={{ n }}";
    // The request, the condition and the dropped writes; the rehearsed steps, and whether the service may know the numbers.
    for (request, that, dropped, expected) in [
        (numbered, NAMED, 0, (1, false)),
        (numbered, NAMED, 1, (1, true)),
        (numbered, NAMED, 99, (0, true)),
        (numbered, "json('$.price') == n", 99, (0, false)),
        (numbered, "json('$.price') == 5", 0, (0, false)),
        ("PUT /{{ id }}?name={{ id }}", NAMED, 1, (1, false)),
    ] {
        let case = Case::failing(
            &single(request, "/{{ id }}", that),
            "PUT",
            0..dropped,
            acknowledged(),
        )
        .rehearsed();
        let table = case.table();
        assert_eq!(
            (table.steps.len(), table.may_know_numbers),
            expected,
            "{request} {that} {dropped}"
        );
        assert_eq!(case.refusal, None);
    }
}

#[test]
fn a_flow_is_rehearsed_late_only_once_and_only_if_it_wrote_without_a_rehearsal() {
    let late_writes = |case: &Case| {
        let before = case.count("PUT");
        case.trial.reader(&case.service).rehearse_late(TIMEOUT).unwrap();
        (case.count("PUT") - before, case.table().steps.len())
    };
    let tables = flow(&[CREATE, PRICE], PRICED);
    assert_eq!(late_writes(&Case::new(&tables).loaded(1)), (1, 2));
    assert_eq!(late_writes(&Case::new(&tables)), (0, 0));
    assert_eq!(late_writes(&Case::new(&tables).rehearsed().loaded(1)), (0, 2));
    assert_eq!(late_writes(&Case::new(&put()).loaded(1)), (0, 0));

    let broken = Case::failing(&tables, "GET", 0..999, Reply::new(404, "")).loaded(1);
    assert_eq!([late_writes(&broken), late_writes(&broken)], [(5, 0), (0, 0)]);
}

#[test]
fn a_second_rehearsal_says_whether_a_new_item_behaves_as_before() {
    let again = |case: Case| {
        let case = case.rehearsed();
        let encore = case
            .trial
            .reader(&case.service)
            .rehearse_again(0, 0, None, TIMEOUT)
            .unwrap();
        (encore.works, encore.has_grown)
    };
    let tables = flow(&[CREATE, DELETE], PRICED);
    assert_eq!(again(Case::new(&tables)), (Some(true), false));
    assert_eq!(again(Case::new(&listing())), (Some(true), true));
    assert_eq!(
        again(Case::failing(&put(), "PUT", 1..99, acknowledged())),
        (Some(false), false)
    );
    assert_eq!(
        again(Case::failing(&tables, "PUT", 1..99, Reply::new(400, ""))),
        (None, false)
    );
    for reply in [Reply::new(400, ""), acknowledged()] {
        assert_eq!(
            again(Case::failing(&tables, "DELETE", 1..99, reply)),
            (Some(true), false)
        );
    }

    let mut deletes = 0..;
    let only_marks_later = Case::with(&tables, move |store, request| {
        (request.method() == "DELETE" && deletes.next()? > 0).then(|| {
            store.items.get_mut(&request.path()[1..]).unwrap()["price"] = 0.into();
            acknowledged()
        })
    });
    assert_eq!(again(only_marks_later), (Some(false), false));
}
