//! Which requests a read-back applies to.

use super::flow::{UNHURRIED, says};
use super::mock_server::MockServer;
use super::program::{Done, Sandbox};
use super::scenarios::{parts, reply, run};

/// Runs the load `shop` and a second one against a correct store, which has an index at `/` and a search.
fn against_a_store(shop: &str, other: &str, check: &str) -> Done {
    let items = std::sync::Mutex::new(vec!["/".to_owned()]);
    let server = MockServer::on("127.0.0.1:0", move |request| {
        let ((method, path, _), mut items) = (parts(request), items.lock().unwrap());
        items.extend((method == "PUT").then(|| path.to_owned()));
        let is_found =
            method == "DELETE" || path.starts_with("/search") || items.iter().any(|item| item == path);
        reply(if is_found { 200 } else { 404 }, "1")
    });

    let rest = format!(
        "iterations = 3\nrequest = '{shop}'\n[[load]]\nname = 'browse'\niterations = 3\n{other}\n\
         [[check]]\nname = 'kept'\nwhen = 'after'\nwithin = '0s'\n{check}"
    );
    run(&Sandbox::new(), &server, &rest, UNHURRIED)
}

#[test]
fn a_request_is_never_lost_under_a_name_that_it_did_not_send() {
    for name in ["id", "n"] {
        let write = format!("PUT /{{{{ {name} }}}}");
        let check = format!("request = '/{{{{ {name} }}}}'\nthat = 'status == 200'");

        for other in ["request = 'GET /'", "request = 'GET /'\nset.page = 1"] {
            let refused = against_a_store(&write, other, &check).expect(2);
            says(&refused, "`GET /` of the load `browse` does not send");
            against_a_store(&write, other, &format!("{check}\nload = 'shop'")).expect_of_run(0);
        }
    }
}

#[test]
fn a_search_for_an_id_is_no_lost_write() {
    let check = "request = '/{{ id }}'\nthat = 'status == 200'";
    for other in [
        "request = 'GET /search/{{ id }}'",
        "request = '/search/{{ id }}'\nset.page = 1",
    ] {
        let undecided = against_a_store("PUT /{{ id }}", other, check).expect(3);
        says(&undecided, "of the load `browse` had stored");
    }
}

#[test]
fn a_check_for_absence_may_cover_any_request() {
    let check = "request = '/{{ id }}'\nthat = 'status == 404'";
    against_a_store("DELETE /{{ id }}", "request = 'GET /'", check).expect_of_run(0);
}
