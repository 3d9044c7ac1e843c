//! A load that several threads send has the same requests, one history and the same verdict.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::time::Duration;

use super::mock_server::{MockServer, response};
use super::program::{Done, Sandbox, service_turn};

/// A shop that keeps each order for the customer who placed it, except the order `forgotten`.
fn shop(forgotten: &'static str) -> MockServer {
    let orders = Mutex::new(BTreeMap::new());
    MockServer::on("127.0.0.1:0", move |request| {
        let mut words = request.split(' ');
        let (method, path) = (words.next().unwrap(), words.next().unwrap());
        let (order, mark) = path.split_once('?').unwrap_or((path, ""));
        let mut orders = orders.lock().unwrap();
        if method == "PUT" && order != forgotten {
            orders.insert(order.to_owned(), mark.to_owned());
        }
        match orders.get(order) {
            None if method == "GET" => response("404 Not Found", "", b""),
            mark => response(
                "200 OK",
                "",
                mark.filter(|_| method == "GET").map_or(b"", String::as_bytes),
            ),
        }
    })
}

/// The run, and the orders that the shop received.
fn run(threads: u32, load: &str, forgotten: &'static str) -> (Done, BTreeSet<String>) {
    let (server, sandbox) = (shop(forgotten), Sandbox::new());
    let text = format!(
        "version = 1\nname = 'shop'\nphases = {{ warmup = '0s', measure = '1s', drain = '5s' }}\n\
         target = {{ url = 'http://{}', threads = {threads} }}\n\
         [[load]]\nname = 'order'\n{load}\n\
         [[check]]\nname = 'kept'\nwhen = 'after'\nrequest = 'GET /orders/{{{{ n }}}}'\nthat = 'body == id'\nwithin = '200ms'\n",
        server.address
    );
    let done = sandbox.tally(&["run", &sandbox.write("shop.toml", &text)]);
    let requests = server.requests();
    let writes = requests.iter().filter_map(|request| request.strip_prefix("PUT "));
    let paths: Vec<_> = writes.map(|rest| rest.split('?').next().unwrap()).collect();
    let orders: BTreeSet<_> = paths.iter().map(|path| (*path).to_owned()).collect();
    assert_eq!(orders.len(), paths.len(), "an order was sent twice");
    (done, orders)
}

#[test]
fn three_threads_send_what_one_sends_and_find_a_loss() {
    let _turn = service_turn();
    let request = "request = 'PUT /orders/{{ n }}?{{ id }}'";
    let step = format!("steps = [{{ {request}, effect = 'write' }}]");
    for load in [
        format!("pattern = 'constant'\nrate = '20/s'\n{request}"),
        format!("pattern = 'constant'\nrate = '20/s'\n{step}"),
        format!("users = 7\niterations = 24\n{request}"),
        format!("users = 7\niterations = 24\n{step}"),
    ] {
        let ((alone, of_one), (divided, of_three)) = (run(1, &load, ""), run(3, &load, ""));
        alone.expect_of_run(0);
        divided.expect_of_run(0);
        assert!(of_one.len() >= 20, "{load}");
        assert_eq!(of_three, of_one, "{load}");

        let done = run(3, &load, "/orders/7").0.expect(4);
        assert!(done.out.contains("1 lost"), "{load}\n{}", done.out);
    }
}

#[test]
fn a_thread_takes_the_iterations_that_the_slow_user_of_another_leaves() {
    let _turn = service_turn();
    let server = MockServer::on("127.0.0.1:0", |request| {
        if request.starts_with("GET /0 ") {
            std::thread::sleep(Duration::from_millis(2_500));
        }
        response("200 OK", "", b"")
    });
    let text = format!(
        "version = 1\nname = 'slow'\nphases = {{ warmup = '0s', measure = '2s' }}\n\
         target = {{ url = 'http://{}', threads = 2 }}\n\
         [[load]]\nname = 'read'\nusers = 2\niterations = 10\nrequest = 'GET /{{{{ n }}}}'\n",
        server.address
    );
    let sandbox = Sandbox::new();
    let file = sandbox.write("slow.toml", &text);
    let done = sandbox.tally(&["run", &file]).expect_of_run(0);
    assert!(done.out.contains("10 of 10 requests"), "{}", done.out);
}

#[test]
fn large_responses_are_checked_like_small_ones() {
    let _turn = service_turn();
    for padding in [0, 20_000] {
        let server = MockServer::on("127.0.0.1:0", move |request| {
            let word = if request.contains("7 HTTP") {
                "session-0123456789"
            } else {
                "ok"
            };
            let body = format!("{word} {}", "x".repeat(padding));
            response(
                "200 OK",
                "Set-Cookie: visit=session-0123456789\r\n",
                body.as_bytes(),
            )
        });
        let text = format!(
            "version = 1\nname = 'shop'\nphases = {{ warmup = '0s', measure = '9s' }}\ntarget.url = 'http://{}'\n\
             [[load]]\nname = 'read'\nusers = 4\niterations = 40\nrequest = 'GET /{{{{ n }}}}'\ncheck = \"body matches '^ok '\"\n",
            server.address
        );
        let sandbox = Sandbox::new();
        let done = sandbox
            .tally(&["run", &sandbox.write("shop.toml", &text)])
            .expect_of_run(1);
        let said = done.out.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(
            said.contains("36 of 40 requests succeeded") && !said.contains("0123456789"),
            "{said}"
        );
    }
}

#[test]
fn a_row_that_the_service_is_slow_on_is_not_starved() {
    let _turn = service_turn();
    let server = MockServer::on("127.0.0.1:0", |request| {
        if !request.starts_with("GET /bad ") {
            return response("200 OK", "", b"");
        }
        std::thread::sleep(Duration::from_millis(100));
        response("504 Late", "", b"")
    });
    for division in [&["--set", "target.threads=2"][..], &["--agents", "2"]] {
        let sandbox = Sandbox::new();
        sandbox.write("rows.csv", "name,id\na,1\nb,2\nc,3\nbad,4\n");
        let text = format!(
            "version = 1\nname = 'rows'\nphases = {{ warmup = '0s', measure = '2s' }}\ntarget.url = 'http://{}'\n\
             [[load]]\nname = 'read'\nusers = 4\ndata = 'rows.csv'\nrequest = 'GET /{{{{ row.name }}}}'\n\
             [[expect]]\nthat = 'success_rate >= 90%'\n",
            server.address
        );
        let file = sandbox.write("rows.toml", &text);
        sandbox
            .tally(&[&["run", &file], division].concat())
            .expect_of_run(1);
    }
}
