//! What a gRPC call costs beside the same request over HTTP/2: its message is made of JSON, and its response is turned into JSON if a check
//! looks into it. All else is the same for both.

#![allow(clippy::unwrap_used, reason = "a benchmark that fails must say so")]
#![allow(clippy::print_stdout, reason = "this is its result")]

use std::hint::black_box;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use protox::Compiler;
use protox::file::{File, FileResolver};
use tally_benches::Benchmark;
use tally_request::{Check, Code, Headers, Request, ResponseView, Schema, Scope, Template, Values};

const SHOP: &str = r#"syntax = "proto3";
package shop;
service Orders { rpc Create(Order) returns (Order); }
message Order { string key = 1; int64 amount = 2; string user = 3; }"#;
const BODY: &str = r#"{"key": "{{ id }}", "amount": {{ n }}, "user": "somebody"}"#;
const ID: &str = "20261223T020044Z-9dab-1-600";

#[derive(Debug)]
struct Shop;

impl FileResolver for Shop {
    fn open_file(&self, name: &str) -> Result<File, protox::Error> {
        File::from_source(name, SHOP)
    }
}

/// Microseconds of one `work`, the median of several rounds.
fn time(rounds: usize, count: u32, mut work: impl FnMut(u64)) -> f64 {
    let mut all: Vec<f64> = (0..rounds)
        .map(|_| {
            let began = Instant::now();
            (0..count).for_each(|n| work(u64::from(n)));
            began.elapsed().as_secs_f64() * 1e6 / f64::from(count)
        })
        .collect();
    all.sort_by(f64::total_cmp);
    all[rounds / 2]
}

fn main() -> ExitCode {
    tally_benches::run([Benchmark::new("request/grpc-and-http", |args| {
        measure(args.measures());
    })])
}

fn measure(is_measured: bool) {
    let (rounds, count) = if is_measured { (9, 200_000) } else { (1, 100) };
    let mut compiler = Compiler::with_file_resolver(Shop);
    compiler.open_file("shop.proto").unwrap();
    let schema = Schema::decode(&compiler.encode_file_descriptor_set()).unwrap();
    let scope = Scope {
        schema: Some(schema),
        ..Scope::default()
    };
    let values = |n| Values {
        id: ID,
        n,
        ..Values::NONE
    };
    let json = format!(r#"{{"key":"{ID}","amount":"600","user":"somebody"}}"#);

    println!("microseconds   request   answer, status   answer, a field");
    for (name, line, ok) in [
        ("HTTP/2", "POST /orders", "status == 200"),
        ("gRPC", "GRPC shop.Orders/Create", "status == 'OK'"),
    ] {
        let mut request = Request::parse(line).unwrap();
        request.body = Some(Template::parse(BODY).unwrap());
        let request = request.bind(&scope, "127.0.0.1:8080", &[]).unwrap();
        let mut bytes = Vec::new();
        let written = time(rounds, count, |n| {
            bytes.clear();
            request.write(&values(n), &mut bytes);
            black_box(&bytes);
        });
        let mut message = Vec::new();
        if let Some(call) = request.call() {
            call.write(&json, &mut message).unwrap();
        }
        let judged = |that: &str| {
            let check = if request.call().is_some() {
                Check::of_grpc(that)
            } else {
                Check::parse(that)
            };
            let check = check.unwrap().bind(&scope).unwrap();
            time(rounds, count, |n| {
                let headers: &Headers<'_> = &|_| None;
                let response = match request.call() {
                    Some(call) => {
                        ResponseView::of_call(Code::OK, headers, Some((call, &message[5..])), Duration::ZERO)
                    }
                    None => ResponseView::new(200, headers, json.as_bytes(), Duration::ZERO),
                };
                assert_eq!(
                    check.judge(&response, &values(n)),
                    tally_request::CheckOutcome::Passed
                );
            })
        };
        println!(
            "{name:12} {written:9.2} {:16.2} {:17.2}",
            judged(ok),
            judged(&format!("{ok} && json('$.key') == id"))
        );
    }
}
