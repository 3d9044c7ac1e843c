//! The forward against an API server on loopback, which each test plays by hand.

use futures::SinkExt as _;
use tokio::io::AsyncReadExt as _;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::handshake::server::{Request, Response};

use super::*;

const PORT: u8 = 80;
const DATA_CHANNEL: u8 = 0;
const ERROR_CHANNEL: u8 = 1;
const NEVER: Duration = Duration::from_hours(1);

struct Fixture {
    api_server: TcpListener,
    address: SocketAddr,
    failure: Arc<OnceLock<String>>,
}

impl Fixture {
    /// A forward that allows one connection.
    async fn new(ready_pod: Option<&'static str>, tunnel_timeout: Duration) -> Self {
        let api_server = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", api_server.local_addr().unwrap());
        let client = kube::Client::try_from(kube::Config::new(url.parse().unwrap())).unwrap();
        let failure = Arc::default();
        let forward = PortForward {
            pods: Api::namespaced(client, "shop"),
            port: PORT.into(),
            ready_pods: Box::new(move || Vec::from_iter(ready_pod.map(str::to_owned))),
            tunnel_timeout,
            failure: Arc::clone(&failure),
        };
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(Arc::new(forward).serve(listener, 1));
        Self {
            api_server,
            address,
            failure,
        }
    }

    async fn connect(&self) -> TcpStream {
        TcpStream::connect(self.address).await.unwrap()
    }

    /// A client that has received a byte through its tunnel, and the API server's end of that tunnel.
    async fn connect_through(&self) -> (TcpStream, WebSocketStream<TcpStream>) {
        let mut client = self.connect().await;
        let (socket, _) = self.api_server.accept().await.unwrap();
        let choose_protocol = |_: &Request, mut response: Response| {
            let protocol = "v4.channel.k8s.io".parse().unwrap();
            response.headers_mut().insert("sec-websocket-protocol", protocol);
            Ok(response)
        };
        let mut tunnel = tokio_tungstenite::accept_hdr_async(socket, choose_protocol)
            .await
            .unwrap();
        // Each channel begins with the port, in little-endian order.
        for frame in [
            vec![DATA_CHANNEL, PORT, 0],
            vec![ERROR_CHANNEL, PORT, 0],
            vec![DATA_CHANNEL, b'!'],
        ] {
            tunnel.send(Message::binary(frame)).await.unwrap();
        }
        assert_eq!(client.read_u8().await.unwrap(), b'!');
        (client, tunnel)
    }

    async fn failure_once_closed(&self, mut client: TcpStream) -> Option<&String> {
        client.read_to_end(&mut Vec::new()).await.unwrap();
        self.failure.get()
    }
}

#[tokio::test]
async fn what_the_service_or_the_client_does_is_no_failure_of_the_forward() {
    let without_pods = Fixture::new(None, NEVER).await;
    let client = without_pods.connect().await;
    assert_eq!(without_pods.failure_once_closed(client).await, None);

    let pod_closes = Fixture::new(Some("web"), NEVER).await;
    let (client, mut tunnel) = pod_closes.connect_through().await;
    tunnel.close(None).await.unwrap();
    drop(tunnel);
    assert_eq!(pod_closes.failure_once_closed(client).await, None);

    let pod_resets = Fixture::new(Some("web"), NEVER).await;
    let (client, mut tunnel) = pod_resets.connect_through().await;
    tunnel
        .send(Message::binary([&[ERROR_CHANNEL][..], b"reset"].concat()))
        .await
        .unwrap();
    tunnel.close(None).await.unwrap();
    drop(tunnel);
    assert_eq!(pod_resets.failure_once_closed(client).await, None);

    let client_closes = Fixture::new(Some("web"), NEVER).await;
    let (mut client, _tunnel) = client_closes.connect_through().await;
    client.shutdown().await.unwrap();
    assert_eq!(client_closes.failure_once_closed(client).await, None);
}

#[tokio::test]
async fn a_tunnel_that_breaks_is_reported() {
    let fixture = Fixture::new(Some("web"), NEVER).await;
    let (client, tunnel) = fixture.connect_through().await;
    drop(tunnel);
    let failure = fixture.failure_once_closed(client).await.unwrap();
    assert!(failure.contains("web lost its connection"), "{failure}");
}

#[tokio::test]
async fn a_failed_handshake_is_reported() {
    let fixture = Fixture::new(Some("web"), NEVER).await;
    let client = fixture.connect().await;
    drop(fixture.api_server.accept().await.unwrap());
    let failure = fixture.failure_once_closed(client).await.unwrap();
    assert!(failure.contains("to pod web failed"), "{failure}");
}

#[tokio::test]
async fn an_unanswered_handshake_is_reported() {
    let fixture = Fixture::new(Some("web"), Duration::from_millis(1)).await;
    let failure = fixture
        .failure_once_closed(fixture.connect().await)
        .await
        .unwrap();
    assert!(failure.contains("more than 1ms"), "{failure}");
}

#[tokio::test]
async fn a_connection_beyond_the_limit_is_reported() {
    let fixture = Fixture::new(Some("web"), NEVER).await;
    let _idle = fixture.connect_through().await;
    let failure = fixture
        .failure_once_closed(fixture.connect().await)
        .await
        .unwrap();
    assert!(failure.contains("more than 1 connections"), "{failure}");
}
