//! Implements the `Cluster` trait, which manages pods and services, by calling a remote gRPC service.

use std::future::Future;
use std::pin::Pin;
use std::time::Duration;

use tally_model::{Pod, PodEvent, PodSpec, Service};
use tally_ports::{BoxSource, Cluster, Source};
use tally_wire::services::cluster_client::ClusterClient as WireClient;
use tally_wire::services::{CreatePodRequest, ListRequest, NameRequest, PodList};
use tonic::transport::{Channel, Endpoint};

use crate::Error;
use crate::convert::{BadPod, pod_from_wire, service_from_wire, service_to_wire};

/// Timeout of every call except the watch.
const CALL_TIMEOUT: Duration = Duration::from_secs(10);

/// Calls a cluster service; reconnects by itself.
#[derive(Clone, Debug)]
pub struct ClusterClient {
    call_client: WireClient<Channel>,
    watch_client: WireClient<Channel>,
}

impl ClusterClient {
    /// A client of the service at `address` (host and port); connects with the first call.
    ///
    /// # Errors
    /// If the address is invalid.
    pub fn new(address: &str) -> Result<Self, Error> {
        let endpoint = Endpoint::from_shared(format!("http://{address}"))
            .map_err(|source| Error::Connect {
                address: address.into(),
                source,
            })?
            .connect_timeout(Duration::from_secs(2));
        // A watch is meant to last; only calls have a time limit.
        let watch_client = WireClient::new(endpoint.connect_lazy());
        let call_client = WireClient::new(endpoint.timeout(CALL_TIMEOUT).connect_lazy());
        Ok(Self {
            call_client,
            watch_client,
        })
    }
}

type Reply<T> = Result<tonic::Response<T>, tonic::Status>;

/// Converts the reply to `call` from the wire's type.
fn decode_reply<W, T, E: ToString>(
    call: &'static str,
    reply: Reply<W>,
    convert: impl FnOnce(W) -> Result<T, E>,
) -> Result<T, Error> {
    let message = reply.map_err(Error::call(call))?.into_inner();
    convert(message).map_err(|what| Error::Answer {
        call,
        what: what.to_string(),
    })
}

/// Like [`decode_reply`]; none if the object does not exist.
fn decode_optional_reply<W, T, E: ToString>(
    call: &'static str,
    reply: Reply<W>,
    convert: impl FnOnce(W) -> Result<T, E>,
) -> Result<Option<T>, Error> {
    match reply {
        Err(status) if status.code() == tonic::Code::NotFound => Ok(None),
        reply => decode_reply(call, reply, convert).map(Some),
    }
}

fn pods_from_wire(list: PodList) -> Result<Vec<Pod>, BadPod> {
    list.pods.into_iter().map(pod_from_wire).collect()
}

fn name_request(name: &str) -> NameRequest {
    NameRequest { name: name.into() }
}

impl Cluster for ClusterClient {
    type Error = Error;

    async fn create_pod(&self, spec: &PodSpec) -> Result<Pod, Error> {
        let request = CreatePodRequest {
            node: spec.node.to_string(),
            incarnation: spec.incarnation,
            config: spec.config.clone(),
        };
        let reply = self.call_client.clone().create_pod(request).await;
        decode_reply("CreatePod", reply, pod_from_wire)
    }

    async fn get_pod(&self, name: &str) -> Result<Option<Pod>, Error> {
        let reply = self.call_client.clone().get_pod(name_request(name)).await;
        decode_optional_reply("GetPod", reply, pod_from_wire)
    }

    async fn list_pods(&self) -> Result<Vec<Pod>, Error> {
        let reply = self.call_client.clone().list_pods(ListRequest {}).await;
        decode_reply("ListPods", reply, pods_from_wire)
    }

    async fn delete_pod(&self, name: &str) -> Result<(), Error> {
        let reply = self.call_client.clone().delete_pod(name_request(name)).await;
        reply.map(drop).map_err(Error::call("DeletePod"))
    }

    async fn create_service(&self, service: &Service) -> Result<(), Error> {
        let reply = self
            .call_client
            .clone()
            .create_service(service_to_wire(service))
            .await;
        reply.map(drop).map_err(Error::call("CreateService"))
    }

    async fn get_service(&self, name: &str) -> Result<Option<Service>, Error> {
        let reply = self.call_client.clone().get_service(name_request(name)).await;
        decode_optional_reply("GetService", reply, service_from_wire)
    }

    async fn list_services(&self) -> Result<Vec<Service>, Error> {
        let reply = self.call_client.clone().list_services(ListRequest {}).await;
        decode_reply("ListServices", reply, |list| {
            list.services.into_iter().map(service_from_wire).collect()
        })
    }

    async fn delete_service(&self, name: &str) -> Result<(), Error> {
        let reply = self.call_client.clone().delete_service(name_request(name)).await;
        reply.map(drop).map_err(Error::call("DeleteService"))
    }

    async fn watch_pods(&self) -> Result<BoxSource<PodEvent>, Error> {
        let reply = self.watch_client.clone().watch_pods(ListRequest {}).await;
        let stream = reply.map_err(Error::call("WatchPods"))?.into_inner();
        Ok(Box::new(PodStream(stream)))
    }
}

struct PodStream(tonic::Streaming<PodList>);

impl Source<PodEvent> for PodStream {
    fn next(&mut self) -> Pin<Box<dyn Future<Output = Option<Vec<PodEvent>>> + Send + '_>> {
        Box::pin(async move {
            match self.0.message().await {
                Ok(Some(list)) => match pods_from_wire(list) {
                    Ok(pods) => Some(pods.into_iter().map(|pod| PodEvent { pod }).collect()),
                    Err(what) => {
                        let call = "WatchPods";
                        let error = Error::Answer {
                            call,
                            what: what.to_string(),
                        };
                        tracing::warn!(%error, "the pod watch ends");
                        None
                    }
                },
                Ok(None) | Err(_) => None,
            }
        })
    }
}
