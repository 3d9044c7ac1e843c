//! The scheduler's gRPC service. Its only call, `TriggerParsing`, is passed on to the scheduler, which replies with its
//! number of pending requests. The name comes from section 3.2 of the report that the platform implements (see
//! `docs/report-map.md`).

use tally_wire::services::scheduler_server::{Scheduler as SchedulerService, SchedulerServer as WireServer};
use tally_wire::services::{TriggerParsingReply, TriggerParsingRequest};
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, oneshot};
use tonic::{Request, Response, Status};

/// A call that waits for the number of requests the scheduler holds.
#[derive(Debug)]
pub struct TriggerParsing {
    /// Receives the number of pending requests.
    pub reply: oneshot::Sender<u64>,
}

/// Hands trigger-parsing calls to the scheduler's driver.
#[derive(Debug)]
pub struct SchedulerServer {
    calls: mpsc::Sender<TriggerParsing>,
}

impl SchedulerServer {
    /// A tonic service that puts calls into `calls`.
    pub fn service(calls: mpsc::Sender<TriggerParsing>) -> WireServer<Self> {
        WireServer::new(Self { calls })
    }
}

fn stopping_status() -> Status {
    Status::unavailable("the scheduler is stopping; try again later")
}

#[tonic::async_trait]
impl SchedulerService for SchedulerServer {
    async fn trigger_parsing(
        &self,
        _: Request<TriggerParsingRequest>,
    ) -> Result<Response<TriggerParsingReply>, Status> {
        let (reply, response) = oneshot::channel();
        self.calls
            .try_send(TriggerParsing { reply })
            .map_err(|error| match error {
                TrySendError::Full(_) => {
                    Status::resource_exhausted("too many calls wait for the scheduler; try again later")
                }
                TrySendError::Closed(_) => stopping_status(),
            })?;
        let pending = response.await.map_err(|_| stopping_status())?;
        Ok(Response::new(TriggerParsingReply { pending }))
    }
}
