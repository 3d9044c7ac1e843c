//! If a service loses or changes acknowledged orders, every one of them is detected.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use serde_json::Value;

use crate::mock_server::{MockServer, response};
use crate::program::{Sandbox, service_turn};

/// Orders that the server forgets, and others that it changes.
const FORGOTTEN: [u64; 3] = [7, 21, 40];
const CHANGED: [u64; 2] = [11, 30];

/// Three orders are forgotten and two are changed: three count as lost and two as wrong, and the exit code is 4.
#[test]
fn every_planted_loss_is_counted() {
    let _turn = service_turn();
    let orders = Arc::new(Mutex::new(BTreeMap::<String, u64>::new()));
    let server = MockServer::on("127.0.0.1:0", move |request| {
        let mut words = request.split(' ');
        let (method, path) = (words.next().unwrap(), words.next().unwrap());
        let mut orders = orders.lock().unwrap();
        if method == "PUT" {
            let amount: u64 = request.rsplit('\n').next().unwrap().parse().unwrap();
            if !FORGOTTEN.contains(&amount) {
                let kept = amount + u64::from(CHANGED.contains(&amount)) * 1_000;
                orders.insert(path.to_owned(), kept);
            }
            return response("201 Created", "", b"");
        }
        match orders.get(path) {
            None if path == "/" => response("200 OK", "", b""),
            Some(amount) => response("200 OK", "", amount.to_string().as_bytes()),
            None => response("404 Not Found", "", b""),
        }
    });
    let sandbox = Sandbox::new();
    let text = format!(
        "version = 1\nname = \"planted\"\nphases = {{ measure = \"1s\", drain = \"10s\" }}\n\
         [target]\nurl = \"http://{}\"\nready = \"GET /\"\n\
         [[load]]\nname = \"put\"\npattern = \"constant\"\nrate = \"50/s\"\nrequest = \"PUT /{{{{ id }}}}\"\nbody = \"{{{{ n }}}}\"\n\
         [[check]]\nname = \"kept\"\nwhen = \"after\"\nrequest = \"GET /{{{{ id }}}}\"\nthat = \"status == 200 && body == n\"\n",
        server.address
    );
    let file = sandbox.write("planted.toml", &text);
    let message = sandbox.tally(&["run", &file, "--json"]).expect(4).json();
    let found: &Value = &message["experiments"][0]["report"]["trials"][0]["correctness"];
    assert_eq!(found["lost"], FORGOTTEN.len(), "{found:#}");
    assert_eq!(found["wrong"], CHANGED.len(), "{found:#}");
    assert_eq!(found["accepted"], 50, "{found:#}");
}
