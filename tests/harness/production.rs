//! Servers as they run in production: they have been up for a while, and are restarted when they exit.

use super::disk::can_run;
use super::program::{Done, Sandbox, service_turn};
use super::service::are_there;

/// Keeps each order as a file. `direct` serves that file; `queued` serves the copy that the worker makes of it.
const SHOP: &str = r#"
import http.server, os, sys
port, folder, mode = sys.argv[1:]
os.chdir(folder)
if not os.path.exists("VERSION"):
    with open("VERSION", "w") as version:
        version.write("1")
if open("VERSION").read() != "1":
    sys.exit("the version file is damaged")

class Handler(http.server.BaseHTTPRequestHandler):
    def do_PUT(self):
        with open(f"{self.path[1:]}.tmp", "w") as order:
            order.write(self.path[1:])
            order.flush()
            if mode != "unsynced":
                os.fsync(order)
        os.rename(order.name, f"{self.path[1:]}.new")
        self.reply(200, "")
    def do_GET(self):
        name = self.path[1:] + (".done" if mode == "queued" else ".new")
        self.reply(200, open(name).read()) if os.path.exists(name) else self.reply(404, "")
    def reply(self, status, text):
        self.send_response(status)
        self.send_header("content-length", len(text))
        self.end_headers()
        self.wfile.write(text.encode())

http.server.HTTPServer.request_queue_size = 256
http.server.HTTPServer(("127.0.0.1", int(port)), Handler).serve_forever()
"#;

/// Completes the orders, and exits after its tenth. When it is started again, it goes on, `drops` an order, or `fails`.
const WORKER: &str = r#"
import glob, os, sys, time
folder, mode = sys.argv[1:]
os.chdir(folder)
is_restarted = os.path.exists("exited")
if is_restarted and mode == "fails":
    sys.exit(8)
done = 0
while True:
    for name in glob.glob("*.new"):
        done += 1
        if is_restarted and mode == "drops" and done == 1:
            os.remove(name)
            continue
        os.rename(name, name.replace(".new", ".done"))
        if done == 10 and not is_restarted:
            open("exited", "w").close()
            sys.exit(7)
    time.sleep(0.01)
"#;

fn run(sandbox: &Sandbox, within: &str, tables: &str) -> Done {
    sandbox.write("shop.py", SHOP);
    let text = format!(
        "version = 1\nname = 'shop'\nphases = {{ warmup = '0s', measure = '2s' }}\n\
         [[load]]\nname = 'order'\npattern = 'constant'\nrate = '15/s'\nrequest = 'PUT /{{{{ id }}}}'\n\
         [[check]]\nname = 'kept'\nwhen = 'after'\nrequest = 'GET /{{{{ id }}}}'\nthat = 'body == id'\nwithin = '{within}'\n{tables}"
    );
    sandbox.tally(&["run", &sandbox.write("shop.toml", &text)])
}

fn lose_power(mode: &str, further_fault: &str) -> Done {
    let tables = format!(
        "[[program]]\nname = 'shop'\ncommand = ['python3', 'shop.py', '{{{{ port }}}}', '{{{{ folder }}}}', '{mode}']\n\
         [[fault]]\nname = 'blackout'\nkind = 'power-loss'\nat = '1s'\nfor = '10ms'\n{further_fault}"
    );
    run(&Sandbox::new(), "1s", &tables)
}

fn words(done: &Done) -> String {
    done.out.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn what_was_written_before_the_load_is_on_disk() {
    if !can_run(&["python3"]) {
        return;
    }
    let _turn = service_turn();
    lose_power("direct", "").expect_of_run(0);
    lose_power("unsynced", "").expect(4);
}

#[test]
fn a_fault_during_the_first_start_leaves_the_server_young() {
    if !can_run(&["python3"]) {
        return;
    }
    let _turn = service_turn();
    // This crash keeps the page cache, so only the later power loss empties the version file.
    let kill =
        "[[fault]]\nname = 'early'\nkind = 'kill'\nduring = 'startup'\non = 'write'\nat = '0s'\nfor = '10ms'";
    let done = lose_power("direct", kill).expect_of_run(1);
    assert!(
        words(&done).contains("the version file is damaged"),
        "{}",
        done.out
    );
}

fn with_worker(mode: &str, policy: &str, within: &str) -> Done {
    let sandbox = Sandbox::new();
    sandbox.write("worker.py", WORKER);
    std::fs::create_dir(sandbox.path("orders")).unwrap();
    let tables = format!(
        "[[program]]\nname = 'worker'\ncommand = ['python3', 'worker.py', 'orders', '{mode}']\n{policy}\n\
         [[program]]\nname = 'shop'\ncommand = ['python3', 'shop.py', '{{{{ port }}}}', 'orders', 'queued']"
    );
    run(&sandbox, within, &tables)
}

#[test]
fn a_restart_policy_brings_a_worker_back_and_the_headline_says_so() {
    if !are_there(&["python3"]) {
        return;
    }
    let _turn = service_turn();
    let done = with_worker("goes-on", "restart = 'on-failure'", "20s").expect_of_run(0);
    let said = "`worker` exited (exit code 7) and was restarted.";
    assert!(words(&done).contains(said), "{}", done.out);
}

#[test]
fn writes_that_wait_for_a_dead_worker_are_not_called_lost() {
    if !are_there(&["python3"]) {
        return;
    }
    let _turn = service_turn();
    let done = with_worker("goes-on", "", "1s").expect_of_run(1);
    let text = words(&done);
    assert!(text.contains("`worker` ended by itself: exit code 7"), "{text}");
    assert!(
        text.contains("may be waiting for `worker`") && !text.contains("\u{2717} lost"),
        "{text}"
    );
}

#[test]
#[ignore = "long: run with --ignored"]
fn a_restart_policy_hides_neither_a_loss_nor_a_crash_loop() {
    if !are_there(&["python3"]) {
        return;
    }
    let _turn = service_turn();
    with_worker("drops", "restart = 'always'", "5s").expect(4);
    let done = with_worker("fails", "restart = 'always'", "5s").expect_of_run(1);
    assert!(words(&done).contains("`worker` keeps exiting"), "{}", done.out);
}
