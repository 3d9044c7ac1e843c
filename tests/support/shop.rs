//! A gRPC server that takes orders, made with `tonic`. It stores them at once, or (`LOSSY`) in batches of a hundred, so that a
//! kill loses the orders acknowledged since the last batch.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::future::Future;
use std::io::Write as _;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};

use protox::file::{File, FileResolver, GoogleFileResolver};
use tonic::body::Body;
use tonic::codegen::{Service, http};
use tonic::server::{Grpc, NamedService, UnaryService};
use tonic::{Request, Response, Status};
use tonic_prost::ProstCodec;

/// What the server offers; `Watch` is there to be refused.
pub(crate) const PROTO: &str = r#"syntax = "proto3";

package shop;

import "google/protobuf/timestamp.proto";

service Orders {
  rpc Create(Order) returns (Order);
  rpc Get(GetOrder) returns (Order);
  rpc Watch(GetOrder) returns (stream Order);
}

message Order {
  string key = 1;
  int64 amount = 2;
  uint32 item_count = 3;
  google.protobuf.Timestamp paid = 4;
}

message GetOrder {
  string key = 1;
}
"#;

#[derive(Clone, PartialEq, prost::Message)]
struct Order {
    #[prost(string, tag = "1")]
    key: String,
    #[prost(int64, tag = "2")]
    amount: i64,
    #[prost(uint32, tag = "3")]
    item_count: u32,
}

#[derive(Clone, PartialEq, prost::Message)]
struct GetOrder {
    #[prost(string, tag = "1")]
    key: String,
}

#[derive(Clone)]
struct Shop {
    orders: Arc<Mutex<BTreeMap<String, Order>>>,
    file: PathBuf,
    lossy: bool,
}

impl Shop {
    fn open(file: &Path, lossy: bool) -> Self {
        let text = std::fs::read_to_string(file).unwrap_or_default();
        let read = text.lines().filter_map(|line| {
            let (amount, key) = line.split_once(' ')?;
            Some((key.to_owned(), order(key, amount.parse().ok()?)))
        });
        Self {
            orders: Arc::new(Mutex::new(read.collect())),
            file: file.to_owned(),
            lossy,
        }
    }

    fn create(&self, order: Order) -> Result<Order, Status> {
        if order.amount < 0 {
            return Err(Status::failed_precondition("nobody is paid for an order: 100 %"));
        }
        let mut orders = self.orders.lock().unwrap();
        if !self.lossy {
            let mut file = std::fs::OpenOptions::new()
                .append(true)
                .create(true)
                .open(&self.file)?;
            writeln!(file, "{} {}", order.amount, order.key)?;
        }
        orders.insert(order.key.clone(), order.clone());
        if self.lossy && orders.len().is_multiple_of(100) {
            self.write_down(&orders)?;
        }
        Ok(order)
    }

    fn get(&self, request: &GetOrder) -> Result<Order, Status> {
        let orders = self.orders.lock().unwrap();
        let order = orders.get(&request.key).cloned();
        order.ok_or_else(|| Status::not_found(format!("no order {}", request.key)))
    }

    /// Saves all orders to the file.
    fn write_down(&self, orders: &BTreeMap<String, Order>) -> std::io::Result<()> {
        let new = self.file.with_extension("new");
        let mut lines = Vec::new();
        for order in orders.values() {
            writeln!(lines, "{} {}", order.amount, order.key)?;
        }
        std::fs::write(&new, lines)?;
        std::fs::rename(&new, &self.file)
    }
}

fn order(key: &str, amount: i64) -> Order {
    Order {
        key: key.to_owned(),
        amount,
        item_count: 1,
    }
}

type Later<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// A method that answers at once.
struct Method<A, B>(Box<dyn Fn(A) -> Result<B, Status> + Send>);

impl<A, B: Send + 'static> UnaryService<A> for Method<A, B> {
    type Response = B;
    type Future = Later<Result<Response<B>, Status>>;

    fn call(&mut self, request: Request<A>) -> Self::Future {
        let answer = (self.0)(request.into_inner()).map(Response::new);
        Box::pin(std::future::ready(answer))
    }
}

impl NamedService for Shop {
    const NAME: &'static str = "shop.Orders";
}

impl Service<http::Request<Body>> for Shop {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = Later<Result<Self::Response, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let shop = self.clone();
        Box::pin(async move {
            Ok(match request.uri().path() {
                "/shop.Orders/Create" => {
                    let create = Method(Box::new(move |order| shop.create(order)));
                    Grpc::new(ProstCodec::default()).unary(create, request).await
                }
                "/shop.Orders/Get" => {
                    let get = Method(Box::new(move |request: GetOrder| shop.get(&request)));
                    Grpc::new(ProstCodec::default()).unary(get, request).await
                }
                _ => Status::unimplemented("there is no such method").into_http(),
            })
        })
    }
}

/// Resolves [`PROTO`] and protobuf's well-known files.
#[derive(Debug)]
struct Described;

impl FileResolver for Described {
    fn open_file(&self, name: &str) -> Result<File, protox::Error> {
        if name == "orders.proto" {
            File::from_source(name, PROTO)
        } else {
            GoogleFileResolver::new().open_file(name)
        }
    }
}

/// Serves at `address`, with reflection, until it is killed.
pub(crate) fn serve(address: SocketAddr, file: &Path, lossy: bool) {
    let shop = Shop::open(file, lossy);
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let described = protox::Compiler::with_file_resolver(Described)
        .open_file("orders.proto")
        .unwrap()
        .encode_file_descriptor_set();
    let reported =
        tonic_reflection::server::Builder::configure().register_encoded_file_descriptor_set(&described);
    let server = tonic::transport::Server::builder()
        .add_service(shop)
        .add_service(reported.build_v1().unwrap());
    runtime.block_on(server.serve(address)).unwrap();
}
