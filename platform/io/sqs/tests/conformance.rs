//! The conformance suite over the real SDK: on `tally serve queue`, and on two servers that others wrote.
//!
//! The others are Python programs. `tests/emulators` installs them into a folder of their own, named by `TALLY_EMULATORS`; if
//! they are missing, their tests print a note and pass without checking anything.

#![allow(clippy::unwrap_used, reason = "a test that cannot set up its stage must fail")]

#[path = "conformance/emulator.rs"]
mod emulator;
#[path = "conformance/own.rs"]
mod own;
#[path = "../../../../tests/support/skip.rs"]
mod skip;

use std::time::Duration;

use tally_ports::conformance;
use tally_sqs::{Credentials, Sqs, SqsConfig};

/// The shortest lease that SQS has.
const VISIBILITY: Duration = Duration::from_secs(1);
const RECEIVES: u32 = 3;

fn config(endpoint: String) -> SqsConfig {
    SqsConfig {
        endpoint: Some(endpoint),
        prefix: "conformance-".to_owned(),
        credentials: Credentials::Unchecked,
        visibility: VISIBILITY,
        receives: RECEIVES,
        ..SqsConfig::default()
    }
}

fn suite() -> conformance::Settings {
    conformance::Settings {
        stale: conformance::Stale::Silent,
        ..conformance::Settings::new("run", VISIBILITY, RECEIVES)
    }
}

mod on_tally {
    use super::*;

    async fn open() -> (Sqs, conformance::Settings, own::TallyServer) {
        let server = own::TallyServer::start().await;
        (
            Sqs::connect(config(server.endpoint())).await.unwrap(),
            suite(),
            server,
        )
    }

    tally_ports::queue_conformance!(open());

    /// Connecting again finds the queues with what is in them, with other settings too, and removing deletes them.
    #[tokio::test]
    async fn connecting_is_idempotent() {
        use tally_model::QueueName;
        use tally_ports::{Failure, Queue};
        let server = own::TallyServer::start().await;
        let first = Sqs::connect(config(server.endpoint())).await.unwrap();
        first.send(QueueName::Inbound, vec!["kept".into()]).await.unwrap();
        let other = SqsConfig {
            visibility: VISIBILITY * 2,
            ..config(server.endpoint())
        };
        let second = Sqs::connect(other.clone()).await.unwrap();
        let found = SqsConfig {
            create: false,
            ..other
        };
        let third = Sqs::connect(found.clone()).await.unwrap();
        assert_eq!(third.depth(QueueName::Inbound).await.unwrap().visible, 1);
        second.remove().await.unwrap();
        let gone = Sqs::connect(found).await.unwrap_err();
        assert!(!gone.is_transient(), "{gone}");
    }

    /// A list of bodies above the size limit of one call arrives whole, split into calls that the server accepts; it
    /// refuses larger ones.
    #[tokio::test]
    async fn a_list_above_the_limit_of_a_call_arrives_whole() {
        use std::collections::BTreeSet;
        use tally_model::QueueName;
        use tally_ports::{Failure, Queue};
        let server = own::TallyServer::start().await;
        let long_lease = SqsConfig {
            visibility: Duration::from_hours(1),
            ..config(server.endpoint())
        };
        let filler = "x".repeat(200 << 10);
        let bodies: BTreeSet<String> = (0..12).map(|index| format!("{index} {filler}")).collect();
        let list: Vec<String> = bodies.iter().cloned().collect();
        let wide = SqsConfig {
            batch_bytes: 4 << 20,
            ..long_lease.clone()
        };
        let wide = Sqs::connect(wide).await.unwrap();
        let refused = wide.send(QueueName::Outbound, list.clone()).await.unwrap_err();
        assert!(!refused.is_transient(), "{refused}");
        let queues = Sqs::connect(long_lease).await.unwrap();
        queues.send(QueueName::Inbound, list).await.unwrap();
        let mut found = BTreeSet::new();
        while found.len() < bodies.len() {
            let received = queues
                .receive(QueueName::Inbound, 10, Duration::from_secs(20))
                .await
                .unwrap();
            assert!(
                !received.is_empty(),
                "{} of {} arrived",
                found.len(),
                bodies.len()
            );
            found.extend(received.into_iter().map(|delivery| delivery.body));
        }
        assert!(found == bodies, "a body has changed");
    }

    /// A server that is not there is transient, and a body above the limit is refused before anything is sent.
    #[tokio::test]
    async fn errors_are_classified_as_transient_or_permanent() {
        use tally_model::QueueName;
        use tally_ports::{Failure, Queue};
        let server = own::TallyServer::start().await;
        let queues = Sqs::connect(config(server.endpoint())).await.unwrap();
        let large = queues
            .send(QueueName::Inbound, vec!["x".repeat((1 << 20) + 1)])
            .await
            .unwrap_err();
        assert!(
            !large.is_transient() && large.to_string().contains("1048577 bytes"),
            "{large}"
        );
        server.stop().await;
        let lost = queues.depth(QueueName::Inbound).await.unwrap_err();
        assert!(lost.is_transient(), "{lost}");
        let shown = format!("{lost} {lost:?} {queues:?}");
        assert!(!shown.contains("checked-by-nobody"), "a secret shows: {shown}");
    }
}

/// Without a web identity the error names the missing variable, and is not transient.
#[tokio::test]
async fn missing_credentials_are_named() {
    use tally_ports::Failure;
    let server = own::TallyServer::start().await;
    for (credentials, variable) in [
        (Credentials::WebIdentity, "AWS_WEB_IDENTITY_TOKEN_FILE"),
        (Credentials::Environment, "AWS_ACCESS_KEY_ID"),
    ] {
        if std::env::var_os(variable).is_some() {
            skip::skip(format_args!("{variable} is set here"));
            continue;
        }
        let config = SqsConfig {
            credentials,
            ..config(server.endpoint())
        };
        let error = Sqs::connect(config).await.unwrap_err();
        assert!(
            !error.is_transient() && error.to_string().contains(variable),
            "{error}"
        );
    }
}

/// Moto passes every test of the suite but one, where it departs from the API reference of SQS.
#[tokio::test]
async fn moto_passes_the_suite() {
    skip::skip("a_stale_receipt_deletes_nothing is left out: moto deletes by any receipt it ever gave");
    let settings = conformance::Settings {
        stale: conformance::Stale::Obeyed,
        ..suite()
    };
    on_emulator(emulator::Kind::Moto, &settings).await;
}

#[tokio::test]
async fn ministack_passes_the_suite() {
    on_emulator(emulator::Kind::MiniStack, &suite()).await;
}

async fn on_emulator(kind: emulator::Kind, settings: &conformance::Settings) {
    let Some(emulator) = emulator::Emulator::start(kind).await else {
        return;
    };
    let queues = Sqs::connect(config(emulator.endpoint())).await.unwrap();
    conformance::queue::all(&queues, settings).await;
    queues.remove().await.unwrap();
}
